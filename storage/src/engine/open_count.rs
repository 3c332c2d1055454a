//! Counts open databases, so that a process can wait for the last one to close.

use std::sync::{Condvar, Mutex, PoisonError};
use std::time::Duration;

pub(super) struct OpenCount {
    open: Mutex<usize>,
    closed: Condvar,
}

/// Counts as one open database until it is dropped.
pub(super) struct Counted<'c>(&'c OpenCount);

impl OpenCount {
    pub(super) const fn new() -> Self {
        Self { open: Mutex::new(0), closed: Condvar::new() }
    }

    pub(super) fn add(&self) -> Counted<'_> {
        *self.open.lock().unwrap_or_else(PoisonError::into_inner) += 1;
        Counted(self)
    }

    /// Returns whether all databases were closed before the timeout.
    pub(super) fn wait_for_zero(&self, timeout: Duration) -> bool {
        let open = self.open.lock().unwrap_or_else(PoisonError::into_inner);
        let (open, _) = self.closed.wait_timeout_while(open, timeout, |open| *open > 0).unwrap_or_else(PoisonError::into_inner);
        *open == 0
    }
}

impl Drop for Counted<'_> {
    fn drop(&mut self) {
        *self.0.open.lock().unwrap_or_else(PoisonError::into_inner) -= 1;
        self.0.closed.notify_all();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn wait_ends_when_another_thread_closes_the_last_database() {
        let count = OpenCount::new();
        let (log, ledger) = (count.add(), count.add());
        drop(ledger);
        assert!(!count.wait_for_zero(Duration::ZERO), "the log is still open");
        std::thread::scope(|scope| {
            scope.spawn(move || drop(log));
            assert!(count.wait_for_zero(Duration::from_secs(60)));
        });
    }
}

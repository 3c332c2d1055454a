//! Blocks all access to an engine after the first failed write or sync.
//!
//! Of concurrent steps, the first to return an error need not be the one that met the disk's error: RocksDB refuses a write with
//! "Seen error" while the failed sync is still returning. So a failure is reported together with those of the running steps.

use std::{
    sync::{Condvar, Mutex, MutexGuard, OnceLock, PoisonError},
    time::Duration,
};

use crate::StorageError;

/// How long a failure waits for the running steps. One of them can hang on the same disk.
const WAIT_MAX: Duration = Duration::from_secs(1);

/// Records failures, and rejects every operation after the first.
#[derive(Debug, Default)]
pub(crate) struct FailureLatch {
    /// Set with the first failure, so that reads need no lock.
    has_failed: OnceLock<()>,
    steps: Mutex<Steps>,
    step_ended: Condvar,
}

#[derive(Debug, Default)]
struct Steps {
    running: usize,
    failures: Vec<String>,
}

impl FailureLatch {
    /// Returns an error once any write has failed.
    pub(crate) fn check(&self) -> Result<(), StorageError> {
        self.has_failed.get().map_or(Ok(()), |()| Err(poisoned(&self.all_failures())))
    }

    /// Runs a step whose failure leaves the disk in an unknown state.
    pub(crate) fn guard<T>(&self, step: impl FnOnce() -> Result<T, StorageError>) -> Result<T, StorageError> {
        self.check()?;
        self.steps().running += 1;
        let result = step();
        let mut steps = self.steps();
        steps.running -= 1;
        if let Err(error) = &result {
            steps.failures.push(error.to_string());
            self.has_failed.get_or_init(|| ());
        }
        if !steps.failures.is_empty() {
            self.step_ended.notify_all();
        }
        drop(steps);
        result.map_err(|error| match &self.all_failures()[..] {
            [_own] => error,
            failures => poisoned(failures),
        })
    }

    fn all_failures(&self) -> Vec<String> {
        let waited = self.step_ended.wait_timeout_while(self.steps(), WAIT_MAX, |steps| steps.running > 0);
        waited.unwrap_or_else(PoisonError::into_inner).0.failures.clone()
    }

    fn steps(&self) -> MutexGuard<'_, Steps> {
        self.steps.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn poisoned(failures: &[String]) -> StorageError {
    StorageError::Poisoned { cause: failures.join("; ") }
}

#[cfg(test)]
mod tests {
    use std::{sync::Barrier, thread};

    use super::*;

    #[test]
    fn write_that_races_with_a_failed_sync_names_its_cause() {
        let (latch, sync_runs) = (FailureLatch::default(), Barrier::new(2));
        let sync = || -> Result<(), _> {
            sync_runs.wait();
            while latch.has_failed.get().is_none() {
                thread::yield_now();
            }
            Err(StorageError::io("sync", "No space left on device"))
        };
        let written = thread::scope(|scope| {
            scope.spawn(|| latch.guard(sync));
            sync_runs.wait();
            latch.guard::<()>(|| Err(StorageError::io("write", "Seen error")))
        });
        for result in [written, latch.check()] {
            assert!(result.as_ref().is_err_and(|error| error.to_string().contains("No space left")), "{result:?}");
        }
    }
}

//! The faults so far, with the times at which they were in effect. Some planned faults begin later than planned, or never.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use tokio::time::{Duration, Instant};

use crate::plan::FaultKind;

/// The faults of a simulation. Clones refer to the same simulation.
#[derive(Clone, Default)]
pub struct FaultLog {
    faults: Arc<Mutex<Vec<LoggedFault>>>,
}

struct LoggedFault {
    kind: FaultKind,
    /// `None` while it is in effect.
    until: Option<Instant>,
    /// Whether the fleet has recovered from it.
    is_overcome: bool,
}

/// A fault that is in effect until this guard is dropped.
pub struct ActiveFault {
    fault_log: FaultLog,
    index: usize,
}

impl FaultLog {
    /// Records that a fault begins now.
    pub fn begin(&self, kind: &FaultKind) -> ActiveFault {
        let mut faults = self.faults();
        faults.push(LoggedFault { kind: kind.clone(), until: None, is_overcome: false });
        ActiveFault { fault_log: self.clone(), index: faults.len() - 1 }
    }

    /// Reports whether a matching fault was in effect within the last `within_ms` milliseconds.
    pub fn occurred(&self, within_ms: u64, matches: impl Fn(&FaultKind) -> bool) -> bool {
        let (now, within) = (Instant::now(), Duration::from_millis(within_ms));
        let is_recent = |until: Option<Instant>| until.is_none_or(|until| until + within >= now);
        self.faults().iter().any(|fault| is_recent(fault.until) && matches(&fault.kind))
    }

    /// The faults that have ended explain nothing from now on.
    pub(crate) fn note_recovery(&self) {
        for fault in self.faults().iter_mut() {
            fault.is_overcome = fault.until.is_some();
        }
    }

    pub(crate) fn occurred_since_recovery(&self, matches: impl Fn(&FaultKind) -> bool) -> bool {
        self.faults().iter().any(|fault| !fault.is_overcome && matches(&fault.kind))
    }

    /// The faults that are in effect, oldest first.
    pub fn active(&self) -> Vec<FaultKind> {
        self.faults().iter().filter(|fault| fault.until.is_none()).map(|fault| fault.kind.clone()).collect()
    }

    fn faults(&self) -> MutexGuard<'_, Vec<LoggedFault>> {
        // No panic can separate changes that belong together.
        self.faults.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Drop for ActiveFault {
    fn drop(&mut self) {
        self.fault_log.faults()[self.index].until = Some(Instant::now());
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::sleep;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn ended_fault_counts_within_the_given_time() {
        let fault_log = FaultLog::default();
        let is_loss = |kind: &FaultKind| *kind == FaultKind::PowerLossEverywhere;
        assert!(!fault_log.occurred(u64::MAX / 2, is_loss));
        let loss = fault_log.begin(&FaultKind::PowerLossEverywhere);
        sleep(Duration::from_secs(60)).await;
        assert!(fault_log.occurred(0, is_loss), "it is in effect");
        assert!(!fault_log.occurred(0, |kind| *kind == FaultKind::IsolateLeader));
        drop(loss);
        sleep(Duration::from_secs(5)).await;
        assert!(fault_log.occurred(5_000, is_loss) && !fault_log.occurred(4_999, is_loss));
    }

    #[tokio::test(start_paused = true)]
    async fn recovery_overcomes_only_a_fault_that_has_ended() {
        let fault_log = FaultLog::default();
        let loss = fault_log.begin(&FaultKind::PowerLossEverywhere);
        fault_log.note_recovery();
        drop(loss);
        assert!(fault_log.occurred_since_recovery(|_| true));
        fault_log.note_recovery();
        assert!(!fault_log.occurred_since_recovery(|_| true));
    }
}

//! When the clients of a repository have acted, by the correct clock, and which snapshots a rollback must therefore leave.
//!
//! A rollback goes by the times that the homes have recorded. The clients do not know these, but they know bounds: a change
//! happens between its request and its response, and the faults say how wrong a clock can be.

use std::collections::BTreeMap;

use bursar_domain::Timestamp;
use bursar_protocol::ObjectKey;

use crate::checks::invariants::ClockErrors;

#[derive(Debug, Default)]
pub(super) struct Timeline {
    acknowledged: BTreeMap<ObjectKey, Timestamp>,
    /// When a client first began to delete a snapshot.
    forgotten: BTreeMap<ObjectKey, Timestamp>,
    rollbacks: Vec<Rollback>,
}

#[derive(Debug)]
struct Rollback {
    requested: Timestamp,
    to: Timestamp,
    outcome: RollbackOutcome,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum RollbackOutcome {
    Unknown,
    Refused,
    Complete,
}

impl Timeline {
    pub(super) fn acknowledge(&mut self, snapshot: ObjectKey, now: Timestamp) {
        self.acknowledged.insert(snapshot, now);
        self.forgotten.remove(&snapshot);
    }

    pub(super) fn forget(&mut self, snapshot: ObjectKey, now: Timestamp) {
        self.forgotten.entry(snapshot).or_insert(now);
    }

    pub(super) fn begin_rollback(&mut self, to: Timestamp, now: Timestamp) {
        self.rollbacks.push(Rollback { requested: now, to, outcome: RollbackOutcome::Unknown });
    }

    pub(super) fn end_rollback(&mut self, era: usize, outcome: RollbackOutcome) {
        self.rollbacks[era].outcome = outcome;
    }

    /// Whether nothing can have taken a snapshot of this era away.
    pub(super) fn has_stayed(&self, snapshot: &ObjectKey, era: usize, errors: ClockErrors) -> bool {
        self.first_departure(snapshot, era, errors).is_none()
    }

    /// Whether the last rollback is complete, and the repository is certain to have had the snapshot at its time.
    pub(super) fn is_brought_back(&self, snapshot: &ObjectKey, era: usize, errors: ClockErrors) -> bool {
        let Some(last) = self.rollbacks[era..].last() else { return false };
        let departure = self.first_departure(snapshot, era, errors);
        last.outcome == RollbackOutcome::Complete
            && self.latest_arrival(snapshot, errors) <= last.to
            && departure.is_none_or(|departure| last.to.plus_ms(errors.behind_ms) < departure)
    }

    fn latest_arrival(&self, snapshot: &ObjectKey, errors: ClockErrors) -> Timestamp {
        self.acknowledged[snapshot].plus_ms(errors.ahead_ms)
    }

    /// The first request that may have taken the snapshot away.
    fn first_departure(&self, snapshot: &ObjectKey, era: usize, errors: ClockErrors) -> Option<Timestamp> {
        let arrival = self.latest_arrival(snapshot, errors);
        let may_hide = |rollback: &&Rollback| rollback.outcome != RollbackOutcome::Refused && rollback.to < arrival;
        let rolled_back = self.rollbacks[era..].iter().find(may_hide).map(|rollback| rollback.requested);
        rolled_back.into_iter().chain(self.forgotten.get(snapshot).copied()).min()
    }
}

#[cfg(test)]
mod tests {
    use bursar_domain::Hash;
    use bursar_protocol::ObjectKind;

    use super::*;

    const SNAPSHOT: ObjectKey = ObjectKey { kind: ObjectKind::Snapshots, id: Hash([1; 32]) };
    const CORRECT: ClockErrors = ClockErrors { ahead_ms: 0, behind_ms: 0 };

    fn with_snapshot_at(time: u64) -> Timeline {
        let mut timeline = Timeline::default();
        timeline.acknowledge(SNAPSHOT, Timestamp(time));
        timeline
    }

    fn roll_back(timeline: &mut Timeline, to: u64, now: u64, outcome: RollbackOutcome) {
        timeline.begin_rollback(Timestamp(to), Timestamp(now));
        timeline.end_rollback(timeline.rollbacks.len() - 1, outcome);
    }

    #[test]
    fn snapshot_before_the_time_of_a_rollback_stays_unless_a_clock_was_far_enough_ahead() {
        let mut timeline = with_snapshot_at(10);
        roll_back(&mut timeline, 15, 20, RollbackOutcome::Unknown);
        assert!(timeline.has_stayed(&SNAPSHOT, 0, ClockErrors { ahead_ms: 5, ..CORRECT }));
        assert!(!timeline.has_stayed(&SNAPSHOT, 0, ClockErrors { ahead_ms: 6, ..CORRECT }));
    }

    #[test]
    fn refused_rollback_takes_nothing_away() {
        let mut timeline = with_snapshot_at(10);
        roll_back(&mut timeline, 5, 20, RollbackOutcome::Refused);
        assert!(timeline.has_stayed(&SNAPSHOT, 0, CORRECT));
    }

    #[test]
    fn complete_rollback_brings_a_forgotten_snapshot_back_unless_a_clock_was_far_enough_behind() {
        let mut timeline = with_snapshot_at(10);
        timeline.forget(SNAPSHOT, Timestamp(20));
        roll_back(&mut timeline, 15, 30, RollbackOutcome::Unknown);
        assert!(!timeline.is_brought_back(&SNAPSHOT, 0, CORRECT));
        timeline.end_rollback(0, RollbackOutcome::Complete);
        assert!(timeline.is_brought_back(&SNAPSHOT, 0, ClockErrors { behind_ms: 4, ..CORRECT }));
        assert!(!timeline.is_brought_back(&SNAPSHOT, 0, ClockErrors { behind_ms: 5, ..CORRECT }));
    }

    #[test]
    fn second_rollback_undoes_the_first_only_if_it_returns_to_a_time_before_it() {
        for (to, is_back) in [(15, true), (25, false)] {
            let mut timeline = with_snapshot_at(10);
            roll_back(&mut timeline, 5, 20, RollbackOutcome::Complete);
            roll_back(&mut timeline, to, 30, RollbackOutcome::Complete);
            assert_eq!(timeline.is_brought_back(&SNAPSHOT, 0, CORRECT), is_back, "to {to}");
        }
    }
}

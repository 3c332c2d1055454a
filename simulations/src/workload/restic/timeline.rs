//! When the clients of a repository have acted, by the correct clock, and which snapshots it must therefore have.
//!
//! A rollback goes by the times that the homes have recorded. The clients do not know these, but they know bounds: a change
//! happens between its request and its response, and the faults say how wrong a clock can be.

use std::collections::BTreeMap;
use std::ops::Range;

use bursar_domain::Timestamp;
use bursar_protocol::ObjectKey;

use crate::checks::invariants::ClockErrors;

const END_OF_TIME: Timestamp = Timestamp(u64::MAX);

#[derive(Debug, Default)]
pub(super) struct Timeline {
    snapshots: BTreeMap<ObjectKey, Life>,
    /// Each ends an era.
    rollbacks: Vec<Rollback>,
}

#[derive(Debug)]
struct Life {
    /// The era of the command that has stored the snapshot.
    era: usize,
    acknowledged: Timestamp,
    /// When a client began to delete it, by era.
    forgotten: BTreeMap<usize, Timestamp>,
}

#[derive(Debug)]
struct Rollback {
    requested: Timestamp,
    to: Timestamp,
    outcome: RollbackOutcome,
}

#[derive(Clone, Copy, Debug)]
pub(super) enum RollbackOutcome {
    Unknown,
    Refused,
    CompleteAt(Timestamp),
}

/// When a snapshot was certain to be visible. A period lasts from the latest time that a home can have recorded for its
/// appearance, until the first request that can have ended it.
struct Presence {
    ended: Vec<Range<Timestamp>>,
    since: Option<Timestamp>,
}

impl Presence {
    fn end(&mut self, requested: Timestamp) {
        self.ended.extend(self.since.take().map(|since| since..requested));
    }

    /// A home can have recorded the end of a period `behind_ms` earlier.
    fn includes(&self, time: Timestamp, behind_ms: u64) -> bool {
        self.since.is_some_and(|since| since <= time)
            || self.ended.iter().any(|period| period.start <= time && time.plus_ms(behind_ms) < period.end)
    }
}

impl Timeline {
    pub(super) fn acknowledge(&mut self, snapshot: ObjectKey, era: usize, now: Timestamp) {
        self.snapshots.insert(snapshot, Life { era, acknowledged: now, forgotten: BTreeMap::new() });
    }

    pub(super) fn forget(&mut self, snapshot: ObjectKey, now: Timestamp) {
        if let Some(life) = self.snapshots.get_mut(&snapshot) {
            life.forgotten.entry(self.rollbacks.len()).or_insert(now);
        }
    }

    pub(super) fn begin_rollback(&mut self, to: Timestamp, now: Timestamp) {
        self.rollbacks.push(Rollback { requested: now, to, outcome: RollbackOutcome::Unknown });
    }

    pub(super) fn end_rollback(&mut self, era: usize, outcome: RollbackOutcome) {
        self.rollbacks[era].outcome = outcome;
    }

    /// Whether an acknowledged snapshot is certain to be visible now.
    pub(super) fn must_have(&self, snapshot: &ObjectKey, errors_until: impl Fn(Timestamp) -> ClockErrors) -> bool {
        let life = &self.snapshots[snapshot];
        let latest_record = |time: Timestamp| time.plus_ms(errors_until(time).ahead_ms);
        let mut presence = Presence { ended: Vec::new(), since: Some(latest_record(life.acknowledged)) };
        for era in life.era..=self.rollbacks.len() {
            if let Some(forgotten) = life.forgotten.get(&era) {
                presence.end(*forgotten);
            }
            let Some(rollback) = self.rollbacks.get(era) else { break };
            let completed = match rollback.outcome {
                RollbackOutcome::Refused => continue,
                RollbackOutcome::Unknown => None,
                RollbackOutcome::CompleteAt(time) => Some(time),
            };
            if !presence.includes(rollback.to, errors_until(completed.unwrap_or(END_OF_TIME)).behind_ms) {
                presence.end(rollback.requested);
            } else if presence.since.is_none() {
                presence.since = completed.map(latest_record);
            }
        }
        presence.since.is_some()
    }
}

#[cfg(test)]
mod tests {
    use bursar_domain::Hash;
    use bursar_protocol::ObjectKind;

    use super::*;

    const SNAPSHOT: ObjectKey = ObjectKey { kind: ObjectKind::Snapshots, id: Hash::ZERO };
    const CORRECT: ClockErrors = ClockErrors { ahead_ms: 0, behind_ms: 0 };

    fn with_snapshot_at(time: u64) -> Timeline {
        let mut timeline = Timeline::default();
        timeline.acknowledge(SNAPSHOT, 0, Timestamp(time));
        timeline
    }

    fn roll_back(timeline: &mut Timeline, to: u64, now: u64) {
        timeline.begin_rollback(Timestamp(to), Timestamp(now));
        timeline.end_rollback(timeline.rollbacks.len() - 1, RollbackOutcome::CompleteAt(Timestamp(now + 1)));
    }

    #[test]
    fn clock_that_was_ahead_can_hide_an_earlier_snapshot() {
        let mut timeline = with_snapshot_at(10);
        roll_back(&mut timeline, 15, 20);
        assert!(timeline.must_have(&SNAPSHOT, |_| ClockErrors { ahead_ms: 5, ..CORRECT }));
        assert!(!timeline.must_have(&SNAPSHOT, |_| ClockErrors { ahead_ms: 6, ..CORRECT }));
    }

    #[test]
    fn later_jump_of_a_clock_excuses_nothing() {
        let mut timeline = with_snapshot_at(10);
        roll_back(&mut timeline, 15, 20);
        let errors_until = |time: Timestamp| ClockErrors { ahead_ms: if time.0 > 10 { 60 } else { 0 }, ..CORRECT };
        assert!(timeline.must_have(&SNAPSHOT, errors_until));
    }

    #[test]
    fn complete_rollback_brings_a_forgotten_snapshot_back() {
        let mut timeline = with_snapshot_at(10);
        timeline.forget(SNAPSHOT, Timestamp(20));
        timeline.begin_rollback(Timestamp(15), Timestamp(30));
        assert!(!timeline.must_have(&SNAPSHOT, |_| CORRECT));
        timeline.end_rollback(0, RollbackOutcome::CompleteAt(Timestamp(31)));
        assert!(timeline.must_have(&SNAPSHOT, |_| ClockErrors { behind_ms: 4, ..CORRECT }));
        assert!(!timeline.must_have(&SNAPSHOT, |_| ClockErrors { behind_ms: 5, ..CORRECT }));
    }

    #[test]
    fn refused_rollback_takes_nothing_away() {
        let mut timeline = with_snapshot_at(10);
        timeline.begin_rollback(Timestamp(5), Timestamp(20));
        timeline.end_rollback(0, RollbackOutcome::Refused);
        assert!(timeline.must_have(&SNAPSHOT, |_| CORRECT));
    }

    #[test]
    fn rollback_reaches_each_period_of_a_snapshot() {
        for (to, is_back) in [(5, false), (15, true), (25, false), (35, true), (45, false)] {
            let mut timeline = with_snapshot_at(10);
            roll_back(&mut timeline, 5, 20);
            roll_back(&mut timeline, 15, 30);
            timeline.forget(SNAPSHOT, Timestamp(40));
            roll_back(&mut timeline, to, 50);
            assert_eq!(timeline.must_have(&SNAPSHOT, |_| CORRECT), is_back, "to {to}");
        }
    }
}

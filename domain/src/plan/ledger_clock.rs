//! The clock that stamps records.
//!
//! A wall clock can jump, and a wrong timestamp in a record is permanent, because the time of records never decreases. The
//! leader therefore does not use its wall clock directly. It uses the last confirmed time plus the time elapsed since then on
//! its monotonic clock:
//!
//! - In a cluster, the clocks of a quorum confirm or correct the time; see [`super::clock`].
//! - A single voter has only its own two clocks. If the wall clock jumps relative to the monotonic clock, the new time is
//!   accepted once it has lasted as long as the previous one did, and after [`LASTING_MS`] at the latest. A clock that is
//!   corrected soon after boot is therefore accepted quickly, and a short error never.
//!
//! If the last record is still ahead of the confirmed time, ledger time continues from that record, slightly slower than real
//! time. Durations in the ledger remain accurate, and the clocks catch up.
//!
//! `now_ms` is the time of the monotonic clock, in milliseconds.

use super::clock::{Comparison, SKEW_MS_MAX};
use crate::time::{LedgerTime, Timestamp};

/// How long a changed wall clock of a single voter must last at most before it is accepted: 10 minutes, in milliseconds.
pub const LASTING_MS: u64 = 10 * 60 * 1_000;
/// A larger change of the wall clock relative to the monotonic clock between two readings is a jump. In milliseconds.
const JUMP_MS: u64 = 500;
/// Clocks are adjusted gradually: a change of up to 1/2000 of the time between two readings is not a jump.
const ADJUSTED_PART: u64 = 2_000;

/// The clock of one node for ledger time.
#[derive(Clone, Debug, Default)]
pub struct LedgerClock {
    /// The confirmed time. `None` before the first comparison.
    confirmed: Option<SteadyClock>,
    /// A different time that the wall clock has shown since, which is not accepted yet.
    candidate: Option<SteadyClock>,
    /// The record with the latest time.
    record: ObservedRecord,
}

/// The time of a record, and when this node first read the record.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ObservedRecord {
    pub time: Timestamp,
    /// The monotonic time at which it was first read.
    pub first_read_ms: u64,
}

/// A wall clock without jumps.
#[derive(Clone, Copy, Debug)]
struct SteadyClock {
    /// The wall clock time at monotonic time 0.
    origin_ms: i64,
    /// The monotonic time of the first reading.
    since_ms: u64,
    /// The monotonic time of the last reading.
    read_ms: u64,
}

impl SteadyClock {
    fn begin(now_ms: u64, time: Timestamp) -> Self {
        Self { origin_ms: signed(time.0).saturating_sub(signed(now_ms)), since_ms: now_ms, read_ms: now_ms }
    }

    fn at(self, now_ms: u64) -> Timestamp {
        Timestamp(u64::try_from(self.origin_ms.saturating_add(signed(now_ms))).unwrap_or(0))
    }

    /// Returns whether `time` matches this clock, and adopts the small difference if it does, because clocks are adjusted
    /// continuously.
    fn adjust(&mut self, now_ms: u64, time: Timestamp) -> bool {
        let read = Self::begin(now_ms, time);
        let tolerated_ms = JUMP_MS + now_ms.saturating_sub(self.read_ms) / ADJUSTED_PART;
        let matches = read.origin_ms.abs_diff(self.origin_ms) <= tolerated_ms;
        if matches {
            (self.origin_ms, self.read_ms) = (read.origin_ms, now_ms);
        }
        matches
    }
}

fn moved(time: Timestamp, by_ms: i64) -> Timestamp {
    Timestamp(time.0.saturating_add_signed(by_ms))
}

fn signed(milliseconds: u64) -> i64 {
    i64::try_from(milliseconds).unwrap_or(i64::MAX)
}

impl LedgerClock {
    /// Updates the clock with this node's wall clock and the comparison with the quorum's clocks at the same time. `last` is
    /// the time of the last record.
    pub fn compare(&mut self, now_ms: u64, wall: Timestamp, comparison: Comparison, last: Timestamp) {
        let matches = self.confirmed.as_mut().map(|confirmed| confirmed.adjust(now_ms, wall));
        match (comparison, matches) {
            (Comparison::Confirmed | Comparison::Alone, Some(true)) => self.candidate = None,
            (Comparison::Confirmed, _) | (Comparison::Alone, None) => self.accept(SteadyClock::begin(now_ms, wall)),
            (Comparison::Wrong { ahead_ms }, _) => self.accept(SteadyClock::begin(now_ms, moved(wall, ahead_ms))),
            (Comparison::Undecided { earlier_ms, later_ms }, None) => {
                // Of two possible times, choose the earlier, which can still be corrected later, unless it is before the last
                // record.
                let earlier = moved(wall, earlier_ms);
                let is_possible = last.since_ms(earlier) <= SKEW_MS_MAX;
                self.accept(SteadyClock::begin(now_ms, if is_possible { earlier } else { moved(wall, later_ms) }));
            }
            (Comparison::Undecided { .. }, Some(_)) | (Comparison::TooFew, _) => {}
            (Comparison::Alone, Some(false)) => self.consider(now_ms, wall),
        }
    }

    /// Accepts the changed wall clock of a single voter once the new time has lasted long enough.
    fn consider(&mut self, now_ms: u64, wall: Timestamp) {
        let held_ms = self.confirmed.map_or(0, |confirmed| confirmed.read_ms.saturating_sub(confirmed.since_ms));
        let mut candidate = self.candidate.unwrap_or_else(|| SteadyClock::begin(now_ms, wall));
        if !candidate.adjust(now_ms, wall) {
            candidate = SteadyClock::begin(now_ms, wall);
        }
        let lasted_ms = now_ms.saturating_sub(candidate.since_ms);
        if lasted_ms > 0 && lasted_ms >= held_ms.min(LASTING_MS) {
            self.accept(candidate);
        } else {
            self.candidate = Some(candidate);
        }
    }

    fn accept(&mut self, clock: SteadyClock) {
        (self.confirmed, self.candidate) = (Some(clock), None);
    }

    /// Whether the time was confirmed at least once.
    pub const fn is_confirmed(&self) -> bool {
        self.confirmed.is_some()
    }

    /// The current time. `last` is the last record. `wall` is used only until the time is first confirmed.
    pub fn time(&mut self, now_ms: u64, wall: Timestamp, last: ObservedRecord) -> LedgerTime {
        let clock = self.confirmed.map_or(wall, |confirmed| confirmed.at(now_ms));
        // Continue from the record with the latest time instead of the newest one. Otherwise the delay until each record is
        // applied would add up.
        if last.at(now_ms) > self.record.at(now_ms) {
            self.record = last;
        }
        LedgerTime { clock, ledger: clock.max(self.record.at(now_ms)) }
    }
}

impl ObservedRecord {
    /// The current ledger time, based on this record alone.
    const fn at(self, now_ms: u64) -> Timestamp {
        self.time.plus_ms(LedgerTime::slowed_ms(now_ms.saturating_sub(self.first_read_ms)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: u64 = 1_000;
    const MINUTE: u64 = 60 * SECOND;
    const DAY: u64 = 24 * 60 * MINUTE;
    /// The correct time at monotonic time 0.
    const ORIGIN: u64 = 1_900_000_000_000;

    /// A node with a correct monotonic clock and an adjustable wall clock.
    struct Node {
        clock: LedgerClock,
        now_ms: u64,
        wrong_by_ms: i64,
        last: ObservedRecord,
    }

    impl Node {
        fn new() -> Self {
            Self { clock: LedgerClock::default(), now_ms: 0, wrong_by_ms: 0, last: ObservedRecord::default() }
        }

        fn right_time(&self) -> Timestamp {
            Timestamp(ORIGIN + self.now_ms)
        }

        fn wall(&self) -> Timestamp {
            Timestamp(self.right_time().0.saturating_add_signed(self.wrong_by_ms))
        }

        /// Compares the clocks every two seconds during `span_ms`.
        fn run(&mut self, span_ms: u64, comparison: impl Fn(&Self) -> Comparison) {
            let end_ms = self.now_ms + span_ms;
            while self.now_ms < end_ms {
                self.clock.compare(self.now_ms, self.wall(), comparison(self), self.last.time);
                self.now_ms += 2 * SECOND;
            }
        }

        fn run_alone(&mut self, span_ms: u64) {
            self.run(span_ms, |_| Comparison::Alone);
        }

        /// The ledger time, without a new record.
        fn time(&mut self) -> LedgerTime {
            self.clock.time(self.now_ms, self.wall(), self.last)
        }

        /// Creates a record and returns its time.
        fn record(&mut self) -> Timestamp {
            let time = self.time().ledger.max(self.last.time);
            self.last = ObservedRecord { time, first_read_ms: self.now_ms };
            time
        }
    }

    #[test]
    fn jump_between_comparisons_is_not_recorded() {
        let mut node = Node::new();
        node.run(MINUTE, |_| Comparison::Confirmed);
        node.wrong_by_ms = 3 * DAY as i64;
        assert_eq!(node.record(), node.right_time());
        node.run(MINUTE, |node| Comparison::Wrong { ahead_ms: -node.wrong_by_ms });
        assert_eq!(node.record(), node.right_time());
    }

    #[test]
    fn new_leader_with_wrong_clock_uses_quorum_time() {
        let mut node = Node::new();
        node.wrong_by_ms = 3 * DAY as i64;
        node.run(2 * SECOND, |node| Comparison::Wrong { ahead_ms: -node.wrong_by_ms });
        assert_eq!(node.record(), node.right_time());

        for wrong_by_ms in [3 * DAY as i64, -3 * DAY as i64] {
            let mut node = Node::new();
            node.last = ObservedRecord { time: Timestamp(ORIGIN - DAY), first_read_ms: 0 };
            node.wrong_by_ms = wrong_by_ms;
            let undecided = |node: &Node| {
                let right_ms = -node.wrong_by_ms;
                Comparison::Undecided { earlier_ms: right_ms.min(0), later_ms: right_ms.max(0) }
            };
            node.run(2 * SECOND, undecided);
            assert_eq!(node.record(), node.right_time(), "the other clock is correct");
        }
    }

    #[test]
    fn contradicting_clocks_keep_the_confirmed_time() {
        let mut node = Node::new();
        node.run(MINUTE, |_| Comparison::Confirmed);
        node.wrong_by_ms = 3 * DAY as i64;
        node.run(DAY, |_| Comparison::Undecided { earlier_ms: -3 * DAY as i64, later_ms: 0 });
        node.run(DAY, |_| Comparison::TooFew);
        assert_eq!(node.record(), node.right_time());
    }

    #[test]
    fn single_voter_ignores_short_clock_jump() {
        let mut node = Node::new();
        node.run_alone(60 * MINUTE);
        for wrong_by_ms in [3 * DAY as i64, -3 * DAY as i64] {
            node.wrong_by_ms = wrong_by_ms;
            node.run_alone(9 * MINUTE);
            assert_eq!(node.record(), node.right_time());
            node.wrong_by_ms = 0;
            node.run_alone(MINUTE);
            assert_eq!(node.record(), node.right_time());
        }
    }

    #[test]
    fn single_voter_accepts_lasting_clock_change() {
        let mut node = Node::new();
        node.wrong_by_ms = -3 * DAY as i64;
        node.run_alone(60 * MINUTE);
        node.wrong_by_ms = 0;
        node.run_alone(LASTING_MS);
        assert_eq!(node.right_time().since_ms(node.time().clock), 3 * DAY, "the change is not accepted yet");
        node.run_alone(4 * SECOND);
        assert_eq!(node.time().clock, node.right_time());
    }

    #[test]
    fn clock_correction_after_boot_is_accepted_quickly() {
        let mut node = Node::new();
        node.wrong_by_ms = -3 * DAY as i64;
        node.run_alone(20 * SECOND);
        node.wrong_by_ms = 0;
        node.run_alone(24 * SECOND);
        assert_eq!(node.record(), node.right_time());
    }

    #[test]
    fn gradual_clock_adjustment_is_accepted() {
        let mut node = Node::new();
        for _ in 0..1_000 {
            node.wrong_by_ms += 100;
            node.run_alone(2 * SECOND);
        }
        assert_eq!(node.time().clock, node.wall());
    }

    #[test]
    fn clocks_catch_up_with_ledger_time() {
        let mut node = Node::new();
        node.run(MINUTE, |_| Comparison::Confirmed);
        node.last = ObservedRecord { time: node.right_time().plus_ms(DAY), first_read_ms: node.now_ms };
        let begun = node.record();
        assert_eq!(node.time().ahead_ms(), DAY);
        // Many records in a short time, each with a small delay until it is applied.
        for _ in 0..6_000 {
            node.now_ms += 10;
            let (time, first_read_ms) = (node.time().ledger, node.now_ms + 5);
            node.last = ObservedRecord { time, first_read_ms };
        }
        assert_eq!(node.record().since_ms(begun), MINUTE * 9 / 10);
        node.run(9 * DAY, |_| Comparison::Confirmed);
        assert!(node.time().ahead_ms() > 0);
        node.run(DAY + MINUTE, |_| Comparison::Confirmed);
        assert_eq!(node.time(), LedgerTime { clock: node.right_time(), ledger: node.right_time() });
    }

    #[test]
    fn another_node_computes_the_same_ledger_time() {
        let mut leader = Node::new();
        leader.run(MINUTE, |_| Comparison::Confirmed);
        leader.last = ObservedRecord { time: leader.right_time().plus_ms(DAY), first_read_ms: leader.now_ms };
        let mut follower = LedgerClock::default();
        for _ in 0..100 {
            leader.run(MINUTE, |_| Comparison::Confirmed);
            let estimated = follower.time(leader.now_ms, leader.right_time(), leader.last);
            assert_eq!(estimated, leader.time());
            leader.record();
        }
    }

    /// Retention deletes nothing by an unconfirmed time.
    #[test]
    fn time_is_unconfirmed_while_too_few_clocks_answer() {
        let mut clock = LedgerClock::default();
        clock.compare(0, Timestamp(ORIGIN + 365 * DAY), Comparison::TooFew, Timestamp(ORIGIN));
        assert!(!clock.is_confirmed());
        clock.compare(0, Timestamp(ORIGIN), Comparison::Confirmed, Timestamp(ORIGIN));
        assert!(clock.is_confirmed());
    }
}

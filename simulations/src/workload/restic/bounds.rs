//! What a repository must show and what it may show, from the requests and responses of its clients alone.
//!
//! A change happens between its request and its response. So the lower bound gets an object with the response to its put, and loses it
//! with the request to delete it. The upper bound does the opposite. All times are those of the correct clock.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;

use bursar_domain::Timestamp;
use bursar_protocol::{ObjectKey, ObjectKind};

use super::TRASH_SECONDS;
use crate::checks::model::Past;
use crate::faults::wrong_clocks::WrongClocks;

pub(crate) type Keys = BTreeSet<ObjectKey>;

#[derive(Debug, Default)]
pub(crate) struct Bounds {
    shown: Pasts,
    /// The objects whose put has begun, unless it was acknowledged or a deletion has followed.
    uploading: Keys,
    /// Those for which an attempt of their put can still arrive.
    unsettled: Keys,
    rollback: Option<Rollback>,
    /// Earlier states need not be complete.
    complete_from: Timestamp,
    /// When the configuration was acknowledged. The repository has no state from before its arrival.
    created: Option<Timestamp>,
    pub clocks: WrongClocks,
}

/// One that was requested, and has not ended.
#[derive(Debug)]
struct Rollback {
    to: Timestamp,
    /// The bounds if it is refused.
    without_it: Pasts,
    outcome: RollbackOutcome,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum RollbackOutcome {
    Unknown,
    Refused,
    Accepted,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Between<T> {
    pub least: T,
    pub most: T,
}

pub(super) type Expected = Between<Keys>;
type Pasts = Between<Past<Timestamp, Keys>>;

impl Bounds {
    /// The objects that are certain to be visible now.
    pub fn least(&self) -> Keys {
        self.shown.least.latest()
    }

    /// The objects that may be visible now.
    pub fn most(&self) -> Keys {
        self.shown.most.latest()
    }

    /// For a request that has lasted for this period.
    pub(super) fn during(&self, period: RangeInclusive<Timestamp>) -> Expected {
        // A millisecond can have several changes.
        let period = Timestamp(period.start().0.saturating_sub(1))..=*period.end();
        Expected { least: self.shown.least.always_visible(period.clone()), most: self.shown.most.ever_visible(period) }
    }

    /// The state for a time that the home has recorded, and that can be wrong. The past has no locks.
    pub(super) fn recorded_at(&self, time: Timestamp, now: Timestamp) -> Expected {
        let is_recorded_in_time = |change: &Timestamp| change.plus_ms(self.clocks.of_records(*change).ahead_ms) <= time;
        let changes = self.shown.least.moments(..).chain(self.shown.most.moments(..));
        let start = changes.filter(is_recorded_in_time).max().unwrap_or_default();
        let period = start..=time.plus_ms(self.clocks.of_records(now).behind_ms);
        Expected {
            least: without_locks(self.shown.least.always_visible(period.clone())),
            most: without_locks(self.shown.most.ever_visible(period)),
        }
    }

    /// Whether the trash may lack the state for a time that the home has recorded.
    pub(super) fn may_have_expired(&self, time: Timestamp, now: Timestamp) -> bool {
        let of_ledger = self.clocks.of_ledger(now);
        let delay_ms = (u64::from(TRASH_SECONDS) * 1_000).saturating_sub(of_ledger.ahead_ms + of_ledger.behind_ms);
        let Some(created) = self.created else { return true };
        let last_expired = self.complete_from.max(created).max(Timestamp(now.0.saturating_sub(delay_ms)));
        time.0 <= last_expired.0.saturating_add(self.clocks.of_records(now).ahead_ms)
    }

    pub(super) fn begin_put(&mut self, key: ObjectKey, now: Timestamp) {
        self.uploading.insert(key);
        self.unsettled.insert(key);
        for pasts in self.all() {
            change(&mut pasts.most, now, |keys| keys.insert(key));
        }
    }

    pub(super) fn acknowledge_put(&mut self, key: ObjectKey, was_retried: bool, now: Timestamp) {
        if key == ObjectKey::CONFIG {
            self.created = Some(now);
        }
        if !was_retried {
            self.unsettled.remove(&key);
        }
        if self.uploading.remove(&key) {
            change(&mut self.without_rollback().least, now, |keys| keys.insert(key));
        }
    }

    pub(super) fn begin_deletion(&mut self, key: ObjectKey, now: Timestamp) {
        self.uploading.remove(&key);
        for pasts in self.all() {
            change(&mut pasts.least, now, |keys| keys.remove(&key));
        }
    }

    pub(super) fn acknowledge_deletion(&mut self, key: ObjectKey, now: Timestamp) {
        if !self.unsettled.contains(&key) {
            change(&mut self.without_rollback().most, now, |keys| keys.remove(&key));
        }
    }

    /// A request widens the bounds, with and without a rollback that has not ended.
    fn all(&mut self) -> impl Iterator<Item = &mut Pasts> {
        [&mut self.shown].into_iter().chain(self.rollback.as_mut().map(|rollback| &mut rollback.without_it))
    }

    /// A response narrows only these, because a rollback can undo its change.
    fn without_rollback(&mut self) -> &mut Pasts {
        self.rollback.as_mut().map_or(&mut self.shown, |rollback| &mut rollback.without_it)
    }

    /// Until it ends, the repository can show any mix of the two states.
    pub(super) fn begin_rollback(&mut self, to: Timestamp, now: Timestamp) {
        self.end_rollback(now);
        let target = self.recorded_at(to, now);
        self.rollback = Some(Rollback { to, without_it: self.shown.clone(), outcome: RollbackOutcome::Unknown });
        self.shown.least.show(now, &self.shown.least.latest() & &target.least);
        self.shown.most.show(now, &self.shown.most.latest() | &target.most);
    }

    pub(super) fn note_rollback(&mut self, outcome: RollbackOutcome) {
        self.rollback.as_mut().expect("a rollback has begun").outcome = outcome;
    }

    /// Returns whether one has certainly taken place. No earlier request has an effect after that.
    pub(super) fn end_rollback(&mut self, now: Timestamp) -> bool {
        let Some(Rollback { to, without_it, outcome }) = self.rollback.take() else { return false };
        match outcome {
            RollbackOutcome::Unknown => self.uploading.clear(),
            RollbackOutcome::Refused => self.shown = without_it,
            RollbackOutcome::Accepted => {
                let target = self.recorded_at(to, now);
                self.shown.least.show(now, target.least);
                self.shown.most.show(now, target.most);
                self.uploading.clear();
                self.unsettled.clear();
            }
        }
        outcome == RollbackOutcome::Accepted
    }

    /// An operator has emptied the trash, at this time or before.
    pub(super) fn give_up_past(&mut self, until: Timestamp) {
        self.complete_from = self.complete_from.max(until);
    }

    /// An operator accepts the loss of these objects.
    pub(super) fn lose(&mut self, lost: &Keys) {
        self.shown.least.lose(lost);
    }

    /// A copy that has missed deletions, or that lacks a part of the past, has become the home or was merged into it.
    pub(super) fn allow_all_objects(&mut self, now: Timestamp) {
        let all = self.shown.most.ever_visible(Timestamp(0)..=now);
        self.shown.most = Past::default();
        self.shown.most.show(Timestamp(0), all);
        self.give_up_past(now);
    }
}

fn change(past: &mut Past<Timestamp, Keys>, now: Timestamp, edit: impl FnOnce(&mut Keys) -> bool) {
    let mut keys = past.latest();
    if edit(&mut keys) {
        past.show(now, keys);
    }
}

fn without_locks(mut keys: Keys) -> Keys {
    keys.retain(|key| key.kind != ObjectKind::Locks);
    keys
}

#[cfg(test)]
mod tests {
    use bursar_domain::Hash;

    use super::*;

    const KEY: ObjectKey = ObjectKey { kind: ObjectKind::Snapshots, id: Hash::ZERO };

    #[derive(Debug, PartialEq, Eq)]
    enum Visible {
        Certainly,
        Perhaps,
        Never,
    }

    fn second(number: u64) -> Timestamp {
        Timestamp(number * 1_000)
    }

    fn visible(bounds: &Bounds) -> Visible {
        let Expected { least, most } = bounds.during(second(99)..=second(99));
        if least.contains(&KEY) {
            Visible::Certainly
        } else if most.contains(&KEY) {
            Visible::Perhaps
        } else {
            Visible::Never
        }
    }

    /// The put lasts from second 9 to second 10.
    fn with_object(clocks: WrongClocks) -> Bounds {
        let mut bounds = Bounds { clocks, ..Bounds::default() };
        bounds.begin_put(KEY, second(9));
        bounds.acknowledge_put(KEY, false, second(10));
        bounds
    }

    fn delete(bounds: &mut Bounds, now: u64) {
        bounds.begin_deletion(KEY, second(now));
        bounds.acknowledge_deletion(KEY, second(now + 1));
    }

    fn roll_back(bounds: &mut Bounds, to: u64, now: u64, outcome: RollbackOutcome) {
        bounds.begin_rollback(second(to), second(now));
        bounds.note_rollback(outcome);
        bounds.end_rollback(second(now + 1));
    }

    #[test]
    fn retried_put_can_arrive_after_a_deletion() {
        for (was_retried, expected) in [(false, Visible::Never), (true, Visible::Perhaps)] {
            let mut bounds = Bounds::default();
            bounds.begin_put(KEY, second(9));
            assert_eq!(visible(&bounds), Visible::Perhaps);
            bounds.acknowledge_put(KEY, was_retried, second(10));
            assert_eq!(visible(&bounds), Visible::Certainly);
            delete(&mut bounds, 20);
            assert_eq!(visible(&bounds), expected);
        }
    }

    #[test]
    fn rollback_takes_a_later_object_away_only_if_it_is_accepted() {
        for (outcome, expected) in [
            (RollbackOutcome::Accepted, Visible::Never),
            (RollbackOutcome::Unknown, Visible::Perhaps),
            (RollbackOutcome::Refused, Visible::Certainly),
        ] {
            let mut bounds = with_object(WrongClocks::default());
            roll_back(&mut bounds, 5, 20, outcome);
            assert_eq!(visible(&bounds), expected, "{outcome:?}");
        }
    }

    #[test]
    fn refused_rollback_leaves_no_trace() {
        let mut bounds = with_object(WrongClocks::default());
        roll_back(&mut bounds, 5, 20, RollbackOutcome::Refused);
        delete(&mut bounds, 30);
        roll_back(&mut bounds, 15, 40, RollbackOutcome::Refused);
        assert_eq!(visible(&bounds), Visible::Never);
        roll_back(&mut bounds, 20, 50, RollbackOutcome::Accepted);
        assert_eq!(visible(&bounds), Visible::Certainly);
    }

    #[test]
    fn rollback_reaches_each_period_of_an_object() {
        use Visible::{Certainly, Never, Perhaps};
        for (to, expected) in [(5, Never), (15, Certainly), (20, Perhaps), (25, Never), (35, Certainly), (45, Never)] {
            let mut bounds = with_object(WrongClocks::default());
            roll_back(&mut bounds, 5, 20, RollbackOutcome::Accepted);
            roll_back(&mut bounds, 15, 30, RollbackOutcome::Accepted);
            delete(&mut bounds, 40);
            roll_back(&mut bounds, to, 50, RollbackOutcome::Accepted);
            assert_eq!(visible(&bounds), expected, "to {to}");
        }
    }

    #[test]
    fn clock_excuses_only_the_changes_after_its_jump() {
        for (jump_at, expected) in [(0, Visible::Perhaps), (11, Visible::Certainly)] {
            let mut bounds = with_object(WrongClocks::with_jump(second(jump_at), 6_000));
            roll_back(&mut bounds, 15, 20, RollbackOutcome::Accepted);
            assert_eq!(visible(&bounds), expected, "a jump at {jump_at}");
        }
    }

    #[test]
    fn state_stays_in_the_trash_for_its_delay_unless_that_is_emptied() {
        let mut bounds = Bounds::default();
        bounds.acknowledge_put(ObjectKey::CONFIG, false, second(1));
        assert!(!bounds.may_have_expired(second(30), second(44)));
        assert!(bounds.may_have_expired(second(30), second(45)));
        bounds.give_up_past(second(31));
        assert!(bounds.may_have_expired(second(30), second(32)));
    }
}

//! Where a copy stands in the history of its archive. It tells a copy that is behind from one that has diverged.
//!
//! Each change of what clients see gets a [`Position`]. A *run* is a series of them that one process has made without a gap. A copy
//! remembers how far it has each run, so it knows for any position whether it includes it, and needs no record of what has expired.
//!
//! ```text
//! run a:  1 ── 2 ── 3 ── 4          the former home is at a.4
//! run b:            └─── 4 ── 5     the promoted mirror is at b.5: it includes a.3, but not a.4
//! ```

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    fmt,
    ops::RangeInclusive,
};

use bursar_domain::{
    Hash, Timestamp,
    repository::{JournalHead, RestorePoint},
};
use bursar_protocol::ObjectName;
use serde::{Deserialize, Serialize};

use super::Stored;

/// A copy remembers so many rollbacks.
const ROLLBACKS_MAX: usize = 32;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Position {
    /// It is random.
    pub(crate) run: u64,
    /// One more than that of the position before, in whichever run.
    pub(crate) number: u64,
    /// A hash of all changes up to here. A virtual machine that is resumed twice repeats its run and its numbers.
    pub(crate) chain: u64,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Head {
    /// The copy has all changes up to here. `None` if it is new, or if its objects come from an inventory or from bare files.
    pub(crate) position: Option<Position>,
    /// It also has some of the changes up to here, because a sync has not ended.
    pub(crate) partial: Option<Position>,
}

pub(crate) type Rollback = bursar_domain::repository::PastRollback;

#[derive(Clone, Copy)]
pub(crate) enum Fact {
    /// The following facts replace all earlier ones, except [`Self::Forgotten`].
    Reset,
    Run {
        id: u64,
        last: u64,
    },
    Rollback(Rollback),
    /// An operator has accepted the loss of this [upload](Stored::upload).
    GivenUp(Stored),
    Horizon(Timestamp),
    /// See [`History::gap_until`].
    Gap(Timestamp),
    /// See [`History::synced_until`].
    Synced(Timestamp),
    /// See [`History::forgotten_until`].
    Forgotten(u64),
    /// A correction has moved the times from `first` to `last`. The names of files still have them.
    Corrected {
        first: Timestamp,
        last: Timestamp,
    },
    Point(RestorePoint),
    PointEnded(Timestamp),
    Head(Head),
}

#[derive(Default)]
pub(crate) struct History {
    pub(crate) head: Head,
    pub(crate) rollbacks: BTreeSet<Rollback>,
    pub(crate) given_up: BTreeSet<Stored>,
    /// Only objects that were deleted up to this time can have expired, here or in a copy that this one has followed.
    pub(crate) horizon: Timestamp,
    /// This copy can lack objects that were deleted up to this time. They have expired here, or at a peer before it got them.
    pub(crate) gap_until: Option<Timestamp>,
    /// While a sync has not ended: this copy has got all objects that the peer had stored up to this time.
    pub(crate) synced_until: Option<Timestamp>,
    /// The highest number of a [removal](super::State::removals) that this copy, or one that it has followed, has forgotten.
    pub(super) forgotten_until: Option<u64>,
    /// The restore points whose objects the copy has, by their time.
    pub(crate) points: BTreeMap<Timestamp, RestorePoint>,
    /// Covers all times that were corrected.
    corrected: Option<RangeInclusive<Timestamp>>,
    /// The last number of each run.
    runs: BTreeMap<u64, u64>,
    /// The latest positions, each followed by what has changed since. It has no gaps.
    recent: VecDeque<Recent>,
}

enum Recent {
    Position(Position),
    Change(Changed),
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Changed {
    /// In a repository.
    Upload(Stored),
    /// In the format `objects`, like the next one.
    Object(ObjectName),
    Removal(Hash),
}

/// What is recent depends on the last checkpoint.
impl PartialEq for History {
    fn eq(&self, other: &Self) -> bool {
        self.head == other.head
            && self.given_up == other.given_up
            && self.horizon == other.horizon
            && self.gap_until == other.gap_until
            && self.synced_until == other.synced_until
            && self.points == other.points
    }
}

impl Eq for History {}

impl Position {
    pub(crate) fn parse(text: &str) -> Option<Self> {
        let [run, number, chain] = text.split('.').collect::<Vec<_>>()[..] else { return None };
        let hexadecimal = |digits| u64::from_str_radix(digits, 16).ok();
        Some(Self { run: hexadecimal(run)?, number: number.parse().ok()?, chain: hexadecimal(chain)? })
    }
}

impl fmt::Display for Position {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{:016x}.{}.{:016x}", self.run, self.number, self.chain)
    }
}

impl Head {
    pub(crate) const UNKNOWN: Self = Self { position: None, partial: None };

    /// That of its position, or 0.
    pub(crate) fn number(self) -> u64 {
        self.position.map_or(0, |position| position.number)
    }

    /// Whether a position says exactly what the copy shows.
    pub(crate) const fn is_settled(self) -> bool {
        self.position.is_some() && self.partial.is_none()
    }
}

impl History {
    /// Whether this copy has all changes that another one has. An unknown head counts as included.
    pub(crate) fn includes(&self, other: Head) -> bool {
        other.position.into_iter().chain(other.partial).all(|position| self.includes_position(position))
    }

    fn includes_position(&self, position: Position) -> bool {
        let mut recent = self.recent.iter().rev();
        let namesake = recent.find_map(|recent| match recent {
            Recent::Position(known) if known.run == position.run && known.number == position.number => Some(*known),
            _ => None,
        });
        self.runs.get(&position.run) >= Some(&position.number) && namesake.is_none_or(|known| known == position)
    }

    /// A summary of the runs, of a fixed size. `None` before the first position.
    pub(crate) fn reported_head(&self) -> Option<JournalHead> {
        let run = self.head.position?.run;
        let others = self.runs.iter().filter(|(id, _)| **id != run);
        let earlier_number = others.map(|(_, last)| *last).max().unwrap_or(0);
        // The ID is random, and clients in JavaScript would round a longer one.
        Some(JournalHead { run: run as u32, number: *self.runs.get(&run)?, earlier_number })
    }

    /// What has changed since a position. `None` unless it is recent.
    pub(crate) fn changed_since(&self, position: Position) -> Option<BTreeSet<Changed>> {
        let mut changed = BTreeSet::new();
        for recent in self.recent.iter().rev() {
            match recent {
                Recent::Position(known) if *known == position => return Some(changed),
                Recent::Position(_) => {}
                Recent::Change(change) => _ = changed.insert(change.clone()),
            }
        }
        None
    }

    /// All facts except the head.
    pub(crate) fn facts(&self) -> impl Iterator<Item = Fact> {
        self.facts_after(0).chain(self.given_up.iter().copied().map(Fact::GivenUp))
    }

    /// The facts that a copy at a recent position with this number can lack, except those about single uploads.
    pub(crate) fn facts_after(&self, number: u64) -> impl Iterator<Item = Fact> {
        let runs = self.runs.iter().filter(move |(_, last)| **last > number).map(|(id, last)| Fact::Run { id: *id, last: *last });
        let corrected = self.corrected.iter().map(|times| Fact::Corrected { first: *times.start(), last: *times.end() });
        let rollbacks = self.rollbacks.iter().copied().map(Fact::Rollback);
        let points = self.points.values().copied().map(Fact::Point);
        let own = self.gap_until.map(Fact::Gap).into_iter().chain(self.synced_until.map(Fact::Synced));
        let forgotten = self.forgotten_until.map(Fact::Forgotten);
        runs.chain(rollbacks).chain(corrected).chain(points).chain(own).chain(forgotten).chain([Fact::Horizon(self.horizon)])
    }

    /// Whether the time in the name of a file can be that of a clock that was ahead.
    pub(super) fn may_be_corrected(&self, file: Stored) -> bool {
        self.corrected.as_ref().is_some_and(|times| times.contains(&file.arrived))
    }

    /// The latest time that a correction has moved.
    pub(super) fn corrected_until(&self) -> Option<Timestamp> {
        self.corrected.as_ref().map(|times| *times.end())
    }

    /// About the number of objects that take as much memory.
    pub(crate) fn weight(&self) -> usize {
        self.runs.len() + self.given_up.len() + self.recent.len()
    }

    pub(super) fn apply(&mut self, fact: Fact) {
        match fact {
            // A reset keeps the removals, so it also keeps the record of which ones are forgotten.
            Fact::Reset => *self = Self { forgotten_until: self.forgotten_until, ..Self::default() },
            Fact::Run { id, last } => self.extend_run(id, last),
            Fact::Rollback(rollback) => {
                self.rollbacks.insert(rollback);
                if self.rollbacks.len() > ROLLBACKS_MAX {
                    self.rollbacks.pop_first();
                }
            }
            Fact::GivenUp(upload) => {
                self.given_up.insert(upload);
                self.note_change(Changed::Upload(upload));
            }
            Fact::Horizon(horizon) => self.horizon = self.horizon.max(horizon),
            Fact::Gap(until) => self.gap_until = self.gap_until.max(Some(until)),
            Fact::Synced(until) => self.synced_until = Some(until),
            Fact::Forgotten(number) => self.forgotten_until = self.forgotten_until.max(Some(number)),
            Fact::Corrected { first, last } => {
                let (start, end) = self.corrected.take().map_or((first, last), RangeInclusive::into_inner);
                self.corrected = Some(start.min(first)..=end.max(last));
            }
            Fact::Point(point) => _ = self.points.insert(point.at, point),
            Fact::PointEnded(at) => _ = self.points.remove(&at),
            Fact::Head(head) => self.move_to(head),
        }
    }

    fn extend_run(&mut self, id: u64, last: u64) {
        let known = self.runs.entry(id).or_default();
        *known = last.max(*known);
    }

    fn move_to(&mut self, head: Head) {
        let former = std::mem::replace(&mut self.head, head);
        // A checkpoint has its head last.
        if head.is_settled() && former != Head::UNKNOWN {
            self.synced_until = None;
        }
        if let Some(position) = head.position {
            self.extend_run(position.run, position.number);
        }
        match head.position {
            same if same == former.position => {}
            Some(position) if head.is_settled() => self.recent.push_back(Recent::Position(position)),
            // The copy differs from that position by changes that it cannot name.
            _ => self.recent.clear(),
        }
    }

    pub(super) fn note_change(&mut self, changed: Changed) {
        if !self.recent.is_empty() {
            self.recent.push_back(Recent::Change(changed));
        }
    }

    pub(super) fn forget_all_but(&mut self, recent_max: usize) {
        while self.recent.len() > recent_max || matches!(self.recent.front(), Some(Recent::Change(_))) {
            self.recent.pop_front();
        }
    }
}

#[cfg(test)]
mod tests {
    use bursar_protocol::ObjectKey;

    use super::*;

    const UPLOAD: Changed = Changed::Upload(Stored { key: ObjectKey::CONFIG, arrived: Timestamp(1), deleted: None });

    const fn position(run: u64, number: u64) -> Position {
        Position { run, number, chain: 0 }
    }

    const fn head(position: Position) -> Head {
        Head { position: Some(position), partial: None }
    }

    fn history(positions: &[Position]) -> History {
        let mut history = History::default();
        for position in positions {
            history.note_change(UPLOAD);
            history.apply(Fact::Head(head(*position)));
        }
        history
    }

    #[test]
    fn ancestor_is_included_and_a_fork_is_not() {
        let promoted = history(&[position(1, 3), position(2, 4), position(2, 5)]);
        assert!(promoted.includes(head(position(1, 2))));
        assert!(!promoted.includes(head(position(1, 4))));
        assert!(!promoted.includes(Head { position: Some(position(1, 3)), partial: Some(position(1, 4)) }));
    }

    #[test]
    fn resumed_machine_does_not_include_what_it_has_lost() {
        let resumed = history(&[position(1, 3), position(1, 4), position(1, 5)]);
        assert!(!resumed.includes(head(Position { chain: 7, ..position(1, 4) })));
    }

    #[test]
    fn changes_are_known_only_since_recent_positions() {
        let mut history = history(&[position(1, 1), position(1, 2), position(1, 3)]);
        history.forget_all_but(4);
        assert_eq!(history.changed_since(position(1, 3)), Some(BTreeSet::new()));
        assert_eq!(history.changed_since(position(1, 2)), Some([UPLOAD].into()));
        assert_eq!(history.changed_since(position(1, 1)), None);
    }
}

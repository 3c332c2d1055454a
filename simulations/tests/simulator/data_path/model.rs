//! What a repository should show: a list of visible sets.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
    ops::{BitAnd, BitOr, BitOrAssign, Sub},
};

use bursar_protocol::ArchiveRefusalCode as Code;

/// There are only a few, so that they are often uploaded again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Object {
    LargePack,
    SmallPack,
    Index,
    Snapshot,
}

impl Object {
    pub const ALL: [Self; 4] = [Self::LargePack, Self::SmallPack, Self::Index, Self::Snapshot];
}

#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub struct Objects(u8);

/// The end of the step with this number.
pub type Moment = u32;

/// The credential that a request uses.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Client {
    Backup,
    Append,
    Restore,
    Revoked,
    RestoreAt(Moment),
    /// Reads the restore point that this step has made.
    RestorePoint(Moment),
}

#[derive(Clone)]
pub struct Model {
    pub visible: Objects,
    pub past: BTreeMap<Moment, Objects>,
    /// Earlier moments have left the trash.
    pub horizon: Moment,
    /// Earlier ones had left the trash of a former home, so the ledger allows no rollback to them.
    pub complete_from: Moment,
    /// The restore points that have not ended.
    pub points: BTreeMap<Moment, Objects>,
    pub rollbacks: BTreeSet<Rollback>,
    pub given_up: Objects,
    pub refuses_deletions: bool,
    /// Whether the last change is a snapshot from before the upgrade. If its put is repeated, that marks a restore point.
    pub has_unmarked_snapshot: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Rollback {
    pub at: Moment,
    pub to: Moment,
}

impl Model {
    pub fn empty(horizon: Moment) -> Self {
        Self {
            visible: Objects::NONE,
            past: BTreeMap::from([(horizon, Objects::NONE)]),
            horizon,
            complete_from: horizon,
            points: BTreeMap::new(),
            rollbacks: BTreeSet::new(),
            given_up: Objects::NONE,
            refuses_deletions: false,
            has_unmarked_snapshot: false,
        }
    }

    pub fn put(&mut self, object: Object, client: Client) -> Result<(), Code> {
        match client {
            Client::Backup | Client::Append => self.visible |= object.into(),
            Client::Restore | Client::RestoreAt(_) | Client::RestorePoint(_) => return Err(Code::AccessDenied),
            Client::Revoked => return Err(Code::TicketInvalid),
        }
        Ok(())
    }

    pub fn delete(&mut self, object: Object, client: Client) -> Result<(), Code> {
        if client == Client::Revoked {
            return Err(Code::TicketInvalid);
        }
        if self.visible.contains(object) && (client != Client::Backup || self.refuses_deletions) {
            return Err(Code::AccessDenied);
        }
        self.visible = self.visible - object.into();
        Ok(())
    }

    /// The last recorded moment up to this one, unless it has left the trash.
    pub fn reachable(&self, moment: Moment) -> Option<Moment> {
        self.past.range(..=moment).next_back().map(|(moment, _)| *moment).filter(|moment| *moment >= self.earliest())
    }

    pub fn earliest(&self) -> Moment {
        self.horizon.max(self.complete_from)
    }

    fn at(&self, moment: Moment) -> Objects {
        self.past.range(..=moment).next_back().map_or(Objects::NONE, |(_, objects)| *objects)
    }

    /// The objects that are visible at some time from `moment` on.
    pub fn ever_visible(&self, moment: Moment) -> Objects {
        self.past.range(moment..).fold(self.visible, |objects, (_, visible)| objects | *visible)
    }

    /// The visible objects, the trash and the restore points.
    pub fn needed(&self) -> Objects {
        self.points.values().fold(self.ever_visible(self.horizon), |objects, of_point| objects | *of_point)
    }

    /// The objects that only one of the two has shown at some moment, or still needs.
    pub fn differences(&self, other: &Self) -> Objects {
        let in_one = |own: Objects, of_other: Objects| (own - of_other) | (of_other - own);
        let mut differences = in_one(self.visible, other.visible) | in_one(self.needed(), other.needed());
        for moment in self.past.keys().chain(other.past.keys()) {
            differences |= in_one(self.at(*moment), other.at(*moment));
        }
        differences
    }

    pub fn lose(&mut self, lost: Objects) {
        self.given_up |= lost;
        for objects in self.past.values_mut().chain(self.points.values_mut()).chain([&mut self.visible]) {
            *objects = *objects - lost;
        }
    }

    /// A mirror has not changed in the moments that it has missed.
    pub fn replacing(mut self, home: &Self) -> Self {
        for moment in home.past.keys().filter(|moment| **moment >= self.horizon) {
            self.past.insert(*moment, self.at(*moment));
        }
        Self { refuses_deletions: home.refuses_deletions, complete_from: home.earliest(), ..self }
    }

    /// Repeats the rollbacks from the first one on that only `other` has made.
    pub fn repeat_rollbacks_of(&mut self, other: &Self) {
        let Some(&first) = other.rollbacks.difference(&self.rollbacks).next() else { return };
        for Rollback { at, to } in (&self.rollbacks | &other.rollbacks).split_off(&first) {
            self.visible = self.at(to);
            self.past.split_off(&at);
            self.past.insert(at, self.visible);
        }
    }

    /// At each moment, it shows what either has shown.
    pub fn join(&mut self, other: &Self) {
        self.take_past(other, |own, of_other| own | of_other);
        self.visible |= other.visible;
    }

    pub fn join_with_rollbacks(&mut self, other: &Self) {
        self.repeat_rollbacks_of(other);
        self.join(other);
    }

    pub fn catch_up_with(&mut self, other: &Self) {
        self.take_past(other, |_, of_other| of_other);
        self.visible = other.visible;
    }

    fn take_past(&mut self, other: &Self, combine: fn(Objects, Objects) -> Objects) {
        let moments = self.past.keys().chain(other.past.keys()).filter(|moment| **moment >= self.earliest());
        let combined: Vec<_> = moments.map(|moment| (*moment, combine(self.at(*moment), other.at(*moment)))).collect();
        self.past.extend(combined);
        self.rollbacks.extend(&other.rollbacks);
        for (moment, objects) in &other.points {
            *self.points.entry(*moment).or_default() |= *objects;
        }
        self.given_up |= other.given_up;
    }
}

impl Objects {
    pub const NONE: Self = Self(0);
    pub const ALL: Self = Self(0b1111);

    pub fn is_empty(self) -> bool {
        self == Self::NONE
    }

    pub fn contains(self, object: Object) -> bool {
        !(self & object.into()).is_empty()
    }

    pub fn iter(self) -> impl Iterator<Item = Object> {
        Object::ALL.into_iter().filter(move |object| self.contains(*object))
    }
}

impl From<Object> for Objects {
    fn from(object: Object) -> Self {
        Self(1 << object as u8)
    }
}

impl FromIterator<Object> for Objects {
    fn from_iter<I: IntoIterator<Item = Object>>(objects: I) -> Self {
        objects.into_iter().fold(Self::NONE, |all, object| all | object.into())
    }
}

impl BitOr for Objects {
    type Output = Self;

    fn bitor(self, other: Self) -> Self {
        Self(self.0 | other.0)
    }
}

impl BitOrAssign for Objects {
    fn bitor_assign(&mut self, other: Self) {
        self.0 |= other.0;
    }
}

impl BitAnd for Objects {
    type Output = Self;

    fn bitand(self, other: Self) -> Self {
        Self(self.0 & other.0)
    }
}

impl Sub for Objects {
    type Output = Self;

    fn sub(self, other: Self) -> Self {
        Self(self.0 & !other.0)
    }
}

impl fmt::Debug for Objects {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_set().entries(self.iter()).finish()
    }
}

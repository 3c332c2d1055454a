//! What a repository should show: the [list of visible sets](Past), with the trash, the restore points and the access of clients.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
    ops::{BitAnd, BitOr, BitOrAssign, Sub},
};

use bursar_protocol::ArchiveRefusalCode as Code;
use bursar_simulations::checks::model::{Past, Set};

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
    pub past: Past<Moment, Objects>,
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
        let mut past = Past::default();
        past.show(horizon, Objects::NONE);
        Self {
            visible: Objects::NONE,
            past,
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
        self.past.moments(..=moment).next_back().filter(|moment| *moment >= self.earliest())
    }

    pub fn earliest(&self) -> Moment {
        self.horizon.max(self.complete_from)
    }

    /// The objects that are visible at some time from `moment` on.
    pub fn ever_visible(&self, moment: Moment) -> Objects {
        self.past.moments(moment..).fold(self.visible, |objects, moment| objects | self.past.at(moment))
    }

    /// The visible objects, the trash and the restore points.
    pub fn needed(&self) -> Objects {
        self.points.values().fold(self.ever_visible(self.horizon), |objects, of_point| objects | *of_point)
    }

    /// The objects that only one of the two has shown at some moment, or still needs.
    pub fn differences(&self, other: &Self) -> Objects {
        let in_one = |own: Objects, of_other: Objects| (own - of_other) | (of_other - own);
        let mut differences = in_one(self.visible, other.visible) | in_one(self.needed(), other.needed());
        for moment in self.past.moments(..).chain(other.past.moments(..)) {
            differences |= in_one(self.past.at(moment), other.past.at(moment));
        }
        differences
    }

    pub fn lose(&mut self, lost: Objects) {
        self.given_up |= lost;
        self.past.lose(&lost);
        for objects in self.points.values_mut().chain([&mut self.visible]) {
            *objects = *objects - lost;
        }
    }

    /// A mirror has not changed in the moments that it has missed.
    pub fn replacing(mut self, home: &Self) -> Self {
        self.past.combine(&home.past, self.horizon, |own, _| *own);
        Self { refuses_deletions: home.refuses_deletions, complete_from: home.earliest(), ..self }
    }

    /// Repeats the rollbacks from the first one on that only `other` has made.
    pub fn repeat_rollbacks_of(&mut self, other: &Self) {
        let Some(&first) = other.rollbacks.difference(&self.rollbacks).next() else { return };
        for Rollback { at, to } in (&self.rollbacks | &other.rollbacks).split_off(&first) {
            self.past.roll_back(at, to);
            self.visible = self.past.latest();
        }
    }

    /// At each moment, it shows what either has shown.
    pub fn join(&mut self, other: &Self) {
        self.take_past(other, Set::or);
        self.visible |= other.visible;
    }

    pub fn join_with_rollbacks(&mut self, other: &Self) {
        self.repeat_rollbacks_of(other);
        self.join(other);
    }

    pub fn catch_up_with(&mut self, other: &Self) {
        self.take_past(other, |_, of_other| *of_other);
        self.visible = other.visible;
    }

    fn take_past(&mut self, other: &Self, combine: fn(&Objects, &Objects) -> Objects) {
        self.past.combine(&other.past, self.earliest(), combine);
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

impl Set for Objects {
    fn or(&self, other: &Self) -> Self {
        *self | *other
    }

    fn and(&self, other: &Self) -> Self {
        *self & *other
    }

    fn without(&self, other: &Self) -> Self {
        *self - *other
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

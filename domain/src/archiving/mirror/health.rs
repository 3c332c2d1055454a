//! How well its mirror protects an archive.

use crate::{
    archive::{Archive, Damage, Status},
    state::State,
    store_point,
    time::Timestamp,
};

use super::{Settings, current};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Health<'s> {
    pub phase: Phase,
    /// `None` until it is placed.
    pub mirror: Option<&'s Archive>,
    /// See [`Mirror::behind_since`](super::Mirror::behind_since).
    pub behind_since: Option<Timestamp>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Phase {
    /// The first copy has not finished.
    Copying,
    InSync,
    /// Also while the store point of the mirror is not readable, because it protects nothing then.
    Behind,
    Damaged,
}

impl Phase {
    pub const fn code(self) -> &'static str {
        match self {
            Self::Copying => "copying",
            Self::InSync => "in_sync",
            Self::Behind => "behind",
            Self::Damaged => "damaged",
        }
    }
}

impl Health<'_> {
    pub fn lag_ms(&self, now: Timestamp) -> u64 {
        self.behind_since.map_or(0, |since| now.since_ms(since))
    }
}

/// `None` if the archive is not mirrored.
pub fn health<'s>(state: &'s State, source: &Archive) -> Option<Health<'s>> {
    if source.is_mirror() || source.status == Status::Deleting || source.was_replaced(source.home.copy) {
        return None;
    }
    let Some((row, mirror)) = current(state, source).and_then(|row| Some((row, row.as_mirror.as_deref()?))) else {
        let is_gone = matches!(source.status, Status::Lost { .. }) || source.damage == Some(Damage::Missing);
        Settings::of(state, source.destination).filter(|_| !is_gone)?;
        let since = state.destinations().get(source.destination)?.mirroring.since.max(source.created.at);
        return Some(Health { phase: Phase::Copying, mirror: None, behind_since: Some(since) });
    };
    let phase = if row.damage.is_some() {
        Phase::Damaged
    } else if !mirror.is_complete {
        Phase::Copying
    } else if mirror.behind_since.is_some() || !store_point::is_readable(state, row.home.store_point) {
        Phase::Behind
    } else {
        Phase::InSync
    };
    Some(Health { phase, mirror: Some(row), behind_since: mirror.behind_since })
}

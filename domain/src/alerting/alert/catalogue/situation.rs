//! What must hold for the subject of an alert, so that a step of its remedy can work.

use serde::{Deserialize, Serialize};

use crate::{
    archive::{self, Archive, Damage},
    level::Level,
    mirror,
    nouns::ObjectRef,
    state::State,
};

/// A property of an archive. A store point is in a situation if one of its archives is.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Situation {
    Restic,
    Objects,
    /// A device backs up to it.
    Source,
    Mirror,
    HasMirror,
    /// The store point of its mirror or of its source cannot be read.
    PartnerOffline,
    DirectoryPresent,
    DirectoryMissing,
    /// The feature level is too low to accept a loss.
    BelowSeventhLevel,
}

impl Situation {
    fn holds(self, state: &State, archive: &Archive) -> bool {
        match self {
            Self::Restic => archive.repository.is_some(),
            Self::Objects => archive.repository.is_none(),
            Self::Source => !archive.is_mirror(),
            Self::Mirror => archive.is_mirror(),
            Self::HasMirror => !archive.is_mirror() && mirror::promotable(state, archive).is_some(),
            Self::PartnerOffline => {
                mirror::unreadable_partner(state, archive).is_some_and(|other| other.damage != Some(Damage::Missing))
            }
            Self::DirectoryPresent => archive.damage != Some(Damage::Missing),
            Self::BelowSeventhLevel => state.level() < Level::SEVENTH,
            Self::DirectoryMissing => archive.damage == Some(Damage::Missing),
        }
    }
}

pub(super) fn all_hold(situations: &[Situation], state: &State, subject: ObjectRef) -> bool {
    let fits = |archive: &Archive| situations.iter().all(|situation| situation.holds(state, archive));
    match subject {
        _ if situations.is_empty() => true,
        ObjectRef::Archive(id) => state.archives().get(id).is_some_and(|archive| fits(archive)),
        ObjectRef::StorePoint(id) => archive::on_store_point(state, id).any(fits),
        _ => false,
    }
}

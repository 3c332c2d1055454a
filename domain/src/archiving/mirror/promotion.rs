//! The rules for operators who replace a lost home with its mirror.
//!
//! A lost home cannot be sealed, so only a person can decide that it is lost. Nothing here deletes it: if it returns, it is merged
//! into the new home, or stays an archive of its own until its [failback](super::failback).

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::{
    access::{Place, Required, check_required},
    alert,
    archive::{self, Archive, CopyId, Location, Status},
    decision::{Outcome, Reply},
    destination,
    draft::Draft,
    ids::RepositoryName,
    level::Level,
    nouns::{ArchiveId, StorePointId},
    permission::Permission,
    plan::placement,
    rejection::Rejection,
    repository, server,
    state::State,
    store_point, unknown_copy,
};

use super::{Event, all_of, current, emit, link, source_of};

/// The last promotion of an archive.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Promotion {
    /// The home that it has replaced.
    pub former: CopyId,
    /// See [`Archive::rebuilds_from`].
    pub rebuilds_from: Option<ArchiveId>,
}

/// Where a device backs up after a promotion.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Target {
    /// The home is rebuilt on this store point of the same destination. The URL of a repository stays.
    StorePoint(StorePointId),
    /// The mirror becomes the device's archive in the mirror's destination.
    InPlace,
}

/// Why an archive cannot be promoted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Obstacle {
    HomeReadable,
    NoMirror,
    MirrorUnavailable,
    /// The device has another archive in the destination that would take the backups.
    OtherArchive,
    /// A mirror was named, but not [`Target::InPlace`].
    OnlyInPlace,
}

/// The mirror that a promotion of an archive would use. That of a mirror is the mirror itself.
pub fn promotable<'s>(state: &'s State, archive: &'s Archive) -> Option<&'s Archive> {
    if archive.is_mirror() {
        return Some(archive);
    }
    let following = current(state, archive).map(|mirror| mirror.id);
    let stored = all_of(state, archive).filter(|mirror| mirror.status.is_stored());
    stored.max_by_key(|mirror| (mirror.is_complete_mirror(), Some(mirror.id) == following))
}

/// Whether the store point of an archive was abandoned, and a complete mirror remains. Its device gets no new archive meanwhile,
/// and its record does not expire.
pub fn awaits_promotion(state: &State, archive: &Archive) -> bool {
    store_point::is_retired(state, archive.home.store_point)
        && archive.status != Status::Deleting
        && all_of(state, archive).any(Archive::is_complete_mirror)
}

/// The best store point of the archive's destination. In place if that has no server online, as after the loss of its site.
pub fn default_target(state: &State, archive: &Archive) -> Result<Target, Rejection> {
    let mirror = checked_mirror(state, archive, None)?;
    let has_server = destination::servers(state, archive.destination).any(|row| row.condition == server::Condition::Online);
    if archive.is_mirror() || !has_server {
        return Ok(Target::InPlace);
    }
    placement::choose_for(state, archive.destination, mirror.size.bytes).map(|chosen| Target::StorePoint(chosen.store_point))
}

/// Only an explicit promotion in place cancels a failback.
fn checked_mirror<'s>(state: &'s State, archive: &'s Archive, target: Option<Target>) -> Result<&'s Archive, Rejection> {
    let refusal = |obstacle| Rejection::CannotPromote { archive: archive.id, obstacle };
    if matches!(archive.status, Status::Creating | Status::Deleting) {
        return Err(Rejection::ArchiveUnavailable { archive: archive.id });
    }
    let source = if archive.is_mirror() { source_of(state, archive) } else { Some(archive) };
    let cancels_failback = target == Some(Target::InPlace) && promotable(state, archive).and_then(Archive::hands_back).is_some();
    if source.is_some_and(|source| source.is_available(state)) && !cancels_failback {
        return Err(refusal(Obstacle::HomeReadable));
    }
    let mirror = promotable(state, archive).ok_or(refusal(Obstacle::NoMirror))?;
    if mirror.is_available(state) { Ok(mirror) } else { Err(refusal(Obstacle::MirrorUnavailable)) }
}

pub(super) fn promote(draft: &mut Draft<'_>, id: ArchiveId, target: Target) -> Outcome {
    let state = draft.state();
    let archive = archive::existing(state, id)?.clone();
    let mirror = checked_mirror(state, &archive, Some(target))?.clone();
    match target {
        Target::InPlace => take_over(draft, id, &mirror),
        Target::StorePoint(_) if archive.is_mirror() => {
            Err(Rejection::CannotPromote { archive: id, obstacle: Obstacle::OnlyInPlace })
        }
        Target::StorePoint(store_point) => rebuild(draft, &archive, &mirror, store_point),
    }
}

fn rebuild(draft: &mut Draft<'_>, archive: &Archive, mirror: &Archive, store_point: StorePointId) -> Outcome {
    let Archive { id, guid, device, destination, home: former, .. } = *archive;
    let state = draft.state();
    let has_other = state.archives().find(&(device, destination)).is_some_and(|other| other.id != id);
    if has_other || !unknown_copy::can_have_archive(state, device, destination) {
        return Err(Rejection::CannotPromote { archive: id, obstacle: Obstacle::OtherArchive });
    }
    let server = store_point::existing_target(state, store_point, destination, mirror.size.bytes)?.server;
    // If an abandoned disk is attached again, a survey finds the former home.
    let may_return = !store_point::is_retired(state, former.store_point);

    unknown_copy::end_move_of_former_home(draft, archive);
    repository::fence_runs(draft, id);
    let copy = CopyId { guid, generation: archive::next_generation(draft.state()) };
    emit(draft, id, Event::Promoted { destination, home: Location { server, store_point, copy }, mirror: mirror.id });
    if may_return {
        unknown_copy::merge(draft, id, former, archive.size.bytes);
    }
    archive::device_changed(draft, device);
    alert::archive_changed(draft, id);
    Ok(Reply::changed(id))
}

/// `named` is the archive of the command.
fn take_over(draft: &mut Draft<'_>, named: ArchiveId, mirror: &Archive) -> Outcome {
    let (Archive { id, device, destination, .. }, actor) = (mirror, draft.actor());
    let state = draft.state();
    check_required(state, actor, &Required::permission(Permission::ArchivePurge, Place::of_destination(state, *destination)))?;
    if state.archives().find(&(*device, *destination)).is_some() || !unknown_copy::can_have_archive(state, *device, *destination)
    {
        return Err(Rejection::CannotPromote { archive: named, obstacle: Obstacle::OtherArchive });
    }
    let name = mirror.repository.as_ref().and(state.devices().get(*device)).map(|device| RepositoryName::of(&device.guid));
    let source = source_of(state, mirror).cloned();

    // They are signed for the name of the mirror, which only newer servers still accept.
    if state.level() < Level::SEVENTH {
        repository::revoke_credentials(draft, *id);
    }
    emit(draft, *id, Event::TookOver { name });
    // The credentials of the source are signed for its destination.
    repository::await_credential(draft, *id);
    if let Some(source) = &source {
        repository::set_credentials_aside(draft, source.id);
        if source.rebuilds_from().is_some() {
            emit(draft, source.id, Event::Rebuilt { home: source.home });
        }
        emit(draft, source.id, Event::Superseded);
    }
    // A source that returns must not change the archive.
    link::reissue_link(draft, *id);
    archive::device_changed(draft, *device);
    if repository::find(draft.state(), *id).is_some_and(|(_, repository)| repository.loss.is_some()) {
        alert::archive_changed(draft, *id);
    }
    Ok(Reply::changed(*id))
}

pub(super) fn end_rebuild(draft: &mut Draft<'_>, archive: &Archive) {
    emit(draft, archive.id, Event::Rebuilt { home: archive.home });
    // Before the terms, so that the server mirrors the first backup.
    link::issue(draft, archive.id);
    repository::refresh_terms(draft, archive.id);
}

impl Obstacle {
    pub const fn remedy(self) -> &'static str {
        match self {
            Self::HomeReadable => "Move the archive, or drain its store point. Damaged objects are repaired without a promotion.",
            Self::NoMirror => "Look for other copies with `bursar archive copies`.",
            Self::MirrorUnavailable => "Bring the store point of the mirror online first.",
            Self::OtherArchive => "Restore from the mirror instead, or promote it in the other destination.",
            Self::OnlyInPlace => "Name the archive instead of its mirror, or promote the mirror in place.",
        }
    }
}

impl fmt::Display for Obstacle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::HomeReadable => "its home is readable",
            Self::NoMirror => "it has no mirror",
            Self::MirrorUnavailable => "its mirror is offline or missing",
            Self::OtherArchive => "its device has another archive in that destination, or too many archives",
            Self::OnlyInPlace => "it is a mirror",
        })
    }
}

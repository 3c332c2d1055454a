//! The leader's work on mirrors: it places them, keeps their links current, and retires those that are no longer wanted.

use crate::{
    archive::{self, ADVANCED_MAX, Archive, CopyId, Location, Policy, Status},
    decision::{EVENTS_MAX, Outcome, Reply},
    draft::Draft,
    hash::Hash,
    ids::ArchiveGuid,
    level::Level,
    nouns::{ArchiveId, DestinationId, ObjectRef, StorePointId},
    rejection::check_count,
    repository,
    state::State,
    store_point,
    time::Timestamp,
    unknown_copy,
};

use super::{Event, Settings, current, emit, is_spare, link, partner, promotion, reports, source_of, unreadable_partner};

/// What an archive needs next.
enum Step {
    /// The store point of a new mirror cannot create it.
    GiveUp,
    /// It no longer follows its source, and must not count as in sync if it follows again.
    FallBehind,
    /// Its destination is no longer the target.
    Expire,
    Reactivate,
    /// Its mirror is lost.
    EndRebuild,
    EndRepair,
    NoteReturn,
    IssueLink,
}

/// The destination in which an archive needs a mirror now.
pub fn needs_mirror(state: &State, archive: &Archive) -> Option<DestinationId> {
    let target = Settings::of(state, archive.destination)?.target;
    let can_be_copied = archive.is_available(state) && archive.rebuilds_from().is_none();
    (!archive.is_mirror() && can_be_copied && current(state, archive).is_none()).then_some(target)
}

pub(super) fn place(draft: &mut Draft<'_>, mirrors: &[(ArchiveId, StorePointId)]) -> Outcome {
    check_count("mirrors", mirrors.len(), ADVANCED_MAX)?;
    for &(source, store_point) in mirrors {
        let state = draft.state();
        let Some(source) = state.archives().get(source) else { continue };
        let Some(destination) = needs_mirror(state, source) else { continue };
        // The next plan takes a rejection into account.
        let Ok(target) = store_point::existing_target(state, store_point, destination, source.size.bytes) else { continue };
        let copy = CopyId { guid: new_guid(state, source, destination), generation: archive::next_generation(state) };
        let home = Location { server: target.server, store_point, copy };
        let (id, is_repository) = (ArchiveId(state.next().archive), source.repository.is_some());
        let placed = Event::Placed { source: source.guid, device: source.device, destination, home };
        emit(draft, id, placed);
        if is_repository {
            repository::open(draft, id);
        }
    }
    Ok(Reply::of(draft, ObjectRef::Cluster))
}

/// It depends only on the source and the target. So a mirror that the ledger has lost is merged into its successor.
fn new_guid(state: &State, source: &Archive, target: DestinationId) -> ArchiveGuid {
    // An earlier mirror can have taken over, and its own mirror can outlive it.
    let is_mirrored = |guid| {
        archive::mirrors_of_device(state, source.device).any(|row| row.as_mirror.as_ref().is_some_and(|it| it.source == guid))
    };
    guids(source.guid, target)
        .find(|guid| archive::with_guid(state, *guid).is_none() && !is_mirrored(*guid))
        .expect("the ledger is finite")
}

/// The GUIDs that the mirrors of a source get in a target, in this order.
pub(super) fn guids(source: ArchiveGuid, target: DestinationId) -> impl Iterator<Item = ArchiveGuid> {
    let hashes = (0_u64..).map(move |attempt| Hash::of(format!("bursar mirror 1 {source} {} {attempt}", target.0).as_bytes()));
    hashes.map(|hash| ArchiveGuid(*hash.0.first_chunk().expect("32 bytes")))
}

/// Whether [`Command::Review`](super::Command::Review) would change an archive at `now`.
pub fn is_due_for_review(state: &State, archive: &Archive, now: Timestamp) -> bool {
    next_step(state, archive, now).is_some()
}

fn next_step(state: &State, archive: &Archive, now: Timestamp) -> Option<Step> {
    let home = archive.home.store_point;
    let can_create =
        || store_point::is_online(state, home) && state.store_points().get(home).is_some_and(|row| row.is_writable());
    match archive.status {
        Status::Creating if archive.is_mirror() && !can_create() => Some(Step::GiveUp),
        _ if is_falling_behind(state, archive) => Some(Step::FallBehind),
        Status::Active if archive.is_mirror() && is_spare(state, archive) => Some(Step::Expire),
        Status::Expired { .. } if archive.is_mirror() && !is_spare(state, archive) => Some(Step::Reactivate),
        status if !status.is_stored() => None,
        _ if archive.rebuilds_from().is_some() && current(state, archive).is_none() => Some(Step::EndRebuild),
        _ if archive.repair_until.is_some_and(|until| until <= now || has_no_repair_source(state, archive)) => {
            Some(Step::EndRepair)
        }
        _ if archive.was_replaced(archive.home.copy) && archive.is_available(state) => Some(Step::NoteReturn),
        _ => link::is_due(state, archive).then_some(Step::IssueLink),
    }
}

/// The alert about damage does not wait for a copy that is known to be offline.
fn has_no_repair_source(state: &State, archive: &Archive) -> bool {
    state.level() >= Level::SEVENTH && unreadable_partner(state, archive).is_some()
}

fn is_falling_behind(state: &State, archive: &Archive) -> bool {
    archive.status.is_stored()
        && archive.as_mirror.as_ref().is_some_and(|mirror| mirror.behind_since.is_none())
        && source_of(state, archive).is_some_and(|source| source.status.is_stored())
        && partner(state, archive).is_none()
}

pub(super) fn review(draft: &mut Draft<'_>, archives: &[ArchiveId], at: Timestamp) -> Outcome {
    check_count("archives", archives.len(), ADVANCED_MAX)?;
    let now = draft.now();
    for &id in archives {
        // The leader proposes the remaining archives again.
        if draft.event_count() > EVENTS_MAX / 2 {
            break;
        }
        let state = draft.state();
        let Some(archive) = state.archives().get(id).cloned() else { continue };
        match next_step(state, &archive, now.min(at)) {
            Some(Step::GiveUp) => archive::give_up(draft, id),
            Some(Step::FallBehind) => {
                let is_complete = archive.is_complete_mirror();
                emit(draft, id, Event::Progressed { is_complete, behind_since: Some(now), error: None });
            }
            Some(Step::Expire) => {
                let protected_until = archive.repository.as_ref().map(|it| it.trash.protection_end(state, &archive, now));
                let until = now.plus_ms(Policy::of(state, archive.destination).expired_ms()).max(protected_until.unwrap_or(now));
                draft.emit(archive::Event::StatusChanged { archive: id, status: Status::Expired { until } }.into());
            }
            Some(Step::Reactivate) => draft.emit(archive::Event::StatusChanged { archive: id, status: Status::Active }.into()),
            Some(Step::EndRebuild) => promotion::end_rebuild(draft, &archive),
            Some(Step::EndRepair) => reports::end_repair(draft, id),
            Some(Step::NoteReturn) => emit(draft, id, Event::Returned),
            Some(Step::IssueLink) => {
                // An earlier mirror of the same source has the same GUID.
                if archive.is_mirror() && archive.link.is_none() {
                    unknown_copy::reconcile_siblings(draft, id, archive.home.copy);
                }
                link::issue(draft, id);
            }
            None => {}
        }
    }
    Ok(Reply::of(draft, ObjectRef::Cluster))
}

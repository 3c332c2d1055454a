//! The rules that bring the copies on the disks back into the ledger.
//!
//! No rule here gives up an object. Of two copies, one becomes the home, and the other a leftover that is merged into it. The
//! choice decides only which contents keep their name if the two differ.

use crate::{
    actor::Actor,
    alert,
    archive::{self, Archive, CopyId, Location, Size, Status, next_generation},
    archive_move::{self, End, Failure, Move, Route, Stage},
    decision::{Outcome, Reply},
    draft::Draft,
    level::Level,
    nouns::{ArchiveId, DestinationId, DeviceId, MoveId, StorePointId},
    rejection::{Rejection, check_count},
    repository,
    state::State,
    store_point,
    text::Name,
};

use super::{Contents, Label, Survey, record, resolve, with_guid};

/// The maximum number of copies in each list of a [`Survey`]. Each can cause many events.
pub const SURVEYED_MAX: u32 = 10;
/// The maximum number of other copies of an archive that one decision changes. The rest needs an adoption.
const SIBLINGS_MAX: usize = 8;
const UNKNOWN_COPIES_MAX: usize = 1_000_000;

/// Whether the ledger has a copy on this store point as a home, a leftover, or the target of a move that can continue.
pub fn is_known(state: &State, store_point: StorePointId, copy: CopyId) -> bool {
    known_locations(state, copy).any(|location| location.store_point == store_point)
}

/// Where the ledger has a copy, except on abandoned store points.
pub(super) fn known_locations(state: &State, copy: CopyId) -> impl Iterator<Item = Location> {
    let archive = archive::with_guid(state, copy.guid);
    let moving = archive.and_then(|archive| state.moves().get(archive.moving?)).filter(|row| !row.is_from_former_epoch(state));
    let leftovers = archive_move::with_leftover_of_guid(state, copy.guid).map(Move::leftover);
    let all = archive.map(|archive| archive.home).into_iter().chain(moving.map(|row| row.route.to)).chain(leftovers);
    all.filter(move |location| location.copy == copy && !store_point::is_retired(state, location.store_point))
}

pub(super) fn record_survey(draft: &mut Draft<'_>, survey: &Survey) -> Outcome {
    let Survey { store_point, epoch, ref found, ref gone, is_last } = *survey;
    check_count("found", found.len(), SURVEYED_MAX)?;
    check_count("gone", gone.len(), SURVEYED_MAX)?;
    let actor = draft.actor();
    let state = draft.state();
    let (server, destination) = store_point::existing_owner(state, store_point)?;
    if actor != Actor::Server(server) {
        return Err(Rejection::NotPermitted { actor });
    }
    if epoch != state.epoch() {
        return Ok(Reply::unchanged(store_point));
    }
    gone.iter().for_each(|copy| resolve(draft, store_point, *copy));
    for (copy, contents) in found {
        let location = Location { server, store_point, copy: *copy };
        if is_known(draft.state(), store_point, *copy) {
            continue;
        }
        if let Some(archive) = reconcile(draft, destination, location, contents) {
            reconcile_siblings(draft, archive, *copy);
        } else if contents.is_complete && contents.size.objects == 0 {
            resolve(draft, store_point, *copy);
        } else if draft.state().unknown_copies().len() < UNKNOWN_COPIES_MAX {
            record(draft, destination, location, Contents { label: contents.label.clone().filter(is_valid), ..*contents });
        }
    }
    if is_last && !store_point::is_surveyed(draft.state(), store_point) {
        draft.emit(store_point::Event::Surveyed { store_point }.into());
    }
    Ok(Reply::of(draft, store_point))
}

/// A label comes from a disk, so it can be any text.
fn is_valid(label: &Label) -> bool {
    [&label.guid, &label.name, &label.platform].into_iter().all(|text| Name::parse_at(Level::SIXTH, "label", text, None).is_ok())
}

/// Whether the fences of new tickets and the generations of new moves are above those of a copy.
pub(super) fn is_in_the_past(state: &State, copy: CopyId, contents: &Contents) -> bool {
    Some(copy.generation).max(contents.seal) < Some(next_generation(state))
}

pub(super) fn is_lost(state: &State, archive: &Archive) -> bool {
    store_point::is_retired(state, archive.home.store_point)
}

/// Gives a copy to its archive if that needs no decision of an operator.
fn reconcile(draft: &mut Draft<'_>, destination: DestinationId, location: Location, contents: &Contents) -> Option<ArchiveId> {
    let (state, copy) = (draft.state(), location.copy);
    let archive = archive::with_guid(state, copy.guid).filter(|archive| archive.status != Status::Deleting)?.clone();
    if archive.destination != destination || !is_in_the_past(state, copy, contents) || known_locations(state, copy).count() > 0 {
        return None;
    }
    if is_lost(state, &archive) {
        // With an older copy, the loss of the newer objects would go unnoticed.
        let is_current = contents.is_complete && copy.generation >= archive.home.copy.generation;
        let device = archive.device;
        return (is_current && !archive.is_mirror() && can_have_archive(state, device, destination))
            .then(|| give_to_device(draft, device, destination, location, contents));
    }
    // If this history has planned the copy and nothing was lost since, the copy is the remainder of a failed move.
    let is_attached = state.store_points().get(location.store_point).is_some_and(|row| row.is_attached);
    let is_from_lost_history = is_attached || copy.generation.epoch != state.epoch();
    if contents.is_complete && is_from_lost_history && copy.generation > archive.home.copy.generation {
        make_home(draft, &archive, location, contents.size);
    } else if archive.status.is_stored() {
        merge(draft, archive.id, location, contents.size.bytes);
    } else {
        return None;
    }
    Some(archive.id)
}

/// Gives the other unknown copies with the GUID of `copy` to the archive that has taken it.
pub(crate) fn reconcile_siblings(draft: &mut Draft<'_>, archive: ArchiveId, copy: CopyId) {
    let siblings: Vec<_> = with_guid(draft.state(), copy.guid).take(SIBLINGS_MAX).cloned().collect();
    for sibling in siblings {
        let state = draft.state();
        let Some(recipient) = state.archives().get(archive).filter(|recipient| recipient.destination == sibling.destination)
        else {
            continue;
        };
        if recipient.guid == copy.guid {
            reconcile(draft, sibling.destination, sibling.location, &sibling.contents);
        } else if known_locations(state, sibling.location.copy).count() == 0 {
            merge(draft, archive, sibling.location, sibling.contents.size.bytes);
        }
    }
}

/// Whether a device exists, and can have an archive in a destination.
pub(crate) fn can_have_archive(state: &State, device: DeviceId, destination: DestinationId) -> bool {
    let others = archive::of_device(state, device).filter(|other| other.destination != destination).count();
    state.devices().get(device).is_some() && others < archive::ARCHIVES_PER_DEVICE_MAX as usize
}

/// Makes a copy the archive of a device, or merges it into the archive that the device has got since. It replaces the record of
/// a lost archive with its GUID.
pub(super) fn give_to_device(
    draft: &mut Draft<'_>,
    device: DeviceId,
    destination: DestinationId,
    location: Location,
    contents: &Contents,
) -> ArchiveId {
    let size = contents.size;
    claim(draft, location);
    let (mut leftovers, mut is_repository) = (Vec::new(), contents.is_repository);
    let lost = archive::with_guid(draft.state(), location.copy.guid).cloned();
    if let Some(lost) = &lost {
        // The disk may have lost the files by which a survey recognises a repository.
        is_repository |= lost.repository.is_some();
        leftovers = keep_leftovers(draft, lost);
        archive::forget(draft, lost);
    }
    let state = draft.state();
    let current = state.archives().find(&(device, destination));
    let usable = current.filter(|current| current.status.is_stored() && !is_lost(state, current)).map(|current| current.id);
    let (replaced, archive) = (current.map(|current| current.id), usable.unwrap_or(ArchiveId(state.next().archive)));
    if usable.is_some() {
        merge(draft, archive, location, size.bytes);
    } else {
        let replaced_repository = replaced.and_then(|replaced| repository::find(state, replaced));
        let has_other_files =
            replaced_repository.is_some_and(|(_, it)| it.credentials.iter().any(|issued| issued.access.can_add()));
        replaced.into_iter().for_each(|replaced| archive::give_up(draft, replaced));
        draft.emit(archive::Event::Adopted { archive, device, destination, home: location, size }.into());
        if is_repository {
            repository::open(draft, archive);
            // Credentials are signed for one device and one destination.
            let continued = lost.filter(|lost| lost.device == device && lost.destination == destination && !lost.is_mirror());
            match continued {
                Some(lost) => repository::continue_from(draft, archive, &lost, location.copy),
                None => repository::await_credential(draft, archive),
            }
            // The device may have replaced the files that work again now.
            if has_other_files {
                repository::await_use(draft, archive);
            }
        }
        archive::device_changed(draft, device);
    }
    // Leftovers can come from other archives that were merged into the lost one.
    leftovers
        .into_iter()
        .filter(|copy| copy.guid != location.copy.guid)
        .for_each(|copy| reconcile_siblings(draft, archive, copy));
    archive
}

/// Switches the home of an archive. The former home is merged into the new one.
pub(super) fn make_home(draft: &mut Draft<'_>, archive: &Archive, home: Location, size: Size) {
    let Archive { id, device, destination, home: former, .. } = *archive;
    end_move_of_former_home(draft, archive);
    claim(draft, home);
    draft.emit(archive::Event::Adopted { archive: id, device, destination, home, size }.into());
    archive::device_changed(draft, device);
    alert::archive_changed(draft, id);
    // Otherwise its directory was moved by hand.
    if former.copy != home.copy {
        merge(draft, id, former, archive.size.bytes);
    }
}

/// Call it before an archive gets another home in another way than by its move.
pub(crate) fn end_move_of_former_home(draft: &mut Draft<'_>, archive: &Archive) {
    let state = draft.state();
    let Some(row) = archive.moving.and_then(|moving| state.moves().get(moving)) else { return };
    let (id, end) = (row.id, if row.is_from_former_epoch(state) { End::Failed(Failure::Restored) } else { End::Obsolete });
    archive_move::end(draft, id, end);
}

/// Makes a copy a leftover of an archive, whose objects the home must take over before it is deleted.
pub(crate) fn merge(draft: &mut Draft<'_>, archive: ArchiveId, from: Location, bytes: u64) {
    claim(draft, from);
    let state = draft.state();
    let Some((to, destination)) = state.archives().get(archive).map(|row| (row.home, row.destination)) else { return };
    let reserve_percent = state.destinations().get(destination).map_or(0, |row| row.free_space.critical_percent);
    let route = Route { from, to, bytes, rate_bytes_per_second: None, reserve_percent };
    let id = MoveId(state.next().archive_move);
    draft.emit(archive_move::Event::Recovered { id, archive, destination, route }.into());
    repository::refresh_terms(draft, archive);
}

/// Removes the record of a copy as unknown or as a leftover, before it gets another role.
fn claim(draft: &mut Draft<'_>, location: Location) {
    resolve(draft, location.store_point, location.copy);
    if let Some(id) = leftover_at(draft.state(), location).map(|row| row.id) {
        draft.emit(archive_move::Event::Released { id, server: location.server }.into());
    }
}

pub(super) fn leftover_at(state: &State, location: Location) -> Option<&Move> {
    archive_move::with_leftover_of_guid(state, location.copy.guid).find(|row| row.leftover() == location)
}

/// What the ledger knows about the leftover of a move. The number of its objects is not recorded.
pub(super) fn contents_of_leftover(state: &State, row: &Move) -> Contents {
    let device = state.archives().get(row.archive).and_then(|archive| state.devices().get(archive.device));
    Contents {
        size: Size { bytes: row.route.bytes, objects: 0 },
        is_complete: row.stage == Stage::Switched,
        seal: None,
        label: device.map(|device| Label::from(&**device)),
        is_repository: repository::find(state, row.archive).is_some(),
    }
}

/// Turns the leftovers of a lost archive into unknown copies, and returns them. They may be all that remains of it, and would
/// otherwise be deleted with its record.
pub(crate) fn keep_leftovers(draft: &mut Draft<'_>, lost: &Archive) -> Vec<CopyId> {
    let state = draft.state();
    let rows =
        archive_move::with_leftover(state, lost.id).filter(|row| !store_point::is_retired(state, row.leftover().store_point));
    let kept: Vec<_> = rows.map(|row| (row.leftover(), contents_of_leftover(state, row))).collect();
    let keep = |(location, contents): (Location, Contents)| {
        claim(draft, location);
        record(draft, lost.destination, location, contents);
        location.copy
    };
    kept.into_iter().map(keep).collect()
}

//! The rules for new archives.

use serde::{Deserialize, Serialize};

use crate::{
    cluster::existing_cluster,
    decision::{Outcome, Reply},
    destination, device,
    draft::Draft,
    ids::ArchiveGuid,
    mirror,
    nouns::{ArchiveId, DestinationId, DeviceId, StorePointId},
    rejection::{Rejection, check_count},
    state::State,
    store_point,
};

use super::{Archive, CopyId, Event, Location, Status, TicketKey, mirrors_of_device, next_generation, of_device, with_guid};

/// The maximum number of destinations in which a device has an archive.
pub const ARCHIVES_PER_DEVICE_MAX: u32 = 16;
const REASONS_MAX: u32 = 8;

/// A part of the score by which a store point was chosen.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum PlacementReason {
    /// The number of store points that could have taken the archive.
    Candidates(u64),
    /// The share of its capacity that archives used, in percent.
    UsedPercent(u8),
    /// Its server had not reported its size yet, and it has no quota.
    CapacityUnknown,
    /// The number of archives that it held. New archives are empty, but will grow.
    Archives(u64),
    /// Its free space was below the warning threshold.
    LowSpace,
}

/// The archive that a device uses in a destination. `None` also if a new one must replace it, because its store point was
/// abandoned, or went offline or stopped taking writes before the directory was created.
pub fn placed(state: &State, device: DeviceId, destination: DestinationId) -> Option<&Archive> {
    let archive = state.archives().find(&(device, destination))?;
    let home = state.store_points().get(archive.home.store_point).filter(|home| home.is_present())?;
    let can_create = home.condition == store_point::Condition::Online && home.is_writable();
    (archive.status != Status::Creating || can_create).then_some(&**archive)
}

pub(crate) fn place(
    draft: &mut Draft<'_>,
    (device, destination): (DeviceId, DestinationId),
    guid: ArchiveGuid,
    store_point: StorePointId,
    reasons: &[PlacementReason],
    ticket_key: TicketKey,
) -> Outcome {
    let state = draft.state();
    if device::existing(state, device)?.deactivated {
        return Err(Rejection::DeviceDeactivated { device });
    }
    let is_offered = destination::existing(state, destination)?.offered;
    if let Some(archive) = placed(state, device, destination) {
        return Ok(Reply::unchanged(archive.id));
    }
    // An empty archive would take the place of the backups that the mirror still has.
    let is_lost = |source: &&Archive| source.destination == destination && mirror::awaits_promotion(state, source);
    if let Some(lost) = mirrors_of_device(state, device).filter_map(|row| mirror::source_of(state, row)).find(is_lost) {
        return Err(Rejection::MirrorRemains { archive: lost.id });
    }
    if !is_offered {
        return Err(Rejection::DestinationNotOffered { destination });
    }
    if let Some(holder) = with_guid(state, guid) {
        return Err(Rejection::NameTaken { name: guid.to_string(), holder: holder.id.into() });
    }
    check_count("reasons", reasons.len(), REASONS_MAX)?;
    let others = of_device(state, device).filter(|other| other.destination != destination).count();
    check_count("archives", others + 1, ARCHIVES_PER_DEVICE_MAX)?;
    let server = store_point::existing_target(state, store_point, destination, 0)?.server;

    let home = Location { server, store_point, copy: CopyId { guid, generation: next_generation(state) } };
    let archive = ArchiveId(state.next().archive);
    let replaced = state.archives().find(&(device, destination)).map(|replaced| replaced.id);
    if let Some(event) = existing_cluster(state)?.ticket_key_event(ticket_key) {
        draft.emit(event.into());
    }
    if let Some(replaced) = replaced {
        super::lifecycle::give_up(draft, replaced);
    }
    draft.emit(Event::Placed { archive, device, destination, home, reasons: reasons.to_vec() }.into());
    Ok(Reply::created(archive))
}

//! The rules for operators who adopt a copy.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::{
    access::{Place, Required, check_required},
    archive::{self, Archive, Damage, Location, Status},
    archive_move::{End, Failure, Stage},
    cluster::{self, EpochCause, existing_cluster},
    decision::{Outcome, Reply},
    device::{self, DEVICES_MAX},
    draft::Draft,
    nouns::{DestinationId, DeviceGroupId, DeviceId},
    permission::Permission,
    rejection::{FieldFault, Rejection, check_count},
    state::State,
    store_point,
    text::Name,
};

use super::{
    Adoption, Contents, Label, find,
    reconciliation::{
        can_have_archive, contents_of_leftover, give_to_device, is_in_the_past, is_lost, known_locations, leftover_at, make_home,
        reconcile_siblings,
    },
};

/// Why a copy cannot be adopted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Obstacle {
    NoSuchCopy,
    StorePointOffline,
    Incomplete,
    /// The ledger has a copy with the same name on another store point.
    Duplicate,
    OtherDestination,
    OtherDevice,
    ArchiveDeleting,
    NoLabel,
    NoGroup,
    /// Its epoch is later than the clock.
    FromTheFuture,
}

/// What a copy is given to.
enum Recipient {
    Archive(Box<Archive>),
    Device(DeviceId),
    NewDevice(device::Event),
}

pub(super) fn adopt(draft: &mut Draft<'_>, adoption: &Adoption) -> Outcome {
    let Adoption { store_point, copy, ticket_key, epoch, .. } = *adoption;
    let actor = draft.actor();
    let state = draft.state();
    let (server, destination) = store_point::existing_owner(state, store_point)?;
    let location = Location { server, store_point, copy };
    if let Some(archive) = archive::with_guid(state, copy.guid).filter(|row| row.home == location && row.status.is_stored()) {
        check_device(adoption, archive)?;
        return Ok(Reply::unchanged(archive.id));
    }
    let contents = contents(state, location).map_err(|obstacle| refusal(adoption, obstacle))?;
    let recipient = recipient(state, adoption, destination, &contents)?;
    if matches!(recipient, Recipient::NewDevice(_)) {
        check_required(state, actor, &Required::permission(Permission::DeviceEdit, Place::FLEET))?;
    }
    let needs_epoch = !is_in_the_past(state, copy, &contents);
    if needs_epoch {
        // A new epoch affects the whole fleet.
        check_required(state, actor, &Required::permission(Permission::ArchivePurge, Place::FLEET))?;
        if [copy.generation].into_iter().chain(contents.seal).any(|generation| generation.epoch >= epoch) {
            return Err(refusal(adoption, Obstacle::FromTheFuture));
        }
    }
    let key_event = existing_cluster(state)?.ticket_key_event(ticket_key);

    if needs_epoch {
        cluster::start_epoch(draft, epoch, EpochCause::Adoption);
    }
    if let Some(event) = key_event {
        draft.emit(event.into());
    }
    let archive = match recipient {
        Recipient::Archive(archive) => {
            make_home(draft, &archive, location, contents.size);
            archive.id
        }
        Recipient::Device(device) => give_to_device(draft, device, destination, location, &contents),
        Recipient::NewDevice(adopted) => {
            let device = DeviceId(draft.state().next().device);
            draft.emit(adopted.into());
            give_to_device(draft, device, destination, location, &contents)
        }
    };
    reconcile_siblings(draft, archive, copy);
    Ok(Reply::changed(archive))
}

const fn refusal(adoption: &Adoption, obstacle: Obstacle) -> Rejection {
    Rejection::CannotAdopt { store_point: adoption.store_point, copy: adoption.copy, obstacle }
}

fn check_device(adoption: &Adoption, archive: &Archive) -> Result<(), Rejection> {
    if adoption.device.is_some_and(|device| device != archive.device) {
        return Err(refusal(adoption, Obstacle::OtherDevice));
    }
    Ok(())
}

fn contents(state: &State, location: Location) -> Result<Contents, Obstacle> {
    let leftover = || {
        let row = leftover_at(state, location)?;
        // A move can fail because of its source after the target has all objects.
        let blames_source = matches!(row.stage, Stage::Ended(End::Failed(Failure::SourceDamaged | Failure::DigestMismatch)));
        let is_complete = row.stage == Stage::Switched || (blames_source && row.copied_bytes == row.route.bytes);
        Some(Contents { is_complete, ..contents_of_leftover(state, row) })
    };
    let unknown = find(state, location.store_point, location.copy).map(|row| row.contents.clone());
    let contents = unknown.or_else(leftover).ok_or(Obstacle::NoSuchCopy)?;
    let archive = archive::with_guid(state, location.copy.guid);
    let missing_home = archive.filter(|archive| archive.damage == Some(Damage::Missing)).map(|archive| archive.home);
    if !store_point::is_readable(state, location.store_point) {
        Err(Obstacle::StorePointOffline)
    } else if !contents.is_complete {
        Err(Obstacle::Incomplete)
    } else if known_locations(state, location.copy).any(|known| known != location && Some(known) != missing_home) {
        Err(Obstacle::Duplicate)
    } else {
        Ok(contents)
    }
}

fn recipient(
    state: &State,
    adoption: &Adoption,
    destination: DestinationId,
    contents: &Contents,
) -> Result<Recipient, Rejection> {
    let archive = archive::with_guid(state, adoption.copy.guid);
    match archive {
        Some(archive) if archive.status == Status::Deleting => return Err(refusal(adoption, Obstacle::ArchiveDeleting)),
        Some(archive) if !is_lost(state, archive) => {
            check_device(adoption, archive)?;
            if archive.destination != destination {
                return Err(refusal(adoption, Obstacle::OtherDestination));
            }
            return Ok(Recipient::Archive(Box::new(archive.clone())));
        }
        Some(_) | None => {}
    }
    if let Some(unknown) = adoption.device.filter(|device| state.devices().get(*device).is_none()) {
        return Err(Rejection::InvalidField { field: "device".into(), fault: FieldFault::Unknown { object: unknown.into() } });
    }
    let recorded = archive.map(|lost| lost.device).filter(|device| state.devices().get(*device).is_some());
    let device = match adoption.device.or(recorded) {
        Some(device) => device,
        None => {
            let label = contents.label.as_ref().ok_or(refusal(adoption, Obstacle::NoLabel))?;
            match state.devices().find(&name(state, &label.guid)?.comparison_key()) {
                Some(device) => device.id,
                None => return new_device(state, adoption, label).map(Recipient::NewDevice),
            }
        }
    };
    if !can_have_archive(state, device, destination) {
        let fault = FieldFault::TooMany { entries_max: archive::ARCHIVES_PER_DEVICE_MAX };
        return Err(Rejection::InvalidField { field: "archives".into(), fault });
    }
    Ok(Recipient::Device(device))
}

fn new_device(state: &State, adoption: &Adoption, label: &Label) -> Result<device::Event, Rejection> {
    check_count("devices", state.devices().len() + 1, DEVICES_MAX)?;
    Ok(device::Event::Adopted {
        device: DeviceId(state.next().device),
        guid: name(state, &label.guid)?,
        name: name(state, &label.name)?,
        platform: name(state, &label.platform)?,
        group: group(state, adoption)?,
    })
}

fn group(state: &State, adoption: &Adoption) -> Result<DeviceGroupId, Rejection> {
    let groups = state.device_groups();
    match adoption.group {
        Some(group) if groups.get(group).is_some() => Ok(group),
        Some(unknown) => {
            Err(Rejection::InvalidField { field: "device_group".into(), fault: FieldFault::Unknown { object: unknown.into() } })
        }
        None => groups.first().filter(|_| groups.len() == 1).map(|only| only.id).ok_or(refusal(adoption, Obstacle::NoGroup)),
    }
}

fn name(state: &State, text: &str) -> Result<Name, Rejection> {
    Name::parse_at(state.level(), "label", text, None)
}

impl Obstacle {
    pub const fn remedy(self) -> &'static str {
        match self {
            Self::NoSuchCopy => "List the other copies of an archive with `bursar archive copies`.",
            Self::StorePointOffline => "Bring the store point online first.",
            Self::Incomplete => "Adopt a complete copy of the archive. This one is then merged into it.",
            Self::Duplicate => "Compare the two directories, and move the one that is not needed off its store point.",
            Self::OtherDestination => "Move the directory to a store point of the archive's destination.",
            Self::OtherDevice => "Repeat the request without a device.",
            Self::ArchiveDeleting => {
                "Its leftover copies are deleted with it. An unknown copy is kept, and can be adopted afterwards."
            }
            Self::NoLabel => "Name the device that the backups belong to.",
            Self::NoGroup => "Name the group for the device. If there is none, create one with `bursar device-group add`.",
            Self::FromTheFuture => "Check the clocks of the authority nodes, and the name of the directory.",
        }
    }
}

impl fmt::Display for Obstacle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::NoSuchCopy => "it is neither an unknown copy nor the leftover of a move",
            Self::StorePointOffline => "the store point is not online",
            Self::Incomplete => "a move has not finished it",
            Self::Duplicate => "another store point has a copy with the same name",
            Self::OtherDestination => "its archive belongs to another destination",
            Self::OtherDevice => "its archive belongs to another device",
            Self::ArchiveDeleting => "its archive is being deleted",
            Self::NoLabel => "it has no label that names its device",
            Self::NoGroup => "its device is unknown, and needs a group",
            Self::FromTheFuture => "it was written in an epoch that is later than the current time",
        })
    }
}

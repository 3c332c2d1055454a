//! Unknown copies: archives that are on a store point, but not in the ledger.

use bursar_domain::{
    Command, DeviceGroupId, DeviceId, Epoch, State, StorePointId,
    archive::{self, CopyId, TicketKey},
    unknown_copy::{self, Adoption},
};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::{
    archives::ArchiveLocation,
    objects::{Stamp, etag},
    problem::FieldError,
};

/// The directory of an archive that a storage server has found, and that belongs to no archive of the ledger.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct UnknownCopy {
    /// ID of the unknown copy.
    pub id: u64,
    /// Identity of its archive.
    pub guid: String,
    /// ID of the archive with that identity, for example a lost one; null if there is none.
    pub archive: Option<u64>,
    /// ID of the destination.
    pub destination: u64,
    /// Where the copy is.
    pub location: ArchiveLocation,
    /// Identity of the device on the copy's label; null if it has no label.
    pub device_guid: Option<String>,
    /// Name of that device when the label was written; null if the copy has no label.
    pub device_name: Option<String>,
    /// Whether the copy can become a home. One that a move has not finished, or that cannot be read, cannot.
    pub complete: bool,
    /// Size of the objects in bytes.
    pub bytes: u64,
    /// Number of objects; 0 until the server has counted those of a former leftover copy.
    pub objects: u64,
    /// When the copy was found.
    pub created: Stamp,
    /// When its contents last changed.
    pub changed: Stamp,
    /// Entity tag.
    pub etag: String,
}

impl UnknownCopy {
    pub fn of(state: &State, row: &unknown_copy::UnknownCopy) -> Self {
        let (guid, label) = (row.location.copy.guid, row.contents.label.as_ref());
        Self {
            id: row.id.0,
            guid: guid.to_string(),
            archive: archive::with_guid(state, guid).map(|archive| archive.id.0),
            destination: row.destination.0,
            location: ArchiveLocation::of(state, row.location),
            device_guid: label.map(|label| label.guid.clone()),
            device_name: label.map(|label| label.name.clone()),
            complete: row.contents.is_complete,
            bytes: row.contents.size.bytes,
            objects: row.contents.size.objects,
            created: Stamp::of(state, row.created),
            changed: Stamp::of(state, row.changed),
            etag: etag(state, row.changed),
        }
    }
}

/// The request to adopt an unknown copy, or the leftover copy of a move.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct AdoptCopy {
    /// Name of the copy's directory, directly below the store point's directory.
    pub directory: String,
    /// ID of the device that gets the archive. By default the device of the archive, or the one on the copy's label.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub device: Option<u64>,
    /// ID of the group for a device that is known only from the label. By default the only group.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub device_group: Option<u64>,
}

impl AdoptCopy {
    /// See [`Adoption`] for `ticket_key` and `epoch`.
    pub fn command(&self, store_point: StorePointId, ticket_key: TicketKey, epoch: Epoch) -> Result<Command, FieldError> {
        let invalid = || FieldError::new("/directory", "must be the name of a copy's directory: <guid>.<epoch>-<revision>");
        let copy = CopyId::parse(&self.directory).ok_or_else(invalid)?;
        let (device, group) = (self.device.map(DeviceId), self.device_group.map(DeviceGroupId));
        Ok(unknown_copy::Command::Adopt(Adoption { store_point, copy, device, group, ticket_key, epoch }).into())
    }
}

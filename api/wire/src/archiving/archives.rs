//! Archives: the backups of one device in one destination.

mod holdings;
mod integrity;
mod policy;
mod tickets;

use bursar_domain::{ArchiveId, Command, LedgerTime, State, archive, mirror, repository::Healing};
use bursar_wire_macros::AsStr;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::{
    mirrors::{ArchiveMirror, MirrorSource},
    objects::{Stamp, etag},
    repositories::{ArchiveFormat, Repository},
    times::rfc3339,
};

pub use holdings::{ArchiveAmount, ArchiveTotals, Holdings};
pub use integrity::ArchiveIntegrity;
pub use policy::{ArchivePolicy, SetArchivePolicy};
pub use tickets::{ArchiveTicket, RequestDeviceTicket, RequestTicket, TicketAccess};

/// The backups of one device in one destination.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Archive {
    /// ID of the archive.
    pub id: u64,
    /// Random identity of the archive, 32 hexadecimal digits. Unlike the ID, it is not reused after a restore of the cluster.
    pub guid: String,
    /// ID of the device.
    pub device: u64,
    /// Name of the device; null if it was removed.
    pub device_name: Option<String>,
    /// ID of the destination.
    pub destination: u64,
    /// Name of the destination; null if it was removed.
    pub destination_name: Option<String>,
    /// Where the archive is stored.
    pub home: ArchiveLocation,
    /// Current state of the archive.
    pub state: ArchiveState,
    /// When the state `cold`, `expired` or `lost` ends, RFC 3339 in UTC; null in other states.
    pub state_until: Option<String>,
    /// When the archive is deleted at the earliest unless its device is reactivated; null unless it is cold or expired.
    pub deletes_at: Option<String>,
    /// Size of the objects in bytes, as last reported by the server. Changes of it do not change `etag`.
    pub bytes: u64,
    /// Number of objects, as last reported by the server. Changes of it do not change `etag`.
    pub objects: u64,
    /// Damage that the server has found, or a loss from which a restic repository has not healed; null if there is neither.
    pub damage: Option<ArchiveDamage>,
    /// ID of the move that is copying the archive; null if there is none.
    pub moving: Option<u64>,
    /// The protocol with which its device writes it.
    #[serde(default)]
    pub format: ArchiveFormat,
    /// When its newest snapshot arrived, RFC 3339 in UTC; null if it has none, has the format `objects`, or has damage that no
    /// mirror is repairing.
    #[serde(default)]
    pub last_backup_at: Option<String>,
    /// Null unless the format is `restic`. Changes of its sizes and of `pending` do not change `etag`.
    #[serde(default)]
    pub repository: Option<Repository>,
    /// The state of its mirror; null if it is not mirrored, or is a mirror. Changes of it do not change `etag`.
    #[serde(default)]
    pub mirror: Option<ArchiveMirror>,
    /// The archive that it is a copy of; null unless it is a mirror.
    #[serde(default)]
    pub mirror_of: Option<MirrorSource>,
    /// Whether its store point cannot be read, or its directory is missing. Changes of it do not change `etag`.
    #[serde(default)]
    pub home_unreadable: bool,
    /// Whether its store point was abandoned, and a complete mirror remains.
    #[serde(default)]
    pub awaits_promotion: bool,
    /// Whether its home is being rebuilt from the mirror. It serves no client meanwhile.
    #[serde(default)]
    pub rebuilding: bool,
    /// Whether its server has yet to check a home that was rebuilt or adopted.
    #[serde(default)]
    pub awaits_audit: bool,
    /// Whether its mirror has taken over in place, and its home has not returned.
    #[serde(default)]
    pub superseded: bool,
    /// Why its server keeps failing to create, rebuild, check or delete the directory; null if it does not.
    #[serde(default)]
    pub job_error: Option<String>,
    /// Why the archive's first store point was chosen.
    pub placement: Vec<CodedReason>,
    /// When and by whom the archive was placed.
    pub created: Stamp,
    /// When and by whom the archive was last changed.
    pub changed: Stamp,
    /// Entity tag. Send it as `If-Match: "<etag>"` to change the archive only if it has not changed since.
    pub etag: String,
}

/// Where a copy of an archive is.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ArchiveLocation {
    /// ID of the storage server.
    pub server: u64,
    /// Name of the storage server.
    pub server_name: Option<String>,
    /// ID of the store point.
    pub store_point: u64,
    /// Name of the store point.
    pub store_point_name: Option<String>,
    /// Name of the copy's directory, directly below the store point's directory.
    pub directory: String,
}

/// Current state of an archive.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema, AsStr)]
#[serde(rename_all = "snake_case")]
pub enum ArchiveState {
    /// The server has not created the directory yet.
    Creating,
    /// The archive accepts backups.
    Active,
    /// The device is deactivated. The archive can be restored, but accepts no backups.
    Cold,
    /// The last period in which the archive can be restored or reactivated.
    Expired,
    /// The server is deleting the archive. This cannot be undone.
    Deleting,
    /// The store point was abandoned.
    Lost,
}

/// Damage of an archive.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ArchiveDamage {
    /// Stable code: `missing` if the directory does not exist, or `objects`. After the acceptance of a loss, the next step:
    /// `awaits_removal`, `needs_index_repair` or `needs_backup`.
    pub code: String,
    /// Description of the damage.
    pub detail: String,
    /// Number of damaged objects; null unless the code is `objects`.
    pub objects: Option<u64>,
}

/// A reason for a decision or an outcome.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct CodedReason {
    /// Stable code for programs.
    pub code: String,
    /// Description of the reason.
    pub detail: String,
}

impl CodedReason {
    pub(crate) fn new(code: &str, detail: impl ToString) -> Self {
        Self { code: code.to_owned(), detail: detail.to_string() }
    }
}

impl From<archive::Status> for ArchiveState {
    fn from(status: archive::Status) -> Self {
        match status {
            archive::Status::Creating => Self::Creating,
            archive::Status::Active => Self::Active,
            archive::Status::Cold { .. } => Self::Cold,
            archive::Status::Expired { .. } => Self::Expired,
            archive::Status::Deleting => Self::Deleting,
            archive::Status::Lost { .. } => Self::Lost,
        }
    }
}

impl From<&archive::Damage> for ArchiveDamage {
    fn from(damage: &archive::Damage) -> Self {
        let (code, objects) = match damage {
            archive::Damage::Missing => ("missing", None),
            archive::Damage::Objects { count, .. } => ("objects", Some(*count)),
        };
        Self { code: code.to_owned(), detail: damage.to_string(), objects }
    }
}

impl From<Healing> for ArchiveDamage {
    fn from(healing: Healing) -> Self {
        let code = match healing {
            Healing::Removal => "awaits_removal",
            Healing::IndexRepair => "needs_index_repair",
            Healing::Backup => "needs_backup",
        };
        Self { code: code.to_owned(), detail: healing.to_string(), objects: None }
    }
}

impl ArchiveLocation {
    pub fn of(state: &State, location: archive::Location) -> Self {
        Self {
            server: location.server.0,
            server_name: state.name_of(location.server.into()),
            store_point: location.store_point.0,
            store_point_name: state.name_of(location.store_point.into()),
            directory: location.copy.to_string(),
        }
    }
}

impl Archive {
    /// Where it is in a promotion or an adoption, or that it may need one, in a few words.
    pub fn promotion_state(&self) -> Option<&'static str> {
        let states = [
            (self.awaits_promotion, "awaits promotion"),
            (self.rebuilding, "rebuilding"),
            (self.superseded, "superseded"),
            (self.awaits_audit, "awaits audit"),
            (self.home_unreadable && self.mirror.is_some(), "home unreadable"),
        ];
        states.into_iter().find_map(|(is_set, words)| is_set.then_some(words))
    }

    pub fn of(state: &State, archive: &archive::Archive, now: LedgerTime) -> Self {
        let time = |time| rfc3339(now.to_clock_time(time));
        Self {
            id: archive.id.0,
            guid: archive.guid.to_string(),
            device: archive.device.0,
            device_name: state.name_of(archive.device.into()),
            destination: archive.destination.0,
            destination_name: state.name_of(archive.destination.into()),
            home: ArchiveLocation::of(state, archive.home),
            state: archive.status.into(),
            state_until: archive.status.until().map(time),
            deletes_at: archive.deletion_time(state).map(time),
            bytes: archive.size.bytes,
            objects: archive.size.objects,
            damage: archive.damage.as_ref().map(ArchiveDamage::from).or(archive.healing().map(ArchiveDamage::from)),
            moving: archive.moving.map(|moving| moving.0),
            format: ArchiveFormat::of(archive),
            last_backup_at: archive
                .repository
                .as_ref()
                .filter(|_| !archive.is_unsound())
                .and_then(|it| it.last_backup_at)
                .map(rfc3339),
            repository: Repository::of(state, archive, now),
            mirror: ArchiveMirror::of(state, archive, now),
            mirror_of: MirrorSource::of(state, archive),
            home_unreadable: !archive.is_home_readable(state),
            awaits_promotion: mirror::awaits_promotion(state, archive),
            rebuilding: archive.rebuilds_from().is_some(),
            awaits_audit: archive.awaits_audit,
            superseded: archive.was_replaced(archive.home.copy),
            job_error: archive.job_error.as_ref().map(|error| error.as_str().to_owned()),
            placement: archive.placement.iter().map(|reason| CodedReason::new(reason.code(), reason)).collect(),
            created: Stamp::of(state, archive.created),
            changed: Stamp::of(state, archive.changed),
            etag: etag(state, archive.changed),
        }
    }
}

/// The request for the archive of a device in a destination.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct PlaceArchive {
    /// ID of the device.
    pub device: u64,
    /// ID of the destination.
    pub destination: u64,
}

pub fn purge(archive: ArchiveId) -> Command {
    archive::Command::Purge { archive }.into()
}

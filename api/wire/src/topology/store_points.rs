//! Store points: directories on the disks of storage servers in which archives are stored.

use bursar_domain::{
    Command, ServerId, State, StorePointId, archive, server,
    store_point::{self, Change, CreationFailure, Findings, Quota},
};
use bursar_wire_macros::{AsStr, omit_none};
use serde::{Deserialize, Deserializer, Serialize};
use utoipa::ToSchema;

use crate::{
    archives::ArchiveTotals,
    objects::{Stamp, etag},
    page::Warning,
    servers::StorePointObserved,
};

/// A directory on a storage server in which archives are stored.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct StorePoint {
    /// ID of the store point.
    pub id: u64,
    /// Name of the store point, unique among the server's store points that are not retired.
    pub name: String,
    /// ID of the storage server.
    pub server: u64,
    /// Name of the storage server.
    pub server_name: Option<String>,
    /// Whether the storage server is online.
    pub server_online: bool,
    /// Path under which the store point's directory is located.
    pub path: String,
    /// Name of the store point's directory, directly below the path.
    pub directory: String,
    /// Notes for administrators. They are not sent to the storage server.
    pub notes: String,
    /// Whether the store point accepts backups.
    pub accepting_data: bool,
    /// Whether the store point accepts new archives.
    pub accepting_new_archives: bool,
    /// Whether archives may be moved to and from this store point for balancing.
    pub balancing: bool,
    /// Maximum size in bytes; null if only limited by the disk.
    pub quota_bytes: Option<u64>,
    /// Target state of the store point.
    pub intent: StorePointIntent,
    /// Current state of the store point.
    pub condition: StorePointCondition,
    /// Why the store point refuses backups although it is online: `no_space`, `file_system_quota` or `quota_reached`. Absent if it
    /// takes them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub cannot_write: Option<crate::archives::CodedReason>,
    /// Whether the server has yet to compare the store point with the ledger, after a restore of the authority or an attachment.
    /// Until then, the restic repositories of its destination refuse deletions. Absent if false.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub awaits_survey: bool,
    /// Archives on the store point. Changes of it do not change `etag`.
    #[serde(default)]
    pub archives: ArchiveTotals,
    /// When and by whom the store point was created.
    pub created: Stamp,
    /// When and by whom the store point was last changed.
    pub changed: Stamp,
    /// Entity tag. Send it as `If-Match: "<etag>"` to change the store point only if it has not changed since.
    pub etag: String,
}

/// A store point with the leader's observations.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct StorePointDetails {
    /// The store point.
    #[serde(flatten)]
    pub store_point: StorePoint,
    /// Disk usage; null if the leader has no observations, as explained by `observed_absent`. Changes of it do not change `etag`.
    pub observed: Option<StorePointObserved>,
    /// Why `observed` is null; otherwise null.
    pub observed_absent: Option<String>,
    /// Age of `observed` in milliseconds; null if `observed` is null.
    pub observed_ms_ago: Option<u64>,
}

/// A new store point, with warnings about its path.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct CreatedStorePoint {
    /// The store point.
    #[serde(flatten)]
    pub store_point: StorePoint,
    /// Warnings about the path: `data_in_memory`, `disk_not_mounted` or `on_root_file_system`. Absent if there are none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<Warning>,
}

/// A store point that is offline or could not be created.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct OfflineStorePoint {
    /// ID of the store point.
    pub id: u64,
    /// Name of the store point.
    pub name: String,
    /// Path under which the store point's directory is located.
    pub path: String,
    /// Current state, `failed` or `offline`, with the reason.
    pub condition: StorePointCondition,
}

impl OfflineStorePoint {
    /// The store points that a server has reported as failed or offline. While the server itself is offline, their state is
    /// unknown.
    pub fn all_of(state: &State, server: ServerId) -> Vec<Self> {
        let offline = store_point::of_server(state, server)
            .filter(|row| matches!(row.condition, store_point::Condition::Failed(_) | store_point::Condition::Offline(_)));
        let offline_store_point = |row: &store_point::StorePoint| Self {
            id: row.id.0,
            name: row.name.to_string(),
            path: row.path.to_string(),
            condition: StorePointCondition::of(row.condition, None),
        };
        offline.map(offline_store_point).collect()
    }
}

/// Target state of a store point.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema, AsStr)]
#[serde(rename_all = "snake_case")]
pub enum StorePointIntent {
    /// The store point stores archives.
    Active,
    /// The archives are being moved elsewhere.
    Draining,
    /// The store point is no longer used. The contents of its directory stay on the disk.
    Retired,
}

impl From<store_point::Intent> for StorePointIntent {
    fn from(intent: store_point::Intent) -> Self {
        match intent {
            store_point::Intent::Active => Self::Active,
            store_point::Intent::Draining => Self::Draining,
            store_point::Intent::Retired => Self::Retired,
        }
    }
}

/// Current state of a store point.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema, AsStr)]
#[serde(tag = "state", rename_all = "snake_case")]
#[as_str(by_ref)]
pub enum StorePointCondition {
    /// The server has not created the directory yet.
    Creating,
    /// The server could not create the directory.
    Failed {
        /// Stable code: `path_missing`, `directory_exists`, `not_writable` or `io_failing`.
        reason: String,
        /// Description of the reason.
        detail: String,
    },
    /// The store point is working.
    Online,
    /// The server cannot use the store point.
    Offline {
        /// Stable code: `read_only`, `missing`, `symbolic_link`, `not_a_directory`, `foreign_identity` or `io_failing`.
        reason: String,
        /// Description of the reason.
        detail: String,
    },
    /// The state is unknown.
    Unknown {
        /// Stable code: `server_offline`, `server_joining` or `not_reported`.
        reason: String,
        /// Description of the reason.
        detail: String,
    },
}

impl StorePointCondition {
    /// Converts a condition. `server` explains an unknown one.
    pub fn of(condition: store_point::Condition, server: Option<&server::Server>) -> Self {
        match condition {
            store_point::Condition::Creating => Self::Creating,
            store_point::Condition::Failed(failure) => {
                Self::Failed { reason: failure_code(failure).into(), detail: failure.to_string() }
            }
            store_point::Condition::Online => Self::Online,
            store_point::Condition::Offline(reason) => Self::Offline { reason: reason.code().into(), detail: reason.to_string() },
            store_point::Condition::Unknown => {
                let (reason, detail) = unknown(server.map(|server| server.condition));
                Self::Unknown { reason: reason.into(), detail: detail.into() }
            }
        }
    }
}

/// Why the state of a store point is unknown, depending on the state of its server.
const fn unknown(server: Option<server::Condition>) -> (&'static str, &'static str) {
    match server {
        Some(server::Condition::Online) => ("not_reported", "its server is online and has not reported on it yet"),
        Some(server::Condition::Joining { .. }) => ("server_joining", "its server is still joining"),
        Some(server::Condition::Offline | server::Condition::Excluded) | None => ("server_offline", "its server is offline"),
    }
}

const fn failure_code(failure: CreationFailure) -> &'static str {
    match failure {
        CreationFailure::PathMissing => "path_missing",
        CreationFailure::DirectoryExists => "directory_exists",
        CreationFailure::NotWritable => "not_writable",
        CreationFailure::IoFailing => "io_failing",
    }
}

impl StorePoint {
    pub fn of(state: &State, store_point: &store_point::StorePoint) -> Self {
        let server = state.servers().get(store_point.server);
        Self {
            id: store_point.id.0,
            name: store_point.name.to_string(),
            server: store_point.server.0,
            server_name: server.map(|server| server.name.to_string()),
            server_online: server.is_some_and(|server| server.condition == server::Condition::Online),
            path: store_point.path.to_string(),
            directory: store_point.directory.clone(),
            notes: store_point.notes.to_string(),
            accepting_data: store_point.flags.accepting_data,
            accepting_new_archives: store_point.flags.accepting_new_archives,
            balancing: store_point.flags.balancing,
            quota_bytes: match store_point.quota {
                Quota::Unlimited => None,
                Quota::Bytes(bytes) => Some(bytes),
            },
            intent: store_point.intent.into(),
            condition: StorePointCondition::of(store_point.condition, server.map(AsRef::as_ref)),
            cannot_write: store_point.inventory.write_obstacle.map(|why| crate::archives::CodedReason::new(why.code(), why)),
            awaits_survey: store_point.is_present() && !store_point::is_surveyed(state, store_point.id),
            archives: archive::holdings(state, store_point.id).into(),
            created: Stamp::of(state, store_point.created),
            changed: Stamp::of(state, store_point.changed),
            etag: etag(state, store_point.changed),
        }
    }
}

/// A new store point.
#[omit_none(refuse_null)]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct CreateStorePoint {
    /// Name of the store point: 1 to 128 characters, without invisible characters or surrounding spaces. Must be unique on its
    /// server, ignoring case.
    pub name: String,
    /// Absolute path of an existing directory that is writable for the server.
    #[serde(deserialize_with = "without_closing_slash")]
    pub path: String,
    /// Notes for administrators, for example a contact for the hardware: at most 4,096 characters, by default empty.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub notes: String,
    /// Maximum size in bytes, at least 1. By default limited only by the disk.
    pub quota_bytes: Option<u64>,
}

/// A new store point that takes over the directory of a former one.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct AttachStorePoint {
    /// Name of the store point: 1 to 128 characters, without invisible characters or surrounding spaces. Must be unique on its
    /// server, ignoring case.
    pub name: String,
    /// Absolute path of the directory. Its name begins with `CrashPlanArchive_`.
    #[serde(deserialize_with = "without_closing_slash")]
    pub directory: String,
}

impl AttachStorePoint {
    /// `findings` is the result of the server's inspection of the directory.
    pub fn command(self, server: ServerId, findings: Findings) -> Command {
        store_point::Command::Attach { server, name: self.name, directory: self.directory, findings }.into()
    }
}

/// Removes the trailing slash that shells add when they complete a directory name. Paths in the ledger have none.
fn without_closing_slash<'de, D: Deserializer<'de>>(deserializer: D) -> Result<String, D::Error> {
    let path = String::deserialize(deserializer)?;
    let trimmed = path.trim_end_matches('/');
    Ok(if trimmed.is_empty() && !path.is_empty() { "/".to_owned() } else { trimmed.to_owned() })
}

impl CreateStorePoint {
    /// Removes trailing slashes from the path.
    #[must_use]
    pub fn with_plain_path(mut self) -> Self {
        let plain = self.path.trim_end_matches('/').len();
        // A path that consists only of slashes is the root directory.
        self.path.truncate(plain.max(1));
        self
    }

    /// `findings` is the result of the server's inspection of the path.
    pub fn command(self, server: ServerId, findings: Findings) -> Command {
        Command::StorePoint(store_point::Command::Create {
            server,
            name: self.name,
            path: self.path,
            notes: self.notes,
            quota: quota(self.quota_bytes),
            findings,
        })
    }
}

/// Changes to a store point, as a JSON merge patch: absent fields are not changed.
#[omit_none(refuse_null)]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct EditStorePoint {
    /// New name.
    pub name: Option<String>,
    /// New notes for administrators.
    pub notes: Option<String>,
    /// Whether the store point accepts backups.
    pub accepting_data: Option<bool>,
    /// Whether the store point accepts new archives.
    pub accepting_new_archives: Option<bool>,
    /// Whether archives may be moved to and from this store point for balancing.
    pub balancing: Option<bool>,
    /// Maximum size in bytes, at least 1; null removes the limit.
    pub quota_bytes: Option<Option<u64>>,
}

impl EditStorePoint {
    pub fn command(self, store_point: StorePointId) -> Command {
        let change = Change {
            name: self.name,
            notes: self.notes,
            accepting_data: self.accepting_data,
            accepting_new_archives: self.accepting_new_archives,
            balancing: self.balancing,
            quota: self.quota_bytes.map(quota),
        };
        Command::StorePoint(store_point::Command::Edit { store_point, change })
    }
}

fn quota(bytes: Option<u64>) -> Quota {
    bytes.map_or(Quota::Unlimited, Quota::Bytes)
}

pub fn drain(store_point: StorePointId) -> Command {
    Command::StorePoint(store_point::Command::Drain { store_point })
}

pub fn activate(store_point: StorePointId) -> Command {
    Command::StorePoint(store_point::Command::Activate { store_point })
}

pub fn remove(store_point: StorePointId) -> Command {
    Command::StorePoint(store_point::Command::Remove { store_point })
}

pub fn abandon(store_point: StorePointId) -> Command {
    Command::StorePoint(store_point::Command::Abandon { store_point })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn trailing_slash_of_a_path_is_ignored() {
        for (given, expected) in [("/data/", "/data"), ("/data", "/data"), ("/", "/"), ("//", "/"), ("", "")] {
            let body = format!(r#"{{"name": "disk", "path": "{given}"}}"#);
            assert_eq!(serde_json::from_str::<CreateStorePoint>(&body).unwrap().path, expected, "{given:?}");
        }
    }
}

//! Backups of the ledger.

use bursar_domain::{
    Command, State,
    cluster::{self, Cluster, backups},
};
use bursar_wire_macros::omit_none;
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};

use crate::{
    FieldError,
    objects::{Stamp, etag},
    query::Consistency,
};

/// The settings and the status of backups.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Backups {
    /// Public keys that backups are encrypted to. While there are none, no backups are expected.
    pub recipients: Vec<String>,
    /// Directory on the leader for scheduled backups; null if there are none.
    pub directory: Option<String>,
    /// Time between two backups, in seconds. The alert `backup_overdue` fires after twice this time.
    pub interval_seconds: u64,
    /// Number of scheduled backups that stay in the directory.
    pub keep: u64,
    /// Time without a verification after which the alert `backup_unverified` fires, in seconds; 0 means never.
    pub verify_interval_seconds: u64,
    /// The last backups.
    pub status: BackupStatus,
    /// Entity tag. Send it as `If-Match: "<etag>"` to change the settings only if those of the cluster have not changed since.
    pub etag: String,
}

/// The last backups.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct BackupStatus {
    /// The backup that was stored last; null if there is none.
    pub last: Option<RecordedBackup>,
    /// The backup that was verified last; null if there is none.
    pub last_verified: Option<RecordedBackup>,
    /// Why the last scheduled backup failed; null if it succeeded.
    pub failure: Option<String>,
}

/// A backup that was stored or verified.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct RecordedBackup {
    /// Cursor of its last event.
    pub revision: String,
    /// Where the file is.
    pub location: String,
    /// Time and actor of the backup or the verification.
    pub recorded: Stamp,
}

impl Backups {
    pub fn of(state: &State, cluster: &Cluster) -> Self {
        let backups::Settings { recipients, directory, interval_seconds, keep, verify_interval_seconds } =
            &cluster.backups.settings;
        Self {
            recipients: recipients.iter().map(ToString::to_string).collect(),
            directory: directory.as_ref().map(ToString::to_string),
            interval_seconds: *interval_seconds,
            keep: *keep,
            verify_interval_seconds: *verify_interval_seconds,
            status: BackupStatus::of(state, cluster),
            etag: etag(state, cluster.changed),
        }
    }
}

impl BackupStatus {
    pub fn of(state: &State, cluster: &Cluster) -> Self {
        let recorded = |backup: &backups::Backup| RecordedBackup {
            revision: backup.cursor.to_string(),
            location: backup.location.to_string(),
            recorded: Stamp::of(state, backup.recorded),
        };
        let backups::Backups { last, last_verified, failure, .. } = &cluster.backups;
        Self {
            last: last.as_ref().map(recorded),
            last_verified: last_verified.as_ref().map(recorded),
            failure: failure.as_ref().map(ToString::to_string),
        }
    }
}

/// Changes to the settings of backups. Absent fields keep their values.
#[omit_none(refuse_null)]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ConfigureBackups {
    /// Up to 10 X25519 public keys in the format of age. Each of their secret keys opens a backup, including the cluster key.
    pub recipients: Option<Vec<String>>,
    /// Absolute path of a directory that exists on all authority nodes. Null ends the scheduled backups.
    pub directory: Option<Option<String>>,
    /// Time between two backups: 1 second to 366 days, initially one day.
    pub interval_seconds: Option<u64>,
    /// Number of scheduled backups that stay in the directory: 1 to 10,000, initially 14.
    pub keep: Option<u64>,
    /// Time after which a verification is overdue: up to 366 days, initially 30 days; 0 means never.
    pub verify_interval_seconds: Option<u64>,
}

impl ConfigureBackups {
    pub fn command(self) -> Result<Command, FieldError> {
        let Self { recipients, directory, interval_seconds, keep, verify_interval_seconds } = self;
        // The ledger treats an empty text as a removal. From a client, it is more likely a mistake.
        if directory.as_ref().is_some_and(|directory| directory.as_deref() == Some("")) {
            return Err(FieldError::new("/directory", "must not be empty; use null to end the scheduled backups"));
        }
        let directory = directory.map(Option::unwrap_or_default);
        let change = backups::Change { recipients, directory, interval_seconds, keep, verify_interval_seconds };
        Ok(cluster::Command::ConfigureBackups { change }.into())
    }
}

/// A report that a downloaded backup was stored, or that a backup was verified.
#[omit_none(refuse_null)]
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct RecordBackup {
    /// Cursor of the backup's last event: the header `X-Bursar-Revision` of its download.
    pub revision: String,
    /// Where the file is, for people. The first 1,000 characters are kept.
    pub location: String,
    /// Only for a verification: the hash of the backup's last record, 64 hexadecimal digits. It must match the history.
    pub verified_head: Option<String>,
    /// Only for a verification: a hash that shows that the backup has the key of this cluster, 64 hexadecimal digits. Required if
    /// the backup's last record is no longer retained.
    pub key_proof: Option<String>,
}

/// The parameters of the download of a backup.
#[omit_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields)]
pub struct BackupQuery {
    /// `stale` takes the backup from the data of this node, which may be old. It works without a quorum.
    #[serde(default)]
    #[param(inline)]
    pub consistency: Consistency,
    /// Public keys to encrypt to instead of those in the settings, separated by commas. This also requires the permission
    /// `cluster.backup.configure`.
    pub recipients: Option<String>,
}

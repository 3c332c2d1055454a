//! Repositories: the archives that devices write with restic.

mod credentials;
mod safeguards;
mod settings;

use bursar_domain::{
    ArchiveId, Command, LedgerTime, State, Timestamp,
    alert::Severity,
    archive::{self, Archive},
    repository,
    store_point::Quota,
};
use bursar_wire_macros::AsStr;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::{
    FieldError,
    times::{rfc3339, timestamp},
};

pub use credentials::{
    AddDevice, Credential, CredentialAccess, CredentialList, CredentialStatus, IssuedCredential, RequestCredential,
};
pub use safeguards::{DATA_LOST, RestorePoint, RestorePointList, RestorePolicy, SetRestorePolicy, SetTrashLock, TrashLock};
pub use settings::{BackupPolicy, ResticSettings, SetBackupPolicy, SetResticSettings, normalized_pem};

/// The code of the warnings in a dry run that name the devices whose files would no longer work.
pub const DEVICES_LOCKED_OUT: &str = "devices_locked_out";

/// The protocol with which a device writes its archive.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema, AsStr)]
#[serde(rename_all = "snake_case")]
pub enum ArchiveFormat {
    /// Bursar's own protocol, with tickets.
    #[default]
    Objects,
    /// The REST protocol of restic, with credentials.
    Restic,
}

impl ArchiveFormat {
    pub const fn of(archive: &Archive) -> Self {
        if archive.repository.is_some() { Self::Restic } else { Self::Objects }
    }
}

/// What an archive has in addition if its format is `restic`. Sizes and counts are those that its server has last reported.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Repository {
    /// Number of snapshots.
    pub snapshots: u64,
    /// Bytes that arrived for the last snapshot.
    pub received_bytes: u64,
    /// Whether the last backup is older than the device's group allows: `warning` or `critical`; null if it is not.
    pub overdue: Option<String>,
    /// Bytes that count for the quota: all but the trash.
    pub used_bytes: u64,
    /// Quota in bytes; null if there is none.
    pub quota_bytes: Option<u64>,
    /// Whether the quota is that of the device's group.
    pub quota_inherited: bool,
    /// Bytes in the trash, without those that only restore points keep.
    pub trash_bytes: u64,
    /// Whether a mass deletion keeps the trash from expiring.
    pub trash_held: bool,
    /// When the oldest deletions in the trash expire, RFC 3339 in UTC; null if it is empty or held.
    pub trash_expires_at: Option<String>,
    /// The earliest time for a rollback, except to a restore point; null before `restic init`.
    pub earliest_rollback: Option<String>,
    /// The time to which the repository is being rolled back; null if no rollback is running.
    pub rolling_back_to: Option<String>,
    /// The credentials that are not revoked.
    pub credentials: Vec<Credential>,
    /// Whether a change has not reached the server yet. Until then, it accepts revoked credentials, and refuses new ones.
    pub pending: bool,
}

impl Repository {
    /// `None` if the archive has the format `objects`.
    pub fn of(state: &State, archive: &Archive, now: LedgerTime) -> Option<Self> {
        let row = archive.repository.as_deref()?;
        let (usage, trash) = (row.usage, &row.trash);
        Some(Self {
            snapshots: usage.snapshots,
            received_bytes: usage.received_bytes,
            overdue: row.overdue.map(|severity| if severity == Severity::Critical { "critical" } else { "warning" }.to_owned()),
            used_bytes: usage.bytes,
            quota_bytes: bytes_of(row.effective_quota(state, archive)),
            quota_inherited: row.quota.is_none(),
            trash_bytes: usage.trash_bytes,
            trash_held: trash.is_held,
            trash_expires_at: trash
                .batches
                .first()
                .filter(|_| !trash.is_held && usage.trash_bytes > 0)
                .map(|batch| rfc3339(now.to_clock_time(batch.expires_at))),
            earliest_rollback: Some(row.earliest_time()).filter(|time| *time > Timestamp(0)).map(rfc3339),
            rolling_back_to: row.rollback.map(|rollback| rfc3339(rollback.to)),
            credentials: row.credentials.iter().map(|credential| Credential::of(credential, now)).collect(),
            pending: repository::is_pending(state, archive, row),
        })
    }
}

const fn bytes_of(quota: Quota) -> Option<u64> {
    if let Quota::Bytes(bytes) = quota { Some(bytes) } else { None }
}

/// A new quota for one repository.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct SetQuota {
    /// Whether the quota of the device's group applies.
    pub quota_inherited: bool,
    /// Quota in bytes, unless it is inherited; null for none.
    pub quota_bytes: Option<u64>,
}

impl SetQuota {
    pub fn command(self, archive: ArchiveId) -> Result<Command, FieldError> {
        if self.quota_inherited && self.quota_bytes.is_some() {
            return Err(FieldError::new("/quota_bytes", "must be empty if the quota is that of the group"));
        }
        let quota = (!self.quota_inherited).then(|| self.quota_bytes.map_or(Quota::Unlimited, Quota::Bytes));
        Ok(command(archive, repository::Command::SetQuota { quota }))
    }
}

/// The request for a rollback.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct RollBack {
    /// The time to return to, RFC 3339.
    pub to: String,
}

impl RollBack {
    pub fn command(&self, archive: ArchiveId) -> Result<Command, FieldError> {
        Ok(command(archive, repository::Command::RollBack { to: timestamp("/to", &self.to)? }))
    }
}

/// The request to give up damaged objects.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
pub struct AcceptLoss {
    /// Whether to give them up although the archive's other copy may have them. They are then deleted there, too.
    pub without_other_copy: bool,
}

impl AcceptLoss {
    pub fn command(self, archive: ArchiveId) -> Command {
        command(archive, repository::Command::AcceptLoss { without_other_copy: self.without_other_copy })
    }
}

pub fn command(archive: ArchiveId, command: repository::Command) -> Command {
    archive::Command::Repository { archive, command }.into()
}

//! The credentials of repositories.

use bursar_domain::{
    LedgerTime, State, archive,
    repository::{self, Access, lockout},
};
use bursar_net::shell::quoted;
use bursar_wire_macros::{AsStr, omit_none};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::{
    FieldError, Secret,
    archives::Archive,
    times::{rfc3339, timestamp},
};

/// What a credential allows. Each allows reads and locks, which restic needs for every command.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema, AsStr)]
#[serde(rename_all = "snake_case")]
pub enum CredentialAccess {
    /// Back up and prune. Deleted objects go to the trash.
    #[default]
    Backup,
    /// Back up, but delete nothing.
    Append,
    /// Only read.
    Restore,
}

impl CredentialAccess {
    /// `at` is the field of the request.
    pub fn with_time(self, at: Option<&str>) -> Result<Access, FieldError> {
        match (self, at) {
            (Self::Backup, None) => Ok(Access::Backup),
            (Self::Append, None) => Ok(Access::Append),
            (Self::Restore, None) => Ok(Access::Restore),
            (Self::Restore, Some(at)) => timestamp("/at", at).map(Access::RestoreAt),
            (_, Some(_)) => Err(FieldError::new("/at", "must be empty unless the access is `restore`")),
        }
    }
}

/// A credential of a repository, without its secret. It does not expire.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Credential {
    /// ID of the credential within its archive.
    pub id: u32,
    /// What it allows.
    pub access: CredentialAccess,
    /// The time in the past at which it shows the repository; null for the present.
    pub at: Option<String>,
    /// When it was issued, RFC 3339 in UTC.
    pub issued_at: String,
}

impl Credential {
    pub fn of(credential: &repository::Credential, now: LedgerTime) -> Self {
        let (access, at) = match credential.access {
            Access::Backup => (CredentialAccess::Backup, None),
            Access::Append => (CredentialAccess::Append, None),
            Access::Restore => (CredentialAccess::Restore, None),
            Access::RestoreAt(time) => (CredentialAccess::Restore, Some(rfc3339(time))),
        };
        Self { id: credential.id, access, at, issued_at: rfc3339(now.to_clock_time(credential.issued_at)) }
    }
}

/// The credentials of a repository, with what Bursar knows of their files on devices.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct CredentialList {
    /// The credentials that are not revoked; at most 16.
    pub items: Vec<CredentialStatus>,
    /// Whether an operation has revoked the credentials that can write, and the device has not used a new one yet.
    pub needs_credential: bool,
    /// Whether the store point of the repository was abandoned, and the device has no other archive in the destination.
    #[serde(default)]
    pub is_lost: bool,
    /// Whether they are suspended, and a backup was running at the former home.
    #[serde(default)]
    pub backup_was_running: bool,
}

/// A credential, and its files on a device.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct CredentialStatus {
    /// The credential.
    pub credential: Credential,
    /// The host and the port in its URL; null if it was issued before feature level 7, and has not been used since.
    pub address: Option<String>,
    /// Number of the newest certificate authority of the cluster in its `ca.crt`; null if that is not known.
    pub ca: Option<u32>,
    /// Its last use, RFC 3339 in UTC, accurate to two hours; null if none is known.
    pub last_used_at: Option<String>,
    /// Why its files do not work: `suspended`, `address_lost`, `ca_retired` or `own_certificate`; null if they do.
    pub locked_out: Option<String>,
    /// That cause in words, and any further ones.
    pub detail: Option<String>,
}

impl CredentialList {
    pub fn of(state: &State, archive: &archive::Archive, repository: &repository::Repository, now: LedgerTime) -> Self {
        let status = |credential| {
            let files = repository.files_of(credential);
            let causes = lockout::causes_of(state, archive, credential);
            let details: Vec<_> = causes.iter().map(ToString::to_string).collect();
            CredentialStatus {
                credential: Credential::of(credential, now),
                address: files.map(|files| files.address.to_string()),
                ca: files.map(|files| files.ca).filter(|ca| *ca > 0),
                last_used_at: files.and_then(|files| files.last_used_at).map(|at| rfc3339(now.to_clock_time(at))),
                locked_out: causes.first().map(|cause| cause.code().to_owned()),
                detail: (!details.is_empty()).then(|| details.join("; ")),
            }
        };
        Self {
            items: repository.credentials.iter().map(status).collect(),
            needs_credential: repository.awaits_credential,
            is_lost: lockout::is_lost(state, archive),
            backup_was_running: !repository.earlier_locks.is_empty(),
        }
    }

    pub fn has_suspended(&self) -> bool {
        self.items.iter().any(|status| status.locked_out.as_deref() == Some("suspended"))
    }
}

/// The request for a device that backs up with restic.
#[omit_none(refuse_null)]
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct AddDevice {
    /// Name of the device; must be unique.
    pub name: String,
    /// ID of the destination for its archive.
    pub destination: u64,
    /// ID of its device group. By default the group “Default”, which is created if necessary.
    pub group: Option<u64>,
    /// What its first credential allows; by default `backup`.
    pub access: Option<CredentialAccess>,
}

/// The request for another credential of a device, for its archive or for a mirror.
#[omit_none(refuse_null)]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct RequestCredential {
    /// ID of the destination. With `mirror`, it is that of the mirror or of its source, and optional if there is only one mirror.
    pub destination: Option<u64>,
    /// What the credential allows; by default `backup`, or `restore` with `at` or `mirror`.
    pub access: Option<CredentialAccess>,
    /// A time in the past, RFC 3339. The credential shows the repository as it was then.
    pub at: Option<String>,
    /// Whether the credential is for the mirror, which can only be restored. Without it, a credential that restores is for the
    /// mirror in the destination if the device has no archive of its own there.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub mirror: bool,
}

impl RequestCredential {
    pub fn access(&self) -> Result<Access, FieldError> {
        let default = if self.at.is_some() || self.mirror { CredentialAccess::Restore } else { CredentialAccess::Backup };
        self.access.unwrap_or(default).with_time(self.at.as_deref())
    }
}

/// A new credential with all that restic needs. The secret is shown only once.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct IssuedCredential {
    /// The credential.
    pub credential: Credential,
    /// The value for `RESTIC_REPOSITORY`. It contains the secret.
    pub repository_url: Secret,
    /// The certificate authorities for `restic --cacert`, PEM.
    pub ca_certificates: String,
    /// The archive that it opens.
    pub archive: Archive,
}

impl IssuedCredential {
    /// The contents of `restic.env`. `ca_file` is where the device has [`Self::ca_certificates`].
    pub fn environment(&self, ca_file: &str) -> String {
        format!(
            "# Load this file with `.` in a shell, and keep it secret. If ca.crt moves, correct its path.\n\
             # restic before 0.16 also needs the option --cacert \"$RESTIC_CACERT\".\n\
             export RESTIC_REPOSITORY={}\nexport RESTIC_CACERT={}\n",
            quoted(self.repository_url.expose()),
            quoted(ca_file)
        )
    }
}

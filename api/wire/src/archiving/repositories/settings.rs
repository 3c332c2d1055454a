//! What destinations and device groups set for their repositories.

use bursar_domain::{
    Command, DestinationId, DeviceGroupId, State,
    destination::{self, Destination},
    device_group::{self, DeviceGroup},
    repository::{self, DestinationSettings},
    store_point::Quota,
    text,
};
use bursar_net::{Address, AuthorityFacts, Fingerprint, SubjectName};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::bytes_of;
use crate::{FieldError, objects::etag};

/// The settings of a destination for restic.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ResticSettings {
    /// The address in the URLs of new credentials; null if each names the server that is the home at that time.
    pub address: Option<String>,
    /// What devices must trust if the servers present the operator's own certificate, PEM; null if they do not.
    pub ca_certificate: Option<String>,
    /// Seconds for which deleted objects stay in the trash.
    pub trash_seconds: u32,
    /// Entity tag. Send it as `If-Match: "<etag>"` to change the settings only if the destination has not changed since.
    pub etag: String,
}

impl ResticSettings {
    pub fn of(state: &State, destination: &Destination) -> Self {
        let DestinationSettings { address, ca_certificate, trash_seconds } = destination.restic.clone();
        Self {
            address: address.map(|address| address.to_string()),
            ca_certificate,
            trash_seconds,
            etag: etag(state, destination.changed),
        }
    }
}

/// New settings of a destination for restic. They replace all former ones.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct SetResticSettings {
    /// `HOST:PORT` under which devices reach any server of the destination. Its host is added to their certificates.
    pub address: Option<String>,
    /// The certificate authority of the operator's own certificate, PEM.
    pub ca_certificate: Option<String>,
    /// Seconds for which deleted objects stay in the trash: 0 to ten years, initially 30 days. It applies to later deletions.
    pub trash_seconds: u32,
}

impl SetResticSettings {
    pub fn command(self, destination: DestinationId) -> Result<Command, FieldError> {
        let Self { address, ca_certificate, trash_seconds } = self;
        let address = address.as_deref().map(parse_address).transpose()?;
        let ca_certificate = ca_certificate.as_deref().map(parse_certificates).transpose()?;
        let settings = DestinationSettings { address, ca_certificate, trash_seconds };
        Ok(destination::Command::SetResticSettings { destination, settings }.into())
    }
}

fn parse_address(text: &str) -> Result<text::Address, FieldError> {
    let text = text.trim().to_ascii_lowercase();
    let is_usable = |address: Address| !address.is_unspecified() && SubjectName::from_host(address.host()).is_certifiable();
    let address = text::Address::parse("address", &text).ok().filter(|_| text.parse().is_ok_and(is_usable));
    address.ok_or_else(|| FieldError::new("/address", "must be a host and a port, for example backup.example.org:4286"))
}

/// restic finds a certificate only at the start of a line that ends with a line feed. Files that were joined can have several byte
/// order marks, and lack the line break in between.
#[doc(hidden)]
pub fn normalized_pem(pem: &str) -> String {
    let pem = pem.replace('\u{feff}', "").replace("----------BEGIN", "-----\n-----BEGIN");
    pem.split(['\r', '\n']).map(str::trim).filter(|line| !line.is_empty()).flat_map(|line| [line, "\n"]).collect()
}

fn parse_certificates(pem: &str) -> Result<String, FieldError> {
    let invalid = |fault| Err(FieldError::new("/ca_certificate", fault));
    let pem = normalized_pem(pem);
    if pem.contains("PRIVATE KEY") {
        return invalid("must not contain a private key, because every device gets it");
    }
    if AuthorityFacts::from_pem(&pem).is_ok() && Fingerprint::all_from_pem(&pem).is_ok() {
        Ok(pem)
    } else {
        invalid("must be a certificate in PEM format")
    }
}

/// The quota and the expected backups of the devices of a group.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct BackupPolicy {
    /// Quota in bytes for each repository that has none of its own; null if there is none.
    pub quota_bytes: Option<u64>,
    /// Age of the last backup in seconds at which `device_backup_overdue` warns; 0 if it does not.
    pub warning_seconds: u32,
    /// Age at which it is critical; 0 if it never is.
    pub critical_seconds: u32,
    /// Entity tag. Send it as `If-Match: "<etag>"` to change the policy only if the group has not changed since.
    pub etag: String,
}

impl BackupPolicy {
    pub fn of(state: &State, group: &DeviceGroup) -> Self {
        let repository::BackupPolicy { quota, warning_seconds, critical_seconds } = group.backups;
        Self { quota_bytes: bytes_of(quota), warning_seconds, critical_seconds, etag: etag(state, group.changed) }
    }
}

/// A new backup policy. It replaces the former one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct SetBackupPolicy {
    /// Quota in bytes for each repository that has none of its own; null for none.
    pub quota_bytes: Option<u64>,
    /// Age of the last backup in seconds at which the alert warns, initially 3 days; 0 turns the warning off.
    pub warning_seconds: u32,
    /// Age at which the alert is critical, initially 7 days; 0 turns that off.
    pub critical_seconds: u32,
}

impl SetBackupPolicy {
    pub fn command(self, group: DeviceGroupId) -> Command {
        let Self { quota_bytes, warning_seconds, critical_seconds } = self;
        let quota = quota_bytes.map_or(Quota::Unlimited, Quota::Bytes);
        device_group::Command::SetBackupPolicy {
            group,
            policy: repository::BackupPolicy { quota, warning_seconds, critical_seconds },
        }
        .into()
    }
}

//! The master license key of the fleet.

use base64::{Engine, engine::general_purpose::STANDARD};
use bursar_domain::{Command, cluster};
use bursar_net::MasterLicenseKey;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::FieldError;

/// The public part of a master license key. The key itself is never sent.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct LicenseKey {
    /// The Ed25519 public key that `bursar cluster replace-license-key` derives from the master license key: 32 bytes in base64.
    pub public_key: String,
}

impl LicenseKey {
    pub fn of(key: &MasterLicenseKey) -> Self {
        Self { public_key: STANDARD.encode(key.public_key()) }
    }

    /// The command that makes it the key of the cluster.
    pub fn command(&self) -> Result<Command, FieldError> {
        let license_key = STANDARD.decode(&self.public_key).ok().and_then(|bytes| <[u8; 32]>::try_from(bytes).ok());
        let license_key = license_key.ok_or_else(|| FieldError::new("/public_key", "must be 32 bytes in base64"))?;
        Ok(Command::Cluster(cluster::Command::ReplaceLicenseKey { license_key }))
    }
}

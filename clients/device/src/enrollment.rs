//! The enrollment file of a device group, which administrators distribute with the app.

use std::path::Path;

use bursar_net::{Files, FormatError, from_versioned_toml, to_versioned_toml};
use bursar_releases::PublicKey;
use bursar_wire::{Secret, client::NodeUrl};
use serde::{Deserialize, Serialize};

const BYTES_MAX: usize = 256 * 1024;
const REMEDY: &str = "create a new enrollment file with `bursar device-group enrollment`";

/// How devices find the cluster, and what they trust.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Enrollment {
    /// The URLs of authority nodes.
    pub urls: Vec<String>,
    /// The key of the group.
    pub key: Secret,
    /// The public keys that sign releases. A device installs nothing else, even if an authority node offers it.
    pub release_keys: Vec<String>,
    /// The certificate of the cluster's authority, in PEM. Not needed for `http` URLs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ca_certificate: Option<String>,
}

/// Why an enrollment file cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum EnrollmentError {
    #[error(transparent)]
    File(#[from] bursar_net::FileError),
    #[error(transparent)]
    Format(#[from] FormatError),
    #[error("{file}: {reason}; {REMEDY}")]
    Invalid { file: String, reason: String },
}

impl Enrollment {
    pub fn to_toml(&self) -> String {
        to_versioned_toml(self)
    }

    pub fn read(files: &dyn Files, path: &Path) -> Result<Self, EnrollmentError> {
        let text = files.read_text(path, BYTES_MAX)?;
        let enrollment: Self = from_versioned_toml(path, text.as_bytes(), REMEDY)?;
        enrollment.check().map_err(|reason| EnrollmentError::Invalid { file: path.display().to_string(), reason })?;
        Ok(enrollment)
    }

    fn check(&self) -> Result<(), String> {
        if self.urls.is_empty() {
            return Err("it has no URL of an authority node".to_owned());
        }
        for url in &self.urls {
            url.parse::<NodeUrl>().map_err(|error| format!("the URL {url} is invalid: {error}"))?;
        }
        for key in &self.release_keys {
            PublicKey::parse(key).map_err(|error| format!("the release key {key} is invalid: {error}"))?;
        }
        Ok(())
    }
}

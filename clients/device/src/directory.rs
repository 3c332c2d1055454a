//! The directory of a device.
//!
//! ```text
//! device.toml   identity, secret, and how to reach the cluster; readable only by the owner
//! apps.toml     the installed apps; written after each installation
//! status.toml   the known authority nodes, and a failure that is not reported yet
//! install.log   the output of the last installer
//! downloads/    the file that is being downloaded; deleted after the installation
//! ```

use std::{
    fs::File,
    path::{Path, PathBuf},
    sync::Arc,
};

use bursar_net::{FileError, Files, FormatError, from_versioned_toml, to_versioned_toml};
use bursar_releases::{FileError as ContentError, Manifest, ReleaseFile};
use bursar_wire::{Secret, devices::App};
use serde::{Deserialize, Serialize, de::DeserializeOwned};

use crate::Enrollment;

const BYTES_MAX: usize = 256 * 1024;
const DEVICE_FILE: &str = "device.toml";
const APPS_FILE: &str = "apps.toml";
const STATUS_FILE: &str = "status.toml";
const DOWNLOADS: &str = "downloads";
const REMEDY: &str = "delete the file, and enroll the device again with `bursar device enroll`";

/// Why the files of a device cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum DirectoryError {
    #[error(transparent)]
    File(#[from] FileError),
    #[error(transparent)]
    Format(#[from] FormatError),
    #[error("{0} has no enrolled device: run `bursar device enroll` first")]
    NotEnrolled(PathBuf),
    #[error("the downloaded file {file} is not the one in the release: {source}")]
    Contents { file: String, source: ContentError },
}

/// The identity of a device.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Identity {
    /// The number that the cluster has assigned. Missing until the device is enrolled.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub id: Option<u64>,
    pub guid: String,
    pub secret: Secret,
    /// For instance `x86_64-linux`.
    pub platform: String,
    /// Without the key of the group, which a stolen device must not reveal.
    pub enrollment: Enrollment,
}

/// What a device keeps from one check-in to the next.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct CheckInStatus {
    /// The authority nodes that the last answer has named.
    pub nodes: Vec<String>,
    /// The failure to report with the next check-in.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub failure: Option<String>,
}

#[derive(Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Apps {
    #[serde(default)]
    app: Vec<App>,
}

#[derive(Clone)]
pub(crate) struct Directory {
    path: PathBuf,
    files: Arc<dyn Files>,
}

impl Directory {
    pub fn new(path: &Path, files: Arc<dyn Files>) -> Self {
        Self { path: path.to_owned(), files }
    }

    /// The identity of the device, if it has one.
    pub fn identity(&self) -> Result<Option<Identity>, DirectoryError> {
        let path = self.path.join(DEVICE_FILE);
        if !self.files.exists(&path)? {
            return Ok(None);
        }
        let text = self.files.read_private_text(&path, BYTES_MAX)?;
        Ok(Some(from_versioned_toml(&path, text.as_bytes(), REMEDY)?))
    }

    pub fn enrolled(&self) -> Result<(u64, Identity), DirectoryError> {
        let identity = self.identity()?;
        let enrolled = identity.and_then(|identity| Some((identity.id?, identity)));
        enrolled.ok_or_else(|| DirectoryError::NotEnrolled(self.path.clone()))
    }

    pub fn write_identity(&self, identity: &Identity) -> Result<(), DirectoryError> {
        self.files.create_directory(&self.path)?;
        Ok(self.files.write_atomic(&self.path.join(DEVICE_FILE), to_versioned_toml(identity).as_bytes())?)
    }

    pub fn apps(&self) -> Result<Vec<App>, DirectoryError> {
        Ok(self.read_or_default::<Apps>(APPS_FILE)?.app)
    }

    pub fn write_apps(&self, apps: &[App]) -> Result<(), DirectoryError> {
        let apps = Apps { app: apps.to_vec() };
        Ok(self.files.write_atomic(&self.path.join(APPS_FILE), to_versioned_toml(&apps).as_bytes())?)
    }

    pub fn installer_log(&self) -> PathBuf {
        self.path.join("install.log")
    }

    pub fn status(&self) -> Result<CheckInStatus, DirectoryError> {
        self.read_or_default(STATUS_FILE)
    }

    pub fn write_status(&self, status: &CheckInStatus) -> Result<(), DirectoryError> {
        Ok(self.files.write_atomic(&self.path.join(STATUS_FILE), to_versioned_toml(status).as_bytes())?)
    }

    fn read_or_default<T: DeserializeOwned + Default>(&self, name: &str) -> Result<T, DirectoryError> {
        let path = self.path.join(name);
        if !self.files.exists(&path)? {
            return Ok(T::default());
        }
        Ok(from_versioned_toml(&path, self.files.read_text(&path, BYTES_MAX)?.as_bytes(), REMEDY)?)
    }

    /// A download, which may be incomplete. Deletes those of other files.
    pub fn download(&self, file: &ReleaseFile) -> Result<Download, DirectoryError> {
        let folder = self.path.join(DOWNLOADS);
        self.files.create_directory(&folder)?;
        // Installers need the extension, and releases may use the same name for other contents.
        let name = format!("{}-{}", file.sha256, file.name);
        for other in self.files.list(&folder)?.into_iter().filter(|other| *other != *name) {
            self.files.remove(&folder.join(other))?;
        }
        let path = folder.join(name);
        let bytes = self.files.size(&path)?.unwrap_or_default();
        Ok(Download { path, bytes, files: Arc::clone(&self.files) })
    }
}

pub(crate) struct Download {
    pub path: PathBuf,
    /// The number of bytes that were received.
    pub bytes: u64,
    files: Arc<dyn Files>,
}

impl Download {
    pub fn append(&mut self, part: &[u8]) -> Result<(), DirectoryError> {
        self.files.append(&self.path, self.bytes, part)?;
        self.bytes += part.len() as u64;
        Ok(())
    }

    /// Checks the hash of the complete file.
    pub fn verify(&self, manifest: &Manifest, file: &ReleaseFile) -> Result<(), DirectoryError> {
        let opened = File::open(&self.path).map_err(ContentError::from);
        let verified = opened.and_then(|content| manifest.verify_file(file, content));
        verified.map_err(|source| DirectoryError::Contents { file: file.name.clone(), source })
    }

    pub fn delete(&self) -> Result<(), DirectoryError> {
        Ok(self.files.remove(&self.path)?)
    }
}

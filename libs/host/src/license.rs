//! Reads the master license key file for the `init` commands.

use std::path::{Path, PathBuf};

use bursar_net::{FileError, Files, LicenseKeyError, MasterLicenseKey};

const FILE_BYTES_MAX: usize = 16 * 1024;

/// Why the master license key could not be read.
#[derive(Debug, thiserror::Error)]
pub enum LicenseFileError {
    /// The file is not readable, or readable for other users too.
    #[error("{0}. --license-key-file must name the fleet's master license key file, readable only by its owner")]
    File(#[from] FileError),
    /// The file does not contain a license key.
    #[error("{}: {source}", file.display())]
    Key { file: PathBuf, source: LicenseKeyError },
}

/// Reads the master license key from a file that only its owner may read.
pub fn read_license_key(files: &dyn Files, file: &Path) -> Result<MasterLicenseKey, LicenseFileError> {
    let key = MasterLicenseKey::parse(&files.read_private_text(file, FILE_BYTES_MAX)?);
    key.map_err(|source| LicenseFileError::Key { file: file.to_owned(), source })
}

//! Verification of a release before it is installed.

use bursar_artifacts::Artifact;
use bursar_domain::Version;
use bursar_protocol::SignedRelease;
use bursar_releases::{KeyError, ManifestError, PublicKey, VerifyError, verify};

use crate::ReleasedProgram;

/// Why a release must not be installed.
#[derive(Debug, thiserror::Error)]
pub(super) enum VerificationError {
    #[error("its key is {0}")]
    Key(#[from] KeyError),
    #[error("the manifest is refused: {0}")]
    Signature(#[from] VerifyError),
    #[error("the manifest is refused: {0}")]
    Manifest(#[from] ManifestError),
    #[error("the manifest describes version {0}")]
    OtherVersion(Version),
    #[error("the recorded file is not the one in the manifest")]
    OtherFile,
}

/// Verifies the signature of a release, and returns its program for this platform.
pub(super) fn verified_program(
    release: &SignedRelease,
    version: &Version,
    platform: &str,
) -> Result<ReleasedProgram, VerificationError> {
    let SignedRelease { manifest, signature, public_key, file } = release;
    let manifest = verify(manifest.as_bytes(), signature, &PublicKey::parse(public_key)?)?.manifest;
    if manifest.version != *version {
        return Err(VerificationError::OtherVersion(manifest.version));
    }
    let terms = manifest.terms()?;
    if terms.server_file(platform) != Some(file) {
        return Err(VerificationError::OtherFile);
    }
    Ok(ReleasedProgram {
        version: manifest.version,
        level: terms.level,
        platform: file.platform.to_string(),
        file: Artifact { sha256: file.sha256, bytes: file.bytes },
    })
}

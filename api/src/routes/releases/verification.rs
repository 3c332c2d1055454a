//! Verification of new releases.

use bursar_domain::{Command, ReleaseKeyId, State, release};
use bursar_releases::{Manifest, PublicKey, Signed, VerifyError, verify};
use bursar_wire::releases::SignedManifest;

use crate::http::failure::Failure;

/// Verifies a manifest with the trusted keys, and creates the command that adds its release.
pub(super) fn command(signed: SignedManifest, state: &State) -> Result<Command, Failure> {
    super::check_level(state)?;
    let SignedManifest { manifest, signature } = signed;
    let unverified = |error: VerifyError| Failure::unverified(&error);
    let (key, verified) = verify_with_trusted_keys(&manifest, &signature, state).map_err(unverified)?;
    // Clients add a known release again to upload its files.
    if state.releases().find(&verified.version).is_none() {
        verified.check_effective().map_err(|error| unverified(error.into()))?;
    }
    let terms = verified.terms().map_err(|error| unverified(error.into()))?;
    Ok(release::Command::Add { version: verified.version, manifest, signature, key, terms }.into())
}

/// The manifest, and the key that verified it.
fn verify_with_trusted_keys(manifest: &str, signature: &str, state: &State) -> Result<(ReleaseKeyId, Manifest), VerifyError> {
    let mut error = VerifyError::OtherKey;
    for trusted in state.release_keys().iter() {
        let Ok(key) = PublicKey::parse(&trusted.public_key) else { continue };
        match verify(manifest.as_bytes(), signature, &key) {
            Ok(Signed { manifest, .. }) => return Ok((trusted.id, manifest)),
            Err(VerifyError::OtherKey) => {}
            Err(other) => error = other,
        }
    }
    Err(error)
}

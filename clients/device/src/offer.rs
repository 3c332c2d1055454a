//! Verifies what the authority offers. Only the manifest is signed, so it alone decides which files are installed.

use std::time::SystemTime;

use bursar_releases::{Manifest, PublicKey, verify};
use bursar_wire::devices::OfferedUpgrade;

/// The manifest of an offer, if one of the keys has signed it and it has not expired.
pub(crate) fn trusted_manifest(offer: &OfferedUpgrade, keys: &[String], now: SystemTime) -> Result<Manifest, String> {
    let keys = keys.iter().filter_map(|key| PublicKey::parse(key).ok());
    let signed = keys.map(|key| verify(offer.manifest.as_bytes(), &offer.signature, &key)).reduce(Result::or);
    let signed = signed.ok_or("the enrollment file has no release key")?;
    let manifest = signed.map_err(|error| format!("the release is not trusted: {error}"))?.manifest;
    if manifest.is_expired(now) {
        return Err("the release has expired, or the clock of the device is wrong".to_owned());
    }
    Ok(manifest)
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use bursar_releases::{TEMPLATE, generate_key, sign};

    use super::*;

    /// An offer that expires on the day of its release, and the key that has signed it.
    fn signed_offer() -> (OfferedUpgrade, String) {
        let mut manifest = Manifest::parse_template(TEMPLATE.as_bytes()).unwrap();
        manifest.files[0].measure(&b"an app"[..]).unwrap();
        manifest.expires = Some(manifest.date);
        let (version, manifest) = (manifest.version.to_string(), manifest.to_json().unwrap());
        let signature = sign(manifest.as_bytes(), "manifest.json", &generate_key().unwrap(), None).unwrap();
        (OfferedUpgrade { version, manifest, signature: signature.text, files: Vec::new() }, signature.public_key)
    }

    #[test]
    fn foreign_altered_and_expired_releases_are_refused() {
        let ((offer, key), (_, other_key)) = (signed_offer(), signed_offer());
        let (keys, early) = ([other_key, key], SystemTime::UNIX_EPOCH);
        assert!(trusted_manifest(&offer, &keys, early).is_ok());
        assert!(trusted_manifest(&offer, &keys[..1], early).unwrap_err().contains("not trusted"));
        let altered = OfferedUpgrade { manifest: offer.manifest.replace("4.3.5", "4.3.6"), ..offer.clone() };
        assert!(trusted_manifest(&altered, &keys, early).unwrap_err().contains("not trusted"));
        let century = Duration::from_secs(100 * 365 * 24 * 60 * 60);
        assert!(trusted_manifest(&offer, &keys, early + century).unwrap_err().contains("expired"));
    }
}

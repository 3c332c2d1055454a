//! The releases of a simulated fleet. Their programs are the same, but state different versions and feature levels.

use bursar_domain::{Level, Version};
use bursar_releases::{Component, Day, Manifest, NewSignature, RehearsalRelease, ReleaseFile, generate_key, sign};

/// The component that devices run.
pub const APP: &str = "backup app";
/// The waiting period after each upgrade, in hours. No run lasts that long.
const WAITING_HOURS: u32 = 1;
/// All releases are generated here.
const VALID: &str = "the release is valid";

/// Signs all releases with one key.
pub struct Publisher {
    key: String,
}

/// A signed release with its file.
pub struct NewRelease {
    pub manifest: String,
    pub signature: NewSignature,
    pub file_name: String,
    pub file: Vec<u8>,
}

/// The version of a release. Release 0 is the version that all machines run at the beginning.
pub fn version(release: u32) -> Version {
    format!("{}.0.0", release + 1).parse().expect("a version")
}

/// The release that has a version.
pub(crate) fn number_of(version: &str) -> Option<u32> {
    version.strip_suffix(".0.0")?.parse::<u32>().ok()?.checked_sub(1)
}

/// The contents of the file of a release.
pub(crate) fn program(version: &Version) -> Vec<u8> {
    format!("the program of version {version}").into_bytes()
}

/// The feature level that a version supports. The first upgrade raises the level of the cluster.
pub fn level(running: &Version) -> Level {
    if *running == version(0) { Level(Level::SUPPORTED.0 - 1) } else { Level::SUPPORTED }
}

impl Publisher {
    pub fn new() -> Self {
        Self { key: generate_key().expect("a key") }
    }

    pub fn release(&self, number: u32) -> NewRelease {
        self.signed(version(number), None)
    }

    /// A release that has expired, and one that is older than all machines.
    pub(crate) fn unusable_releases(&self) -> [NewRelease; 2] {
        [self.signed(version(99), Some("2025-01-01".parse().expect(VALID))), self.signed("0.9.0".parse().expect(VALID), None)]
    }

    fn signed(&self, version: Version, expires: Option<Day>) -> NewRelease {
        let file_name = format!("bursar-{version}");
        let file = program(&version);
        let platform = bursar_host::program::facts().platform;
        let release = RehearsalRelease::of_program(&file[..], &file_name, &platform, &version, level(&version)).expect(VALID);
        let mut manifest = Manifest::parse(release.manifest.as_bytes()).expect(VALID);
        // The app has the same contents as the server, so it needs no upload of its own.
        manifest.components.push(Component { name: APP.to_owned(), ..manifest.components[0].clone() });
        manifest.files.push(ReleaseFile {
            component: APP.to_owned(),
            name: format!("app-{version}"),
            ..manifest.files[0].clone()
        });
        let date = expires.map_or(manifest.date, |_| "2024-01-01".parse().expect(VALID));
        let manifest = Manifest { waiting_hours: WAITING_HOURS, date, expires, ..manifest }.to_json().expect(VALID);
        let signature = sign(manifest.as_bytes(), "manifest.json", &self.key, None).expect(VALID);
        NewRelease { manifest, signature, file_name, file }
    }
}

impl Default for Publisher {
    fn default() -> Self {
        Self::new()
    }
}

#[cfg(test)]
mod tests {
    use bursar_releases::{PublicKey, verify};

    use super::*;

    #[test]
    fn releases_have_one_key_and_ascending_versions() {
        let publisher = Publisher::new();
        let [first, second] = [1, 2].map(|number| publisher.release(number));
        assert_eq!(first.signature.public_key, second.signature.public_key);
        let key = PublicKey::parse(&first.signature.public_key).unwrap();
        let [first, second] = [first, second]
            .map(|NewRelease { manifest, signature, .. }| verify(manifest.as_bytes(), &signature.text, &key).unwrap().manifest);
        assert!(first.can_upgrade_from(&version(0)) && second.can_upgrade_from(&first.version));
        assert_eq!(first.terms().unwrap().waiting_ms, 3_600_000);
    }
}

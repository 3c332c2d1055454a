//! Releases for rehearsals of upgrades, and for tests.

use std::{io::Read, time::SystemTime};

use bursar_domain::Level;

use crate::{Component, Day, Manifest, NewSignature, Platform, ReleaseFile, SignError, Version, generate_key, sign};

/// The component that authority nodes and storage servers run.
const COMPONENT: &str = "server";

/// A release with one program, which can be installed over any lower version. It is signed with a new key, which is not kept.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RehearsalRelease {
    /// The signed JSON.
    pub manifest: String,
    pub signature: NewSignature,
}

impl RehearsalRelease {
    /// Describes a program for a platform, `ARCH-OS`, and signs the description.
    pub fn of_program(
        program: impl Read,
        file_name: &str,
        platform: &str,
        version: &Version,
        level: Level,
    ) -> Result<Self, SignError> {
        let text = |text: &str| text.to_owned();
        let mut file = ReleaseFile {
            component: text(COMPONENT),
            platform: text(platform),
            name: text(file_name),
            size: 0,
            sha256: String::new(),
            md5: String::new(),
        };
        file.measure(program).map_err(|error| SignError::Failed(error.to_string()))?;
        let bundled = Platform { name: text(platform), bundled: vec![version.clone()], compatible: Vec::new(), upgraded: true };
        let manifest = Manifest {
            format: 1,
            version: version.clone(),
            date: Day::of(SystemTime::now()),
            notes: String::new(),
            minimum_version: "0".parse().expect("a version"),
            level: level.0.into(),
            waiting_hours: 0,
            expires: None,
            migrations: Vec::new(),
            components: vec![Component { name: text(COMPONENT), platforms: vec![bundled] }],
            files: vec![file],
        };
        let manifest = manifest.to_json()?;
        let signature = sign(manifest.as_bytes(), "manifest.json", &generate_key()?, None)?;
        Ok(Self { manifest, signature })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{PublicKey, verify};

    #[test]
    fn rehearsal_release_has_a_valid_signature() {
        let version: Version = "0.2.0".parse().unwrap();
        let release = RehearsalRelease::of_program(&b"a program"[..], "bursar-0.2.0", "x86_64-linux", &version, Level::THIRD);
        let RehearsalRelease { manifest, signature } = release.unwrap();
        let key = PublicKey::parse(&signature.public_key).unwrap();
        let verified = verify(manifest.as_bytes(), &signature.text, &key).unwrap().manifest;
        assert!(verified.can_upgrade_from(&"0.1.9".parse().unwrap()));
        assert_eq!(verified.terms().unwrap().server_file("x86_64-linux").unwrap().bytes, 9);
    }
}

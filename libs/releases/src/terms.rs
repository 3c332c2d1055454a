//! The parts of a manifest that the ledger needs.

use bursar_domain::{
    Hash, Level, Name, Timestamp,
    hash::hex,
    release::{File, Terms},
};

use crate::{Manifest, ManifestError};

const HOUR_MS: u64 = 60 * 60 * 1_000;

impl Manifest {
    /// The parts that the rules of the cluster depend on.
    pub fn terms(&self) -> Result<Terms, ManifestError> {
        let invalid = |detail: String| ManifestError::Invalid(detail);
        let name = |field: &'static str, text: &str| {
            Name::parse(field, text).map_err(|rejection| invalid(format!("{field} “{text}”: {rejection}")))
        };
        let level = u16::try_from(self.level).map_err(|_| invalid(format!("level must be at most {}", u16::MAX)))?;
        let files = self.files.iter().map(|file| {
            Ok(File {
                component: name("component", &file.component)?,
                platform: name("platform", &file.platform)?,
                name: name("file", &file.name)?,
                bytes: file.size,
                sha256: Hash(hex::decode(&file.sha256).map_err(|error| invalid(format!("file “{}”: {error}", file.name)))?),
            })
        });
        Ok(Terms {
            minimum_version: self.minimum_version.clone(),
            level: Level(level),
            waiting_ms: u64::from(self.waiting_hours) * HOUR_MS,
            expires_at: self.expires.map(|last_day| Timestamp(last_day.end_unix_ms())),
            migrations: self.migrations.iter().map(|migration| name("migration", migration)).collect::<Result<_, _>>()?,
            files: files.collect::<Result<_, ManifestError>>()?,
        })
    }
}

//! The settings of upgrades: the table `[upgrades]` in the settings file of each machine.

use std::{error::Error, path::Path, time::Duration};

use bursar_net::{Files, SettingsError, read_partial_settings};
use serde::{Deserialize, Deserializer, de};

/// The longest probation period in seconds. The process that supervises a new version waits for five minutes by default.
const PROBATION_SECONDS_MAX: u64 = 240;

/// The settings of upgrades.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct UpgradeSettings {
    /// How long a new version must work without interruption before it is permanent.
    #[serde(rename = "probation_seconds", deserialize_with = "probation")]
    pub probation: Duration,
}

/// The part of the settings file with these settings.
#[derive(Deserialize)]
struct SettingsFile {
    #[serde(default)]
    upgrades: UpgradeSettings,
}

impl Default for UpgradeSettings {
    fn default() -> Self {
        Self { probation: Duration::from_secs(30) }
    }
}

impl UpgradeSettings {
    /// The table in the settings file.
    pub const TABLE: &'static str = "upgrades";

    /// Reads the settings of the machine with this data directory.
    pub fn read<F: Error + 'static>(files: &dyn Files, directory: &Path) -> Result<Self, SettingsError<F>> {
        read_partial_settings(files, directory).map(|file: SettingsFile| file.upgrades)
    }
}

fn probation<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Duration, D::Error> {
    match u64::deserialize(deserializer)? {
        seconds @ 0..=PROBATION_SECONDS_MAX => Ok(Duration::from_secs(seconds)),
        seconds => Err(de::Error::custom(format_args!("{seconds} is too long: use at most {PROBATION_SECONDS_MAX}"))),
    }
}

#[cfg(test)]
mod tests {
    use std::fmt;

    use bursar_net::{DiskFiles, SETTINGS_FILE};

    use super::*;

    fn read(contents: &str) -> Result<Duration, String> {
        let folder = tempfile::tempdir().unwrap();
        std::fs::write(folder.path().join(SETTINGS_FILE), contents).unwrap();
        let read = UpgradeSettings::read::<fmt::Error>(&DiskFiles, folder.path());
        read.map(|settings| settings.probation).map_err(|error| error.to_string())
    }

    #[test]
    fn probation_period_has_a_default_and_a_limit() {
        assert_eq!(read("name = \"store-7\"\n"), Ok(Duration::from_secs(30)));
        assert_eq!(read("[upgrades]\n"), Ok(Duration::from_secs(30)));
        assert_eq!(read("[upgrades]\nprobation_seconds = 240\n"), Ok(Duration::from_secs(240)));
        for (invalid, reason) in [
            ("[upgrades]\nprobation_seconds = 241\n", "line 2, column 21: 241 is too long: use at most 240"),
            ("[upgrades]\nprobation = 5\n", "line 2, column 1: unknown field `probation`"),
        ] {
            let refused = read(invalid).unwrap_err();
            assert!(refused.contains(reason), "{refused}");
        }
    }
}

//! The manifest of a release, and its rules.

use std::{collections::BTreeSet, time::SystemTime};

use bursar_domain::{
    Level, migration,
    release::{ALL_OPERATING_SYSTEMS, MANIFEST_BYTES_MAX, SERVER_COMPONENT, matching_platform},
};
use serde::{Deserialize, Serialize};

use crate::{Day, ReleaseFile, Version, VersionPattern};

/// The format that this version reads and writes.
const FORMAT: u32 = 1;
const COMPONENTS_MAX: usize = 32;
const PLATFORMS_MAX: usize = 32;
const VERSIONS_MAX: usize = 64;
const FILES_MAX: usize = 256;
const MIGRATIONS_MAX: usize = 64;
const NAME_CHARACTERS_MAX: usize = 128;
const NOTES_CHARACTERS_MAX: usize = 65_536;
/// Thirty days.
const WAITING_HOURS_MAX: u32 = 720;

/// The architectures of Linux machines, as they report them.
const ARCHITECTURES: [&str; 8] = ["x86_64", "aarch64", "x86", "arm", "riscv64", "powerpc64", "s390x", "loongarch64"];

/// The description of a release.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Manifest {
    /// The version of this format.
    pub format: u32,
    pub version: Version,
    pub date: Day,
    #[serde(default)]
    pub notes: String,
    /// The lowest version that can be upgraded to this release.
    pub minimum_version: Version,
    /// The feature level that the release supports.
    pub level: u32,
    /// How long to wait after this upgrade before the next one, so that migrations can finish.
    #[serde(default = "default_waiting_hours")]
    pub waiting_hours: u32,
    /// The last day on which the release may be installed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expires: Option<Day>,
    /// The names of the migrations that follow the upgrade.
    #[serde(default)]
    pub migrations: Vec<String>,
    pub components: Vec<Component>,
    pub files: Vec<ReleaseFile>,
}

/// A component, for instance the server or the backup app.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Component {
    pub name: String,
    pub platforms: Vec<Platform>,
}

/// The versions of a component that work with the release on one platform.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Platform {
    /// The name of the platform, or [`ALL_OPERATING_SYSTEMS`].
    pub name: String,
    /// The versions that come with the release.
    #[serde(default)]
    pub bundled: Vec<Version>,
    /// Other versions that work with the release.
    #[serde(default)]
    pub compatible: Vec<VersionPattern>,
    /// Whether the release upgrades the component on this platform.
    pub upgraded: bool,
}

/// Why bytes are not a manifest.
#[derive(Debug, thiserror::Error)]
pub enum ManifestError {
    #[error("it is larger than {MANIFEST_BYTES_MAX} bytes")]
    TooLarge,
    #[error("it starts with a byte-order mark: save it as UTF-8 without one")]
    ByteOrderMark,
    #[error("it has format {0}, but this version of bursar reads only format {FORMAT}")]
    OtherFormat(u32),
    #[error(transparent)]
    Json(#[from] serde_json::Error),
    #[error("{0}")]
    Invalid(String),
}

const fn default_waiting_hours() -> u32 {
    24
}

impl Manifest {
    /// Parses a complete manifest.
    pub fn parse(json: &[u8]) -> Result<Self, ManifestError> {
        let manifest = Self::parse_template(json)?;
        manifest.files.iter().try_for_each(ReleaseFile::check_measured).map_err(ManifestError::Invalid)?;
        Ok(manifest)
    }

    /// Parses a manifest whose files may lack size and hashes.
    pub fn parse_template(json: &[u8]) -> Result<Self, ManifestError> {
        /// The only field that all formats have.
        #[derive(Deserialize)]
        struct Format {
            format: u32,
        }

        if json.len() > MANIFEST_BYTES_MAX {
            return Err(ManifestError::TooLarge);
        }
        if json.starts_with(b"\xef\xbb\xbf") {
            return Err(ManifestError::ByteOrderMark);
        }
        let Format { format } = serde_json::from_slice(json)?;
        if format != FORMAT {
            return Err(ManifestError::OtherFormat(format));
        }
        let manifest: Self = serde_json::from_slice(json)?;
        manifest.check().map_err(ManifestError::Invalid)?;
        Ok(manifest)
    }

    /// The manifest as JSON, after checking that it is complete.
    pub fn to_json(&self) -> Result<String, ManifestError> {
        let json = serde_json::to_string_pretty(self)? + "\n";
        Self::parse(json.as_bytes())?;
        Ok(json)
    }

    /// Checks for names that are valid in the format, but would have no effect. Releases that were added before may have them.
    pub fn check_effective(&self) -> Result<(), ManifestError> {
        let level = Level(self.level.try_into().unwrap_or(u16::MAX));
        // Only its own program knows the migrations of a higher level.
        if let Some(name) = self.migrations.iter().find(|name| level <= Level::SUPPORTED && !migration::exists_at(name, level)) {
            let known: Vec<_> = migration::ALL.iter().map(|known| format!("{} (from {})", known.name, known.level)).collect();
            return Err(ManifestError::Invalid(format!("migration “{name}” does not exist: use {}", known.join(", "))));
        }
        let fits_a_machine =
            |name: &str| ARCHITECTURES.iter().any(|machine| matching_platform(&format!("{machine}-linux"), [name]).is_some());
        let of_servers = self.files.iter().filter(|file| file.component.eq_ignore_ascii_case(SERVER_COMPONENT));
        match of_servers.map(|file| &file.platform).find(|name| name.to_lowercase().contains("linux") && !fits_a_machine(name)) {
            Some(name) => Err(ManifestError::Invalid(format!(
                "no machine has the platform “{name}”: use x86_64-linux for amd64, aarch64-linux for arm64, or linux for all"
            ))),
            None => Ok(()),
        }
    }

    pub fn is_newer_than(&self, current: &Version) -> bool {
        self.version > *current
    }

    /// Whether an installation of this version can be upgraded to the release in one step.
    pub fn can_upgrade_from(&self, current: &Version) -> bool {
        self.is_newer_than(current) && *current >= self.minimum_version
    }

    pub fn is_expired(&self, now: SystemTime) -> bool {
        self.expires.is_some_and(|last_day| last_day.has_passed(now))
    }

    /// The component with this name, ignoring case.
    pub fn component(&self, name: &str) -> Option<&Component> {
        self.components.iter().find(|known| known.name.eq_ignore_ascii_case(name))
    }

    /// The file that upgrades an installed component on a machine with this platform, and the version that it installs. `None` if
    /// the component needs no upgrade, or if the release has none for it.
    pub fn upgrade_of(&self, component: &str, installed: &Version, platform: &str) -> Option<(&Version, &ReleaseFile)> {
        let component = self.component(component)?;
        let supported = component.platform(platform).filter(|known| known.upgraded)?;
        let version = supported.bundled.iter().max().filter(|version| *version > installed)?;
        let files = || self.files.iter().filter(|file| file.component == component.name);
        let name = matching_platform(platform, files().map(|file| file.platform.as_str()))?;
        Some((version, files().find(|file| file.platform == name)?))
    }

    fn check(&self) -> Result<(), String> {
        let Self { version, minimum_version, .. } = self;
        if minimum_version >= version {
            return Err(format!("minimum_version {minimum_version} must be lower than version {version}"));
        }
        if self.level == 0 {
            return Err("level must be at least 1".to_owned());
        }
        if self.waiting_hours > WAITING_HOURS_MAX {
            return Err(format!("waiting_hours must be at most {WAITING_HOURS_MAX}"));
        }
        if let Some(expires) = self.expires.filter(|expires| *expires < self.date) {
            return Err(format!("expires {expires} is before date {}", self.date));
        }
        if self.notes.chars().count() > NOTES_CHARACTERS_MAX {
            return Err(format!("notes must have at most {NOTES_CHARACTERS_MAX} characters"));
        }
        if self.notes.chars().any(|character| character.is_control() && !matches!(character, '\n' | '\t')) {
            return Err("notes must not contain control characters other than line breaks (\\n) and tabs".to_owned());
        }
        check_names("migration", MIGRATIONS_MAX, &self.migrations)?;
        check_names("component", COMPONENTS_MAX, self.components.iter().map(|component| &component.name))?;
        for component in &self.components {
            component.check().map_err(|fault| format!("component “{}”: {fault}", component.name))?;
        }
        self.check_files()
    }

    fn check_files(&self) -> Result<(), String> {
        check_names("file", FILES_MAX, self.files.iter().map(|file| &file.name))?;
        let mut targets = BTreeSet::new();
        for ReleaseFile { component, platform, name, .. } in &self.files {
            if !is_file_name(name) {
                return Err(format!(
                    "file “{name}”: the name must start with a letter or digit, and contain only letters, digits and . _ - +, \
                     without a path"
                ));
            }
            check_name("platform", platform)?;
            let Some(known) = self.components.iter().find(|known| known.name == *component) else {
                return Err(format!("file “{name}” is for component “{component}”, which is not listed"));
            };
            if !known.platforms.iter().any(|known| known.name == *platform || known.name == ALL_OPERATING_SYSTEMS) {
                return Err(format!("file “{name}” is for platform “{platform}”, which component “{component}” does not list"));
            }
            if !targets.insert((component, platform.to_lowercase())) {
                return Err(format!("there is more than one file for component “{component}” on platform “{platform}”"));
            }
        }
        Ok(())
    }
}

impl Component {
    fn check(&self) -> Result<(), String> {
        if self.platforms.is_empty() {
            return Err("it has no platforms".to_owned());
        }
        check_names("platform", PLATFORMS_MAX, self.platforms.iter().map(|platform| &platform.name))?;
        if self.platforms.len() > 1 && self.platforms.iter().any(|platform| platform.name == ALL_OPERATING_SYSTEMS) {
            return Err(format!("“{ALL_OPERATING_SYSTEMS}” must be the only platform"));
        }
        for platform in &self.platforms {
            let bundled = platform.bundled.iter().map(ToString::to_string);
            let versions: Vec<String> = bundled.chain(platform.compatible.iter().map(ToString::to_string)).collect();
            if versions.is_empty() {
                return Err(format!("platform “{}” has no versions", platform.name));
            }
            check_names("version", VERSIONS_MAX, &versions).map_err(|fault| format!("platform “{}”: {fault}", platform.name))?;
        }
        Ok(())
    }

    /// The entry that fits a machine with this platform best.
    fn platform(&self, machine: &str) -> Option<&Platform> {
        let name = matching_platform(machine, self.platforms.iter().map(|known| known.name.as_str()))?;
        self.platforms.iter().find(|known| known.name == name)
    }

    /// Whether this version of the component works with the release.
    pub fn is_compatible(&self, platform: &str, version: &Version) -> bool {
        self.platform(platform).is_some_and(|listed| {
            listed.bundled.contains(version) || listed.compatible.iter().any(|pattern| pattern.matches(version))
        })
    }
}

impl Platform {
    /// All versions that work with the release, the highest first. Bundled ones have a star.
    pub fn starred_versions(&self) -> Vec<String> {
        let bundled = self.bundled.iter().map(|version| (VersionPattern::from(version.clone()), "*"));
        let compatible = self.compatible.iter().map(|pattern| (pattern.clone(), ""));
        let mut versions: Vec<_> = bundled.chain(compatible).collect();
        versions.sort();
        versions.into_iter().rev().map(|(pattern, star)| format!("{pattern}{star}")).collect()
    }
}

/// Checks the names in a list. They must be unique, ignoring case.
fn check_names<N: AsRef<str>>(kind: &str, count_max: usize, names: impl IntoIterator<Item = N>) -> Result<(), String> {
    let mut known = BTreeSet::new();
    for name in names {
        let name = name.as_ref();
        if known.len() == count_max {
            return Err(format!("there are more than {count_max} {kind}s"));
        }
        check_name(kind, name)?;
        if !known.insert(name.to_lowercase()) {
            return Err(format!("{kind} “{name}” is listed twice"));
        }
    }
    Ok(())
}

fn check_name(kind: &str, name: &str) -> Result<(), String> {
    let has_valid_length = (1..=NAME_CHARACTERS_MAX).contains(&name.chars().count());
    if has_valid_length && !name.chars().any(char::is_control) && name.trim() == name {
        return Ok(());
    }
    Err(format!(
        "{kind} “{name}”: the name must have 1 to {NAME_CHARACTERS_MAX} characters, without control characters or surrounding \
         white space"
    ))
}

/// Whether the name can be used as a file name and in a URL as it is.
fn is_file_name(name: &str) -> bool {
    let is_allowed = |character: char| character.is_ascii_alphanumeric() || matches!(character, '.' | '_' | '-' | '+');
    name.starts_with(|first: char| first.is_ascii_alphanumeric()) && name.chars().all(is_allowed)
}

/// Whether the text is the lower-case hexadecimal form of this number of bytes.
pub(crate) fn is_hex(text: &str, bytes: usize) -> bool {
    text.len() == 2 * bytes && text.bytes().all(|digit| matches!(digit, b'0'..=b'9' | b'a'..=b'f'))
}

//! A release: a version of Bursar that can be installed, with its signed manifest.
//!
//! The node that receives a manifest verifies its signature with a [`crate::release_key::ReleaseKey`], and extracts the
//! [`Terms`] that the rules depend on. Machines that install the release verify the stored manifest again. The files of the
//! release are not part of the ledger.

mod platform;

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::{
    access::{Place, Required},
    actor::Actor,
    authority_node::Intent,
    decision::{Outcome, Reply},
    draft::Draft,
    encoding::{Encoded, Kind},
    hash::Hash,
    level::Level,
    noun::{Noun, NounCommand, NounEvent, event_kinds},
    nouns::{ObjectRef, ReleaseId, ReleaseKeyId},
    permission::Permission,
    rejection::{Blocker, FieldFault, Rejection},
    state::{Stamp, State, advance_past},
    table::Row,
    text::{Name, Text, escape_control},
    time::Timestamp,
    upgrade,
    version::Version,
    wording,
};

pub use platform::{ALL_OPERATING_SYSTEMS, matching_platform};

/// The maximum size of a manifest in bytes.
pub const MANIFEST_BYTES_MAX: usize = 256 * 1024;
/// The maximum size of a signature in bytes.
pub const SIGNATURE_BYTES_MAX: usize = 4 * 1024;
/// The maximum number of files and of migrations.
pub const FILES_MAX: u32 = 256;
/// Disk space that the files and programs of releases leave free, because the disk may also have the ledger, which needs space to
/// continue.
pub const RESERVED_BYTES: u64 = 1_000_000_000;

/// A version that can be installed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Release {
    pub id: ReleaseId,
    /// Unique. The version of a withdrawn release is not used again.
    pub version: Version,
    /// The signed bytes, which are JSON.
    pub manifest: String,
    /// The contents of the signature file.
    pub signature: String,
    /// The key that verified the signature.
    pub key: ReleaseKeyId,
    pub terms: Terms,
    /// Why it must no longer be installed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub withdrawn: Option<Text>,
    /// The time and actor of the creation.
    pub created: Stamp,
    /// The time and actor of the last change.
    pub changed: Stamp,
}

/// The parts of a manifest that the rules depend on.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Terms {
    /// The lowest version that can be upgraded to the release.
    pub minimum_version: Version,
    /// The feature level that the release supports.
    pub level: Level,
    /// The time to wait after this upgrade before the next one.
    pub waiting_ms: u64,
    /// The release must not be installed from this time on, in ledger time.
    pub expires_at: Option<Timestamp>,
    /// The migrations that follow the upgrade.
    pub migrations: Vec<Name>,
    pub files: Vec<File>,
}

/// A file that installs a component on a platform.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct File {
    pub component: Name,
    pub platform: Name,
    pub name: Name,
    pub bytes: u64,
    /// The SHA-256 of the contents.
    pub sha256: Hash,
}

/// The component that authority nodes and storage servers run.
pub const SERVER_COMPONENT: &str = "server";

impl File {
    fn is_server(&self) -> bool {
        self.component.as_str().eq_ignore_ascii_case(SERVER_COMPONENT)
    }
}

impl Terms {
    /// Whether there is a file for devices.
    pub fn has_apps(&self) -> bool {
        !self.files.iter().all(File::is_server)
    }

    /// The file that installs the server on a machine with this platform: see [`matching_platform`].
    pub fn server_file(&self, platform: &str) -> Option<&File> {
        let files = || self.files.iter().filter(|file| file.is_server());
        let platform = matching_platform(platform, files().map(|file| file.platform.as_str()))?;
        files().find(|file| file.platform.as_str() == platform)
    }
}

impl Encoded for Release {
    const KIND: Kind = Kind::Release;
}

impl Row for Release {
    type Id = ReleaseId;
    type Key = Version;
    fn id(&self) -> ReleaseId {
        self.id
    }
    fn key(&self) -> Option<Version> {
        Some(self.version.clone())
    }
}

impl Noun for Release {
    fn display_name(&self) -> Option<String> {
        Some(self.version.to_string())
    }
}

impl Release {
    /// Whether the administrators allow its installation. It may have expired.
    pub const fn is_offered(&self) -> bool {
        self.withdrawn.is_none()
    }

    pub fn has_expired(&self, now: Timestamp) -> bool {
        self.terms.expires_at.is_some_and(|expires_at| expires_at <= now)
    }

    pub(crate) fn as_blocker(&self) -> Blocker {
        Blocker { object: self.id.into(), name: self.version.to_string() }
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
#[allow(clippy::large_enum_variant, reason = "commands are handled one at a time")]
pub enum Command {
    /// Add a release whose signature was verified.
    Add {
        version: Version,
        /// See [`Release::manifest`].
        manifest: String,
        /// See [`Release::signature`].
        signature: String,
        /// See [`Release::key`].
        key: ReleaseKeyId,
        terms: Terms,
    },
    /// Forbid its installation.
    Withdraw {
        release: ReleaseId,
        /// Not validated yet.
        reason: String,
    },
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
#[allow(clippy::large_enum_variant, reason = "events are handled one at a time")]
pub enum Event {
    Added {
        release: ReleaseId,
        version: Version,
        /// See [`Release::manifest`].
        manifest: String,
        /// See [`Release::signature`].
        signature: String,
        /// See [`Release::key`].
        key: ReleaseKeyId,
        terms: Terms,
    },
    Withdrawn {
        release: ReleaseId,
        reason: Text,
    },
    /// An upgrade to it was not started, because the waiting period lasts until this time.
    UpgradeRefused {
        release: ReleaseId,
        until: Timestamp,
    },
}

pub(crate) fn decide(draft: &mut Draft<'_>, command: &Command) -> Outcome {
    match command {
        Command::Add { version, manifest, signature, key, terms } => {
            check_new(draft, version, manifest, signature, *key, terms)?;
            let release = ReleaseId(draft.state().next().release);
            let (version, terms) = (version.clone(), terms.clone());
            let (manifest, signature) = (manifest.clone(), signature.clone());
            draft.emit(Event::Added { release, version, manifest, signature, key: *key, terms }.into());
            Ok(Reply::created(release))
        }
        Command::Withdraw { release, reason } => {
            let state = draft.state();
            let reason = Text::parse_at(state.level(), "reason", reason, None)?;
            if reason.as_str().is_empty() {
                return Err(Rejection::InvalidField { field: "reason".into(), fault: FieldFault::Empty });
            }
            if existing(state, *release)?.withdrawn.is_some() {
                return Ok(Reply::unchanged(*release));
            }
            // While the machines return to the former version, nothing installs the release any more.
            let installs =
                |upgrade: &&upgrade::Upgrade| upgrade.release == *release && upgrade.phase != upgrade::Phase::Reverting;
            if let Some(upgrade) = upgrade::current(state).filter(installs) {
                let blockers = [upgrade.as_blocker()].into_iter().collect();
                return Err(Rejection::InUse { object: (*release).into(), blockers });
            }
            draft.emit(Event::Withdrawn { release: *release, reason }.into());
            Ok(Reply::changed(*release))
        }
    }
}

fn check_new(
    draft: &mut Draft<'_>,
    version: &Version,
    manifest: &str,
    signature: &str,
    key: ReleaseKeyId,
    terms: &Terms,
) -> Result<(), Rejection> {
    let now = draft.now();
    let state = draft.state();
    let invalid = |field: &str, fault| Rejection::InvalidField { field: field.into(), fault };
    for (field, bytes, bytes_max) in
        [("manifest", manifest.len(), MANIFEST_BYTES_MAX), ("signature", signature.len(), SIGNATURE_BYTES_MAX)]
    {
        if bytes > bytes_max {
            return Err(invalid(field, FieldFault::TooLong { characters_max: bytes_max as u32 }));
        }
    }
    if terms.files.len().max(terms.migrations.len()) > FILES_MAX as usize {
        return Err(invalid("manifest", FieldFault::TooMany { entries_max: FILES_MAX }));
    }
    if state.release_keys().get(key).is_none() {
        return Err(invalid("signature", FieldFault::Unknown { object: key.into() }));
    }
    if let Some(known) = state.releases().find(version) {
        return Err(Rejection::NameTaken { name: version.to_string(), holder: known.id.into() });
    }
    if let Some(at) = terms.expires_at.filter(|at| *at <= now) {
        return Err(Rejection::ReleaseExpired { version: version.clone(), at });
    }
    // An old manifest has a valid signature, too, and may describe a version with known faults.
    match newest_authority_version(state) {
        Some(current) if *version < current => Err(Rejection::ReleaseOutdated { version: version.clone(), current }),
        _ => Ok(()),
    }
}

/// The highest version that a voting authority node runs.
fn newest_authority_version(state: &State) -> Option<Version> {
    let voting = state.authority_nodes().iter().filter(|node| node.intent == Intent::Voting);
    voting.filter_map(|node| Version::of_program(node.version.as_str())).max()
}

/// The release, or an error if it does not exist.
pub(crate) fn existing(state: &State, release: ReleaseId) -> Result<&Release, Rejection> {
    state.releases().get(release).map(|found| &**found).ok_or(Rejection::NotFound { object: release.into() })
}

pub(crate) fn evolve(state: &mut State, event: &Event, stamp: Stamp) {
    let releases = &mut state.tables.releases;
    match event {
        Event::Added { release, version, manifest, signature, key, terms } => {
            advance_past(&mut state.header.next.release, release.0);
            releases.put(Release {
                id: *release,
                version: version.clone(),
                manifest: manifest.clone(),
                signature: signature.clone(),
                key: *key,
                terms: terms.clone(),
                withdrawn: None,
                created: stamp,
                changed: stamp,
            });
        }
        Event::UpgradeRefused { .. } => {}
        Event::Withdrawn { release, reason } => releases.change(*release, |release| {
            release.withdrawn = Some(reason.clone());
            release.changed = stamp;
        }),
    }
}

impl NounCommand for Command {
    fn subject(&self) -> Option<ObjectRef> {
        match self {
            Self::Add { .. } => None,
            Self::Withdraw { release, .. } => Some((*release).into()),
        }
    }

    fn required(&self, _: &State, _: Actor) -> Required {
        let permission = match self {
            Self::Add { .. } => Permission::ReleaseAdd,
            Self::Withdraw { .. } => Permission::ReleaseWithdraw,
        };
        Required::permission(permission, Place::FLEET)
    }

    fn level(&self) -> Level {
        Level::THIRD
    }

    fn deadline_mut(&mut self) -> Option<&mut Timestamp> {
        match self {
            Self::Add { terms, .. } => terms.expires_at.as_mut(),
            Self::Withdraw { .. } => None,
        }
    }
}

impl NounEvent for Event {
    event_kinds! {
        Added => "release.added",
        Withdrawn => "release.withdrawn",
        UpgradeRefused => "release.upgrade_refused",
    }

    fn subject(&self) -> ObjectRef {
        match self {
            Self::Added { release, .. } | Self::Withdrawn { release, .. } | Self::UpgradeRefused { release, .. } => {
                (*release).into()
            }
        }
    }
}

impl fmt::Display for Command {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Add { version, .. } => write!(f, "add release {version}"),
            Self::Withdraw { release, .. } => write!(f, "withdraw {release}"),
        }
    }
}

impl fmt::Display for Event {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Added { release, version, key, .. } => {
                write!(
                    f,
                    "{release} added{}, signed with {key}",
                    wording::unless_named(*release, format_args!(": version {version}"))
                )
            }
            Self::UpgradeRefused { release, until } => {
                write!(f, "upgrade to {release} refused: the waiting period lasts until {until}")
            }
            Self::Withdrawn { release, reason } => write!(f, "{release} withdrawn: {}", escape_control(reason.as_str())),
        }
    }
}

//! Releases: versions that can be installed, with their signed manifests and their files.

use bursar_domain::{Command, ReleaseId, State, hash::hex, release};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::{
    objects::{Stamp, etag},
    times::rfc3339,
};

/// A version that can be installed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Release {
    /// ID of the release.
    pub id: u64,
    /// Version, unique among the releases.
    pub version: String,
    /// The lowest version that can be upgraded to the release.
    pub minimum_version: String,
    /// The feature level that the release supports.
    pub level: u16,
    /// How long to wait after this upgrade before the next one, in hours.
    pub waiting_hours: u64,
    /// When the release expires. It cannot be installed from then on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub expires_at: Option<String>,
    /// Names of the migrations that follow the upgrade.
    pub migrations: Vec<String>,
    /// The files of the release.
    pub files: Vec<ReleaseFile>,
    /// Name of the release key that verified the signature, or its ID if it was removed.
    pub key: String,
    /// Why the release was withdrawn. It cannot be installed any more.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub withdrawn: Option<String>,
    /// When and by whom the release was added.
    pub created: Stamp,
    /// When and by whom the release was last changed.
    pub changed: Stamp,
    /// Entity tag. Send it as `If-Match: "<etag>"` to change the release only if it has not changed since.
    pub etag: String,
}

/// A file of a release.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ReleaseFile {
    /// Name of the file.
    pub name: String,
    /// The component that the file installs.
    pub component: String,
    /// The platform that the file is for.
    pub platform: String,
    /// Size in bytes.
    pub bytes: u64,
    /// SHA-256 of the contents, in hexadecimal digits.
    pub sha256: String,
}

impl Release {
    pub fn of(state: &State, release: &release::Release) -> Self {
        let terms = &release.terms;
        let key = state.release_keys().get(release.key);
        Self {
            id: release.id.0,
            version: release.version.to_string(),
            minimum_version: terms.minimum_version.to_string(),
            level: terms.level.0,
            waiting_hours: terms.waiting_ms / 3_600_000,
            expires_at: terms.expires_at.map(rfc3339),
            migrations: terms.migrations.iter().map(ToString::to_string).collect(),
            files: terms.files.iter().map(ReleaseFile::from).collect(),
            key: key.map_or_else(|| release.key.0.to_string(), |key| key.name.to_string()),
            withdrawn: release.withdrawn.as_ref().map(ToString::to_string),
            created: Stamp::of(state, release.created),
            changed: Stamp::of(state, release.changed),
            etag: etag(state, release.changed),
        }
    }
}

impl From<&release::File> for ReleaseFile {
    fn from(file: &release::File) -> Self {
        Self {
            name: file.name.to_string(),
            component: file.component.to_string(),
            platform: file.platform.to_string(),
            bytes: file.bytes,
            sha256: hex::encode(&file.sha256.0),
        }
    }
}

/// A signed manifest, as its publisher has written it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct SignedManifest {
    /// The manifest: the exact text of the file, which the signature covers.
    pub manifest: String,
    /// The contents of the signature file, in the format of minisign.
    pub signature: String,
}

/// Why a release is withdrawn.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct WithdrawRelease {
    /// The reason, 1 to 4,096 characters.
    pub reason: String,
}

impl WithdrawRelease {
    pub fn command(self, release: ReleaseId) -> Command {
        release::Command::Withdraw { release, reason: self.reason }.into()
    }
}

/// How much of a file the responding node has.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct StoredFile {
    /// Name of the file.
    pub name: String,
    /// Size of the complete file in bytes.
    pub bytes: u64,
    /// The bytes that the node has, from the start of the file. An interrupted upload continues there.
    pub stored_bytes: u64,
}

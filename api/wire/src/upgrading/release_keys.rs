//! Release keys: public keys that verify the signatures of releases.

use bursar_domain::{Command, ReleaseKeyId, State, release_key};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::objects::{Stamp, etag};

/// A public key that verifies the signatures of releases.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ReleaseKey {
    /// ID of the key.
    pub id: u64,
    /// Name of the key, unique among the keys.
    pub name: String,
    /// The key in the format of minisign: 56 characters that start with RW.
    pub public_key: String,
    /// When and by whom the key was added.
    pub created: Stamp,
    /// When and by whom the key was last changed.
    pub changed: Stamp,
    /// Entity tag. Send it as `If-Match: "<etag>"` to change the key only if it has not changed since.
    pub etag: String,
}

impl ReleaseKey {
    pub fn of(state: &State, key: &release_key::ReleaseKey) -> Self {
        Self {
            id: key.id.0,
            name: key.name.to_string(),
            public_key: key.public_key.clone(),
            created: Stamp::of(state, key.created),
            changed: Stamp::of(state, key.changed),
            etag: etag(state, key.changed),
        }
    }
}

/// A key to trust.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct AddReleaseKey {
    /// Name of the key: 1 to 128 characters, without invisible characters or surrounding spaces. Must be unique among the keys,
    /// ignoring case.
    pub name: String,
    /// The key in the format of minisign.
    pub public_key: String,
}

impl AddReleaseKey {
    pub fn command(self) -> Command {
        let Self { name, public_key } = self;
        release_key::Command::Add { name, public_key }.into()
    }
}

pub fn remove(release_key: ReleaseKeyId) -> Command {
    release_key::Command::Remove { release_key }.into()
}

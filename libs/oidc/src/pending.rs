//! A sign-in between its start and its end. The client keeps it, sealed with the cluster key, so no node has to remember it.

use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD};
use bursar_domain::{IdentityProviderId, identity_provider::Authorization};
use bursar_net::{ClusterKey, Entropy};
use serde::{Deserialize, Serialize};

const SEALED_PENDING: &str = "pending sign-in 1";

#[derive(Serialize, Deserialize)]
pub struct Pending {
    pub provider: IdentityProviderId,
    pub authorization: Authorization,
    /// A test shows the claims, and starts no session.
    pub is_test: bool,
    pub(crate) flow: Flow,
}

#[derive(Serialize, Deserialize)]
pub(crate) enum Flow {
    Code {
        state: String,
        nonce: String,
        verifier: String,
        redirect_uri: String,
    },
    /// It has a `verifier` if the provider requires PKCE.
    Device {
        device_code: String,
        verifier: Option<String>,
    },
}

impl Pending {
    /// The text for the client, in characters that URLs and cookies allow.
    pub fn seal(&self, key: &ClusterKey, entropy: &dyn Entropy) -> String {
        URL_SAFE_NO_PAD.encode(key.seal(SEALED_PENDING, &serde_json::to_vec(self).expect("texts and numbers"), entropy))
    }

    /// `None` unless a node of this cluster has sealed it.
    pub fn open(key: &ClusterKey, text: &str) -> Option<Self> {
        serde_json::from_slice(&key.open(SEALED_PENDING, &URL_SAFE_NO_PAD.decode(text).ok()?).ok()?).ok()
    }
}

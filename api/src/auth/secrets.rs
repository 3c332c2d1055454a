//! Creates the secrets of tokens and invitations. Each secret is shown once, and only its hash is stored.

use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD};
use bursar_domain::RequestId;
use bursar_net::Entropy;
use bursar_wire::Secret;

const SECRET_BYTES: usize = 32;
const TOKEN_PREFIX: &str = "bursar_";

/// Generates a bearer token: 256 random bits, with a prefix that scanners for leaked secrets recognize.
pub fn mint_token(entropy: &dyn Entropy) -> Secret {
    Secret::new(format!("{TOKEN_PREFIX}{}", random(entropy)))
}

/// The secret of the first administrator's token. It is derived from the setup secret and the request id, so that a retry returns
/// the same secret.
pub fn claimed_token(setup_secret: &Secret, request: &RequestId) -> Secret {
    let key = blake3::derive_key("bursar 2026 first administrator's token", setup_secret.expose().as_bytes());
    let derived = blake3::keyed_hash(&key, request.as_str().as_bytes());
    Secret::new(format!("{TOKEN_PREFIX}{}", URL_SAFE_NO_PAD.encode(derived.as_bytes())))
}

/// Generates the secret of a join token: 256 random bits.
pub fn mint_invitation_secret(entropy: &dyn Entropy) -> Secret {
    Secret::new(random(entropy))
}

fn random(entropy: &dyn Entropy) -> String {
    URL_SAFE_NO_PAD.encode(entropy.array::<SECRET_BYTES>())
}

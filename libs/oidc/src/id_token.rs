//! The verification of ID tokens.
//!
//! The library refuses a token in which any standard claim has an unexpected type, such as an `address` that is a text. So it gets
//! a copy with only the claims that it checks, and keys that check the signature against the original.

use std::sync::Arc;

use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD};
use bursar_domain::identity_provider::{Cause, Refusal};
use chrono::DateTime;
use openidconnect::{
    ClaimsVerificationError as Error, ClientId, IdTokenVerifier, IssuerUrl, JsonWebKey, JsonWebKeyAlgorithm, JsonWebKeyId,
    JsonWebKeySet, Nonce, SignatureVerificationError,
    core::{
        CoreIdToken, CoreJsonWebKey, CoreJsonWebKeySet, CoreJsonWebKeyType, CoreJsonWebKeyUse,
        CoreJwsSigningAlgorithm as Algorithm,
    },
};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

/// How far the clock of a node may be ahead of the provider's.
const CLOCK_SKEW_MS: u64 = 60_000;

/// Only those with a public key. With the others, everybody who knows the client secret could sign.
const ALGORITHMS: [Algorithm; 9] = [
    Algorithm::RsaSsaPkcs1V15Sha256,
    Algorithm::RsaSsaPkcs1V15Sha384,
    Algorithm::RsaSsaPkcs1V15Sha512,
    Algorithm::RsaSsaPssSha256,
    Algorithm::RsaSsaPssSha384,
    Algorithm::RsaSsaPssSha512,
    Algorithm::EcdsaP256Sha256,
    Algorithm::EcdsaP384Sha384,
    Algorithm::EdDsa,
];

/// Returns the claims of a valid token. Only the flow for browsers has a `nonce`.
pub(crate) fn verify(
    token: &str,
    keys: CoreJsonWebKeySet,
    issuer: &str,
    client_id: &str,
    nonce: Option<&str>,
    now_unix_ms: u64,
) -> Result<Map<String, Value>, Refusal> {
    let malformed = |fault: &dyn std::fmt::Display| Cause::InvalidResponse.because(format!("the ID token is malformed: {fault}"));
    let parts: Vec<_> = token.splitn(4, '.').collect();
    let [header, payload, signature] = parts[..] else { return Err(malformed(&"it does not have three parts")) };
    let json = URL_SAFE_NO_PAD.decode(payload).map_err(|error| malformed(&error))?;
    let claims: Map<String, Value> = serde_json::from_slice(&json).map_err(|error| malformed(&error))?;
    // The library requires `iat`, and does not check it.
    let mut checked = Map::from_iter([("iat".to_owned(), Value::from(0))]);
    for name in ["iss", "sub", "aud", "exp"].into_iter().chain(nonce.map(|_| "nonce")) {
        checked.extend(claims.get(name).map(|value| (name.to_owned(), value.clone())));
    }
    let copy = format!("{header}.{}.{signature}", URL_SAFE_NO_PAD.encode(Value::Object(checked).to_string()));
    let parsed: CoreIdToken = copy.parse().map_err(|error| malformed(&error))?;
    let signed: Arc<str> = format!("{header}.{payload}").into();
    let keys = keys.keys().iter().map(|key| KeyOfOriginal { key: key.clone(), signed: Some(Arc::clone(&signed)) });
    let keys = JsonWebKeySet::new(keys.collect());
    let issuer = IssuerUrl::new(issuer.to_owned()).map_err(|error| Cause::WrongIssuer.because(error))?;
    let now = DateTime::from_timestamp_millis(now_unix_ms.saturating_sub(CLOCK_SKEW_MS).cast_signed()).unwrap_or_default();
    let verifier = IdTokenVerifier::new_public_client(ClientId::new(client_id.to_owned()), issuer, keys);
    let verifier = verifier.set_allowed_algs(ALGORITHMS).set_time_fn(move || now);
    let check_nonce = |found: Option<&Nonce>| match nonce {
        Some(nonce) if found.map(|found| found.secret().as_str()) != Some(nonce) => Err(String::new()),
        _ => Ok(()),
    };
    parsed.claims(&verifier, check_nonce).map_err(refusal)?;
    Ok(claims)
}

#[derive(Clone, Debug, Serialize, Deserialize)]
struct KeyOfOriginal {
    key: CoreJsonWebKey,
    /// The header and the payload of the original token. Without them, no signature is valid.
    #[serde(skip)]
    signed: Option<Arc<str>>,
}

impl JsonWebKey for KeyOfOriginal {
    type KeyUse = CoreJsonWebKeyUse;
    type SigningAlgorithm = Algorithm;

    fn verify_signature(&self, algorithm: &Algorithm, _copy: &[u8], signature: &[u8]) -> Result<(), SignatureVerificationError> {
        let signed = self.signed.as_ref().ok_or(SignatureVerificationError::NoMatchingKey)?;
        self.key.verify_signature(algorithm, signed.as_bytes(), signature)
    }

    fn key_id(&self) -> Option<&JsonWebKeyId> {
        self.key.key_id()
    }

    fn key_type(&self) -> &CoreJsonWebKeyType {
        self.key.key_type()
    }

    fn key_use(&self) -> Option<&CoreJsonWebKeyUse> {
        self.key.key_use()
    }

    fn signing_alg(&self) -> JsonWebKeyAlgorithm<&Algorithm> {
        self.key.signing_alg()
    }

    fn new_symmetric(key: Vec<u8>) -> Self {
        Self { key: CoreJsonWebKey::new_symmetric(key), signed: None }
    }

    fn hash_bytes(&self, bytes: &[u8], algorithm: &Algorithm) -> Result<Vec<u8>, String> {
        self.key.hash_bytes(bytes, algorithm)
    }
}

fn refusal(error: Error) -> Refusal {
    match error {
        Error::InvalidIssuer(detail) => Cause::WrongIssuer.because(detail),
        Error::InvalidAudience(detail) => Cause::WrongAudience.because(detail),
        Error::InvalidNonce(_) => Cause::WrongNonce.into(),
        Error::Expired(detail) => Cause::TokenExpired.because(detail),
        Error::SignatureVerification(SignatureVerificationError::NoSignature) => Cause::Unsigned.into(),
        Error::SignatureVerification(error) => Cause::WrongSignature.because(error),
        other => Cause::InvalidResponse.because(other),
    }
}

//! The connection string of a storage server: a single line with everything that the authority needs to find, authenticate and
//! add the server.
//!
//! ```text
//! bursar1.<base64url of MessagePack>.<base64url of a signature by the server's own key>
//! ```
//!
//! The number is the version of the format. The signature covers everything before it. The authority accepts a string because of
//! its contents: a proof that the server was created with the fleet's master license key, and a secret of 256 random bits, which
//! can be used once within 24 hours.

mod error;
#[cfg(test)]
mod tests;

use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD};
use bursar_domain::{ServerGuid, Timestamp, text::Name};
use bursar_net::{Address, Fingerprint, KeySignature, LicenseProof, NodeKey, PublicKey, frame, text::without_white_space};
use serde::{Deserialize, Serialize};

use crate::secret::Secret;

pub use error::ConnectionStringError;

/// The lifetime of a connection string, in milliseconds: 24 hours.
pub const LIFETIME_MS: u64 = 24 * 3_600 * 1_000;
/// How far the server's clock may be ahead of the authority's, in milliseconds: 5 minutes. Beyond that, the string is refused as
/// issued in the future.
pub const AHEAD_MS_MAX: u64 = 5 * 60 * 1_000;
/// The maximum length of a connection string, in bytes.
pub const TEXT_BYTES_MAX: usize = 4 * 1024;

const NAME: &str = "bursar";
const VERSION: u32 = 1;
/// The purpose that is part of the signed data.
const PURPOSE: &str = "bursar connection string";
/// 64 bytes in base64url without padding.
const SIGNATURE_CHARACTERS: usize = 86;
const WORD_BYTES_MAX: usize = 64;

/// The contents of a connection string.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ConnectionString {
    /// The identity of the server's data directory.
    pub guid: ServerGuid,
    /// The proposed name of the server, a valid [`Name`].
    pub name: String,
    /// The primary address of the control port, by default 4288.
    pub primary_address: Address,
    /// The secondary address, used if the primary one does not respond.
    pub secondary_address: Option<Address>,
    /// The port that is open for reachability probes only, at the same hosts, by default 4283.
    pub peer_port: u16,
    /// The port for archives, at the same hosts, by default 4286.
    pub transfer_port: u16,
    /// The processor and operating system, for example `x86_64-linux`.
    pub platform: String,
    /// The version of Bursar.
    pub version: String,
    /// The server's key. It signs the string, belongs to the self-signed certificate, and will be certified by the cluster.
    pub public_key: PublicKey,
    /// The SHA-256 fingerprint of the self-signed certificate, used until the cluster has certified the server.
    pub certificate: Fingerprint,
    /// Can be used once. The server and the ledger store only its hash.
    pub secret: Secret,
    /// The issue time, by the server's clock.
    pub issued_at: Timestamp,
    /// The expiry time, at most [`LIFETIME_MS`] after the issue time.
    pub expires_at: Timestamp,
    /// The proof of the master license key for the [`license_subject`] of this server.
    pub license: LicenseProof,
}

/// The data attested by the license proof: the server's identity and key.
pub fn license_subject(guid: ServerGuid, public_key: &PublicKey) -> Vec<u8> {
    [&guid.0, public_key.as_der()].concat()
}

impl ConnectionString {
    /// Encodes and signs the connection string. `key` must belong to `public_key`.
    pub fn encode(&self, key: &NodeKey) -> Secret {
        let payload = frame::encode(self).expect("a connection string serializes to MessagePack");
        let signed_text = format!("{NAME}{VERSION}.{}", URL_SAFE_NO_PAD.encode(payload));
        let signature = key.sign(PURPOSE, signed_text.as_bytes());
        Secret::new(format!("{signed_text}.{}", URL_SAFE_NO_PAD.encode(signature.0)))
    }

    /// Parses a connection string, ignoring white space. Verifies that it is complete, signed by the key that it contains, and
    /// has valid fields. Use [`check`](Self::check) to verify that it has not expired and belongs to this cluster.
    ///
    /// # Errors
    /// [`TooLong`](ConnectionStringError::TooLong), [`Foreign`](ConnectionStringError::Foreign),
    /// [`UnknownVersion`](ConnectionStringError::UnknownVersion), [`Truncated`](ConnectionStringError::Truncated),
    /// [`Tampered`](ConnectionStringError::Tampered), [`Malformed`](ConnectionStringError::Malformed).
    pub fn decode(text: &str) -> Result<Self, ConnectionStringError> {
        use ConnectionStringError::{Malformed, Tampered, TooLong, Truncated};
        let text = without_white_space(text);
        let text = text.as_str();
        if text.len() > TEXT_BYTES_MAX {
            return Err(TooLong { bytes: text.len() });
        }
        let (payload, signature) = after_version(text)?.split_once('.').ok_or(Truncated)?;
        if signature.len() < SIGNATURE_CHARACTERS {
            return Err(Truncated);
        }
        let signed_text = &text[..text.len() - signature.len() - 1];
        let signature = URL_SAFE_NO_PAD.decode(signature).ok().and_then(|bytes| bytes.try_into().ok()).ok_or(Tampered)?;
        let payload = URL_SAFE_NO_PAD.decode(payload).map_err(|_| Tampered)?;
        let decoded: Self = frame::decode(&payload).map_err(|_| Tampered)?;
        if !decoded.public_key.verifies(PURPOSE, signed_text.as_bytes(), &KeySignature(signature)) {
            return Err(Tampered);
        }
        // The signature only proves that the line is unchanged, not that the fields are valid.
        decoded.invalid_field().map_or(Ok(()), |detail| Err(Malformed { detail }))?;
        Ok(decoded)
    }

    /// Checks that the connection string is valid at `now`, in a cluster whose master license key has the public key
    /// `license_key`.
    ///
    /// # Errors
    /// [`ForeignLicense`](ConnectionStringError::ForeignLicense), [`Expired`](ConnectionStringError::Expired),
    /// [`Premature`](ConnectionStringError::Premature).
    pub fn check(&self, now: Timestamp, license_key: &[u8]) -> Result<(), ConnectionStringError> {
        use ConnectionStringError::{Expired, ForeignLicense, Premature};
        let (issued_at, expires_at) = (self.issued_at, self.expires_at);
        if self.license.public_key != license_key || !self.license.attests(&license_subject(self.guid, &self.public_key)) {
            return Err(ForeignLicense);
        }
        if now >= expires_at {
            return Err(Expired { expires_at, now });
        }
        // A string issued in the future would be valid for more than 24 hours.
        if issued_at > now.plus_ms(AHEAD_MS_MAX) {
            return Err(Premature { issued_at, now });
        }
        Ok(())
    }

    /// The first invalid field.
    fn invalid_field(&self) -> Option<&'static str> {
        let is_word = |text: &str| (1..=WORD_BYTES_MAX).contains(&text.len()) && text.bytes().all(|byte| byte.is_ascii_graphic());
        let ports = self.secondary_address.iter().chain([&self.primary_address]).map(Address::port);
        if Name::parse("name", &self.name).is_err() {
            Some("the name is invalid")
        } else if ports.chain([self.peer_port, self.transfer_port]).any(|port| port == 0) {
            Some("a port is 0")
        } else if !is_word(&self.platform) || !is_word(&self.version) {
            Some("the platform or version is invalid")
        } else if self.expires_at <= self.issued_at || self.expires_at.since_ms(self.issued_at) > LIFETIME_MS {
            Some("the lifetime is invalid")
        } else {
            None
        }
    }
}

/// The text after `bursar1.`
fn after_version(text: &str) -> Result<&str, ConnectionStringError> {
    let numbered = text.strip_prefix(NAME).ok_or(ConnectionStringError::Foreign)?;
    let digits = numbered.bytes().take_while(u8::is_ascii_digit).count();
    let (version, rest) = numbered.split_at(digits);
    let payload = match rest.strip_prefix('.') {
        Some(payload) if digits > 0 => payload,
        None if rest.is_empty() => return Err(ConnectionStringError::Truncated),
        _ => return Err(ConnectionStringError::Foreign),
    };
    // Compared as text, so that each version has only one spelling.
    if version == VERSION.to_string() {
        Ok(payload)
    } else {
        Err(ConnectionStringError::UnknownVersion { found: version.chars().take(8).collect() })
    }
}

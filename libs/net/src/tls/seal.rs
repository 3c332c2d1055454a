//! Encryption of stored secrets. A secret sealed with the cluster key can be written to logs, snapshots and backups.
//!
//! The envelope is one version byte, a 12-byte nonce, then ciphertext and tag of AES-256-GCM. The purpose of the secret is
//! authenticated with it, so one sealed secret cannot replace another.

use std::fmt;

use ring::{
    aead::{AES_256_GCM, Aad, LessSafeKey, NONCE_LEN, Nonce, UnboundKey},
    hkdf::{HKDF_SHA256, Salt},
};
use zeroize::Zeroizing;

use crate::Entropy;

/// The purpose for which the cluster key seals the certificate authority's private key.
pub const SEALED_CA_KEY: &str = "certificate authority key";

/// The only envelope version.
const ENVELOPE_VERSION: u8 = 1;

const KEY_BYTES: usize = 32;
const HEADER_BYTES: usize = 1 + NONCE_LEN;

/// Seals the cluster's secrets. Each authority node keeps the key in a separate file, apart from the sealed data.
#[derive(Clone)]
pub struct ClusterKey {
    bytes: Zeroizing<[u8; KEY_BYTES]>,
}

/// Why a secret could not be opened.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SealError {
    #[error("sealed secret is truncated")]
    TooShort,
    /// The envelope has a newer version.
    #[error("sealed secret has version {version}, this node supports {ENVELOPE_VERSION}: upgrade the node")]
    UnknownVersion { version: u8 },
    /// Wrong key, wrong purpose or changed bytes; these cannot be distinguished.
    #[error(
        "cannot open a sealed secret: it was sealed with another cluster key or \
         modified. Restore cluster.key from another authority node"
    )]
    Refused,
    /// The key has the wrong length.
    #[error("invalid cluster key: expected {KEY_BYTES} bytes, got {bytes}")]
    KeyLength { bytes: usize },
}

impl ClusterKey {
    pub fn generate(entropy: &dyn Entropy) -> Self {
        Self { bytes: Zeroizing::new(entropy.array()) }
    }

    /// Loads a stored or received key.
    pub fn from_bytes(bytes: &[u8]) -> Result<Self, SealError> {
        let bytes = bytes.try_into().map_err(|_| SealError::KeyLength { bytes: bytes.len() })?;
        Ok(Self { bytes: Zeroizing::new(bytes) })
    }

    /// The raw key, to store in a private file or send to a joining node.
    pub fn as_bytes(&self) -> &[u8; KEY_BYTES] {
        &self.bytes
    }

    pub fn seal(&self, purpose: &str, secret: &[u8], entropy: &dyn Entropy) -> Vec<u8> {
        let nonce = entropy.array::<NONCE_LEN>();
        let mut sealed = Vec::with_capacity(HEADER_BYTES + secret.len() + AES_256_GCM.tag_len());
        sealed.push(ENVELOPE_VERSION);
        sealed.extend_from_slice(&nonce);
        sealed.extend_from_slice(secret);
        let tag = self
            .cipher()
            .seal_in_place_separate_tag(Nonce::assume_unique_for_key(nonce), Aad::from(purpose), &mut sealed[HEADER_BYTES..])
            .expect("a secret is shorter than 64 GiB");
        sealed.extend_from_slice(tag.as_ref());
        sealed
    }

    /// Opens a secret sealed for `purpose`. The result is wiped from memory when it is dropped.
    pub fn open(&self, purpose: &str, sealed: &[u8]) -> Result<Zeroizing<Vec<u8>>, SealError> {
        let version = *sealed.first().ok_or(SealError::TooShort)?;
        if version != ENVELOPE_VERSION {
            return Err(SealError::UnknownVersion { version });
        }
        let (nonce, ciphertext) = sealed[1..].split_first_chunk::<NONCE_LEN>().ok_or(SealError::TooShort)?;
        let mut buffer = Zeroizing::new(ciphertext.to_vec());
        let secret_bytes = self
            .cipher()
            .open_in_place(Nonce::assume_unique_for_key(*nonce), Aad::from(purpose), buffer.as_mut_slice())
            .map_err(|_| SealError::Refused)?
            .len();
        buffer.truncate(secret_bytes);
        Ok(buffer)
    }

    /// Derives the key for another purpose, with HKDF-SHA256 (RFC 5869).
    pub fn derive(&self, purpose: &str) -> Zeroizing<[u8; KEY_BYTES]> {
        let mut derived = Zeroizing::new([0; KEY_BYTES]);
        Salt::new(HKDF_SHA256, &[])
            .extract(self.bytes.as_slice())
            .expand(&[purpose.as_bytes()], HKDF_SHA256)
            .and_then(|output| output.fill(derived.as_mut_slice()))
            .expect("the derived key is as long as the digest");
        derived
    }

    fn cipher(&self) -> LessSafeKey {
        LessSafeKey::new(UnboundKey::new(&AES_256_GCM, self.bytes.as_slice()).expect("the key has 32 bytes"))
    }
}

impl fmt::Debug for ClusterKey {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("ClusterKey(…)")
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::SystemEntropy;

    fn key() -> ClusterKey {
        ClusterKey::generate(&SystemEntropy::new())
    }

    #[test]
    fn sealed_secret_opens_only_for_its_purpose() {
        let key = key();
        let sealed = key.seal("ca", b"secret", &SystemEntropy::new());
        assert_eq!(key.open("ca", &sealed).unwrap().as_slice(), b"secret");
        assert_eq!(key.open("mail", &sealed), Err(SealError::Refused));
        assert!(!sealed.windows(6).any(|window| window == b"secret"));
    }

    #[test]
    fn sealed_secret_opens_only_with_its_key() {
        let sealed = key().seal("ca", b"secret", &SystemEntropy::new());
        assert_eq!(key().open("ca", &sealed), Err(SealError::Refused));
    }

    #[test]
    fn changed_or_truncated_envelope_is_refused() {
        let key = key();
        let sealed = key.seal("ca", b"secret", &SystemEntropy::new());
        for bit in 0..sealed.len() * 8 {
            let mut changed = sealed.clone();
            changed[bit / 8] ^= 1 << (bit % 8);
            assert!(key.open("ca", &changed).is_err(), "flipped bit {bit} was not detected");
        }
        for length in 0..sealed.len() {
            assert!(key.open("ca", &sealed[..length]).is_err(), "truncation to {length} bytes was not detected");
        }
    }

    #[test]
    fn derived_keys_depend_on_key_and_purpose() {
        let key = ClusterKey::from_bytes(&[1; 32]).unwrap();
        assert_eq!(key.derive("a"), key.derive("a"));
        assert_ne!(key.derive("a"), key.derive("b"));
        assert_ne!(key.derive("a"), ClusterKey::from_bytes(&[2; 32]).unwrap().derive("a"));
        assert_ne!(&*key.derive("a"), key.as_bytes());
    }

    #[test]
    fn cluster_key_reads_back_and_is_hidden_in_debug() {
        let key = key();
        let read = ClusterKey::from_bytes(key.as_bytes()).unwrap();
        let sealed = key.seal("ca", b"secret", &SystemEntropy::new());
        assert!(read.open("ca", &sealed).is_ok());
        assert_eq!(format!("{key:?}"), "ClusterKey(…)");
        assert_eq!(ClusterKey::from_bytes(&[0; 31]).unwrap_err(), SealError::KeyLength { bytes: 31 });
    }
}

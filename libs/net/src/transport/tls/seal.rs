//! Encryption of stored secrets. A secret sealed with the cluster key can be written to logs, snapshots and backups.
//!
//! The envelope is one version byte, a 12-byte nonce, then ciphertext and tag of AES-256-GCM. The purpose of the secret is
//! authenticated with it, so one sealed secret cannot replace another.

use std::fmt;

use ring::{
    aead::{AES_256_GCM, Aad, LessSafeKey, NONCE_LEN, Nonce, UnboundKey},
    hkdf::{HKDF_SHA256, Salt},
};
use x25519_dalek::{PublicKey, StaticSecret};
use zeroize::Zeroizing;

use super::NodeKey;
use crate::Entropy;

/// The purpose for which the cluster key seals the certificate authority's private key.
pub const SEALED_CA_KEY: &str = "certificate authority key";

/// The purposes of the keys that distribute a new cluster key.
const NODE_SECRET: &str = "bursar 2026 recipient of cluster keys";
const ENVELOPE: &str = "bursar 2026 envelope of cluster keys";

/// The only envelope version.
const ENVELOPE_VERSION: u8 = 1;

const KEY_BYTES: usize = 32;
const HEADER_BYTES: usize = 1 + NONCE_LEN;

/// Seals the cluster's secrets. Each authority node keeps the key in a separate file, apart from the sealed data.
///
/// After a rotation it also has the former keys, which open what they have sealed.
#[derive(Clone)]
pub struct ClusterKey {
    /// Oldest first, and never empty.
    keys: Zeroizing<Vec<[u8; KEY_BYTES]>>,
    /// Opens the envelopes of rotations that are addressed to this node.
    node_secret: Option<StaticSecret>,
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
         modified. Restore cluster.key from another authority node: from the newest one, if the key was rotated"
    )]
    Refused,
    /// The key has the wrong length.
    #[error("invalid cluster key: expected {KEY_BYTES} bytes, got {bytes}")]
    KeyLength { bytes: usize },
}

impl ClusterKey {
    pub fn generate(entropy: &dyn Entropy) -> Self {
        Self::single(entropy.array())
    }

    /// Loads a stored or received key.
    pub fn from_bytes(bytes: &[u8]) -> Result<Self, SealError> {
        match bytes.as_chunks() {
            (keys @ [_, ..], []) => Ok(Self { keys: Zeroizing::new(keys.to_vec()), node_secret: None }),
            _ => Err(SealError::KeyLength { bytes: bytes.len() }),
        }
    }

    fn single(key: [u8; KEY_BYTES]) -> Self {
        Self { keys: Zeroizing::new(vec![key]), node_secret: None }
    }

    /// The first key of the cluster.
    pub fn as_bytes(&self) -> &[u8; KEY_BYTES] {
        &self.keys[0]
    }

    /// All keys, to store in a private file or send to a joining node.
    pub fn all_bytes(&self) -> &[u8] {
        self.keys.as_flattened()
    }

    /// The keys with a new one, which seals from now on.
    #[must_use]
    pub fn rotated(&self, entropy: &dyn Entropy) -> Self {
        let keys = self.keys.iter().copied().chain([entropy.array()]).collect();
        Self { keys: Zeroizing::new(keys), node_secret: self.node_secret.clone() }
    }

    /// The keys without those of later rotations.
    #[must_use]
    pub fn after_rotations(mut self, rotations: u32) -> Self {
        self.keys.truncate(rotations as usize + 1);
        self
    }

    /// The number of rotations whose keys are present.
    pub fn rotations(&self) -> usize {
        self.keys.len() - 1
    }

    /// The newest key alone.
    #[must_use]
    pub fn newest(&self) -> Self {
        Self::single(self.keys[self.keys.len() - 1])
    }

    /// Lets the node with this private key receive the keys of rotations.
    #[must_use]
    pub fn for_node(self, key: &NodeKey) -> Self {
        Self { node_secret: Some(StaticSecret::from(*hkdf(key.to_der().secret_der(), NODE_SECRET))), ..self }
    }

    /// The X25519 public key to which [`Self::envelope_for`] addresses this node.
    pub fn recipient(&self) -> Option<[u8; KEY_BYTES]> {
        self.node_secret.as_ref().map(|secret| PublicKey::from(secret).to_bytes())
    }

    /// All keys, encrypted for one recipient: an ephemeral public key, then the keys sealed with the shared secret.
    pub fn envelope_for(&self, recipient: [u8; KEY_BYTES], entropy: &dyn Entropy) -> Vec<u8> {
        let secret = StaticSecret::from(entropy.array::<KEY_BYTES>());
        let sender = PublicKey::from(&secret).to_bytes();
        let shared = Self::shared(&secret, recipient, [sender, recipient]);
        [sender.as_slice(), &shared.seal(ENVELOPE, self.all_bytes(), entropy)].concat()
    }

    /// The keys in an envelope that is addressed to this node.
    pub fn open_envelope(&self, envelope: &[u8]) -> Result<Self, SealError> {
        let (secret, recipient) = self.node_secret.as_ref().zip(self.recipient()).ok_or(SealError::Refused)?;
        let (sender, sealed) = envelope.split_first_chunk().ok_or(SealError::TooShort)?;
        let keys = Self::from_bytes(&Self::shared(secret, *sender, [*sender, recipient]).open(ENVELOPE, sealed)?)?;
        Ok(Self { node_secret: self.node_secret.clone(), ..keys })
    }

    fn shared(own: &StaticSecret, other: [u8; KEY_BYTES], parties: [[u8; KEY_BYTES]; 2]) -> Self {
        let input = Zeroizing::new([own.diffie_hellman(&PublicKey::from(other)).as_bytes(), parties.as_flattened()].concat());
        Self::single(*hkdf(&input, ENVELOPE))
    }

    pub fn seal(&self, purpose: &str, secret: &[u8], entropy: &dyn Entropy) -> Vec<u8> {
        let nonce = entropy.array::<NONCE_LEN>();
        let mut sealed = Vec::with_capacity(HEADER_BYTES + secret.len() + AES_256_GCM.tag_len());
        sealed.push(ENVELOPE_VERSION);
        sealed.extend_from_slice(&nonce);
        sealed.extend_from_slice(secret);
        let tag = cipher(self.newest().as_bytes())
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
        let open_with = |key| {
            let (mut buffer, nonce) = (Zeroizing::new(ciphertext.to_vec()), Nonce::assume_unique_for_key(*nonce));
            let secret_bytes = cipher(key).open_in_place(nonce, Aad::from(purpose), buffer.as_mut_slice()).ok()?.len();
            buffer.truncate(secret_bytes);
            Some(buffer)
        };
        self.keys.iter().rev().find_map(open_with).ok_or(SealError::Refused)
    }

    /// Derives the key for another purpose from the first key, so that it outlasts rotations.
    pub fn derive(&self, purpose: &str) -> Zeroizing<[u8; KEY_BYTES]> {
        hkdf(self.as_bytes(), purpose)
    }
}

/// HKDF-SHA256 (RFC 5869).
fn hkdf(input: &[u8], purpose: &str) -> Zeroizing<[u8; KEY_BYTES]> {
    let mut derived = Zeroizing::new([0; KEY_BYTES]);
    Salt::new(HKDF_SHA256, &[])
        .extract(input)
        .expand(&[purpose.as_bytes()], HKDF_SHA256)
        .and_then(|output| output.fill(derived.as_mut_slice()))
        .expect("the derived key is as long as the digest");
    derived
}

fn cipher(key: &[u8; KEY_BYTES]) -> LessSafeKey {
    LessSafeKey::new(UnboundKey::new(&AES_256_GCM, key).expect("the key has 32 bytes"))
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
    fn new_key_reaches_only_its_recipient() {
        let (former, entropy) = (key(), SystemEntropy::new());
        let [stays, removed] = [(); 2].map(|()| former.clone().for_node(&NodeKey::generate().unwrap()));
        let (before, new) = (former.seal("ca", b"before", &entropy), former.rotated(&entropy));
        let (after, envelope) = (new.seal("ca", b"after", &entropy), new.envelope_for(stays.recipient().unwrap(), &entropy));

        let received = stays.open_envelope(&envelope).unwrap();
        assert!(received.open("ca", &before).is_ok() && received.open("ca", &after).is_ok());
        assert_eq!(received.derive("a"), former.derive("a"), "passwords stay valid");
        assert!(removed.open_envelope(&envelope).is_err() && removed.open("ca", &after).is_err());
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

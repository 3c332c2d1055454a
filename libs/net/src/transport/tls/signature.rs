//! Signatures with a node's key outside of TLS.
//!
//! The same key is used for TLS, certificate requests and these signatures. Each signed message is prefixed with its purpose, so
//! that a signature cannot be used for another purpose.

use std::fmt;

use data_encoding::HEXLOWER;
use rcgen::{PKCS_ECDSA_P256_SHA256, PublicKeyData, SubjectPublicKeyInfo};
use ring::rand::SystemRandom;
use ring::signature::{ECDSA_P256_SHA256_FIXED, ECDSA_P256_SHA256_FIXED_SIGNING, EcdsaKeyPair, UnparsedPublicKey};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::{CertificateError, NodeKey};

/// ECDSA P-256 with SHA-256 in the fixed-length format of IEEE P1363: two numbers of 32 bytes.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct KeySignature(pub [u8; 64]);

/// The public half of a [`NodeKey`].
#[derive(Clone, PartialEq, Eq, Hash)]
pub struct PublicKey {
    /// SubjectPublicKeyInfo, DER.
    der: Vec<u8>,
    /// The encoded curve point.
    point: Vec<u8>,
}

impl NodeKey {
    pub fn public_key(&self) -> PublicKey {
        PublicKey { der: self.pair.subject_public_key_info(), point: self.pair.der_bytes().to_vec() }
    }

    pub fn sign(&self, purpose: &str, message: &[u8]) -> KeySignature {
        let random = SystemRandom::new();
        let pair = EcdsaKeyPair::from_pkcs8(&ECDSA_P256_SHA256_FIXED_SIGNING, self.pair.serialized_der(), &random)
            .expect("the key is one of P-256 in PKCS #8");
        let signature = pair.sign(&random, &signed(purpose, message)).expect("the operating system provides randomness");
        KeySignature(signature.as_ref().try_into().expect("a signature of fixed form has 64 bytes"))
    }
}

impl PublicKey {
    /// Reads a key from a SubjectPublicKeyInfo in DER form, as
    /// [`CertificateRequest::public_key`](super::CertificateRequest::public_key) returns it.
    pub fn from_der(der: &[u8]) -> Result<Self, CertificateError> {
        let unusable = |reason: String| CertificateError::unusable("read a public key", reason);
        let info = SubjectPublicKeyInfo::from_der(der).map_err(|error| unusable(error.to_string()))?;
        // Accept only the canonical encoding, because keys are compared byte by byte.
        if *info.algorithm() != PKCS_ECDSA_P256_SHA256 || info.subject_public_key_info() != der {
            return Err(unusable("not an ECDSA P-256 key in canonical encoding".to_owned()));
        }
        Ok(Self { der: der.to_vec(), point: info.der_bytes().to_vec() })
    }

    /// The SubjectPublicKeyInfo in DER form.
    pub fn as_der(&self) -> &[u8] {
        &self.der
    }

    /// Whether `signature` is valid for `message` and `purpose`.
    pub fn verifies(&self, purpose: &str, message: &[u8], signature: &KeySignature) -> bool {
        let key = UnparsedPublicKey::new(&ECDSA_P256_SHA256_FIXED, &self.point);
        key.verify(&signed(purpose, message), &signature.0).is_ok()
    }
}

/// A purpose never contains a zero byte, so the concatenation is unambiguous.
fn signed(purpose: &str, message: &[u8]) -> Vec<u8> {
    [purpose.as_bytes(), &[0], message].concat()
}

impl fmt::Debug for PublicKey {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "PublicKey({})", HEXLOWER.encode_display(&self.der))
    }
}

impl Serialize for PublicKey {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serde_bytes::serialize(&self.der, serializer)
    }
}

impl<'de> Deserialize<'de> for PublicKey {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let der = serde_bytes::ByteBuf::deserialize(deserializer)?;
        Self::from_der(&der).map_err(serde::de::Error::custom)
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "a panic shows the failing line")]

    use super::*;

    #[test]
    fn signature_is_bound_to_key_purpose_and_message() {
        let (key, other) = (NodeKey::generate().unwrap(), NodeKey::generate().unwrap());
        let signature = key.sign("a purpose", b"a message");
        let public = PublicKey::from_der(key.public_key().as_der()).unwrap();
        assert!(public.verifies("a purpose", b"a message", &signature));
        assert!(!public.verifies("a purpose", b"a massage", &signature));
        assert!(!public.verifies("another", b"a message", &signature));
        assert!(!other.public_key().verifies("a purpose", b"a message", &signature));
        for bit in 0..signature.0.len() * 8 {
            let mut changed = signature;
            changed.0[bit / 8] ^= 1 << (bit % 8);
            assert!(!public.verifies("a purpose", b"a message", &changed), "bit {bit}");
        }
    }

    #[test]
    fn only_canonical_p256_public_keys_are_accepted() {
        let key = NodeKey::generate().unwrap();
        let der = key.public_key().as_der().to_vec();
        assert_eq!(der, key.request().unwrap().public_key().unwrap());
        let ed25519 = rcgen::KeyPair::generate_for(&rcgen::PKCS_ED25519).unwrap();
        for refused in [&der[..der.len() - 1], &[der.as_slice(), &[0]].concat(), &ed25519.subject_public_key_info(), b""] {
            assert!(PublicKey::from_der(refused).is_err(), "{refused:02x?}");
        }
    }
}

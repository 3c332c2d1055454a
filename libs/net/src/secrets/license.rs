//! The master license key: a secret that proves that a machine belongs to the fleet.
//!
//! An Ed25519 key is derived from it with Argon2id (RFC 9106) and fixed parameters. The cluster stores only the public key, from
//! which the license key cannot be computed. A machine that joins presents a [`LicenseProof`]: a signature over its identity. It
//! stores the proof and does not need the license key any more.

use std::fmt;
use std::sync::OnceLock;

use argon2::{Algorithm, Argon2, Params, Version};
use ring::signature::{ED25519, Ed25519KeyPair, KeyPair, UnparsedPublicKey};
use serde::{Deserialize, Serialize};
use zeroize::Zeroizing;

use crate::{Entropy, text::without_white_space};

/// Parameters of key derivation version 1. They must never change; other parameters need a new version.
const SALT: &[u8] = b"bursar master license key, v1";
const MEMORY_KIB: u32 = 19 * 1024;
const PASSES: u32 = 2;
const LANES: u32 = 1;

/// Prefix of all signed data, so that a signature cannot be used for another purpose.
const PURPOSE: &[u8] = b"bursar license proof v1\0";

/// Crockford's base 32: digits and letters without those that are easily confused.
const ALPHABET: &[u8; 32] = b"0123456789ABCDEFGHJKMNPQRSTVWXYZ";
const PREFIX: &str = "BURSAR";
const GROUPS: usize = 8;
const GROUP_DIGITS: usize = 5;
/// Minimum length of a key chosen by an operator.
const CHARACTERS_MIN: usize = 16;
const CHARACTERS_MAX: usize = 256;

/// The master license key.
pub struct MasterLicenseKey {
    text: Zeroizing<String>,
    /// Derived once, because this takes a good part of a second.
    pair: OnceLock<Ed25519KeyPair>,
}

/// Proves that the subject was signed with the master license key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct LicenseProof {
    /// The derived Ed25519 public key, as the cluster stores it.
    #[serde(with = "serde_bytes")]
    pub public_key: [u8; 32],
    /// The Ed25519 signature (RFC 8032) of the subject.
    #[serde(with = "serde_bytes")]
    pub signature: [u8; 64],
}

/// Why a text is not a valid master license key.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("a master license key has {CHARACTERS_MIN} to {CHARACTERS_MAX} visible characters")]
pub struct LicenseKeyError;

impl MasterLicenseKey {
    /// Generates a key with 200 random bits in the form `BURSAR-XXXXX-XXXXX-…`.
    pub fn generate(entropy: &dyn Entropy) -> Self {
        let mut random = Zeroizing::new([0_u8; GROUPS * GROUP_DIGITS]);
        entropy.fill(&mut *random);
        let mut text = Zeroizing::new(PREFIX.to_owned());
        for group in random.chunks(GROUP_DIGITS) {
            text.push('-');
            text.extend(group.iter().map(|byte| char::from(ALPHABET[usize::from(byte % 32)])));
        }
        Self::of(text)
    }

    /// Why this is probably not the key that the operator meant.
    pub fn likely_mistake(&self) -> Option<&'static str> {
        if self.text.starts_with("-----BEGIN") {
            return Some("it is a private key or a certificate");
        }
        (begins_like_generated(&self.text) && !has_generated_form(&self.text)).then_some("it is an incomplete generated key")
    }

    /// Parses a key as entered by an operator. White space is ignored, and so is the case of a generated key.
    pub fn parse(text: &str) -> Result<Self, LicenseKeyError> {
        let mut text = Zeroizing::new(without_white_space(text));
        // Other keys keep their case: clusters have stored what is derived from them.
        if has_generated_form(&text) {
            text.make_ascii_uppercase();
        }
        let fits = (CHARACTERS_MIN..=CHARACTERS_MAX).contains(&text.len()) && text.bytes().all(|byte| byte.is_ascii_graphic());
        if fits { Ok(Self::of(text)) } else { Err(LicenseKeyError) }
    }

    pub fn as_str(&self) -> &str {
        &self.text
    }

    /// The derived Ed25519 public key, 32 bytes.
    pub fn public_key(&self) -> Vec<u8> {
        self.key_pair().public_key().as_ref().to_vec()
    }

    /// Signs `subject`, the bytes that identify a machine and its key.
    pub fn prove(&self, subject: &[u8]) -> LicenseProof {
        let pair = self.key_pair();
        let public_key = pair.public_key().as_ref().try_into().expect("an Ed25519 public key has 32 bytes");
        let signature = pair.sign(&attested(subject)).as_ref().try_into().expect("an Ed25519 signature has 64 bytes");
        LicenseProof { public_key, signature }
    }

    fn of(text: Zeroizing<String>) -> Self {
        Self { text, pair: OnceLock::new() }
    }

    fn key_pair(&self) -> &Ed25519KeyPair {
        self.pair.get_or_init(|| self.derive())
    }

    fn derive(&self) -> Ed25519KeyPair {
        let parameters = Params::new(MEMORY_KIB, PASSES, LANES, Some(32)).expect("the parameters are within Argon2's bounds");
        let mut seed = Zeroizing::new([0; 32]);
        Argon2::new(Algorithm::Argon2id, Version::V0x13, parameters)
            .hash_password_into(self.text.as_bytes(), SALT, &mut *seed)
            .expect("salt and output have lengths that Argon2 takes");
        Ed25519KeyPair::from_seed_unchecked(&*seed).expect("any 32 bytes are an Ed25519 seed")
    }
}

impl LicenseProof {
    /// Whether this is a valid signature of `subject` by `public_key`. The caller must compare `public_key` with the cluster's
    /// own.
    pub fn attests(&self, subject: &[u8]) -> bool {
        UnparsedPublicKey::new(&ED25519, &self.public_key).verify(&attested(subject), &self.signature).is_ok()
    }
}

/// Whether `text` has the prefix and the digits of a generated key, in groups that are not too long.
fn begins_like_generated(text: &str) -> bool {
    let is_part =
        |group: &str| group.len() <= GROUP_DIGITS && group.bytes().all(|digit| ALPHABET.contains(&digit.to_ascii_uppercase()));
    text.split_once('-').is_some_and(|(prefix, groups)| prefix.eq_ignore_ascii_case(PREFIX) && groups.split('-').all(is_part))
}

/// Whether `text` has the form of a generated key, in any case.
fn has_generated_form(text: &str) -> bool {
    begins_like_generated(text) && text.split('-').skip(1).map(str::len).eq([GROUP_DIGITS; GROUPS])
}

fn attested(subject: &[u8]) -> Vec<u8> {
    [PURPOSE, subject].concat()
}

impl fmt::Debug for MasterLicenseKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("MasterLicenseKey")
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "a panic shows the failing line")]

    use data_encoding::HEXLOWER;

    use crate::SystemEntropy;

    use super::*;

    #[test]
    fn license_key_derives_a_stable_public_key() {
        let key = MasterLicenseKey::parse("\u{feff} BURSAR-00000-\r\n00000-00000 \n").expect("a valid key");
        // Verified with argon2-cffi and PyNaCl.
        assert_eq!(HEXLOWER.encode(&key.public_key()), "189f0576f782bb3ac53cc4f046e8c316fc498f18a3e6471b0a3b4d3d1741f2cb");
    }

    #[test]
    fn license_proof_is_bound_to_subject_and_key() {
        let [key, other] =
            ["BURSAR-00000-00000-00000", "BURSAR-00000-00000-00001"].map(|text| MasterLicenseKey::parse(text).unwrap());
        let proof = key.prove(b"a machine");
        assert_eq!(proof.public_key.as_slice(), key.public_key());
        assert!(proof.attests(b"a machine"));
        assert!(!proof.attests(b"another machine"));
        assert!(!LicenseProof { public_key: other.prove(b"a machine").public_key, ..proof.clone() }.attests(b"a machine"));
        for bit in 0..proof.signature.len() * 8 {
            let mut changed = proof.clone();
            changed.signature[bit / 8] ^= 1 << (bit % 8);
            assert!(!changed.attests(b"a machine"), "bit {bit}");
        }
    }

    #[test]
    fn generated_keys_are_valid_and_differ() {
        let entropy = SystemEntropy::new();
        let [one, other] = [(); 2].map(|()| MasterLicenseKey::generate(&entropy));
        assert_eq!(MasterLicenseKey::parse(one.as_str()).expect("a valid key").as_str(), one.as_str());
        assert_ne!(one.as_str(), other.as_str());
    }

    #[test]
    fn case_is_ignored_only_in_generated_keys() {
        let generated = MasterLicenseKey::generate(&SystemEntropy::new());
        let pasted = generated.as_str().to_lowercase().replace('-', "-\r\n");
        assert_eq!(MasterLicenseKey::parse(&pasted).unwrap().as_str(), generated.as_str());
        assert_eq!(MasterLicenseKey::parse("bursar-Chosen-by-hand").unwrap().as_str(), "bursar-Chosen-by-hand");
    }

    #[test]
    fn truncated_keys_and_pem_files_are_likely_mistakes() {
        let generated = MasterLicenseKey::generate(&SystemEntropy::new());
        let is_mistake = |text: &str| MasterLicenseKey::parse(text).unwrap().likely_mistake().is_some();
        assert!((CHARACTERS_MIN..generated.as_str().len()).all(|length| is_mistake(&generated.as_str()[..length])));
        assert!(is_mistake("-----BEGIN PRIVATE KEY-----\nMIGH"));
        assert!(!is_mistake(generated.as_str()) && !is_mistake("bursar-Chosen-by-hand"));
    }

    #[test]
    fn short_long_and_binary_keys_are_refused() {
        for text in ["", "short", "short and blanks", "has\u{7}a control character", &"x".repeat(257)] {
            assert!(MasterLicenseKey::parse(text).is_err(), "{text:?}");
        }
    }
}

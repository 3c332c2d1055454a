//! The keys of backups: X25519 key pairs in the text form of `age-keygen`.

#![expect(deprecated, reason = "age prefers post-quantum keys, which the `age` of current distributions cannot use")]

use std::{fmt, str::FromStr};

use age::{secrecy::ExposeSecret, x25519};
use bursar_domain::Hash;
use bursar_net::{ClusterKey, text::without_white_space};
use zeroize::Zeroizing;

const SECRET_PREFIX: &str = "AGE-SECRET-KEY-";
const PUBLIC_PREFIX: &str = "AGE1";

/// A public key that backups are encrypted to.
#[derive(Clone, Debug)]
pub struct Recipient(pub(crate) x25519::Recipient);

/// The secret keys in a key file.
pub struct SecretKeys(pub(crate) Vec<x25519::Identity>);

/// Why a text is not the expected key. The messages do not contain the text, which may be a secret.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum KeyError {
    #[error("this is a secret key, which must not be sent to the cluster: use its public key, which begins with age1")]
    SecretInsteadOfPublic,
    #[error("this is not a complete X25519 public key: it must begin with age1 and have 62 characters")]
    InvalidPublic,
    #[error("this is a public key: use the file with the secret key, which begins with AGE-SECRET-KEY-1")]
    PublicInsteadOfSecret,
    #[error("this is a backup or another encrypted file: use the file with the secret key, which begins with AGE-SECRET-KEY-1")]
    BackupInsteadOfSecret,
    #[error("this is not a complete X25519 secret key: it must begin with AGE-SECRET-KEY-1 and have 74 characters")]
    InvalidSecret,
}

/// Shows that a backup has the key of a cluster, without revealing the key. The hash chain does not cover a base, so only this
/// distinguishes the cluster's base from a forged one.
pub fn key_proof(cluster_key: &ClusterKey) -> Hash {
    let parts: [&[u8]; 2] = [b"bursar backup key proof\n", cluster_key.as_bytes()];
    Hash::of(&Zeroizing::new(parts.concat()))
}

impl FromStr for Recipient {
    type Err = KeyError;

    /// Ignores white space and case.
    fn from_str(text: &str) -> Result<Self, KeyError> {
        let key = Zeroizing::new(without_white_space(text).to_ascii_uppercase());
        if key.contains(SECRET_PREFIX) {
            return Err(KeyError::SecretInsteadOfPublic);
        }
        key.to_ascii_lowercase().parse().map(Self).map_err(|_| KeyError::InvalidPublic)
    }
}

impl fmt::Display for Recipient {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl SecretKeys {
    /// Generates a key with the random number generator of the operating system. Returns its public key and its key file.
    pub fn generate() -> (Recipient, Zeroizing<String>) {
        let key = x25519::Identity::generate();
        let recipient = Recipient(key.to_public());
        let file = Zeroizing::new(format!("# public key: {recipient}\n{}\n", key.to_string().expose_secret()));
        (recipient, file)
    }

    /// The public keys.
    pub fn recipients(&self) -> impl Iterator<Item = Recipient> {
        self.0.iter().map(|key| Recipient(key.to_public()))
    }
}

impl FromStr for SecretKeys {
    type Err = KeyError;

    /// Parses a key file with one or more keys. Ignores comments, case and white space, also within a key.
    fn from_str(file: &str) -> Result<Self, KeyError> {
        let lines = file.split(['\n', '\r']).map(without_white_space).filter(|line| !line.starts_with('#'));
        let text = Zeroizing::new(lines.collect::<String>().to_ascii_uppercase());
        let Some(keys) = text.strip_prefix(SECRET_PREFIX) else {
            return Err(if text.starts_with(PUBLIC_PREFIX) { KeyError::PublicInsteadOfSecret } else { KeyError::InvalidSecret });
        };
        let parse = |key| Zeroizing::new(format!("{SECRET_PREFIX}{key}")).parse().map_err(|_| KeyError::InvalidSecret);
        keys.split(SECRET_PREFIX).map(parse).collect::<Result<_, _>>().map(Self)
    }
}

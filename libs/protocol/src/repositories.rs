//! The requests for a [repository](bursar_domain::repository), and the secrets that authorize them.
//!
//! A server that is not the home forwards a request on `Lane::Repository`. Frames and responses are those of the
//! [data path](crate::archives):
//!
//! ```text
//! read    request ──> Contents, data
//! write   request ──> Ready; data, Done ──> Contents
//! ```

use std::fmt;

use bursar_domain::{DestinationId, Hash, RepositoryName, archive::TicketKey};
use data_encoding::BASE64URL_NOPAD;
use ring::signature::{ED25519, UnparsedPublicKey};
use serde::{Deserialize, Serialize};

use crate::{ByteRange, TicketSigner, archives::all_bytes};

/// Scanners for leaked secrets can recognize it.
const PREFIX: &str = "bursar-restic-1.";
const RANDOM_BYTES: usize = 32;
const SIGNATURE_BYTES: usize = 64;

/// The kinds of files that restic stores.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ObjectKind {
    Config,
    Data,
    Index,
    Keys,
    Locks,
    Snapshots,
}

impl ObjectKind {
    pub const ALL: [Self; 6] = [Self::Config, Self::Data, Self::Index, Self::Keys, Self::Locks, Self::Snapshots];

    pub const fn name(self) -> &'static str {
        match self {
            Self::Config => "config",
            Self::Data => "data",
            Self::Index => "index",
            Self::Keys => "keys",
            Self::Locks => "locks",
            Self::Snapshots => "snapshots",
        }
    }

    pub fn from_name(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|kind| kind.name() == name)
    }
}

/// An object as a client names it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ObjectKey {
    pub kind: ObjectKind,
    /// The SHA-256 of the contents. Zero for the configuration.
    pub id: Hash,
}

impl ObjectKey {
    pub const CONFIG: Self = Self { kind: ObjectKind::Config, id: Hash::ZERO };

    /// `id` must have 64 hexadecimal digits in lower case. The configuration has no ID.
    pub fn parse(kind: &str, id: &str) -> Option<Self> {
        let kind = ObjectKind::from_name(kind).filter(|kind| *kind != ObjectKind::Config)?;
        Some(Self { kind, id: id.parse().ok().filter(|_| all_bytes(id, |digit| !digit.is_ascii_uppercase()))? })
    }
}

/// Its path in the repository.
impl fmt::Display for ObjectKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.kind == ObjectKind::Config { f.write_str("config") } else { write!(f, "{}/{}", self.kind.name(), self.id) }
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RepositoryRequest {
    pub repository: RepositoryName,
    pub secret: RepositorySecret,
    pub operation: RepositoryOperation,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum RepositoryOperation {
    /// Succeeds if the server is the home, and accepts the secret.
    Check,
    Stat(ObjectKey),
    /// The data has 40 bytes for each object: its ID, and its size in big-endian order.
    List(ObjectKind),
    Get {
        key: ObjectKey,
        range: ByteRange,
    },
    Put {
        key: ObjectKey,
        size: Option<u64>,
    },
    /// A write whose data is its age after `Ready`: the nanoseconds since it reached the first server, in big-endian order. The
    /// home refuses it if the object may have been put within that time.
    Delete(ObjectKey),
}

/// The secret of a credential: random bytes, and the authority's signature. It has no `Display`.
///
/// The signature lets any server tell garbage from a credential before it holds a request. Only the home knows whether the
/// credential is still valid.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct RepositorySecret(String);

impl RepositorySecret {
    pub const fn new(text: String) -> Self {
        Self(text)
    }

    pub fn issue(
        signer: &TicketSigner,
        repository: RepositoryName,
        destination: DestinationId,
        random: [u8; RANDOM_BYTES],
    ) -> Self {
        let signature = signer.sign_bytes(&claims(repository, destination, &random));
        Self(format!("{PREFIX}{}", BASE64URL_NOPAD.encode(&[&random, signature.as_ref()].concat())))
    }

    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// What the ledger and the home store.
    pub fn hash(&self) -> Hash {
        Hash::of(self.0.as_bytes())
    }

    /// Whether the authority has issued it for this repository and destination.
    pub fn is_signed(&self, key: TicketKey, repository: RepositoryName, destination: DestinationId) -> bool {
        self.decode().split_at_checked(RANDOM_BYTES).is_some_and(|(random, signature)| {
            UnparsedPublicKey::new(&ED25519, key.0).verify(&claims(repository, destination, random), signature).is_ok()
        })
    }

    /// Whether it has the form of an issued secret.
    pub fn is_complete(&self) -> bool {
        self.decode().len() == RANDOM_BYTES + SIGNATURE_BYTES
    }

    fn decode(&self) -> Vec<u8> {
        self.0.strip_prefix(PREFIX).and_then(|text| BASE64URL_NOPAD.decode(text.as_bytes()).ok()).unwrap_or_default()
    }
}

/// The prefix keeps them from being read as the claims of a ticket.
fn claims(repository: RepositoryName, destination: DestinationId, random: &[u8]) -> Vec<u8> {
    [PREFIX.as_bytes(), &repository.0, &destination.0.to_be_bytes(), random].concat()
}

impl fmt::Debug for RepositorySecret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("RepositorySecret(…)")
    }
}

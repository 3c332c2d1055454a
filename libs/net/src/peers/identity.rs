//! Identity of a node: cluster, role, id, and the store with its data.

use std::fmt;
use std::str::FromStr;

use data_encoding::HEXLOWER;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// Top-level domain of all names in the cluster's certificates. It is not a public domain, so no public certificate authority
/// issues certificates for it.
pub(crate) const IDENTITY_SUFFIX: &str = ".bursar";

/// Maximum length of a DNS label.
const LABEL_LENGTH_MAX: usize = 63;

/// Name of a cluster. It is a DNS label in certificates: 1–63 lower-case letters, digits and inner hyphens.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize)]
#[serde(transparent)]
pub struct ClusterId(String);

/// Role of a node. It limits what the node may call.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Role {
    /// Stores the ledger and votes in the Raft cluster.
    Authority,
    /// Storage server: stores archives.
    Server,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Member {
    pub role: Role,
    /// Number of the node among those of its role, never reused.
    pub id: u64,
}

/// The identity in a certificate: a node of a cluster. The text form is the DNS name in the certificate,
/// `authority-3.<cluster>.bursar`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct PeerIdentity {
    pub member: Member,
    pub cluster: ClusterId,
}

/// Random id of a data directory. It changes if the directory is replaced, so the node counts as another one.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct StoreId(pub [u8; 16]);

/// Why a text is not a valid cluster id or node name.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum IdentityError {
    /// Not a DNS label.
    #[error("invalid cluster id {text:?}: use 1–63 lower-case letters, digits and inner hyphens")]
    Cluster {
        /// The invalid text, truncated.
        text: String,
    },
    /// Not of the form `<role>-<id>.<cluster>.bursar`.
    #[error("invalid node name {text:?}: it must have the form <role>-<id>.<cluster>.bursar")]
    Peer {
        /// The invalid text, truncated.
        text: String,
    },
}

impl ClusterId {
    /// Validates `text` as a cluster id.
    pub fn new(text: &str) -> Result<Self, IdentityError> {
        let plain = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit();
        let bytes = text.as_bytes();
        let is_label = bytes.len() <= LABEL_LENGTH_MAX
            && bytes.first().copied().is_some_and(plain)
            && bytes.last().copied().is_some_and(plain)
            && bytes.iter().all(|byte| plain(*byte) || *byte == b'-');
        if is_label { Ok(Self(text.to_owned())) } else { Err(IdentityError::Cluster { text: shortened(text) }) }
    }

    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl fmt::Display for ClusterId {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(&self.0)
    }
}

impl FromStr for ClusterId {
    type Err = IdentityError;

    fn from_str(text: &str) -> Result<Self, IdentityError> {
        Self::new(text)
    }
}

impl<'de> Deserialize<'de> for ClusterId {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let text = String::deserialize(deserializer)?;
        Self::new(&text).map_err(serde::de::Error::custom)
    }
}

impl Role {
    /// The role's name in certificates.
    pub fn name(self) -> &'static str {
        match self {
            Role::Authority => "authority",
            Role::Server => "server",
        }
    }

    fn from_name(name: &str) -> Option<Self> {
        match name {
            "authority" => Some(Role::Authority),
            "server" => Some(Role::Server),
            _ => None,
        }
    }
}

impl fmt::Display for Role {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(self.name())
    }
}

impl Member {
    pub fn authority(id: u64) -> Self {
        Self { role: Role::Authority, id }
    }

    pub fn server(id: u64) -> Self {
        Self { role: Role::Server, id }
    }
}

impl fmt::Display for Member {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}-{}", self.role, self.id)
    }
}

impl fmt::Display for PeerIdentity {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}.{}{IDENTITY_SUFFIX}", self.member, self.cluster)
    }
}

impl FromStr for PeerIdentity {
    type Err = IdentityError;

    fn from_str(text: &str) -> Result<Self, IdentityError> {
        parse_peer(text)
            // Only the canonical form is valid: `authority-03` would not compare equal to `authority-3`.
            .filter(|identity| identity.to_string() == text)
            .ok_or_else(|| IdentityError::Peer { text: shortened(text) })
    }
}

fn parse_peer(text: &str) -> Option<PeerIdentity> {
    let (node, cluster) = text.strip_suffix(IDENTITY_SUFFIX)?.split_once('.')?;
    let (role, id) = node.split_once('-')?;
    let member = Member { role: Role::from_name(role)?, id: id.parse().ok()? };
    Some(PeerIdentity { member, cluster: ClusterId::new(cluster).ok()? })
}

impl fmt::Display for StoreId {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}", HEXLOWER.encode_display(&self.0))
    }
}

impl fmt::Debug for StoreId {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "StoreId({self})")
    }
}

impl Serialize for StoreId {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serde_bytes::serialize(&self.0, serializer)
    }
}

impl<'de> Deserialize<'de> for StoreId {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        serde_bytes::deserialize(deserializer).map(Self)
    }
}

/// Truncates untrusted text for an error message.
fn shortened(text: &str) -> String {
    text.chars().take(80).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn peer_identity_reads_back_from_its_name() {
        let identity = PeerIdentity { member: Member::authority(3), cluster: ClusterId::new("c-0a1b").unwrap() };
        assert_eq!(identity.to_string(), "authority-3.c-0a1b.bursar");
        assert_eq!(identity.to_string().parse(), Ok(identity.clone()));
        let identity = PeerIdentity { member: Member::server(3), ..identity };
        assert_eq!(identity.to_string(), "server-3.c-0a1b.bursar");
        assert_eq!(identity.to_string().parse(), Ok(identity));
    }

    #[test]
    fn node_name_has_one_canonical_form() {
        for text in [
            "authority-03.c1.bursar",
            "authority-+3.c1.bursar",
            "Authority-3.c1.bursar",
            "authority-3.C1.bursar",
            "authority-3.c1.bursar.",
            "authority-3.x.c1.bursar",
            "authority-.c1.bursar",
            "authority-99999999999999999999.c1.bursar",
            "operator-3.c1.bursar",
            "authority-3.bursar",
            "authority-3.c1.example.org",
        ] {
            assert!(text.parse::<PeerIdentity>().is_err(), "{text} was accepted");
        }
    }

    #[test]
    fn cluster_id_is_a_dns_label() {
        for text in ["", "-a", "a-", "a.b", "A", "ä", &"a".repeat(64)] {
            assert!(ClusterId::new(text).is_err(), "{text:?} was accepted");
        }
        assert!(ClusterId::new(&"a".repeat(63)).is_ok());
    }

    #[test]
    fn store_id_is_shown_in_hexadecimal() {
        let store = StoreId(*b"\x00\x01\x02\x03\x04\x05\x06\x07\x08\x09\x0a\x0b\x0c\x0d\x0e\xff");
        assert_eq!(store.to_string(), "000102030405060708090a0b0c0d0eff");
    }
}

//! Membership in a cluster: `membership.toml` and the certificates.
//!
//! The addresses are used until the server has a projection; operators may correct them. All other fields are also in the
//! certificates or the server's identity, so that a flipped bit is detected.

use std::collections::BTreeMap;

use bursar_domain::{AuthorityNodeId, ClusterId, ServerGuid, ServerId};
use bursar_net::{Address, CertificateError, Credentials, Fingerprint, LocalNode, Member, PeerIdentity, StoreId};
use serde::{Deserialize, Serialize};

use crate::directory::Server;

/// A verified cluster membership.
pub struct Membership {
    pub cluster: ClusterId,
    pub server: ServerId,
    /// The identity for handshakes.
    pub me: LocalNode,
    /// Addresses of the authority nodes for storage servers at the time of the adoption.
    pub authority: BTreeMap<AuthorityNodeId, Address>,
    /// The server's certificate and key, and the trusted authority.
    pub credentials: Credentials,
}

/// Why a membership is invalid.
#[derive(Debug, thiserror::Error)]
pub enum MembershipFault {
    /// A certificate cannot be parsed, is for another key, or was not signed by the authority.
    #[error(transparent)]
    Certificate(#[from] CertificateError),
    #[error("the certificate is for {found}, expected {expected}")]
    AnotherMember { found: PeerIdentity, expected: PeerIdentity },
    #[error("the membership belongs to storage server {found}, this server is {expected}")]
    AnotherServer { found: ServerGuid, expected: ServerGuid },
    /// The authority's certificate does not match the membership.
    #[error("the authority's certificate has fingerprint {found}, expected {expected}")]
    AnotherAuthority { found: Fingerprint, expected: Fingerprint },
    #[error("the membership has no address of an authority node")]
    NoAuthorityNode,
}

/// The contents of `membership.toml`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct MembershipFile {
    /// The server's guid.
    pub guid: ServerGuid,
    pub cluster: ClusterId,
    pub server: ServerId,
    /// Fingerprint of the authority's certificate at the time of the adoption.
    pub ca_fingerprint: Fingerprint,
    pub authority: Vec<NodeAddress>,
}

/// Address of an authority node for storage servers.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct NodeAddress {
    pub node: AuthorityNodeId,
    pub address: Address,
}

impl MembershipFile {
    /// Creates the file from a membership received from the authority. Fails if it does not match `server`.
    pub(crate) fn of(server: &Server, received: &bursar_protocol::Membership) -> Result<Self, MembershipFault> {
        let credentials = Credentials::new(&received.certificate, &received.ca_certificate, &server.key)?;
        let file = Self {
            guid: server.identity.guid,
            cluster: received.cluster,
            server: received.server,
            ca_fingerprint: credentials.authority_fingerprint(),
            authority: received
                .authority
                .iter()
                .map(|(node, address)| NodeAddress { node: *node, address: address.clone() })
                .collect(),
        };
        file.check(server, &received.certificate, &received.ca_certificate)?;
        Ok(file)
    }

    /// Checks that the file, the certificates (PEM) and the server match.
    pub(crate) fn check(&self, server: &Server, certificate: &str, ca_certificate: &str) -> Result<Membership, MembershipFault> {
        let Self { guid, cluster, server: server_id, ca_fingerprint, authority } = self;
        if *guid != server.identity.guid {
            return Err(MembershipFault::AnotherServer { found: *guid, expected: server.identity.guid });
        }
        let credentials = Credentials::new(certificate, ca_certificate, &server.key)?;
        // After a rotation, the issuers in the server's certificate file show a change of the authority's certificate instead.
        if credentials.issuers().len() == 1 && credentials.authority_fingerprint() != *ca_fingerprint {
            let found = credentials.authority_fingerprint();
            return Err(MembershipFault::AnotherAuthority { found, expected: *ca_fingerprint });
        }
        credentials.verify()?;
        let me = local_node(*cluster, *server_id, *guid);
        let expected = PeerIdentity { member: me.member, cluster: me.cluster.clone() };
        let found = &credentials.facts().identity;
        if *found != expected {
            return Err(MembershipFault::AnotherMember { found: found.clone(), expected });
        }
        if authority.is_empty() {
            return Err(MembershipFault::NoAuthorityNode);
        }
        let authority = authority.iter().map(|NodeAddress { node, address }| (*node, address.clone())).collect();
        Ok(Membership { cluster: *cluster, server: *server_id, me, authority, credentials })
    }
}

/// The identity of a storage server for handshakes. Its store id is its guid, which is recorded in the ledger.
fn local_node(cluster: ClusterId, server: ServerId, guid: ServerGuid) -> LocalNode {
    let cluster = bursar_net::ClusterId::new(&cluster.to_string()).expect("32 hexadecimal digits are a DNS label");
    LocalNode { cluster, member: Member::server(server.0), store: handshake_store_id(guid) }
}

/// The store id of a storage server in handshakes.
pub(crate) fn handshake_store_id(guid: ServerGuid) -> StoreId {
    StoreId(guid.0)
}

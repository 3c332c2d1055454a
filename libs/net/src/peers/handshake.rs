//! The handshake: the first frames of every connection between nodes.
//!
//! The certificate proves the identity of a peer. The [`Hello`] repeats it and names the intended receiver, so that a stale
//! address, a replaced data directory or a foreign cluster is detected before any other message.

use std::fmt;

use serde::{Deserialize, Serialize};
use tokio::io::{AsyncRead, AsyncWrite};

use crate::frame::{self, FrameError, FrameReader, FrameWriter};
use crate::tls::VerifiedIdentity;
use crate::{ClusterId, Member, StoreId};

/// Version of the protocol after the handshake.
pub const PROTOCOL: u16 = 1;

/// The largest frame of a handshake. It limits the memory that an unauthenticated client can use.
pub(crate) const HANDSHAKE_BYTES_MAX: usize = 16 * 1024;

/// Purpose of a connection. Each purpose has its own connection, so that a slow snapshot never delays a vote.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Lane {
    /// Log entries from the leader, pipelined.
    Append,
    /// Votes, pre-votes and leadership transfers.
    Vote,
    /// State and records for a follower that is too far behind for log replication.
    Snapshot,
    /// Commands and reads that a follower forwards to the leader.
    Forward,
    /// A joining node, or a storage server whose certificate is refused, requests a certificate. It needs none for that.
    Join,
    /// The records for a storage server, from an authority node.
    Follow,
    /// Requests between an authority node and a storage server.
    Control,
    /// A port probe: no messages follow the handshake.
    Probe,
    /// The files of releases, from an authority node.
    Files,
    /// The check for cloned data directories, see [`Instance`](crate::Instance). Dialled from feature level 5 on.
    Instance,
    /// A device accesses an archive on a storage server, with a ticket instead of a certificate.
    Archive,
    /// The target of a move copies an archive from the source. Dialled from feature level 5 on.
    Copy,
    /// A removed authority node says where its history ends. Older versions refuse it.
    Farewell,
    /// A storage server forwards a request to the home of its repository. Dialled from feature level 6 on.
    Repository,
    /// Between the servers of an archive and of its mirror. Dialled from feature level 6 on.
    Mirror,
}

/// First frame of the dialling node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Hello {
    /// Protocol version of the caller, [`PROTOCOL`].
    pub protocol: u16,
    /// The cluster that the caller belongs to or wants to join.
    pub cluster: ClusterId,
    /// The caller; `None` on [`Lane::Join`] and [`Lane::Archive`].
    pub from: Option<Member>,
    /// The caller's store.
    pub from_store: StoreId,
    /// The intended receiver.
    pub to: Member,
    /// The intended receiver's store, if the caller knows it.
    pub to_store: Option<StoreId>,
    pub lane: Lane,
}

/// Answer to a [`Hello`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum HelloReply {
    /// The connection is accepted.
    Welcome {
        /// The store of the accepting node.
        store: StoreId,
    },
    /// The connection is refused and closed.
    Refused(Refusal),
}

/// Why a connection is refused, and the remedy.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[serde(deny_unknown_fields)]
#[error("{reason} ({code}): {remedy}")]
pub struct Refusal {
    /// Machine-readable kind.
    pub code: RefusalCode,
    /// What is wrong, for operators.
    pub reason: String,
    /// What to do, for operators.
    pub remedy: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum RefusalCode {
    /// The first frame is not a valid [`Hello`].
    MalformedHello,
    /// The protocol version is not supported.
    UnsupportedProtocol,
    /// The caller belongs to another cluster.
    ForeignCluster,
    /// The lane requires a client certificate.
    CertificateRequired,
    /// The certificate is for another node than the Hello names.
    IdentityMismatch,
    /// The caller wants another node: its address is stale.
    WrongNode,
    /// The caller wants this node on another store: the data directory was replaced.
    WrongStore,
    /// The caller runs on another store than the one it was admitted with.
    ForeignStore,
    /// The caller is not a member.
    UnknownNode,
    /// The caller was removed from the cluster.
    RemovedNode,
    /// This node does not serve the lane now.
    Unavailable,
}

impl RefusalCode {
    /// The stable name of the code.
    pub fn name(self) -> &'static str {
        match self {
            RefusalCode::MalformedHello => "malformed_hello",
            RefusalCode::UnsupportedProtocol => "unsupported_protocol",
            RefusalCode::ForeignCluster => "foreign_cluster",
            RefusalCode::CertificateRequired => "certificate_required",
            RefusalCode::IdentityMismatch => "identity_mismatch",
            RefusalCode::WrongNode => "wrong_node",
            RefusalCode::WrongStore => "wrong_store",
            RefusalCode::ForeignStore => "foreign_store",
            RefusalCode::UnknownNode => "unknown_node",
            RefusalCode::RemovedNode => "removed_node",
            RefusalCode::Unavailable => "unavailable",
        }
    }
}

impl fmt::Display for RefusalCode {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(self.name())
    }
}

/// Identity of this node, sent in every handshake.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LocalNode {
    pub cluster: ClusterId,
    pub member: Member,
    pub store: StoreId,
}

/// Admits connections by what certificates do not show: removed members and the store of each member.
pub trait Admission: Send + Sync + 'static {
    /// Checks a valid Hello. `certificate` is the verified identity of the caller.
    fn admit(&self, hello: &Hello, certificate: Option<&VerifiedIdentity>) -> Result<(), Refusal>;
}

/// Why a handshake failed.
#[derive(Debug, thiserror::Error)]
pub enum HandshakeError {
    /// One side refused the connection and, if possible, notified the other.
    #[error(transparent)]
    Refused(#[from] Refusal),
    /// The connection failed during the handshake.
    #[error(transparent)]
    Frame(#[from] FrameError),
    /// The node answers from another store than expected.
    #[error(
        "{to} runs on store {found}, but was admitted with store {expected}: \
         remove the node and let it join with a new id"
    )]
    WrongStore {
        /// The dialled node.
        to: Member,
        /// The store that the node was admitted with.
        expected: StoreId,
        /// The store that the node runs on.
        found: StoreId,
    },
}

/// Sends `hello` and waits for the answer. Returns the store of the answering node.
pub async fn introduce<R, W>(
    reader: &mut FrameReader<R>,
    writer: &mut FrameWriter<W>,
    hello: &Hello,
) -> Result<StoreId, HandshakeError>
where
    R: AsyncRead + Unpin,
    W: AsyncWrite + Unpin,
{
    writer.send(hello).await?;
    match reader.receive().await? {
        HelloReply::Refused(refusal) => Err(refusal.into()),
        HelloReply::Welcome { store } => match hello.to_store {
            Some(expected) if expected != store => Err(HandshakeError::WrongStore { to: hello.to, expected, found: store }),
            _ => Ok(store),
        },
    }
}

/// Receives a Hello and answers it. Returns it if the connection is accepted. `certificate` is the identity in the peer's
/// certificate.
pub async fn receive_hello<R, W>(
    reader: &mut FrameReader<R>,
    writer: &mut FrameWriter<W>,
    me: &LocalNode,
    certificate: Option<&VerifiedIdentity>,
    admission: &dyn Admission,
) -> Result<Hello, HandshakeError>
where
    R: AsyncRead + Unpin,
    W: AsyncWrite + Unpin,
{
    let first_frame = reader.receive_raw().await?;
    let checked = parse_hello(&first_frame).and_then(|hello| {
        check_hello(&hello, me, certificate)?;
        admission.admit(&hello, certificate)?;
        Ok(hello)
    });
    match checked {
        Ok(hello) => {
            writer.send(&HelloReply::Welcome { store: me.store }).await?;
            Ok(hello)
        }
        Err(refusal) => {
            writer.send(&HelloReply::Refused(refusal.clone())).await?;
            writer.close().await?;
            Err(refusal.into())
        }
    }
}

fn parse_hello(first_frame: &[u8]) -> Result<Hello, Refusal> {
    frame::decode(first_frame).map_err(|error| Refusal {
        code: RefusalCode::MalformedHello,
        reason: format!("the first frame is not a hello: {error}"),
        remedy: "run the same version on both nodes".to_owned(),
    })
}

/// Checks all that needs no knowledge of the members: version, cluster, certificate and intended receiver.
fn check_hello(hello: &Hello, me: &LocalNode, certificate: Option<&VerifiedIdentity>) -> Result<(), Refusal> {
    let refuse = |code, reason: String, remedy: &str| Err(Refusal { code, reason, remedy: remedy.to_owned() });
    if hello.protocol != PROTOCOL {
        return refuse(
            RefusalCode::UnsupportedProtocol,
            format!("the caller uses protocol version {}, {} uses {PROTOCOL}", hello.protocol, me.member),
            "upgrade the older node",
        );
    }
    if hello.cluster != me.cluster {
        return refuse(
            RefusalCode::ForeignCluster,
            format!("the caller belongs to cluster {}, {} belongs to {}", hello.cluster, me.member, me.cluster),
            "check the addresses of the two clusters",
        );
    }
    let certified = certificate.map(|verified| verified.identity.member);
    if certified.is_none() && !matches!(hello.lane, Lane::Join | Lane::Archive) {
        return refuse(
            RefusalCode::CertificateRequired,
            "the caller has no certificate".to_owned(),
            "join the cluster first, with a join token",
        );
    }
    if certified != hello.from || certificate.is_some_and(|verified| verified.identity.cluster != me.cluster) {
        return refuse(
            RefusalCode::IdentityMismatch,
            format!("the caller claims to be {}, but its certificate is for {}", describe(hello.from), describe(certified)),
            "restore the caller's own certificate, or let it join again",
        );
    }
    if hello.to != me.member {
        return refuse(
            RefusalCode::WrongNode,
            format!("the caller wants to reach {}, this node is {}", hello.to, me.member),
            "correct the recorded address of the node",
        );
    }
    match hello.to_store {
        Some(expected) if expected != me.store => refuse(
            RefusalCode::WrongStore,
            format!("the caller expects {} on store {expected}, but it runs on store {}", me.member, me.store),
            "remove the node and let it join with a new id",
        ),
        _ => Ok(()),
    }
}

fn describe(member: Option<Member>) -> String {
    member.map_or_else(|| "no member".to_owned(), |member| member.to_string())
}

#[cfg(test)]
mod tests;

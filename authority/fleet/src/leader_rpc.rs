//! Messages about storage servers between authority nodes and the leader, encoded as MessagePack.

use std::collections::BTreeMap;

use bursar_domain::{AuthorityNodeId, ServerGuid, ServerId};
use bursar_net::{FrameError, frame};
use bursar_protocol::{Heartbeat, ProbeReport, servers::NodeDisk};
use bytes::Bytes;
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use serde_bytes::ByteBuf;

use crate::{
    heartbeats::Observation,
    probes::{ProbeKey, ProbeRecord},
};

/// A request to the leader.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub(crate) enum LeaderRequest {
    /// A server's heartbeat. The forwarding node has verified the server's certificate.
    Heartbeat {
        server: ServerId,
        /// The machine that sent it.
        guid: ServerGuid,
        heartbeat: Box<Heartbeat>,
    },
    /// Several encoded [`LeaderRequest::Heartbeat`]s, with one response for all. Used from [`bursar_domain::Level::SIXTH`] on.
    Heartbeats { requests: Vec<ByteBuf> },
    /// Probe results of an authority node.
    #[serde(rename = "sights")]
    ProbeReports {
        node: AuthorityNodeId,
        #[serde(rename = "sights")]
        reports: Vec<ProbeReport>,
    },
    /// Free space of a node's disk. The response has the disks of all nodes. Used from [`bursar_domain::Level::SECOND`] on.
    Disk { node: AuthorityNodeId, disk: NodeDisk },
    /// Requests a page of observations, ordered by server id.
    Observations {
        /// Start after this server.
        #[serde(rename = "behind")]
        after: Option<ServerId>,
    },
    /// Requests a page of the probe results between a server and others, in order.
    #[serde(rename = "looks")]
    PortProbes {
        server: ServerId,
        /// Start after this result.
        #[serde(rename = "behind")]
        after: Option<ProbeKey>,
    },
}

/// The leader's response.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub(crate) enum LeaderResponse {
    /// The heartbeat was stored.
    #[serde(rename = "heard")]
    HeartbeatReceived {
        /// Time until the next heartbeat, in milliseconds.
        again_ms: u64,
    },
    /// The probe results were stored.
    #[serde(rename = "seen")]
    ProbeReportsReceived,
    /// The disks of all nodes that reported theirs.
    Disks { disks: BTreeMap<AuthorityNodeId, NodeDisk> },
    /// A page of observations.
    Observations {
        observations: Vec<Observation>,
        /// Whether there are more pages.
        more: bool,
    },
    /// A page of probe results.
    #[serde(rename = "looks")]
    PortProbes {
        #[serde(rename = "looks")]
        probes: Vec<ProbeRecord>,
        /// Whether there are more pages.
        more: bool,
    },
}

/// Encodes a message. The message types use only what MessagePack supports.
pub(crate) fn encode<T: Serialize>(message: &T) -> Bytes {
    frame::encode(message).expect("a message can be encoded")
}

pub(crate) fn decode<T: DeserializeOwned>(message: &[u8]) -> Result<T, FrameError> {
    frame::decode(message)
}

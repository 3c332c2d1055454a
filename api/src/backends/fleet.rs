//! The interface between the API and the storage servers. Tests implement it with fixed responses.

use std::collections::BTreeMap;

use async_trait::async_trait;
use bursar_domain::{AuthorityNodeId, DestinationId, ServerId};
use bursar_protocol::Examined;
use bursar_wire::{
    ConnectionString,
    servers::{
        ContactError, ExamineError, FleetCounters, Inspection, NodeDisk, ObservationsError, PortProbes, ServerObservations,
    },
};
use tokio::time::Instant;

/// Queries storage servers. Every call returns by its deadline and changes nothing.
#[async_trait]
pub trait Fleet: Send + Sync + 'static {
    /// Contacts the machine of a connection string for its properties, and checks which ports are reachable in both directions
    /// between it and the authority nodes and the servers of `destination`. The result contains only obstacles found on the
    /// network, not those known to the ledger.
    async fn inspect(&self, string: &ConnectionString, destination: Option<DestinationId>, deadline: Instant) -> Inspection;

    /// Contacts the machine at its primary address, then at its secondary one. Checks its identity and whether the string has
    /// been voided.
    async fn contact(&self, string: &ConnectionString, deadline: Instant) -> Result<(), ContactError>;

    /// Asks an online server to inspect a path on its disks.
    async fn examine(&self, server: ServerId, path: &str, deadline: Instant) -> Result<Examined, ExamineError>;

    /// The leader's observations of all storage servers.
    async fn observations(&self, deadline: Instant) -> Result<ServerObservations, ObservationsError>;

    /// The last probe results between the ports of a server and its neighbours, and which servers have reported, as known by the
    /// leader.
    async fn port_probes(&self, server: ServerId, deadline: Instant) -> Result<PortProbes, ObservationsError>;

    /// The free disk space of the authority nodes, as far as this node knows.
    fn node_disks(&self) -> BTreeMap<AuthorityNodeId, NodeDisk>;

    /// Counters since the node started.
    fn counters(&self) -> FleetCounters;
}

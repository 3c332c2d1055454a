//! Connects the API to the storage servers of this node's cluster.

use std::collections::BTreeMap;

use async_trait::async_trait;
use bursar_domain::{AuthorityNodeId, DestinationId, ServerId};
use bursar_fleet::Fleet;
use bursar_protocol::Examined;
use bursar_wire::{
    ConnectionString,
    servers::{
        ContactError, ExamineError, FleetCounters, Inspection, NodeDisk, ObservationsError, PortProbes, ServerObservations,
    },
};
use tokio::time::Instant;

/// The storage servers of this node's cluster.
pub(crate) struct StorageServers(pub(crate) Fleet);

#[async_trait]
impl bursar_api::Fleet for StorageServers {
    async fn inspect(&self, string: &ConnectionString, destination: Option<DestinationId>, deadline: Instant) -> Inspection {
        self.0.inspect(string, destination, deadline).await
    }

    async fn contact(&self, string: &ConnectionString, deadline: Instant) -> Result<(), ContactError> {
        self.0.contact(string, deadline).await
    }

    async fn examine(&self, server: ServerId, path: &str, deadline: Instant) -> Result<Examined, ExamineError> {
        self.0.examine(server, path, deadline).await
    }

    async fn observations(&self, deadline: Instant) -> Result<ServerObservations, ObservationsError> {
        self.0.observations(deadline).await
    }

    async fn port_probes(&self, server: ServerId, deadline: Instant) -> Result<PortProbes, ObservationsError> {
        self.0.port_probes(server, deadline).await
    }

    fn node_disks(&self) -> BTreeMap<AuthorityNodeId, NodeDisk> {
        self.0.node_disks()
    }

    fn counters(&self) -> FleetCounters {
        self.0.counters()
    }
}

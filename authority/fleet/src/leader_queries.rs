//! Queries for the leader's observations. They work on any node.

use bursar_domain::ServerId;
use bursar_protocol::servers::ObservationsError;
use tokio::time::Instant;

use crate::{
    fleet::Shared,
    heartbeats::Observation,
    leader_rpc::{self, LeaderRequest, LeaderResponse},
    probes::ProbeRecord,
};

impl Shared {
    /// The leader's latest observation of each server, ordered by id.
    pub(crate) async fn query_observations(&self, deadline: Instant) -> Result<Vec<Observation>, ObservationsError> {
        let mut observations: Vec<Observation> = Vec::new();
        loop {
            let after = observations.last().map(|last| last.server);
            match self.query_leader(&LeaderRequest::Observations { after }, deadline).await? {
                LeaderResponse::Observations { observations: page, more } => {
                    observations.extend(page);
                    if !more {
                        return Ok(observations);
                    }
                }
                _ => return Err(invalid_response("unexpected response type")),
            }
        }
    }

    /// The latest probe results between a server and others, in both directions.
    pub(crate) async fn query_port_probes(
        &self,
        server: ServerId,
        deadline: Instant,
    ) -> Result<Vec<ProbeRecord>, ObservationsError> {
        let mut probes: Vec<ProbeRecord> = Vec::new();
        loop {
            let after = probes.last().map(ProbeRecord::key);
            match self.query_leader(&LeaderRequest::PortProbes { server, after }, deadline).await? {
                LeaderResponse::PortProbes { probes: page, more } => {
                    probes.extend(page);
                    if !more {
                        return Ok(probes);
                    }
                }
                _ => return Err(invalid_response("unexpected response type")),
            }
        }
    }

    async fn query_leader(&self, request: &LeaderRequest, deadline: Instant) -> Result<LeaderResponse, ObservationsError> {
        let answer = self.node.relay(leader_rpc::encode(request), deadline).await;
        let answer = answer.map_err(|error| ObservationsError(error.to_string()))?;
        leader_rpc::decode(&answer).map_err(|error| invalid_response(&error.to_string()))
    }
}

fn invalid_response(detail: &str) -> ObservationsError {
    ObservationsError(format!("invalid response from the leader: {detail}"))
}

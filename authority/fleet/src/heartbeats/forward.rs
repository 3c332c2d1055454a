//! Forwards heartbeats of storage servers to the leader.

use std::{sync::atomic::Ordering::Relaxed, time::Duration};

use bursar_domain::{Level, ServerGuid, ServerId, Timestamp};
use bursar_protocol::{AssignedStep, Heartbeat, ServerResponse, StatusUpdate};
use bursar_raft::Consistency;
use bytes::Bytes;
use tokio::time::{Instant, sleep_until};

use super::batches::{RelayResult, aligned_interval_ms};
use crate::{
    fleet::Shared,
    leader_rpc::{self, LeaderRequest, LeaderResponse},
    status_updates::differs_from_ledger,
    upgrades::server_assignment,
};

/// How long the leader may take to answer a heartbeat.
const HEARTBEAT_TIMEOUT: Duration = Duration::from_secs(2);

impl Shared {
    /// Forwards a heartbeat to the leader, and checks whether the ledger differs from the status updates in `reported`. The answer
    /// has what an upgrade requires of the server.
    pub(crate) async fn forward_heartbeat(
        &self,
        server: ServerId,
        guid: ServerGuid,
        mut heartbeat: Box<Heartbeat>,
        reported: Vec<StatusUpdate>,
    ) -> ServerResponse {
        // Each server has one feed, and servers choose the node for both connections at random.
        let (now, due) = (Instant::now(), self.heartbeat_batches.next_due(self.meter.feeds_open.load(Relaxed)));
        let waited_ms = due.map(|due| (due - now).as_millis() as u64);
        // The leader compares this time with its own clock.
        heartbeat.now = Timestamp(heartbeat.now.0.saturating_add(waited_ms.unwrap_or(0)));
        let version = heartbeat.plain_version().to_owned();
        let deadline = due.unwrap_or(now) + HEARTBEAT_TIMEOUT;
        let message = leader_rpc::encode(&LeaderRequest::Heartbeat { server, guid, heartbeat });
        let relay = self.relay_heartbeat(message, due, deadline);
        let confirm = async { Ok(self.confirm_order(server, &version, deadline).await) };
        // Between distant sites, the timeout is too short for one after the other.
        match tokio::try_join!(biased; relay, confirm) {
            Ok((again_ms, is_confirmed)) => {
                self.meter.heartbeats_relayed.fetch_add(1, Relaxed);
                let again_ms = waited_ms.map_or(again_ms, |waited_ms| aligned_interval_ms(again_ms, waited_ms));
                let state = self.node.latest();
                let ledger_differs = reported.into_iter().any(|update| differs_from_ledger(&state, server, update));
                // Without a confirmation, the next heartbeat gets the order.
                let assignment = server_assignment(&state, server, &version)
                    .filter(|assignment| is_confirmed || assignment.step != AssignedStep::Switch);
                ServerResponse::HeartbeatReceived { again_ms, level: state.level(), ledger_differs, assignment }
            }
            Err(detail) => {
                self.meter.heartbeats_unanswered.fetch_add(1, Relaxed);
                ServerResponse::Unavailable { detail }
            }
        }
    }

    /// Sends a heartbeat to the leader with the batch at `due`, or else at once.
    async fn relay_heartbeat(&self, message: Bytes, due: Option<Instant>, deadline: Instant) -> RelayResult {
        // Boxed, because most heartbeats of a batch never need this large future.
        let relay = |message| Box::pin(self.call_leader_with_heartbeats(message, deadline));
        match due {
            Some(due) if self.node.latest().level() >= Level::SIXTH => self.heartbeat_batches.send(due, message, relay).await,
            // The leader may not know batches. Requests that arrive together still share its round.
            Some(due) => {
                sleep_until(due).await;
                relay(message).await
            }
            None => relay(message).await,
        }
    }

    async fn call_leader_with_heartbeats(&self, message: Bytes, deadline: Instant) -> RelayResult {
        let response = self.node.relay(message, deadline).await.map_err(|error| error.to_string())?;
        match leader_rpc::decode(&response).map_err(|error| error.to_string())? {
            LeaderResponse::HeartbeatReceived { again_ms } => Ok(again_ms),
            _ => Err("unexpected response type from the leader".to_owned()),
        }
    }

    /// Catches up with the leader if the server is ordered to switch, and reports whether it has. This node may lag
    /// behind: by an obsolete order, the server would switch to the release although it has acknowledged that the upgrade was
    /// aborted.
    async fn confirm_order(&self, server: ServerId, version: &str, deadline: Instant) -> bool {
        server_assignment(&self.node.latest(), server, version).is_some_and(|assignment| assignment.step == AssignedStep::Switch)
            && Box::pin(self.node.read(Consistency::Linearizable, None, deadline)).await.is_ok()
    }
}

//! Linearizable reads: finds the read index, the last log entry that must be applied before a read.
//!
//! One round that confirms the leadership serves all reads that are waiting when it starts. On other nodes a round is one request
//! to the leader, which joins the leader's own rounds.

use std::sync::Arc;

use bursar_net::Lane;
use openraft::{
    ReadPolicy,
    error::{LinearizableReadError, RaftError},
};
use tokio::time::Instant;

use crate::{
    counters::Meter,
    error::Unavailability,
    leader::rounds::Rounds,
    network::{
        peers::{PeerCallError, Peers},
        wire::{
            self,
            forward::{ForwardRequest, ForwardResponse},
        },
    },
    node::leadership::{Leader, Leadership},
    timing::Timing,
    types::Raft,
};

/// The read index, or why it could not be confirmed.
pub(crate) type Round = Result<u64, RoundError>;

/// Why a round did not confirm the leadership.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RoundError {
    /// Temporary: a later round may succeed.
    Unavailable(Unavailability),
    /// The Raft core has stopped.
    Stopped,
}

/// Finds the read index, so that reads include everything committed before them.
pub(crate) struct ReadIndex {
    leadership: Leadership,
    /// Rounds on this node's own core, while it leads.
    local: Arc<Rounds<Round>>,
    /// Requests to the leader, while another node leads.
    remote: Arc<Rounds<Round>>,
}

impl ReadIndex {
    pub(crate) fn new(timing: &Timing, raft: &Raft, leadership: &Leadership, peers: &Arc<Peers>, meter: &Arc<Meter>) -> Self {
        let timing = timing.clone();
        let timeout = move || timing.get().round();
        let no_quorum = Err(RoundError::Unavailable(Unavailability::NoQuorum));
        let local = {
            let (raft, meter) = (raft.clone(), Arc::clone(meter));
            Rounds::new(timeout.clone(), no_quorum, move || {
                meter.read_rounds.increment();
                confirm(raft.clone())
            })
        };
        let remote = {
            let (leadership, peers) = (leadership.clone(), Arc::clone(peers));
            Rounds::new(timeout.clone(), no_quorum, move || {
                request_read_index(leadership.clone(), Arc::clone(&peers), Instant::now() + timeout())
            })
        };
        Self { leadership: leadership.clone(), local, remote }
    }

    /// A round that starts after this call, wherever the leader is.
    pub(crate) async fn round(&self) -> Round {
        match self.leadership.leader() {
            Leader::Own => self.local.next().await,
            Leader::Other(_) => self.remote.next().await,
            Leader::Unknown => Err(RoundError::Unavailable(Unavailability::NoLeader)),
        }
    }

    /// A round that starts after this call; fails unless this node leads.
    pub(crate) async fn round_as_leader(&self) -> Round {
        match self.leadership.leader() {
            Leader::Own => self.local.next().await,
            Leader::Other(_) | Leader::Unknown => Err(RoundError::Unavailable(Unavailability::NoLeader)),
        }
    }
}

/// Confirms the leadership with one round of heartbeats.
async fn confirm(raft: Raft) -> Round {
    match raft.get_read_linearizer(ReadPolicy::ReadIndex).await {
        Ok(linearizer) => Ok(linearizer.read_log_id().index()),
        Err(RaftError::APIError(LinearizableReadError::ForwardToLeader(_))) => {
            Err(RoundError::Unavailable(Unavailability::NoLeader))
        }
        Err(RaftError::APIError(LinearizableReadError::QuorumNotEnough(_))) => {
            Err(RoundError::Unavailable(Unavailability::NoQuorum))
        }
        Err(RaftError::Fatal(_)) => Err(RoundError::Stopped),
    }
}

/// Requests the read index from the leader.
async fn request_read_index(leadership: Leadership, peers: Arc<Peers>, deadline: Instant) -> Round {
    let unavailable = |reason| Err(RoundError::Unavailable(reason));
    let Leader::Other(leader) = leadership.leader() else { return unavailable(Unavailability::NoLeader) };
    let remaining_ms = wire::remaining_ms(deadline);
    let request = wire::encode(&ForwardRequest::ReadIndex { remaining_ms });
    match peers.call(leader, Lane::Forward, request, deadline).await.map(|answer| wire::decode(&answer)) {
        Ok(Ok(ForwardResponse::ReadAt { index })) => Ok(index),
        Ok(Ok(ForwardResponse::NoQuorum)) => unavailable(Unavailability::NoQuorum),
        Ok(Ok(ForwardResponse::NotUnderstood)) => unavailable(Unavailability::NotUnderstood),
        Ok(Ok(_)) => unavailable(Unavailability::NoLeader),
        Ok(Err(error)) => {
            tracing::warn!(leader, %error, "cannot decode the leader's answer to a read index request");
            unavailable(Unavailability::NotUnderstood)
        }
        Err(PeerCallError::NotSent(_) | PeerCallError::Unknown(_)) => unavailable(Unavailability::LeaderUnreachable),
    }
}

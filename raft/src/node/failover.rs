//! Fast failover after the leader's process has ended.
//!
//! The kernel closes the connections of such a process, and refuses new ones. A follower that sees both need not wait for the
//! leader's lease and the election timeout: it drops the lease and starts a pre-vote. The pre-vote succeeds only if a quorum has
//! dropped the lease, so one follower with a wrong route cannot replace a working leader. Reads do not depend on the lease.
//!
//! A machine that loses its power or its network closes nothing. Then the timeouts apply.

use std::{sync::Arc, time::Duration};

use openraft::{async_runtime::watch::WatchReceiver, error::Fatal, raft::TransferLeaderRequest};
use tokio::time::sleep;

use crate::{
    network::{
        append_connections::AppendConnections,
        peers::{Peers, PortStatus},
    },
    node::leadership::{Leader, Leadership},
    types::{Raft, TypeConfig, Vote},
};

/// The number of dials after a closed connection. A process that is ending may still accept one, and then reset it.
const DIALS_MAX: u32 = 3;
/// The number of pre-votes of each follower. Others may not have noticed the failure at the time of the first one.
const PRE_VOTES_MAX: u32 = 3;

pub(crate) struct Failover {
    pub(crate) id: u64,
    pub(crate) raft: Raft,
    pub(crate) leadership: Leadership,
    pub(crate) peers: Arc<Peers>,
    pub(crate) connections: AppendConnections,
    /// Time between the pre-votes of two followers. Candidates that start at the same time split the votes.
    pub(crate) turn: Duration,
}

impl Failover {
    /// Returns when the core stops.
    pub(crate) async fn run(self) {
        let mut changes = self.connections.changes();
        while changes.changed().await.is_ok() {
            let vote = self.vote();
            if let Leader::Other(leader) = self.leadership.leader()
                && self.has_ended(leader).await
                && self.replace(leader, vote).await.is_err()
            {
                return;
            }
        }
    }

    async fn has_ended(&self, leader: u64) -> bool {
        for _ in 0..DIALS_MAX {
            if self.connections.exist_from(leader) {
                return false;
            }
            match self.peers.probe(leader).await {
                PortStatus::Closed => return !self.connections.exist_from(leader),
                PortStatus::Open => return false,
                PortStatus::Unknown => sleep(self.turn / 5).await,
            }
        }
        false
    }

    /// Starts pre-votes in turn with the other voters, as long as this node has `vote` for `leader`.
    async fn replace(&self, leader: u64, vote: Vote) -> Result<(), Fatal<TypeConfig>> {
        tracing::info!(leader, "leader refuses connections, starting an election");
        // A transfer to another node only ends the lease, for the rest of the term. The core ignores it if its vote has changed.
        let _accepted = self.raft.handle_transfer_leader(TransferLeaderRequest::new(vote, leader, None)).await?;
        let voters: Vec<_> = self.leadership.roles().borrow_watched().membership_config.voter_ids().collect();
        let candidates = || voters.iter().filter(|voter| **voter != leader).zip(0_u32..);
        let Some((_, rank)) = candidates().find(|(voter, _)| **voter == self.id) else { return Ok(()) };
        let round: Duration = candidates().map(|_| self.turn).sum();
        sleep(self.turn / 5 + self.turn * rank).await;
        for _ in 0..PRE_VOTES_MAX {
            if self.vote() != vote {
                break;
            }
            self.raft.trigger().elect(true).await?;
            sleep(round).await;
        }
        Ok(())
    }

    fn vote(&self) -> Vote {
        self.leadership.roles().borrow_watched().vote
    }
}

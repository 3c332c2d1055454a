//! Starts elections and sends heartbeats. The timers of the Raft core cannot change while it runs, so they serve only a
//! leader whose leadership transfer has failed.
//!
//! A voter campaigns when the leader's lease and the election delay have passed. If the leader's process has ended, its kernel
//! closes its connections and refuses new ones; a follower that sees both campaigns at once.
//!
//! A campaign starts with a pre-vote, which succeeds only if the lease has ended on a quorum. So one follower with a wrong route
//! cannot replace a working leader. Voters campaign in turns, those at preferred sites first: together they would split the votes.

use std::{sync::Arc, time::Duration};

use bursar_domain::{AuthorityNodeId, Hash, plan::leadership::rank};
use bursar_storage::log::RaftLog;
use openraft::{ServerState, error::Fatal};
use tokio::time::{Instant, sleep, sleep_until};

use crate::{
    convert,
    log::repair::LogRepair,
    network::{
        append_connections::AppendConnections,
        peers::{Peers, PortStatus},
    },
    node::{
        leadership::{Leader, Leadership},
        lease::Lease,
    },
    state_machine::published::PublishedState,
    timing::Timing,
    types::{Raft, Roles, TypeConfig},
};

/// The number of dials after a closed connection. A process that is ending may still accept one, and then reset it.
const DIALS_MAX: u32 = 3;
/// The number of pre-votes of each follower after the leader's process has ended. Others may not have noticed that at the first.
const PRE_VOTES_MAX: u32 = 3;

type Stopped = Fatal<TypeConfig>;

pub(crate) struct Elections {
    pub(crate) id: u64,
    pub(crate) raft: Raft,
    pub(crate) leadership: Leadership,
    pub(crate) lease: Lease,
    pub(crate) timing: Timing,
    pub(crate) peers: Arc<Peers>,
    pub(crate) connections: AppendConnections,
    pub(crate) published: Arc<PublishedState>,
    pub(crate) log: RaftLog,
    pub(crate) repair: LogRepair,
}

/// The place of this node among the candidates.
#[derive(Clone, Copy)]
struct Turn {
    before: u32,
    candidates: u32,
}

impl Elections {
    /// Returns when the core stops.
    pub(crate) async fn run(self) {
        let _stopped = tokio::select! {
            stopped = self.send_heartbeats() => stopped,
            stopped = self.campaign_after_timeouts() => stopped,
            stopped = self.campaign_after_crashes() => stopped,
            stopped = self.campaign_after_failed_transfers() => stopped,
        };
    }

    async fn send_heartbeats(&self) -> Result<(), Stopped> {
        loop {
            self.leadership.wait_for_leadership().await;
            self.raft.trigger().heartbeat().await?;
            sleep(self.timing.get().heartbeat).await;
        }
    }

    async fn campaign_after_timeouts(&self) -> Result<(), Stopped> {
        let mut changes = self.leadership.roles();
        let (mut vote, mut not_before) = (changes.current().vote, Instant::now());
        loop {
            let (roles, timeouts) = (changes.current(), self.timing.get());
            let Some(turn) = self.turn(&roles).filter(|_| roles.state != ServerState::Leader) else {
                changes.changed().await.map_err(|_| Fatal::Stopped)?;
                continue;
            };
            let step = self.shortest_turn().max(timeouts.lease.saturating_sub(timeouts.election_delay) / turn.candidates);
            let delay = timeouts.election_delay + step * turn.before + self.jitter(&roles, step / 4);
            if roles.vote != vote {
                (vote, not_before) = (roles.vote, Instant::now() + timeouts.first_append() + delay);
            }
            let is_alone = roles.membership_config.voter_ids().eq([self.id]) && roles.state != ServerState::Candidate;
            let due = not_before.max(self.lease.expires_at() + delay);
            if is_alone {
                self.raft.trigger().elect(false).await?;
                changes.clone().wait_for(|current| (*current != roles).then_some(())).await.ok_or(Fatal::Stopped)?;
            } else if due <= Instant::now() {
                self.campaign().await?;
                not_before = Instant::now() + timeouts.election_delay.max(step * turn.candidates);
            } else {
                tokio::select! {
                    () = sleep_until(due) => {}
                    changed = changes.changed() => changed.map_err(|_| Fatal::Stopped)?,
                }
            }
        }
    }

    async fn campaign_after_crashes(&self) -> Result<(), Stopped> {
        let mut changes = self.connections.changes();
        while changes.changed().await.is_ok() {
            let roles = self.roles();
            let Leader::Other(leader) = self.leadership.leader() else { continue };
            if self.has_ended(leader).await && self.roles().vote == roles.vote {
                tracing::info!(leader, "leader refuses connections, starting an election");
                self.lease.end();
                self.replace(&roles).await?;
            }
        }
        Ok(())
    }

    /// A leader that has started a transfer refuses all requests until the next term. If the target does not take over, only the
    /// core's election timer lets that leader campaign. The timer does nothing else on a leader.
    async fn campaign_after_failed_transfers(&self) -> Result<(), Stopped> {
        loop {
            let term = self.leadership.wait_for_leadership().await;
            self.raft.runtime_config().elect(true);
            self.leadership.wait_for_leadership_loss(term).await;
            self.raft.runtime_config().elect(false);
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
                PortStatus::Unknown => sleep(self.shortest_turn() / 5).await,
            }
        }
        false
    }

    /// Campaigns in turn with the other voters, as long as this node has the vote of `roles`.
    async fn replace(&self, roles: &Roles) -> Result<(), Stopped> {
        let (Some(turn), step) = (self.turn(roles), self.shortest_turn()) else { return Ok(()) };
        sleep(step / 5 + step * turn.before).await;
        for _ in 0..PRE_VOTES_MAX {
            if self.roles().vote != roles.vote {
                break;
            }
            self.campaign().await?;
            sleep(step * turn.candidates).await;
        }
        Ok(())
    }

    async fn campaign(&self) -> Result<(), Stopped> {
        // The leader sends no heartbeat while the last one waits for this disk, and this node could not store its own vote.
        let is_syncing = self.log.sync_times().pending.is_some_and(|pending| pending > self.timing.get().heartbeat);
        if !is_syncing && self.repair.allows_campaign() && self.lease.release_if_expired().await? {
            self.raft.trigger().elect(true).await?;
        }
        Ok(())
    }

    /// `None` if this node does not vote. One whose removal is not committed yet may be needed to commit it.
    fn turn(&self, roles: &Roles) -> Option<Turn> {
        let mut all = roles.membership_config.voter_ids().chain(roles.committed_membership_config.voter_ids());
        all.find(|voter| *voter == self.id)?;
        let state = self.published.state();
        let order = |node| (rank(&state, AuthorityNodeId(node)), node);
        let others =
            roles.membership_config.voter_ids().filter(|voter| *voter != self.id && Some(*voter) != roles.current_leader);
        Some(others.fold(Turn { before: 0, candidates: 1 }, |turn, other| Turn {
            before: turn.before + u32::from(order(other) < order(self.id)),
            candidates: turn.candidates + 1,
        }))
    }

    /// In this time, the vote request of a candidate reaches the next one.
    fn shortest_turn(&self) -> Duration {
        let timeouts = self.timing.get();
        timeouts.heartbeat / 3 + timeouts.round_trip
    }

    /// Differs by node and term. Nodes that disagree about their order would otherwise split the votes again and again.
    fn jitter(&self, roles: &Roles, max: Duration) -> Duration {
        let term = convert::vote_to_store(roles.vote).term;
        max * u32::from(Hash::of([self.id, term].map(u64::to_le_bytes).as_flattened()).0[0]) / 256
    }

    fn roles(&self) -> Roles {
        self.leadership.roles().current()
    }
}

//! Leadership transfer, on the leader.

use std::sync::Arc;

use tokio::time::Instant;

use crate::{
    counters::Meter,
    error::{RequestOutcome, Unavailability},
    leader::probe::MemberProbe,
    node::{
        leadership::{Leader, Leadership},
        status::{PeerStatus, peers},
    },
    timing::Timing,
    types::{Metrics, Raft},
};

/// Transfers the leadership from this node to another.
pub(crate) struct LeadershipTransfer {
    pub(crate) id: u64,
    pub(crate) raft: Raft,
    pub(crate) leadership: Leadership,
    pub(crate) timing: Timing,
    pub(crate) meter: Arc<Meter>,
}

/// Why the leadership was not transferred.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LeadershipTransferError {
    /// The target does not vote.
    NotAVoter(u64),
    /// The target votes, but does not respond or has not caught up.
    Silent(u64),
    /// There is no other voter.
    NoOtherVoter,
    /// This node does not lead, or the transfer did not complete in time.
    Unavailable {
        reason: Unavailability,
        /// Whether the leadership may have been transferred.
        fate: RequestOutcome,
    },
    /// The Raft core has stopped. Nothing was transferred.
    Stopped,
}

impl LeadershipTransferError {
    /// No transfer was started.
    pub(crate) const fn not_done(reason: Unavailability) -> Self {
        Self::Unavailable { reason, fate: RequestOutcome::NotDone }
    }

    /// A node may take over, or may have done so.
    pub(crate) const fn unknown(reason: Unavailability) -> Self {
        Self::Unavailable { reason, fate: RequestOutcome::Unknown }
    }
}

impl LeadershipTransfer {
    /// Transfers the leadership to `to`, or to the most up-to-date voter that responds. Returns the new leader.
    pub(crate) async fn to(&self, to: Option<u64>, deadline: Instant) -> Result<u64, LeadershipTransferError> {
        let metrics = self.leadership.metrics();
        if self.leadership.leader() != Leader::Own {
            return Err(LeadershipTransferError::not_done(Unavailability::NoLeader));
        }
        let others: Vec<u64> = metrics.membership_config.voter_ids().filter(|voter| *voter != self.id).collect();
        let candidates = match to {
            Some(to) if to == self.id => return Ok(to),
            Some(to) if others.contains(&to) => vec![to],
            Some(to) => return Err(LeadershipTransferError::NotAVoter(to)),
            None if others.is_empty() => return Err(LeadershipTransferError::NoOtherVoter),
            None => others,
        };
        let target = self.target(&candidates, deadline).await.ok_or(match to {
            Some(to) => LeadershipTransferError::Silent(to),
            None => LeadershipTransferError::not_done(Unavailability::NoQuorum),
        })?;
        match self.transfer_to(target, deadline).await? {
            // The target has failed meanwhile, and an election has followed.
            leader if to.is_some_and(|to| to != leader) => Err(LeadershipTransferError::Silent(target)),
            leader => self.require_other(leader),
        }
    }

    /// Transfers the leadership to the most up-to-date of `candidates` that responds. All of them must be voters. Returns the new
    /// leader.
    pub(crate) async fn to_one_of(&self, candidates: &[u64], deadline: Instant) -> Result<u64, LeadershipTransferError> {
        if self.leadership.leader() != Leader::Own {
            return Err(LeadershipTransferError::not_done(Unavailability::NoLeader));
        }
        let target =
            self.target(candidates, deadline).await.ok_or(LeadershipTransferError::not_done(Unavailability::NoQuorum))?;
        self.require_other(self.transfer_to(target, deadline).await?)
    }

    fn require_other(&self, leader: u64) -> Result<u64, LeadershipTransferError> {
        if leader == self.id { Err(LeadershipTransferError::not_done(Unavailability::NoQuorum)) } else { Ok(leader) }
    }

    /// The candidate that can take over soonest; `None` if none of them responds and has caught up. A transfer cannot be called
    /// off, so only responses to requests that are sent after this call count. A target that lags would not be elected, and the
    /// election that follows would interrupt its snapshot.
    async fn target(&self, candidates: &[u64], deadline: Instant) -> Option<u64> {
        let probe = MemberProbe::start(&self.leadership.metrics());
        let timeouts = self.timing.get();
        let responding = |metrics: &Metrics| {
            let responding = probe.responding(metrics);
            peers(metrics).into_iter().filter(move |peer| responding.contains(&peer.id) && candidates.contains(&peer.id.0))
        };
        // The first to respond need not be the most up-to-date one.
        let all = |metrics: &Metrics| (responding(metrics).count() == candidates.len()).then_some(());
        let _in_time = self.leadership.until(deadline.min(probe.started_at + timeouts.heartbeat * 2), all).await;
        let best = |metrics: &Metrics| {
            most_up_to_date(responding(metrics).filter(|peer| peer.has_caught_up_with(probe.last_entry)), candidates)
        };
        self.leadership.until(deadline.min(probe.started_at + timeouts.silence_max()), best).await
    }

    /// Returns the next leader. If the target does not take over, that can be this node again.
    async fn transfer_to(&self, target: u64, deadline: Instant) -> Result<u64, LeadershipTransferError> {
        let term = self.leadership.metrics().current_term;
        self.meter.transfers_started.increment();
        self.raft.trigger().transfer_leader(target).await.map_err(|_| LeadershipTransferError::Stopped)?;
        let elected = self.leadership.until_leader(deadline, |leader| match leader {
            Leader::Other(leader) => Some(leader),
            Leader::Own if self.leadership.term() > Some(term) => Some(self.id),
            Leader::Own | Leader::Unknown => None,
        });
        elected.await.ok_or(LeadershipTransferError::unknown(Unavailability::NoLeader))
    }
}

/// The responding candidate with the most log entries: nothing can be decided until it has all of them.
fn most_up_to_date(responding_peers: impl Iterator<Item = PeerStatus>, candidates: &[u64]) -> Option<u64> {
    responding_peers.filter(|peer| candidates.contains(&peer.id.0)).max_by_key(|peer| peer.matched).map(|peer| peer.id.0)
}

/// Transfer requests that the leader did not answer.
#[derive(Debug, Default)]
pub(crate) struct UnansweredTransfers {
    /// The last leader that did not answer a transfer request.
    former: Option<u64>,
}

impl UnansweredTransfers {
    /// Records that `leader` did not answer, and may have transferred the leadership.
    pub(crate) fn record(&mut self, leader: Option<u64>) {
        self.former = leader.or(self.former);
    }

    /// The new leader after an unanswered request, if it is `to` or no target was given. If the leader that got the request
    /// no longer leads, the transfer has succeeded. A request to the new leader would transfer the leadership again.
    pub(crate) fn successor(&self, leader: Option<u64>, to: Option<u64>) -> Option<u64> {
        let former = self.former?;
        leader.filter(|leader| *leader != former && to.is_none_or(|to| to == *leader))
    }

    /// What is known about the transfer so far.
    pub(crate) fn fate(&self) -> RequestOutcome {
        if self.former.is_some() { RequestOutcome::Unknown } else { RequestOutcome::NotDone }
    }
}

#[cfg(test)]
mod tests {
    use bursar_domain::AuthorityNodeId;

    use super::*;

    fn peer(id: u64, matched: Option<u64>) -> PeerStatus {
        PeerStatus { id: AuthorityNodeId(id), matched, lag: None, last_ack_ms: Some(5) }
    }

    #[test]
    fn transfer_prefers_the_most_up_to_date_voter() {
        let responding_peers = || [peer(2, Some(10)), peer(3, Some(900)), peer(4, None), peer(5, Some(1_000))].into_iter();
        assert_eq!(most_up_to_date(responding_peers(), &[2, 3, 4]), Some(3));
        assert_eq!(most_up_to_date(responding_peers(), &[2, 4]), Some(2), "the best of the candidates");
        assert_eq!(most_up_to_date(responding_peers(), &[6]), None, "it does not respond");
    }

    #[test]
    fn new_leader_is_a_success_only_after_an_unanswered_request() {
        let mut unanswered = UnansweredTransfers::default();
        assert_eq!(unanswered.successor(Some(3), None), None, "no transfer was requested");
        assert_eq!(unanswered.fate(), RequestOutcome::NotDone);

        unanswered.record(Some(2));
        assert_eq!(unanswered.fate(), RequestOutcome::Unknown);
        assert_eq!(unanswered.successor(Some(2), None), None, "it still leads");
        assert_eq!(unanswered.successor(None, None), None);
        assert_eq!(unanswered.successor(Some(3), None), Some(3));
        assert_eq!(unanswered.successor(Some(3), Some(3)), Some(3));
        assert_eq!(unanswered.successor(Some(3), Some(4)), None, "not the requested target");
    }
}

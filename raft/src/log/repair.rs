//! The repair of a log whose last write was damaged, and may have been acknowledged.
//!
//! That write held entries or a vote. Any other voter may count on it, as a leader or as a candidate, so the node first asks all of
//! them for their terms and logs. Until they have responded, it accepts no leader and grants no vote. It then adopts the highest
//! term, and acts as if it had voted in it and had the longest of these logs. The repair ends when that is true of its own disk.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use bursar_net::{Blocking, Lane};
use bursar_storage::log::{LogPosition, RaftLog, Vote};
use futures_util::future::join_all;
use openraft::{error::RaftError, raft::VoteRequest};
use tokio::{
    sync::watch,
    time::{Instant, sleep, timeout},
};

use crate::{
    convert,
    log::store::durably,
    network::{
        peers::Peers,
        wire::{
            self,
            vote::{Ballot, Candidacy, VoteLaneRequest, VoteLaneResponse},
        },
    },
    node::leadership::Leadership,
    types::{Raft, TypeConfig},
};

const SURVEY_TIMEOUT: Duration = Duration::from_secs(2);
const RETRY_DELAY: Duration = Duration::from_millis(200);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    Surveying,
    /// The lost write had at most this term, and at most this entry if it was committed.
    Restoring {
        term: u64,
        last: Option<LogPosition>,
    },
    Intact,
}

impl Stage {
    fn allows_vote(self, candidate_term: u64, candidate_last: Option<LogPosition>) -> bool {
        match self {
            Self::Surveying => false,
            Self::Restoring { term, last } => candidate_term > term && candidate_last >= last,
            Self::Intact => true,
        }
    }
}

/// Clones share the repair.
#[derive(Clone)]
pub(crate) struct LogRepair {
    log: RaftLog,
    stage: watch::Sender<Stage>,
}

impl LogRepair {
    pub(crate) fn of(log: &RaftLog) -> Self {
        Self { log: log.clone(), stage: watch::Sender::new(if log.needs_repair() { Stage::Surveying } else { Stage::Intact }) }
    }

    pub(crate) fn is_done(&self) -> bool {
        *self.stage.borrow() == Stage::Intact
    }

    pub(crate) fn allows_vote(&self, candidacy: &Candidacy) -> bool {
        self.stage.borrow().allows_vote(candidacy.vote.term, candidacy.last)
    }

    pub(crate) fn allows_campaign(&self) -> bool {
        let Ballot { vote, last, .. } = Ballot::refusal(&self.log);
        self.stage.borrow().allows_vote(vote.term + 1, last)
    }

    /// Whether this node may accept entries. Waits for the survey for some time.
    pub(crate) async fn allows_leader(&self) -> bool {
        let mut stages = self.stage.subscribe();
        timeout(SURVEY_TIMEOUT, stages.wait_for(|stage| *stage != Stage::Surveying)).await.is_ok()
    }

    /// Returns when the log is intact, or the node stops.
    pub(crate) async fn run(self, raft: Raft, leadership: Leadership, peers: Arc<Peers>, blocking: Arc<dyn Blocking>) {
        if self.is_done() {
            return;
        }
        tracing::warn!("last write to the log was damaged, not voting until the other nodes have restored it");
        let ballots = self.survey(&leadership, &peers).await;
        let own = self.log.vote().unwrap_or_default();
        let newest = ballots.values().map(|ballot| ballot.vote).max_by_key(|vote| vote.term).unwrap_or(own);
        if newest.term > own.term && self.adopt_term(&raft, newest).await.is_err() {
            return;
        }
        let term = newest.term.max(own.term);
        let last = ballots.values().filter_map(|ballot| ballot.last).max();
        self.stage.send_replace(Stage::Restoring { term, last });
        // After a committed vote, the core grants no other one in the same term.
        let is_restored = |own: Ballot| own.last >= last && (own.vote.committed || own.vote.term > term);
        while !is_restored(Ballot::refusal(&self.log)) {
            sleep(RETRY_DELAY).await;
        }
        self.finish(&blocking).await;
    }

    /// Returns once the core has stored the term of `newest`, and therefore refuses the leaders of earlier terms.
    async fn adopt_term(&self, raft: &Raft, newest: Vote) -> Result<(), RaftError<TypeConfig>> {
        loop {
            let own = Ballot::refusal(&self.log);
            let request = VoteRequest {
                vote: convert::vote(Vote { committed: false, ..newest }),
                last_log_id: own.last.map(convert::log_id),
                // After a restart the core holds the lease of its last leader, which only a transfer overrides.
                leadership_transfer_from: Some(convert::vote(own.vote)),
            };
            // The response goes to no candidate, so it counts in no election.
            let response = raft.vote(request).await?;
            if response.vote_granted || convert::vote_to_store(response.vote).term >= newest.term {
                return Ok(());
            }
            tracing::warn!(term = newest.term, %response, "cannot adopt the newest term, retrying");
            sleep(RETRY_DELAY).await;
        }
    }

    /// The ballots of all other voters.
    async fn survey(&self, leadership: &Leadership, peers: &Arc<Peers>) -> BTreeMap<u64, Ballot> {
        let mut ballots = BTreeMap::new();
        loop {
            let metrics = leadership.metrics();
            // A pre-vote changes nothing, and nodes of every version respond to it with their vote and their last entry.
            let vote = Vote { term: 0, leader: metrics.id, committed: false };
            let request = wire::encode(&VoteLaneRequest::PreVote(Candidacy { vote, last: None, leadership_transfer: false }));
            let ask = async |node: u64| {
                let response = peers.call(node, Lane::Vote, request.clone(), Instant::now() + SURVEY_TIMEOUT).await.ok()?;
                let Ok(VoteLaneResponse::Ballot(ballot)) = wire::decode(&response) else { return None };
                Some((node, ballot))
            };
            let missing = |node: &u64| *node != metrics.id && !ballots.contains_key(node);
            let missing: Vec<_> = metrics.membership_config.voter_ids().filter(missing).collect();
            ballots.extend(join_all(missing.into_iter().map(ask)).await.into_iter().flatten());
            if metrics.membership_config.voter_ids().all(|node| node == metrics.id || ballots.contains_key(&node)) {
                return ballots;
            }
            sleep(RETRY_DELAY).await;
        }
    }

    async fn finish(&self, blocking: &Arc<dyn Blocking>) {
        // A failed sync stops the node.
        let Ok(()) = durably("sync the log", |done| self.log.sync(done)).await else { return };
        let log = self.log.clone();
        if let Ok(Err(error)) = blocking.run(move || log.confirm_repair()).await {
            tracing::warn!(%error, "cannot record the repair of the log, repeating it at the next start");
        }
        self.stage.send_replace(Stage::Intact);
        tracing::info!("log repaired");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn vote_needs_a_later_term_and_all_that_may_be_lost() {
        let at = |index| Some(LogPosition { term: 3, index });
        let stage = Stage::Restoring { term: 4, last: at(9) };
        assert!(stage.allows_vote(5, at(9)));
        assert!(!stage.allows_vote(4, at(9)), "it may have voted in that term");
        assert!(!stage.allows_vote(5, at(8)), "it may have acknowledged the entry");
        assert!(!Stage::Surveying.allows_vote(5, at(9)));
    }
}

//! Answers requests on the vote lane. The leader's lease and the repair of the log can refuse a candidate before the core sees it.

use std::sync::Arc;

use bursar_storage::log::{RaftLog, Vote};
use openraft::error::{Fatal, RaftError};

use crate::{
    counters::Meter,
    log::repair::LogRepair,
    network::{
        lanes::check_sender,
        wire::{
            self,
            vote::{Ballot, Candidacy, VoteLaneRequest, VoteLaneResponse},
        },
    },
    node::lease::Lease,
    types::{Raft, TypeConfig},
};

pub(crate) struct VoteServer {
    pub(crate) id: u64,
    pub(crate) raft: Raft,
    pub(crate) log: RaftLog,
    pub(crate) lease: Lease,
    pub(crate) repair: LogRepair,
    pub(crate) meter: Arc<Meter>,
}

impl VoteServer {
    pub(crate) async fn answer(&self, caller: u64, request: &[u8]) -> VoteLaneResponse {
        let request = wire::decode::<VoteLaneRequest>(request).map_err(|error| error.to_string());
        match request.and_then(|request| check_sender(caller, request.sender_vote()).map(|()| request)) {
            Ok(request) => {
                self.handle(request).await.unwrap_or_else(|error| VoteLaneResponse::Stopped { detail: error.to_string() })
            }
            Err(refusal) => {
                tracing::warn!(caller, refusal, "rejected a request on the vote lane");
                VoteLaneResponse::Stopped { detail: refusal }
            }
        }
    }

    async fn handle(&self, request: VoteLaneRequest) -> Result<VoteLaneResponse, RaftError<TypeConfig>> {
        match &request {
            VoteLaneRequest::Vote(_) => self.meter.votes_received.increment(),
            VoteLaneRequest::PreVote(_) => self.meter.pre_votes_received.increment(),
            VoteLaneRequest::TransferLeader(_) => self.meter.transfers_received.increment(),
        }
        let own = self.log.vote().unwrap_or_default();
        Ok(match request {
            VoteLaneRequest::Vote(candidacy) | VoteLaneRequest::PreVote(candidacy)
                if !self.considers(&candidacy, own).await? =>
            {
                VoteLaneResponse::Ballot(Ballot::refusal(&self.log))
            }
            VoteLaneRequest::Vote(candidacy) => {
                VoteLaneResponse::Ballot(self.raft.vote(candidacy.into_request(own)).await?.into())
            }
            VoteLaneRequest::PreVote(candidacy) => {
                VoteLaneResponse::Ballot(self.raft.pre_vote(candidacy.into_request(own)).await?.into())
            }
            VoteLaneRequest::TransferLeader(transfer) if transfer.to == self.id && !self.repair.allows_campaign() => {
                VoteLaneResponse::Stopped { detail: "its log is being repaired".to_owned() }
            }
            VoteLaneRequest::TransferLeader(transfer) => self.raft.handle_transfer_leader(transfer.into()).await?.into(),
        })
    }

    async fn considers(&self, candidacy: &Candidacy, own: Vote) -> Result<bool, Fatal<TypeConfig>> {
        Ok(self.repair.allows_vote(candidacy) && (candidacy.is_successor_of(own) || self.lease.release_if_expired().await?))
    }
}

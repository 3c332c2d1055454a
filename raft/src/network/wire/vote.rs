//! Votes, pre-votes and leadership transfers.

use bursar_storage::log::{self, LogPosition, RaftLog};
use openraft::raft::{TransferLeaderError, TransferLeaderRequest, TransferLeaderResponse, VoteRequest, VoteResponse};
use serde::{Deserialize, Serialize};

use crate::{convert, types::TypeConfig};

/// Requests on the vote lane.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum VoteLaneRequest {
    /// Requests a vote.
    Vote(Candidacy),
    /// Asks whether the node would grant a vote. Changes nothing.
    PreVote(Candidacy),
    /// Transfers the leadership to the given node. Sent to all nodes.
    TransferLeader(LeadershipTransferMessage),
}

impl VoteLaneRequest {
    /// The vote of the sender: of the candidate, or of the leader that transfers its leadership.
    pub(crate) fn sender_vote(&self) -> log::Vote {
        match self {
            Self::Vote(candidacy) | Self::PreVote(candidacy) => candidacy.vote,
            Self::TransferLeader(transfer) => transfer.from,
        }
    }
}

/// Answers on the vote lane.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum VoteLaneResponse {
    /// Answers a vote or pre-vote request.
    Ballot(Ballot),
    /// The leadership transfer was accepted.
    #[serde(rename = "transfer_taken")]
    TransferAccepted,
    /// The leadership transfer was refused: the node has accepted another vote.
    TransferVoteChanged { expected: log::Vote, actual: log::Vote },
    /// The leadership transfer was refused: the node lacks log entries.
    TransferLogBehind { expected: Option<LogPosition>, actual: Option<LogPosition> },
    /// The Raft core of the node has stopped, or it refused the request.
    Stopped { detail: String },
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Candidacy {
    pub(crate) vote: log::Vote,
    pub(crate) last: Option<LogPosition>,
    pub(crate) leadership_transfer: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Ballot {
    pub(crate) vote: log::Vote,
    granted: bool,
    pub(crate) last: Option<LogPosition>,
}

impl Ballot {
    /// The refusal of the node with this log.
    pub(crate) fn refusal(log: &RaftLog) -> Self {
        Self { vote: log.vote().unwrap_or_default(), granted: false, last: log.bounds().last }
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct LeadershipTransferMessage {
    from: log::Vote,
    pub(crate) to: u64,
    last: Option<LogPosition>,
}

impl From<VoteRequest<TypeConfig>> for Candidacy {
    fn from(request: VoteRequest<TypeConfig>) -> Self {
        Self {
            vote: convert::vote_to_store(request.vote),
            last: request.last_log_id.map(convert::position),
            leadership_transfer: request.leadership_transfer_from.is_some(),
        }
    }
}

impl Candidacy {
    /// Whether the leader that a node with the vote `own` follows has asked this candidate to take over. Only that overrides its
    /// lease. The message does not name the leader, but a term has only one, and its successor campaigns in the next term.
    pub(crate) fn is_successor_of(&self, own: log::Vote) -> bool {
        self.leadership_transfer && own.committed && own.term + 1 == self.vote.term
    }

    /// The request for the core of a node whose vote is `own`.
    pub(crate) fn into_request(self, own: log::Vote) -> VoteRequest<TypeConfig> {
        VoteRequest {
            vote: convert::vote(self.vote),
            last_log_id: self.last.map(convert::log_id),
            leadership_transfer_from: self.is_successor_of(own).then(|| convert::vote(own)),
        }
    }
}

impl From<VoteResponse<TypeConfig>> for Ballot {
    fn from(response: VoteResponse<TypeConfig>) -> Self {
        Self {
            vote: convert::vote_to_store(response.vote),
            granted: response.vote_granted,
            last: response.last_log_id.map(convert::position),
        }
    }
}

impl From<Ballot> for VoteResponse<TypeConfig> {
    fn from(ballot: Ballot) -> Self {
        Self { vote: convert::vote(ballot.vote), vote_granted: ballot.granted, last_log_id: ballot.last.map(convert::log_id) }
    }
}

impl From<TransferLeaderRequest<TypeConfig>> for LeadershipTransferMessage {
    fn from(request: TransferLeaderRequest<TypeConfig>) -> Self {
        Self {
            from: convert::vote_to_store(*request.from_leader()),
            to: *request.to_node_id(),
            last: request.last_log_id().copied().map(convert::position),
        }
    }
}

impl From<LeadershipTransferMessage> for TransferLeaderRequest<TypeConfig> {
    fn from(transfer: LeadershipTransferMessage) -> Self {
        Self::new(convert::vote(transfer.from), transfer.to, transfer.last.map(convert::log_id))
    }
}

impl From<TransferLeaderResponse<TypeConfig>> for VoteLaneResponse {
    fn from(response: TransferLeaderResponse<TypeConfig>) -> Self {
        match response {
            Ok(()) => Self::TransferAccepted,
            Err(TransferLeaderError::VoteChanged { expected, actual }) => {
                Self::TransferVoteChanged { expected: convert::vote_to_store(expected), actual: convert::vote_to_store(actual) }
            }
            Err(TransferLeaderError::LogNotFlushed { expected, actual }) => {
                Self::TransferLogBehind { expected: expected.map(convert::position), actual: actual.map(convert::position) }
            }
        }
    }
}

impl VoteLaneResponse {
    /// The answer to a vote or pre-vote request; `None` if it answers a different kind of request.
    pub(crate) fn into_vote_response(self) -> Option<VoteResponse<TypeConfig>> {
        match self {
            Self::Ballot(ballot) => Some(ballot.into()),
            _ => None,
        }
    }

    /// The answer to a leadership transfer; `None` if it answers a different kind of request.
    pub(crate) fn into_transfer_response(self) -> Option<TransferLeaderResponse<TypeConfig>> {
        match self {
            Self::TransferAccepted => Some(Ok(())),
            Self::TransferVoteChanged { expected, actual } => {
                Some(Err(TransferLeaderError::VoteChanged { expected: convert::vote(expected), actual: convert::vote(actual) }))
            }
            Self::TransferLogBehind { expected, actual } => Some(Err(TransferLeaderError::LogNotFlushed {
                expected: expected.map(convert::log_id),
                actual: actual.map(convert::log_id),
            })),
            Self::Ballot(_) | Self::Stopped { .. } => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::network::wire::{decode, encode};

    fn position(index: u64) -> LogPosition {
        LogPosition { term: 2, index }
    }

    #[test]
    fn vote_request_keeps_the_leadership_transfer_flag() {
        for leadership_transfer in [false, true] {
            let vote = log::Vote { term: 3, leader: 2, committed: false };
            let message = VoteLaneRequest::PreVote(Candidacy { vote, last: Some(position(4)), leadership_transfer });
            assert_eq!(decode::<VoteLaneRequest>(&encode(&message)), Ok(message.clone()));
            let VoteLaneRequest::PreVote(candidacy) = message else { unreachable!("created above") };
            let request = candidacy.clone().into_request(log::Vote { term: 2, leader: 1, committed: true });
            assert_eq!(request.leadership_transfer_from.is_some(), leadership_transfer);
            assert_eq!(Candidacy::from(request), candidacy);
        }
    }

    #[test]
    fn transfer_does_not_override_the_lease_of_another_leader() {
        let vote = log::Vote { term: 3, leader: 2, committed: false };
        for term in [1, 3, 4] {
            let candidacy = Candidacy { vote, last: None, leadership_transfer: true };
            let request = candidacy.into_request(log::Vote { term, leader: 1, committed: true });
            assert_eq!(request.leadership_transfer_from, None, "following the leader of term {term}");
        }
    }

    #[test]
    fn leadership_transfer_answers_round_trip() {
        let vote = |term| log::Vote { term, leader: 1, committed: true };
        let answers = [
            VoteLaneResponse::TransferAccepted,
            VoteLaneResponse::TransferVoteChanged { expected: vote(1), actual: vote(2) },
            VoteLaneResponse::TransferLogBehind { expected: Some(position(9)), actual: None },
        ];
        for answer in answers {
            let response = answer.clone().into_transfer_response().expect("an answer to a transfer");
            assert_eq!(VoteLaneResponse::from(response), answer);
        }
    }
}

//! Append requests and their answers. Many requests are pending on one connection and are answered in order.

use std::borrow::Cow;

use bursar_storage::log::{self, LogPosition};
use bytes::Bytes;
use openraft::{
    EntryPayload,
    raft::{AppendEntriesRequest, AppendError, AppendResult},
};
use serde::{Deserialize, Serialize};

use super::{WireError, decode, encode};
use crate::{
    convert,
    types::{Entry, ProposalBytes, TypeConfig},
};

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Request<'a> {
    vote: log::Vote,
    previous: Option<LogPosition>,
    committed: Option<LogPosition>,
    #[serde(borrow)]
    entries: Vec<WireEntry<'a>>,
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct WireEntry<'a> {
    position: LogPosition,
    #[serde(borrow)]
    payload: WirePayload<'a>,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum WirePayload<'a> {
    Blank,
    Proposal(#[serde(borrow, with = "serde_bytes")] &'a [u8]),
    Membership(Cow<'a, log::Membership>),
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum AppendResponse {
    Matched(Option<LogPosition>),
    Conflict(LogPosition),
    HigherVote(log::Vote),
}

/// Encodes a request. The proposals are copied once.
pub(crate) fn encode_request(request: &AppendEntriesRequest<TypeConfig>) -> Bytes {
    encode(&Request {
        vote: convert::vote_to_store(request.vote),
        previous: request.prev_log_id.map(convert::position),
        committed: request.leader_commit.map(convert::position),
        entries: request.entries.iter().map(wire_entry).collect(),
    })
}

/// Decodes a request. The proposals are slices of `frame` and keep it alive.
pub(crate) fn decode_request(frame: &Bytes) -> Result<AppendEntriesRequest<TypeConfig>, WireError> {
    let request: Request<'_> = decode(frame)?;
    Ok(AppendEntriesRequest {
        vote: convert::vote(request.vote),
        prev_log_id: request.previous.map(convert::log_id),
        leader_commit: request.committed.map(convert::log_id),
        entries: request.entries.into_iter().map(|entry| entry_of(entry, frame)).collect(),
    })
}

pub(crate) fn encode_answer(answer: &AppendResult<TypeConfig>) -> Bytes {
    encode(&match answer {
        Ok(matched) => AppendResponse::Matched(matched.map(convert::position)),
        // The protocol has no field for the hint. Without it, the leader finds the last common entry by a binary search.
        Err(AppendError::Conflict { log_id, hint: _ }) => AppendResponse::Conflict(convert::position(*log_id)),
        Err(AppendError::HigherVote(vote)) => AppendResponse::HigherVote(convert::vote_to_store(*vote)),
    })
}

pub(crate) fn decode_answer(frame: &[u8]) -> Result<AppendResult<TypeConfig>, WireError> {
    Ok(match decode(frame)? {
        AppendResponse::Matched(matched) => Ok(matched.map(convert::log_id)),
        AppendResponse::Conflict(at) => Err(AppendError::Conflict { log_id: convert::log_id(at), hint: None }),
        AppendResponse::HigherVote(vote) => Err(AppendError::HigherVote(convert::vote(vote))),
    })
}

fn wire_entry(entry: &Entry) -> WireEntry<'_> {
    let payload = match &entry.payload {
        EntryPayload::Blank => WirePayload::Blank,
        EntryPayload::Normal(proposal) => WirePayload::Proposal(&proposal.0),
        EntryPayload::Membership(membership) => WirePayload::Membership(Cow::Owned(convert::membership_to_store(membership))),
    };
    WireEntry { position: convert::position(entry.log_id), payload }
}

fn entry_of(entry: WireEntry<'_>, frame: &Bytes) -> Entry {
    let payload = match entry.payload {
        WirePayload::Blank => EntryPayload::Blank,
        WirePayload::Proposal(bytes) => EntryPayload::Normal(ProposalBytes(frame.slice_ref(bytes))),
        WirePayload::Membership(membership) => EntryPayload::Membership(convert::membership(membership.into_owned())),
    };
    Entry { log_id: convert::log_id(entry.position), payload }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn append_request_round_trips_and_shares_proposal_bytes() {
        let position = |index| LogPosition { term: 2, index };
        let proposal = Bytes::from(vec![9; 5_000]);
        let payloads = [
            EntryPayload::Normal(ProposalBytes(proposal.clone())),
            EntryPayload::Blank,
            EntryPayload::Membership(convert::membership(log::Membership {
                configs: vec![[1].into()],
                members: [(1, log::Member::default())].into(),
            })),
        ];
        let entries: Vec<Entry> =
            (5..).zip(payloads).map(|(index, payload)| Entry { log_id: convert::log_id(position(index)), payload }).collect();
        let request = AppendEntriesRequest {
            vote: convert::vote(log::Vote { term: 2, leader: 1, committed: true }),
            prev_log_id: Some(convert::log_id(position(4))),
            leader_commit: None,
            entries,
        };
        let frame = encode_request(&request);
        let decoded = decode_request(&frame).expect("a valid request");
        assert_eq!((decoded.vote, decoded.prev_log_id, decoded.leader_commit), (request.vote, request.prev_log_id, None));
        assert_eq!(decoded.entries, request.entries);
        let EntryPayload::Normal(ProposalBytes(shared)) = &decoded.entries[0].payload else { panic!("not a proposal") };
        assert!(frame.as_ptr_range().contains(&shared.as_ptr()));
    }

    #[test]
    fn append_answers_round_trip() {
        let at = convert::log_id(LogPosition { term: 2, index: 7 });
        let vote = convert::vote(log::Vote { term: 3, leader: 2, committed: false });
        let answers =
            [Ok(None), Ok(Some(at)), Err(AppendError::Conflict { log_id: at, hint: None }), Err(AppendError::HigherVote(vote))];
        for answer in answers {
            assert_eq!(decode_answer(&encode_answer(&answer)), Ok(answer));
        }
    }
}

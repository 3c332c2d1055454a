//! Compares the encoding of every message with recorded bytes.
//!
//! `corpus.txt` has one line for each variant: its name, and its bytes in hexadecimal. The file is maintained by hand: add a line
//! for a new variant, and never change one.

use std::{borrow::Cow, collections::BTreeMap};

use bursar_domain::{AuthorityNodeId, Effect, ObjectRef, Rejection, Reply, Revision, SiteId, StoreId, hash::hex};
use bursar_storage::log::{LogPosition, Member, Membership, Vote};
use bytes::Bytes;
use openraft::{
    EntryPayload,
    raft::{AppendEntriesRequest, AppendError, TransferLeaderRequest, VoteRequest, VoteResponse},
};

use super::{append, decode, encode, forward, snapshot, vote};
use crate::{
    convert,
    node::status::{LeaderStatus, PeerStatus},
    types::{Entry, LogId, ProposalBytes},
};

const CORPUS: &str = include_str!("corpus.txt");

/// An encoded message, and a function that decodes it and encodes it again.
struct Sample {
    bytes: Bytes,
    again: fn(&Bytes) -> Bytes,
}

fn stored(term: u64, committed: bool) -> Vote {
    Vote { term, leader: 2, committed }
}

fn position(index: u64) -> LogPosition {
    LogPosition { term: 3, index }
}

fn log_id(index: u64) -> LogId {
    convert::log_id(position(index))
}

fn append_request() -> Bytes {
    let member = Member { store_id: StoreId([7; 16]), peer_address: "a:4283".into(), api_address: "a:4285".into() };
    let membership = Membership { configs: vec![[1].into(), [1, 2].into()], members: [(1, member.clone()), (2, member)].into() };
    let payloads = [
        EntryPayload::Blank,
        EntryPayload::Normal(ProposalBytes(Bytes::from_static(b"\x00proposal\xff"))),
        EntryPayload::Membership(convert::membership(membership)),
    ];
    let entries = (5..).zip(payloads).map(|(index, payload)| Entry { log_id: log_id(index), payload }).collect();
    append::encode_request(&AppendEntriesRequest {
        vote: convert::vote(stored(3, true)),
        prev_log_id: Some(log_id(4)),
        leader_commit: None,
        entries,
    })
}

fn samples() -> BTreeMap<&'static str, Sample> {
    let mut samples = BTreeMap::new();
    let request_again = |bytes: &Bytes| append::encode_request(&append::decode_request(bytes).expect("a request"));
    samples.insert("append.request", Sample { bytes: append_request(), again: request_again });
    for answer in [
        Ok(Some(log_id(7))),
        Err(AppendError::Conflict { log_id: log_id(6), hint: None }),
        Err(AppendError::HigherVote(convert::vote(stored(4, false)))),
    ] {
        let name = match answer {
            Ok(_) => "append.matched",
            Err(AppendError::Conflict { .. }) => "append.conflict",
            Err(AppendError::HigherVote(_)) => "append.higher_vote",
        };
        let again = |bytes: &Bytes| append::encode_answer(&append::decode_answer(bytes).expect("an answer"));
        samples.insert(name, Sample { bytes: append::encode_answer(&answer), again });
    }
    for request in vote_requests() {
        let name = match request {
            vote::VoteLaneRequest::Vote(_) => "vote.vote",
            vote::VoteLaneRequest::PreVote(_) => "vote.pre_vote",
            vote::VoteLaneRequest::TransferLeader(_) => "vote.transfer_leader",
        };
        samples.insert(
            name,
            Sample {
                bytes: encode(&request),
                again: |bytes| encode(&decode::<vote::VoteLaneRequest>(bytes).expect("a request")),
            },
        );
    }
    for answer in vote_answers() {
        let name = match answer {
            vote::VoteLaneResponse::Ballot(_) => "vote.ballot",
            vote::VoteLaneResponse::TransferAccepted => "vote.transfer_taken",
            vote::VoteLaneResponse::TransferVoteChanged { .. } => "vote.transfer_vote_changed",
            vote::VoteLaneResponse::TransferLogBehind { .. } => "vote.transfer_log_behind",
            vote::VoteLaneResponse::Stopped { .. } => "vote.stopped",
        };
        samples.insert(
            name,
            Sample {
                bytes: encode(&answer),
                again: |bytes| encode(&decode::<vote::VoteLaneResponse>(bytes).expect("an answer")),
            },
        );
    }
    for message in sender_messages() {
        let name = match message {
            snapshot::SenderMessage::Offer { .. } => "snapshot.offer",
            snapshot::SenderMessage::Chunk { .. } => "snapshot.chunk",
            snapshot::SenderMessage::Records(_) => "snapshot.records",
            snapshot::SenderMessage::Finish => "snapshot.finish",
        };
        samples.insert(
            name,
            Sample {
                bytes: encode(&message),
                again: |bytes| encode(&decode::<snapshot::SenderMessage<'_>>(bytes).expect("a message")),
            },
        );
    }
    for message in receiver_messages() {
        let name = match message {
            snapshot::ReceiverMessage::Missing { .. } => "snapshot.missing",
            snapshot::ReceiverMessage::Refused { .. } => "snapshot.refused",
            snapshot::ReceiverMessage::Installed { .. } => "snapshot.installed",
            snapshot::ReceiverMessage::Failed { .. } => "snapshot.failed",
        };
        samples.insert(
            name,
            Sample {
                bytes: encode(&message),
                again: |bytes| encode(&decode::<snapshot::ReceiverMessage>(bytes).expect("a message")),
            },
        );
    }
    for request in forward_requests() {
        let name = match request {
            forward::ForwardRequest::Submit { .. } => "forward.submit",
            forward::ForwardRequest::SubmitAll { .. } => "forward.submit_all",
            forward::ForwardRequest::ReadIndex { .. } => "forward.read_index",
            forward::ForwardRequest::WallClock => "forward.ask_wall_clock",
            forward::ForwardRequest::TransferLeadership { .. } => "forward.transfer_leadership",
            forward::ForwardRequest::Relay { .. } => "forward.relay",
            forward::ForwardRequest::CheckRemoval { .. } => "forward.check_removal",
            forward::ForwardRequest::RespondingNodes { .. } => "forward.responding_nodes",
            forward::ForwardRequest::LeaderStatus => "forward.ask_leader_status",
            forward::ForwardRequest::Report => "forward.ask_report",
        };
        samples.insert(
            name,
            Sample {
                bytes: encode(&request),
                again: |bytes| encode(&decode::<forward::ForwardRequest<'_>>(bytes).expect("a request")),
            },
        );
    }
    for answer in forward_answers() {
        let name = match answer {
            forward::ForwardResponse::Decided { outcome: Ok(_), .. } => "forward.decided",
            forward::ForwardResponse::Decided { outcome: Err(_), .. } => "forward.decided_refusal",
            forward::ForwardResponse::ReadAt { .. } => "forward.read_at",
            forward::ForwardResponse::WallClock { .. } => "forward.wall_clock",
            forward::ForwardResponse::LeadershipTransferred { .. } => "forward.handed_over",
            forward::ForwardResponse::Relayed { .. } => "forward.relayed",
            forward::ForwardResponse::Removable => "forward.removable",
            forward::ForwardResponse::TooFewVoters { .. } => "forward.too_few_voters",
            forward::ForwardResponse::All { .. } => "forward.all",
            forward::ForwardResponse::Responding { .. } => "forward.responding",
            forward::ForwardResponse::LeaderStatus { .. } => "forward.leader_status",
            forward::ForwardResponse::Report { .. } => "forward.report",
            forward::ForwardResponse::NotAVoter { .. } => "forward.not_a_voter",
            forward::ForwardResponse::Silent { .. } => "forward.silent",
            forward::ForwardResponse::NoOtherVoter => "forward.nobody_else",
            forward::ForwardResponse::NotUnderstood => "forward.not_understood",
            forward::ForwardResponse::NotLeader { .. } => "forward.not_leader",
            forward::ForwardResponse::NoQuorum => "forward.no_quorum",
            forward::ForwardResponse::Overloaded { .. } => "forward.overloaded",
            forward::ForwardResponse::TooLarge { .. } => "forward.too_large",
            forward::ForwardResponse::Unknown => "forward.unknown",
        };
        samples.insert(
            name,
            Sample {
                bytes: encode(&answer),
                again: |bytes| encode(&decode::<forward::ForwardResponse>(bytes).expect("an answer")),
            },
        );
    }
    samples
}

fn vote_requests() -> Vec<vote::VoteLaneRequest> {
    let candidacy = |is_transfer: bool| VoteRequest {
        vote: convert::vote(stored(4, false)),
        last_log_id: Some(log_id(7)),
        leadership_transfer_from: is_transfer.then(|| convert::vote(stored(3, true))),
    };
    let transfer = TransferLeaderRequest::new(convert::vote(stored(3, true)), 2, Some(log_id(7)));
    vec![
        vote::VoteLaneRequest::Vote(candidacy(true).into()),
        vote::VoteLaneRequest::PreVote(candidacy(false).into()),
        vote::VoteLaneRequest::TransferLeader(transfer.into()),
    ]
}

fn vote_answers() -> Vec<vote::VoteLaneResponse> {
    let ballot = VoteResponse::new(convert::vote(stored(4, false)), Some(log_id(7)), true);
    vec![
        vote::VoteLaneResponse::Ballot(ballot.into()),
        vote::VoteLaneResponse::TransferAccepted,
        vote::VoteLaneResponse::TransferVoteChanged { expected: stored(3, true), actual: stored(4, false) },
        vote::VoteLaneResponse::TransferLogBehind { expected: Some(position(7)), actual: None },
        vote::VoteLaneResponse::Stopped { detail: "raft stopped".into() },
    ]
}

fn sender_messages() -> Vec<snapshot::SenderMessage<'static>> {
    let bytes = || Cow::Borrowed(b"\x00bytes\xff".as_slice());
    vec![
        snapshot::SenderMessage::Offer { vote: stored(3, true), manifest: bytes() },
        snapshot::SenderMessage::Chunk { number: 1, bytes: bytes() },
        snapshot::SenderMessage::Records(vec![snapshot::RecordBytes(bytes()), snapshot::RecordBytes(bytes())]),
        snapshot::SenderMessage::Finish,
    ]
}

fn receiver_messages() -> Vec<snapshot::ReceiverMessage> {
    vec![
        snapshot::ReceiverMessage::Missing { after: Revision(12) },
        snapshot::ReceiverMessage::Refused { vote: stored(4, true) },
        snapshot::ReceiverMessage::Installed { vote: stored(3, true) },
        snapshot::ReceiverMessage::Failed { detail: "another install has begun since".into() },
    ]
}

fn forward_requests() -> Vec<forward::ForwardRequest<'static>> {
    vec![
        forward::ForwardRequest::Submit { remaining_ms: 1_500, submission: Cow::Borrowed(b"\x01\x01submission") },
        forward::ForwardRequest::SubmitAll {
            remaining_ms: 1_500,
            submissions: vec![serde_bytes::Bytes::new(b"\x01\x01submission")],
        },
        forward::ForwardRequest::ReadIndex { remaining_ms: 900 },
        forward::ForwardRequest::WallClock,
        forward::ForwardRequest::TransferLeadership { to: Some(3), remaining_ms: 5_000 },
        forward::ForwardRequest::Relay { remaining_ms: 2_000, message: Cow::Borrowed(b"\x00message\xff") },
        forward::ForwardRequest::CheckRemoval { node: AuthorityNodeId(2), remaining_ms: 2_000 },
        forward::ForwardRequest::RespondingNodes { remaining_ms: 2_000 },
        forward::ForwardRequest::LeaderStatus,
        forward::ForwardRequest::Report,
    ]
}

fn forward_answers() -> Vec<forward::ForwardResponse> {
    let reply = Reply { effect: Effect::Created, object: ObjectRef::Site(SiteId(4)) };
    vec![
        forward::ForwardResponse::Decided { outcome: Ok(reply), revision: Revision(12), repeated: false },
        forward::ForwardResponse::Decided { outcome: Err(Rejection::NotFounded), revision: Revision(0), repeated: true },
        forward::ForwardResponse::ReadAt { index: 77 },
        forward::ForwardResponse::WallClock { unix_ms: 1_900_000_000_000 },
        forward::ForwardResponse::LeadershipTransferred { to: 3 },
        forward::ForwardResponse::Relayed { message: b"\x00answer\xff".to_vec() },
        forward::ForwardResponse::All { responses: vec![forward::ForwardResponse::NoQuorum, forward::ForwardResponse::Unknown] },
        forward::ForwardResponse::Removable,
        forward::ForwardResponse::Report {
            report: crate::NodeReport {
                unreachable: Default::default(),
                proven_version: None,
                round_trips_ms: [(AuthorityNodeId(2), 90)].into(),
                stalls: [(AuthorityNodeId(1), bursar_domain::authority_node::Stall::Disk)].into(),
            },
        },
        forward::ForwardResponse::TooFewVoters {
            voters: [AuthorityNodeId(1), AuthorityNodeId(3)].into(),
            silent: [AuthorityNodeId(3)].into(),
        },
        forward::ForwardResponse::Responding { nodes: [AuthorityNodeId(1), AuthorityNodeId(3)].into() },
        forward::ForwardResponse::LeaderStatus {
            status: LeaderStatus {
                id: AuthorityNodeId(1),
                voters: [AuthorityNodeId(1)].into(),
                learners: [AuthorityNodeId(3)].into(),
                next_voters: None,
                peers: vec![PeerStatus { id: AuthorityNodeId(3), matched: Some(70), lag: Some(7), last_ack_ms: None }],
                quorum_last_ack_ms: Some(20),
            },
        },
        forward::ForwardResponse::NotAVoter { node: 9 },
        forward::ForwardResponse::Silent { node: 9 },
        forward::ForwardResponse::NoOtherVoter,
        forward::ForwardResponse::NotUnderstood,
        forward::ForwardResponse::NotLeader { leader: Some(2) },
        forward::ForwardResponse::NoQuorum,
        forward::ForwardResponse::Overloaded { retry_after_ms: 100 },
        forward::ForwardResponse::TooLarge { bytes: 5_000_000, bytes_max: 4_194_304 },
        forward::ForwardResponse::Unknown,
    ]
}

#[test]
fn every_message_matches_the_corpus() {
    let written: BTreeMap<&str, &str> = CORPUS.lines().filter_map(|line| line.split_once(' ')).collect();
    let samples = samples();
    let names = |keys: Vec<&&str>| keys.into_iter().map(|name| (*name).to_owned()).collect::<Vec<_>>();
    let lines: Vec<String> = samples.iter().map(|(name, sample)| format!("{name} {}", hex::encode(&sample.bytes))).collect();
    assert_eq!(names(written.keys().collect()), names(samples.keys().collect()), "current encoding:\n{}", lines.join("\n"));
    for (name, Sample { bytes, again }) in samples {
        assert_eq!(hex::encode(&bytes), written[name], "{name} is encoded differently than in corpus.txt");
        assert_eq!(again(&bytes), bytes, "{name} does not round-trip");
    }
}

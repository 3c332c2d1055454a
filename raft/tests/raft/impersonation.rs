//! Callers with a valid certificate that send requests on behalf of others.

use std::{borrow::Cow, time::Duration};

use bursar_domain::{Actor, AuthorityNodeId, Command, Duty, authority_node, encoding::encode};
use bursar_net::{Caller, Lane};
use bursar_raft::{RequestOutcome, SubmitError, Unavailability};
use bursar_storage::log::{LogPosition, Vote};
use bytes::Bytes;
use serde::Serialize;

use crate::support::*;

/// Requests on the forward lane.
#[derive(Serialize)]
#[serde(rename_all = "snake_case")]
enum Forward<'a> {
    Submit {
        remaining_ms: u64,
        #[serde(with = "serde_bytes")]
        submission: Cow<'a, [u8]>,
    },
}

/// Requests on the vote lane.
#[derive(Serialize)]
#[serde(rename_all = "snake_case")]
enum VoteLaneRequest {
    Vote(Candidacy),
    PreVote(Candidacy),
    TransferLeader(LeadershipTransferMessage),
}

#[derive(Clone, Serialize)]
struct Candidacy {
    vote: Vote,
    last: Option<LogPosition>,
    leadership_transfer: bool,
}

#[derive(Serialize)]
struct LeadershipTransferMessage {
    from: Vote,
    to: u64,
    last: Option<LogPosition>,
}

/// Requests on the append lane.
#[derive(Serialize)]
struct Append {
    vote: Vote,
    previous: Option<LogPosition>,
    committed: Option<LogPosition>,
    entries: [(); 0],
}

/// The first message on the snapshot lane.
#[derive(Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Sender {
    Offer {
        vote: Vote,
        #[serde(with = "serde_bytes")]
        manifest: Vec<u8>,
    },
}

/// Encodes a message, preceded by the protocol version.
pub fn message(request: &impl Serialize) -> Bytes {
    let mut bytes = vec![1];
    bursar_msgpack::encode_into(&mut bytes, request).unwrap();
    bytes.into()
}

impl Cluster {
    /// Sends one request from `from` to `to` and returns the answer.
    async fn request(&self, from: &RunningNode, to: &RunningNode, lane: Lane, request: Bytes) -> String {
        let link = self.call(from.identity(), to, lane).await;
        let answer = Caller::new(link.reader, link.writer, 1).call_raw(request, soon()).await.unwrap();
        String::from_utf8_lossy(&answer).into_owned()
    }
}

#[tokio::test(start_paused = true)]
async fn unreadable_and_impersonated_submissions_are_not_logged() {
    let cluster = Cluster::new(|_| {});
    let (leader, nodes) = cluster.three_with_leader().await;
    let (from, other) = (&nodes[0], &nodes[1]);
    let announce = |id: AuthorityNodeId| {
        let node = facts(&from.address, from.disk.store);
        let command = Command::AuthorityNode(authority_node::Command::Announce { node: id, facts: node });
        encode(&submission(Actor::AuthorityNode(id), command))
    };
    let own = announce(from.node.id());
    let mut newer = own.clone();
    newer[1] += 1;
    let settle = Command::AuthorityNode(authority_node::Command::Settle { node: other.node.id() });
    let duty = encode(&submission(Actor::Duty(Duty::Membership), settle));
    let (others, leaders) = (announce(other.node.id()), announce(leader.node.id()));
    for submission in [newer, b"no submission".to_vec(), Vec::new(), others, leaders, duty] {
        let request = message(&Forward::Submit { remaining_ms: 5_000, submission: Cow::Owned(submission) });
        let answer = cluster.request(from, &leader, Lane::Forward, request).await;
        assert!(answer.contains("not_understood"), "{answer}");
    }
    let request = message(&Forward::Submit { remaining_ms: 60_000, submission: Cow::Owned(own) });
    let answer = cluster.request(from, &leader, Lane::Forward, request).await;
    assert!(answer.contains("decided"), "{answer}");
    // All nodes still work.
    for running in &nodes {
        cluster.create_site(&running.node, &format!("site {}", running.node.id())).await.unwrap().outcome.unwrap();
        let stopped = tokio::time::timeout(Duration::ZERO, running.node.stopped()).await;
        assert!(stopped.is_err(), "{stopped:?}");
    }
    stop_all(nodes.into_iter().chain([leader])).await;
}

#[tokio::test(start_paused = true)]
async fn submission_that_the_leader_rejects_fails_without_retries() {
    let cluster = Cluster::new(|_| {});
    let (leader, nodes) = cluster.three_with_leader().await;
    let from = &nodes[0];
    let command = authority_node::Command::Announce { node: leader.node.id(), facts: facts(&leader.address, leader.disk.store) };
    let submission = submission(Actor::AuthorityNode(leader.node.id()), Command::AuthorityNode(command));
    let refused = from.node.submit(submission, soon()).await.unwrap_err();
    let is_rejected = matches!(
        refused,
        SubmitError::Unavailable { reason: Unavailability::NotUnderstood, fate: RequestOutcome::NotDone, waited_ms: ..30_000 }
    );
    assert!(is_rejected, "{refused:?}");
    stop_all(nodes.into_iter().chain([leader])).await;
}

#[tokio::test(start_paused = true)]
async fn node_cannot_vote_or_append_on_behalf_of_another() {
    let cluster = Cluster::new(|_| {});
    let (leader, nodes) = cluster.three_with_leader().await;
    let (from, other) = (&nodes[0], &nodes[1]);
    let term = other.node.status().term;
    for impersonated in [leader.node.id().0, other.node.id().0, 0] {
        let vote = Vote { term: term + 1_000, leader: impersonated, committed: false };
        let candidacy = Candidacy { vote, last: None, leadership_transfer: true };
        let transfer = LeadershipTransferMessage { from: vote, to: other.node.id().0, last: None };
        for request in [
            VoteLaneRequest::Vote(candidacy.clone()),
            VoteLaneRequest::PreVote(candidacy),
            VoteLaneRequest::TransferLeader(transfer),
        ] {
            let answer = cluster.request(from, other, Lane::Vote, message(&request)).await;
            assert!(answer.contains("stopped"), "{answer}");
        }
        let vote = Vote { committed: true, ..vote };
        let append = message(&Append { vote, previous: None, committed: None, entries: [] });
        let offer = message(&Sender::Offer { vote, manifest: Vec::new() });
        for (lane, first) in [(Lane::Append, append), (Lane::Snapshot, offer)] {
            let mut link = cluster.call(from.identity(), other, lane).await;
            link.writer.send_raw(first).await.unwrap();
            let answer = tokio::time::timeout(TIMEOUT, link.reader.receive_raw()).await.unwrap();
            assert!(answer.is_err(), "{lane:?}: {answer:?}");
        }
    }
    // Another election may have raised the term slightly.
    for running in [other, &leader] {
        assert!(running.node.status().term < term + 1_000, "no impersonated vote was accepted");
    }
    stop_all(nodes.into_iter().chain([leader])).await;
}

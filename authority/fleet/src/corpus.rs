//! Checks the encoding of messages between nodes against bytes that were recorded once.
//!
//! `corpus.txt` has one line for each message: its name, and its bytes in hexadecimal. The file is edited by hand: a new variant
//! adds a line, and existing lines never change.

use std::collections::BTreeMap;

use bursar_domain::{AuthorityNodeId, ServerGuid, ServerId, StorePointId, Timestamp, hash::hex};
use bursar_protocol::{Capacity, Heartbeat, MemberId, PortRole, ProbeOutcome, ProbeReport, Probed, servers::NodeDisk};
use bytes::Bytes;

use crate::{
    heartbeats::{LastHeartbeat, Observation},
    leader_rpc::{LeaderRequest, LeaderResponse, decode, encode},
    probes::ProbeRecord,
};

const CORPUS: &str = include_str!("corpus.txt");

fn heartbeat() -> Heartbeat {
    let now = Timestamp(1_900_000_000_000);
    Heartbeat { version: "0.1.0".into(), now, position: None, store_points: BTreeMap::new(), probe_reports: Vec::new() }
}

fn observation() -> Observation {
    let at = Timestamp(1_900_000_000_250);
    let last_heartbeat = LastHeartbeat { guid: ServerGuid([1; 16]), at, clock_ahead_ms: -250, heartbeat: heartbeat() };
    Observation { server: ServerId(7), last_heartbeat, ports_tried: 6, ports_closed: 1, secondary_only: false }
}

fn report() -> ProbeReport {
    let probed = Probed { address: "10.0.0.7:4283".parse().expect("an address"), outcome: ProbeOutcome::Refused };
    ProbeReport { of: MemberId::Server(ServerId(7)), port: PortRole::Peer, probed, ago_ms: 1_500 }
}

fn record() -> ProbeRecord {
    let (by, of) = (MemberId::AuthorityNode(AuthorityNodeId(2)), MemberId::Server(ServerId(7)));
    ProbeRecord {
        by,
        of,
        port: PortRole::Peer,
        number: 4283,
        outcome: ProbeOutcome::TimedOut,
        age_ms: 2_500,
        at_secondary: false,
    }
}

fn observations_of_level_2() -> LeaderResponse {
    let mut observation = Observation { secondary_only: true, ..observation() };
    let capacity = Capacity { total: 1 << 42, free: 1 << 40, used: 1 << 41, device: Some(64_769) };
    observation.last_heartbeat.heartbeat.store_points.insert(StorePointId(5), capacity);
    LeaderResponse::Observations { observations: vec![observation], more: true }
}

/// A message's bytes after a round trip, and before.
fn request(request: &LeaderRequest) -> (Bytes, Bytes) {
    let bytes = encode(request);
    let read: LeaderRequest = decode(&bytes).expect("a request");
    (encode(&read), bytes)
}

fn response(response: &LeaderResponse) -> (Bytes, Bytes) {
    let bytes = encode(response);
    let read: LeaderResponse = decode(&bytes).expect("a response");
    (encode(&read), bytes)
}

fn samples() -> BTreeMap<&'static str, (Bytes, Bytes)> {
    let _: fn(LeaderRequest) = |request| match request {
        LeaderRequest::Heartbeat { .. }
        | LeaderRequest::ProbeReports { .. }
        | LeaderRequest::Observations { .. }
        | LeaderRequest::PortProbes { .. } => {}
        LeaderRequest::Disk { .. } | LeaderRequest::Heartbeats { .. } => {}
    };
    let _: fn(LeaderResponse) = |response| match response {
        LeaderResponse::HeartbeatReceived { .. }
        | LeaderResponse::ProbeReportsReceived
        | LeaderResponse::Observations { .. }
        | LeaderResponse::PortProbes { .. }
        | LeaderResponse::Disks { .. } => {}
    };
    let (server, guid, node) = (ServerId(7), ServerGuid([1; 16]), AuthorityNodeId(2));
    let after = Some(record().key());
    let disk = NodeDisk { free_bytes: 1 << 30, total_bytes: 1 << 40 };
    [
        ("question.heartbeat", request(&LeaderRequest::Heartbeat { server, guid, heartbeat: Box::new(heartbeat()) })),
        ("question.heartbeats", request(&LeaderRequest::Heartbeats { requests: vec![vec![1, 2].into()] })),
        ("question.sights", request(&LeaderRequest::ProbeReports { node, reports: vec![report()] })),
        ("question.looks", request(&LeaderRequest::PortProbes { server, after })),
        ("question.observations", request(&LeaderRequest::Observations { after: Some(server) })),
        ("question.disk", request(&LeaderRequest::Disk { node, disk })),
        ("answer.disks", response(&LeaderResponse::Disks { disks: [(node, disk)].into() })),
        ("answer.heard", response(&LeaderResponse::HeartbeatReceived { again_ms: 5_000 })),
        ("answer.seen", response(&LeaderResponse::ProbeReportsReceived)),
        ("answer.looks", response(&LeaderResponse::PortProbes { probes: vec![record()], more: false })),
        (
            "answer.looks.level_2",
            response(&LeaderResponse::PortProbes { probes: vec![ProbeRecord { at_secondary: true, ..record() }], more: false }),
        ),
        ("answer.observations.level_2", response(&observations_of_level_2())),
        ("answer.observations", response(&LeaderResponse::Observations { observations: vec![observation()], more: true })),
    ]
    .into()
}

#[test]
fn message_encodings_match_the_corpus() {
    let written: BTreeMap<&str, &str> = CORPUS.lines().filter_map(|line| line.split_once(' ')).collect();
    let samples = samples();
    let lines: Vec<String> = samples.iter().map(|(name, (_, bytes))| format!("{name} {}", hex::encode(bytes))).collect();
    assert!(
        written.keys().eq(samples.keys()),
        "the corpus lacks messages or has extra ones; current encodings:\n{}",
        lines.join("\n")
    );
    for (name, (again, bytes)) in samples {
        assert_eq!(hex::encode(&bytes), written[name], "the encoding of {name} changed");
        assert_eq!(again, bytes, "{name} changes in a round trip");
    }
}

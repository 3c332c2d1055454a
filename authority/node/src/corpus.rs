//! Checks the encoding of join messages and of files in the data directory against bytes that were recorded once.
//!
//! `corpus/lane.txt` has one line for each message: its name, and its bytes in hexadecimal. `corpus/identity.toml`,
//! `corpus/members.toml` and `corpus/joining` are file contents; in the data directory, a hash precedes the latter two. The
//! corpus is edited by hand: new samples are added, and existing ones never change.

#![allow(clippy::unwrap_used, reason = "a test may panic")]

use std::{collections::BTreeMap, path::Path};

use bursar_domain::{AuthorityNodeId, ClusterId, Level, StoreId, authority_node::Facts, hash::hex};
use bursar_net::{CertificateRequest, frame, from_versioned_toml, to_versioned_toml};
use serde::{Serialize, de::DeserializeOwned};

use crate::{
    directory::{
        identity::Identity,
        joiner::Joiner,
        members::{KnownMember, Members},
    },
    services::admission::{NodeJoinRequest, NodeJoinResponse, Welcome},
};

const LANE: &str = include_str!("corpus/lane.txt");
const IDENTITY: &str = include_str!("corpus/identity.toml");
const JOINING: &str = include_str!("corpus/joining");
const MEMBERS: &str = include_str!("corpus/members.toml");

/// A message's bytes, and a function that decodes and encodes them again.
struct Sample {
    bytes: Vec<u8>,
    reencode: fn(&[u8]) -> Vec<u8>,
}

fn request_sample() -> Sample {
    let facts = Facts {
        store: StoreId([7; 16]),
        peer_address: "node-2:4283".into(),
        api_address: "node-2:4285".into(),
        control_address: "node-2:4288".into(),
        version: "0.1.0".into(),
        supported: Level::FIRST,
        platform: None,
    };
    let certificate_request = CertificateRequest::from_der(vec![0x30, 0x00]).unwrap();
    let request = NodeJoinRequest { secret: "s3cret".into(), facts, certificate_request };
    let reencode = |bytes: &[u8]| frame::encode(&frame::decode::<NodeJoinRequest>(bytes).unwrap()).unwrap().to_vec();
    Sample { bytes: frame::encode(&request).unwrap().to_vec(), reencode }
}

fn response_sample(response: &NodeJoinResponse) -> Sample {
    let reencode = |bytes: &[u8]| frame::encode(&frame::decode::<NodeJoinResponse>(bytes).unwrap()).unwrap().to_vec();
    Sample { bytes: frame::encode(response).unwrap().to_vec(), reencode }
}

fn members() -> Members {
    let first = KnownMember {
        node: AuthorityNodeId(1),
        store: StoreId([6; 16]),
        peer_address: "node-1:4283".into(),
        api_address: "node-1:4285".into(),
    };
    Members { members: vec![first] }
}

/// All responses. A missing variant does not compile.
fn responses() -> [(&'static str, NodeJoinResponse); 2] {
    let _: fn(NodeJoinResponse) = |response| match response {
        NodeJoinResponse::Welcome(_) | NodeJoinResponse::Refused { .. } => {}
    };
    let welcome = Welcome {
        cluster: ClusterId([9; 16]),
        node: AuthorityNodeId(2),
        certificate: "a certificate".into(),
        ca_certificate: "an authority".into(),
        cluster_key: vec![0xfe; 32],
        members: members(),
    };
    let refused = NodeJoinResponse::Refused {
        code: "join_token_used".into(),
        reason: "the join token was used".into(),
        remedy: "Ask for another.".into(),
        retryable: false,
    };
    [("answer.welcome", NodeJoinResponse::Welcome(Box::new(welcome))), ("answer.refused", refused)]
}

#[test]
fn join_message_encodings_match_the_corpus() {
    let written: BTreeMap<&str, &str> = LANE.lines().filter_map(|line| line.split_once(' ')).collect();
    let mut samples = BTreeMap::from([("question", request_sample())]);
    samples.extend(responses().iter().map(|(name, message)| (*name, response_sample(message))));
    let lines: Vec<String> = samples.iter().map(|(name, sample)| format!("{name} {}", hex::encode(&sample.bytes))).collect();
    assert!(
        written.keys().eq(samples.keys()),
        "the corpus lacks messages or has extra ones; current encodings:\n{}",
        lines.join("\n")
    );
    for (name, Sample { bytes, reencode }) in samples {
        assert_eq!(hex::encode(&bytes), written[name], "the encoding of {name} changed");
        assert_eq!(reencode(&bytes), bytes, "{name} changes in a round trip");
    }
}

/// Asserts that `value` encodes to `written`, and that `written` decodes to `value`.
fn assert_file_format<T: Serialize + DeserializeOwned + PartialEq + std::fmt::Debug>(written: &str, value: &T) {
    assert_eq!(to_versioned_toml(value), written);
    assert_eq!(&from_versioned_toml::<T>(Path::new("corpus"), written.as_bytes(), "").unwrap(), value);
}

#[test]
fn members_file_matches_the_corpus() {
    assert_file_format(MEMBERS, &members());
}

#[test]
fn identity_file_matches_the_corpus() {
    let identity = Identity::new(ClusterId([9; 16]), StoreId([7; 16]), AuthorityNodeId(2));
    assert_file_format(IDENTITY, &identity);
}

#[test]
fn joining_file_matches_the_corpus() {
    let joiner = Joiner::from_text(JOINING).unwrap();
    assert_eq!(joiner.store, StoreId([7; 16]));
    assert_eq!(*joiner.to_text(), JOINING);
}

//! The status of a follower, with the leader's observations of the members.

use bursar_domain::AuthorityNodeId;
use bursar_raft::{LeaderStatus, PeerStatus};
use serde_json::{Value, json};

use crate::support::{World, authority::THIS_NODE};

/// A cluster of three. This node follows node 2, which cannot reach node 3.
async fn follower() -> World {
    let world = World::new().await;
    let (leader, silent) = (world.authority.add_node(), world.authority.add_node());
    let peer = |id: AuthorityNodeId, last_ack_ms| PeerStatus { id, matched: Some(5), lag: Some(2), last_ack_ms };
    world.authority.follow(LeaderStatus {
        id: leader,
        voters: [THIS_NODE, leader, silent].into(),
        learners: [].into(),
        next_voters: None,
        peers: vec![peer(THIS_NODE, Some(10)), peer(silent, None)],
        quorum_last_ack_ms: Some(10),
    });
    world
}

async fn status(world: &World, query: &str) -> Value {
    world.get(&format!("/api/v1/status?{query}")).send().await.json()
}

#[tokio::test]
async fn follower_shows_the_observations_of_the_leader() {
    // given
    let world = follower().await;
    // when
    let status = status(&world, "observed=true").await;
    // then
    let observed: Vec<_> = status["members"].as_array().unwrap().iter().map(|member| member["observed"].clone()).collect();
    let expected = [
        json!({ "reachable": true, "lag_entries": 2, "last_answer_ms": 10 }),
        json!({ "reachable": true, "lag_entries": 0, "last_answer_ms": null }),
        json!({ "reachable": false, "lag_entries": null, "last_answer_ms": null }),
    ];
    assert_eq!(observed, expected);
    assert_eq!((&status["health"], &status["unobserved_reason"]), (&json!("WARN"), &Value::Null));
    let summary = status["checks"][0]["summary"].as_str().unwrap();
    assert!(summary.ends_with("since authority node 2 became leader."), "{summary}");
    assert_eq!(status["fault_tolerance"]["voters_reachable"], 2);
    assert_eq!((&status["node"]["id"], &status["node"]["role"]), (&json!(1), &json!("follower")));
}

#[tokio::test]
async fn leader_is_asked_only_on_request_and_not_if_stale() {
    // given
    let world = follower().await;
    for query in ["", "observed=false", "observed=true&consistency=stale"] {
        // when
        let status = status(&world, query).await;
        // then
        assert_eq!((&status["health"], &status["members"][0]["observed"]), (&json!("UNKNOWN"), &Value::Null), "{query}");
    }
}

#[tokio::test]
async fn older_leader_leaves_the_members_unobserved() {
    // given
    let world = follower().await;
    world.authority.make_leader_outdated();
    // when
    let requested = status(&world, "observed=true").await;
    // then
    assert_eq!(requested["health"], "UNKNOWN");
    assert_eq!(requested, status(&world, "").await);
}

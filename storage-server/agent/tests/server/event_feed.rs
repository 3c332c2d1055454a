//! The event feed and the saved projection.

use bursar_agent::MemberError;
use bursar_domain::{
    Hash, Projection, Revision,
    encoding::{decode, encode},
    projection::SCHEMA,
    server::ProjectionState,
};
use bursar_protocol::{FeedItem, StatusUpdate};
use serde_bytes::ByteBuf;

use crate::support::*;

fn saved_projection(machine: &Machine) -> (Projection, u64) {
    let saved = machine.saved().expect("a saved projection");
    (decode(&saved.projection).unwrap(), saved.position.revision.0)
}

fn digest_result(state: ProjectionState, at: u64) -> StatusUpdate {
    StatusUpdate::Projection { state, at: Revision(at) }
}

#[tokio::test(start_paused = true)]
async fn server_resumes_from_its_saved_projection() {
    let (cluster, machine) = adopted(&[1]).await;
    let mut node = cluster.node(1).await;
    let running = machine.run().await;
    let mut control = node.control_connection().await;

    let (mut feed, follow) = node.follower().await;
    assert_eq!((follow.since, follow.schema), (None, SCHEMA));
    let (begun, renamed_event) = (fleet(&[1]), renamed_event("store-seven"));
    feed.send(full_copy(10, &begun)).await;
    control.heartbeat_at(at(10)).await;
    assert_eq!(saved_projection(&machine), (begun.clone(), 10));
    feed.send(event_records(15, std::slice::from_ref(&renamed_event))).await;
    control.heartbeat_at(at(15)).await;
    let known = apply_event(&begun, &renamed_event);
    assert_eq!(saved_projection(&machine), (known.clone(), 15));
    feed.send(head(20, &known)).await;
    control.accept_until(&digest_result(ProjectionState::Matching, 20)).await;
    drop(running);
    control.wait_until_closed().await;

    let _running = machine.run().await;
    let (mut feed, follow) = node.follower().await;
    assert_eq!(follow.since, Some(at(20)), "revisions without relevant events count, too");
    let mut control = node.control_connection().await;
    assert_eq!(control.heartbeat_until(|_| true).await.position, Some(at(20)), "the position is loaded from disk");
    feed.send(head(21, &known)).await;
    control.accept_until(&digest_result(ProjectionState::Matching, 21)).await;
}

#[tokio::test(start_paused = true)]
async fn projection_mismatch_is_reported_and_repaired() {
    let (cluster, machine) = adopted(&[1]).await;
    let mut node = cluster.node(1).await;
    let _running = machine.run().await;
    let mut control = node.control_connection().await;
    let (mut feed, _) = node.follower().await;
    let fleet = fleet(&[1]);
    feed.send(full_copy(10, &fleet)).await;
    feed.send(FeedItem::Head { cursor: at(11), digest: None }).await;
    feed.send(FeedItem::Head { cursor: at(12), digest: Some(Hash([1; 32])) }).await;
    control.accept_until(&digest_result(ProjectionState::Mismatched, 12)).await;

    let (mut feed, follow) = node.follower().await;
    assert_eq!(follow.since, None, "a mismatch requires a full copy");
    feed.send(head(12, &fleet)).await;
    let (mut feed, follow) = node.follower().await;
    assert_eq!(follow.since, None, "a feed without a full copy is refused");
    feed.send(full_copy(12, &fleet)).await;
    feed.send(head(12, &fleet)).await;
    control.accept_until(&digest_result(ProjectionState::Matching, 12)).await;
}

#[tokio::test(start_paused = true)]
async fn inconsistent_feed_requires_a_full_copy() {
    let (cluster, machine) = adopted(&[1]).await;
    let mut node = cluster.node(1).await;
    let _running = machine.run().await;
    let fleet = fleet(&[1]);
    let again = event_records(10, &[renamed_event("store-seven")]);
    let beyond = match event_records(12, &[renamed_event("store-seven")]) {
        FeedItem::Records { records, .. } => FeedItem::Records { records, upto: at(11) },
        _ => unreachable!(),
    };
    let other_epoch = FeedItem::Head { cursor: bursar_domain::Cursor { epoch: bursar_domain::Epoch(2), ..at(11) }, digest: None };
    let earlier = FeedItem::Head { cursor: at(9), digest: None };
    for inconsistent in [again, beyond, other_epoch, earlier] {
        let (mut feed, follow) = node.follower().await;
        assert_eq!(follow.since, None, "before {inconsistent:?}");
        feed.send(full_copy(10, &fleet)).await;
        feed.send(inconsistent).await;
    }
    let (_call, follow) = node.follower().await;
    assert_eq!(follow.since, None);
    assert!(machine.saved().is_none_or(|saved| saved.position == at(10)), "an inconsistent item was saved");
}

#[tokio::test(start_paused = true)]
async fn following_fails_over_to_another_node() {
    let (cluster, machine) = adopted(&[1]).await;
    let (mut first, mut second) = (cluster.node(1).await, cluster.node(2).await);
    let _running = machine.run().await;
    let (mut feed, _) = first.follower().await;
    // The server gets the address of the second node here.
    let fleet = fleet(&[1, 2]);
    feed.send(full_copy(10, &fleet)).await;
    first.control_connection().await.heartbeat_at(at(10)).await;
    feed.send(FeedItem::Ended { detail: "lagging".into() }).await;
    let (mut feed, follow) = second.follower().await;
    assert_eq!(follow.since, Some(at(10)));
    feed.send(head(11, &fleet)).await;
    // A node that sends nothing is left after a timeout.
    let (_call, follow) = first.follower().await;
    assert_eq!(follow.since, Some(at(11)));
}

#[tokio::test(start_paused = true)]
async fn removed_server_stops_with_an_explanation() {
    let cluster = Cluster::new(&MemoryNetwork::default());
    for by_record in [false, true] {
        let machine = Machine::adopted(&cluster, &[1]).await;
        let mut node = cluster.node(1).await;
        let running = machine.run().await;
        let (mut feed, _) = node.follower().await;
        feed.send(full_copy(10, &fleet(&[1]))).await;
        feed.send(if by_record { event_records(11, &[removed_event()]) } else { FeedItem::Excluded }).await;
        let ended = running.ended().await;
        assert!(matches!(ended, MemberError::Excluded), "{ended}");
        assert!(ended.to_string().contains("bursar storage-server init"), "{ended}");
    }
    let machine = Machine::adopted(&cluster, &[1]).await;
    let node = cluster.node(1).await;
    node.refuse(bursar_net::RefusalCode::RemovedNode);
    let ended = machine.run().await.ended().await;
    assert!(matches!(ended, MemberError::Excluded), "{ended}");
}

#[tokio::test(start_paused = true)]
async fn unsupported_record_stops_the_server_with_a_remedy() {
    let (cluster, machine) = adopted(&[1]).await;
    let mut node = cluster.node(1).await;
    let running = machine.run().await;
    let (mut feed, _) = node.follower().await;
    feed.send(full_copy(10, &fleet(&[1]))).await;
    let FeedItem::Records { mut records, upto } = event_records(11, &[renamed_event("store-seven")]) else { unreachable!() };
    records[0][1] += 1;
    feed.send(FeedItem::Records { records, upto }).await;
    let ended = running.ended().await;
    assert!(matches!(ended, MemberError::Newer(_)) && ended.to_string().contains("Install a newer release"), "{ended}");
}

#[tokio::test(start_paused = true)]
async fn damaged_projection_stops_the_server_with_a_remedy() {
    let (cluster, machine) = adopted(&[1]).await;
    let file = machine.directory().projection_file(&machine.server());
    let saved = |schema, projection| bursar_agent::Saved { position: at(5), schema, projection };
    file.save(saved(u32::from(SCHEMA), encode(&fleet(&[1])))).unwrap();
    let mut bytes = std::fs::read(file.path()).unwrap();
    *bytes.last_mut().unwrap() ^= 1;
    std::fs::write(file.path(), bytes).unwrap();
    let ended = machine.run().await.ended().await;
    assert!(ended.to_string().contains("remove it and start the server"), "{ended}");

    // Another schema version is not reported as damage.
    file.save(saved(u32::from(SCHEMA) + 1, b"of another program".to_vec())).unwrap();
    let mut node = cluster.node(1).await;
    let _running = machine.run().await;
    let (_call, follow) = node.follower().await;
    assert_eq!(follow.since, None);
}

#[tokio::test(start_paused = true)]
async fn malformed_record_is_requested_from_another_node() {
    let (cluster, machine) = adopted(&[1]).await;
    let mut node = cluster.node(1).await;
    let _running = machine.run().await;
    let (mut feed, _) = node.follower().await;
    feed.send(full_copy(10, &fleet(&[1]))).await;
    node.control_connection().await.heartbeat_at(at(10)).await;
    feed.send(FeedItem::Records { records: vec![ByteBuf::from(b"no record".to_vec())], upto: at(11) }).await;
    let (_call, follow) = node.follower().await;
    assert_eq!(follow.since, Some(at(10)));
}

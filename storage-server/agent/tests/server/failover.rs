//! Selection of an authority node and failover.

use std::time::Duration;

use bursar_agent::MemberError;
use bursar_domain::{AuthorityNodeId, Level, encoding::encode, projection::SCHEMA};
use bursar_net::{Lane, Member, Network, RefusalCode, StoreId};
use bursar_protocol::{MemberId, PortRole, ServerRequest, ServerResponse};
use tokio::time::Instant;

use crate::support::*;

#[tokio::test(start_paused = true)]
async fn server_runs_without_authority_and_connects_later() {
    let (cluster, machine) = adopted(&[1]).await;
    let file = machine.directory().projection_file(&machine.server());
    let projection = encode(&fleet(&[2, 3]));
    file.save(bursar_agent::Saved { position: at(5), schema: u32::from(SCHEMA), projection }).unwrap();
    let _running = machine.run().await;
    let dialer = cluster.dialer(Member::authority(1), StoreId([0; 16]));
    let hour = Duration::from_secs(3_600);
    for _ in 0..2 {
        // One hour in paused time without an authority node.
        tokio::time::sleep(hour).await;
        let store = Some(machine.store());
        dialer
            .dial(&address("0.0.0.0:4288"), Member::server(ME.0), store, Lane::Control, hour)
            .await
            .expect("the server accepts probes");
    }
    let mut node = cluster.node(3).await;
    let (_call, follow) = node.follower().await;
    assert_eq!(follow.since, Some(at(5)), "it uses the addresses in the projection, not those from the adoption");
    node.control_connection().await.heartbeat_until(|_| true).await;
}

#[tokio::test(start_paused = true)]
async fn server_connects_to_successors_of_all_known_nodes() {
    let (cluster, machine) = adopted(&[2]).await;
    let store = StoreId([0; 16]);
    // These have certificates of the cluster, but the server must not follow them.
    for wrong_peer in [Member::authority(1), Member::server(OTHER.0)] {
        let mut other = cluster.member(wrong_peer, store, control_of(2)).await;
        let _running = machine.run().await;
        let followed = tokio::time::timeout(Duration::from_secs(60), other.follower()).await;
        assert!(followed.is_err(), "a removed node or a storage server was followed");
    }
    let mut successor = cluster.member(Member::authority(3), store, control_of(2)).await;
    let _running = machine.run().await;
    successor.follower().await;
    successor.control_connection().await.heartbeat_until(|_| true).await;
}

#[tokio::test(start_paused = true)]
async fn server_leaves_a_failing_successor_for_another_node() {
    let (cluster, machine) = adopted(&[2]).await;
    let mut successor = cluster.member(Member::authority(3), StoreId([0; 16]), control_of(2)).await;
    let mut other = cluster.node(4).await;
    let _running = machine.run().await;
    let mut fleet = fleet(&[2, 4]);
    let addresses = fleet.authority.remove(&AuthorityNodeId(2)).unwrap();
    fleet.authority.insert(AuthorityNodeId(3), addresses);
    let (mut feed, _) = successor.follower().await;
    feed.send(full_copy(10, &fleet)).await;
    let mut control = successor.control_connection().await;
    control.heartbeat_at(at(10)).await;

    drop(control);

    tokio::select! {
        _ = other.control_connection() => {}
        _ = successor.control_connection() => panic!("the server has returned to the same node"),
    }
}

#[tokio::test(start_paused = true)]
async fn server_accepts_its_removal_from_a_successor() {
    let (cluster, machine) = adopted(&[2]).await;
    let successor = cluster.member(Member::authority(3), StoreId([0; 16]), control_of(2)).await;
    successor.refuse(RefusalCode::RemovedNode);
    assert!(matches!(machine.run().await.ended().await, MemberError::Excluded));
}

#[tokio::test(start_paused = true)]
async fn heartbeats_include_probe_results() {
    let (cluster, machine) = adopted(&[1]).await;
    let mut node = cluster.node(1).await;
    let others = StoreId(OTHERS_GUID.0);
    let _transfer = cluster.member(Member::server(OTHER.0), others, address("store-8.example:4286")).await;
    let _another = cluster.member(Member::server(OTHER.0), StoreId([9; 16]), address("store-8.example:4283")).await;
    let _running = machine.run().await;
    let mut fleet = fleet(&[1]);
    fleet.peers.extend([(OTHER, other())]);
    let (mut feed, _) = node.follower().await;
    feed.send(full_copy(10, &fleet)).await;
    let mut control = node.control_connection().await;
    assert_eq!(control.heartbeat_until(|_| true).await.probe_reports, [], "the first heartbeat has no probe results");
    let heartbeat = control.heartbeat_until(|heartbeat| heartbeat.probe_reports.len() == 5).await;
    let results: Vec<_> =
        heartbeat.probe_reports.iter().map(|report| (report.of, report.port, report.probed.outcome.is_reached())).collect();
    let authority = MemberId::AuthorityNode(AuthorityNodeId(1));
    let expected = [
        (authority, PortRole::Peer, false),
        (authority, PortRole::Control, true),
        // A server with another identity answers.
        (MemberId::Server(OTHER), PortRole::Peer, false),
        (MemberId::Server(OTHER), PortRole::Transfer, true),
        (MemberId::Server(OTHER), PortRole::Control, false),
    ];
    assert_eq!(results, expected, "{:?}", heartbeat.probe_reports);
}

#[tokio::test(start_paused = true)]
async fn retries_back_off_and_never_stop() {
    let (cluster, machine) = adopted(&[1]).await;
    let mut node = cluster.node(1).await;
    node.refuse(RefusalCode::Unavailable);
    let _running = machine.run().await;
    tokio::time::sleep(Duration::from_secs(3_600)).await;
    // Two connections, in the end with a retry every 2.5 to 5 seconds each.
    let refusals = node.refusals();
    assert!((1_400..3_000).contains(&refusals), "{refusals} attempts in an hour");

    // The delays are the same for a node that accepts the connection but ends the feed.
    drop(node);
    node = cluster.node(1).await;
    let mut accepted = 0;
    let ending_feeds = async {
        loop {
            let (mut feed, _) = node.follower().await;
            feed.send(full_copy(10, &fleet(&[1]))).await;
            feed.send(bursar_protocol::FeedItem::Ended { detail: "lagging".into() }).await;
            accepted += 1;
        }
    };
    let outcome = tokio::time::timeout(Duration::from_secs(3_600), ending_feeds).await;
    assert!(outcome.is_err() && (700..1_500).contains(&accepted), "{accepted} attempts in an hour");
}

/// Otherwise the authority would consider the server offline, however long no node was reachable.
#[tokio::test(start_paused = true)]
async fn retry_delay_is_at_most_the_heartbeat_interval() {
    let (cluster, machine) = adopted(&[1]).await;
    let _running = machine.run().await;
    for round in 0..8 {
        let mut node = cluster.node(1).await;
        let back = Instant::now();
        let mut control = node.control_connection().await;
        assert!(round == 0 || back.elapsed() < Duration::from_millis(1_100), "reconnected after {:?}", back.elapsed());
        // With the second heartbeat it has received the interval.
        let mut heartbeats = 0;
        while heartbeats < 2 {
            let (number, request) = control.next_request().await;
            let is_heartbeat = matches!(request, ServerRequest::Heartbeat { .. });
            heartbeats += usize::from(is_heartbeat);
            let response = if is_heartbeat { heartbeat_answer(1_000, Level::FIRST, false) } else { update_recorded() };
            control.answer(number, response).await;
        }
        drop((control, node));
        tokio::time::sleep(Duration::from_secs(3_600)).await;
    }
}

/// Sequential timeouts would take six seconds, most of the failure detection timeout.
#[tokio::test(start_paused = true)]
async fn unresponsive_nodes_are_dialled_concurrently() {
    let (cluster, machine) = adopted(&[1, 2, 3]).await;
    // These ports never accept: the connections are established, but nothing is sent on them.
    let network = &cluster.network;
    let _silent = [network.bind(&control_of(1)).await.unwrap(), network.bind(&control_of(2)).await.unwrap()];
    let mut node = cluster.node(3).await;
    let _running = machine.run().await;
    let mut control = node.control_connection().await;
    // With the second heartbeat it has received the first answer.
    for _ in 0..2 {
        control.heartbeat_until(|_| true).await;
    }
    drop((control, node));

    let mut node = cluster.node(3).await;
    let back = Instant::now();
    node.control_connection().await.heartbeat_until(|_| true).await;
    assert!(back.elapsed() < Duration::from_secs(3), "reconnected after {:?}", back.elapsed());
}

/// An attempt that was cancelled because another node answered first does not count.
#[tokio::test(start_paused = true)]
async fn cancelled_attempt_is_next_if_the_other_node_fails() {
    let (cluster, machine) = adopted(&[1, 2]).await;
    let (mut one, mut two) = (cluster.node(1).await, cluster.node(2).await);
    // Longer than a head start, so that both nodes are dialled each time and the first one answers first.
    cluster.network.set_latency(Duration::from_secs(2));
    let _running = machine.run().await;
    let (mut control, other) = tokio::select! {
        control = one.control_connection() => (control, &mut two),
        control = two.control_connection() => (control, &mut one),
    };
    loop {
        let (number, request) = control.next_request().await;
        if matches!(request, ServerRequest::Heartbeat { .. }) {
            break control.answer(number, ServerResponse::Unavailable { detail: "no leader".into() }).await;
        }
        control.answer(number, update_recorded()).await;
    }
    let next = tokio::time::timeout(Duration::from_secs(60), other.control_connection()).await;
    next.expect("the server tries the other node").heartbeat_until(|_| true).await;
}

/// Otherwise the authority would consider the server offline until the backoff of the other connection ends.
#[tokio::test(start_paused = true)]
async fn success_of_one_connection_wakes_the_other() {
    let (cluster, machine) = adopted(&[1]).await;
    let _running = machine.run().await;
    for round in 1..=8 {
        tokio::time::sleep(Duration::from_secs(3_600)).await;
        let mut node = cluster.node(1).await;
        let (mut feed, _) = node.follower().await;
        feed.send(full_copy(10 * round, &fleet(&[1]))).await;
        feed.send(event_records(10 * round + 1, &[renamed_event("store")])).await;
        let found = Instant::now();
        let control = node.control_connection().await;
        assert!(found.elapsed() < Duration::from_secs(1), "reconnected after {:?}", found.elapsed());
        drop((feed, control, node));
    }
}

/// Otherwise the server would miss the events of up to 20 seconds, and among them a new node.
#[tokio::test(start_paused = true)]
async fn feed_leaves_a_node_whose_heartbeats_have_failed() {
    let (cluster, machine) = adopted(&[1, 2]).await;
    let mut silent = cluster.node(1).await;
    let _running = machine.run().await;
    let (mut feed, _) = silent.follower().await;
    feed.send(full_copy(10, &fleet(&[1, 2]))).await;
    let mut control = silent.control_connection().await;
    control.heartbeat_at(at(10)).await;
    feed.send(head(10, &fleet(&[1, 2]))).await;
    let silent_since = Instant::now();

    let mut other = cluster.node(2).await;
    let mut next_control = other.control_connection().await;
    next_control.heartbeat_until(|_| true).await;
    other.follower().await;

    assert!(silent_since.elapsed() < Duration::from_secs(15), "reconnected after {:?}", silent_since.elapsed());
}

//! Heartbeats and status updates to the authority.

use std::time::Duration;

use bursar_domain::{Level, store_point::Report};
use bursar_net::WallClock;
use bursar_protocol::{ServerRequest, ServerResponse, StatusUpdate};
use tokio::time::Instant;

use crate::support::*;

#[tokio::test(start_paused = true)]
async fn heartbeats_use_the_interval_of_the_authority() {
    let (cluster, machine) = adopted(&[1]).await;
    let mut node = cluster.node(1).await;
    let _running = machine.run().await;
    let mut control = node.control_connection().await;
    let mut last = None;
    // The minimum interval is one second.
    for (again_ms, expected_ms) in [(5_000, 5_000), (2_000, 2_000), (10, 1_000), (5_000, 5_000)] {
        let number = loop {
            match control.next_request().await {
                (number, ServerRequest::Heartbeat { heartbeat, .. }) => {
                    assert_eq!(heartbeat.version, machine.connection_string.version);
                    break number;
                }
                (number, _) => control.answer(number, update_recorded()).await,
            }
        };
        if let Some((before, expected)) = last.replace((Instant::now(), Duration::from_millis(expected_ms))) {
            let passed = Instant::now() - before;
            assert!(passed.abs_diff(expected) < Duration::from_millis(100), "{passed:?} instead of {expected:?}");
        }
        control.answer(number, heartbeat_answer(again_ms, Level::FIRST, false)).await;
    }
}

#[tokio::test(start_paused = true)]
async fn time_in_a_heartbeat_includes_half_of_the_last_round_trip() {
    let (cluster, machine) = adopted(&[1]).await;
    let mut node = cluster.node(1).await;
    let _running = machine.run().await;
    let mut control = node.control_connection().await;
    let slow = loop {
        match control.next_request().await {
            (number, ServerRequest::Heartbeat { .. }) => break number,
            (number, _) => control.answer(number, update_recorded()).await,
        }
    };
    tokio::time::advance(Duration::from_secs(3)).await;
    control.answer(slow, heartbeat_received()).await;

    let next = control.heartbeat_until(|_| true).await;

    let added_ms = next.now.0.saturating_sub(machine.clock.now_unix_ms());
    assert!((800..1_600).contains(&added_ms), "{added_ms} ms");
}

#[tokio::test(start_paused = true)]
async fn unanswered_update_is_repeated_with_its_request_id() {
    let (cluster, machine) = adopted(&[1, 2]).await;
    let (mut first, mut second) = (cluster.node(1).await, cluster.node(2).await);
    let _running = machine.run().await;
    // The server starts with a random node.
    let (mut connection, later) = tokio::select! {
        connection = first.control_connection() => (connection, &mut second),
        connection = second.control_connection() => (connection, &mut first),
    };
    let (_, request, update) = connection.next_update().await;
    assert!(
        matches!(&update, StatusUpdate::Program(program) if program.version == machine.connection_string.version),
        "{update:?}"
    );
    drop(connection);
    let mut connection = later.control_connection().await;
    for _ in 0..3 {
        let (number, again, update_again) = connection.next_update().await;
        assert_eq!((&again, &update_again), (&request, &update), "a retry must be identical");
        connection.answer(number, ServerResponse::Unavailable { detail: "no leader".into() }).await;
    }
}

#[tokio::test(start_paused = true)]
async fn silent_and_unavailable_nodes_are_left() {
    let (cluster, machine) = adopted(&[1]).await;
    let mut node = cluster.node(1).await;
    let _running = machine.run().await;
    let mut silent = node.control_connection().await;
    silent.wait_until_closed().await;
    let mut unavailable = node.control_connection().await;
    loop {
        if let (number, ServerRequest::Heartbeat { .. }) = unavailable.next_request().await {
            unavailable.answer(number, ServerResponse::Unavailable { detail: "no leader".into() }).await;
            break;
        }
    }
    unavailable.wait_until_closed().await;
    node.control_connection().await.heartbeat_until(|_| true).await;
}

#[tokio::test(start_paused = true)]
async fn status_updates_are_sent_on_connection_and_on_change_only() {
    let (cluster, machine) = adopted(&[1]).await;
    let mut node = cluster.node(1).await;
    let _running = machine.run().await;
    let _feed = node.follower_with_store_point(&machine).await;
    let mut control = node.control_connection().await;
    control.accept_until(&report_update(3, Report::Online)).await;
    for _ in 0..5 {
        match control.next_request().await {
            (number, ServerRequest::Heartbeat { .. }) => control.answer(number, heartbeat_received()).await,
            (_, request) => panic!("unexpected request without a change: {request:?}"),
        }
    }
    drop(control);
    node.control_connection().await.accept_until(&report_update(3, Report::Online)).await;
}

#[tokio::test(start_paused = true)]
async fn rejected_update_is_not_repeated() {
    let (cluster, machine) = adopted(&[1]).await;
    let mut node = cluster.node(1).await;
    let _running = machine.run().await;
    let mut control = node.control_connection().await;
    let (number, _, _) = control.next_update().await;
    control.answer(number, ServerResponse::Refused { code: "internal_error".into(), detail: "injected".into() }).await;
    for _ in 0..5 {
        let (number, ServerRequest::Heartbeat { .. }) = control.next_request().await else {
            panic!("the rejected update was repeated")
        };
        control.answer(number, heartbeat_received()).await;
    }
}

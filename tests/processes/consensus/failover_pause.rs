//! A paused leader that resumes without knowing that another node has been elected.

use std::{sync::Arc, time::Duration};

use bursar_testing::scaled;
use bursar_wire::{
    ClientError,
    alerts::{Alert, AlertCondition},
    client::{Change, Client, ClientConfig},
    destinations::{Destination, EditDestination},
    query::ListQuery,
};
use tokio::{
    task::JoinSet,
    time::{Instant, sleep},
};

use crate::support::{
    Fleet, stale,
    storage::set_node_down_threshold,
    traffic::{RetryPolicy, Traffic},
    until,
};

/// The timeout of clients that wait for the paused leader.
const TIMEOUT: Duration = Duration::from_secs(60);
/// The time within which the new leader must take writes, shorter than the timeout of a request to the paused one.
const WRITES_WITHIN: Duration = Duration::from_secs(9);
/// The number of writes that it must take within that time.
const WRITES: u64 = 20;
/// The interval between reads that are queued in the sockets of the paused leader, and their minimum number.
const QUEUE_EVERY: Duration = Duration::from_millis(100);
const QUEUED_READS: usize = 20;
/// The number of reads sent around the moment when the leader resumes.
const READS: usize = 100;
/// The number of requests that are queued in the sockets of the paused leader and meanwhile executed by the others.
const REPETITIONS: usize = 5;
/// The number of writes that are queued in the sockets of the paused leader.
const QUEUED_WRITES: usize = 10;

#[tokio::test(flavor = "multi_thread")]
async fn resumed_leader_serves_no_stale_reads() {
    let mut fleet = Fleet::start();
    let paused = fleet.leader().await;
    let others = fleet.others(paused);
    let mut traffic = Traffic::new();
    for number in 0..4 {
        let mut nodes = others.clone();
        nodes.rotate_left(number % others.len());
        traffic.write(fleet.client_of(&nodes), RetryPolicy::Retry);
    }
    // This client uses only the paused leader, and waits for it.
    let long_timeout = |config| ClientConfig { timeout: TIMEOUT, attempt_timeout: TIMEOUT, ..config };
    let client = fleet.client_with(&[paused], long_timeout);
    let record = Arc::clone(traffic.record());
    assert!(record.read(&client).await, "a leader that runs answers reads");
    let read = || {
        let (record, client) = (Arc::clone(&record), client.clone());
        async move { record.read(&client).await }
    };

    traffic.progress(20).await;
    let paused_at = record.now();
    fleet.pause(paused);
    // The pause is longer if the steps below take longer.
    let resumes_at = Instant::now() + Duration::from_secs(scaled(3, 10));
    for _ in 0..QUEUED_WRITES {
        traffic.write(client.clone(), RetryPolicy::GiveUp);
    }
    let mut queued = JoinSet::new();
    let successor = fleet.leader_among(&others).await;
    // The duration of the election is not tested: a pause of the machine can restart it.
    let led_at = record.now();
    traffic.progress(WRITES).await;
    let took = Duration::from_nanos(record.now() - led_at);
    let gap = traffic.longest_gap(paused_at);
    println!("authority node {successor} took over from {paused}, gap in acknowledged writes: {gap:.2?}");
    assert!(took < WRITES_WITHIN, "no request may wait for the replaced leader: {took:.2?}");
    // Send the same requests to the paused leader, where they wait in its sockets, and to the others, which execute them.
    let mut repeated = JoinSet::new();
    for number in 0..REPETITIONS {
        repeated.spawn(describe(client.clone(), format!("twice-{number}"), format!("first {number}")));
        for (request, text) in [(format!("twice-{number}"), "first"), (format!("once-{number}"), "second")] {
            let described = describe(fleet.client_of(&others), request, format!("{text} {number}")).await;
            described.expect("the others take writes");
        }
    }
    let of_others = fleet.client_of(&others);
    set_node_down_threshold(&of_others, 1_000).await;
    until_node_alert(&of_others, paused, true).await;
    set_node_down_threshold(&of_others, 30_000).await;
    while Instant::now() < resumes_at || queued.len() < QUEUED_READS {
        queued.spawn(read());
        sleep(QUEUE_EVERY).await;
    }
    let mut concurrent = JoinSet::new();
    for _ in 0..READS / 2 {
        concurrent.spawn(read());
    }
    fleet.resume(paused);
    for _ in 0..READS / 2 {
        concurrent.spawn(read());
    }
    client.get("sites", &stale()).await.expect("a stale read needs no quorum");
    let answered = |reads: Vec<bool>| reads.into_iter().filter(|answered| *answered).count();
    let (queued, concurrent) = (answered(queued.join_all().await), answered(concurrent.join_all().await));
    println!("the paused leader answered {queued} queued reads, and {concurrent} of {READS} reads sent while it resumed");
    assert!(queued > 0 && concurrent > 0, "the leader must answer again: {:#?}", traffic.failures());

    for repetition in repeated.join_all().await {
        assert_eq!(repetition.expect("the write was executed before").description, format!("second {}", REPETITIONS - 1));
    }

    // The former leader follows the new one and forwards writes to it.
    traffic.progress(20).await;
    until("the former leader follows", async || {
        fleet.status_of(paused).await.filter(|status| status.leader.is_some_and(|leader| leader != paused))
    })
    .await;
    until_node_alert(&of_others, paused, false).await;
    let history = traffic.end(&fleet).await;
    println!("{} writes, {} reads", history.writes.len(), history.reads.len());
    history.assert_valid();
    fleet.stop_and_examine();
}

/// Waits until the alert that a node is down fires, or is resolved.
async fn until_node_alert(client: &Client, node: u64, is_firing: bool) {
    let query = ListQuery { filter: Some("kind=authority_node_down".into()), ..ListQuery::default() };
    until("the alert follows the paused node", async || {
        let alerts: Vec<Alert> = client.page("alerts", &query).await.ok()?.items;
        let alert = alerts.iter().find(|alert| alert.subject.id == node)?;
        (matches!(alert.condition, AlertCondition::Resolved { .. }) != is_firing).then_some(())
    })
    .await;
}

/// Changes the description of the destination that the demo creates.
async fn describe(client: Client, request: String, text: String) -> Result<Destination, ClientError> {
    let edit = EditDestination { description: Some(text), ..EditDestination::default() };
    let change = Change { request_id: Some(request), ..Change::default() };
    client.patch("destinations/1", &edit, change).await?.json()
}

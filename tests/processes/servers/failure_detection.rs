//! Detection of silent storage servers: real outages are detected once each, and failures of the
//! authority itself raise no alerts.

use std::time::Duration;

use bursar_wire::{
    alerts::{Alert, AlertCondition},
    client::Client,
    query::ReadQuery,
    servers::{Server, ServerCondition},
    status::Status,
};
use tokio::time::{Instant, sleep};

use crate::support::{
    Fleet,
    disturbance::{Disturbance, LeaderTerm, retry_disturbed},
    stale,
    storage::{StorageServer, detection_window_ms, open_alerts},
    until,
};

/// How long the whole authority is paused. The pause is what is tested, not a wait for a condition.
const PAUSE: Duration = Duration::from_secs(60);
/// How much longer than the detection window it may take until an alert appears: one check, and some delay on a busy machine.
const MARGIN: Duration = Duration::from_secs(10);
/// The longest time without a status of the leader, or without a quorum that confirms it. After an eighth of the window without
/// confirmation, which is longer than this by default, the leader restarts the window of every server. With the short window of
/// the quick tier, [`MARGIN`] covers such a restart.
const GAP_MAX: Duration = Duration::from_millis(1_500);
/// The interval at which the leader and the server are checked.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Checks that a leader runs without interruption.
struct LeaderMonitor {
    leader_term: LeaderTerm,
    client: Client,
    /// When it was last known to lead.
    last_response: Instant,
}

impl LeaderMonitor {
    async fn start(fleet: &Fleet) -> Self {
        let leader_term = fleet.leader_term().await;
        Self { leader_term, client: fleet.short_timeout_client(leader_term.leader), last_response: Instant::now() }
    }

    /// Returns an error if the leader was interrupted since the last check.
    async fn check_uninterrupted(&mut self) -> Result<(), Disturbance> {
        let LeaderTerm { leader, term } = self.leader_term;
        let status = self.status().await;
        let silence = self.last_response.elapsed();
        if silence > GAP_MAX {
            return Err(Disturbance::by(format!("authority node {leader} did not answer for {silence:.1?}")));
        }
        // A single missing response does not count as an interruption.
        let Some(status) = status else { return Ok(()) };
        if (status.leader, status.node.term) != (Some(leader), term) {
            return Err(Disturbance::by(format!("authority node {leader} no longer leads in term {term}")));
        }
        let unconfirmed = status.node.quorum_last_answer_ms.map(Duration::from_millis);
        if unconfirmed.is_none_or(|unconfirmed| unconfirmed > GAP_MAX) {
            return Err(Disturbance::by(format!("no quorum confirmed authority node {leader}: {unconfirmed:.1?}")));
        }
        self.last_response = Instant::now();
        Ok(())
    }

    async fn status(&self) -> Option<Status> {
        self.client.get("status", &stale()).await.ok()?.json().ok()
    }
}

/// The time within which a silent server raises an alert while the leader runs without interruption.
fn alert_within() -> Duration {
    Duration::from_millis(detection_window_ms()) + MARGIN
}

/// Waits until the ledger has a server as offline, which must happen in time.
async fn wait_for_detection(fleet: &Fleet, server: &StorageServer) {
    let took =
        retry_disturbed(&format!("detection of {}", server.name), async || detect_with_one_leader(fleet, server).await).await;
    println!("{} was detected after {took:.1?}", server.name);
}

/// Measures the time until detection. Returns an error if the leader was interrupted meanwhile.
async fn detect_with_one_leader(fleet: &Fleet, server: &StorageServer) -> Result<Duration, Disturbance> {
    let client = fleet.client();
    let mut monitor = LeaderMonitor::start(fleet).await;
    let began = Instant::now();
    loop {
        let now = condition_of(&client, server.id).await;
        let took = began.elapsed();
        if now == Some(ServerCondition::Offline) {
            return Ok(took);
        }
        monitor.check_uninterrupted().await?;
        assert!(took < alert_within(), "{} was not detected after {took:.1?}", server.name);
        sleep(POLL_INTERVAL).await;
    }
}

/// The condition of a server in the ledger, if a node answers.
async fn condition_of(client: &Client, server: u64) -> Option<ServerCondition> {
    let server: Server = client.get(&format!("servers/{server}"), &ReadQuery::default()).await.ok()?.json().ok()?;
    Some(server.condition)
}

/// The kind and subject of each alert, and the alert that inhibits it.
fn summary(alerts: &[Alert]) -> Vec<(&str, String, Option<String>)> {
    let name = |object: &bursar_wire::objects::NamedObject| format!("{} {}", object.kind, object.id);
    let mut summary: Vec<_> =
        alerts.iter().map(|alert| (alert.kind.as_str(), name(&alert.subject), alert.inhibited_by.as_ref().map(name))).collect();
    summary.sort();
    summary
}

fn are_all_resolved(alerts: &[Alert]) -> bool {
    alerts.iter().all(|alert| matches!(alert.condition, AlertCondition::Resolved { .. }))
}

#[tokio::test(flavor = "multi_thread")]
async fn outage_raises_one_alert_that_inhibits_its_consequences() {
    let fleet = Fleet::start_for_outages().await;
    let mut first = StorageServer::join_with_store_point(&fleet, "first").await;
    let mut second = StorageServer::join_with_store_point(&fleet, "second").await;
    assert_eq!(summary(&open_alerts(&fleet).await), []);

    first.kill();
    wait_for_detection(&fleet, &first).await;
    let server_of = |server: &StorageServer| format!("server {}", server.id);
    let alerts = open_alerts(&fleet).await;
    assert!(summary(&alerts).contains(&("server_offline", server_of(&first), None)), "{:?}", summary(&alerts));
    let uninhibited = alerts.iter().filter(|alert| alert.inhibited_by.is_none()).count();
    assert_eq!(uninhibited, 1, "one cause must raise one uninhibited alert: {:?}", summary(&alerts));

    // This was the last server of the destination, so the destination's alert now inhibits those of both servers.
    second.kill();
    second.wait_for_condition(&fleet, ServerCondition::Offline).await;
    let alerts = open_alerts(&fleet).await;
    let uninhibited: Vec<_> = alerts.iter().filter(|alert| alert.inhibited_by.is_none()).cloned().collect();
    assert_eq!(summary(&uninhibited), [("destination_offline", "destination 1".to_owned(), None)], "{:?}", summary(&alerts));

    first.start();
    second.start();
    until("all alerts are resolved", async || are_all_resolved(&open_alerts(&fleet).await).then_some(())).await;
    first.wait_for_condition(&fleet, ServerCondition::Online).await;
    second.wait_for_condition(&fleet, ServerCondition::Online).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: runs in make test-full"]
async fn paused_authority_raises_no_alerts_and_detects_later_outages() {
    let fleet = Fleet::start_for_outages().await;
    let mut server = StorageServer::join_with_store_point(&fleet, "server").await;
    for id in fleet.ids() {
        fleet.pause(id);
    }
    sleep(PAUSE).await;
    for id in fleet.ids() {
        fleet.resume(id);
    }
    let leader = fleet.leader().await;
    fleet.wait_until_ready(leader).await;
    let resumed_at = Instant::now();
    // A false alert would appear within one detection window after the pause.
    while resumed_at.elapsed() < alert_within() {
        assert_eq!(summary(&open_alerts(&fleet).await), []);
        sleep(Duration::from_secs(1)).await;
    }
    server.wait_for_condition(&fleet, ServerCondition::Online).await;

    server.kill();
    wait_for_detection(&fleet, &server).await;
}

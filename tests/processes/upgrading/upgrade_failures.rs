//! Upgrades that end with the former version: an administrator aborts them, or the new version does not work.

use std::time::{Duration, Instant};

use bursar_testing::scaled;
use bursar_wire::{
    events::EventLine,
    upgrades::{MachineStep, StartOptions, Upgrade, UpgradePhase},
};
use rustix::process::{Pid, Signal, kill_process};

use crate::support::{
    Fleet,
    storage::{StorageServer, open_alerts},
    traffic::journal_of,
    until,
    upgrades::{INSTALLED, LONG_PROBATION, NEXT, SHORT_PROBATION, assert_order, running_pid, set_probation},
};

const NODE: u64 = 1;
/// The time in which a new version must become a working member, in seconds.
const TRIAL_TIMEOUT: &str = "2";

/// The failure of the authority node, its details, and when the node failed.
fn failure(upgrade: &Upgrade) -> Option<(String, String, Option<String>)> {
    let node = upgrade.machines.iter().find(|machine| machine.machine.kind == "authority_node")?;
    match &node.step {
        MachineStep::Failed { failure, detail, .. } => Some((failure.clone(), detail.clone(), node.since.clone())),
        _ => None,
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: runs in make test-full"]
async fn aborted_upgrade_returns_all_machines_to_the_former_version() {
    let fleet = Fleet::for_storage().await;
    let servers = [StorageServer::join(&fleet, "first").await, StorageServer::join(&fleet, "second").await];
    for directory in servers.iter().map(|server| &server.dir).chain([&fleet.node(NODE).dir]) {
        fleet.speed_up_upgrades(directory);
    }
    fleet.add_copy();
    // The second server waits for the end of the pause.
    let options = StartOptions { pause_seconds: Some(3_600), ..StartOptions::default() };
    let upgrade = fleet.start_upgrade(NEXT, &options, &[]).await;
    fleet.until_done(upgrade, 2).await;
    fleet.change_upgrade(upgrade, "abort").await;
    fleet.until_phase(upgrade, UpgradePhase::Reverted).await;
    fleet.assert_all_run(INSTALLED).await;
    assert_order(&journal_of(&fleet, NODE).await, 1);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: runs in make test-full"]
async fn abort_waits_for_a_server_that_is_down() {
    let fleet = Fleet::for_storage().await;
    let mut server = StorageServer::join(&fleet, "store").await;
    for directory in [&fleet.node(NODE).dir, &server.dir] {
        fleet.speed_up_upgrades(directory);
    }
    fleet.add_copy();
    let upgrade = fleet.start_upgrade(NEXT, &StartOptions::default(), &[]).await;
    let is_switching = |upgrade: &Upgrade| {
        let server = upgrade.machines.iter().find(|machine| machine.machine.kind == "server")?;
        (server.step == MachineStep::Switching).then_some(())
    };
    fleet.until_upgrade(upgrade, "the server switches", is_switching).await;
    server.kill();
    fleet.change_upgrade(upgrade, "abort").await;
    fleet.until_phase(upgrade, UpgradePhase::Reverting).await;
    server.start();
    fleet.until_phase(upgrade, UpgradePhase::Reverted).await;
    fleet.assert_all_run(INSTALLED).await;
    let journal = journal_of(&fleet, NODE).await;
    assert_order(&journal, 1);
    // The server may have run either version when it started, so the authority node must not return before its report.
    let aborted = journal.iter().position(|line| line.kind == "upgrade.reached" && line.data["phase"] == "reverting");
    let rollback = &journal[aborted.expect("the upgrade was aborted")..];
    let first_step = |machine: &str| {
        let is_of_machine = |line: &EventLine| line.kind == "upgrade.advanced" && line.data["machine"][machine].is_u64();
        rollback.iter().position(is_of_machine).expect("both machines return")
    };
    assert!(first_step("server") < first_step("authority_node"), "{rollback:#?}");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: runs in make test-full"]
async fn server_that_crashes_during_its_trial_pauses_the_upgrade() {
    let fleet = Fleet::for_storage().await;
    let server = StorageServer::join(&fleet, "store").await;
    for directory in [&fleet.node(NODE).dir, &server.dir] {
        fleet.speed_up_upgrades(directory);
    }
    set_probation(&server.dir, LONG_PROBATION);
    fleet.add_copy();
    let upgrade = fleet.start_upgrade(NEXT, &StartOptions::default(), &[]).await;
    let runs_release =
        |upgrade: &Upgrade| upgrade.machines.iter().all(|machine| machine.version.as_deref() == Some(NEXT)).then_some(());
    fleet.until_upgrade(upgrade, "the server runs the release", runs_release).await;

    // By the leader's own probation period, the server would have switched long before this.
    let deadline = Instant::now() + 10 * Duration::from_secs(SHORT_PROBATION);
    let keeps_waiting = |upgrade: &Upgrade| {
        assert!(upgrade.machines.iter().any(|machine| machine.step == MachineStep::Switching), "{upgrade:#?}");
        (Instant::now() > deadline).then_some(())
    };
    fleet.until_upgrade(upgrade, "the probation period of the leader is over", keeps_waiting).await;
    let on_trial = running_pid(&server.dir).and_then(Pid::from_raw).expect("a running process");
    kill_process(on_trial, Signal::KILL).expect("the process is there");

    let pause = fleet.until_upgrade(upgrade, "the upgrade is paused", |upgrade| upgrade.summary.paused.clone()).await;
    assert_eq!(pause.cause, "machine_failed");
    assert_eq!(pause.machine.expect("a machine").kind, "server");
    until("the server runs its former version", async || (server.observed(&fleet).await.version == INSTALLED).then_some(()))
        .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn broken_version_pauses_the_upgrade_and_raises_an_alert() {
    let mut fleet = Fleet::single_node().await;
    fleet.stop(NODE);
    fleet.restart_with(NODE, &[("BURSAR_TRIAL_TIMEOUT", TRIAL_TIMEOUT)]);
    fleet.wait_until_ready(NODE).await;
    fleet.speed_up_upgrades(&fleet.node(NODE).dir);
    let cases = [
        ("9.0.1", "echo 'error: no such library' >&2; exit 3", "start", "error: no such library"),
        ("9.0.2", "echo 'waiting for a leader' >&2; exec sleep 600", "health", "waiting for a leader"),
    ];
    for (version, script, expected, reported) in cases.into_iter().take(scaled(1, cases.len())) {
        fleet.add_script(version, script);
        let upgrade = fleet.start_upgrade(version, &StartOptions::default(), &[]).await;
        let paused = |upgrade: &Upgrade| failure(upgrade).zip(upgrade.summary.paused.clone());
        let ((code, detail, failed_at), pause) = fleet.until_upgrade(upgrade, "the upgrade is paused", paused).await;
        assert_eq!((code.as_str(), pause.cause.as_str()), (expected, "machine_failed"), "{detail}");
        assert!(detail.contains(reported), "{detail}");
        until("an alert fires", async || {
            open_alerts(&fleet).await.into_iter().find(|alert| alert.kind == "upgrade_failed" && alert.subject.id == upgrade)
        })
        .await;
        fleet.assert_all_run(INSTALLED).await;

        // The node tries again.
        fleet.change_upgrade(upgrade, "resume").await;
        let failed_again = |upgrade: &Upgrade| failure(upgrade).filter(|(_, _, at)| *at != failed_at);
        fleet.until_upgrade(upgrade, "the node fails again", failed_again).await;
        fleet.change_upgrade(upgrade, "abort").await;
        fleet.until_phase(upgrade, UpgradePhase::Reverted).await;
        fleet.assert_all_run(INSTALLED).await;
    }
}

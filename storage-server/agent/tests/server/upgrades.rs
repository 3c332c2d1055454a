//! Upgrades that the authority assigns with its answers to heartbeats, and the confirmation of a new version.

use std::{sync::Arc, time::Duration};

use async_trait::async_trait;
use bursar_agent::Environment;
use bursar_artifacts::ArtifactStore;
use bursar_domain::{
    Hash, Level, Name, UpgradeId, Version,
    release::File,
    upgrade::{Failure, Report},
};
use bursar_installer::{FailedSwitch, FixedProgram, InstallError, Programs, ReleasedProgram};
use bursar_protocol::{AssignedStep, Assignment, ON_TRIAL, ServerRequest, ServerResponse, SignedRelease, StatusUpdate};
use tokio::{
    sync::watch,
    time::{Instant, sleep},
};

use crate::support::*;

const UPGRADE: UpgradeId = UpgradeId(3);
/// The default probation period of a new version.
const PROBATION: Duration = Duration::from_secs(30);
/// The interval at which authority nodes send the end of their journal.
const HEAD_INTERVAL: Duration = Duration::from_secs(5);

/// Records whether the running version was confirmed.
#[derive(Default)]
struct RecordedConfirmation(watch::Sender<bool>);

#[async_trait]
impl Programs for RecordedConfirmation {
    async fn is_installed(&self, version: &Version) -> Result<bool, InstallError> {
        FixedProgram.is_installed(version).await
    }

    async fn install(&self, released: &ReleasedProgram, store: &ArtifactStore) -> Result<(), InstallError> {
        FixedProgram.install(released, store).await
    }

    async fn switch(&self, version: &Version) -> Result<bool, InstallError> {
        FixedProgram.switch(version).await
    }

    async fn switched(&self) {
        FixedProgram.switched().await;
    }

    async fn confirm(&self) -> Result<(), InstallError> {
        self.0.send_replace(true);
        Ok(())
    }

    async fn is_on_trial(&self) -> bool {
        !*self.0.borrow()
    }

    async fn failed_switch(&self) -> Result<Option<FailedSwitch>, InstallError> {
        FixedProgram.failed_switch().await
    }

    async fn forget_failed_switch(&self) -> Result<(), InstallError> {
        FixedProgram.forget_failed_switch().await
    }
}

fn version() -> Version {
    "0.2.0".parse().unwrap()
}

/// The answer to a heartbeat that assigns an upgrade.
fn assigned() -> ServerResponse {
    let assignment = Some(Assignment { upgrade: UPGRADE, version: version(), step: AssignedStep::Prepare });
    ServerResponse::HeartbeatReceived { again_ms: 5_000, level: Level::THIRD, ledger_differs: false, assignment }
}

/// A release without a valid key.
fn invalid_release() -> SignedRelease {
    let name = |text| Name::parse("name", text).unwrap();
    let (component, platform, sha256) = (name("server"), name("x86_64-linux"), Hash([8; 32]));
    let file = File { component, platform, name: name("bursar-0.2.0"), bytes: 70_000, sha256 };
    SignedRelease { manifest: "{}".into(), signature: String::new(), public_key: String::new(), file }
}

#[tokio::test(start_paused = true)]
async fn invalid_release_is_reported_once() {
    assert_failure_is_reported_once(ServerResponse::Release(Box::new(invalid_release())), Failure::Verification).await;
}

#[tokio::test(start_paused = true)]
async fn missing_release_is_reported_at_once() {
    let refusal = ServerResponse::Refused { code: "release_not_found".into(), detail: "the cluster has no file".into() };
    let began = tokio::time::Instant::now();
    assert_failure_is_reported_once(refusal, Failure::Download).await;
    assert!(began.elapsed().as_secs() < 120, "{:?}", began.elapsed());
}

async fn assert_failure_is_reported_once(answer: ServerResponse, expected: Failure) {
    let (cluster, machine) = adopted(&[1]).await;
    let mut node = cluster.node(1).await;
    let _running = machine.run().await;
    let mut control = node.control_connection().await;
    // The server requests the release on a connection of its own.
    let mut download = loop {
        tokio::select! {
            connection = node.control_connection() => break connection,
            (number, request) = control.next_request() => {
                let is_heartbeat = matches!(request, ServerRequest::Heartbeat { .. });
                control.answer(number, if is_heartbeat { assigned() } else { update_recorded() }).await;
            }
        }
    };
    let (number, request) = download.next_request().await;
    assert_eq!(request, ServerRequest::Release { version: version() });
    download.answer(number, answer).await;

    let (number, _, update) = control.next_update().await;
    let StatusUpdate::Upgrade { upgrade: UPGRADE, report: Report::Failed { failure, .. } } = update else {
        panic!("unexpected update: {update:?}")
    };
    assert_eq!(failure, expected);
    control.answer(number, update_recorded()).await;
    // The next heartbeat is later than the server's work on the answer.
    let (_, request) = control.next_request().await;
    assert!(matches!(request, ServerRequest::Heartbeat { .. }), "unexpected request: {request:?}");

    // After a new connection the server repeats only what describes its state.
    drop(control);
    let mut control = node.control_connection().await;
    for _ in 0..5 {
        match control.next_request().await {
            (number, ServerRequest::Heartbeat { .. }) => control.answer(number, heartbeat_received()).await,
            (number, ServerRequest::StatusUpdate { update: StatusUpdate::Program(_), .. }) => {
                control.answer(number, update_recorded()).await;
            }
            (_, request) => panic!("unexpected request: {request:?}"),
        }
    }
}

#[tokio::test(start_paused = true)]
async fn version_is_confirmed_after_its_probation_period() {
    let (cluster, machine) = adopted(&[1]).await;
    let mut node = cluster.node(1).await;
    let programs = Arc::new(RecordedConfirmation::default());
    let mut confirmed = programs.0.subscribe();
    let _running = machine.run_in(Environment { programs, ..machine.environment() }).await;
    let mut control = node.control_connection().await;
    let end_of_trial = tokio::spawn(async move {
        control.heartbeat_until(|heartbeat| !heartbeat.version.ends_with(ON_TRIAL)).await;
        Instant::now()
    });

    // The event feed works, but not long enough.
    let fleet = fleet(&[1]);
    let (mut feed, _) = node.follower().await;
    feed.send(full_copy(10, &fleet)).await;
    for revision in 11..16 {
        feed.send(head(revision, &fleet)).await;
        sleep(HEAD_INTERVAL).await;
    }
    drop(feed);
    let (mut feed, _) = node.follower().await;
    assert!(!*confirmed.borrow());

    let begun = Instant::now();
    let heads = async {
        for revision in 16..u64::MAX {
            feed.send(head(revision, &fleet)).await;
            sleep(HEAD_INTERVAL).await;
        }
    };
    tokio::select! {
        () = heads => {}
        confirmed = confirmed.wait_for(|confirmed| *confirmed) => assert!(confirmed.is_ok()),
    }
    assert!(begun.elapsed() >= PROBATION, "{:?}", begun.elapsed());
    assert!(end_of_trial.await.unwrap() >= begun + PROBATION);
}

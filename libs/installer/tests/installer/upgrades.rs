//! A machine carries out what the cluster assigns to it.

use std::time::Duration;

use async_trait::async_trait;
use bursar_artifacts::{Artifact, ArtifactStore, StoreError};
use bursar_domain::{
    Level, UpgradeId, Version,
    upgrade::{Failure, Report},
};
use bursar_installer::{Coordinator, MachineUpgrade};
use bursar_protocol::{AssignedStep, Assignment, SignedRelease};
use bursar_releases::{Manifest, RehearsalRelease};
use tokio::{
    sync::{mpsc, watch},
    task::JoinHandle,
    time::{Instant, sleep, timeout},
};

use crate::support::{INSTALLED, Machine, PLATFORM, program, version};

const UPGRADE: UpgradeId = UpgradeId(3);
const TIMEOUT: Duration = Duration::from_secs(60);

/// A cluster with one release. An assignment lasts until its report.
struct Cluster {
    assigned: watch::Sender<Option<Assignment>>,
    /// The number of assignments that the machine has read.
    reads: watch::Receiver<u64>,
    reports: mpsc::UnboundedReceiver<Report>,
    machine: JoinHandle<()>,
}

/// The end of the machine.
struct Connection {
    assigned: watch::Sender<Option<Assignment>>,
    reads: watch::Sender<u64>,
    reports: mpsc::UnboundedSender<Report>,
    release: SignedRelease,
    contents: String,
    store: ArtifactStore,
}

#[async_trait]
impl Coordinator for Connection {
    async fn next_assignment(&mut self) -> Assignment {
        // Like the interval of heartbeats.
        sleep(Duration::from_millis(5)).await;
        let mut assigned = self.assigned.subscribe();
        let assignment = assigned.wait_for(Option::is_some).await.unwrap().clone().unwrap();
        self.reads.send_modify(|reads| *reads += 1);
        assignment
    }

    async fn release(&mut self, _version: &Version, _deadline: Instant) -> Result<SignedRelease, String> {
        Ok(self.release.clone())
    }

    async fn receive(&mut self, file: &Artifact) -> StoreError {
        if self.store.stored_bytes(file).await.unwrap() == 0
            && let Err(error) = self.store.write(file, 0, self.contents.clone().into()).await
        {
            return error;
        }
        std::future::pending().await
    }

    fn transfer_error(&self) -> String {
        "the connection was lost".to_owned()
    }

    async fn report(&mut self, upgrade: UpgradeId, report: Report) {
        assert_eq!(upgrade, UPGRADE);
        self.assigned.send_replace(None);
        self.reports.send(report).unwrap();
    }
}

/// The signed release of a version whose program has these contents.
fn release(contents: &str, released: &str) -> SignedRelease {
    let release = RehearsalRelease::of_program(contents.as_bytes(), "bursar", PLATFORM, &version(released), Level::THIRD);
    let RehearsalRelease { manifest, signature } = release.unwrap();
    let terms = Manifest::parse(manifest.as_bytes()).unwrap().terms().unwrap();
    let file = terms.server_file(PLATFORM).unwrap().clone();
    SignedRelease { manifest, signature: signature.text, public_key: signature.public_key, file }
}

impl Cluster {
    /// Starts the upgrades of a machine that runs the installed version, with a release of this version.
    fn start(machine: &Machine, released: &str) -> Self {
        let contents = program(released);
        Self::start_with(machine, release(&contents, released), contents)
    }

    fn start_with(machine: &Machine, release: SignedRelease, contents: String) -> Self {
        let (assigned, (reads, read), (reporter, reports)) =
            (watch::Sender::new(None), watch::channel(0), mpsc::unbounded_channel());
        let store = machine.store().clone();
        let coordinator =
            Connection { assigned: assigned.clone(), reads, reports: reporter, release, contents, store: store.clone() };
        let programs = machine.running(INSTALLED);
        let upgrade =
            MachineUpgrade { coordinator, programs: programs.clone(), store, keeps_files: false, platform: PLATFORM.into() };
        let machine = tokio::spawn(async move {
            tokio::select! {
                never = upgrade.run() => never,
                // The machine ends then.
                () = programs.switched() => {}
            }
        });
        Self { assigned, reads: read, reports, machine }
    }

    fn assign(&self, version_to_run: &str, step: AssignedStep) {
        let assignment = Assignment { upgrade: UPGRADE, version: version(version_to_run), step };
        self.assigned.send_replace(Some(assignment));
    }

    async fn next_report(&mut self) -> Report {
        timeout(TIMEOUT, self.reports.recv()).await.unwrap().unwrap()
    }

    /// Waits until the machine ends to switch to another version.
    async fn wait_for_switch(self) {
        timeout(TIMEOUT, self.machine).await.unwrap().unwrap();
    }
}

#[tokio::test]
async fn machine_prepares_itself_and_switches_when_it_is_ordered() {
    let machine = Machine::new().await;
    let mut cluster = Cluster::start(&machine, "0.2.0");
    cluster.assign("0.2.0", AssignedStep::Prepare);
    assert_eq!(cluster.next_report().await, Report::Prepared);
    assert!(machine.running(INSTALLED).is_installed(&version("0.2.0")).await.unwrap());
    assert_eq!(machine.programs().selection().unwrap(), None, "it waits for the order");
    assert!(machine.stored_files().is_empty(), "the release file is not needed any more");

    cluster.assign("0.2.0", AssignedStep::Switch);
    cluster.wait_for_switch().await;
    assert!(machine.programs().selection().unwrap().unwrap().is_on_trial(&version("0.2.0")));
}

#[tokio::test]
async fn failed_switch_is_reported_once_and_can_be_repeated() {
    // If the leader had confirmed the switch before it failed, the machine has to prepare itself again.
    for step in [AssignedStep::Switch, AssignedStep::Prepare] {
        let machine = Machine::new().await;
        machine.fail_switch("0.2.0").await;
        let mut cluster = Cluster::start(&machine, "0.2.0");
        cluster.assign("0.2.0", step);
        assert_eq!(cluster.next_report().await, Report::Failed { failure: Failure::Health, detail: "no leader".into() });

        // An administrator has resumed the upgrade.
        cluster.assign("0.2.0", AssignedStep::Prepare);
        assert_eq!(cluster.next_report().await, Report::Prepared);
        assert_eq!(machine.programs().selection().unwrap().unwrap().failed, None);
        cluster.assign("0.2.0", AssignedStep::Switch);
        cluster.wait_for_switch().await;
    }
}

#[tokio::test]
async fn order_to_switch_to_the_running_version_is_refused() {
    let machine = Machine::new().await;
    let mut cluster = Cluster::start(&machine, "0.2.0");
    cluster.assign(INSTALLED, AssignedStep::Switch);
    let Report::Failed { detail, .. } = cluster.next_report().await else { panic!("it cannot switch") };
    assert!(detail.contains("counts as version 0.1.0"), "{detail}");
    // The machine continues with the next assignment.
    cluster.assign("0.2.0", AssignedStep::Prepare);
    assert_eq!(cluster.next_report().await, Report::Prepared);
}

#[tokio::test(start_paused = true)]
async fn stalled_download_is_reported_with_its_cause() {
    let machine = Machine::new().await;
    let contents = program("0.2.0");
    let mut cluster = Cluster::start_with(&machine, release(&contents, "0.2.0"), String::new());
    cluster.assign("0.2.0", AssignedStep::Prepare);
    let Some(Report::Failed { failure, detail }) = cluster.reports.recv().await else { panic!("it must not be installed") };
    assert_eq!(failure, Failure::Download);
    let size = bursar_domain::wording::size(contents.len() as u64);
    let expected = format!("download of version 0.2.0 stopped at 0 B of {size}: the connection was lost");
    assert_eq!(detail, expected);
}

#[tokio::test]
async fn recalled_machine_reports_that_it_does_not_switch() {
    let machine = Machine::new().await;
    machine.fail_switch("0.2.0").await;
    let mut cluster = Cluster::start(&machine, "0.2.0");
    cluster.assign(INSTALLED, AssignedStep::AcknowledgeRecall);
    assert_eq!(cluster.next_report().await, Report::Recalled);
    let selection = machine.programs().selection().unwrap().unwrap();
    assert_eq!((selection.trial, selection.failed), (None, None), "the failure does not matter any more");
}

#[tokio::test]
async fn release_that_was_altered_is_not_installed() {
    let machine = Machine::new().await;
    let contents = program("0.2.0");
    let (signed, other) = (release(&contents, "0.2.0"), release("another program", "0.2.0"));
    for (altered, reason) in [
        (SignedRelease { manifest: other.manifest.clone(), ..signed.clone() }, "it differs from what was signed"),
        (SignedRelease { public_key: other.public_key.clone(), ..signed.clone() }, "it was signed with another key"),
        (SignedRelease { file: other.file.clone(), ..signed.clone() }, "the recorded file is not the one in the manifest"),
    ] {
        let mut cluster = Cluster::start_with(&machine, altered, contents.clone());
        cluster.assign("0.2.0", AssignedStep::Prepare);
        let Report::Failed { failure, detail } = cluster.next_report().await else { panic!("it must not be installed") };
        assert_eq!(failure, Failure::Verification);
        assert!(detail.starts_with("the release of version 0.2.0 is not valid: ") && detail.contains(reason), "{detail}");
        cluster.machine.abort();
    }
    // The file is not the one that was signed.
    let mut cluster = Cluster::start_with(&machine, signed, contents.replace("level", "Level"));
    cluster.assign("0.2.0", AssignedStep::Prepare);
    let report = cluster.next_report().await;
    assert!(matches!(report, Report::Failed { failure: Failure::Verification, .. }), "{report:?}");
}

#[tokio::test]
async fn machine_catches_up_without_reports() {
    let machine = Machine::new().await;
    let cluster = Cluster::start(&machine, "0.2.0");
    cluster.assign("0.2.0", AssignedStep::CatchUp);
    cluster.wait_for_switch().await;
    assert!(machine.programs().selection().unwrap().unwrap().is_on_trial(&version("0.2.0")));
}

#[tokio::test]
async fn version_that_has_failed_is_not_tried_again_at_once() {
    let machine = Machine::new().await;
    machine.fail_switch("0.2.0").await;
    let mut cluster = Cluster::start(&machine, "0.2.0");
    cluster.assign("0.2.0", AssignedStep::CatchUp);
    timeout(TIMEOUT, cluster.reads.wait_for(|reads| *reads > 5)).await.unwrap().unwrap();
    assert!(machine.programs().selection().unwrap().unwrap().failed.is_some());
    // The next upgrade does not wait.
    cluster.assign("0.2.0", AssignedStep::Prepare);
    assert_eq!(cluster.next_report().await, Report::Prepared);
}

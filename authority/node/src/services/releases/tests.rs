//! Two authority nodes with an in-memory network.

#![allow(clippy::unwrap_used, reason = "a test may panic")]

use bursar_domain::{AuthorityNodeId, Command, Level, ReleaseId, ReleaseKeyId, release_key, text::Name};
use bursar_fleet::{FleetConfig, Observations};
use bursar_net::{DiskFiles, DiskVolumes, Network, NodeKey, ShutdownTrigger};
use bursar_raft::NodeConfig;
use bursar_testing::{
    ADMINISTRATOR, ClusterCa, Disk, Founding, MemoryNetwork, TIMEOUT, TaskBlocking, TestClock, admit, found, node_facts, submit,
    until, until_voting,
};
use tempfile::TempDir;
use tokio::time::timeout;

use super::*;
use crate::tasks::releases::replicate;

const CONTENTS: &[u8] = b"the installer";
const SHA256: &str = "36b88446586b04e3c86320db363516229ae74a07ec30928b800aee7d751374da";

struct Cluster {
    network: MemoryNetwork,
    clock: Arc<TestClock>,
    ca: ClusterCa,
}

struct Machine {
    releases: ReleaseStore,
    folder: TempDir,
    _serving: ShutdownTrigger,
}

impl Cluster {
    fn new() -> Self {
        let clock = Arc::new(TestClock::paused());
        Self { network: MemoryNetwork::default(), ca: ClusterCa::new(clock.clone()), clock }
    }

    /// Starts an authority node whose peer port serves files.
    async fn start(&self, number: u8) -> Machine {
        let (disk, folder) = (Disk::new(number), tempfile::tempdir().unwrap());
        let me = self.ca.local_node(Member::authority(number.into()), disk.store);
        let credentials = self.ca.credentials(me.member, &NodeKey::generate().unwrap());
        let dialer = Arc::new(self.ca.dialer(Arc::new(self.network.clone()), &credentials, me.clone()));
        let observations = Arc::new(Observations::new(FleetConfig::default(), self.clock.clone()));
        let log_writer = bursar_net::Blocking::worker(&TaskBlocking, "raft-log");
        let parts = disk.open(self.clock.clone(), Arc::new(TaskBlocking), log_writer, Arc::clone(&dialer), observations);
        let config = NodeConfig::new(AuthorityNodeId(number.into()), node_facts(number));
        let node = Node::start(config, parts).await.unwrap();

        let directory = folder.path().join("releases");
        let artifacts = ArtifactStore::new(directory, Arc::new(DiskFiles), Arc::new(DiskVolumes), Arc::new(TaskBlocking));
        let lanes = Arc::new(WithFiles { artifacts: artifacts.clone(), others: node.lanes() });
        let listener = self.network.bind(&node_facts(number).peer_address.parse().unwrap()).await.unwrap();
        let (trigger, _) = self.ca.serve(listener, &credentials, me, node.admission(), lanes);
        let releases = ReleaseStore { node, dialer, artifacts, fetching: Arc::default() };
        Machine { releases, folder, _serving: trigger }
    }

    /// Starts two nodes that vote.
    async fn two(&self) -> [Machine; 2] {
        let first = self.start(1).await;
        found(&first.releases.node, Founding::by(node_facts(1))).await;
        admit(&first.releases.node, node_facts(2), self.clock.now()).await;
        let second = self.start(2).await;
        until_voting(&second.releases.node, 2).await;
        [first, second]
    }
}

fn name(text: &str) -> Name {
    Name::parse("name", text).unwrap()
}

fn installer() -> release::File {
    let (component, platform, name) = (name("server"), name("Linux"), name("installer"));
    release::File { component, platform, name, bytes: CONTENTS.len() as u64, sha256: SHA256.parse().unwrap() }
}

/// Adds a release with one file to the ledger.
async fn add_release(node: &Node, file: release::File) -> ReleaseId {
    let key = release_key::Command::Add { name: "publisher".into(), public_key: "R".repeat(56) };
    let key = submit(node, ADMINISTRATOR, Command::ReleaseKey(key)).await.object.number();
    let terms = release::Terms {
        minimum_version: "0.1.0".parse().unwrap(),
        level: Level::THIRD,
        waiting_ms: 0,
        expires_at: None,
        migrations: Vec::new(),
        files: vec![file],
    };
    let add = release::Command::Add {
        version: "9.0.0".parse().unwrap(),
        manifest: "{}".into(),
        signature: "a signature".into(),
        key: ReleaseKeyId(key),
        terms,
    };
    ReleaseId(submit(node, ADMINISTRATOR, Command::Release(add)).await.object.number())
}

#[tokio::test(start_paused = true)]
async fn files_reach_all_nodes_and_are_deleted_after_withdrawal() {
    let cluster = Cluster::new();
    let machines = cluster.two().await;
    let [first, second] = machines.each_ref().map(|machine| &machine.releases);
    let (file, soon) = (installer(), Instant::now() + TIMEOUT);
    assert_eq!(second.read(&file, 0, 100, soon).await, Err(ReleaseFileError::Unavailable));
    assert_eq!(first.write(&file, 0, Bytes::from_static(CONTENTS)).await, Ok(file.bytes));
    assert_eq!(second.read(&file, 4, 100, soon).await.unwrap(), CONTENTS[4..], "it is read from the other node");
    assert_eq!(second.stored_bytes(&file).await, Ok(0));

    let replicating = second.clone();
    let replicating = tokio::spawn(async move { replicate(&replicating).await });
    let release = add_release(&first.node, file.clone()).await;
    timeout(TIMEOUT, second.artifacts.wait_for(&artifact(&file), file.bytes)).await.unwrap().unwrap();
    let withdraw = release::Command::Withdraw { release, reason: "it has a fault".into() };
    submit(&first.node, ADMINISTRATOR, Command::Release(withdraw)).await;
    until(TIMEOUT, "the file is deleted", async || (second.stored_bytes(&file).await == Ok(0)).then_some(())).await;
    assert_eq!(first.stored_bytes(&file).await, Ok(file.bytes), "its background task does not run");

    replicating.abort();
    first.node.shutdown().await;
    second.node.shutdown().await;
}

#[tokio::test(start_paused = true)]
async fn missing_file_is_fetched_when_it_is_needed() {
    let cluster = Cluster::new();
    let machines = cluster.two().await;
    let [first, second] = machines.each_ref().map(|machine| &machine.releases);
    let (file, artifact) = (installer(), artifact(&installer()));
    let missing = second.fetch(&artifact).await.unwrap_err();
    assert_eq!(missing.to_string(), "no other authority node has the file");
    assert_eq!(first.write(&file, 0, Bytes::from_static(CONTENTS)).await, Ok(file.bytes));
    second.fetch(&artifact).await.unwrap();
    assert_eq!(second.stored_bytes(&file).await, Ok(file.bytes));

    // The disk has damaged the file.
    let stored = machines[1].folder.path().join("releases").join(SHA256);
    std::fs::write(&stored, "the uninstaller").unwrap();
    second.artifacts.verify(&artifact).await.unwrap_err();
    second.fetch(&artifact).await.unwrap();
    assert_eq!(std::fs::read(&stored).unwrap(), CONTENTS);

    // The disk cannot store the file.
    let directory = stored.parent().unwrap();
    std::fs::remove_dir_all(directory).unwrap();
    std::fs::write(directory, "").unwrap();
    let failed = second.fetch(&artifact).await.unwrap_err();
    assert!(matches!(failed, FetchError::Transfer(TransferError::Store(StoreError::File(_)))), "{failed}");
    first.node.shutdown().await;
    second.node.shutdown().await;
}

#[tokio::test(start_paused = true)]
async fn wrong_parts_are_refused_with_their_reason() {
    let cluster = Cluster::new();
    let (machine, file) = (cluster.start(1).await, installer());
    let releases = &machine.releases;
    assert_eq!(releases.write(&file, 0, Bytes::from_static(b"the")).await, Ok(3));
    let part = Bytes::from_static(b" uninstall");
    assert_eq!(releases.write(&file, 4, part.clone()).await, Err(ReleaseFileError::WrongOffset { stored_bytes: 3 }));
    assert_eq!(releases.write(&file, 3, part).await, Err(ReleaseFileError::Changed));
    assert_eq!(releases.stored_bytes(&file).await, Ok(0));
    releases.node.shutdown().await;
}

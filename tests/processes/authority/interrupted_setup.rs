//! `authority init` and `authority join` interrupted at any step: repeating the command gives the same result.

use std::{fs::DirBuilder, os::unix::fs::DirBuilderExt, path::Path, process::Output};

use bursar_testing::scaled;

use crate::support::{
    Fleet, Node,
    disk::{EventKind, Fault, Shim, Watched},
    members::NodeAddresses,
    program::{Background, bursar},
    single_node::run_init,
    stderr_of,
    traffic::{journal_of, settled},
    until,
};

/// Longer than any test, in seconds.
const LONG_LIFETIME: u64 = 3_600;
/// More steps than any of the commands takes.
const STEPS_MAX: u64 = 100;

/// Adds a fault that interrupts a command.
type AddFault = fn(Watched) -> Watched;

/// The faults that interrupt a command: a disk error, or the death of the process.
const FAULTS: [(&str, AddFault); 4] = [
    ("failed-sync", |watched| watched.failing(Fault::SyncFails, "")),
    ("full-disk", |watched| watched.failing(Fault::DiskFull, "")),
    ("killed-before-sync", |watched| watched.killed_in(EventKind::Sync, "")),
    ("killed-in-write", |watched| watched.killed_in(EventKind::Write, "")),
];

fn make_private(dir: &Path) {
    DirBuilder::new().mode(0o700).create(dir).expect("a new directory");
}

/// Repeats a command, each time interrupted one step later, until it has created a node.
fn repeat_until_created(shim: &Shim, dir: &Path, add_fault: AddFault, command: impl Fn(&[(&str, &str)]) -> Output) {
    make_private(dir);
    for step in 0..STEPS_MAX {
        let watched = add_fault(shim.watch_folder(dir, &dir.with_extension("disk")));
        watched.arm(step);
        let output = command(&watched.environment());
        let interrupted = !watched.disarm();
        assert_eq!(output.status.success(), !interrupted, "step {step}: {}", stderr_of(&output));
        if dir.join("identity.toml").exists() {
            return println!("{}: a node at attempt {}, which ended with {}", dir.display(), step + 1, output.status);
        }
        assert!(interrupted, "a successful command must have created a node");
    }
    panic!("{}: no node was created", dir.display());
}

#[tokio::test(flavor = "multi_thread")]
async fn interrupted_join_can_be_repeated_with_the_same_token() {
    let Some(shim) = Shim::build() else { return };
    let mut fleet = Fleet::single_node().await;
    let mut members = vec![1];
    for (name, add_fault) in FAULTS.into_iter().take(scaled(1, FAULTS.len())) {
        let (token, addresses, dir) =
            (fleet.invite(LONG_LIFETIME), NodeAddresses::free(fleet.folder()), fleet.folder().join(name));
        repeat_until_created(shim, &dir, add_fault, |environment| fleet.try_to_join(&addresses, name, &token, environment));

        // The node is a member now: neither it nor another machine can use the token again.
        let again = fleet.try_to_join(&addresses, name, &token, &[]);
        assert!(stderr_of(&again).contains("has an authority node already"), "{}", stderr_of(&again));
        let other = fleet.join(&format!("other-{name}"), &token).err().expect("a token is for one machine");
        assert!(stderr_of(&other).contains("join_token_used"), "{}", stderr_of(&other));

        let id = fleet.add_node(Node::member(addresses, &dir));
        members.push(members.len() as u64 + 1);
        assert_eq!(id, members[members.len() - 1], "every attempt gets the same node id");
        fleet.until_voting(&members).await;
    }
    settled(&fleet).await;
    fleet.stop_and_examine();
}

#[tokio::test(flavor = "multi_thread")]
async fn interrupted_init_can_be_repeated_and_makes_one_cluster() {
    let Some(shim) = Shim::build() else { return };
    for (name, add_fault) in FAULTS.into_iter().take(scaled(1, FAULTS.len())) {
        let folder = tempfile::tempdir().expect("a temporary directory");
        let (addresses, dir) = (NodeAddresses::free(folder.path()), folder.path().join(name));
        repeat_until_created(shim, &dir, add_fault, |environment| run_init(&addresses, &dir, environment));
        let mut fleet = Fleet::of_first(folder, Node::member(addresses, &dir));
        fleet.restart(1);
        fleet.create_administrator().await;
        assert_founded_once(&fleet).await;
        assert!(!dir.join("founding").exists(), "the file is deleted after the cluster is initialised");
        fleet.stop_and_examine();
    }
}

/// Asserts that the cluster was initialised exactly once, by the first record of the journal.
async fn assert_founded_once(fleet: &Fleet) {
    let journal = journal_of(fleet, 1).await;
    let founded: Vec<u64> = journal.iter().filter(|line| line.kind == "cluster.founded").map(|line| line.revision).collect();
    assert_eq!(founded, [1], "{journal:#?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn interrupted_init_does_not_prevent_a_join() {
    let Some(shim) = Shim::build() else { return };
    let mut fleet = Fleet::single_node().await;
    let (addresses, name) = (NodeAddresses::free(fleet.folder()), "reused");
    let dir = fleet.folder().join(name);
    make_private(&dir);
    // Interrupt the write of the identity, which is the last file.
    let watched = shim.watch_folder(&dir, &dir.with_extension("disk")).killed_in(EventKind::Write, "identity.toml");
    watched.arm(0);
    let interrupted = run_init(&addresses, &dir, &watched.environment());
    assert!(!interrupted.status.success() && !watched.disarm(), "{interrupted:?}");
    let leftovers = ["founding", "setup-secret", "license.key"].map(|file| dir.join(file));
    assert!(leftovers.iter().all(|file| file.exists()), "{leftovers:?}");
    let uninitialised = bursar(&["authority", "run", "--dir"], &dir);
    assert!(stderr_of(&uninitialised).contains("has no authority node"), "{}", stderr_of(&uninitialised));

    let node = fleet.join_at(addresses, name, &fleet.invite(LONG_LIFETIME)).expect("the machine joins");
    assert!(!leftovers.iter().any(|file| file.exists()), "the files of the other cluster are deleted: {leftovers:?}");
    let id = fleet.add_node(node);
    fleet.until_voting(&[1, id]).await;
    assert_founded_once(&fleet).await;
    settled(&fleet).await;
    fleet.stop_and_examine();
}

#[tokio::test(flavor = "multi_thread")]
async fn interrupted_join_does_not_prevent_an_init() {
    let Some(shim) = Shim::build() else { return };
    let fleet = Fleet::single_node().await;
    let (addresses, name, token) = (NodeAddresses::free(fleet.folder()), "reused", fleet.invite(LONG_LIFETIME));
    let dir = fleet.folder().join(name);
    make_private(&dir);
    let watched = shim.watch_folder(&dir, &dir.with_extension("disk")).killed_in(EventKind::Write, "identity.toml");
    watched.arm(0);
    let interrupted = fleet.try_to_join(&addresses, name, &token, &watched.environment());
    assert!(!interrupted.status.success() && !watched.disarm(), "{interrupted:?}");
    let leftovers = ["joining", "members"].map(|file| dir.join(file));
    assert!(leftovers.iter().all(|file| file.exists()), "{leftovers:?}");

    let founded = run_init(&addresses, &dir, &[]);
    assert!(founded.status.success(), "{}", stderr_of(&founded));
    assert!(!leftovers.iter().any(|file| file.exists()), "the files of the other cluster are deleted: {leftovers:?}");
    let mut run = Background::authority_node(&dir);
    until("the cluster is founded", async || {
        run.expect_running();
        run.messages().contains("cluster initialised").then_some(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: runs in make test-full"]
async fn node_joins_during_a_change_of_the_leader() {
    let mut fleet = Fleet::start();
    let token = fleet.invite(LONG_LIFETIME);
    // The paused leader accepts connections but does not answer. The next node waits for a new leader.
    let leader = fleet.leader().await;
    fleet.pause(leader);
    let joined = fleet.join("authority-4", &token);
    let successor = fleet.leader_among(&fleet.others(leader)).await;
    fleet.resume(leader);
    println!("authority node {successor} leads instead of {leader}");
    let fourth = fleet.add_node(joined.expect("the machine joins"));
    fleet.until_voting(&[1, 2, 3, fourth]).await;
    let other = fleet.join("other", &token).err().expect("a token is for one machine");
    assert!(stderr_of(&other).contains("join_token_used"), "{}", stderr_of(&other));
    settled(&fleet).await;
    fleet.stop_and_examine();
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: runs in make test-full"]
async fn node_removed_before_its_first_start_exits_with_the_reason() {
    let mut fleet = Fleet::single_node().await;
    let node = fleet.join("never-started", &fleet.invite(LONG_LIFETIME)).expect("the machine joins");
    let (id, dir) = (node.id, node.dir.clone());
    assert!(dir.join("members").exists(), "the node has the addresses of the members");
    let removed = fleet.run_command(["cluster", "remove", &id.to_string(), "--yes", "--wait"]);
    assert!(removed.status.success(), "{}", stderr_of(&removed));

    fleet.add_node(node);
    let ended = fleet.ended(id).await;
    let advice = "was removed from the cluster. To add this machine again, start it with a new data directory and a join token";
    assert!(!ended.success && ended.messages.contains(advice), "{}", ended.messages);
    assert!(dir.join("removed").exists(), "the node records its removal");
    fleet.remove_node(id);

    // A node that is not removed soon learns the members from its ledger.
    let (name, token) = ("started", fleet.invite(LONG_LIFETIME));
    let second = fleet.join(name, &token).expect("the machine joins");
    let second = fleet.add_node(second);
    fleet.until_voting(&[1, second]).await;
    fleet.stop(second);
    fleet.restart(second);
    fleet.wait_until_ready(second).await;
    assert!(!fleet.node(second).dir.join("members").exists(), "the file is deleted once the ledger has the members");
    settled(&fleet).await;
    fleet.stop_and_examine();
}

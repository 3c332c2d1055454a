//! The cluster continues after the loss of all nodes, of the majority, of recent changes or of all credentials.

use std::fs;

use bursar_domain::Cursor;
use bursar_wire::{client::Change, query::ReadQuery, servers::ServerCondition, store_points::StorePointCondition};

use crate::support::{
    Fleet, Node,
    disk::copy_folder,
    manual::Manual,
    members::NodeAddresses,
    recovery::{RECOVERY_PAGE, commands_of, take_backup},
    shell::Shell,
    site, stderr_of,
    storage::{StorageServer, alerts, refused, suppress_node_down_alerts, until_offline, until_store_point},
    traffic::{RetryPolicy, Traffic, settled},
    until,
};

/// Three nodes, and a storage server with a store point.
async fn fleet_with_storage() -> (Fleet, StorageServer) {
    let fleet = Fleet::start();
    fleet.create_destination().await;
    let server = StorageServer::join_with_store_point(&fleet, "store").await;
    (fleet, server)
}

async fn add_site(fleet: &Fleet, name: &str) {
    fleet.client().post("sites", &site(name), Change::default()).await.expect("a site");
}

async fn cursor(fleet: &Fleet) -> Cursor {
    fleet.status().await.revision.parse().expect("a cursor")
}

/// Creates a store point on a new disk, which proves that the server follows the events. Returns its id.
async fn add_store_point(fleet: &Fleet, server: &StorageServer, name: &str) -> u64 {
    let disk = fleet.folder().join(name);
    fs::create_dir_all(&disk).expect("a disk");
    server.wait_for_condition(fleet, ServerCondition::Online).await;
    server.create_store_point(fleet, name, &disk).await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: runs in make test-full"]
async fn backup_under_writes_restores_a_lost_cluster() {
    let (mut fleet, server) = fleet_with_storage().await;
    let shell = Manual::of(&fleet, &[]).shell;
    // The store point is offline in the backup, and online when the cluster is lost.
    let unplugged = server.dir.with_extension("unplugged");
    let disk = server.disk();
    fs::rename(&disk, &unplugged).expect("the disk is removed");
    until_offline(&fleet, 1, "missing").await;
    let mut traffic = Traffic::new();
    (0..3).for_each(|number| traffic.write(fleet.client_from(number), RetryPolicy::Retry));
    traffic.progress(20).await;
    take_backup(&shell);
    traffic.progress(20).await;
    traffic.end(&fleet).await;
    fs::rename(&unplugged, &disk).expect("the disk is back");
    add_site(&fleet, "after the backup").await;
    let lost_store_point = add_store_point(&fleet, &server, "lost").await;
    let (before, addresses) = (cursor(&fleet).await, fleet.addresses_of(2));

    fleet.kill_all();
    for id in fleet.ids() {
        fs::remove_dir_all(fleet.remove_node(id).dir).expect("the data is lost");
    }
    let dir = fleet.folder().join("restored");
    let [restore] = &commands_of(RECOVERY_PAGE, "Restore a backup", &dir, &addresses)[..] else { panic!("one command") };
    shell.output_of(restore);
    let restored = fleet.add_node(Node::member(addresses, &dir));
    fleet.wait_until_ready(restored).await;

    assert_eq!((restored, fleet.site_names().await), (104, ["Dublin", "Frankfurt", "here"].map(String::from).to_vec()));
    assert!(cursor(&fleet).await.epoch > before.epoch);
    let outdated = ReadQuery { min_revision: Some(before.to_string()), ..ReadQuery::default() };
    assert_eq!(refused(fleet.client().get("sites/1", &outdated).await), (409, "foreign_epoch".into()));
    until_store_point(&fleet, 1, &StorePointCondition::Online).await;
    fleet.grow_to_three().await;
    assert_ne!(add_store_point(&fleet, &server, "new").await, lost_store_point, "its directory still exists");
    drop(server);
    settled(&fleet).await;
    fleet.stop_and_examine();
}

#[tokio::test(flavor = "multi_thread")]
async fn survivor_continues_and_refuses_the_lost_nodes() {
    let (mut fleet, server) = fleet_with_storage().await;
    let shell = Manual::of(&fleet, &[]).shell;
    let commands = commands_of(RECOVERY_PAGE, "Recover from a survivor", &fleet.node(3).dir, &fleet.addresses_of(3));
    let [dry_run, recover] = &commands[..] else { panic!("two commands") };
    let revision = settled(&fleet).await;
    fleet.kill(3);
    add_site(&fleet, "missed by the survivor").await;
    add_store_point(&fleet, &server, "lost").await;

    let too_early = shell.run(recover);
    assert!(too_early.status.code() == Some(5) && stderr_of(&too_early).contains("still runs"), "{}", stderr_of(&too_early));
    fleet.kill_all();
    let lost = [1, 2].map(|id| fleet.remove_node(id));
    let report = shell.output_of(dry_run);
    assert!(report.contains(&format!("revision         1-{revision},")), "{report}");
    assert!(report.contains("1 of 1 answered") && report.contains("storage server store has read up to 1-"), "{report}");
    assert_eq!(shell.run(&recover.replace(" --yes", "")).status.code(), Some(2));
    shell.output_of(recover);
    fleet.restart(3);
    fleet.wait_until_ready(3).await;
    assert_eq!(fleet.site_names().await, ["Dublin", "Frankfurt", "here"]);

    add_store_point(&fleet, &server, "in the new epoch").await;
    // Only the storage server can then tell a lost node that the cluster has continued.
    fleet.kill(3);
    let outdated = shell.run(&format!("bursar authority recover --yes --dir {}", lost[0].dir.display()));
    assert!(
        outdated.status.code() == Some(5) && stderr_of(&outdated).contains("recovered without this node"),
        "{}",
        stderr_of(&outdated)
    );
    fleet.restart(3);
    fleet.wait_until_ready(3).await;

    // Together they are a majority of the former cluster.
    for id in lost.map(|node| fleet.add_node(node)) {
        let ended = fleet.ended(id).await;
        assert!(!ended.success && ended.messages.contains("was removed from the cluster"), "{}", ended.messages);
        let removed = fleet.remove_node(id);
        let second = shell.run(&format!("bursar authority recover --yes --dir {}", removed.dir.display()));
        assert_eq!(second.status.code(), Some(5), "a removed node must not start another epoch: {}", stderr_of(&second));
    }
    fleet.grow_to_three().await;
    add_store_point(&fleet, &server, "new").await;
    drop(server);
    settled(&fleet).await;
    fleet.stop_and_examine();
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: runs in make test-full"]
async fn start_from_older_copies_is_noticed() {
    let (mut fleet, server) = fleet_with_storage().await;
    let copy = |fleet: &Fleet, id| fleet.node(id).dir.with_extension("copy");
    suppress_node_down_alerts(&fleet).await;
    fleet.stop(3);
    copy_folder(&fleet.node(3).dir, &copy(&fleet, 3));
    add_site(&fleet, "in the newer copies").await;
    let copied = settled(&fleet).await;
    for id in [1, 2] {
        fleet.stop(id);
        copy_folder(&fleet.node(id).dir, &copy(&fleet, id));
    }
    fleet.restart_all().await;
    fleet.wait_until_ready(1).await;
    for number in 0..10 {
        add_site(&fleet, &format!("lost {number}")).await;
    }
    add_store_point(&fleet, &server, "lost").await;

    fleet.kill_all();
    for id in fleet.ids() {
        fs::remove_dir_all(&fleet.node(id).dir).expect("the data is lost");
        fs::rename(copy(&fleet, id), &fleet.node(id).dir).expect("the copy is used");
        fleet.restart(id);
    }
    fleet.wait_until_ready(1).await;
    let alert = until("the loss is noticed", async || alerts(&fleet, Some("kind=history_lost")).await.pop()).await;
    assert!(alert.text.contains(&format!("the history ended at 1-{copied}, but store has read it up to 1-")), "{}", alert.text);
    assert!(cursor(&fleet).await.epoch.0 > 1);
    assert_eq!(fleet.site_names().await, ["Dublin", "Frankfurt", "here", "in the newer copies"]);
    add_store_point(&fleet, &server, "new").await;
    drop(server);
    settled(&fleet).await;
    fleet.stop_and_examine();
}

#[tokio::test(flavor = "multi_thread")]
async fn new_setup_secret_creates_an_administrator() {
    let ports = tempfile::tempdir().expect("a temporary directory");
    let mut fleet = Fleet::single_node_at(NodeAddresses::free(ports.path())).await;
    let (shell, dir) = (Shell::in_folder(fleet.folder()), fleet.node(1).dir.clone());
    let commands = commands_of(RECOVERY_PAGE, "Get a new setup secret", &dir, &fleet.addresses_of(1));
    let [new_secret, login] = &commands[..] else { panic!("two commands") };
    assert!(stderr_of(&shell.run(new_secret)).contains(": stop the node, then"), "the node must be stopped");
    fleet.stop(1);
    shell.output_of(new_secret);
    fleet.restart(1);
    until("the node has submitted the secret", async || (!dir.join("setup-request").exists()).then_some(())).await;
    shell.output_of(login);
    assert!(shell.output_of("bursar event list").contains("new setup secret issued"));
    until("the used secret is deleted", async || (!dir.join("setup-secret").exists()).then_some(())).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn damaged_backup_creates_no_node() {
    let fleet = Fleet::single_node().await;
    let (shell, file) = (Manual::of(&fleet, &[]).shell, fleet.folder().join("authority.backup"));
    take_backup(&shell);
    let mut backup = fs::read(&file).expect("the backup");
    *backup.last_mut().expect("it is not empty") ^= 1;
    fs::write(&file, backup).expect("the backup is writable");

    let restore = "bursar authority restore --from authority.backup --key-file backup.key --dir restored";
    let refused = shell.run(&format!("{restore} {}", fleet.addresses_of(1).arguments().join(" ")));
    assert!(!refused.status.success() && stderr_of(&refused).contains("damaged"), "{}", stderr_of(&refused));
    assert!(!fleet.folder().join("restored/identity.toml").exists());
}

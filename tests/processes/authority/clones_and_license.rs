//! Copies of data directories that run beside their originals, and the replacement of the master license key.

use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
};

use bursar_wire::{Secret, client::Change, servers::AddServer};

use crate::support::{
    Fleet, free_addresses,
    manual::Manual,
    program::{bursar, doctor},
    recovery::RECOVERY_PAGE,
    stderr_of,
    storage::{StorageServer, alerts, refused},
    until,
};

const PAGE: &str = include_str!("../../../docs/recover/cloned-directories.md");
const FILTER: Option<&str> = Some("kind=cloned_directory");

/// Copies the directory of a stopped machine, and gives the copy its own ports.
fn copy_of(fleet: &Fleet, dir: &Path, name: &str) -> PathBuf {
    let copy = fleet.folder().join(name);
    assert!(Command::new("cp").arg("-a").arg(dir).arg(&copy).status().expect("cp runs").success());
    let file = copy.join("bursar.toml");
    let mut text = fs::read_to_string(&file).expect("the settings");
    let settings: toml::Table = text.parse().expect("TOML");
    for (former, new) in settings["listen"].as_table().expect("a table").values().zip(free_addresses(fleet.folder())) {
        text = text.replace(&format!("\"{}\"", former.as_str().expect("an address")), &format!("\"{new}\""));
    }
    fs::write(&file, text).expect("the settings");
    copy
}

/// Runs a copy, which must be refused. Returns its messages.
fn run_refused(role: &str, copy: &Path) -> String {
    let output = bursar(&[role, "run", "--dir"], copy);
    assert_eq!(output.status.code(), Some(5), "{}", stderr_of(&output));
    stderr_of(&output)
}

async fn restart(server: &mut StorageServer) {
    let starts = |server: &StorageServer| server.messages().matches("storage server started").count();
    let before = starts(server);
    server.start();
    until("the server has started", async || (starts(server) > before).then_some(())).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn clones_are_refused_and_restarts_are_not() {
    let mut fleet = Fleet::start();
    fleet.create_destination().await;
    let mut server = StorageServer::join(&fleet, "store-1").await;
    server.kill();
    let server_copy = copy_of(&fleet, &server.dir, "server-copy");
    restart(&mut server).await;
    let leader = fleet.leader().await;
    fleet.stop(leader);
    let node_copy = copy_of(&fleet, &fleet.node(leader).dir, "node-copy");
    fleet.restart(leader);
    fleet.wait_until_ready(leader).await;
    server.observed(&fleet).await;
    assert!(alerts(&fleet, FILTER).await.is_empty());

    for (role, copy) in [("authority", &node_copy), ("storage-server", &server_copy)] {
        let messages = run_refused(role, copy);
        assert!(messages.contains("error: the data directory runs twice: the process at 127.0.0.1:"), "{messages}");
        assert!(run_refused(role, copy).contains("an earlier start was refused as a clone"));
    }
    assert!(!doctor(&node_copy).of("clone").passed);
    let raised = until("both alerts fire", async || Some(alerts(&fleet, FILTER).await).filter(|raised| raised.len() == 2)).await;
    let of_node = format!("authority node {leader} runs twice: the process at {} continues", fleet.node(leader).peer);
    for text in [of_node.as_str(), "store-1 runs twice"] {
        assert!(raised.iter().any(|alert| alert.text.contains(text)), "{raised:?}");
    }
    assert_eq!(fleet.running().len(), 3);
    server.create_store_point(&fleet, "first", &server.disk()).await;

    Manual::of(&fleet, &[]).run_page(PAGE);
    assert!(alerts(&fleet, FILTER).await.iter().all(|alert| !alert.open));
}

#[tokio::test(flavor = "multi_thread")]
async fn only_new_servers_need_the_new_license_key() {
    let mut fleet = Fleet::for_storage().await;
    let mut member = StorageServer::join(&fleet, "member").await;
    member.kill();
    let former = StorageServer::new(&fleet, "former");

    let mut manual = Manual::of(&fleet, &[]);
    manual.run_section(RECOVERY_PAGE, "Replace the master license key");
    // The same key again, as it may be pasted.
    manual.shell.output_of("tr A-Z a-z < license.key | fold -w 20 | bursar cluster replace-license-key --yes");

    let request = AddServer { connection_string: Secret::new(former.string.clone()), name: None };
    let added = fleet.client().post("destinations/1/servers", &request, Change::default()).await;
    assert_eq!(refused(added), (409, "license_foreign".to_owned()));
    let mut new = StorageServer::with_license(&fleet, "new", &fleet.folder().join("license.key"), &[]);
    new.start();
    new.join_fleet(&fleet).await;
    restart(&mut member).await;
    member.create_store_point(&fleet, "first", &member.disk()).await;

    fleet.stop(1);
    let diagnosis = doctor(&fleet.node(1).dir);
    assert!(diagnosis.healthy && diagnosis.of("license key").warning, "{diagnosis:?}");
}

//! Authority nodes and storage servers move to other addresses, as the manual describes it.

use std::{fs, path::Path};

use bursar_wire::{servers::ServerCondition, status::Status, store_points::StorePointCondition};

use crate::support::{
    Fleet, free_addresses,
    members::NodeAddresses,
    pages::{commands, fences, sections},
    program::doctor,
    shell::Shell,
    stderr_of,
    storage::{StorageServer, until_store_point},
    until,
};

const PAGE: &str = include_str!("../../../docs/guides/change-addresses.md");

/// The lines of a section's code blocks in one language, for a data directory and the current addresses of nodes 1 to 3. The test
/// starts processes itself.
fn lines_of(heading: &str, language: &str, fleet: &Fleet, dir: &Path) -> Vec<String> {
    let (_, text) = sections(PAGE).into_iter().find(|(found, _)| *found == heading).expect("the page has the section");
    let dir = dir.display().to_string();
    let mut text = text.replace("/var/lib/bursar-storage", &dir).replace("/var/lib/bursar", &dir);
    for id in fleet.ids() {
        let NodeAddresses { peer, api, control, .. } = fleet.addresses_of(id);
        for (port, address) in [(4283, peer), (4285, api), (4288, control)] {
            text = text.replace(&format!("new-{id}.example:{port}"), &address);
        }
    }
    let blocks = fences(&text);
    let lines = blocks.iter().filter(|(info, _)| info == language).flat_map(|(_, block)| commands(block));
    lines.filter(|line| !line.contains(" run --dir ")).map(str::to_owned).collect()
}

/// Stops a node, and sets free ports: it listens on `ip`, and advertises `host`.
fn change_settings(fleet: &mut Fleet, id: u64, ip: &str, host: &str) {
    fleet.stop(id);
    let file = fleet.node(id).dir.join("bursar.toml");
    let mut settings: toml::Table = fs::read_to_string(&file).expect("the settings").parse().expect("TOML");
    for (port, free) in ["peer", "api", "control"].into_iter().zip(free_addresses(fleet.folder())) {
        settings["listen"][port] = free.replace("127.0.0.1", ip).into();
        settings["advertised"][port] = free.replace("127.0.0.1", host).into();
    }
    fs::write(&file, toml::to_string(&settings).expect("TOML")).expect("the settings");
    let NodeAddresses { peer, api, .. } = fleet.addresses_of(id);
    let node = fleet.node_mut(id);
    (node.peer, node.api) = (peer, format!("https://{api}"));
}

/// Waits until every node answers at its new name, and has the addresses of all nodes in its ledger.
async fn until_recorded(fleet: &Fleet) {
    for id in fleet.ids() {
        fleet.wait_until_ready(id).await;
        let is_recorded = |status: Status| status.members.iter().all(|member| member.peer_address == fleet.node(member.id).peer);
        until("the ledger has the addresses", async || is_recorded(fleet.status_of(id).await?).then_some(())).await;
    }
}

/// Creates a store point, for which the authority and the server must reach each other.
async fn add_store_point(fleet: &Fleet, server: &StorageServer, name: &str) {
    let disk = fleet.folder().join(name);
    fs::create_dir(&disk).expect("a disk");
    server.observed(fleet).await;
    server.wait_for_condition(fleet, ServerCondition::Online).await;
    server.create_store_point(fleet, name, &disk).await;
}

async fn move_leader(fleet: &mut Fleet, shell: &Shell) {
    let id = fleet.leader().await;
    change_settings(fleet, id, "127.0.0.1", "localhost");
    let lines = lines_of("Move one authority node", "sh", fleet, &fleet.node(id).dir);
    let [examine, members] = &lines[..] else { panic!("two commands") };
    let examined = shell.output_of(examine);
    assert!(examined.contains(&format!("advertised.peer is {}, but the ledger has ", fleet.node(id).peer)), "{examined}");
    fleet.restart(id);
    until_recorded(fleet).await;
    shell.output_of(members);
    let context = shell.output_of("bursar context show");
    assert!(context.contains(&fleet.node(id).api), "{context}");
}

async fn move_all_nodes(fleet: &mut Fleet, shell: &Shell) {
    for id in fleet.ids() {
        let ip = format!("127.0.0.1{id}");
        change_settings(fleet, id, &ip, &ip);
    }
    for id in fleet.ids() {
        let lines = lines_of("Move several nodes at once", "sh", fleet, &fleet.node(id).dir);
        let [set_peers] = &lines[..] else { panic!("one command") };
        if id == 1 {
            let swapped = shell.run(&set_peers.replace(" 2=", " two=").replace(" 1=", " 2=").replace(" two=", " 1="));
            let message = stderr_of(&swapped);
            assert!(swapped.status.code() == Some(2) && message.contains("advertised.peer is "), "{message}");
        }
        shell.output_of(set_peers);
        assert!(fleet.node(id).dir.join("peers.toml").exists());
        fleet.restart(id);
    }
    until_recorded(fleet).await;
    let is_deleted = |id: u64| !fleet.node(id).dir.join("peers.toml").exists();
    until("the overrides are deleted", async || fleet.ids().into_iter().all(is_deleted).then_some(())).await;

    for line in lines_of("Update clients", "sh", fleet, fleet.folder()) {
        shell.output_of(&line);
    }
    let context = shell.output_of("bursar context show");
    assert!(fleet.ids().into_iter().all(|id| context.contains(&fleet.node(id).api)), "{context}");
}

async fn point_server_to_authority(fleet: &Fleet, shell: &Shell, server: &mut StorageServer) {
    const HEADING: &str = "Point storage servers to the authority";
    let lost = doctor(&server.dir).of("authority").clone();
    assert!(lost.warning && lost.detail.contains("set authority.addresses"), "{lost:?}");
    server.kill();
    let file = server.dir.join("bursar.toml");
    let (settings, table) = (fs::read_to_string(&file).expect("the settings"), lines_of(HEADING, "toml", fleet, &server.dir));
    fs::write(&file, format!("{settings}\n{}\n", table.join("\n"))).expect("the settings");
    let lines = lines_of(HEADING, "sh", fleet, &server.dir);
    let [examine] = &lines[..] else { panic!("one command") };
    let examined = shell.output_of(examine);
    assert!(examined.contains("is admitted by the node at "), "{examined}");
    server.start();
    add_store_point(fleet, server, "after the nodes").await;
}

async fn move_server(fleet: &Fleet, shell: &Shell, server: &mut StorageServer) {
    server.kill();
    let file = server.dir.join("bursar.toml");
    let settings = fs::read_to_string(&file).expect("the settings").replace("127.0.0.1:", "127.0.0.20:");
    fs::write(&file, &settings).expect("the settings");
    let settings: toml::Table = settings.parse().expect("TOML");
    let primary = settings["advertised"]["primary"].as_str().expect("an address");
    let mismatch = doctor(&server.dir).of("addresses").clone();
    assert!(mismatch.warning && mismatch.detail.contains(&format!("--primary-address {primary}")), "{mismatch:?}");
    server.start();
    until("the server listens", async || tokio::net::TcpStream::connect(primary).await.ok()).await;
    for line in lines_of("Move a storage server", "sh", fleet, &server.dir) {
        shell.output_of(&line.replace("new-store-1.example:4288", primary));
    }
    add_store_point(fleet, server, "after the server").await;
    assert!(!doctor(&server.dir).of("addresses").warning);
}

#[tokio::test(flavor = "multi_thread")]
async fn fleet_moves_as_the_manual_says() {
    let ports = tempfile::tempdir().expect("a temporary directory");
    let mut fleet = Fleet::single_node_at(NodeAddresses::free(ports.path())).await;
    change_settings(&mut fleet, 1, "127.0.0.2", "127.0.0.2");
    fleet.restart(1);
    until_recorded(&fleet).await;

    fleet.grow_to_three().await;
    fleet.create_destination().await;
    let mut server = StorageServer::join_with_store_point(&fleet, "store-1").await;
    let shell = Shell::in_folder(fleet.folder());
    shell.output_of(&format!("bursar login --url {} --ca-file node/ca.crt --token-file token", fleet.node(1).api));

    move_leader(&mut fleet, &shell).await;
    move_all_nodes(&mut fleet, &shell).await;
    point_server_to_authority(&fleet, &shell, &mut server).await;
    move_server(&fleet, &shell, &mut server).await;
    until_store_point(&fleet, 1, &StorePointCondition::Online).await;
}

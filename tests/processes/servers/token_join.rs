//! A storage server joins with a token.

use std::{path::Path, time::Duration};

use bursar_testing::scaled;
use bursar_wire::servers::{Server, ServerCondition};

use crate::support::{
    Fleet, archives::list, free_addresses, manual::Manual, members::NodeAddresses, namespaces::Blocked, network::Network,
    shell::Shell, until,
};

async fn fleet_with_token() -> (Fleet, Shell) {
    let fleet = Fleet::single_node().await;
    fleet.create_destination().await;
    let shell = Manual::of(&fleet, &[]).shell;
    shell.output_of("bursar server invite --destination 1 --out join.token");
    (fleet, shell)
}

/// The command of a machine with its own directory and ports.
fn join(folder: &Path, name: &str) -> String {
    let [peer, transfer, control] = free_addresses(folder);
    format!(
        "bursar storage-server join --dir {}/{name} --token-file join.token --primary-address {control} --listen-peer {peer} \
         --listen-transfer {transfer}",
        folder.display()
    )
}

async fn servers(fleet: &Fleet) -> Vec<Server> {
    list(&fleet.client(), "servers", None).await
}

#[tokio::test(flavor = "multi_thread")]
async fn run_joins_once_and_restarts_without_the_token() {
    let (fleet, shell) = fleet_with_token().await;
    // As pasted from a mail.
    shell.output_of("fold -w 60 join.token | sed 's/$/\\r/' >pasted && cat pasted >join.token");
    let command = format!("{} --name store-7 --run", join(fleet.folder(), "machine"));
    for log in ["first.log", "second.log"] {
        let mut server = shell.start(&command, log);
        until("the server runs", async || {
            server.expect_running();
            let is_online = servers(&fleet).await.iter().any(|server| server.condition == ServerCondition::Online);
            (is_online && server.messages().contains("storage server started")).then_some(())
        })
        .await;
        shell.output_of("rm -f join.token");
    }
    let [server] = &servers(&fleet).await[..] else { panic!("one server") };
    assert_eq!((server.name.as_str(), &server.condition), ("store-7", &ServerCondition::Online));
    assert!(shell.output_of("bursar cluster invitations").contains("store-7"));
}

#[tokio::test(flavor = "multi_thread")]
async fn only_one_of_two_machines_gets_a_token() {
    let (fleet, shell) = fleet_with_token().await;
    let mut machines =
        ["a", "b"].map(|name| shell.start(&format!("{} --name {name}", join(fleet.folder(), name)), &format!("{name}.log")));
    let mut codes = Vec::new();
    for machine in &mut machines {
        codes.push(machine.ended().await.code());
    }
    codes.sort();
    assert_eq!(codes, [Some(0), Some(3)], "{}{}", machines[0].messages(), machines[1].messages());
    assert_eq!(servers(&fleet).await.len(), 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn refusal_names_the_remedy_and_keeps_the_token() {
    let (fleet, shell) = fleet_with_token().await;
    shell.output_of(&format!("{} --name store-1", join(fleet.folder(), "first")));
    shell.output_of("rm join.token && bursar server invite --destination 1 --out join.token");

    let second = join(fleet.folder(), "second");
    shell.assert_fails(5, &format!("{second} --name STORE-1"), &["--name", "bursar server replace id:1"]);
    let [peer, api, _] = free_addresses(fleet.folder());
    let node =
        format!("bursar authority join --dir second-node --token-file join.token --peer-address {peer} --api-address {api}");
    shell.assert_fails(3, &node, &["storage server"]);
    shell.output_of(&format!("{second} --name store-2"));

    shell.output_of(
        "rm join.token && bursar server invite --destination 1 --out join.token && bursar server revoke-invitation 3 --yes",
    );
    shell.assert_fails(3, &format!("{} --name store-3", join(fleet.folder(), "third")), &["bursar server invite"]);
    assert_eq!(servers(&fleet).await.len(), 2);

    shell.output_of(
        "bursar storage-server init --dir fourth --name own --primary-address own:4288 --license-key-file node/license.key",
    );
    let settings = shell.output_of("cat fourth/bursar.toml");
    shell.assert_fails(5, &join(fleet.folder(), "fourth"), &["bursar server add"]);
    assert_eq!(shell.output_of("cat fourth/bursar.toml"), settings);
}

#[tokio::test(flavor = "multi_thread")]
async fn admitted_machine_must_keep_its_address() {
    let (fleet, shell) = fleet_with_token().await;
    let first = join(fleet.folder(), "machine");
    shell.output_of(&first);
    // As after a crash between the admission and the adoption.
    shell.output_of("rm machine/membership.toml");
    shell.assert_fails(5, &join(fleet.folder(), "machine"), &["was admitted at 127.0.0.1:", "bursar operation cancel 1"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn node_joins_once_and_restarts_without_the_token() {
    let (fleet, shell) = fleet_with_token().await;
    shell.output_of("bursar cluster invite --non-voting --out node.token");
    let addresses = NodeAddresses::free(fleet.folder());
    let dir = fleet.folder().join("second");
    let command = format!(
        "bursar authority join --run --token-file node.token {} --dir {}",
        addresses.arguments().join(" "),
        dir.display()
    );
    for log in ["first.log", "second.log"] {
        let mut node = shell.start(&command, log);
        assert!(until("the node starts", async || node.start_result()).await, "{}", node.messages());
        shell.output_of("rm -f node.token");
    }
}

#[test]
fn join_from_another_network_survives_kills() {
    let Some(network) = Network::of(2) else { return };
    network.run(async || {
        let fleet = Fleet::behind_a_firewall(&network).await;
        let shell = Shell::in_folder(fleet.folder());
        let invited = fleet.run_command([
            "server",
            "invite",
            "--destination",
            "1",
            "--out",
            &format!("{}/join.token", fleet.folder().display()),
        ]);
        assert!(invited.status.success());
        let namespace = network.addresses(2).namespace.expect("its own network");
        let join = format!("ip netns exec {namespace} bursar storage-server join --dir machine --token-file join.token");

        let blocked = Blocked { from: 1, to: 2, port: 4288 };
        network.block(blocked);
        shell.assert_fails(5, &join, &["cannot reach this machine at 10.0.2.2:4288", "stays valid"]);
        assert!(servers(&fleet).await.is_empty());
        network.unblock(blocked);

        // Each attempt is killed a little later, until one is complete.
        shell.output_of("rm -r machine");
        let step = Duration::from_millis(scaled(40, 5));
        let mut kills = 0;
        loop {
            let mut attempt = shell.start(&join, "join.log");
            match tokio::time::timeout(step * kills, attempt.ended()).await {
                Ok(status) => break assert!(status.success(), "after {kills} kills: {}", attempt.messages()),
                Err(_elapsed) => kills += 1,
            }
        }
        assert!(kills > 2, "only {kills} attempts were killed");
        let _server = shell.start(&format!("{join} --run"), "run.log");
        until("the server is online", async || {
            let all = servers(&fleet).await;
            assert!(all.len() <= 1, "{all:?}");
            all.first().filter(|server| server.condition == ServerCondition::Online).map(drop)
        })
        .await;
    });
}

//! Authority nodes with names and sites, the preferred site of the leader, and what works at a site that is cut off.

use std::{fs, process::Command, time::Duration};

use bursar_wire::{
    client::Change,
    cluster::{IssuedInvitation, MemberIntent, MemberRole},
};
use rustix::process::Signal;

use crate::support::{
    BURSAR, Fleet, Node,
    members::NodeAddresses,
    program::bursar,
    receivers::WebhookReceiver,
    site, stderr_of,
    storage::{StorageServer, open_alerts},
    until, write_private,
};

/// Runs an operator's command that must succeed. Its arguments have no spaces.
fn run(fleet: &Fleet, line: &str) -> String {
    let output = fleet.run_command(line.split(' '));
    assert!(output.status.success(), "{line}: {}", stderr_of(&output));
    String::from_utf8_lossy(&output.stdout).into_owned()
}

/// Joins a node with these options of `cluster invite` and of `authority join`.
fn join(fleet: &mut Fleet, invite: &str, join: &[&str]) -> u64 {
    let invitation: IssuedInvitation =
        serde_json::from_str(&run(fleet, &format!("cluster invite -o json {invite}"))).expect("JSON");
    let (addresses, dir, token) =
        (NodeAddresses::free(fleet.folder()), fleet.folder().join("joined"), fleet.folder().join("join"));
    write_private(&token, invitation.join_token.expose());
    let mut command = Command::new(BURSAR);
    command.args(["authority", "join"]).args(addresses.arguments()).args(join).arg("--token-file").arg(token);
    let joined = command.arg("--dir").arg(&dir).output().expect("the program starts");
    assert!(joined.status.success(), "{}", stderr_of(&joined));
    fleet.add_node(Node::member(addresses, &dir))
}

#[tokio::test(flavor = "multi_thread")]
async fn non_voting_member_serves_its_site_and_does_not_count() {
    let mut fleet = Fleet::start();
    let node = join(&mut fleet, "--non-voting --name sin-1", &["--name", "ignored", "--site", "Singapore"]);
    let status = until("the node has joined at its site", async || {
        let status = fleet.status_of(fleet.leader().await).await?;
        status.members.iter().any(|member| member.intent == MemberIntent::Voting && member.site.is_some()).then_some(status)
    })
    .await;
    let member = status.members.last().unwrap();
    assert_eq!(
        (member.name.as_deref(), member.role, status.fault_tolerance.voters),
        (Some("sin-1"), Some(MemberRole::Learner), 3)
    );
    fleet.client_of(&[node]).post("sites", &site("Bern"), Change::default()).await.expect("it forwards changes");

    for voter in 1..=3 {
        run(&fleet, &format!("cluster edit {voter} --site Bern --name ber-{voter}"));
    }
    let screen = String::from_utf8(fleet.run_command(["status"]).stdout).unwrap();
    for expected in ["3 of 3 voters are at Bern", "survives the loss of Singapore, but not of Bern", "4 sin-1", "non-voting"] {
        assert!(screen.contains(expected), "{expected}: {screen}");
    }
    let refused = fleet.run_command(["cluster", "transfer-leadership", "--to", "sin-1", "--yes"]);
    assert!(stderr_of(&refused).contains("not a voter"), "{}", stderr_of(&refused));
}

#[tokio::test(flavor = "multi_thread")]
async fn leader_moves_to_the_preferred_site() {
    let fleet = Fleet::start();
    let preferred = fleet.others(fleet.leader_term().await.leader)[1];
    run(&fleet, "site add Amsterdam");
    run(&fleet, &format!("cluster edit {preferred} --site Amsterdam"));
    let shown = run(&fleet, "cluster leader-sites Amsterdam");
    assert!(shown.contains("the leader prefers site") && shown.contains("“Amsterdam”"), "{shown}");
    fleet.leader_among(&[preferred]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn transfer_to_a_node_that_has_just_died_fails() {
    let mut fleet = Fleet::start();
    let dead = fleet.others(fleet.leader_term().await.leader)[0];
    fleet.kill(dead);
    let refused = fleet.run_command(["cluster", "transfer-leadership", "--to", &dead.to_string(), "--yes"]);
    assert!(!refused.status.success() && stderr_of(&refused).contains("does not respond"), "{}", stderr_of(&refused));
}

#[tokio::test(flavor = "multi_thread")]
async fn frequent_elections_raise_an_alert() {
    let mut fleet = Fleet::start();
    // A node that restarts forgets the elections, so the leaders only pause.
    for _ in 0..5 {
        let led = fleet.leader_term().await;
        fleet.node(led.leader).signal(Signal::STOP);
        let successor = fleet.leader_among(&fleet.others(led.leader)).await;
        fleet.node(led.leader).signal(Signal::CONT);
        fleet.wait_until_ready(successor).await;
        fleet.wait_until_ready(led.leader).await;
    }
    until("the alert", async || open_alerts(&fleet).await.into_iter().find(|alert| alert.kind.as_str() == "frequent_elections"))
        .await;
    fleet.kill_all();
}

#[tokio::test(flavor = "multi_thread")]
async fn heartbeat_channel_is_called_while_the_leader_has_a_quorum() {
    let (mut fleet, (receiver, address)) = (Fleet::start(), WebhookReceiver::start().await);
    fleet.ids().into_iter().for_each(|node| fleet.node(node).signal(Signal::HUP));
    run(&fleet, &format!("channel add watchdog --webhook-url http://{address}/ping --heartbeat 1s"));
    let heartbeats = || receiver.requests(r#""type":"heartbeat""#).len();
    until("three heartbeats", async || (heartbeats() >= 3).then_some(())).await;
    assert_eq!(fleet.running().len(), 3, "SIGHUP has ended a node");

    let leader = fleet.leader().await;
    fleet.ids().into_iter().filter(|node| *node != leader).for_each(|node| fleet.kill(node));
    let client = fleet.short_timeout_client(leader);
    until("the leader notices", async || client.probe("/readyz").await.err()).await;
    let before = heartbeats();
    // The time of three more heartbeats.
    tokio::time::sleep(Duration::from_millis(3_500)).await;
    assert!(heartbeats() <= before + 1, "only a heartbeat that was confirmed before may still arrive");
}

#[tokio::test(flavor = "multi_thread")]
async fn device_backs_up_without_a_quorum_but_cannot_delete() {
    let mut fleet = Fleet::start();
    fleet.create_destination().await;
    let _server = StorageServer::join_with_store_point(&fleet, "store").await;
    let [key, device, file] = ["key", "device", "notes"].map(|name| fleet.folder().join(name).display().to_string());
    fs::write(&file, "notes").unwrap();
    run(&fleet, "device-group add Laptops");
    run(&fleet, &format!("device-group enrollment Laptops --out {key}"));
    run(&fleet, &format!("device enroll --dir {device} {key} --name laptop --no-apps"));
    let archive = |verb: &str, rest: &str| format!("archive {verb} --device-dir {device} --destination 1 {rest}");
    run(&fleet, &archive("put", &format!("{file} --name before")));

    fleet.kill(2);
    fleet.kill(3);
    until("node 1 has lost its quorum", async || fleet.status_of(1).await?.stale).await;
    run(&fleet, &archive("put", &format!("{file} --name during")));
    let refused = fleet.run_command(archive("delete", "before --yes").split(' '));
    assert!(stderr_of(&refused).contains("issued without a quorum"), "{}", stderr_of(&refused));
}

#[tokio::test(flavor = "multi_thread")]
async fn recovery_beside_a_working_majority_is_refused_or_reported() {
    let mut fleet = Fleet::start();
    fleet.create_destination().await;
    let mut server = StorageServer::join(&fleet, "store").await;
    until("node 3 has the server", async || fleet.status_of(3).await.filter(|status| status.counts.servers == 1)).await;
    server.kill();
    fleet.stop(3);
    fleet.client().post("sites", &site("only in the majority"), Change::default()).await.expect("a quorum");
    // For node 3, machines that are cut off look like dead ones. After the kill, the change may be only in the log of node 1.
    fleet.kill_all();
    let recover =
        |options: &[&str]| bursar(&[&["authority", "recover", "--yes"], options, &["--dir"]].concat(), &fleet.node(3).dir);
    let refused = recover(&[]);
    assert!(refused.status.code() == Some(5) && stderr_of(&refused).contains("only be cut off"), "{}", stderr_of(&refused));
    assert!(recover(&["--force"]).status.success());

    fleet.restart(3);
    fleet.wait_until_ready(3).await;
    fleet.restart_with_empty_log(1, &[]);
    until("node 1 has ended", async || fleet.has_ended(1).then_some(())).await;
    assert!(fleet.node(1).end_of_log().contains("which the cluster lacks"), "{}", fleet.node(1).end_of_log());
    let alerts = open_alerts(&fleet).await;
    let lost = alerts.iter().find(|alert| alert.kind.as_str() == "history_lost").expect("the alert");
    assert!(lost.text.contains("authority node 1") && lost.text.contains("has the events up to 1-"), "{}", lost.text);
    let doctor = String::from_utf8(bursar(&["doctor", "--dir"], &fleet.node(1).dir).stdout).unwrap();
    assert!(doctor.contains("which the cluster lacks") && !doctor.contains("Delete this directory"), "{doctor}");
    assert!(
        bursar(&["authority", "recover", "--dry-run", "--dir"], &fleet.node(1).dir).status.success(),
        "its data is still usable"
    );
}

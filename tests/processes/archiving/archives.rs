//! The life of an archive with real processes, and the commands of its manual pages as written.

use std::fs;

use bursar_protocol::ArchiveRefusalCode;
use bursar_wire::{
    alerts::{AlertCondition, AlertSeverity},
    archives::{Archive, TicketAccess},
    client::Change,
};
use serde_json::json;

use crate::support::{
    Fleet,
    archives::{Vault, assert_restorable, connect, create_archive, fill, list, put},
    free_addresses,
    manual::Manual,
    stderr_of,
    storage::alerts,
    until,
};

const ARCHIVES_PAGE: &str = include_str!("../../../docs/reference/reference-client.md");
const DEVICES_PAGE: &str = include_str!("../../../docs/guides/back-up-devices.md");
const BALANCING_PAGE: &str = include_str!("../../../docs/guides/balancing.md");
const REPLACEMENTS: &[(&str, &str)] =
    &[("Main", "vault"), ("\"Disk 1\"", "disk-1"), ("\"Disk 2\"", "disk-2"), ("activate laptop", "activate ann")];

#[tokio::test]
async fn pages_work_as_written() {
    let vault = Vault::new(Fleet::single_node().await, 3, 1).await;
    let mut manual = Manual::of(&vault.fleet, REPLACEMENTS);
    manual.run_page(ARCHIVES_PAGE);
    manual.shell.output_of("cmp notes.txt restored.txt");
    manual.run_section(DEVICES_PAGE, "Cold storage");
    manual.run_page(BALANCING_PAGE);

    let [plan] = manual.outputs_of("bursar destination balance vault --dry-run")[..] else { panic!("the page shows the plan") };
    assert!(plan.contains("variance"), "{plan}");
    assert_eq!(list::<serde_json::Value>(&vault.client, "store-points", None).await.len(), 2, "a store point was retired");
    assert_eq!(manual.shell.output_of("bursar archive get ann notes.txt --out -"), manual.shell.output_of("cat notes.txt"));
}

#[tokio::test]
async fn ticket_works_on_the_device_port_without_an_authority() {
    let mut vault = Vault::new(Fleet::single_node().await, 1, 1).await;
    let [port, ..] = free_addresses(vault.fleet.folder());
    vault.servers[0].restart_with_settings(|text| text.replace("[listen]\n", &format!("[listen]\ndevices = \"{port}\"\n")));
    create_archive(&vault.client, 1).await;
    let shell = Manual::of(&vault.fleet, &[]).shell;
    shell.output_of("bursar archive ticket laptop-1 --access backup --out backup.ticket");
    shell.output_of("bursar archive ticket laptop-1 --access restore --out restore.ticket");
    assert!(shell.output_of("cat backup.ticket").contains(&port), "the ticket names the device port");

    vault.fleet.kill(1);
    vault.servers[0].restart_with_settings(|text| text);
    shell.output_of("echo 0123456789 > digits");
    until("the server accepts the ticket", async || {
        shell.run("bursar archive put --ticket-file backup.ticket digits").status.success().then_some(())
    })
    .await;
    assert_eq!(shell.output_of("bursar archive get --ticket-file restore.ticket digits --range 2-4 --out -"), "234");
    let denied = stderr_of(&shell.run("bursar archive get --ticket-file backup.ticket digits --out -"));
    assert!(denied.contains("access_denied"), "{denied}");
}

#[tokio::test]
async fn put_waits_for_a_restarting_server() {
    let mut vault = Vault::new(Fleet::single_node().await, 1, 1).await;
    create_archive(&vault.client, 1).await;
    let shell = Manual::of(&vault.fleet, &[]).shell;
    shell.output_of("echo 0123456789 > digits");
    shell.output_of("bursar archive ticket laptop-1 --access backup --out backup.ticket");

    vault.servers[0].kill();
    let mut put = shell.start("bursar archive put --ticket-file backup.ticket digits", "put.log");
    let is_retrying = || shell.output_of("cat put.log").contains("(the server is unreachable), retrying");
    until("the command retries", async || is_retrying().then_some(())).await;
    vault.servers[0].start();

    assert!(put.ended().await.success(), "{}", shell.output_of("cat put.log"));
    assert_eq!(shell.output_of("bursar archive get laptop-1 digits --out -"), shell.output_of("cat digits"));
}

#[tokio::test]
async fn refused_backups_name_their_reason() {
    let vault = Vault::new(Fleet::single_node().await, 1, 1).await;
    let archive = create_archive(&vault.client, 1).await.id;
    let mut backup = connect(&vault.client, archive, TicketAccess::Backup).await;
    // Puts succeed until the server has learnt of a change. Each has a new name, because a repeated one needs no quota.
    let mut number = 0;
    let mut until_refused = async |expected| {
        let refusal = async || {
            number += 1;
            (put(&mut backup, &format!("object-{number}"), 2_000).await.err()?.code() == Some(expected)).then_some(())
        };
        until(&format!("a put is refused: {expected:?}"), refusal).await;
    };

    vault.patch("store-points/1", json!({ "accepting_data": false })).await;
    until_refused(ArchiveRefusalCode::InboundBackupOff).await;
    vault.patch("store-points/1", json!({ "accepting_data": true, "quota_bytes": 1_000 })).await;
    until_refused(ArchiveRefusalCode::QuotaReached).await;
    fs::rename(&vault.directories[&1], vault.fleet.folder().join("unmounted")).expect("the directory is moved away");
    until_refused(ArchiveRefusalCode::StorePointOffline).await;
}

#[tokio::test]
async fn scrub_finds_a_flipped_bit_and_a_put_repairs_it() {
    let mut vault = Vault::new(Fleet::single_node().await, 1, 1).await;
    let archive = create_archive(&vault.client, 1).await;
    let objects = fill(&vault.client, archive.id, &[5_000, 5_000]).await;
    let file = vault.directory_of(&archive).join("object.1.1");
    let mut bytes = fs::read(&file).expect("the file of the object");
    bytes[3_000] ^= 1;
    fs::write(&file, bytes).expect("the object is damaged");
    vault.servers[0].restart_with_settings(|text| text + "\n[scrub]\ninterval_seconds = 1\n");

    let damage_alert = async || alerts(&vault.fleet, Some("kind=archive_damaged")).await.pop();
    let alert = until("the alert fires", damage_alert).await;
    assert_eq!(alert.severity, AlertSeverity::Critical);
    assert_eq!(alert.text, "Archive is damaged: laptop-1 in vault");
    let verified = vault.fleet.run_command(["archive", "verify", "laptop-1"]);
    assert!(verified.status.code() == Some(1) && String::from_utf8_lossy(&verified.stdout).contains("1.1"), "{verified:?}");

    fill(&vault.client, archive.id, &[5_000, 5_000]).await;
    until("the alert is resolved", async || {
        damage_alert().await.filter(|alert| matches!(alert.condition, AlertCondition::Resolved { .. }))
    })
    .await;
    assert_restorable(&vault.client, archive.id, &objects).await;
}

#[tokio::test]
async fn cold_archive_comes_back_or_is_deleted() {
    let vault = Vault::new(Fleet::single_node().await, 1, 1).await;
    let archive = create_archive(&vault.client, 1).await;
    let objects = fill(&vault.client, archive.id, &[100]).await;
    let act = async |action: &str| vault.client.act(&format!("devices/1/{action}"), Change::default()).await.expect("a change");

    act("deactivate").await;
    let cold = list::<Archive>(&vault.client, "archives", Some("state=cold")).await;
    assert!(cold.len() == 1 && cold[0].deletes_at > cold[0].state_until, "{cold:?}");
    assert_restorable(&vault.client, archive.id, &objects).await;
    act("reactivate").await;
    fill(&vault.client, archive.id, &[100, 100]).await;

    vault.set_policy(0, 900).await;
    act("deactivate").await;
    until("the archive is deleted", async || list::<Archive>(&vault.client, "archives", None).await.is_empty().then_some(()))
        .await;
    assert!(!vault.directory_of(&archive).exists());
    vault.client.delete("store-points/1", Change::default()).await.expect("an empty store point can be removed");
}

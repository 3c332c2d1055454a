//! Renewal of certificates, the rotation of the certificate authority, and the return of machines after their expiry.

use std::fs;

use bursar_net::{CertificateFacts, SubjectName};
use bursar_wire::{certificates::Certificates, servers::ServerCondition};

use crate::support::{
    Fleet,
    manual::Manual,
    program::doctor,
    shim, stderr_of,
    storage::{StorageServer, alerts},
    until,
};

const PAGE: &str = include_str!("../../../docs/guides/certificates.md");
const NODE: u64 = 1;
const OTHER_HOST: &str = "127.0.0.77";
const THREE_YEARS_S: u64 = 3 * 365 * 24 * 3_600;

/// A node at which storage servers check their certificates often.
async fn a_node() -> Fleet {
    let mut fleet = Fleet::single_node_never_started();
    fleet.set_detection_window(NODE, 3_000);
    fleet.restart(NODE);
    fleet.create_administrator().await;
    fleet.create_destination().await;
    fleet
}

async fn until_certificates(fleet: &Fleet, what: &str, holds: impl Fn(&Certificates) -> bool) -> Certificates {
    until(what, async || {
        let certificates: Certificates = fleet.client().get("cluster/certificates", &()).await.ok()?.json().ok()?;
        holds(&certificates).then_some(certificates)
    })
    .await
}

fn none_is_requested(certificates: &Certificates) -> bool {
    certificates.machines.iter().all(|machine| !machine.renewal_requested)
}

#[tokio::test(flavor = "multi_thread")]
async fn ca_rotates_and_a_server_left_behind_returns() {
    let fleet = a_node().await;
    let (mut late, mut left) = (StorageServer::join(&fleet, "store-1").await, StorageServer::join(&fleet, "store-2").await);
    late.kill();
    left.kill();
    let mut manual = Manual::of(&fleet, &[]);
    manual.run_section(PAGE, "Rotate the certificate authority");
    let refused = manual.shell.run("bursar cluster certificates retire-ca --leave-behind store-2 --yes");
    assert!(!refused.status.success() && stderr_of(&refused).contains("server “store-1”"), "{}", stderr_of(&refused));

    // It knows only the former certificate authority, and the node has a certificate from the new one.
    until_certificates(&fleet, "the node has a new certificate", |found| found.status.with_former_ca == 2).await;
    late.start();
    until_certificates(&fleet, "the server catches up", |found| found.status.with_former_ca == 1).await;
    manual.run_section(PAGE, "End a rotation early");
    let retired = until_certificates(&fleet, "the rotation ends", |found| found.status.rotating_since.is_none()).await;
    for dir in [&fleet.node(NODE).dir, &late.dir] {
        let is_replaced = || fs::read_to_string(dir.join("ca.crt")).is_ok_and(|found| found == retired.ca_certificate);
        until("only the new certificate authority is trusted", async || is_replaced().then_some(())).await;
    }

    left.start();
    until("the server is refused", async || left.messages().contains("renew --server 2").then_some(())).await;
    manual.run_section(PAGE, "Bring back a machine whose certificate has expired");
    until_certificates(&fleet, "the server returns", |found| found.status.with_former_ca == 0 && none_is_requested(found)).await;
    manual.run_section(PAGE, "See what expires");
    assert!(manual.shell.output_of("bursar status").contains("first certificate 20"));
    assert!(doctor(&left.dir).of("certificate expiry").detail.starts_with("valid until "));
}

#[tokio::test(flavor = "multi_thread")]
async fn cluster_returns_after_all_certificates_expired() {
    let Some(clock) = shim::compile("clock") else { return };
    let mut fleet = a_node().await;
    let mut server = StorageServer::join(&fleet, "store-1").await;
    let before = until_certificates(&fleet, "the certificates are listed", none_is_requested).await;
    server.kill();
    fleet.stop(NODE);
    let settings = fleet.node(NODE).dir.join("bursar.toml");
    let peer = &fleet.node(NODE).peer;
    let moved = format!("{OTHER_HOST}:{}", peer.rsplit_once(':').expect("a port").1);
    let text = fs::read_to_string(&settings).expect("the settings");
    fs::write(&settings, text.replace(&format!("\"{peer}\""), &format!("\"{moved}\""))).expect("the settings");

    let (library, ahead) = (clock.display().to_string(), THREE_YEARS_S.to_string());
    let later = [("LD_PRELOAD", library.as_str()), ("CLOCK_AHEAD_S", ahead.as_str())];
    fleet.restart_with(NODE, &later);
    fleet.wait_until_ready(NODE).await;
    let certificate = fs::read_to_string(fleet.node(NODE).dir.join("node.crt")).expect("the certificate");
    let names = CertificateFacts::from_pem(&certificate).expect("a certificate").names;
    assert!(names.contains(&SubjectName::from_host(OTHER_HOST)), "{names:?}");

    server.start_with(&later);
    until("the server is refused", async || server.messages().contains("renew --server 1").then_some(())).await;
    until("the alert fires", async || alerts(&fleet, Some("kind=certificate_expiring")).await.pop()).await;
    Manual::of(&fleet, &[]).run_section(PAGE, "Renew now");
    let renewed = until_certificates(&fleet, "all machines have renewed", none_is_requested).await;
    assert!(renewed.status.first_expires_at > before.status.first_expires_at);
    server.wait_for_condition(&fleet, ServerCondition::Online).await;
}

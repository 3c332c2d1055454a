//! The rotation of the cluster key, with all that depends on the key.

use std::fs;

use bursar_domain::cluster::Cluster;
use bursar_net::{ClusterKey, SEALED_CA_KEY};
use bursar_wire::certificates::Certificates;

use crate::support::{
    archives::read, manual::Manual, receivers::WebhookReceiver, restic::Laptop, shell::Shell, stderr_of, until,
};

const PAGE: &str = include_str!("../../../docs/guides/certificates.md");

/// The cluster in a backup, and the keys that the backup contains.
fn backed_up(shell: &Shell, folder: &std::path::Path) -> (Cluster, ClusterKey) {
    shell.output_of(
        "bursar cluster backup keygen --out backup.key > backup.pub; bursar cluster backup --recipient $(cat backup.pub) --out backup",
    );
    let keys = fs::read_to_string(folder.join("backup.key")).expect("the key").parse().expect("a secret key");
    let file = std::io::BufReader::new(fs::File::open(folder.join("backup")).expect("the backup"));
    let mut reader = bursar_backup::BackupReader::open(file, &keys, bursar_domain::Level::SUPPORTED).expect("a backup");
    while !reader.next_records().expect("intact records").is_empty() {}
    let contents = reader.finish().expect("an intact backup");
    (Cluster::clone(contents.state.cluster().expect("a cluster")), contents.cluster_key)
}

#[tokio::test(flavor = "multi_thread")]
async fn former_key_opens_nothing_new_and_all_else_still_works() {
    let mut laptop = Laptop::with_backup().await;
    let (folder, (receiver, address)) = (laptop.vault.fleet.folder().to_owned(), WebhookReceiver::start().await);
    let former = ClusterKey::from_bytes(&fs::read(folder.join("node/cluster.key")).expect("the key")).expect("a key");
    laptop.shell.output_of(&format!(
        "set -e; umask 077; echo correct-horse > password; bursar user add ada --grant Auditor --password-file password; \
         bursar channel add before --format slack --webhook-url http://{address}/; \
         bursar archive ticket 1 --access restore --out former.ticket; bursar archive objects --ticket-file former.ticket"
    ));

    Manual::of(&laptop.vault.fleet, &[]).run_section(PAGE, "Rotate the cluster key");
    until("the cluster has the second key", async || {
        let certificates: Certificates = read(&laptop.vault.client, "cluster/certificates").await;
        certificates.cluster_key.filter(|key| key.number == 2)
    })
    .await;
    until("the server refuses a ticket with the former key", async || {
        stderr_of(&laptop.shell.run("bursar archive objects --ticket-file former.ticket"))
            .contains("ticket_invalid")
            .then_some(())
    })
    .await;
    laptop.shell.output_of(&format!(
        "set -e; bursar cluster certificates rotate-ca --yes; bursar channel add after --format slack --webhook-url http://{address}/"
    ));

    laptop.vault.fleet.stop(1);
    laptop.vault.fleet.restart(1);
    laptop.vault.fleet.wait_until_ready(1).await;
    let (cluster, keys) = backed_up(&laptop.shell, &folder);
    assert!(
        former.open(SEALED_CA_KEY, &cluster.sealed_ca_key).is_err() && keys.open(SEALED_CA_KEY, &cluster.sealed_ca_key).is_ok()
    );
    laptop.shell.output_of("bursar cluster certificates ca > laptop/ca.crt");
    laptop.assert_restores("laptop");
    laptop.shell.output_of(
        "set -e; bursar archive objects 1; bursar channel test before; bursar channel test after; \
         bursar login --user ada --password-file password --context ada",
    );
    assert_eq!(receiver.requests("Test message").len(), 2);

    // A node that joins later gets all keys.
    let fleet = &mut laptop.vault.fleet;
    let joined = fleet.join("second", &fleet.invite(600)).expect("the node joins");
    let id = fleet.add_node(joined);
    fleet.until_voting(&[1, id]).await;
    let stored = ClusterKey::from_bytes(&fs::read(fleet.node(id).dir.join("cluster.key")).expect("the key")).expect("keys");
    assert!(stored.open(SEALED_CA_KEY, &cluster.sealed_ca_key).is_ok());
}

//! A retention policy deletes old events. New nodes, backups and restores work without them.

use bursar_domain::{Cursor, Revision};
use bursar_wire::{client::Change, query::ReadQuery};
use serde_json::{Value, json};

use crate::support::{
    Fleet, Node,
    manual::Manual,
    recovery::{RECOVERY_PAGE, commands_of},
    stderr_of,
    storage::refused,
    traffic::settled,
    until,
};

const PAGE: &str = include_str!("../../../docs/guides/limit-the-history.md");
/// The event of each has 16 KiB, so 64 of them fill the smallest history.
const DESTINATIONS: u64 = 80;

async fn floor(fleet: &Fleet) -> Revision {
    fleet.status().await.floor.map_or(Revision::ZERO, |floor| floor.parse::<Cursor>().expect("a cursor").revision)
}

/// Waits until a node has deleted the events up to `floor`, and asserts that it has the next one.
async fn until_journal_begins_after(fleet: &Fleet, id: u64, floor: Revision) {
    let client = fleet.client_of(&[id]);
    let deleted =
        until("the event at the floor is deleted", async || client.get(&format!("events/{floor}"), &()).await.err()).await;
    assert_eq!(refused::<()>(Err(deleted)), (410, "gone".into()));
    client.get(&format!("events/{}", floor.next()), &()).await.expect("the event after the floor");
}

#[tokio::test(flavor = "multi_thread")]
async fn history_expires_and_the_cluster_grows_and_is_restored() {
    let mut fleet = Fleet::single_node().await;
    // Without a log, new nodes need a snapshot.
    fleet.stop(1);
    fleet.write_checkpoints_every(10_000, 0);
    fleet.restart(1);
    fleet.wait_until_ready(1).await;
    let mut manual = Manual::of(&fleet, &[]);
    manual.run_page(PAGE);
    let shell = &manual.shell;
    shell.output_of("bursar cluster backup keygen --out backup.key > backup.pub");
    shell.output_of("bursar cluster backup --out early.backup --recipient $(cat backup.pub)");
    assert_eq!(shell.run("bursar cluster retention --max-size 1MiB").status.code(), Some(2), "it needs a confirmation");
    for (option, cause) in [("--max-age 90", "must have a unit"), ("--max-size 10", "error: --max-size must be")] {
        let refused = stderr_of(&shell.run(&format!("bursar cluster retention {option} --yes")));
        assert!(refused.contains(cause), "{refused}");
    }

    // The size limit keeps the newest events.
    let client = fleet.client();
    for number in 0..DESTINATIONS {
        let destination = json!({ "name": format!("destination-{number}"), "description": "\u{1d11e}".repeat(4_096) });
        client.post("destinations", &destination, Change::default()).await.expect("a destination");
    }
    let written = Revision(settled(&fleet).await);
    assert_eq!(floor(&fleet).await, Revision::ZERO, "nothing expires without a policy");
    shell.output_of("bursar cluster retention --max-size 1MiB --yes");
    let by_size = until("the floor is raised", async || Some(floor(&fleet).await).filter(|floor| *floor > Revision::ZERO)).await;
    assert!((40..64).contains(&(written.0 - by_size.0)), "floor {by_size} of {written}");

    shell.output_of("bursar cluster retention --max-age 1s --yes");
    until("all destinations are older", async || (floor(&fleet).await >= written).then_some(())).await;
    shell.output_of("bursar cluster retention --off");
    let raised = floor(&fleet).await;
    until_journal_begins_after(&fleet, 1, raised).await;

    let past = ReadQuery { as_of: Some(by_size.to_string()), ..ReadQuery::default() };
    assert_eq!(refused(client.get("sites", &past).await), (410, "gone".into()));
    assert_eq!(shell.run("bursar event list --since 1").status.code(), Some(4));
    assert!(shell.output_of("bursar event list").contains("retention policy set"));
    assert!(shell.output_of("bursar status").contains(&format!("begins after 1-{raised}")));
    shell.output_of("bursar event export --out rest.ndjson && bursar event verify rest.ndjson");

    fleet.grow_to_three().await;
    settled(&fleet).await;
    assert_ne!(fleet.metric(3, "bursar_raft_snapshots_installed_total").await, 0);
    until_journal_begins_after(&fleet, 3, raised).await;

    shell.output_of("bursar cluster backup --out authority.backup --recipient $(cat backup.pub)");
    for (file, floor) in [("early.backup", 0), ("authority.backup", raised.0)] {
        let verified = shell.output_of(&format!("bursar cluster backup verify {file} --key-file backup.key -o json"));
        let verified: Value = serde_json::from_str(&verified).expect("JSON");
        assert_eq!((&verified["floor"], &verified["recorded"]), (&json!(floor), &json!(true)), "{file}");
    }
    settled(&fleet).await;
    fleet.stop_and_examine();

    let (addresses, dir) = (fleet.addresses_of(2), fleet.folder().join("restored"));
    for id in fleet.ids() {
        fleet.remove_node(id);
    }
    for command in commands_of(RECOVERY_PAGE, "Restore a backup", &dir, &addresses) {
        shell.output_of(&command);
    }
    let restored = fleet.add_node(Node::member(addresses, &dir));
    fleet.wait_until_ready(restored).await;
    assert_eq!(fleet.status().await.counts.destinations, DESTINATIONS);
    until_journal_begins_after(&fleet, restored, raised).await;
    fleet.stop_and_examine();
}

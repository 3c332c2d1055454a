//! A lost site returns after its mirrors have taken over in place, and an operator fails back.

use bursar_wire::{
    alerts::AlertCondition,
    archives::{Archive, TicketAccess},
    servers::ServerCondition,
};
use serde_json::Value;

use crate::support::{
    archives::{Vault, assert_restorable, connect, create_archive, fill, list, put, read},
    restic::{Laptop, restic},
    stderr_of,
    storage::alerts,
    until, within_timeout,
};

const HOME: u64 = 1;
const MIRROR: u64 = 2;

async fn lose_site(vault: &mut Vault) {
    vault.servers[0].kill();
    vault.servers[0].wait_for_condition(&vault.fleet, ServerCondition::Offline).await;
    vault.run("destination promote vault --yes --wait");
}

async fn until_firing(vault: &Vault, kinds: &[&str]) {
    until(&format!("exactly {kinds:?} fire"), async || {
        let mut firing = alerts(&vault.fleet, None).await;
        firing.retain(|alert| !matches!(alert.condition, AlertCondition::Resolved { .. }));
        firing.iter().map(|alert| alert.kind.as_str()).eq(kinds.iter().copied()).then_some(())
    })
    .await;
}

async fn assert_former_direction(vault: &Vault) {
    let archives: Vec<Archive> = list(&vault.client, "archives", None).await;
    assert_eq!(Vec::from_iter(archives.iter().map(|archive| archive.id)), [HOME]);
    assert_eq!(vault.mirror_status(HOME).await.archive, Some(MIRROR));
    assert!(vault.is_in_sync(HOME).await);
}

/// The directory `history/TAG` keeps what the snapshot must restore.
fn back_up(laptop: &Laptop, credential: &str, tag: &str) {
    laptop.shell.output_of(&format!("head -c 50000 /dev/urandom >files/changing && cp -r files history/{tag}"));
    laptop.restic(credential, &format!("backup --tag {tag} files"));
}

/// Returns the tags of the snapshots, oldest first.
fn restore_all(laptop: &Laptop, credential: &str) -> Vec<String> {
    laptop.restic(credential, "check --read-data");
    let snapshots: Vec<Value> = serde_json::from_str(&laptop.restic(credential, "snapshots --json")).expect("the snapshots");
    let mut tags = Vec::new();
    for snapshot in snapshots {
        let tag = snapshot["tags"][0].as_str().unwrap_or("first");
        laptop.restic(credential, &format!("restore {} --target restored", snapshot["id"].as_str().expect("an ID")));
        laptop.shell.output_of(&format!("diff -r history/{tag} restored/files && rm -r restored"));
        tags.push(tag.to_owned());
    }
    tags
}

/// The site is still down. The promoted mirror has taken the backup `away`, and has pruned the backup `pruned`.
async fn after_an_outage() -> Laptop {
    let (mut laptop, _) = Laptop::mirrored(1).await;
    laptop.shell.output_of("mkdir history && cp -r files history/first");
    laptop.shell.output_of("bursar credential add laptop --mirror --access restore --out reader");
    back_up(&laptop, "laptop", "pruned");
    laptop.vault.until_mirrored(HOME).await;
    lose_site(&mut laptop.vault).await;
    laptop.shell.output_of("bursar credential add laptop --destination offsite --out interim");
    until("the promoted mirror has the credential", async || {
        let repository = read::<Archive>(&laptop.vault.client, &format!("archives/{MIRROR}")).await.repository?;
        (!repository.pending).then_some(())
    })
    .await;
    back_up(&laptop, "interim", "away");
    laptop.restic("interim", "forget --tag pruned --tag away --keep-last 1 --prune --max-unused 0");
    laptop
}

#[tokio::test(flavor = "multi_thread")]
async fn failback_joins_the_backups_of_both_sites() {
    let mut laptop = after_an_outage().await;
    // Without the authority, the former home does not learn of the promotion. Its backup needs a pack that was pruned.
    let node = laptop.vault.fleet.ids()[0];
    laptop.vault.fleet.kill(node);
    laptop.vault.servers[0].start();
    let list_locks = restic("laptop", "list locks --no-lock");
    until("the former home serves", async || laptop.shell.run(&list_locks).status.success().then_some(())).await;
    laptop.shell.output_of("cp history/pruned/changing files/kept");
    back_up(&laptop, "laptop", "cut-off");
    laptop.vault.fleet.restart(node);
    laptop.vault.fleet.wait_until_ready(node).await;
    until_firing(&laptop.vault, &["failback_needed"]).await;
    assert!(stderr_of(&laptop.shell.run("bursar health")).contains("1 unacknowledged critical alert"));
    let alert = alerts(&laptop.vault.fleet, Some("kind=failback_needed")).await.remove(0);
    assert!(laptop.vault.run(&format!("alert show {}", alert.id)).contains("bursar destination failback"));
    laptop.vault.until_mirrored(HOME).await;
    let preview = laptop.vault.run("destination failback vault --dry-run");
    assert!(preview.contains("locks out 1 device (laptop)") && preview.contains("1 archive would fail back"), "{preview}");

    let printed = laptop.vault.run("destination failback vault --yes --wait");

    assert!(printed.contains("1 archive failed back"), "{printed}");
    assert_former_direction(&laptop.vault).await;
    until_firing(&laptop.vault, &["devices_locked_out"]).await;
    assert_eq!(restore_all(&laptop, "laptop"), ["first", "pruned", "away", "cut-off"]);
    back_up(&laptop, "laptop", "back");
    laptop.restic("laptop", "forget --tag pruned --tag away --keep-last 1 --prune --max-unused 0");
    laptop.vault.until_mirrored(HOME).await;
    assert_eq!(restore_all(&laptop, "reader"), ["first", "away", "cut-off", "back"]);
    until_firing(&laptop.vault, &[]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn unchanged_home_follows_the_prune_of_its_successor() {
    let mut laptop = after_an_outage().await;
    assert!(!laptop.shell.run("bursar destination failback vault --yes --wait").status.success(), "the site is down");
    laptop.vault.servers[0].start();
    until_firing(&laptop.vault, &["failback_needed"]).await;
    let shown = laptop.vault.run(&format!("archive show {HOME}"));
    assert!(shown.contains(&format!("the backups since the promotion are in archive {MIRROR}")), "{shown}");

    laptop.vault.run("archive failback laptop --yes --wait");

    assert_former_direction(&laptop.vault).await;
    assert_eq!(restore_all(&laptop, "laptop"), ["first", "away"]);
    assert_eq!(laptop.raw("interim").put("data", "of a late backup").await.1, 401);
    // A restore does not show that the device backs up again.
    until_firing(&laptop.vault, &["devices_locked_out"]).await;
    back_up(&laptop, "laptop", "back");
    until_firing(&laptop.vault, &[]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn failback_keeps_each_object_that_was_acknowledged() {
    let mut vault = Vault::with_offsite(1, 1).await;
    create_archive(&vault.client, 1).await;
    let mut objects = fill(&vault.client, HOME, &[1_000]).await;
    vault.mirror("");
    vault.until_mirrored(HOME).await;
    lose_site(&mut vault).await;
    objects.extend(fill(&vault.client, MIRROR, &[1_000]).await);
    vault.servers[0].start();
    until_firing(&vault, &["failback_needed"]).await;
    // Its ticket stays valid, so only the seal ends this backup.
    let mut backup = connect(&vault.client, MIRROR, TicketAccess::Backup).await;
    let running = tokio::spawn(async move {
        while let Ok(object) = put(&mut backup, &format!("running.{}", objects.len()), 100).await {
            objects.insert(object.name.clone(), object);
        }
        objects
    });

    vault.run("destination failback vault --yes --wait");

    let objects = within_timeout("the backup is refused", running).await.expect("the acknowledged objects");
    assert_restorable(&vault.client, HOME, &objects).await;
    assert_former_direction(&vault).await;
}

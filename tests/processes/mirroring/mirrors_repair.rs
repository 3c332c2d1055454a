//! Each copy of a mirrored archive is repaired from the other one, without an operator.

use std::{
    fs,
    os::unix::fs::FileExt,
    path::{Path, PathBuf},
};

use bursar_testing::{Dice, scaled};
use bursar_wire::archives::Archive;

use crate::support::{
    archives::{Vault, assert_restorable, create_archive, fill, read},
    mirrors::{have_same_objects, object_files},
    restic::Laptop,
    storage::alerts,
    until,
};

/// The number of damaged objects on each side.
const DAMAGED: usize = 100;
const HEADER_BYTES: u64 = 56;

/// A copy repairs its headers by itself, so the bit is in the contents.
fn flip_a_bit(path: &Path, dice: &mut Dice) {
    let file = fs::File::options().read(true).write(true).open(path).expect("the file of an object");
    let offset = HEADER_BYTES + dice.below(file.metadata().expect("its size").len() - HEADER_BYTES);
    let mut byte = [0];
    file.read_exact_at(&mut byte, offset).expect("a byte");
    file.write_all_at(&[byte[0] ^ (1 << dice.below(8))], offset).expect("the object is damaged");
}

fn scrub_each_second(vault: &mut Vault) {
    vault.servers.iter_mut().for_each(|server| server.restart_with_settings(|text| text + "\n[scrub]\ninterval_seconds = 1\n"));
}

/// The number of objects that the events report as repaired in a copy.
fn repaired(vault: &Vault, archive: u64) -> usize {
    let events = vault.run(&format!("event list --kind archive.repaired --subject archive:{archive} -o json"));
    // A summary is `… repaired from STORE_POINT: “NAME” and 5 more`.
    let others = |rest: &str| rest.split_once(" more")?.0.rsplit(' ').next()?.parse().ok();
    let summaries = events.lines().filter_map(|line| line.split_once("repaired from"));
    summaries.map(|(_, rest)| 1 + others(rest).unwrap_or(0)).sum()
}

/// Damages each object of the first archive in one of its copies, and waits until all are repaired.
async fn damage_all_and_await_repair(vault: &mut Vault, copies: &[PathBuf; 2]) {
    let (files, mut dice) = (object_files(&copies[0]), Dice::of("flipped bits"));
    let contents = |copy: &Path| files.iter().map(|file| fs::read(copy.join(file)).ok()).collect::<Vec<_>>();
    let intact = contents(&copies[0]);
    files.iter().zip(copies.iter().cycle()).for_each(|(file, copy)| flip_a_bit(&copy.join(file), &mut dice));
    scrub_each_second(vault);

    until("both disks are repaired", async || copies.iter().all(|copy| contents(copy) == intact).then_some(())).await;
    for (archive, damaged) in [(1, files.len().div_ceil(2)), (2, files.len() / 2)] {
        until("the events report all objects", async || (repaired(vault, archive) >= damaged).then_some(())).await;
        assert_eq!(repaired(vault, archive), damaged);
        let is_intact = async || read::<Archive>(&vault.client, &format!("archives/{archive}")).await.damage.is_none();
        until("the ledger has no damage", async || is_intact().await.then_some(())).await;
    }
    assert_eq!(alerts(&vault.fleet, Some("kind=archive_damaged")).await, []);
}

#[tokio::test(flavor = "multi_thread")]
async fn flipped_bits_are_repaired_and_only_a_loss_alerts() {
    let mut vault = Vault::with_offsite(1, 1).await;
    let archive = create_archive(&vault.client, 1).await.id;
    let objects = fill(&vault.client, archive, &[500; 2 * DAMAGED]).await;
    vault.mirror("");
    let copies = vault.until_mirrored(archive).await;

    damage_all_and_await_repair(&mut vault, &copies).await;
    assert_restorable(&vault.client, archive, &objects).await;

    // A file that vanishes is damage, and not a deletion.
    fs::remove_file(copies[0].join("object.1.0")).expect("the file is removed");
    fs::remove_file(copies[1].join("object.1.1")).expect("the file is removed");
    until("both files are back", async || have_same_objects(&copies).then_some(())).await;
    assert_eq!(object_files(&copies[0]).len(), objects.len());

    // Otherwise a repair could come between the two.
    vault.servers.iter_mut().for_each(|server| server.kill());
    let mut dice = Dice::of("one object in both copies");
    copies.iter().for_each(|copy| flip_a_bit(&copy.join("object.1.2"), &mut dice));
    vault.servers.iter_mut().for_each(|server| server.start());
    let alert = until("the alert fires", async || alerts(&vault.fleet, Some("kind=archive_damaged")).await.pop()).await;
    assert!(alert.text.contains("laptop-1"), "{}", alert.text);
}

#[tokio::test(flavor = "multi_thread")]
async fn repository_passes_its_check_after_the_repair() {
    let (mut laptop, copies) = Laptop::mirrored(1).await;
    while object_files(&copies[0]).len() < scaled(0, 2 * DAMAGED) {
        laptop.shell.output_of("head -c 1000 /dev/urandom >files/changing");
        laptop.restic("laptop", "backup files");
    }
    laptop.vault.until_mirrored(1).await;

    damage_all_and_await_repair(&mut laptop.vault, &copies).await;
    laptop.assert_restores("laptop");
}

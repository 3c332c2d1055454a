//! Upgrades a running fleet of each released commit to this version, by the steps in the manual, while clients write.
//!
//! `scripts/test-released COMMIT` builds the released program, and runs the test for it.

use std::{env, fs, os::unix::fs::symlink, path::PathBuf, time::Duration};

use bursar_domain::Level;
use bursar_wire::{
    moves::{Move, MoveStage},
    servers::ServerCondition,
};

use crate::{
    repositories::{
        device_life::{Life, Procedure},
        restic_faults::BusyLaptop,
    },
    support::{
        BURSAR, Fleet,
        archives::{Vault, assert_restorable, create_archive, fill, read},
        manual::Manual,
        mirrors::trash_of,
        recovery::BACKUPS_PAGE,
        restic::Laptop,
        storage::StorageServer,
        traffic::{RetryPolicy, Traffic},
        upgrades::{INSTALLED, SHORT_PROBATION, copy_stripped, set_probation},
    },
    upgrading::upgrade_manual::{FIRST_RELEASE, RELEASES, UPGRADES, prepare_publisher, wait_for_files},
};

/// The number of writes between two steps.
const PROGRESS: u64 = 100;
/// The sizes of the objects in each archive, in bytes.
const OBJECT_SIZES: [usize; 4] = [0, 1, 4_096, 1_000_000];

/// What a reader replaces in the commands and files of the pages about releases and upgrades, besides the released version.
const REPLACEMENTS: &[(&str, &str)] = &[
    ("4.3.5", INSTALLED),
    // Scripts use `--yes`, because there is no terminal for the prompt.
    ("bursar upgrade start", "bursar upgrade start --yes"),
    ("bursar upgrade finalize", "bursar upgrade finalize --yes"),
    // minisign is not installed everywhere, so the test creates these files.
    ("minisign -G -p minisign.pub -s minisign.key", "ls minisign.pub minisign.key"),
];

/// This release cannot install others, so the operator replaces the program on each machine.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs the released program: run `scripts/test-released 578b3ce`"]
async fn from_578b3ce() {
    let mut fleet = released_fleet();
    let mut servers = [
        StorageServer::join_with_store_point(&fleet, "first").await,
        StorageServer::join_with_store_point(&fleet, "second").await,
    ];
    let traffic = writers(&fleet);
    let leader = fleet.leader().await;
    for id in fleet.others(leader).into_iter().chain([leader]) {
        traffic.progress(PROGRESS).await;
        fleet.stop(id);
        fleet.node_mut(id).program = BURSAR.into();
        fleet.restart(id);
        fleet.wait_until_ready(id).await;
    }
    for server in &mut servers {
        server.kill();
        server.wait_for_condition(&fleet, ServerCondition::Offline).await;
        server.program = BURSAR.into();
        server.start();
        server.wait_for_condition(&fleet, ServerCondition::Online).await;
    }
    traffic.progress(PROGRESS).await;
    assert_eq!(fleet.level().await, Level::FIRST);
    Manual::of(&fleet, &[("raise-level", "raise-level --yes")]).run_section(UPGRADES, FIRST_RELEASE);
    assert_eq!(fleet.level().await, Level::SUPPORTED);
    fleet.assert_all_run(INSTALLED).await;
    traffic.progress(PROGRESS).await;
    traffic.end(&fleet).await.assert_valid();
    fleet.stop_and_examine_with(&mut servers).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs the released program: run `scripts/test-released 2c1c360`"]
async fn from_2c1c360() {
    let mut vault = Vault::new(released_fleet(), 2, 1).await;
    upgrade_by_the_manual(&vault, "0.1.0").await;
    vault.fleet.stop_and_examine_with(&mut vault.servers).await;
}

/// A device with a credential of the release backs up and prunes all the time.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs the released program: run `scripts/test-released 713f71b`"]
async fn from_713f71b() {
    let laptop = Laptop::in_vault(Vault::new(released_fleet(), 2, 1).await).await;
    laptop.make_first_backup();
    // Otherwise the prunes delete most of the data, and the alert `mass_deletion` prevents the upgrade.
    laptop.shell.output_of("head -c 30000000 /dev/urandom >files/lasting");
    laptop.restic("laptop", "backup files");
    let mut busy = BusyLaptop::start(laptop).await;
    upgrade_by_the_manual(&busy.laptop.vault, "0.2.0").await;
    busy.until_next_command().await;
    let mut vault = busy.finish().await.vault;
    vault.fleet.stop_and_examine_with(&mut vault.servers).await;
}

/// The release begins a move and a mirror pass, and this version ends them.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs the released program: run `scripts/test-released 713f71b`"]
async fn from_713f71b_with_a_move_and_a_lagging_mirror() {
    let mut vault = Vault::in_first_destination(released_fleet(), 2, 1).await;
    vault.run("destination edit id:1 --name vault");
    vault.start_offsite(1).await;
    let laptop = Laptop::in_vault(vault).await;
    let vault = &laptop.vault;
    vault.mirror("");
    laptop.make_first_backup();
    let first = laptop.snapshots().pop_first().expect("a snapshot");
    vault.until_mirrored(1).await;
    vault.mirror("--mirror-rate 1KB");
    laptop.shell.output_of("head -c 3000000 /dev/urandom >files/lasting");
    laptop.restic("laptop", "backup files");
    laptop.restic("laptop", &format!("forget {first} --prune"));
    // A move keeps its rate, so this one takes six minutes. It must outlast the upgrade on a slow machine.
    vault.limit_moves(Some(8 << 10)).await;
    let id = vault.start_move(1, 3 - laptop.until_in_force().await.home.store_point).await;
    vault.until_stage(id, MoveStage::Copying).await;

    upgrade_by_the_manual(vault, "0.2.0").await;

    vault.until_stage(id, MoveStage::Copying).await;
    assert!(!vault.is_in_sync(1).await);
    let has_ended = async || (!read::<Move>(&vault.client, &format!("moves/{id}")).await.stage.is_active()).then_some(());
    bursar_testing::until_with_backoff(Duration::from_secs(600), "the move ends", has_ended).await;
    vault.mirror("--mirror-rate unlimited");
    vault.until_stage(id, MoveStage::Cleaned).await;
    // Only the release has added the time of their deletion to the names of files.
    let upload = |file: &String| Vec::from_iter(file.split('.').take(4)).join(".");
    let [of_home, of_mirror] = vault.until_mirrored(1).await.map(|copy| Vec::from_iter(trash_of(&copy).iter().map(upload)));
    assert!(of_home.iter().any(|file| file.contains(&first)), "{of_home:?}");
    assert_eq!(of_home, of_mirror);
    laptop.assert_restores("laptop");
    laptop.roll_back(&format!("--to-snapshot {first}")).await;
    assert_eq!(laptop.snapshots(), [first].into());
    laptop.restic("laptop", "check --read-data");
}

/// The released version adds the devices. Their files change only as the remedy of an alert.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs the released program: run `scripts/test-released 713f71b`"]
async fn from_713f71b_through_the_life_of_a_fleet() {
    let mut fleet = released_fleet();
    fleet.restart_for_outages().await;
    let vault = Vault::in_first_destination(fleet, 0, 0).await;
    vault.run("destination edit id:1 --name vault");
    let mut life = Life::begin_in(vault).await;
    upgrade_by_the_manual(&life.laptop.vault, "0.2.0").await;
    life.use_the_new_program();
    // The ledger has not seen a request of the devices yet.
    life.go_through(Procedure::RotateCa).await;
    life.go_through_all_in_any_order(1).await;
    life.go_through(Procedure::LoseSite).await;
}

/// Upgrades a fleet of the version `released`, which installs the new version by itself.
async fn upgrade_by_the_manual(vault: &Vault, released: &'static str) {
    let Vault { fleet, client, .. } = vault;
    fleet.assert_all_run(released).await;
    fleet.ids().into_iter().for_each(|id| set_probation(&fleet.node(id).dir, SHORT_PROBATION));
    vault.servers.iter().for_each(|server| set_probation(&server.dir, SHORT_PROBATION));
    let mut archives = Vec::new();
    for number in 1..=2 {
        let archive = create_archive(client, number).await.id;
        archives.push((archive, fill(client, archive, &OBJECT_SIZES).await));
    }

    let mut manual = Manual::of(fleet, [&[("4.2.0", released)], REPLACEMENTS].concat().leak());
    prepare_publisher(fleet.folder());
    copy_stripped(&fleet.folder().join("bursar"));
    manual.run_section(RELEASES, "Publish a release");

    // Unlike the publisher, the operator has only the released program.
    fs::create_dir(fleet.folder().join("installed")).expect("a directory");
    symlink(released_program(), fleet.folder().join("installed/bursar")).expect("a link to the released program");
    manual.shell.export("export PATH=$HOME/installed:$PATH");
    manual.run_section(BACKUPS_PAGE, "Create a key");
    manual.run_section(RELEASES, "Add a release to a cluster");
    wait_for_files(fleet, INSTALLED).await;
    let traffic = writers(fleet);
    traffic.progress(PROGRESS).await;
    // The commands block this thread, and the writers continue on the others.
    let upgrade = async { ["Check", "Start", "Finalize"].into_iter().for_each(|heading| manual.run_section(UPGRADES, heading)) };
    traffic.throttled(upgrade).await;

    fleet.assert_all_run(INSTALLED).await;
    assert_eq!(fleet.level().await, Level::SUPPORTED);
    let upgrade = manual.shell.output_of("bursar upgrade show");
    assert!(upgrade.contains("finalized"), "{upgrade}");
    for (archive, objects) in &archives {
        assert_restorable(client, *archive, objects).await;
    }
    traffic.progress(PROGRESS).await;
    traffic.end(fleet).await.assert_valid();
}

fn released_program() -> PathBuf {
    let path = env::var_os("BURSAR_RELEASED").expect("BURSAR_RELEASED is the path of the released program");
    fs::canonicalize(path).expect("the released program exists")
}

fn released_fleet() -> Fleet {
    Fleet::start_with(&released_program(), tempfile::tempdir().expect("a temporary directory"))
}

/// Starts a writer at each authority node.
fn writers(fleet: &Fleet) -> Traffic {
    let mut traffic = Traffic::new();
    for number in 0..fleet.ids().len() {
        traffic.write(fleet.client_from(number), RetryPolicy::Retry);
    }
    traffic
}

//! Runs the commands of the manual pages about releases and upgrades as written: a publisher signs a release, and an operator
//! upgrades a cluster to it.

use std::{collections::BTreeSet, fs, path::Path};

use bursar_wire::{page::Page, query::ReadQuery, releases::StoredFile};
use minisign::{KeyAlgorithm, KeyPair};

use crate::support::{
    Fleet,
    manual::Manual,
    pages::{fences, sections},
    recovery::BACKUPS_PAGE,
    shell::Shell,
    stderr_of,
    traffic::journal_of,
    until,
    upgrades::{INSTALLED, NEXT, copy_stripped},
    write_private,
};

pub const RELEASES: &str = include_str!("../../../docs/guides/releases.md");
pub const UPGRADES: &str = include_str!("../../../docs/guides/upgrades.md");
/// The version of the release in both pages.
const VERSION: &str = "4.3.5";

/// What a reader replaces in the commands and files of both pages.
const REPLACEMENTS: &[(&str, &str)] = &[
    // The version that the machines run, and that of the copy.
    ("4.2.0", INSTALLED),
    ("9.0.0", VERSION),
    ("/usr/local/bin/bursar", "installed/bursar"),
    ("/srv/installers", "installers"),
    ("RWQ...", "$(tail -n 1 minisign.pub)"),
    ("upgrade:4", "upgrade:1"),
    // Scripts use `--yes`, because there is no terminal for the prompt.
    ("bursar upgrade start", "bursar upgrade start --yes"),
    ("bursar upgrade finalize", "bursar upgrade finalize --yes"),
    // minisign is not installed everywhere, so the test creates these files.
    ("minisign -G -p minisign.pub -s minisign.key", "ls minisign.pub minisign.key"),
];

/// The sections of both pages, in the order in which they are needed.
const ORDER: [(&str, &str); 11] = [
    (RELEASES, "Rehearse an upgrade"),
    (RELEASES, "Publish a release"),
    (RELEASES, "Verify a release"),
    (RELEASES, "Add a release to a cluster"),
    (UPGRADES, "Check"),
    (UPGRADES, "Start"),
    (UPGRADES, "Watch"),
    (UPGRADES, "Finalize"),
    (UPGRADES, "When an upgrade stops"),
    (UPGRADES, "Environments of a provider"),
    (RELEASES, "Install a new storage server"),
];
/// The sections that need another cluster, and have their own tests.
const SINGLE_SERVER: &str = "Upgrade a single server";
pub const FIRST_RELEASE: &str = "Upgrade from release 0.1.0 of the first feature level";

#[tokio::test]
#[ignore = "slow: runs in make test-full"]
async fn release_and_upgrade_pages_work_as_written() {
    let pages = [RELEASES, UPGRADES].into_iter().flat_map(sections);
    let with_commands = pages.filter(|(_, text)| fences(text).iter().any(|(info, _)| info != "text"));
    let known = ORDER.iter().map(|(_, heading)| *heading).chain([SINGLE_SERVER, FIRST_RELEASE]);
    let with_commands: BTreeSet<&str> = with_commands.map(|(heading, _)| heading).collect();
    assert_eq!(with_commands, known.collect::<BTreeSet<_>>(), "add new sections to ORDER");

    let fleet = Fleet::start();
    for id in fleet.ids() {
        fleet.speed_up_upgrades(&fleet.node(id).dir);
    }
    fs::create_dir(fleet.folder().join("installed")).expect("a directory");
    copy_stripped(&fleet.folder().join("installed/bursar"));
    prepare_publisher(fleet.folder());
    let mut manual = Manual::of(&fleet, REPLACEMENTS);
    manual.run_section(BACKUPS_PAGE, "Create a key");
    for (page, heading) in ORDER {
        match heading {
            "Check" => wait_for_files(&fleet, VERSION).await,
            // The machine of the new storage server has no files yet.
            "Install a new storage server" => {
                fs::remove_file(fleet.folder().join("bursar-4.3.5-linux.tar.gz")).expect("the publisher's archive");
            }
            _ => {}
        }
        manual.run_section(page, heading);
    }
    fleet.assert_all_run(VERSION).await;
    let upgrade = manual.shell.output_of("bursar upgrade show");
    assert!(upgrade.contains("finalized"), "{upgrade}");
    let installed = manual.shell.output_of("installed/bursar --version");
    assert!(installed.contains(VERSION), "{installed}");
}

#[tokio::test]
async fn single_server_upgrades_and_then_has_a_waiting_period() {
    let fleet = Fleet::single_node().await;
    fleet.speed_up_upgrades(&fleet.node(1).dir);
    fleet.add_copy();
    let mut manual = Manual::of(&fleet, &[(VERSION, NEXT), ("--watch", "--watch --yes")]);
    manual.run_section(BACKUPS_PAGE, "Create a key");
    manual.shell.output_of("mkdir scheduled && bursar cluster backup configure --directory $HOME/scheduled");
    manual.shell.output_of("bursar cluster backup --out before.backup");
    manual.run_section(UPGRADES, SINGLE_SERVER);
    fleet.assert_all_run(NEXT).await;
    manual.shell.output_of("bursar upgrade finalize --yes");
    // The leader has verified a backup first, which the key of the operators opens, too.
    assert!(fleet.status().await.backups.is_some_and(|backups| backups.last_verified.is_some()));
    manual.shell.output_of("bursar cluster backup verify $(ls scheduled/*.backup | tail -n 1) --key-file backup.key");

    // It fails its self-test, so the node keeps running.
    fleet.add_program("9.0.1", "#!/bin/sh\nexit 1\n");
    let start = "bursar upgrade start 9.0.1 --yes --accept fault_tolerance='one node'";
    let refused = manual.shell.run(start);
    assert!(refused.status.code() == Some(5) && stderr_of(&refused).contains("--accept waiting_period"), "{refused:?}");
    manual.shell.output_of(&format!("{start} --accept waiting_period='it repairs restores'"));
    let journal = journal_of(&fleet, 1).await;
    let starts: Vec<_> =
        journal.iter().filter(|line| ["upgrade.started", "release.upgrade_refused"].contains(&line.kind.as_str())).collect();
    let [_, refused, overridden] = starts[..] else { panic!("{starts:#?}") };
    assert_eq!((refused.kind.as_str(), &refused.actor), ("release.upgrade_refused", &overridden.actor));
    let accepted = serde_json::json!({ "check": "waiting_period", "reason": "it repairs restores" });
    assert!(overridden.data["accepted"].as_array().is_some_and(|all| all.contains(&accepted)), "{overridden:?}");
}

#[tokio::test]
#[ignore = "slow: runs in make test-full"]
async fn demo_rehearses_an_upgrade() {
    let fleet = Fleet::at_former_level();
    for id in fleet.ids() {
        fleet.speed_up_upgrades(&fleet.node(id).dir);
    }
    Shell::in_folder(fleet.folder()).output_of("./bursar demo --dir demo --rehearse-upgrade");
    let upgrade = fleet.until_upgrade(1, "the upgrade exists", |upgrade| Some(upgrade.summary.clone())).await;
    assert_ne!(upgrade.version, INSTALLED);
    fleet.assert_all_run(&upgrade.version).await;
}

/// Creates what a publisher has already: release notes, and a key pair.
pub fn prepare_publisher(folder: &Path) {
    fs::write(folder.join("notes.txt"), "Backups are faster.\n").expect("the release notes");
    let KeyPair { pk, sk } = KeyPair::generate_unencrypted_keypair(KeyAlgorithm::Ed25519).expect("a key pair");
    fs::write(folder.join("minisign.pub"), pk.to_box().expect("a public key").into_string()).expect("the public key");
    write_private(&folder.join("minisign.key"), &sk.to_box(None).expect("a secret key").into_string());
}

/// Waits until all authority nodes have the files of the release, because any of them may plan the upgrade.
pub async fn wait_for_files(fleet: &Fleet, version: &str) {
    let path = format!("releases/{version}/files");
    for id in fleet.ids() {
        let client = fleet.client_of(&[id]);
        until(&format!("authority node {id} has the files"), async || {
            let files = client.get(&path, &ReadQuery::default()).await.ok()?.json::<Page<StoredFile>>().ok()?.items;
            files.iter().all(|file| file.stored_bytes == file.bytes).then_some(())
        })
        .await;
    }
}

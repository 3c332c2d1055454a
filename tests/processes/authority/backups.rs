//! Backups of a running cluster: by command, by the leader's schedule, and their alerts.

use std::{fs, path::Path};

use bursar_wire::backups::Backups;

use crate::support::{Fleet, manual::Manual, recovery::BACKUPS_PAGE, stderr_of, storage::alerts, traffic::settled, until};

fn files_in(directory: &Path) -> Vec<String> {
    let entries = fs::read_dir(directory).expect("the directory").map(|entry| entry.expect("an entry").file_name());
    let mut names: Vec<_> =
        entries.map(|name| name.to_string_lossy().into_owned()).filter(|name| !name.starts_with('.')).collect();
    names.sort();
    names
}

async fn backups(fleet: &Fleet) -> Option<Backups> {
    fleet.client().get("cluster/backups", &()).await.ok()?.json().ok()
}

#[tokio::test(flavor = "multi_thread")]
async fn page_works_and_the_schedule_survives_faults() {
    let mut fleet = Fleet::start();
    let directory = fleet.folder().join("scheduled");
    let mut manual = Manual::of(&fleet, &[("/mnt/backups", "$HOME/scheduled/")]);
    manual.run_page(BACKUPS_PAGE);
    let shell = &manual.shell;
    let status = backups(&fleet).await.expect("the status").status;
    assert_eq!(status.last.expect("a backup").revision, status.last_verified.expect("a verification").revision);
    assert!(shell.output_of("bursar status").contains(", last verified 1-"));
    for (file, cause) in [("backup.pub", "this is a public key"), ("authority.backup", "this is a backup")] {
        let mistaken =
            shell.run(&format!("chmod 644 backup.pub; bursar cluster backup verify authority.backup --key-file {file}"));
        assert!(mistaken.status.code() == Some(2) && stderr_of(&mistaken).contains(cause), "{}", stderr_of(&mistaken));
    }

    // The directory is missing.
    shell.output_of("bursar cluster backup configure --every 1s --keep 2");
    let is_overdue =
        async |fleet: &Fleet| alerts(fleet, Some("condition=firing")).await.iter().any(|alert| alert.kind == "backup_overdue");
    until("the backup is overdue", async || is_overdue(&fleet).await.then_some(())).await;
    let failed = until("the failure is shown", async || {
        fleet.status().await.checks.into_iter().find(|check| check.code == "backup_failed")
    });
    assert!(failed.await.summary.contains("scheduled"));

    // The next leader tries at once.
    fs::create_dir(&directory).expect("the directory");
    fs::write(directory.join("notes.backup"), "not a backup").expect("another file");
    let leader = fleet.leader().await;
    fleet.kill(leader);
    let first =
        until("a backup is taken", async || files_in(&directory).into_iter().find(|name| name.starts_with("bursar-"))).await;
    until("the oldest backup is deleted", async || (!files_in(&directory).contains(&first)).then_some(())).await;
    shell.output_of("bursar cluster backup configure --every 1h");
    assert!(!is_overdue(&fleet).await && backups(&fleet).await.expect("the status").status.failure.is_none());
    let kept = until("two backups are kept", async || Some(files_in(&directory)).filter(|names| names.len() == 3)).await;
    assert_eq!(kept[2], "notes.backup");
    shell.output_of(&format!("bursar cluster backup verify scheduled/{} --key-file backup.key", kept[1]));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: runs in make test-full"]
async fn node_without_a_quorum_sends_a_stale_backup() {
    let mut fleet = Fleet::start();
    let shell = Manual::of(&fleet, &[]).shell;
    shell.output_of("bursar cluster backup configure --recipient $(bursar cluster backup keygen --out backup.key)");
    let leader = fleet.leader().await;
    fleet.kill(leader);
    fleet.leader().await;
    settled(&fleet).await;

    fleet.kill(fleet.running()[0]);
    assert_eq!(shell.run("bursar cluster backup --out last.backup").status.code(), Some(6));
    shell.output_of("bursar cluster backup --out last.backup --stale");
    let verified = shell.run("bursar cluster backup verify last.backup --key-file backup.key");
    assert!(verified.status.success() && stderr_of(&verified).contains("no cluster has confirmed"), "{}", stderr_of(&verified));
    let cut = shell.run("head -c -1 last.backup > cut; bursar cluster backup verify cut --key-file backup.key --offline");
    assert!(cut.status.code() == Some(1) && stderr_of(&cut).contains("damaged or incomplete"), "{}", stderr_of(&cut));
}

#[tokio::test(flavor = "multi_thread")]
async fn backups_are_not_written_into_the_ledger() {
    let fleet = Fleet::single_node().await;
    let ledger = fleet.node(1).dir.join("ledger");
    let mut manual = Manual::of(&fleet, &[("/mnt/backups", "$HOME/link")]);
    manual.shell.output_of(&format!("ln -s {} $HOME/link", ledger.display()));
    manual.run_page(BACKUPS_PAGE);
    let failed = until("the failure is shown", async || {
        fleet.status().await.checks.into_iter().find(|check| check.code == "backup_failed")
    });
    assert!(failed.await.summary.contains("holds the node's own data"));
    assert!(!files_in(&ledger).iter().any(|name| name.starts_with("bursar-")));
}

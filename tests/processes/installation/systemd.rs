//! The package under real systemd: the commands of the README and the tutorial, as written.

use std::{fs, process::Command};

use crate::support::{
    BURSAR, leftovers,
    machines::Machine,
    network::Network,
    pages::{commands, fences, sections},
    stderr_of,
};

const README: &str = include_str!("../../../README.md");
const INSTALL: &str = include_str!("../../../docs/start/install.md");
const TUTORIAL: &str = include_str!("../../../docs/start/tutorial.md");
/// Succeeds once a backup of this boot has succeeded.
const FINISHED: &str = "journalctl -b -u 'bursar-backup-*' | grep 'Finished bursar-backup'";
const MACHINES: [&str; 5] = ["backup-1", "backup-2", "backup-3", "laptop", "spare"];

#[test]
#[ignore = "slow: runs in make test-full"]
fn tutorial_works_as_written_under_systemd() {
    let Some(network) = Network::of(MACHINES.len() as u64) else { return };
    let folder = tempfile::tempdir().expect("a temporary directory");
    leftovers::register_folder(folder.path());
    let shared = folder.path().join("shared");
    fs::create_dir(&shared).expect("a directory");
    let mut script = Command::new(concat!(env!("CARGO_MANIFEST_DIR"), "/scripts/package"));
    let built = script.arg(BURSAR).arg(&shared).env("DPKG_DEB_COMPRESSOR_TYPE", "none").output().expect("the script starts");
    assert!(built.status.success(), "{}", stderr_of(&built));

    network.run(async || {
        let mut machines = Machine::boot_all(&network, folder.path(), &MACHINES).await;
        for server in &machines[..3] {
            server.run("dpkg --install bursar_*.deb");
        }
        back_up_by_the_timer(&mut machines).await;
        grow_and_restore(&mut machines).await;
        check_the_units(&machines).await;
    });
}

async fn back_up_by_the_timer(machines: &mut [Machine]) {
    machines[3].run("echo first >/home/letter");
    run_blocks(machines, README, "sh systemd");
    let [first, _, _, laptop, _] = machines else { panic!("five machines") };
    laptop.until("/etc/bursar-backup/*/backup.sh restic dump --no-lock latest /home/letter | grep -x first").await;
    laptop.run("test ! -e laptop/password && systemd-analyze verify /etc/systemd/system/bursar-backup-*");

    // The laptop is off for two days, and the server reboots. Only the random delay of the timer is taken out.
    laptop.run("cd /etc/systemd/system && mkdir bursar-backup-.timer.d && printf '[Timer]\\nRandomizedDelaySec=0\\n' >bursar-backup-.timer.d/now.conf");
    laptop.until(FINISHED).await;
    laptop.run("systemctl stop 'bursar-backup-*.timer' && touch -d '2 days ago' /var/lib/systemd/timers/stamp-bursar-backup-*");
    laptop.run("echo second >/home/letter");
    laptop.shut_down().await;
    first.shut_down().await;
    first.boot().await;
    first.until("bursar health").await;
    laptop.boot().await;
    laptop.until("/etc/bursar-backup/*/backup.sh restic dump --no-lock latest /home/letter | grep -x second").await;
    laptop.until(FINISHED).await;

    let secret = "$(sed -n 's|^RESTIC_REPOSITORY=.*:\\(.*\\)@.*|\\1|p' laptop/bursar.env)";
    laptop.run(&format!("test -n \"{secret}\" && ! journalctl | grep -F \"{secret}\""));
    laptop.run("systemd-run --wait --pipe -p EnvironmentFile=/root/shared/laptop/bursar.env printenv RESTIC_REPOSITORY");

    // Neither a kit with a revoked credential nor one with fewer paths and a shorter retention harms the installation.
    first.run("bursar credential add laptop --schedule hourly --path /etc --keep 1d,3y --out later");
    first.run(
        "bursar credential add laptop --schedule daily --path /home --out revoked && bursar credential revoke laptop 3 --yes",
    );
    laptop.until("RESTIC_PASSWORD_FILE=recovery.key sh revoked/backup.sh snapshots 2>&1 | grep 401").await;
    laptop.run("! sh revoked/backup.sh install && /etc/bursar-backup/*/backup.sh snapshots");
    laptop.run("cp /usr/bin/restic later && RESTIC_PASSWORD_FILE=recovery.key sh later/backup.sh install && rm -r later");
    let installed = laptop.run("cd /etc/bursar-backup/* && cat paths.txt && grep -v '^#' settings.txt | tail -n 4");
    assert_eq!(installed, "/home\n/etc\nkeep-daily = 14\nkeep-weekly = 8\nkeep-monthly = 12\nkeep-yearly = 3\n");
    laptop.until(&format!("{FINISHED} | wc -l | grep -x 2")).await;
    laptop.run("/etc/bursar-backup/*/backup.sh uninstall && test -z \"$(systemctl list-timers --no-legend 'bursar*')\"");
    laptop.shut_down().await;
}

async fn grow_and_restore(machines: &mut [Machine]) {
    for (heading, text) in sections(TUTORIAL) {
        if heading == "Restore on another machine" {
            machines[0].until("bursar status | grep '2 of 3 voters needed, 3 reachable'").await;
            machines[0].until("bursar archive list --filter mirror=in_sync | grep laptop").await;
        }
        run_blocks(machines, &text, "sh");
    }
    assert_eq!(machines[4].run("cat restored/home/letter"), "second\n");
    // It finds everything in place.
    machines[0].run("bursar setup && bursar fleet diff fleet.toml");
}

async fn check_the_units(machines: &[Machine]) {
    let [first, second, third, ..] = machines else { panic!("five machines") };
    // The documented line, while the share is missing.
    third.run("mkdir /etc/systemd/system/bursar-authority.service.d");
    let documented = INSTALL.split('`').find(|code| code.starts_with("ReadWritePaths=")).expect("a line of the manual");
    let line = format!("[Service]\n{documented}\n");
    fs::write(third.path("etc/systemd/system/bursar-authority.service.d/share.conf"), line).expect("the file");
    third.run("systemctl daemon-reload && systemctl restart bursar-authority");

    let refusal = first.run("mkdir /mnt/of-root && ! bursar store-point add --server backup-1 --path /mnt/of-root Other 2>&1");
    assert!(refusal.contains("chown bursar-storage: /mnt/of-root"), "{refusal}");

    for node in [first, second, third] {
        node.run("install -d -o bursar /mnt/backups");
    }
    first.run("bursar cluster backup keygen --out backup.key >backup.pub");
    first.run("bursar cluster backup configure --recipient \"$(cat backup.pub)\" --directory /mnt/backups --every 1h");
    first.until("bursar cluster backup status | grep 'ReadWritePaths=-/mnt/backups'").await;

    first.until("bursar cluster remove 3 --yes").await;
    third.until("systemctl show --value -p ActiveState bursar-authority | grep -x inactive").await;
    second.run("systemctl is-active bursar-authority bursar-storage-server && bursar doctor --dir /var/lib/bursar-storage");
}

/// Each paragraph of a block begins with a comment that names its machine.
fn run_blocks(machines: &[Machine], page: &str, info: &str) {
    for (_, block) in fences(page).into_iter().filter(|(found, _)| found == info) {
        for paragraph in block.split("\n\n") {
            let machine = machines.iter().find(|machine| paragraph.starts_with(&format!("# On {}\n", machine.name)));
            let machine = machine.unwrap_or_else(|| panic!("these commands name no machine: {paragraph}"));
            for line in commands(paragraph) {
                println!("{}", machine.run(line));
            }
        }
    }
}

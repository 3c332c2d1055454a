//! `bursar fleet export`, `diff` and `apply`.

use std::{fmt::Write, fs, time::Instant};

use bursar_testing::scaled;
use bursar_wire::{sites::Site, status::Status};
use rustix::process::Signal;

use crate::support::{
    Fleet,
    archives::{Vault, list, read},
    manual::Manual,
    shell::Shell,
    storage::StorageServer,
    until,
};

const PAGE: &str = include_str!("../../../docs/guides/fleet-file.md");
const EVERYTHING: &str = include_str!("fleet_file.toml");
const APPLY: &str = "bursar fleet apply fleet.toml --yes";
const DIFF: &str = "bursar fleet diff fleet.toml";

fn save(fleet: &Fleet, text: impl AsRef<[u8]>) {
    fs::write(fleet.folder().join("fleet.toml"), text).expect("the file");
}

/// A cluster with the server `store-1` in the destination `vault`, and the files of the secrets.
async fn cluster_with_a_server() -> (StorageServer, Fleet, Shell) {
    let fleet = Fleet::single_node().await;
    fleet.create_destination().await;
    let server = StorageServer::join(&fleet, "store-1").await;
    let shell = Manual::of(&fleet, &[]).shell;
    shell.output_of(
        "umask 077; mkdir secrets && cd secrets && echo 'a password' >mail.password && printf %032d 7 >pager.routing-key",
    );
    shell.output_of("umask 077; echo https://localhost:1/hook | tee secrets/pager.webhook-url >secrets/watchdog.webhook-url");
    (server, fleet, shell)
}

/// `count` sites, and as many destinations with policies.
fn many_objects(count: usize) -> String {
    let mut text = String::new();
    for number in 0..count {
        writeln!(text, "[site.s{number}]\n[destination.d{number}]\nsite = 's{number}'\ntrash = '40d'\ncold-days = 99")
            .expect("a text");
    }
    text
}

#[tokio::test(flavor = "multi_thread")]
async fn page_works_as_written() {
    let vault = Vault::new(Fleet::single_node().await, 1, 1).await;
    let mut manual = Manual::of(&vault.fleet, &[("Main", "vault")]);
    manual.run_page(PAGE);
    assert!(manual.outputs_of("bursar fleet apply")[0].contains("change destination “Offsite” (unchecked)"));
    let compared = manual.outputs_of("bursar fleet diff")[0];
    assert!(
        compared.starts_with("no differences\n") && compared.contains("not in the file: store point “store-1 / disk-1”"),
        "{compared}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn export_rebuilds_the_fleet_in_a_new_cluster() {
    let (first_server, first, shell) = cluster_with_a_server().await;
    let disk = first_server.disk().display().to_string();
    // As an editor on Windows saves it.
    save(&first, format!("\u{feff}{}", EVERYTHING.replace("/tmp/DISK", &disk).replace('\n', "\r\n")));
    shell.errors_of(11, DIFF);
    shell.assert_fails(2, "bursar fleet apply fleet.toml", &["Confirmation required"]);
    shell.output_of(APPLY);
    assert!(shell.output_of(DIFF).starts_with("no differences"));

    let exported = shell.output_of("bursar fleet export");
    for line in ["mirror-to = \"Offsite\"", "trash = \"45d\"", "rate = \"50MB\"", "delay = \"1500ms\"", "trash-lock = true"] {
        assert!(exported.contains(&format!("\n{line}\n")), "{line}: {exported}");
    }
    let shown = shell.output_of("bursar destination restic vault && bursar user show ada");
    assert!(shown.contains("45 d") && shown.contains("Watcher@site:São Paulo"), "{shown}");
    save(&first, &exported);
    assert_eq!(shell.output_of(&format!("rm -r secrets && {APPLY}")), "no differences\n");

    let (second_server, second, shell) = cluster_with_a_server().await;
    let exported = exported.replace(&disk, &second_server.disk().display().to_string());
    save(&second, &exported);
    shell.output_of(APPLY);
    assert_eq!(shell.output_of("bursar fleet export"), exported);

    // Another mail server must get the password again. A rename keeps the object.
    let before = read::<Status>(&second.client(), "status").await.revision;
    let renamed = exported.replace("[role.Watcher]", "[role.Guard]\nrenamed-from = 'Watcher'").replace("\"Watcher", "\"Guard");
    save(&second, renamed.replace("mail.example.com", "smtp.example.com"));
    let applied = shell.output_of(APPLY);
    assert_eq!(applied.matches("change ").count(), 2, "{applied}");
    shell.output_of(DIFF);
    shell.output_of(&format!("{APPLY} --update-secrets"));
    assert_eq!(shell.output_of(&format!("bursar fleet export --as-of {before}")), exported);
}

#[tokio::test(flavor = "multi_thread")]
async fn wrong_file_is_refused_with_its_line() {
    let (_server, fleet, shell) = cluster_with_a_server().await;
    let before = shell.output_of("bursar fleet export");
    for (line, problem, wrong) in [
        (3, "", "[site.Two words]"),
        (3, "unknown table `sites`", "[sites.Oslo]"),
        (3, "needs its own table", "[[user]]"),
        (3, "also in line 1", "[site.NEW]"),
        (4, "has no key `trahs`", "[destination.vault]\ntrahs = '40d'"),
        (4, "must have a unit", "[destination.vault]\ntrash = 40"),
        (4, "must be from 1 % to 100 %", "[destination.vault]\nallowed-variance = 200"),
        (5, "must be from 1 % to 100 %", "[destination.other]\nsite = 'New'\nallowed-variance = 200"),
        (4, "`concurrency`", "[destination.other]\nconcurrency = 70000"),
        (4, "must be from 0 s to", "[destination.other]\ntrash = '9999d'"),
        (4, "`restore-points`", "[destination.other]\nrestore-points = '500w'"),
        (4, "a host and a port", "[destination.other]\naddress = 'backup'"),
        (4, "`min` for minutes", "[destination.other]\ntrash = '6m'"),
        (4, "must have a unit", "[device-group.Servers]\nquota = 500"),
        (3, "unknown site “Olso”", "[site.Oslo]\nrenamed-from = 'Olso'"),
        (4, "unknown site “Olso”", "[destination.vault]\nsite = 'Olso'"),
        (4, "another destination", "[destination.vault]\nmirror-to = 'Vault'"),
        (4, "needs a destination in `mirror-to`", "[destination.vault]\nmirror-rate = '1MB'"),
        (4, "`warn-after`", "[device-group.Servers]\nwarn-after = '90d'"),
        (3, "no server “store-2”", "[store-point.store-2.Disk]\npath = '/mnt'"),
        (3, "needs `path`", "[store-point.store-1.Disk]"),
        (4, "site.destroy", "[role.Watcher]\npermissions = ['site.destroy']"),
        (4, "must be a list", "[user.ada]\ngrants = 'Watcher'"),
        (4, "no.url", "[channel.chat]\nwebhook-url-file = 'no.url'"),
        (3, "bursar alert kinds", "[alert.fire]"),
    ] {
        save(&fleet, format!("[site.New]\n\n{wrong}\n"));
        let refused = shell.run(APPLY);
        let errors = crate::support::stderr_of(&refused);
        assert!(!refused.status.success() && errors.contains(&format!("fleet.toml, line {line}: ")), "{wrong}: {errors}");
        assert!(errors.contains(problem), "{wrong}: {errors}");
    }
    save(&fleet, "");
    shell.assert_fails(2, DIFF, &["describes no object"]);
    assert_eq!(shell.output_of("bursar fleet export"), before);
}

#[tokio::test(flavor = "multi_thread")]
async fn file_cannot_reduce_the_protection_of_archives() {
    let vault = Vault::with_offsite(1, 1).await;
    let shell = Manual::of(&vault.fleet, &[]).shell;
    vault.mirror("");
    shell.output_of(
        "bursar destination restic vault --trash-lock on && bursar device add laptop --destination vault --out laptop",
    );
    until("the mirror is placed", async || vault.mirror_of(1).await).await;
    for (table, key, command) in [
        ("vault", "trash = '1d'", "restic id:1 --trash 1d"),
        ("vault", "restore-points = '20w'", "restic id:1 --restore-points 20w"),
        ("vault", "trash-lock = false", "restic id:1 --trash-lock off"),
        ("vault", "cold-days = 1", "archive-policy id:1 --cold-days 1"),
        ("vault", "mirror-to = 'none'", "edit id:1 --no-mirror"),
        // It has only a mirror.
        ("offsite", "trash = '1d'", "restic id:2 --trash 1d"),
    ] {
        save(&vault.fleet, format!("[destination.{table}]\n{key}\n"));
        shell.assert_fails(5, APPLY, &["line 2", &format!("next: bursar destination {command}")]);
        shell.errors_of(11, DIFF);
    }

    save(&vault.fleet, "[destination.offsite]\nsite = 'id:1'\ntrash = '3000d'\ntrash-lock = true");
    shell.assert_fails(0, "bursar fleet apply fleet.toml --dry-run", &["Turning the lock off takes 3000 d", "same_site"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn operator_of_a_site_has_a_file_of_that_site() {
    let vault = Vault::with_offsite(1, 1).await;
    let mut shell = Manual::of(&vault.fleet, &[]).shell;
    vault.mirror("");
    shell.output_of("bursar token add site --service --grant 'Site operator@site:id:1' --out site.token");
    shell.export("export BURSAR_TOKEN_FILE=site.token");

    shell.assert_fails(0, "bursar fleet export --out fleet.toml", &["the tables `user` are missing"]);
    let exported = shell.output_of("cat fleet.toml");
    assert!(exported.contains("mirror-to = \"id:2\"") && !exported.contains("offsite"), "{exported}");
    save(&vault.fleet, exported.replace("offered = true", "offered = false"));
    shell.errors_of(11, DIFF);
    shell.output_of(&format!("{APPLY} && {DIFF}"));
}

#[tokio::test(flavor = "multi_thread")]
async fn apply_converges_although_it_or_the_leader_is_killed() {
    let mut fleet = Fleet::start();
    let shell = Manual::of(&fleet, &[]).shell;
    let count = scaled(25, 60);
    save(&fleet, many_objects(count));
    for round in 0.. {
        let revision = async |fleet: &Fleet| read::<Status>(&fleet.client(), "status").await.revision;
        let before = revision(&fleet).await;
        let mut apply = shell.start(APPLY, "apply.log");
        until("a step is applied", async || (revision(&fleet).await != before || apply.exit_status().is_some()).then_some(()))
            .await;
        if round == 2 {
            let leader = fleet.leader().await;
            fleet.kill(leader);
            fleet.restart(leader);
        }
        if let Some(status) = apply.exit_status() {
            assert!(status.success() && round > 2, "round {round}: {}", apply.messages());
            break;
        }
    }
    shell.output_of(DIFF);
    let sites: Vec<Site> = list(&fleet.client(), "sites", Some("name~s")).await;
    assert_eq!(sites.iter().filter(|site| site.name.starts_with('s')).count(), count);
}

#[tokio::test(flavor = "multi_thread")]
async fn concurrent_edit_stops_apply() {
    let fleet = Fleet::single_node().await;
    let shell = Manual::of(&fleet, &[]).shell;
    shell.output_of("bursar device-group add Servers");
    save(&fleet, format!("{}[device-group.Servers]\nparallel = 5\n", many_objects(100)));
    let mut apply = shell.start(APPLY, "apply.log");
    until("the plan is made", async || apply.messages().contains("parallel: 100 -> 5").then_some(())).await;
    apply.signal(Signal::STOP);
    shell.output_of("bursar device-group edit Servers --parallel 6");
    apply.signal(Signal::CONT);

    assert_eq!(apply.ended().await.code(), Some(5), "{}", apply.messages());
    assert!(
        apply.messages().contains("Applied 400 changes. These remain:\n    change device group “Servers”"),
        "{}",
        apply.messages()
    );
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: runs in make test-full"]
async fn diff_of_a_thousand_objects_takes_under_two_seconds() {
    let fleet = Fleet::single_node().await;
    let shell = Manual::of(&fleet, &[]).shell;
    save(&fleet, many_objects(500));
    shell.output_of(&format!("{APPLY} && bursar fleet export --out fleet.toml --force"));

    let began = Instant::now();
    assert_eq!(shell.output_of(DIFF), "no differences\n");
    println!("diff took {:?}", began.elapsed());
    assert!(began.elapsed().as_secs_f64() < 2.0);
}

//! What restic and its operators can do: Debian's restic in the quick tier, and a current one in the full tier.

use std::{fs, io::Write};

use bursar_wire::{archives::Archive, repositories::Repository};

use crate::support::{
    DemoOutput, Fleet,
    archives::Vault,
    leftovers,
    manual::Manual,
    pages::{fences, sections},
    program::Background,
    restic::{Laptop, OWN_CERTIFICATE_FOR_LOCALHOST, restic, restic_in_path},
    shell::Shell,
    stderr_of, until,
};

const DEVICES_PAGE: &str = include_str!("../../../docs/guides/back-up-devices.md");
const TRASH_PAGE: &str = include_str!("../../../docs/guides/trash-and-restore-points.md");
const HIJACKED_PAGE: &str = include_str!("../../../docs/recover/hijacked-device.md");
const BARE_DISK_PAGE: &str = include_str!("../../../docs/recover/bare-disk.md");
const REPLACEMENTS: &[(&str, &str)] = &[
    ("Main", "vault"),
    // Each line has its own shell.
    ("restic --cacert", ". laptop/restic.env && restic --cacert"),
    ("2h", "$(cat before)"),
    ("--wait", "--wait --yes"),
];
const NOW: &str = "date -u +%Y-%m-%dT%H:%M:%S.%3NZ";

#[tokio::test(flavor = "multi_thread")]
async fn page_works_as_written() {
    let vault = Vault::new(Fleet::single_node().await, 1, 1).await;
    let mut manual = Manual::of(&vault.fleet, REPLACEMENTS);
    manual.shell.export(&restic_in_path());
    manual.shell.output_of("mkdir Documents && echo first >Documents/letter");
    manual.run_section(DEVICES_PAGE, "Run restic by hand");
    manual.shell.output_of(&format!("{NOW} >before && echo second >Documents/letter"));
    manual.shell.output_of(&restic("laptop", "backup ~/Documents"));
    for section in ["Revoke its access", "Find the last good state", "Roll back", "Give the device a new credential"] {
        manual.run_section(HIJACKED_PAGE, section);
    }
    for credential in ["laptop-before", "laptop-new"] {
        assert_eq!(manual.shell.output_of(&restic(credential, "dump latest ~/Documents/letter")), "first\n", "{credential}");
    }
    for section in ["Restore points", "Lock the trash"] {
        manual.run_section(TRASH_PAGE, section);
    }
    manual.run_section(DEVICES_PAGE, "Give the destination one address");

    // The second snapshot is in the trash.
    let dump = "restic -r repository dump latest ~/Documents/letter && rm -r repository";
    manual.shell.export(&format!("export ARCHIVE=\"$(echo {}/*/)\"", vault.directories[&1].display()));
    manual.run_section(BARE_DISK_PAGE, "Export the repository");
    assert_eq!(manual.shell.output_of(dump), "first\n");
    manual.shell.output_of(&format!("set -e\n{}", shell_loop()));
    assert_eq!(manual.shell.output_of(dump), "first\n");
}

/// The commands of the manual that turn `$ARCHIVE` into the plain repository `repository`, and check that.
pub fn shell_loop() -> String {
    let (_, text) = sections(BARE_DISK_PAGE).into_iter().find(|(heading, _)| *heading == "Without Bursar").expect("a section");
    fences(&text).remove(0).1
}

#[tokio::test(flavor = "multi_thread")]
async fn rollback_undoes_the_work_of_a_hijacked_device() {
    let laptop = Laptop::with_backup().await;
    let before = laptop.shell.output_of(NOW);
    laptop.restic("laptop", "forget latest --prune");
    assert_eq!(laptop.raw("laptop").put("index", "garbage").await.1, 200);
    laptop.until_alert("mass_deletion").await;

    for command in ["accept-deletions laptop", "empty-trash laptop", "quota laptop 1GB"] {
        laptop.shell.output_of(&format!("bursar archive {command} --dry-run"));
    }
    let output = laptop.shell.run(&format!("bursar archive rollback laptop --to {} --yes --wait", before.trim()));
    let shown = String::from_utf8_lossy(&output.stdout);
    assert!(output.status.success() && shown.lines().any(|line| line.split_whitespace().eq(["snapshots", "1"])), "{output:?}");
    assert!(stderr_of(&output).ends_with("--access restore\n"), "the device must not write before the acceptance: {output:?}");
    assert_eq!(laptop.raw("laptop").send("GET", "config", "").await.status, 401, "the credential is revoked");
    laptop.shell.output_of("bursar credential add laptop --out renewed");
    laptop.until_in_force().await;
    laptop.assert_restores("renewed");
    assert!(laptop.until_in_force().await.repository.expect("a repository").trash_held, "only an operator ends the hold");
    laptop.shell.output_of("bursar archive accept-deletions laptop --yes");
    laptop.until_repository("the hold ends", |repository| !repository.trash_held).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn revoked_device_loses_also_its_credentials_that_only_read() {
    let laptop = Laptop::with_backup().await;
    laptop.shell.output_of("bursar credential add laptop --access restore --out reader");
    laptop.until_in_force().await;
    assert_eq!(laptop.raw("reader").send("GET", "config", "").await.status, 200);

    laptop.shell.output_of("bursar device revoke-secret laptop");
    laptop.until_in_force().await;
    for credential in ["laptop", "reader"] {
        assert_eq!(laptop.raw(credential).send("GET", "config", "").await.status, 401, "{credential}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn export_selects_a_time_and_leaves_out_damaged_objects() {
    let laptop = Laptop::with_backup().await;
    let before = laptop.shell.output_of(NOW);
    let (path, _) = laptop.raw("laptop").put("data", "a later pack").await;
    let id = path.rsplit('/').next().expect("an ID");
    let disks: Vec<_> = laptop.vault.directories.values().map(|directory| directory.display().to_string()).collect();
    let archive = format!("$(find {} -name 'object.data.{id}.*' -printf %h)", disks.join(" "));
    laptop.shell.output_of(&format!("cp -r {archive} copy && sed -i 's/a later pack/a wrong pack/' copy/object.data.{id}.*"));

    let exported = laptop.shell.output_of(&format!("bursar archive export copy --at {} --out earlier", before.trim()));
    assert!(exported.contains("with 1 snapshot, last backup 20"), "{exported}");
    let damaged = laptop.shell.run("bursar archive export copy --out latest");
    let printed = format!("{}{}", String::from_utf8_lossy(&damaged.stdout), stderr_of(&damaged));
    assert!(!damaged.status.success() && printed.contains(&id[..8]), "{printed}");
    assert_eq!(laptop.shell.output_of(&format!("find earlier latest -name {id}")), "");
}

#[tokio::test(flavor = "multi_thread")]
async fn clients_of_different_servers_see_each_others_locks() {
    let laptop = Laptop::with_backup().await;
    let [first, second] = [0, 1].map(|server| laptop.through(server, "laptop"));
    laptop.shell.output_of("mkfifo input");
    // The backup holds its lock until its input ends.
    let mut input = fs::File::options().read(true).write(true).open(laptop.path("input")).expect("a pipe");
    let mut backup = laptop.shell.start(&format!("{} <input", restic(&first, "backup --stdin")), "backup.log");
    until("the backup has a lock", async || laptop.raw("laptop").list("locks").await.pop()).await;

    let refused = laptop.shell.run(&restic(&second, "prune"));
    assert!(stderr_of(&refused).contains("repository is already locked"), "{refused:?}");
    input.write_all(b"data").expect("the pipe has room");
    drop(input);
    assert!(backup.ended().await.success(), "{}", backup.messages());
    laptop.restic(&second, "prune");
    assert_eq!(laptop.restic(&second, "dump latest stdin"), "data");
}

#[tokio::test(flavor = "multi_thread")]
async fn full_repository_can_be_restored_and_pruned() {
    let laptop = Laptop::with_backup().await;
    laptop.shell.output_of("mv files/first first && head -c 300000 /dev/urandom >files/second");
    laptop.restic("laptop", "backup files");
    laptop.shell.output_of("bursar archive quota laptop 500kB");
    laptop.until_alert("archive_quota").await;
    laptop.until_in_force().await;
    let refused = laptop.raw("laptop").send("POST", &format!("data/{}", "0".repeat(64)), "more").await;
    assert!(refused.head.starts_with("HTTP/1.0 507 quota_reached: "), "{refused:?}");

    laptop.assert_restores("laptop");
    laptop.restic("laptop", "forget --keep-last 1 --prune");
    laptop.restic("laptop", "backup files");
}

#[tokio::test(flavor = "multi_thread")]
async fn rustic_cannot_initialise_a_repository_twice() {
    let laptop = Laptop::new().await;
    let other = laptop.raw("laptop");
    let mut rustic = laptop.raw("laptop");
    rustic.user_agent = "rustic";
    assert_eq!(rustic.send("POST", "?create=true", "").await.status, 200);
    assert_eq!(rustic.send("POST", "config", "first").await.status, 200);

    let refused = rustic.send("POST", "?create=true", "").await;
    assert!(refused.head.starts_with("HTTP/1.0 403 object_exists: the repository is already initialised"), "{refused:?}");
    assert_eq!(other.send("POST", "?create=true", "").await.status, 200, "as the protocol demands");
}

#[tokio::test(flavor = "multi_thread")]
async fn tag_and_rewrite_are_no_backups() {
    let laptop = Laptop::with_backup().await;
    let backed_up = laptop.until_repository("the backup is reported", |repository| repository.snapshots == 1).await;
    let last_backup = async |what: &str, is_wanted: &dyn Fn(&Archive) -> bool| {
        until(what, async || Some(laptop.until_in_force().await).filter(is_wanted)).await
    };
    let ended = last_backup("the run has ended", &|archive| archive.last_backup_at.is_some()).await;
    let first = ended.last_backup_at;
    let received_bytes = ended.repository.expect("a repository").received_bytes;

    let mut trash_bytes = backed_up.repository.expect("a repository").trash_bytes;
    // Debian's restic has no `rewrite`.
    for command in
        ["tag --add reviewed", bursar_testing::scaled("tag --remove reviewed", "rewrite --forget --new-host elsewhere")]
    {
        laptop.restic("laptop", command);
        let changed = laptop.until_repository("the deletion is reported", |it| it.trash_bytes > trash_bytes).await;
        assert_eq!(changed.last_backup_at, first, "{command}");
        let repository = changed.repository.expect("a repository");
        assert_eq!(repository.received_bytes, received_bytes, "{command}");
        trash_bytes = repository.trash_bytes;
    }
    // The former snapshot stays, because its deletion is refused.
    laptop.shell.output_of("bursar credential add laptop --access append --out append");
    let tagging = laptop.shell.start(&restic("append", "tag --add again"), "tag.log");
    until("the deletion is refused", async || tagging.messages().contains("403").then_some(())).await;
    drop(tagging);
    laptop.restic("laptop", "unlock --remove-all");
    assert_eq!(laptop.until_repository("the copy is reported", |it| it.snapshots == 2).await.last_backup_at, first);
    laptop.restic("laptop", "backup --stdin </etc/hostname");
    last_backup("the next backup counts", &|archive| archive.last_backup_at > first).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn exposed_device_is_reported_restored_and_locked_out() {
    let laptop = Laptop::with_backup().await;
    let output = |command: &str| laptop.shell.output_of(&format!("bursar {command} 2>&1"));
    until("the backup is reported", async || output("device list").contains("single copy").then_some(())).await;
    assert!(output("status").contains("laptop: single copy, because its destination has no mirror"));
    assert!(output("report").contains("1 single copy"));
    let csv = output("report -o csv");
    let cells: Vec<_> = csv.lines().nth(1).expect("a line for the device").split(',').collect();
    assert_eq!([cells[1], cells[4], cells[7]], ["\"laptop\"", "single_copy", "1"], "{csv}");

    output("role add desk --copy-of 'Help desk' --allow credential.restore");
    output("token add desk --service --grant desk@destination:vault --out desk.token");
    output("credential add laptop --access restore --out rescue --token-file desk.token");
    laptop.assert_restores("rescue");
    output("credential revoke laptop 2 --yes --token-file desk.token");

    // A read does not show that the device has the files that remain valid.
    output("credential add laptop --out operator");
    laptop.restic("operator", "snapshots");
    laptop.restic("laptop", "backup files");
    laptop.until_repository("the second backup is reported", |repository| repository.snapshots == 2).await;
    output("credential revoke laptop 1 --yes");
    laptop.restic("operator", "snapshots");
    assert!(output("device show laptop").contains("it has not backed up with its present credential yet"));
    laptop.restic("operator", "backup files");
    until("the device is back", async || output("device list").contains("single copy").then_some(())).await;

    assert!(output("device deactivate laptop --dry-run").contains("stay readable with 1 credential"));
    let revoked = output("device revoke-secret laptop");
    assert!(revoked.starts_with("revoked 1 credential of device") && revoked.contains("locked out"), "{revoked}");
}

#[tokio::test(flavor = "multi_thread")]
async fn keys_and_copies_work() {
    let laptop = Laptop::with_backup().await;
    laptop.shell.output_of("echo new >new && restic -r ./copied init");
    laptop.restic("laptop", "key passwd --new-password-file new");
    let from = "--from-repo \"$RESTIC_REPOSITORY\" --from-password-file new";
    laptop.restic("laptop", &format!("-r ./copied copy {from}"));
    laptop.shell.output_of("restic -r ./copied restore latest --target restored && diff -r files restored/files");
}

#[tokio::test(flavor = "multi_thread")]
async fn credentials_allow_only_their_access() {
    let laptop = Laptop::new().await;
    let (path, _) = laptop.raw("laptop").put("data", "a pack").await;
    for (access, put, deletion) in [("restore", 403, 403), ("append", 200, 403), ("backup", 200, 200)] {
        laptop.shell.output_of(&format!("bursar credential add laptop --access {access} --out {access}"));
        laptop.until_in_force().await;
        let raw = laptop.raw(access);
        assert_eq!(raw.send("GET", &path, "").await.body, "a pack", "{access}");
        assert_eq!(raw.put("locks", access).await.1, 200, "{access}");
        assert_eq!(raw.put("data", access).await.1, put, "{access}");
        assert_eq!(raw.send("DELETE", &path, "").await.status, deletion, "{access}");
    }
    let wrong_hash = laptop.raw("laptop").send("POST", &path, "another pack").await;
    assert!(wrong_hash.head.starts_with("HTTP/1.0 400 hash_mismatch: "), "{wrong_hash:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn refusals_name_the_argument_as_it_was_typed() {
    let laptop = Laptop::new().await;
    for (command, expected) in [
        ("device-group backup-policy Default --warn-after 8d", "--warn-after must not be later than --critical-after"),
        ("device-group backup-policy Default --critical-after 40000d", "error: --critical-after must"),
        ("destination restic 1 --trash 40000d", "error: --trash must"),
        ("credential revoke laptop 99 --yes", "error: The credential must"),
    ] {
        let output = laptop.shell.run(&format!("bursar {command}"));
        assert!(!output.status.success() && stderr_of(&output).contains(expected), "{command}: {output:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn expired_trash_leaves_the_disk() {
    let laptop = Laptop::new().await;
    laptop.shell.output_of("bursar destination restic vault --trash 1s");
    let raw = laptop.raw("laptop");
    let [(kept, _), (deleted, _)] = [raw.put("data", "kept").await, raw.put("data", "deleted").await];
    assert_eq!(raw.send("DELETE", &deleted, "").await.status, 200);
    let is_expired = |repository: &Repository| repository.earliest_rollback.is_some() && !repository.pending;
    let directory = laptop.vault.directory_of(&laptop.until_repository("the trash expires", is_expired).await);
    let files = laptop.shell.output_of(&format!("ls {}", directory.display()));
    assert!(files.contains(&kept.replace('/', ".")) && !files.contains(&deleted.replace('/', ".")), "{files}");
}

#[tokio::test(flavor = "multi_thread")]
async fn destination_has_its_own_name_and_certificate() {
    let mut laptop = Laptop::with_backup().await;
    let (home, other) = laptop.servers().await;
    assert!(laptop.vault.run(&format!("server ok-to-stop id:{}", home + 1)).contains("fails without it (laptop)"));
    let address = laptop.vault.servers[other].transfer_address().replace("127.0.0.1", "localhost");
    laptop.shell.output_of(&format!("bursar destination restic vault --address {address}"));
    laptop.shell.output_of("bursar credential add laptop --out named && grep -q @localhost: named/restic.env");
    let works = |laptop: &Laptop, credential| {
        let command = format!("timeout 5 {}", restic(credential, "snapshots --no-lock"));
        laptop.shell.run(&command).status.success().then_some(())
    };
    until("the certificate of the server has the name", async || works(&laptop, "named")).await;

    laptop.shell.output_of(&format!("{OWN_CERTIFICATE_FOR_LOCALHOST} cp own-ca.crt named/ca.crt"));
    let table = laptop.own_certificate_table();
    laptop.vault.servers[other].restart_with_settings(|settings| settings + &table);
    until("the server presents the operator's certificate", async || works(&laptop, "named")).await;
    assert!(works(&laptop, &laptop.through(other, "laptop")).is_some(), "earlier URLs stay valid");

    laptop.shell.output_of(
        "openssl req -x509 -key own.key -subj /CN=localhost -out renewed.crt -days 5 -addext subjectAltName=DNS:localhost && \
         mv renewed.crt own.crt",
    );
    laptop.until_alert("own_certificate_expiring").await;
    assert!(crate::support::program::doctor(&laptop.vault.servers[other].dir).of("device certificate").warning);
}

async fn start_sample_demo(shell: &Shell) -> Background {
    let mut demo = shell.start("bursar demo --sample --ports auto --dir demo", "demo.log");
    until("the demo is ready", async || {
        demo.expect_running();
        demo.messages().contains("Ctrl-C stops").then_some(())
    })
    .await;
    demo
}

#[tokio::test(flavor = "multi_thread")]
async fn sample_demo_claims_no_backups_if_restic_fails() {
    let folder = tempfile::tempdir().expect("a temporary directory");
    leftovers::register_folder(folder.path());
    let mut shell = Shell::in_folder(folder.path());
    shell.output_of("mkdir broken && ln -s /bin/false broken/restic");
    shell.export(&format!("export PATH=\"{}/broken:$PATH\"", folder.path().display()));

    let mut demo = start_sample_demo(&shell).await;

    let welcome = demo.messages();
    assert!(welcome.contains("Not all sample devices have a new backup") && !welcome.contains("have backups"), "{welcome}");
    shell.output_of("bursar demo --stop --dir demo");
    demo.ended().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn sample_demo_has_backups_and_shows_how_to_add_one() {
    let folder = tempfile::tempdir().expect("a temporary directory");
    leftovers::register_folder(folder.path());
    let mut shell = Shell::in_folder(folder.path());
    shell.export(&restic_in_path());
    // The mirror is added to the data of a demo that had none.
    let plain: DemoOutput = serde_json::from_str(&shell.output_of("bursar demo --json --ports auto --dir demo")).expect("JSON");
    assert_eq!(plain.of_role("storage-server").count(), 2);
    shell.output_of("bursar demo --stop --dir demo");
    let mut demo = start_sample_demo(&shell).await;
    let welcome = demo.messages();
    assert!(!welcome.contains("warning") && welcome.contains("Main is mirrored to Offsite"), "{welcome}");

    let lines = || welcome.lines().map(str::trim);
    lines().filter(|line| line.starts_with("export BURSAR_")).for_each(|line| shell.export(line));
    let commands: Vec<_> =
        lines().skip_while(|line| !line.contains(" device add ")).take_while(|line| !line.is_empty()).collect();
    shell.output_of(&format!("set -e\n{}", commands.join("\n")));
    shell.output_of("cd demo/devices && diff -r design-laptop/files my-laptop/restored/$PWD/design-laptop/files");
    let count = |text| shell.output_of("bursar archive list -o json").matches(text).count();
    until("each device has a snapshot", async || (count("\"snapshots\": 1") == 4).then_some(())).await;
    let mirrored = || shell.output_of("find demo/disk-offsite -name 'object.snapshots.*'").lines().count();
    until("each snapshot is mirrored", async || (mirrored() == 4).then_some(())).await;
    shell.output_of("bursar demo --stop --dir demo");
    demo.ended().await;

    shell.output_of("bursar demo --sample --json --ports auto --dir demo");
    until("the backups of a restart are mirrored", async || (mirrored() == 7).then_some(())).await;
    shell.output_of("bursar demo --stop --dir demo");
}

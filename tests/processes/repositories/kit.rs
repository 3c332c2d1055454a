//! The scripts of a kit, with real restic. `systemd.rs` runs its installer.

use std::fs;

use rustix::process::{Pid, Signal, kill_process};

use crate::support::{Fleet, archives::Vault, installed, manual::Manual, restic::restic_in_path, shell::Shell, until};

/// It would run a command if it became part of a script or a unit.
const ODD_NAME: &str = r#"it's "$(touch injected)" `touch injected` %h <é>"#;
const SCRIPT: &str = "sh 'moved kit/backup.sh'";

struct Device {
    shell: Shell,
    vault: Vault,
}

impl Device {
    /// Its kit backs up the directories `files` and [`ODD_NAME`].
    async fn new() -> Self {
        let vault = Vault::new(Fleet::single_node().await, 1, 1).await;
        let mut shell = Manual::of(&vault.fleet, &[]).shell;
        shell.export(&restic_in_path());
        shell.export(&format!("export ODD={}; unset RESTIC_PASSWORD", bursar_net::shell::quoted(ODD_NAME)));
        shell.output_of(r#"mkdir files "$ODD" && echo first >files/letter && echo odd >"$ODD/letter""#);
        shell.output_of(r#"bursar device add "$ODD" --destination 1 --out kit --schedule daily --keep 2d --path "$PWD/files" --path "$PWD/$ODD""#);
        shell.output_of("mv kit 'moved kit'");
        Self { shell, vault }
    }

    fn snapshots(&self, script: &str) -> usize {
        self.shell.output_of(&format!("{script} restic list snapshots")).lines().count()
    }

    /// Backs up, and restores with the recovery key and another credential.
    fn assert_round_trip(&self, interpreter: &str, file: &str) {
        let script = format!("{interpreter} 'moved kit/{file}'");
        self.shell.assert_fails(1, &script, &["there is no password"]);
        // As /home is on some systems.
        self.shell.output_of("mv files linked && ln -s linked files");
        self.shell.output_of(&format!("{script} init && {script} && {script} add-recovery-key recovery.key"));
        self.shell.output_of(r#"bursar credential add "$ODD" --access restore --schedule manual --out rescue"#);
        let restore = format!("RESTIC_PASSWORD_FILE=recovery.key {interpreter} rescue/{file} restore restored");
        self.shell.output_of(&restore);
        self.shell.output_of(r#"diff -r linked "restored$PWD/linked" && diff -r "$ODD" "restored$PWD/$ODD""#);
        self.shell.assert_fails(1, &restore, &["is not empty"]);
        assert_eq!(self.shell.output_of("find . -name injected"), "");

        // As the mount point of a disk that has failed.
        self.shell.output_of("rm linked/letter");
        self.shell.assert_fails(3, &script, &["/files does not exist, or is empty"]);
        self.shell.assert_fails(1, &format!("{script} restore later"), &["does not have all paths"]);

        self.shell.output_of("echo 'keep-montly = 99' >>'moved kit/settings.txt'");
        self.shell.assert_fails(1, &script, &["keep-montly"]);

        // A new device gets its own password, although its first attempt lacks the recovery key.
        self.shell.output_of(r#"bursar credential add "$ODD" --schedule manual --path "$PWD/$ODD" --out new"#);
        let new = format!("{interpreter} new/{file}");
        self.shell.assert_fails(1, &format!("{new} init"), &["Set RESTIC_PASSWORD"]);
        self.shell.output_of(&format!(
            "RESTIC_PASSWORD_FILE=recovery.key {new} init && {new} snapshots && ! grep -rFf recovery.key new"
        ));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn moved_kit_backs_up_and_the_recovery_key_restores() {
    let device = Device::new().await;
    // As an editor on Windows saves them.
    device.shell.output_of(r"cd 'moved kit' && sed -i -e '1s/^/\xef\xbb\xbf/' -e 's/$/\r/' paths.txt settings.txt");
    device.assert_round_trip("sh", "backup.sh");
    assert_eq!(device.shell.output_of("find 'moved kit' recovery.key -perm /go=rwx"), "");
    device.shell.output_of("python3 -c 'import plistlib, sys; plistlib.load(open(sys.argv[1], \"rb\"))' 'moved kit'/*.plist");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: runs in make test-full"]
async fn powershell_script_backs_up_and_restores() {
    let device = Device::new().await;
    let powershell = installed("powershell");
    let dotnet = powershell.with_file_name("lib/dotnet");
    let command = format!("DOTNET_ROOT={} {}/pwsh -NoProfile -NonInteractive -File", dotnet.display(), powershell.display());
    device.assert_round_trip(&command, "backup.ps1");
}

#[tokio::test(flavor = "multi_thread")]
async fn only_a_complete_backup_removes_old_ones() {
    let device = Device::new().await;
    let shell = &device.shell;
    shell.output_of(&format!("{SCRIPT} init"));
    let old = format!(r#"{SCRIPT} restic backup "$PWD/files" "$PWD/$ODD" --time"#);
    shell.output_of(&format!("{old} '2020-01-01 00:00:00' --tag bursar-kit && {old} '2020-01-02 00:00:00' --tag bursar-kit"));
    shell.output_of(&format!("{old} '2019-01-01 00:00:00' --tag scheduled"));

    shell.output_of("mv files away");
    shell.assert_fails(3, SCRIPT, &["/files does not exist", "older ones are kept"]);
    assert_eq!(device.snapshots(SCRIPT), 4);

    shell.output_of(&format!("mv away files && {SCRIPT}"));
    let listed = shell.output_of(&format!("{SCRIPT} snapshots"));
    assert!(!listed.contains("2020-01-01") && listed.contains("2020-01-02"), "two days stay: {listed}");
    assert!(listed.contains("2019-01-01"), "the script has not made this one: {listed}");
}

#[tokio::test(flavor = "multi_thread")]
async fn hung_backup_excludes_others_until_its_time_limit() {
    let device = Device::new().await;
    let shell = &device.shell;
    shell.output_of(&format!("{SCRIPT} init"));
    let settings = device.vault.fleet.folder().join("moved kit/settings.txt");
    let original = fs::read_to_string(&settings).expect("the settings");
    fs::write(&settings, format!("{original}time-limit-seconds = 5\n")).expect("the settings");
    let server = Pid::from_raw(device.vault.servers[0].pid()).expect("a process");

    kill_process(server, Signal::STOP).expect("the server runs");
    let mut hung = shell.start(SCRIPT, "hung.log");
    let children = format!("/proc/{0}/task/{0}/children", hung.pid());
    let runs_restic = |pid: &str| fs::read_to_string(format!("/proc/{pid}/comm")).is_ok_and(|name| name == "restic\n");
    until("restic runs", async || fs::read_to_string(&children).ok()?.split_whitespace().any(runs_restic).then_some(())).await;
    shell.assert_fails(75, SCRIPT, &["another backup is running"]);
    assert_eq!(hung.ended().await.code(), Some(1));
    assert!(hung.messages().contains("exceeded its time limit"), "{}", hung.messages());
    kill_process(server, Signal::CONT).expect("the server runs");
    fs::write(&settings, original).expect("the settings");

    // A restic that is killed leaves its lock, which would prevent the retention.
    let killed = shell.start(&format!("sh -c \"tail -f /dev/null | {SCRIPT} restic backup --stdin\" $PWD/"), "killed.log");
    let locks = format!("{SCRIPT} restic list --no-lock locks");
    until("the repository is locked", async || (!shell.output_of(&locks).is_empty()).then_some(())).await;
    kill_descendants(&killed.pid().to_string());
    drop(killed);
    until("the next backup works", async || shell.run(SCRIPT).status.success().then_some(())).await;
    assert_eq!(shell.output_of(&locks), "");
}

fn kill_descendants(pid: &str) {
    for child in fs::read_to_string(format!("/proc/{pid}/task/{pid}/children")).unwrap_or_default().split_whitespace() {
        kill_descendants(child);
        // It may have ended with its own child.
        let _ = kill_process(Pid::from_raw(child.parse().expect("a number")).expect("a process"), Signal::KILL);
    }
}

//! A machine switches to another version of the program: a copy with another version, or a script that fails.

use std::{
    fs,
    io::Write,
    os::unix::fs::PermissionsExt,
    path::{Path, PathBuf},
    process::{Command, Stdio},
    sync::Arc,
};

use bursar_domain::{Version, upgrade::Failure};
use bursar_installer::{Installer, MachineInstaller, ProgramDirectory, Selection};
use bursar_net::{DiskFiles, DiskVolumes, ThreadBlocking};
use bursar_wire::{client::Change, cluster::Member, query::ListQuery, sites::Site};
use rustix::process::{Pid, Signal, kill_process};

use crate::support::{
    BURSAR, Fleet, is_alive,
    notify::NotifySocket,
    ownership::{SERVICE, give_to_service, not_of_service},
    program::{bursar, doctor},
    site, stderr_of, until,
    upgrades::{LONG_PROBATION, SHORT_PROBATION, running_pid, set_probation},
};

/// The version under test, which an administrator has installed.
const INSTALLED: &str = env!("CARGO_PKG_VERSION");
const NEXT: &str = "9.0.0";
const NODE: u64 = 1;

fn version(text: &str) -> Version {
    text.parse().expect("a version")
}

/// The versions in the data directory of a node.
struct Programs {
    directory: ProgramDirectory,
}

impl Programs {
    fn of(fleet: &Fleet) -> Self {
        let directory = fleet.node(NODE).dir.clone();
        Self { directory: ProgramDirectory::new(directory, Arc::new(DiskFiles), Arc::new(DiskVolumes)) }
    }

    fn path(&self, version: &str) -> PathBuf {
        self.directory.root().join("programs").join(version).join("bursar")
    }

    /// Adds a version.
    fn add(&self, version: &str, program: &Path) {
        let path = self.path(version);
        fs::create_dir_all(path.parent().expect("a directory")).expect("a directory");
        if fs::hard_link(program, &path).is_err() {
            // Another file system. A process of its own copies the file: Linux runs no program that is open for writing.
            let copied = Command::new("cp").args([program, &path]).status().expect("cp runs");
            assert!(copied.success());
        }
    }

    /// Adds a version whose program is a copy of the one under test that calls itself [`NEXT`].
    fn add_next(&self, version: &str) {
        let path = self.path(version);
        fs::create_dir_all(path.parent().expect("a directory")).expect("a directory");
        let stamped = bursar(&["release", "stamp", "--version", NEXT, "--program", BURSAR, "--out"], &path);
        assert!(stamped.status.success(), "{}", stderr_of(&stamped));
    }

    /// Adds a version whose program is a shell script.
    fn add_script(&self, version: &str, script: &str) {
        let mut install = Command::new("install")
            .args(["-D", "-m", "700", "/dev/stdin"])
            .arg(self.path(version))
            .stdin(Stdio::piped())
            .spawn()
            .expect("install runs");
        let mut input = install.stdin.take().expect("it is piped");
        write!(input, "#!/bin/sh\n[ \"$1\" = --version ] && exit\n{script}\n").expect("install reads its input");
        drop(input);
        assert!(install.wait().expect("install ends").success());
    }

    /// Records that the stopped node switches from the installed version to [`NEXT`].
    async fn order_switch(&self) {
        self.add(INSTALLED, Path::new(BURSAR));
        let installer = MachineInstaller {
            running: version(INSTALLED),
            installed: version(INSTALLED),
            program: BURSAR.into(),
            files: Arc::new(DiskFiles),
            volumes: Arc::new(DiskVolumes),
            blocking: Arc::new(ThreadBlocking),
        };
        installer.programs(self.directory.root()).switch(&version(NEXT)).await.expect("the switch is recorded");
    }

    /// Records that the node runs this version.
    fn select(&self, selected: &str) {
        let selection = Selection { selected: version(selected), ..Selection::of_installed(version("0.0.1")) };
        self.directory.select(&selection).expect("the record is written");
    }

    fn selection(&self) -> Selection {
        self.directory.selection().expect("a readable record").expect("the machine has switched")
    }

    /// The pid of the process that runs the node, which may be a child of the one that was started.
    fn running_pid(&self) -> Option<i32> {
        running_pid(self.directory.root())
    }

    /// Whether a process runs this version from the data directory.
    fn is_run_by(&self, pid: i32, version: &str) -> bool {
        let expected = self.path(version).canonicalize().expect("the version is there");
        fs::read_link(format!("/proc/{pid}/exe")).is_ok_and(|program| program == expected)
    }
}

/// A node with a site that has stopped, and its programs.
async fn stopped_node() -> (Fleet, Programs) {
    let mut fleet = Fleet::single_node().await;
    fleet.client().post("sites", &site("Bern"), Change::default()).await.expect("a site");
    fleet.stop(NODE);
    let programs = Programs::of(&fleet);
    (fleet, programs)
}

/// Waits until the node has announced this version. Then its data must be complete.
async fn assert_runs(fleet: &Fleet, version: &str) {
    let client = fleet.client();
    until(&format!("the node runs version {version}"), async || {
        let members = client.page::<Member>("cluster/members", &ListQuery::default()).await.ok()?.items;
        members.iter().all(|member| member.version == version).then_some(())
    })
    .await;
    let sites = client.page::<Site>("sites", &ListQuery::default()).await.expect("the sites").items;
    assert!(sites.iter().any(|site| site.name == "Bern"), "{sites:?}");
}

/// Waits until a switch has failed and the node runs the installed version again.
async fn assert_returned(fleet: &Fleet, programs: &Programs, failure: Failure, detail: &str) {
    let failed = until("the switch fails", async || programs.selection().failed).await;
    assert_eq!((failed.version, failed.failure), (version(NEXT), failure));
    assert!(failed.detail.contains(detail), "{}", failed.detail);
    assert_runs(fleet, INSTALLED).await;
    assert_eq!(programs.selection().selected, version(INSTALLED));
}

#[tokio::test]
async fn node_switches_to_another_version_and_keeps_its_data() {
    let (mut fleet, programs) = stopped_node().await;
    set_probation(programs.directory.root(), SHORT_PROBATION);
    programs.add_next(NEXT);
    programs.order_switch().await;
    let manager = NotifySocket::in_folder(fleet.folder());
    fleet.restart_with(NODE, &[manager.variable()]);
    manager.wait_for_ready().await;
    assert_runs(&fleet, NEXT).await;
    until("the version is confirmed", async || (programs.selection().selected == version(NEXT)).then_some(())).await;
    assert_ne!(programs.running_pid(), Some(fleet.node(NODE).pid()), "the former version supervises it");
    fleet.stop(NODE);

    // From now on, the process continues with that version itself.
    manager.assert_empty();
    fleet.restart_with(NODE, &[manager.variable()]);
    manager.wait_for_ready().await;
    assert_runs(&fleet, NEXT).await;
    assert_eq!(programs.running_pid(), Some(fleet.node(NODE).pid()));
    fleet.stop(NODE);
}

#[tokio::test]
async fn version_that_ends_is_replaced_by_the_former_one() {
    let (mut fleet, programs) = stopped_node().await;
    programs.add_script(NEXT, "echo 'error: no such library' >&2; exit 3");
    programs.order_switch().await;
    let manager = NotifySocket::in_folder(fleet.folder());
    fleet.restart_with(NODE, &[manager.variable()]);
    manager.wait_for_ready().await;
    assert!(programs.selection().failed.is_some(), "a supervisor is not ready before it runs the node itself");
    assert_returned(&fleet, &programs, Failure::Start, "it ended with exit status: 3\nerror: no such library").await;
    fleet.stop(NODE);
    // The version is not tried again.
    fleet.restart(NODE);
    assert_runs(&fleet, INSTALLED).await;
    assert_eq!(programs.selection().trial, None);
}

#[tokio::test]
async fn version_that_is_not_confirmed_in_time_is_replaced_by_the_former_one() {
    let (mut fleet, programs) = stopped_node().await;
    programs.add_script(NEXT, "echo 'waiting for a leader' >&2; exec sleep 600");
    programs.order_switch().await;
    fleet.restart_with(NODE, &[("BURSAR_TRIAL_TIMEOUT", "1")]);
    let detail = "it was not a working member after 1 s\nwaiting for a leader";
    assert_returned(&fleet, &programs, Failure::Health, detail).await;
}

#[tokio::test]
async fn version_that_crashes_during_its_probation_is_replaced_by_the_former_one() {
    let (mut fleet, programs) = stopped_node().await;
    set_probation(programs.directory.root(), LONG_PROBATION);
    programs.add_next(NEXT);
    programs.order_switch().await;
    fleet.restart(NODE);
    assert_runs(&fleet, NEXT).await;
    fleet.wait_until_ready(NODE).await;
    let running = programs.running_pid().and_then(Pid::from_raw).expect("a running process");
    kill_process(running, Signal::KILL).expect("the process is there");
    assert_returned(&fleet, &programs, Failure::Start, "it ended with signal: 9").await;
}

#[tokio::test]
async fn second_start_during_a_trial_changes_nothing() {
    let (mut fleet, programs) = stopped_node().await;
    set_probation(programs.directory.root(), LONG_PROBATION);
    programs.add_next(NEXT);
    programs.order_switch().await;
    fleet.restart(NODE);
    assert_runs(&fleet, NEXT).await;
    let before = programs.selection();
    let refused = bursar(&["authority", "run", "--dir"], programs.directory.root());
    assert!(!refused.status.success() && stderr_of(&refused).contains(" is locked by pid "), "{}", stderr_of(&refused));
    assert_eq!(programs.selection(), before);
    assert!(before.is_on_trial(&version(NEXT)), "{before:?}");
    assert_runs(&fleet, NEXT).await;
}

#[tokio::test]
async fn requested_stop_succeeds_while_the_version_on_trial_switches() {
    let (mut fleet, programs) = stopped_node().await;
    // The exit code for a switch must not reach the service manager.
    let script = "trap 'kill $!; exit 86' TERM; sleep 600 & touch \"$5/started\"; wait";
    programs.add_script(NEXT, script);
    programs.order_switch().await;
    fleet.restart(NODE);
    let started = programs.directory.root().join("started");
    until("the program has started", async || started.exists().then_some(())).await;
    fleet.stop(NODE);
}

#[tokio::test]
async fn killed_supervisor_leaves_no_process_behind() {
    let (mut fleet, programs) = stopped_node().await;
    programs.add_next(NEXT);
    programs.order_switch().await;
    // The version may be confirmed before the kill or not.
    for _ in 0..2 {
        fleet.restart(NODE);
        let running = until("the other version has locked the data", async || {
            programs.running_pid().filter(|pid| programs.is_run_by(*pid, NEXT))
        })
        .await;
        fleet.kill(NODE);
        until("the supervised process ends", async || (!is_alive(running)).then_some(())).await;
    }
    fleet.restart(NODE);
    assert_runs(&fleet, NEXT).await;
}

#[tokio::test]
async fn killed_program_ends_its_supervisor() {
    let (mut fleet, programs) = stopped_node().await;
    set_probation(programs.directory.root(), SHORT_PROBATION);
    programs.add_next(NEXT);
    programs.order_switch().await;
    fleet.restart(NODE);
    until("the version is confirmed", async || (programs.selection().selected == version(NEXT)).then_some(())).await;
    let running = programs.running_pid().and_then(Pid::from_raw).expect("a running process");
    kill_process(running, Signal::KILL).expect("the process is there");
    assert!(!fleet.ended(NODE).await.success, "the service manager must restart the machine");
    fleet.restart(NODE);
    assert_runs(&fleet, NEXT).await;
}

#[tokio::test]
async fn supervised_version_can_switch_again() {
    let (mut fleet, programs) = stopped_node().await;
    // Like a version that was ordered to return: it selects the former one, and ends with the exit code for a switch.
    let selection = format!("format = 1\\nselected = \"{INSTALLED}\"\\ninstalled = \"{INSTALLED}\"\\n");
    programs.add_script(NEXT, &format!("printf '{selection}' > \"$5/program.toml\"; exit 86"));
    programs.order_switch().await;
    fleet.restart(NODE);
    assert_runs(&fleet, INSTALLED).await;
    let pid = fleet.node(NODE).pid();
    assert_eq!(programs.running_pid(), Some(pid), "the pid stays the same");
    assert!(programs.is_run_by(pid, INSTALLED));
}

#[tokio::test]
async fn installed_program_runs_only_if_the_record_cannot_be_followed() {
    let (mut fleet, programs) = stopped_node().await;
    // The older version would work, but the first version has written the record, and a newer one may have run since.
    programs.add_next("0.0.2");
    programs.directory.select(&Selection { binding: false, ..Selection::of_installed(version("0.0.2")) }).expect("a record");
    fleet.restart(NODE);
    assert_runs(&fleet, INSTALLED).await;
    assert!(programs.selection().binding && programs.selection().selected == version(INSTALLED));
    fleet.stop(NODE);

    programs.select(NEXT);
    for _ in ["the program is missing", "the program does not start"] {
        fleet.restart_with_empty_log(NODE, &[]);
        assert_runs(&fleet, INSTALLED).await;
        let log = fs::read_to_string(&fleet.node(NODE).log).expect("the log file");
        assert!(log.contains("cannot run the selected version, continuing with the installed one"), "{log}");
        fleet.stop(NODE);
        programs.add(NEXT, Path::new("/dev/null"));
    }
}

#[tokio::test]
async fn doctor_continues_with_the_selected_version() {
    let (_fleet, programs) = stopped_node().await;
    programs.select(NEXT);
    let directory = programs.directory.root();
    assert!(doctor(directory).healthy, "without the selected version, the installed one is used");
    programs.add_script(NEXT, "echo \"the $1 of another version\"");
    let output = bursar(&["doctor", "--dir"], directory);
    assert_eq!(String::from_utf8_lossy(&output.stdout), "the doctor of another version\n", "{}", stderr_of(&output));
}

#[tokio::test]
async fn root_runs_programs_of_another_user_only_as_that_user() {
    let (mut fleet, programs) = stopped_node().await;
    programs.add_script(NEXT, "id -u");
    programs.select(NEXT);
    fs::set_permissions(fleet.folder(), fs::Permissions::from_mode(0o755)).expect("the folder of the test");
    if !give_to_service(programs.directory.root()) {
        return;
    }
    fleet.restart_with_empty_log(NODE, &[]);
    assert_runs(&fleet, INSTALLED).await;
    let log = fs::read_to_string(&fleet.node(NODE).log).expect("the log file");
    assert!(log.contains("continuing with the installed one") && log.contains("sudo -u"), "{log}");
    fleet.stop(NODE);

    // Commands on the directory run the selected version as its owner, and root can select another one.
    let directory = programs.directory.root();
    assert_eq!(String::from_utf8_lossy(&bursar(&["doctor", "--dir"], directory).stdout), format!("{SERVICE}\n"));
    let selected = bursar(&["select-version", "--dir"], directory);
    assert!(selected.status.success(), "{}", stderr_of(&selected));
    assert_eq!(not_of_service(directory), [] as [PathBuf; 0]);
    assert!(doctor(directory).healthy);
}

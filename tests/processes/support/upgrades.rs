//! Upgrades of a test cluster to a copy of the program with another version, or to a script.

use std::{
    collections::BTreeSet,
    fs,
    path::{Path, PathBuf},
    process::Command,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};

use bursar::{authority::LOCK_FILE, program};
use bursar_domain::Level;
use bursar_releases::{Manifest, RehearsalRelease, generate_key, sign};
use bursar_wire::{
    client::Change,
    cluster::{Member, RaiseLevel},
    events::EventLine,
    query::{ListQuery, ReadQuery},
    servers::Server,
    upgrades::{AcceptCheck, ExcludeServer, MachineStep, Plan, PlanUpgrade, StartOptions, StartUpgrade, Upgrade, UpgradePhase},
};
use tokio::{
    net::TcpStream,
    task::JoinSet,
    time::{interval, timeout},
};

use super::{BURSAR, Fleet, is_alive, stderr_of, until};

/// The version under test, which an administrator has installed.
pub const INSTALLED: &str = env!("CARGO_PKG_VERSION");
/// The version of the release.
pub const NEXT: &str = "9.0.0";
/// The feature level before that of the release.
pub const FORMER_LEVEL: Level = Level(Level::SUPPORTED.0 - 1);
/// The time within which an upgrade must reach its next phase. Each machine copies the program, verifies it and restarts.
const PHASE_TIMEOUT: Duration = Duration::from_secs(300);
/// A short probation period of a new version, in seconds.
pub const SHORT_PROBATION: u64 = 1;
/// A probation period in seconds that does not end during a test.
pub const LONG_PROBATION: u64 = 240;
/// The interval at which the ports of the authority nodes are checked.
const PORT_CHECK_INTERVAL: Duration = Duration::from_millis(50);

impl Fleet {
    /// Starts a new cluster with a copy of the program that supports only [`FORMER_LEVEL`].
    pub fn at_former_level() -> Self {
        let folder = tempfile::tempdir().expect("a temporary directory");
        let program = folder.path().join("bursar");
        copy_stamped(&program, INSTALLED, FORMER_LEVEL);
        Self::start_with(&program, folder)
    }

    /// Adds the release [`NEXT`] with a copy of the program under test.
    pub fn add_copy(&self) {
        let program = self.release_file(NEXT);
        copy_stamped(&program, NEXT, Level::SUPPORTED);
        self.add_release(NEXT, &program);
    }

    /// Kills the leader, and starts it again.
    pub async fn crash_leader(&mut self) {
        let leader = self.leader().await;
        self.kill(leader);
        // After a switch, the node is a child of the killed process, and ends a moment later.
        until("the node ends", async || running_pid(&self.node(leader).dir).is_none().then_some(())).await;
        self.restart(leader);
    }

    /// The feature level of the cluster.
    pub async fn level(&self) -> Level {
        let answer = until("the level", async || self.client().get("cluster/level", &ReadQuery::default()).await.ok()).await;
        Level(answer.json::<RaiseLevel>().expect("a level").level)
    }

    /// Lets a machine upgrade faster: it gets a short probation period, and a link to the installed program, which it would copy
    /// before its first switch.
    pub fn speed_up_upgrades(&self, data_directory: &Path) {
        set_probation(data_directory, SHORT_PROBATION);
        let program = data_directory.join("programs").join(INSTALLED).join("bursar");
        fs::create_dir_all(program.parent().expect("a directory")).expect("a directory");
        if fs::hard_link(&self.nodes[0].program, &program).is_err() {
            // Another file system: the machine copies the program itself.
            fs::remove_dir_all(data_directory.join("programs")).expect("the directory is removed");
        }
    }

    /// Adds a release with a shell script that passes its self-test, and runs `script` instead of a machine.
    pub fn add_script(&self, version: &str, script: &str) {
        let (platform, level) = (program::facts().platform, Level::SUPPORTED.0);
        let tested = format!("{{\"version\":\"{version}\",\"platform\":\"{platform}\",\"level\":{level}}}");
        let passes = format!("[ \"$1\" = --version ] && exit\n[ \"$1\" = self-test ] && echo '{tested}' && exit\n");
        self.add_program(version, &format!("#!/bin/sh\n{passes}{script}\n"));
    }

    /// Adds a release with this text as its program.
    pub fn add_program(&self, version: &str, text: &str) {
        let program = self.release_file(version);
        fs::write(&program, text).expect("the script");
        self.add_release(version, &program);
    }

    /// The path of a release's file, in a directory of its own.
    fn release_file(&self, version: &str) -> PathBuf {
        let directory = self.folder().join(format!("release-{version}"));
        fs::create_dir(&directory).expect("a directory");
        directory.join(format!("bursar-{version}"))
    }

    /// Adds a release with this program, and the usual waiting period.
    fn add_release(&self, version: &str, program: &Path) {
        let file = fs::File::open(program).expect("the program");
        let name = program.file_name().expect("a name").to_string_lossy();
        let (platform, number) = (program::facts().platform, version.parse().expect("a version"));
        let release = RehearsalRelease::of_program(file, &name, &platform, &number, Level::SUPPORTED);
        let manifest = Manifest::parse(release.expect("a release").manifest.as_bytes()).expect("a manifest");
        self.publish(&Manifest { waiting_hours: 24, ..manifest }, program.parent().expect("a directory"));
    }

    /// Signs a manifest with a new key, and adds both with the operators' commands, with the files that are in the directory.
    pub fn publish(&self, manifest: &Manifest, directory: &Path) {
        let (version, manifest) = (&manifest.version, manifest.to_json().expect("a valid manifest"));
        let signature = sign(manifest.as_bytes(), "manifest.json", &generate_key().expect("a key"), None).expect("a signature");
        let path = directory.join("manifest.json");
        fs::write(&path, manifest).expect("the manifest");
        fs::write(path.with_extension("json.minisig"), signature.text).expect("the signature");
        let key = ["release-key", "add", &format!("Publisher of {version}"), "--public-key", &signature.public_key];
        for command in [&key[..], &["release", "add", path.to_str().expect("a path of text")]] {
            let added = self.run_command(command.iter().copied());
            assert!(added.status.success(), "{}", stderr_of(&added));
        }
    }

    /// Starts an upgrade as soon as only checks fail that can be accepted, and accepts them. Returns its number.
    pub async fn start_upgrade(&self, version: &str, options: &StartOptions, exclude: &[u64]) -> u64 {
        let reason = || "It is a test.".to_owned();
        let client = self.client();
        until("the upgrade starts", async || {
            let plan = PlanUpgrade { release: version.into(), exclude: exclude.to_vec() };
            let plan: Plan = client.post("upgrades/plan", &plan, Change::default()).await.ok()?.json().ok()?;
            // The node that answers may not have the file yet.
            if plan.findings.iter().any(|finding| !finding.acceptable) {
                return None;
            }
            let checks: BTreeSet<_> = plan.findings.iter().map(|finding| finding.code.clone()).collect();
            let start = StartUpgrade {
                release: version.into(),
                plan_revision: plan.revision,
                options: options.clone(),
                accept: checks.into_iter().map(|check| AcceptCheck { check, reason: reason() }).collect(),
                exclude: exclude.iter().map(|server| ExcludeServer { server: *server, reason: reason() }).collect(),
            };
            // A machine may have changed since the plan.
            let started = client.post("upgrades", &start, Change::default()).await;
            let started = started.inspect_err(|error| println!("the upgrade does not start yet: {error}"));
            Some(started.ok()?.json::<Upgrade>().ok()?.summary.id)
        })
        .await
    }

    /// Waits until `find` returns a value for an upgrade.
    pub async fn until_upgrade<T>(&self, id: u64, what: &str, find: impl Fn(&Upgrade) -> Option<T>) -> T {
        let client = self.client();
        let path = format!("upgrades/{id}");
        bursar_testing::until_with_backoff(PHASE_TIMEOUT, what, async || {
            // The only authority node of a cluster does not answer while it switches.
            find(&client.get(&path, &ReadQuery::default()).await.ok()?.json::<Upgrade>().ok()?)
        })
        .await
    }

    /// Waits until an upgrade reaches a phase. It must not pause.
    pub async fn until_phase(&self, id: u64, phase: UpgradePhase) {
        let reached = |upgrade: &Upgrade| {
            assert_eq!(upgrade.summary.paused, None, "{upgrade:#?}");
            (upgrade.summary.phase == phase).then_some(())
        };
        self.until_upgrade(id, &format!("the upgrade is {}", phase.as_str()), reached).await;
    }

    /// Waits until this many machines run the release and work, and returns their number. The upgrade must not pause.
    pub async fn until_done(&self, id: u64, machines: usize) -> usize {
        let reached = |upgrade: &Upgrade| {
            assert_eq!(upgrade.summary.paused, None, "{upgrade:#?}");
            let done = upgrade.machines.iter().filter(|machine| machine.step == MachineStep::Done);
            Some(done.count()).filter(|done| *done >= machines)
        };
        self.until_upgrade(id, &format!("{machines} machines run the release"), reached).await
    }

    /// Pauses, resumes, aborts or finalizes an upgrade.
    pub async fn change_upgrade(&self, id: u64, action: &str) {
        self.client().act(&format!("upgrades/{id}/{action}"), Change::default()).await.expect(action);
    }

    /// Asserts that all authority nodes and storage servers have announced a version.
    pub async fn assert_all_run(&self, version: &str) {
        let client = self.client();
        let members = client.page::<Member>("cluster/members", &ListQuery::default()).await.expect("the members").items;
        let servers = client.page::<Server>("servers", &ListQuery::default()).await.expect("the servers").items;
        let versions = members.into_iter().map(|member| member.version).chain(servers.into_iter().map(|server| server.version));
        assert_eq!(versions.collect::<BTreeSet<_>>(), BTreeSet::from([version.to_owned()]));
    }
}

/// Copies the program under test without its symbols, so that the machines copy less.
pub fn copy_stripped(copy: &Path) {
    assert_succeeds(Command::new("strip").args(["--strip-all", "-o"]).arg(copy).arg(BURSAR));
}

/// Copies the program under test with another version and feature level.
fn copy_stamped(copy: &Path, version: &str, level: Level) {
    let stripped = copy.with_file_name("stripped");
    copy_stripped(&stripped);
    let mut stamp = Command::new(BURSAR);
    stamp.args(["release", "stamp", "--version", version, "--level", &level.0.to_string()]);
    assert_succeeds(stamp.arg("--program").arg(&stripped).arg("--out").arg(copy));
    fs::remove_file(&stripped).expect("the copy is removed");
}

fn assert_succeeds(command: &mut Command) {
    let output = command.output().expect("the program starts");
    assert!(output.status.success(), "{command:?}: {}", stderr_of(&output));
}

/// Sets the probation period of new versions, from the next start of a machine on.
pub fn set_probation(data_directory: &Path, seconds: u64) {
    let file = data_directory.join("bursar.toml");
    let settings = fs::read_to_string(&file).expect("the settings");
    // The demo adds this table at the end.
    let others = settings.split_once("\n[upgrades]").map_or(settings.as_str(), |(others, _)| others);
    fs::write(&file, format!("{others}\n[upgrades]\nprobation_seconds = {seconds}\n")).expect("the settings");
}

/// The process that has locked a data directory. During a trial, it is the child of a supervisor.
pub fn running_pid(data_directory: &Path) -> Option<i32> {
    let lock = fs::read_to_string(data_directory.join(LOCK_FILE)).ok()?;
    lock.trim().parse().ok().filter(|pid| is_alive(*pid))
}

/// Checks all the time how many authority nodes accept no connections.
pub struct OutageMonitor {
    most: Arc<AtomicUsize>,
    _checks: JoinSet<()>,
}

impl OutageMonitor {
    pub fn start(fleet: &Fleet) -> Self {
        let ports = fleet.ids().into_iter().map(|id| fleet.node(id).api.trim_start_matches("http://").to_owned());
        let (ports, most): (Vec<_>, _) = (ports.collect(), Arc::new(AtomicUsize::new(0)));
        let (mut checks, found) = (JoinSet::new(), Arc::clone(&most));
        checks.spawn(async move {
            let mut tick = interval(PORT_CHECK_INTERVAL);
            loop {
                tick.tick().await;
                // Those that are closed again were all closed between the two checks.
                let closed = closed_ports(&closed_ports(&ports).await).await;
                found.fetch_max(closed.len(), Ordering::Relaxed);
            }
        });
        Self { most, _checks: checks }
    }

    /// The highest number of nodes that were down at the same time.
    pub fn most(&self) -> usize {
        self.most.load(Ordering::Relaxed)
    }
}

async fn closed_ports(ports: &[String]) -> Vec<String> {
    let mut closed = Vec::new();
    for port in ports {
        // The kernel accepts connections to a process that is only busy.
        let connected = timeout(PORT_CHECK_INTERVAL, TcpStream::connect(port)).await;
        if matches!(connected, Ok(Err(_))) {
            closed.push(port.clone());
        }
    }
    closed
}

/// Asserts that at most one authority node at a time was ordered to switch, and that no storage server ran [`NEXT`] while an
/// authority node did not.
pub fn assert_order(journal: &[EventLine], nodes: usize) {
    let (mut newer_nodes, mut newer_servers, mut switching) = (BTreeSet::new(), BTreeSet::new(), BTreeSet::new());
    let next = format!("\"{NEXT}\"");
    let update = |machines: &mut BTreeSet<u64>, machine: u64, belongs: bool| {
        if belongs { machines.insert(machine) } else { machines.remove(&machine) }
    };
    for line in journal {
        let is_newer = line.data.to_string().contains(&next);
        match line.kind.as_str() {
            "authority_node.announced" => update(&mut newer_nodes, line.subject.id, is_newer),
            "server.announced" => update(&mut newer_servers, line.subject.id, is_newer),
            "upgrade.advanced" => match line.data["machine"]["authority_node"].as_u64() {
                Some(node) => update(&mut switching, node, line.data["step"] == "ordered"),
                None => continue,
            },
            // The machines that were ordered to switch need another order to return.
            "upgrade.reached" => {
                switching.clear();
                continue;
            }
            _ => continue,
        };
        assert!(switching.len() <= 1, "several authority nodes switch at revision {}: {switching:?}", line.revision);
        assert!(
            newer_servers.is_empty() || newer_nodes.len() == nodes,
            "storage servers {newer_servers:?} are newer than the authority at revision {}",
            line.revision
        );
    }
}

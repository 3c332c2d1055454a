//! The programs of simulated machines: which version runs, and how a machine continues with another one.
//!
//! The data directory names the version that runs, as on a real machine. The versions differ only in what they state about
//! themselves. A process that switches ends, and is started again like after any other end.

use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use async_trait::async_trait;
use bursar_artifacts::ArtifactStore;
use bursar_domain::server::ProgramFacts;
use bursar_domain::upgrade::{self, Failure, Phase};
use bursar_domain::{State, Version};
use bursar_installer::{
    FailedSwitch, InstallError, Installer, ProgramDirectory, Programs, ReleasedProgram, Selection, SelfTestError, UpgradeSettings,
};
use bursar_net::{FileError, Files, SETTINGS_FILE, Volumes};
use tokio::sync::watch;
use tokio::time::sleep;
use tracing::{info, warn};

use super::backup::IDENTITY_FILE;
use super::{data_directory, lock};
use crate::faults::fault_log::FaultLog;
use crate::plan::{FaultKind, ProgramFailure, Role};
use crate::system::releases;

/// How long a new version may take to prove that it works. Longer than most faults, so that a working version seldom fails.
const TRIAL_TIMEOUT: Duration = Duration::from_secs(30);
/// How long a new version must work before it is permanent, in seconds. With the default, few upgrades would end before all faults.
const PROBATION_SECONDS: u64 = 3;
/// The maximum size of the settings file.
const SETTINGS_BYTES_MAX: usize = 64 << 10;
/// The directory with a file for each installed version, in the data directory.
const PROGRAMS_DIRECTORY: &str = "programs";

/// The programs of a machine, over all starts of its process. Clones refer to the same machine.
#[derive(Clone)]
pub(super) struct MachinePrograms {
    process: String,
    role: Role,
    new_machines: NewMachines,
    fault_log: FaultLog,
    status: Arc<Mutex<Status>>,
}

struct Status {
    /// The version that an operator has installed.
    installed: Version,
    /// The newest version that has started, also on trial.
    newest: Version,
    /// The version that a package manager has installed since.
    packaged: Option<Version>,
    /// The version of the last start, if that was a trial and is not confirmed.
    on_trial: Option<Version>,
    activity: Activity,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Activity {
    Running,
    /// The process ends, or has ended, to continue with another version.
    Switching,
    /// The process runs a version that never becomes a working member.
    Stuck,
}

/// The versions that operators install on new machines. Clones share them.
#[derive(Clone)]
pub(super) struct NewMachines(Arc<Mutex<CurrentVersions>>);

struct CurrentVersions {
    authority_node: Version,
    storage_server: Version,
}

impl NewMachines {
    pub(super) fn of_release(release: u32) -> Self {
        let installed = releases::version(release);
        Self(Arc::new(Mutex::new(CurrentVersions { authority_node: installed.clone(), storage_server: installed })))
    }

    /// Follows the versions of the authority. While it returns to a former version, new storage servers must run that one.
    pub(super) fn update(&self, state: &State) {
        let nodes = state.authority_nodes().iter().filter(|node| node.intent.is_present());
        let Some(lowest) = nodes.filter_map(|node| Version::of_program(node.version.as_str())).min() else { return };
        let reverting = upgrade::current(state).filter(|upgrade| upgrade.phase == Phase::Reverting);
        let storage_server = reverting.map_or_else(|| lowest.clone(), |upgrade| upgrade.from.clone());
        *lock(&self.0) = CurrentVersions { authority_node: lowest, storage_server };
    }

    fn version(&self, role: Role) -> Version {
        let current = lock(&self.0);
        match role {
            Role::Authority => current.authority_node.clone(),
            Role::StorageServer => current.storage_server.clone(),
        }
    }
}

impl MachinePrograms {
    pub(super) fn new(process: &str, role: Role, new_machines: &NewMachines, fault_log: &FaultLog) -> Self {
        let status = Status {
            installed: releases::version(0),
            newest: releases::version(0),
            packaged: None,
            on_trial: None,
            activity: Activity::Running,
        };
        Self {
            process: process.to_owned(),
            role,
            new_machines: new_machines.clone(),
            fault_log: fault_log.clone(),
            status: Arc::new(Mutex::new(status)),
        }
    }

    /// Reports whether the process has ended, or ends, to continue with another version.
    pub(super) fn is_switching(&self) -> bool {
        lock(&self.status).activity == Activity::Switching
    }

    /// Reports whether the process runs a version that does nothing.
    pub(super) fn is_stuck(&self) -> bool {
        lock(&self.status).activity == Activity::Stuck
    }

    pub(super) fn is_on_trial(&self, version: &Version) -> bool {
        lock(&self.status).on_trial.as_ref() == Some(version)
    }

    pub(super) fn newest_version(&self) -> Version {
        lock(&self.status).newest.clone()
    }

    /// Selects the version for a process that starts now.
    pub(super) fn start(&self, files: &Arc<dyn Files>, volumes: &Arc<dyn Volumes>) -> RunningProgram {
        let root = data_directory(&self.process);
        let directory = ProgramDirectory::new(root.clone(), Arc::clone(files), Arc::clone(volumes));
        let (version, is_on_trial) = selected_version(&directory, &self.installed_version(&**files, &root));
        if is_on_trial {
            info!(%version, "running another version on trial");
        }
        let mut status = lock(&self.status);
        (status.activity, status.newest) = (Activity::Running, version.clone().max(status.newest.clone()));
        status.on_trial = is_on_trial.then(|| version.clone());
        RunningProgram { machine: self.clone(), directory, files: Arc::clone(files), root, version, is_on_trial }
    }

    /// The version that an operator has installed. Before a machine is initialised, operators install a current one.
    fn installed_version(&self, files: &dyn Files, root: &Path) -> Version {
        let mut status = lock(&self.status);
        if let Ok(false) = files.exists(&root.join(IDENTITY_FILE)) {
            status.installed = self.new_machines.version(self.role);
        }
        status.installed.clone()
    }

    /// Installs a version by hand. The machine runs it from its next start on.
    pub(super) fn install_by_hand(&self, files: Arc<dyn Files>, volumes: Arc<dyn Volumes>, version: &Version) {
        lock(&self.status).installed = version.clone();
        let directory = ProgramDirectory::new(data_directory(&self.process), files, volumes);
        if let Err(error) = directory.select(&Selection::of_installed(version.clone())) {
            warn!(process = %self.process, %version, %error, "cannot install a version by hand");
        }
    }

    pub(super) fn install_package(&self, version: Version) {
        lock(&self.status).packaged = Some(version);
    }

    /// The injected failure of other versions.
    fn injected_failure(&self) -> Option<ProgramFailure> {
        let failures = [ProgramFailure::SelfTest, ProgramFailure::Start, ProgramFailure::Health];
        failures.into_iter().find(|failure| {
            let fault = self.fault(*failure);
            self.fault_log.occurred(0, |kind| *kind == fault)
        })
    }

    fn fault(&self, failure: ProgramFailure) -> FaultKind {
        FaultKind::BrokenProgram { process: self.process.clone(), failure }
    }
}

/// Sets a short probation period in the settings file of a machine, unless the file has one.
pub(super) fn shorten_probation(files: &dyn Files, root: &Path) -> Result<(), FileError> {
    let (path, table) = (root.join(SETTINGS_FILE), format!("[{}]", UpgradeSettings::TABLE));
    let settings = files.read_text(&path, SETTINGS_BYTES_MAX)?;
    if settings.contains(&table) {
        return Ok(());
    }
    files.write_atomic(&path, format!("{settings}\n{table}\nprobation_seconds = {PROBATION_SECONDS}\n").as_bytes())
}

/// Returns the version that a machine runs now, and whether it is on trial. Counts the starts of a trial.
fn selected_version(directory: &ProgramDirectory, installed: &Version) -> (Version, bool) {
    // If the record cannot be read, the installed program continues.
    let Ok(Some(mut selection)) = directory.selection() else { return (installed.clone(), false) };
    let selected = selection.selected.clone();
    if selection.trial.is_none() {
        return (selected, false);
    }
    let begun = selection.begin_trial();
    match (directory.select(&selection), begun) {
        (Ok(()), Some(version)) => (version, true),
        // The start could not be recorded, or the version was started too often.
        (Err(_), _) | (Ok(()), None) => (selected, false),
    }
}

/// The program of a running process.
#[derive(Clone)]
pub(super) struct RunningProgram {
    machine: MachinePrograms,
    directory: ProgramDirectory,
    files: Arc<dyn Files>,
    /// The data directory.
    root: PathBuf,
    version: Version,
    is_on_trial: bool,
}

impl RunningProgram {
    pub(super) fn facts(&self) -> ProgramFacts {
        ProgramFacts {
            version: self.version.to_string(),
            supported: releases::level(&self.version),
            ..bursar_host::program::facts()
        }
    }

    /// Runs the main function of the process. If the program is on trial, it ends when it has failed, and the machine continues
    /// with its former version.
    pub(super) async fn supervise(self, running: impl Future<Output = Result<(), String>>) -> Result<(), String> {
        if !self.is_on_trial {
            return running.await;
        }
        match self.machine.injected_failure() {
            Some(ProgramFailure::Start) => {
                self.record_failure(Failure::Start, "it ended with exit status: 1");
                return Ok(());
            }
            Some(failure @ ProgramFailure::Health) => {
                // It may outlast the injected fault.
                let _active_fault = self.machine.fault_log.begin(&self.machine.fault(failure));
                lock(&self.machine.status).activity = Activity::Stuck;
                self.fail_after_timeout().await;
                return Ok(());
            }
            Some(ProgramFailure::SelfTest) | None => {}
        }
        tokio::select! {
            biased;
            ended = running => {
                if let Err(reason) = &ended {
                    self.record_failure(Failure::Start, reason);
                }
                ended
            }
            () = self.fail_after_timeout() => Ok(()),
        }
    }

    /// Returns after the program has failed, because it was not confirmed in time.
    async fn fail_after_timeout(&self) {
        loop {
            sleep(TRIAL_TIMEOUT).await;
            if self.record_failure(Failure::Health, "it was not a working member in time") {
                return;
            }
        }
    }

    /// Records that the program has failed. Returns false if it was confirmed before, or the failure cannot be recorded.
    fn record_failure(&self, failure: Failure, detail: &str) -> bool {
        let recorded = self.directory.selection().and_then(|selection| {
            let on_trial = selection.filter(|selection| selection.is_on_trial(&self.version));
            let Some(mut selection) = on_trial else { return Ok(false) };
            selection.fail(failure, detail.to_owned());
            self.directory.select(&selection)?;
            Ok(true)
        });
        recorded.unwrap_or_else(|error| {
            warn!(version = %self.version, %error, "cannot record that a version has failed, the next start may try it again");
            false
        })
    }

    fn selection(&self) -> Result<Selection, InstallError> {
        let installed = || Selection::of_installed(lock(&self.machine.status).installed.clone());
        Ok(self.directory.selection()?.unwrap_or_else(installed))
    }

    fn has(&self, version: &Version) -> Result<bool, FileError> {
        Ok(*version == self.version || self.files.exists(&self.path_of(version))?)
    }

    fn write(&self, version: &Version) -> Result<(), FileError> {
        let path = self.path_of(version);
        if self.files.exists(&path)? {
            return Ok(());
        }
        self.files.create_directory(&self.root.join(PROGRAMS_DIRECTORY))?;
        self.files.write_atomic(&path, version.to_string().as_bytes())
    }

    /// Deletes all versions except the running one, the next one, and those to which the machine can return.
    fn delete_unneeded(&self, Selection { selected, former, trial, .. }: &Selection) -> Result<(), FileError> {
        let next = trial.as_ref().map(|trial| &trial.version);
        let retained: Vec<&Version> = [&self.version, selected].into_iter().chain(former).chain(next).collect();
        let programs = self.root.join(PROGRAMS_DIRECTORY);
        for name in self.files.list(&programs)? {
            let version = name.to_str().and_then(|name| name.parse::<Version>().ok());
            if version.is_some_and(|version| !retained.contains(&&version)) {
                self.files.remove(&programs.join(name))?;
            }
        }
        Ok(())
    }

    fn path_of(&self, version: &Version) -> PathBuf {
        self.root.join(PROGRAMS_DIRECTORY).join(version.to_string())
    }
}

impl Installer for RunningProgram {
    fn programs(&self, _directory: &Path) -> Arc<dyn Programs> {
        Arc::new(SimulatedPrograms { running: self.clone(), switched: watch::Sender::new(false) })
    }
}

/// The programs that a running process can switch to.
struct SimulatedPrograms {
    running: RunningProgram,
    switched: watch::Sender<bool>,
}

#[async_trait]
impl Programs for SimulatedPrograms {
    async fn is_installed(&self, version: &Version) -> Result<bool, InstallError> {
        Ok(self.running.has(version)?)
    }

    async fn install(&self, released: &ReleasedProgram, store: &ArtifactStore) -> Result<(), InstallError> {
        let ReleasedProgram { version, file, .. } = released;
        if self.running.has(version)? {
            return Ok(());
        }
        let verified = store.verify(file).await;
        verified.map_err(|source| InstallError::ReleaseFile { version: version.clone(), source: Box::new(source) })?;
        if self.running.machine.injected_failure() == Some(ProgramFailure::SelfTest) {
            return Err(InstallError::SelfTest { version: version.clone(), source: SelfTestError::Timeout });
        }
        Ok(self.running.write(version)?)
    }

    async fn switch(&self, version: &Version) -> Result<bool, InstallError> {
        let RunningProgram { machine, directory, version: former, .. } = &self.running;
        if version == former {
            return Ok(false);
        }
        if !self.running.has(version)? {
            return Err(InstallError::NotInstalled(version.clone()));
        }
        // The machine can then return to it.
        self.running.write(former)?;
        let mut selection = self.running.selection()?;
        let installed = lock(&machine.status).installed.clone();
        selection.switch(former, &installed, version);
        directory.select(&selection)?;
        lock(&machine.status).activity = Activity::Switching;
        self.switched.send_replace(true);
        Ok(true)
    }

    async fn switched(&self) {
        // `self` holds the sender, so waiting cannot fail.
        let _ = self.switched.subscribe().wait_for(|switched| *switched).await;
    }

    async fn confirm(&self) -> Result<(), InstallError> {
        let confirmed = self.running.directory.confirm(&self.running.version)?;
        lock(&self.running.machine.status).on_trial = None;
        if let Some(selection) = confirmed {
            info!(version = %self.running.version, "this version works and is permanent now");
            self.running.delete_unneeded(&selection)?;
        }
        Ok(())
    }

    async fn is_on_trial(&self) -> bool {
        self.running.is_on_trial
    }

    async fn failed_switch(&self) -> Result<Option<FailedSwitch>, InstallError> {
        Ok(self.running.selection()?.failed)
    }

    async fn installed_version(&self) -> Option<Version> {
        lock(&self.running.machine.status).packaged.clone()
    }

    async fn forget_failed_switch(&self) -> Result<(), InstallError> {
        let mut selection = self.running.selection()?;
        if selection.failed.take().is_some() {
            self.running.directory.select(&selection)?;
            self.running.delete_unneeded(&selection)?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use bursar_artifacts::Artifact;
    use bursar_domain::Level;
    use bursar_testing::TaskBlocking;

    use super::*;
    use crate::machine::disk::Disks;
    use crate::runtime::random::RandomStreams;
    use crate::trace::Trace;

    const PROCESS: &str = "storage-1";

    struct Machine {
        programs: MachinePrograms,
        fault_log: FaultLog,
        disks: Disks,
        files: Arc<dyn Files>,
        volumes: Arc<dyn Volumes>,
    }

    impl Machine {
        /// An initialised machine.
        fn new() -> Self {
            let disks = Disks::new("s1", 64 << 30, RandomStreams::of_seed(7).stream("disk"), Trace::begin(None), || {});
            let (fault_log, files) = (FaultLog::default(), Arc::new(disks.files(1)));
            let root = data_directory(PROCESS);
            files.create_directory(&root).unwrap();
            files.write_atomic(&root.join(IDENTITY_FILE), b"").unwrap();
            let programs = MachinePrograms::new(PROCESS, Role::StorageServer, &NewMachines::of_release(0), &fault_log);
            Self { programs, fault_log, files, volumes: Arc::new(disks.volumes()), disks }
        }

        fn start(&self) -> RunningProgram {
            self.programs.start(&self.files, &self.volumes)
        }

        /// Switches the running program to the version of a release.
        async fn switch(&self, running: &RunningProgram, release: u32) {
            running.write(&releases::version(release)).unwrap();
            let programs = running.programs(Path::new("/"));
            programs.switch(&releases::version(release)).await.unwrap();
            programs.switched().await;
            assert!(self.programs.is_switching());
        }
    }

    fn runs(program: &RunningProgram) -> (Version, bool) {
        (program.version.clone(), program.is_on_trial)
    }

    #[tokio::test(start_paused = true)]
    async fn machine_continues_with_a_confirmed_version() {
        let machine = Machine::new();
        let first = machine.start();
        assert_eq!(runs(&first), (releases::version(0), false));
        machine.switch(&first, 1).await;
        let second = machine.start();
        assert_eq!((runs(&second), machine.programs.is_switching()), ((releases::version(1), true), false));
        second.programs(Path::new("/")).confirm().await.unwrap();
        assert_eq!(runs(&machine.start()), (releases::version(1), false));
    }

    #[tokio::test(start_paused = true)]
    async fn repeated_confirmation_makes_the_record_durable() {
        let (machine, root) = (Machine::new(), data_directory(PROCESS));
        machine.switch(&machine.start(), 1).await;
        let running = machine.start();
        let mut selection = running.selection().unwrap();
        selection.confirm(&running.version);
        let (confirmed, folder) = (bursar_net::to_versioned_toml(&selection), machine.volumes.open(&root).unwrap());
        // The first attempt has ended before its sync.
        folder.write_new("new", confirmed.as_bytes()).unwrap();
        folder.rename("new", "program.toml").unwrap();

        running.programs(Path::new("/")).confirm().await.unwrap();

        assert_eq!(machine.disks.durable_entries(&root).unwrap()["program.toml"], Some(confirmed.into()));
    }

    #[tokio::test(start_paused = true)]
    async fn machine_returns_from_a_version_that_does_not_work() {
        for (injected, failure) in [
            (Some(ProgramFailure::Start), Failure::Start),
            (Some(ProgramFailure::Health), Failure::Health),
            (None, Failure::Health),
        ] {
            let machine = Machine::new();
            let _active_fault = injected.map(|failure| machine.fault_log.begin(&machine.programs.fault(failure)));
            machine.switch(&machine.start(), 1).await;
            // Without a fault, it fails because nothing confirms it.
            assert_eq!(machine.start().supervise(std::future::pending()).await, Ok(()));
            let former = machine.start();
            assert_eq!(runs(&former), (releases::version(0), false));
            let programs = former.programs(Path::new("/"));
            assert_eq!(programs.failed_switch().await.unwrap().map(|failed| failed.failure), Some(failure));
            programs.forget_failed_switch().await.unwrap();
            assert!(!programs.is_installed(&releases::version(1)).await.unwrap(), "another attempt installs it anew");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn version_with_a_failed_self_test_is_not_installed() {
        let machine = Machine::new();
        let (file, sha256) = (b"a program", "d69ea8cda2433733c1ce02de65da8f48e6a3dbba6bb18876a2062908e54ef7cb");
        let artifact = Artifact { sha256: sha256.parse().unwrap(), bytes: file.len() as u64 };
        let (files, volumes) = (Arc::clone(&machine.files), Arc::clone(&machine.volumes));
        let store = ArtifactStore::new("/releases".into(), files, volumes, Arc::new(TaskBlocking));
        store.write(&artifact, 0, file.to_vec().into()).await.unwrap();
        let programs = machine.start().programs(Path::new("/"));
        let version = releases::version(1);
        let released =
            ReleasedProgram { version: version.clone(), level: Level::SUPPORTED, platform: "Linux".into(), file: artifact };
        let active_fault = machine.fault_log.begin(&machine.programs.fault(ProgramFailure::SelfTest));
        let refused = programs.install(&released, &store).await.unwrap_err();
        assert_eq!(refused.failure(), Failure::SelfTest);
        drop(active_fault);
        sleep(Duration::from_secs(1)).await;
        programs.install(&released, &store).await.unwrap();
        assert!(programs.is_installed(&version).await.unwrap());
    }
}

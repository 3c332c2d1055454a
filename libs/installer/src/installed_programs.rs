//! The programs of a real machine.

use std::{
    env,
    fs::{self, File},
    path::{Path, PathBuf},
    sync::Arc,
};

use async_trait::async_trait;
use bursar_artifacts::{ArtifactReader, ArtifactStore};
use bursar_domain::Version;
use bursar_net::{Blocking, Files, Volumes};
use tokio::sync::{Mutex, watch};
use tracing::info;

use crate::{
    FailedSwitch, INSTALLED_PROGRAM, InstallError, Installer, ProgramDirectory, Programs, ReleasedProgram, Selection, SelfTest,
    UnpackError,
    archive::{copy, unpack},
    installed_file::{InstalledFile, installed_program},
};

/// Installs programs in the data directories of this machine.
pub struct MachineInstaller {
    /// The version of this process.
    pub running: Version,
    /// The version that an administrator has installed.
    pub installed: Version,
    /// The program of this process.
    pub program: PathBuf,
    pub files: Arc<dyn Files>,
    pub volumes: Arc<dyn Volumes>,
    pub blocking: Arc<dyn Blocking>,
}

impl MachineInstaller {
    /// Makes the version of this process the one that runs a stopped machine, and keeps a copy of its program. It blocks.
    pub fn select_running(&self, directory: &Path) -> Result<(), InstallError> {
        let machine = self.machine(directory);
        machine.directory.require_trusted().map_err(InstallError::Untrusted)?;
        machine.keep_running_program()?;
        machine.supersede(&self.running)
    }

    /// Like [`Self::select_running`], with any program and its version.
    pub fn select(&self, directory: &Path, version: &Version, program: File) -> Result<(), InstallError> {
        let machine = self.machine(directory);
        machine.directory.require_trusted().map_err(InstallError::Untrusted)?;
        machine.directory.write_incomplete(version, |kept, bytes_max| copy(program, kept, bytes_max))?;
        machine.directory.complete_or_replace(version)?;
        machine.supersede(version)
    }

    fn machine(&self, directory: &Path) -> MachinePrograms {
        let directory = ProgramDirectory::new(directory.to_owned(), Arc::clone(&self.files), Arc::clone(&self.volumes));
        MachinePrograms {
            directory,
            running: self.running.clone(),
            installed: self.installed.clone(),
            program: self.program.clone(),
        }
    }
}

impl Installer for MachineInstaller {
    fn programs(&self, directory: &Path) -> Arc<dyn Programs> {
        // Version 0.1.0 does not tell the version that it starts where it is installed.
        let installed_path =
            installed_program().filter(|_| env::var_os(INSTALLED_PROGRAM).is_some() || self.installed == self.running);
        Arc::new(InstalledPrograms {
            machine: Arc::new(self.machine(directory)),
            blocking: Arc::clone(&self.blocking),
            changing: Mutex::default(),
            switched: watch::Sender::new(false),
            installed: Mutex::new(InstalledFile::new(installed_path, self.installed.clone())),
        })
    }
}

/// The programs of a machine, for its running process.
struct InstalledPrograms {
    machine: Arc<MachinePrograms>,
    blocking: Arc<dyn Blocking>,
    /// Held during a change.
    changing: Mutex<()>,
    switched: watch::Sender<bool>,
    installed: Mutex<InstalledFile>,
}

/// The blocking part. See [`MachineInstaller`] for the fields.
struct MachinePrograms {
    directory: ProgramDirectory,
    running: Version,
    installed: Version,
    program: PathBuf,
}

impl InstalledPrograms {
    async fn run<T: Send + 'static>(
        &self,
        work: impl FnOnce(&MachinePrograms) -> Result<T, InstallError> + Send + 'static,
    ) -> Result<T, InstallError> {
        let machine = Arc::clone(&self.machine);
        self.blocking.run(move || work(&machine)).await?
    }
}

#[async_trait]
impl Programs for InstalledPrograms {
    async fn is_installed(&self, version: &Version) -> Result<bool, InstallError> {
        let version = version.clone();
        self.run(move |machine| Ok(version == machine.running || machine.directory.find(&version)?.is_some())).await
    }

    async fn install(&self, released: &ReleasedProgram, store: &ArtifactStore) -> Result<(), InstallError> {
        let ReleasedProgram { version, file, .. } = released;
        let _changing = self.changing.lock().await;
        if self.is_installed(version).await? {
            return Ok(());
        }
        let verified = store.verify(file).await;
        verified.map_err(|source| InstallError::ReleaseFile { version: version.clone(), source: Box::new(source) })?;
        let (reader, new) = (store.reader(file), version.clone());
        let program = self.run(move |machine| machine.write(&new, reader)).await?;
        let tested = SelfTest::run(&program, self.machine.directory.root(), released).await;
        tested.map_err(|source| InstallError::SelfTest { version: version.clone(), source })?;
        let new = version.clone();
        self.run(move |machine| Ok(machine.directory.complete(&new)?)).await?;
        info!(%version, "installed a version beside the running one");
        Ok(())
    }

    async fn switch(&self, version: &Version) -> Result<bool, InstallError> {
        let _changing = self.changing.lock().await;
        if *version == self.machine.running {
            return Ok(false);
        }
        let new = version.clone();
        self.run(move |machine| machine.switch(&new)).await?;
        self.switched.send_replace(true);
        Ok(true)
    }

    async fn switched(&self) {
        // `self` holds the sender, so waiting cannot fail.
        let _ = self.switched.subscribe().wait_for(|switched| *switched).await;
    }

    async fn confirm(&self) -> Result<(), InstallError> {
        let _changing = self.changing.lock().await;
        self.run(MachinePrograms::confirm).await
    }

    async fn is_on_trial(&self) -> bool {
        // If the selection cannot be read, the upgrade must wait.
        self.run(|machine| Ok(machine.selection()?.is_on_trial(&machine.running))).await.unwrap_or(true)
    }

    async fn failed_switch(&self) -> Result<Option<FailedSwitch>, InstallError> {
        self.run(|machine| Ok(machine.selection()?.failed)).await
    }

    async fn forget_failed_switch(&self) -> Result<(), InstallError> {
        let _changing = self.changing.lock().await;
        self.run(MachinePrograms::forget_failed_switch).await
    }

    async fn installed_version(&self) -> Option<Version> {
        self.run(|machine| machine.directory.selection()).await.ok().flatten()?;
        Some(self.installed.lock().await.version().await)
    }
}

impl MachinePrograms {
    fn selection(&self) -> Result<Selection, InstallError> {
        Ok(self.directory.selection()?.unwrap_or_else(|| Selection::of_installed(self.installed.clone())))
    }

    /// Writes the program of a new version, after deleting those that are not needed any more.
    fn write(&self, version: &Version, file: ArtifactReader) -> Result<PathBuf, InstallError> {
        self.directory.require_trusted().map_err(InstallError::Untrusted)?;
        self.delete_unneeded(&self.selection()?)?;
        self.keep_running_program()?;
        self.directory.write_incomplete(version, |program, bytes_max| unpack(file, program, bytes_max))
    }

    fn switch(&self, version: &Version) -> Result<(), InstallError> {
        self.directory.require_trusted().map_err(InstallError::Untrusted)?;
        if self.directory.find(version)?.is_none() {
            return Err(InstallError::NotInstalled(version.clone()));
        }
        self.keep_running_program()?;
        let mut selection = self.selection()?;
        selection.switch(&self.running, &self.installed, version);
        Ok(self.directory.select(&selection)?)
    }

    /// Copies the running program into the data directory if it is not there, so that the machine can return to it even if an
    /// administrator replaces the installed one.
    fn keep_running_program(&self) -> Result<(), InstallError> {
        if self.directory.find(&self.running)?.is_some() {
            return Ok(());
        }
        let copied = self.directory.write_incomplete(&self.running, |kept, bytes_max| {
            let running = File::open(&self.program).map_err(UnpackError::Read)?;
            copy(running, kept, bytes_max)
        });
        copied.map_err(|error| match error {
            InstallError::Unpack { source: UnpackError::Read(source), .. } => {
                // The path of this process is a link in `/proc`.
                let program = fs::read_link(&self.program).unwrap_or_else(|_| self.program.clone());
                InstallError::RunningProgram { program, source }
            }
            error => error,
        })?;
        Ok(self.directory.complete(&self.running)?)
    }

    /// Selects an installed version without a trial. This also repairs a record that cannot be read.
    fn supersede(&self, version: &Version) -> Result<(), InstallError> {
        let mut selection = self.selection().unwrap_or_else(|_| Selection::of_installed(version.clone()));
        selection.supersede(version);
        self.directory.select(&selection)?;
        self.delete_unneeded(&selection)
    }

    fn confirm(&self) -> Result<(), InstallError> {
        if let Some(selection) = self.directory.confirm(&self.running)? {
            info!(version = %self.running, "this version works and is permanent now");
            self.delete_unneeded(&selection)?;
        }
        Ok(())
    }

    fn forget_failed_switch(&self) -> Result<(), InstallError> {
        let mut selection = self.selection()?;
        if selection.failed.take().is_some() {
            self.directory.select(&selection)?;
            self.delete_unneeded(&selection)?;
        }
        Ok(())
    }

    /// Deletes all versions except the running one, the next one, and those to which the machine can return.
    fn delete_unneeded(&self, Selection { selected, former, trial, .. }: &Selection) -> Result<(), InstallError> {
        let next = trial.as_ref().map(|trial| &trial.version);
        let retained: Vec<_> = [&self.running, selected].into_iter().chain(former).chain(next).collect();
        Ok(self.directory.retain(&retained)?)
    }
}

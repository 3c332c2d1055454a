//! A machine with release files whose programs are shell scripts.

use std::{ffi::OsString, path::PathBuf, sync::Arc};

use bursar_artifacts::{Artifact, ArtifactStore};
use bursar_domain::{Hash, Level, Version, upgrade::Failure};
use bursar_installer::{Installer, MachineInstaller, ProgramDirectory, Programs, ReleasedProgram};
use bursar_net::{DiskFiles, DiskVolumes, ThreadBlocking};
use ring::digest::{SHA256, digest};
use tempfile::TempDir;
use tokio::sync::{Mutex, MutexGuard};

/// The version that the administrator has installed.
pub const INSTALLED: &str = "0.1.0";
/// The platform of the machine and of its programs.
pub const PLATFORM: &str = "x86_64-linux";

/// Linux refuses to run a program that is open for writing. A process that another test starts meanwhile would have it open, too.
static ONE_AT_A_TIME: Mutex<()> = Mutex::const_new(());

pub struct Machine {
    folder: TempDir,
    store: ArtifactStore,
    _only: MutexGuard<'static, ()>,
}

pub fn version(text: &str) -> Version {
    text.parse().unwrap()
}

/// A program that passes its self-test as this version.
pub fn program(version: &str) -> String {
    program_of(version, PLATFORM, 3)
}

/// A program whose self-test prints these values.
pub fn program_of(version: &str, platform: &str, level: u16) -> String {
    let tested = format!("{{\"version\":\"{version}\",\"platform\":\"{platform}\",\"level\":{level}}}");
    format!("#!/bin/sh\n[ \"$1\" = self-test ] && echo '{tested}'\n")
}

/// A release of a version with this file.
pub fn released(released: &str, file: Artifact) -> ReleasedProgram {
    ReleasedProgram { version: version(released), level: Level::THIRD, platform: PLATFORM.into(), file }
}

impl Machine {
    pub async fn new() -> Self {
        let _only = ONE_AT_A_TIME.lock().await;
        let folder = tempfile::tempdir().unwrap();
        std::fs::write(folder.path().join("installed"), program(INSTALLED)).unwrap();
        let store = ArtifactStore::new(
            folder.path().join("releases"),
            Arc::new(DiskFiles),
            Arc::new(DiskVolumes),
            Arc::new(ThreadBlocking),
        );
        Self { folder, store, _only }
    }

    /// The programs, for a process that runs this version.
    pub fn running(&self, running: &str) -> Arc<dyn Programs> {
        let installer = MachineInstaller {
            running: version(running),
            installed: version(INSTALLED),
            program: self.installed_program(),
            files: Arc::new(DiskFiles),
            volumes: Arc::new(DiskVolumes),
            blocking: Arc::new(ThreadBlocking),
        };
        installer.programs(&self.directory())
    }

    /// The program that the administrator has installed.
    pub fn installed_program(&self) -> PathBuf {
        self.folder.path().join("installed")
    }

    pub fn directory(&self) -> PathBuf {
        self.folder.path().join("node")
    }

    pub fn programs(&self) -> ProgramDirectory {
        ProgramDirectory::new(self.directory(), Arc::new(DiskFiles), Arc::new(DiskVolumes))
    }

    /// Records a switch from the installed version after which the machine has returned.
    pub async fn fail_switch(&self, new: &str) {
        self.install(INSTALLED, new).await;
        self.running(INSTALLED).switch(&version(new)).await.unwrap();
        let mut selection = self.programs().selection().unwrap().unwrap();
        selection.fail(Failure::Health, "no leader".into());
        self.programs().select(&selection).unwrap();
    }

    /// The names in the directory of release files.
    pub fn stored_files(&self) -> Vec<OsString> {
        let entries = std::fs::read_dir(self.folder.path().join("releases")).unwrap();
        entries.map(|entry| entry.unwrap().file_name()).collect()
    }

    /// The names in the directory of programs.
    pub fn installed_names(&self) -> Vec<String> {
        let entries = std::fs::read_dir(self.directory().join("programs")).unwrap();
        let mut names: Vec<_> = entries.map(|entry| entry.unwrap().file_name().into_string().unwrap()).collect();
        names.sort();
        names
    }

    /// Stores a release file.
    pub async fn put(&self, contents: &str) -> Artifact {
        let digest = digest(&SHA256, contents.as_bytes());
        let sha256: &[u8] = digest.as_ref();
        let artifact = Artifact { sha256: Hash(sha256.try_into().unwrap()), bytes: contents.len() as u64 };
        if self.store.stored_bytes(&artifact).await.unwrap() == 0 {
            self.store.write(&artifact, 0, contents.to_owned().into()).await.unwrap();
        }
        artifact
    }

    /// Installs a program that passes its self-test, while `running` runs.
    pub async fn install(&self, running: &str, new: &str) {
        let file = self.put(&program(new)).await;
        self.running(running).install(&released(new, file), &self.store).await.unwrap();
    }

    pub const fn store(&self) -> &ArtifactStore {
        &self.store
    }
}

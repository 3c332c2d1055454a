//! The program that an administrator has installed. A package manager can replace it while the machine runs.

use std::{
    env, fs,
    os::unix::fs::MetadataExt,
    path::{Path, PathBuf},
    process::Stdio,
    time::Duration,
};

use bursar_domain::Version;
use tokio::{process::Command, time::timeout};

use crate::INSTALLED_PROGRAM;

const VERSION_TIMEOUT: Duration = Duration::from_secs(10);

/// The path of the installed program. Call it early: the path of this process changes when its file is replaced.
pub fn installed_program() -> Option<PathBuf> {
    env::var_os(INSTALLED_PROGRAM).map(PathBuf::from).or_else(|| env::current_exe().ok())
}

pub(crate) struct InstalledFile {
    path: Option<PathBuf>,
    /// The inode and the time of the last change, when `version` was read.
    read_at: Option<(u64, i64)>,
    version: Version,
}

impl InstalledFile {
    /// `version` is that at the start of the machine. It stays if the path is unknown.
    pub(crate) fn new(path: Option<PathBuf>, version: Version) -> Self {
        Self { path, read_at: None, version }
    }

    /// Runs the program only after its file has changed.
    pub(crate) async fn version(&mut self) -> Version {
        if let Some(path) = &self.path
            && let Ok(changed) = fs::metadata(path).map(|metadata| (metadata.ino(), metadata.ctime()))
            && self.read_at != Some(changed)
            && let Some(version) = stated_version(path).await
        {
            (self.read_at, self.version) = (Some(changed), version);
        }
        self.version.clone()
    }
}

/// The version that a program prints.
pub async fn stated_version(program: &Path) -> Option<Version> {
    let mut command = Command::new(program);
    command.arg("--version").stdin(Stdio::null()).kill_on_drop(true);
    let output = timeout(VERSION_TIMEOUT, command.output()).await.ok()?.ok()?;
    Version::of_program(String::from_utf8(output.stdout).ok()?.strip_prefix("bursar ")?.split_whitespace().next()?)
}

//! Runs restic and other commands.

use std::{
    env, fs,
    io::{self, Read, Write},
    path::{Path, PathBuf},
    process::Stdio,
    time::Duration,
};

use anyhow::{Context, Result, ensure};
use bytes::Bytes;
use tokio::{process::Command, time::timeout};

use super::repository::Repository;
use crate::processes::RunDirectory;

/// Longer than the 15 minutes for which restic retries a request, so that its error is reported.
pub const COMMAND_TIMEOUT: Duration = Duration::from_secs(20 * 60);

/// The restic program, and the files with which each repository starts.
///
/// `restic init` calibrates the key derivation and draws the chunker's polynomial. Copies of one result make all repositories
/// cost the client the same.
pub struct Restic {
    program: PathBuf,
    config: Bytes,
    key: Bytes,
}

impl Restic {
    /// Runs `restic init` in a temporary directory below `data`.
    pub async fn new(program: &Path, data: &Path) -> Result<Self> {
        let directory = RunDirectory::new(data, "restic")?;
        complete(command(program).arg("init").arg("--repo").arg(directory.path())).await?;
        let key = fs::read_dir(directory.path().join("keys"))?.next().context("restic created no key")??.path();
        let config = directory.path().join("config");
        Ok(Self { program: program.into(), config: fs::read(config)?.into(), key: fs::read(key)?.into() })
    }

    /// Uploads what `restic init` would.
    pub async fn initialise(&self, repository: &Repository) -> Result<()> {
        let mut connection = repository.connect().await?;
        connection.create().await?;
        connection.put("keys", self.key.clone()).await?;
        connection.put_config(self.config.clone()).await
    }

    /// restic for a repository, without a subcommand.
    pub fn command(&self, repository: &Repository) -> Command {
        let mut command = command(&self.program);
        command.env("RESTIC_REPOSITORY", repository.url()).arg("--cacert").arg(&repository.ca_file);
        command
    }
}

fn command(program: &Path) -> Command {
    let mut command = Command::new(program);
    command.env_clear().envs(search_path()).env("RESTIC_PASSWORD", "benchmark").args(["--no-cache", "--quiet"]);
    command
}

/// The only variable that restic and rclone inherit. Others could select the user's own repository, settings or proxy.
pub fn search_path() -> Option<(&'static str, String)> {
    env::var("PATH").ok().map(|path| ("PATH", path))
}

/// Runs a command, which must succeed.
pub async fn complete(command: &mut Command) -> Result<()> {
    let program = command.as_std().get_program().display().to_string();
    let output = timeout(COMMAND_TIMEOUT, command.stdin(Stdio::null()).kill_on_drop(true).output()).await;
    let output = output.with_context(|| format!("{program} timed out"))?.with_context(|| format!("cannot run {program}"))?;
    let text = [output.stdout, output.stderr].concat();
    ensure!(output.status.success(), "{program} ended with {}: {}", output.status, String::from_utf8_lossy(&text).trim());
    Ok(())
}

/// Writes bytes that restic can neither compress nor deduplicate.
pub fn write_random(bytes: usize, output: &mut impl Write) -> io::Result<()> {
    io::copy(&mut fs::File::open("/dev/urandom")?.take(bytes as u64), output).map(drop)
}

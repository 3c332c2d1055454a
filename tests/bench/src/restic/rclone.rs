//! `rclone serve restic` with one repository in a local directory.

use std::{path::Path, process::Command, time::Duration};

use anyhow::{Context, Result};

use super::{program::search_path, repository::Repository};
use crate::{
    certificates::Certificates,
    processes::{RunDirectory, Server, free_ports, log_tail},
};

/// A running rclone. Dropping it kills the process and deletes its data.
pub struct Rclone {
    server: Server,
    command: Command,
    /// Last, so that the data is deleted after the process has ended.
    directory: RunDirectory,
}

impl Rclone {
    const LOG: &str = "rclone.log";

    /// Starts rclone with its data below `data`, and returns it with its repository.
    pub async fn start(program: &Path, data: &Path) -> Result<(Self, Repository)> {
        let directory = RunDirectory::new(data, "rclone")?;
        let Certificates { authority, certificate, key } = Certificates::write(directory.path())?;
        let address = format!("127.0.0.1:{}", free_ports(1)?[0]);
        let mut command = Command::new(program);
        command.env_clear().envs(search_path()).args(["serve", "restic", "--config", "", "--addr", &address]);
        command.args(["--user", "user", "--pass", "secret"]).arg("--cert").arg(certificate).arg("--key").arg(key);
        command.arg(directory.path().join("repository"));
        let log = directory.path().join(Self::LOG);
        let server = Server::spawn(&mut command, &log)?;
        let repository = Repository::parse(&format!("rest:https://user:secret@{address}/"), &authority).context("invalid URL")?;
        repository.connect().await.with_context(|| log_tail(&log))?;
        Ok((Self { server, command, directory }, repository))
    }

    pub fn cpu_time(&self) -> Result<Duration> {
        self.server.cpu_time()
    }

    /// Kills the process and starts it again.
    pub fn restart(&mut self) -> Result<()> {
        self.server.kill()?;
        self.server = Server::spawn(&mut self.command, &self.directory.path().join(Self::LOG))?;
        Ok(())
    }
}

//! A demo of Bursar with storage servers, and devices that back up to them.

use std::{
    fs,
    path::{Path, PathBuf},
    time::Duration,
};

use anyhow::{Context, Result, ensure};
use hyper::{Method, StatusCode};
use serde::Deserialize;
use serde_json::json;

use super::repository::Repository;
use crate::{
    bursar::Page,
    demo::{Demo, DemoProcess},
    http::Client,
    processes::{RunDirectory, Server},
    system::{TIMEOUT, until_ok, within},
};

/// A running demo. Dropping it kills the processes and deletes their data.
pub struct Fleet {
    storage_servers: Vec<(DemoProcess, Server)>,
    program: PathBuf,
    /// Last, so that the data is deleted after the processes have ended. It also kills the authority nodes.
    _directory: RunDirectory,
}

impl Fleet {
    /// Starts a demo with its data below `data`, and returns it with the repository of each device, at its home.
    pub async fn start(program: &Path, data: &Path, storage_servers: usize, devices: usize) -> Result<(Self, Vec<Repository>)> {
        let directory = RunDirectory::new(data, "bursar")?;
        let Demo { token, processes } = Demo::start(program, directory.path(), storage_servers).await?;
        let node = processes.first().context("the demo has no processes")?;
        let mut client = Client::connect(node.api_address()?, &format!("Bearer {token}")).await?;
        let destination = prepare_destination(&mut client).await.context("cannot prepare the destination")?;
        let mut repositories = Vec::new();
        for number in 0..devices {
            let added = add_device(&mut client, destination, number, directory.path()).await;
            repositories.push(added.with_context(|| format!("cannot add device {number}"))?);
        }
        let storage_servers = processes.into_iter().filter(|process| process.transfer.is_some());
        let storage_servers = storage_servers.map(|process| Server::adopt(process.pid).map(|server| (process, server)));
        let storage_servers = storage_servers.collect::<Result<_>>()?;
        Ok((Self { storage_servers, program: program.into(), _directory: directory }, repositories))
    }

    /// The address of a storage server that must forward the requests for a repository.
    pub fn other_address(&self, repository: &Repository) -> Result<String> {
        let mut addresses: Vec<_> = self.storage_servers.iter().filter_map(|(process, _)| process.transfer.clone()).collect();
        let home = addresses.iter().position(|address| *address == repository.address);
        addresses.remove(home.with_context(|| format!("{} is not a transfer port", repository.address))?);
        addresses.pop().context("the demo has no other storage server")
    }

    /// The largest peak of resident memory of a storage server, in bytes.
    pub fn peak_memory(&self) -> Result<u64> {
        self.storage_servers.iter().try_fold(0, |peak, (_, server)| Ok(server.peak_memory()?.max(peak)))
    }

    /// The processor time of all storage servers.
    pub fn cpu_time(&self) -> Result<Duration> {
        self.storage_servers.iter().map(|(_, server)| server.cpu_time()).sum()
    }

    /// Kills the storage servers and starts them again.
    pub fn restart(&mut self) -> Result<()> {
        for (process, server) in &mut self.storage_servers {
            server.kill()?;
            *server = process.restart(&self.program)?;
        }
        Ok(())
    }
}

/// Keeps archives at their homes, lets the demo's destination use a disk that is nearly full, and returns its ID.
async fn prepare_destination(client: &mut Client) -> Result<u64> {
    let destinations: Page<Object> = within(TIMEOUT, client.get("/api/v1/destinations")).await?;
    let id = destinations.items.first().context("the demo has no destination")?.id;
    let change = json!({ "balancing": { "enabled": false }, "free_space": { "warning_percent": 1, "critical_percent": 0 } });
    let path = format!("/api/v1/destinations/{id}");
    within(TIMEOUT, client.send(Method::PATCH, &path, change.to_string().into())).await?.expect(StatusCode::OK)?;
    Ok(id)
}

/// Adds a device, and waits until its home has the credential.
async fn add_device(client: &mut Client, destination: u64, number: usize, directory: &Path) -> Result<Repository> {
    let request = json!({ "name": format!("device-{number}"), "destination": destination });
    let response = within(TIMEOUT, client.send(Method::POST, "/api/v1/devices", request.to_string().into())).await?;
    let issued: IssuedCredential = serde_json::from_slice(&response.expect(StatusCode::CREATED)?.body)?;
    until_ok("the credential is in force", TIMEOUT, async || {
        let archive: serde_json::Value = client.get(&format!("/api/v1/archives/{}", issued.archive.id)).await?;
        ensure!(archive["repository"]["pending"] == false, "the home has not confirmed it");
        Ok(())
    })
    .await?;
    let ca_file = directory.join("ca.crt");
    fs::write(&ca_file, issued.ca_certificates).with_context(|| format!("cannot write {}", ca_file.display()))?;
    Repository::parse(&issued.repository_url, &ca_file).context("cannot parse the URL of the repository")
}

#[derive(Deserialize)]
struct IssuedCredential {
    repository_url: String,
    ca_certificates: String,
    archive: Object,
}

#[derive(Deserialize)]
struct Object {
    id: u64,
}

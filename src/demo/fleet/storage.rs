//! The demo's storage servers: created, added to one destination by their connection strings, and given a store point each. The
//! sample has one more server, in a destination that mirrors the first one.

use std::sync::Arc;

use bursar_agent::{DataDirectory, InitOptions, Issued, init, issue};
use bursar_domain::ServerGuid;
use bursar_net::{DiskFiles, Files, MasterLicenseKey, SystemClock, SystemEntropy};
use bursar_wire::{
    Secret,
    client::{Change, Client, ClientError},
    cluster::{EditMember, Member},
    destinations::{CreateDestination, Destination},
    mirrors::SetMirror,
    page::PAGE_ITEMS_MAX,
    query::{ListQuery, ReadQuery},
    servers::{self, AddServer, ServerCondition, ServerDetails},
    sites::{CreateSite, Site},
    store_points::{CreateStorePoint, StorePoint, StorePointCondition},
};
use serde::de::DeserializeOwned;

use super::Fleet;
use crate::{
    demo::{DemoError, instances::Instance, process::Process, survey::Server},
    license::read_license_key,
    program,
};

/// The master license key in the first node's data directory.
const LICENSE_FILE: &str = "license.key";
/// The destination of the mirrors.
const OFFSITE: &str = "Offsite";
/// The name of each site, and its latency in milliseconds. The third one has only an authority node.
const SITES: [(&str, u32); 3] = [("Dublin", 2), ("Frankfurt", 12), ("Paris", 9)];

/// A running storage server.
struct Started {
    instance: Instance,
    /// Its index in the list of processes.
    process: usize,
    guid: ServerGuid,
    /// The connection string to submit, if the authority does not know the server yet.
    connection_string: Option<Secret>,
}

impl Fleet {
    /// Starts the existing storage servers, and creates the missing ones. Returns when each is online and has a store point.
    pub(super) async fn start_storage(&mut self, client: &Client) -> Result<(), DemoError> {
        let destination = ensure_destination(client).await?;
        let known: Vec<servers::Server> = present_and_former(client, "servers").await?;
        let mut started = Vec::new();
        for index in 0..self.survey.servers.len() {
            started.extend(self.start_server(index, &known)?);
        }
        for server in &started {
            if let Some(connection_string) = server.connection_string.clone() {
                self.report_progress(&format!("adding {} to the fleet", server.instance));
                let request = AddServer { connection_string, name: None };
                let own = if server.instance.is_offsite() { ensure_mirror(client, &destination).await? } else { destination.id };
                client.post(&format!("destinations/{own}/servers"), &request, Change::default()).await?;
            }
        }
        let known: Vec<servers::Server> = list(client, "servers", None).await?;
        for server in &started {
            let Some(id) = id_of(&known, server.guid) else {
                return Err(DemoError::JoinFailed { server: server.instance.clone() });
            };
            self.processes[server.process].set_id(id);
            self.wait_until_online(client, server, id).await?;
        }
        self.create_store_points(client, &started).await
    }

    /// Starts a storage server, and creates it if it is missing. A server that was removed from the fleet or replaced is skipped.
    fn start_server(&mut self, index: usize, known: &[servers::Server]) -> Result<Option<Started>, DemoError> {
        let server = &self.survey.servers[index];
        let instance = server.instance.clone();
        let (guid, connection_string) = match server.guid {
            None => {
                self.report_progress(&format!("creating {instance}"));
                let Issued { line, says } = self.init_server(server)?;
                (says.guid, Some(line))
            }
            Some(guid) => match known.iter().find(|known| has_guid(known, guid) || had_guid(known, guid)) {
                Some(known) if is_removed(known, guid) => {
                    let directory = instance.directory.display();
                    self.report_progress(&format!(
                        "skipping {instance}, which was removed from the fleet. Remove {directory} to get a new one"
                    ));
                    return Ok(None);
                }
                Some(_) => (guid, None),
                // An earlier start was interrupted before it added the server to the fleet.
                None => {
                    let directory = DataDirectory::open(Arc::new(DiskFiles), &instance.directory)?;
                    let Issued { line, says } = issue(&directory, &program::facts(), &SystemClock, &SystemEntropy::new())?;
                    (says.guid, Some(line))
                }
            },
        };
        self.report_progress(&format!("starting {instance}"));
        let process = Process::start_server(server)?;
        self.processes.push(process);
        Ok(Some(Started { instance, process: self.processes.len() - 1, guid, connection_string }))
    }

    fn init_server(&self, server: &Server) -> Result<Issued, DemoError> {
        let license = self.survey.nodes[0].instance.directory.join(LICENSE_FILE);
        let license_key: MasterLicenseKey = read_license_key(&DiskFiles, &license).map_err(|_| DemoError::License(license))?;
        let options = InitOptions {
            directory: &server.instance.directory,
            settings: server.settings.clone(),
            license_key: &license_key,
            program: &program::facts(),
            files: Arc::new(DiskFiles),
            clock: &SystemClock,
            entropy: &SystemEntropy::new(),
        };
        let issued = init(options)?;
        server.instance.add_upgrade_settings()?;
        Ok(issued)
    }

    /// Waits until a server is online.
    async fn wait_until_online(&mut self, client: &Client, server: &Started, id: u64) -> Result<(), DemoError> {
        self.report_progress(&format!("waiting until {} is online", server.instance));
        let path = format!("servers/{id}");
        self.wait_for(&format!("{} is not online", server.instance), async || {
            let Some(details) = client.get(&path, &ReadQuery::default()).await.ok() else { return Ok(false) };
            let details: ServerDetails = details.json()?;
            match details.server.condition {
                ServerCondition::Excluded => Err(DemoError::JoinFailed { server: server.instance.clone() }),
                condition => Ok(condition == ServerCondition::Online && details.observed.is_some()),
            }
        })
        .await
    }

    /// Creates a store point for each server that never had one, on a directory that stands for a disk. Returns when all are
    /// created.
    async fn create_store_points(&mut self, client: &Client, started: &[Started]) -> Result<(), DemoError> {
        let existing: Vec<StorePoint> = present_and_former(client, "store-points").await?;
        for server in started {
            let id = self.processes[server.process].id();
            if existing.iter().any(|store_point| store_point.server == id) {
                continue;
            }
            let disk = self.folder.join(format!("disk-{}", server.instance.label()));
            DiskFiles.create_directory(&disk)?;
            let name = format!("Disk {}", server.instance.label());
            self.report_progress(&format!("creating store point {name} on {}", server.instance));
            let request = CreateStorePoint { name, path: disk.display().to_string(), ..CreateStorePoint::default() };
            client.post(&format!("servers/{id}/store-points"), &request, Change::default()).await?;
        }
        let own: Vec<_> = started.iter().map(|server| self.processes[server.process].id()).collect();
        self.wait_for("a store point is not created", async || {
            let store_points: Vec<StorePoint> = list(client, "store-points", None).await?;
            let mut unfinished = store_points.iter().filter(|store_point| store_point.condition == StorePointCondition::Creating);
            Ok(!unfinished.any(|store_point| own.contains(&store_point.server)))
        })
        .await?;
        let store_points: Vec<StorePoint> = list(client, "store-points", None).await?;
        self.store_points = store_points.iter().filter(|store_point| own.contains(&store_point.server)).count();
        Ok(())
    }
}

/// The destination of the storage servers: the first existing one, else a new one, with two sites.
async fn ensure_destination(client: &Client) -> Result<Destination, ClientError> {
    if let Some(first) = list(client, "destinations", None).await?.into_iter().next() {
        return Ok(first);
    }
    let dublin = site(client, SITES[0]).await?;
    second_site(client).await?;
    create_destination(client, "Main", dublin).await
}

/// Returns the destination of the offsite server, and mirrors `source` to it. That happens only before the server joins, so later
/// changes of an operator stay. The demo works without the mirror, which an older feature level refuses.
async fn ensure_mirror(client: &Client, source: &Destination) -> Result<u64, ClientError> {
    let target = match list::<Destination>(client, "destinations", None).await?.into_iter().find(|row| row.name == OFFSITE) {
        Some(target) => target.id,
        None => create_destination(client, OFFSITE, second_site(client).await?).await?.id,
    };
    let (path, settings) = (format!("destinations/{}/mirror", source.id), SetMirror { target, ..SetMirror::default() });
    if source.mirror.is_none()
        && let Err(error) = client.put(&path, &settings, Change::default()).await
    {
        eprintln!("warning: cannot mirror {} to {OFFSITE}: {error}", source.name);
    }
    Ok(target)
}

async fn create_destination(client: &Client, name: &str, site: u64) -> Result<Destination, ClientError> {
    let request = CreateDestination { name: name.into(), site: Some(site), ..CreateDestination::default() };
    client.post("destinations", &request, Change::default()).await?.json()
}

async fn second_site(client: &Client) -> Result<u64, ClientError> {
    site(client, SITES[1]).await
}

/// Spreads the authority nodes of the sample over three sites, unless an operator has given one a site.
pub(super) async fn place_nodes(client: &Client) -> Result<(), ClientError> {
    let nodes: Vec<Member> = list(client, "cluster/members", None).await?;
    if nodes.iter().any(|node| node.site.is_some()) {
        return Ok(());
    }
    for (node, place) in nodes.iter().zip(SITES.into_iter().cycle()) {
        let request = EditMember { site: Some(Some(site(client, place).await?)), name: None };
        client.patch(&format!("cluster/members/{}", node.id), &request, Change::default()).await?;
    }
    Ok(())
}

/// The site with this name, which is created if it is missing.
async fn site(client: &Client, (name, expected_latency_ms): (&str, u32)) -> Result<u64, ClientError> {
    let sites: Vec<Site> = list(client, "sites", Some(format!("name={name}"))).await?;
    if let Some(site) = sites.first() {
        return Ok(site.id);
    }
    let request = CreateSite { name: name.into(), expected_latency_ms };
    Ok(client.post("sites", &request, Change::default()).await?.json::<Site>()?.id)
}

/// All objects of a kind, including removed ones.
pub(super) async fn present_and_former<T: DeserializeOwned>(client: &Client, path: &str) -> Result<Vec<T>, ClientError> {
    let mut all = list(client, path, None).await?;
    all.extend(list::<T>(client, path, Some("present=false".to_owned())).await?);
    Ok(all)
}

/// The first page of objects of a kind, which is enough for a demo.
async fn list<T: DeserializeOwned>(client: &Client, path: &str, filter: Option<String>) -> Result<Vec<T>, ClientError> {
    let query = ListQuery { limit: Some(PAGE_ITEMS_MAX), filter, ..ListQuery::default() };
    Ok(client.page(path, &query).await?.items)
}

fn has_guid(server: &servers::Server, guid: ServerGuid) -> bool {
    server.guid == guid.to_string()
}

/// Whether the machine was replaced by another one as this server.
fn had_guid(server: &servers::Server, guid: ServerGuid) -> bool {
    server.former_guids.contains(&guid.to_string())
}

/// Whether the machine was this server but is not a member of the fleet any more.
pub(super) fn is_removed(server: &servers::Server, guid: ServerGuid) -> bool {
    had_guid(server, guid) || has_guid(server, guid) && server.condition == ServerCondition::Excluded
}

fn id_of(known: &[servers::Server], guid: ServerGuid) -> Option<u64> {
    known.iter().find(|known| has_guid(known, guid)).map(|known| known.id)
}

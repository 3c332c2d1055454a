//! The destination, the storage server and the store point.

use std::{
    fs::{self, Permissions},
    io,
    os::unix::fs::{MetadataExt, PermissionsExt, chown},
    path::{self, Path, PathBuf},
    time::Duration,
};

use bursar_agent::Advertised;
use bursar_domain::text::escape_control_in_lines;
use bursar_net::Address;
use bursar_wire::{
    client::{Change, Client},
    cluster::{InviteServer, IssuedInvitation},
    destinations::{CreateDestination, Destination},
    query::{ListQuery, ReadQuery},
    repositories::{ResticSettings, SetResticSettings},
    servers::{Server, ServerCondition, ServerDetails},
    store_points::{CreateStorePoint, CreatedStorePoint, StorePoint, StorePointCondition},
};
use serde::de::DeserializeOwned;
use tokio::time::Instant;

use super::{Machine, SetupError, TIMEOUT, questions};
use crate::{
    arguments::Listening,
    joining::{admit, membership},
    service::{Ports, host_name},
    storage_server,
};

/// The token is used at once.
const TOKEN_SECONDS: u64 = 600;

/// Returns the server when it is online.
pub(super) async fn ensure_server(
    machine: &mut Machine<'_>,
    client: &Client,
    destination: &str,
    host: &str,
    ports: Ports,
) -> Result<Server, SetupError> {
    let at = |port| Address::new(host, port).expect("the host was parsed");
    let directory = machine.server.directory.clone();
    if membership(machine.world, &directory)?.is_none() {
        let destination = ensure_destination(client, destination, &at(ports.transfer)).await?;
        let request = InviteServer { destination, name: None, expires_in_seconds: Some(TOKEN_SECONDS) };
        let issued: IssuedInvitation = client.post("server-invitations", &request, Change::default()).await?.json()?;
        let invitation = issued.join_token.expose().parse().map_err(|error| SetupError::Api(format!("{error}")))?;
        let primary = at(ports.server_control);
        let everywhere = |port| Some(Address::on_all_interfaces(port, [&primary]));
        let listening = Listening {
            listen_peer: everywhere(ports.server_peer),
            listen_transfer: everywhere(ports.transfer),
            listen_control: None,
            listen_devices: None,
        };
        let settings = storage_server::settings(&host_name(), Advertised { primary, secondary: None, devices: None }, &listening);
        admit(machine.world, &directory, settings, &invitation, TIMEOUT).await?;
    }
    let member = membership(machine.world, &directory)?.expect("the server has joined");
    let cluster = crate::authority::DataDirectory::read_identity(&*machine.world.files, &machine.node.directory)?.cluster;
    if member.cluster != cluster {
        return Err(SetupError::ServerOfAnotherFleet(directory));
    }
    machine.server.start(machine.world)?;
    let started = Instant::now();
    let path = format!("servers/{}", member.server.0);
    // The ledger calls it online for some time after its process has ended, so only a new heartbeat shows that it runs.
    let is_online = async || {
        let waited = started.elapsed();
        let ServerDetails { server, observed, .. } = read(client, &path).await?;
        Ok(server.condition == ServerCondition::Online
            && observed.is_some_and(|it| Duration::from_millis(it.heard_ms_ago) < waited))
    };
    machine.wait_until("the storage server is not online", is_online).await?;
    let server = read::<ServerDetails>(client, &path).await?.server;
    eprintln!("the storage server “{}” is online", server.name);
    Ok(server)
}

pub(super) async fn destination_name(client: &Client, server: &Server) -> Result<String, SetupError> {
    Ok(read::<Destination>(client, &format!("destinations/{}", server.destination)).await?.name)
}

/// Returns its ID. `address` is for the URLs of devices.
async fn ensure_destination(client: &Client, name: &str, address: &Address) -> Result<u64, SetupError> {
    let destination: Destination = match matching(client, "destinations", format!("name={name}")).await?.pop() {
        Some(existing) => existing,
        None => {
            let request = CreateDestination { name: name.into(), ..CreateDestination::default() };
            client.post("destinations", &request, Change::default()).await?.json()?
        }
    };
    let path = format!("destinations/{}/restic", destination.id);
    if let ResticSettings { address: None, ca_certificate, trash_seconds, etag } = read(client, &path).await? {
        let request = SetResticSettings { address: Some(address.to_string()), ca_certificate, trash_seconds };
        client.put(&path, &request, Change { if_match: Some(etag), ..Change::default() }).await?;
    }
    eprintln!("the destination “{}” is ready", destination.name);
    Ok(destination.id)
}

/// Creates a store point at `path` unless the server has one there. Without a path, any store point of the server suffices.
pub(super) async fn ensure_store_point(
    machine: &mut Machine<'_>,
    client: &Client,
    server: &Server,
    path: Option<PathBuf>,
) -> Result<(), SetupError> {
    let existing: Vec<StorePoint> = matching(client, "store-points", format!("server={}", server.id)).await?;
    let id = match (path, existing.first()) {
        (None, Some(first)) => first.id,
        (Some(path), _) => find_or_create(machine, client, server, &existing, &path).await?,
        (None, None) => find_or_create(machine, client, server, &existing, &questions::store_point()?).await?,
    };
    let api_path = format!("store-points/{id}");
    let is_online = async || {
        let StorePoint { condition, path, .. } = read(client, &api_path).await?;
        match condition {
            StorePointCondition::Online => Ok(true),
            StorePointCondition::Failed { detail, .. } | StorePointCondition::Offline { detail, .. } => {
                Err(SetupError::StorePoint { path, detail })
            }
            _ => Ok(false),
        }
    };
    machine.wait_until("the store point is not online", is_online).await?;
    let StorePoint { name, path, .. } = read(client, &api_path).await?;
    eprintln!("the store point “{name}” at {} is online", escape_control_in_lines(&path));
    Ok(())
}

async fn find_or_create(
    machine: &Machine<'_>,
    client: &Client,
    server: &Server,
    existing: &[StorePoint],
    path: &Path,
) -> Result<u64, SetupError> {
    let absolute = fs::canonicalize(path).or_else(|_| path::absolute(path)).map_err(SetupError::io("find", path))?;
    if let Some(found) = existing.iter().find(|store_point| absolute == Path::new(&store_point.path)) {
        return Ok(found.id);
    }
    let directory = prepare_directory(&absolute, &machine.server.directory).map_err(SetupError::io("prepare", path))?;
    let mut names = (1..).map(|number| format!("Disk {number}"));
    let name = names.find(|name| !existing.iter().any(|it| it.name.eq_ignore_ascii_case(name))).expect("the names do not end");
    let request = CreateStorePoint { name, path: directory.display().to_string(), ..CreateStorePoint::default() };
    let answer = client.post(&format!("servers/{}/store-points", server.id), &request, Change::default()).await?;
    let CreatedStorePoint { store_point, warnings } = answer.json()?;
    for warning in warnings {
        eprintln!("warning: {}", escape_control_in_lines(&warning.detail));
    }
    Ok(store_point.id)
}

/// Creates the directory if it is missing, and returns its canonical path. If it is empty, it is given to the user of the server.
/// A directory with other files keeps its owner, because others may depend on that.
fn prepare_directory(path: &Path, data_directory: &Path) -> io::Result<PathBuf> {
    let missing: Vec<_> = path.ancestors().take_while(|ancestor| !ancestor.exists()).collect();
    for directory in missing.into_iter().rev() {
        fs::create_dir(directory)?;
        if directory != path {
            fs::set_permissions(directory, Permissions::from_mode(0o755))?;
        }
    }
    let server = fs::metadata(data_directory)?;
    let is_empty = fs::read_dir(path)?.all(|entry| entry.is_ok_and(|entry| entry.file_name() == "lost+found"));
    if is_empty && rustix::process::geteuid().is_root() && server.uid() != 0 && fs::metadata(path)?.uid() == 0 {
        chown(path, Some(server.uid()), Some(server.gid()))?;
    }
    fs::canonicalize(path)
}

async fn read<T: DeserializeOwned>(client: &Client, path: &str) -> Result<T, SetupError> {
    Ok(client.get(path, &ReadQuery::default()).await?.json()?)
}

async fn matching<T: DeserializeOwned>(client: &Client, path: &str, filter: String) -> Result<Vec<T>, SetupError> {
    Ok(client.page(path, &ListQuery { filter: Some(filter), ..ListQuery::default() }).await?.items)
}

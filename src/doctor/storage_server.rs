//! Checks of a storage server, running or stopped: its files, store points, ports, and its membership according to the authority.

mod authority_responses;

use std::{
    collections::{BTreeMap, BTreeSet},
    io,
    path::Path,
    sync::Arc,
    time::Duration,
};

use bursar_agent::{DataDirectory, DirectoryError, Listen, Membership, Saved, Server, Settings, StorePointLocation};
use bursar_domain::{
    AuthorityNodeId, Projection, StorePointId,
    encoding::decode,
    projection::{DirectoryStatus, SCHEMA, StorePoint},
    store_point::{Intent, OfflineReason},
};
use bursar_net::{Address, FileError, Network};
use tokio::time::timeout;

use super::report::{Finding, Report};
use crate::World;
use authority_responses::AuthorityResponses;

/// Timeout of a disk operation.
const DISK_TIMEOUT: Duration = Duration::from_secs(5);
/// Timeout of a connection attempt.
const PORT_TIMEOUT: Duration = Duration::from_secs(3);

/// The peer, transfer and control ports.
const PORTS_AT_START: usize = 3;
const PORT_REMEDY: &str = "stop it, or set another port in bursar.toml";

/// Reported if a server has files, but no identity.
const IDENTITY_MISSING: &str = "identity.toml is missing, but other files of a storage server exist. If `bursar \
                                storage-server init` was interrupted, run it again; otherwise restore the file from a backup";

/// Checks the server without changing anything.
pub async fn examine(world: &World, root: &Path, report: &mut Report) {
    let directory = match DataDirectory::open(Arc::clone(&world.files), root) {
        Ok(directory) => directory,
        Err(DirectoryError::NotInitialised(_)) => return report.add(Finding::failed("identity", IDENTITY_MISSING)),
        Err(error) => return report.add(Finding::failed("data directory", error.to_string())),
    };
    // Held until the end, so that the server cannot be started during the check.
    let lock = directory.lock_unchanged();
    let is_running = match &lock {
        Ok(_held) => false,
        Err(DirectoryError::File(FileError::Locked { .. })) => true,
        Err(error) => return report.add(Finding::failed("data directory", error.to_string())),
    };
    if !is_running {
        report.set_stopped("storage server");
    }
    let usage = if is_running { "in use by the running server" } else { "no server is running" };
    report.add(Finding::passed("data directory", format!("accessible only by its owner, {usage}")));
    report.add_root_owned(world, root);
    let settings = directory.settings();
    report.add(Finding::from_result("settings", settings.as_ref().map(describe_settings)));
    let server = directory.server();
    report.add(Finding::from_result("identity", server.as_ref().map(describe_server)));
    match server {
        Ok(server) => examine_files(world, &directory, &server, is_running, report).await,
        Err(_) => {
            report.add(Finding::failed("other files", "not checked, because that needs the identity. Repair the identity first"))
        }
    }
    if let Ok(settings) = settings {
        examine_ports(world, &settings.listen, is_running, report).await;
    }
}

fn describe_settings(settings: &Settings) -> String {
    format!("“{}”, advertised at {}", settings.name, settings.advertised.primary)
}

/// Describes the server. Reading it has verified its key, certificate and license proof against each other.
fn describe_server(server: &Server) -> String {
    format!("storage server {}; key, certificate and license proof match", server.identity.guid)
}

async fn examine_files(world: &World, directory: &DataDirectory, server: &Server, is_running: bool, report: &mut Report) {
    let membership = directory.membership(server);
    let is_unjoined = matches!(membership, Ok(None));
    report.add(Finding::from_result("membership", membership.as_ref().map(|found| describe_membership(found.as_ref()))));
    if is_unjoined {
        let valid = directory.valid_connection_string();
        report.add(Finding::from_result(
            "connection string",
            valid.map(|valid| match valid {
                Some(valid) => format!("valid until {}", valid.expires_at),
                None => "no valid one; `bursar storage-server connection-string` issues one".to_owned(),
            }),
        ));
    }
    let saved = directory.projection_file(server).load().map_err(|error| error.to_string());
    let decoded = saved.and_then(decode_projection);
    report.add(Finding::from_result("fleet as it knows it", decoded.as_ref().map(|found| describe_projection(found.as_ref()))));
    let created = directory.created_store_point_ids(server);
    report.add(Finding::from_result("directories made", created.as_ref().map(describe_created)));
    let Ok(Some(membership)) = membership else { return };
    let projection = decoded.ok().flatten().map(|(projection, _)| projection);
    if let Some(projection) = &projection {
        report.add(super::addresses::server_finding(&server.settings, projection));
        examine_store_points(world, &membership, &projection.store_points, &created.unwrap_or_default(), report).await;
    }
    let nodes = projection.map(|projection| control_addresses(&projection)).filter(|nodes| !nodes.is_empty());
    let nodes = nodes.unwrap_or_else(|| membership.authority.clone());
    report.add(match directory.was_excluded() {
        Ok(was_excluded) => {
            let responses = AuthorityResponses::query(world, &membership, &nodes, &server.settings.authority.addresses).await;
            responses.finding(membership.server, was_excluded, is_running, directory.root())
        }
        Err(error) => Finding::failed("authority", error.to_string()),
    });
}

/// Control addresses of the authority nodes that can be parsed for dialing.
fn control_addresses(projection: &Projection) -> BTreeMap<AuthorityNodeId, Address> {
    projection.authority.iter().filter_map(|(node, listens)| Some((*node, listens.control.as_str().parse().ok()?))).collect()
}

fn describe_membership(membership: Option<&Membership>) -> String {
    match membership {
        Some(membership) => format!("{} of cluster {}", membership.server, membership.cluster),
        None => "not a member of a cluster yet, according to its local files".to_owned(),
    }
}

/// The server's copy of the fleet state, with its position. `None` for another schema, which is not an error: the server fetches
/// it again.
fn decode_projection(saved: Option<Saved>) -> Result<Option<(Projection, String)>, String> {
    let Some(Saved { position, schema, projection }) = saved else { return Ok(None) };
    if schema != u32::from(SCHEMA) {
        return Ok(None);
    }
    let projection = decode(&projection).map_err(|error| format!("cannot decode the file: {error}. Remove it"))?;
    Ok(Some((projection, position.to_string())))
}

fn describe_projection(decoded: Option<&(Projection, String)>) -> String {
    match decoded {
        Some((projection, position)) => {
            let (server, store_points) = (projection.server, projection.store_points.len());
            format!("local copy for {server}, as of event {position}; store points: {store_points}")
        }
        None => "none yet; the server fetches it from the authority".to_owned(),
    }
}

fn describe_created(created: &BTreeSet<StorePointId>) -> String {
    if created.is_empty() {
        return "none yet (made.toml)".to_owned();
    }
    let created: Vec<_> = created.iter().map(|store_point| store_point.0.to_string()).collect();
    format!("for store points {} (made.toml)", created.join(", "))
}

async fn examine_store_points(
    world: &World,
    membership: &Membership,
    store_points: &BTreeMap<StorePointId, StorePoint>,
    created: &BTreeSet<StorePointId>,
    report: &mut Report,
) {
    for (id, store_point) in store_points.iter().filter(|(_, store_point)| store_point.intent != Intent::Retired) {
        let directory = store_point.path.child(&store_point.directory);
        let description = format!("{} “{}” at {directory}", id.0, store_point.name);
        let is_created = store_point.making == DirectoryStatus::Done || created.contains(id);
        report.add(match store_point.making {
            DirectoryStatus::Failed => {
                Finding::failed("store point", format!("{description} could not be created. Remove it and create another one"))
            }
            _ if !is_created => Finding::passed("store point", format!("{description} is not created yet")),
            _ => match check_store_point(world, membership, *id, store_point).await {
                Ok(()) => Finding::passed("store point", format!("{description} exists")),
                Err(why) => {
                    Finding::failed("store point", format!("{description} {why}. Check the disk, array or volume, and mount it"))
                }
            },
        });
    }
}

/// Checks that a store point's directory exists and has its identity. Gives up on a disk that hangs.
async fn check_store_point(
    world: &World,
    membership: &Membership,
    id: StorePointId,
    store_point: &StorePoint,
) -> Result<(), String> {
    let location = StorePointLocation::of(membership, id, store_point);
    let volumes = Arc::clone(&world.volumes);
    let checking = world.detached.run(move || location.verify(&*volumes));
    match timeout(DISK_TIMEOUT, checking).await {
        Ok(Ok(Ok(()))) => Ok(()),
        Ok(Ok(Err(OfflineReason::Missing))) => Err("is missing".to_owned()),
        Ok(Ok(Err(OfflineReason::ForeignIdentity))) => {
            Err("is not the original directory: it has another identity, or none".to_owned())
        }
        Ok(Ok(Err(reason @ (OfflineReason::SymbolicLink | OfflineReason::NotADirectory)))) => {
            Err(format!("is not at its original path: {reason}"))
        }
        Ok(Ok(Err(reason @ (OfflineReason::ReadOnly | OfflineReason::IoFailing)))) => {
            Err(format!("cannot be checked ({reason})"))
        }
        Ok(Err(error)) => Err(format!("could not be checked ({error})")),
        Err(_elapsed) => Err("does not respond".to_owned()),
    }
}

async fn examine_ports(world: &World, listen: &Listen, is_running: bool, report: &mut Report) {
    let ports = [("peer port", &listen.peer), ("transfer port", &listen.transfer), ("control port", &listen.control)];
    let ports: Vec<_> = ports.into_iter().chain(listen.devices.iter().map(|address| ("device port", address))).collect();
    let mut findings = Vec::new();
    for &(check, address) in &ports {
        findings.push(if is_running {
            check_port_in_use(&*world.network, check, address).await
        } else {
            check_port_free(&*world.network, check, address).await
        });
    }
    // A starting server opens its ports in this order, and waits at one that another program uses. The device port is left out,
    // because it is also silent if it was added after the start.
    let first_silent = findings.iter().take(PORTS_AT_START).position(|finding| !finding.has_passed());
    if let Some(suspect) = first_silent.filter(|_| is_running).and_then(|index| index.checked_sub(1)) {
        let (check, address) = ports[suspect];
        let detail = format!("{address} may be in use by another program, for which the server waits: {PORT_REMEDY}");
        findings[suspect] = Finding::failed(check, detail);
    }
    findings.into_iter().for_each(|finding| report.add(finding));
}

/// Checks a port of a running server. It only connects, because binding could take the port from a server that is starting.
async fn check_port_in_use(network: &dyn Network, check: &'static str, address: &Address) -> Finding {
    match timeout(PORT_TIMEOUT, network.connect(&local_address(address))).await {
        Ok(Ok(_connection)) => Finding::passed(check, format!("{address} is in use by the running server, as expected")),
        Ok(Err(error)) if error.kind() == io::ErrorKind::ConnectionRefused => {
            let remedy = "if it was just started, check again in a moment; otherwise read its log";
            Finding::failed(check, format!("the server is running, but nothing listens on {address}: {remedy}"))
        }
        Ok(Err(error)) => {
            Finding::failed(check, format!("the server is running, but {address} is unreachable ({error}): read its log"))
        }
        Err(_elapsed) => {
            let timeout_s = PORT_TIMEOUT.as_secs();
            Finding::failed(
                check,
                format!("the server is running, but {address} does not answer within {timeout_s} s: read its log"),
            )
        }
    }
}

/// The address at which this machine reaches its own listener.
fn local_address(address: &Address) -> Address {
    // A listener on all interfaces accepts IPv4, while a machine may lack IPv6.
    let host = if address.is_unspecified() { "127.0.0.1" } else { address.host() };
    Address::new(host, address.port()).expect("the host of an address, or loopback")
}

/// Checks that a port of a stopped server is free, by binding it briefly. The server cannot start meanwhile, because its
/// directory is locked.
async fn check_port_free(network: &dyn Network, check: &'static str, address: &Address) -> Finding {
    match network.bind(address).await {
        Ok(_listener) => Finding::passed(check, format!("{address} is free")),
        Err(error) if error.kind() == io::ErrorKind::AddrInUse => {
            Finding::failed(check, format!("{address} is in use by another program: {PORT_REMEDY}"))
        }
        Err(error) => Finding::failed(check, format!("cannot listen on {address} ({error}): correct the address in bursar.toml")),
    }
}

#[cfg(test)]
mod tests {
    use std::net::TcpListener;

    use async_trait::async_trait;
    use bursar_net::{BoxedStream, Listener, TcpNetwork};

    use super::*;

    /// A network that fails the test if a port is bound.
    struct ConnectOnly;

    #[async_trait]
    impl Network for ConnectOnly {
        async fn connect(&self, address: &Address) -> io::Result<BoxedStream> {
            TcpNetwork.connect(address).await
        }

        async fn bind(&self, address: &Address) -> io::Result<Box<dyn Listener>> {
            panic!("{address} was bound")
        }
    }

    #[tokio::test]
    async fn ports_of_a_starting_server_are_not_bound() {
        let listener = TcpListener::bind("0.0.0.0:0").expect("a free port");
        let address = Address::from(listener.local_addr().expect("the listener has an address"));
        let check = async || check_port_in_use(&ConnectOnly, "peer port", &address).await;
        let in_use = check().await;
        assert!(in_use.has_passed() && in_use.detail().contains("is in use by the running server"), "{}", in_use.detail());
        drop(listener);
        let missing = check().await;
        let detail = missing.detail();
        assert!(
            !missing.has_passed() && detail.contains("nothing listens") && detail.contains("check again in a moment"),
            "{detail}"
        );
    }
}

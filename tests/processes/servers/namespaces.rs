//! Authority and storage servers in separate network namespaces with a firewall. Three open ports suffice; if one is blocked in
//! one direction, the inspection and the reachability matrix name it.

use bursar_testing::scaled;
use bursar_wire::{
    query::ReadQuery,
    servers::{Inspection, PathState, PortFound, PortRole, Reachability, ServerCondition, ServerDetails},
};

use crate::support::{
    Fleet,
    history::revision_of,
    namespaces::{Blocked, PORTS, matrix_of, server},
    network::Network,
    storage::StorageServer,
    until,
};

/// The network namespaces of the machines.
const AUTHORITY: u64 = 1;
const FIRST_SERVER: u64 = 2;
const SECOND_SERVER: u64 = 3;
const JOINING_SERVER: u64 = 4;
/// The port for archive transfer, which authority nodes do not have.
const TRANSFER: u16 = 4286;

/// Two running servers that have joined.
async fn servers(network: &Network, fleet: &Fleet) -> [StorageServer; 2] {
    let mut servers = Vec::new();
    for node in [FIRST_SERVER, SECOND_SERVER] {
        let mut server = StorageServer::start_at(network, node, fleet);
        wait_until_joinable(fleet, &server).await;
        server.join_fleet(fleet).await;
        servers.push(server);
    }
    servers.try_into().unwrap_or_else(|_| unreachable!("there are two"))
}

/// The last result of an inspection, printed if the test fails while it waits for another one.
struct LastInspection(Option<Inspection>);

impl Drop for LastInspection {
    fn drop(&mut self) {
        if std::thread::panicking() {
            eprintln!("--- result of the last inspection\n{:#?}", self.0);
        }
    }
}

/// Waits until an inspection gives the expected result. If a machine was paused during an inspection, it may report too many
/// paths as blocked.
async fn wait_for_inspection(what: &str, fleet: &Fleet, machine: &StorageServer, is_expected: impl Fn(&Inspection) -> bool) {
    let mut last = LastInspection(None);
    until(what, async || {
        let found = last.0.insert(machine.inspect(fleet).await);
        is_expected(found).then_some(())
    })
    .await;
}

/// Waits until a server can be added without obstacles.
async fn wait_until_joinable(fleet: &Fleet, machine: &StorageServer) {
    let is_joinable = |found: &Inspection| found.obstacles.is_empty() && found.stands == Some(true);
    wait_for_inspection(&format!("{} can be added", machine.name), fleet, machine, is_joinable).await;
}

/// Whether an inspection reports exactly this path as blocked. No inspection may report it as open.
fn reports_only(found: &Inspection, (from, to, port): (&str, &str, u16)) -> bool {
    let is_path = |found: &PortFound| (found.from.as_str(), found.to.as_str(), found.port) == (from, to, port);
    let is_open = found.ports.iter().any(|found| is_path(found) && found.state == PathState::Reached);
    assert!(!is_open, "port {port} of {to} is blocked for {from}");
    let blocked_ports: Vec<_> = found.ports.iter().filter(|found| found.state.is_blocked()).collect();
    let codes = found.obstacles.iter().map(|obstacle| obstacle.code.as_str());
    matches!(blocked_ports[..], [found] if is_path(found)) && codes.eq(["port_blocked"])
}

/// All paths between two machines, except those to the transfer port of the authority node, which does not exist.
fn paths_between(one: u64, other: u64) -> Vec<Blocked> {
    let both = [(one, other), (other, one)];
    let all = both.into_iter().flat_map(|(from, to)| PORTS.map(|port| Blocked { from, to, port }));
    all.filter(|path| (path.to, path.port) != (AUTHORITY, TRANSFER)).collect()
}

/// The blocked paths in a reachability matrix. `None` if some paths were not probed yet.
fn blocked_ports(matrix: &Reachability) -> Option<Vec<Blocked>> {
    // Servers get their ids in the order in which they are added.
    let node = |kind: &str, id: u64| if kind == "server" { id + 1 } else { id };
    let own = node("server", matrix.server.id);
    let mut blocked_ports = Vec::new();
    for neighbour in &matrix.neighbours {
        let object = node(&neighbour.object.kind, neighbour.object.id);
        for (paths, from, to) in [(&neighbour.outbound, own, object), (&neighbour.inbound, object, own)] {
            for (role, port) in PortRole::ALL.into_iter().zip(PORTS) {
                match paths.of_role(role).state {
                    PathState::Reached => {}
                    PathState::NoSuchPort => assert_eq!((to, port), (AUTHORITY, TRANSFER)),
                    PathState::NotTried => return None,
                    state => {
                        assert!(state.is_blocked());
                        blocked_ports.push(Blocked { from, to, port });
                    }
                }
            }
        }
    }
    Some(blocked_ports)
}

/// Waits until the reachability matrix of a server shows exactly these paths as blocked.
async fn wait_for_blocked_ports(fleet: &Fleet, server: u64, expected: &[Blocked]) {
    let client = fleet.client();
    until(&format!("the matrix of server {server} shows only {expected:?} as blocked"), async || {
        (blocked_ports(&matrix_of(&client, server).await?)? == expected).then_some(())
    })
    .await;
}

#[test]
fn three_open_ports_are_sufficient() {
    let Some(network) = Network::of(3) else { return };
    network.run(async || {
        let fleet = Fleet::behind_a_firewall(&network).await;
        let [first, second] = servers(&network, &fleet).await;
        assert!(!network.connects(FIRST_SERVER, AUTHORITY, 4285), "the API port is closed for storage servers");
        assert!(!network.connects(FIRST_SERVER, SECOND_SERVER, 22), "other ports are closed");
        until("the transfer port is open", async || network.connects(FIRST_SERVER, SECOND_SERVER, TRANSFER).then_some(())).await;
        first.create_store_point(&fleet, "Disk 1", &first.disk()).await;
        let client = fleet.client();
        until("the server has reported the current revision", async || {
            let shown = client.get(&format!("servers/{}", first.id), &ReadQuery::default()).await.ok()?;
            let details: ServerDetails = shown.json().ok()?;
            (revision_of(&details.observed?.position?) >= revision_of(&shown.revision?)).then_some(())
        })
        .await;
        for server in [first.id, second.id] {
            wait_for_blocked_ports(&fleet, server, &[]).await;
        }
        assert_eq!(server(&client, first.id).await.map(|server| server.condition), Some(ServerCondition::Online));
    });
}

#[test]
#[ignore = "slow: runs in make test-full"]
fn reachability_matrix_names_the_blocked_port_and_direction() {
    let Some(network) = Network::of(3) else { return };
    network.run(async || {
        let fleet = Fleet::behind_a_firewall(&network).await;
        let [first, _second] = servers(&network, &fleet).await;
        wait_for_blocked_ports(&fleet, first.id, &[]).await;
        // Without its control connection a server cannot report other blocked paths, so test that port first.
        let control_path = Blocked { from: FIRST_SERVER, to: AUTHORITY, port: 4288 };
        let others = paths_between(FIRST_SERVER, AUTHORITY)
            .into_iter()
            .chain(paths_between(FIRST_SERVER, SECOND_SERVER))
            .filter(|path| *path != control_path);
        for path in [control_path].into_iter().chain(others) {
            network.block(path);
            wait_for_blocked_ports(&fleet, first.id, &[path]).await;
            network.unblock(path);
        }
        wait_for_blocked_ports(&fleet, first.id, &[]).await;
    });
}

#[test]
fn inspection_names_the_blocked_port_and_direction() {
    let Some(network) = Network::of(4) else { return };
    network.run(async || {
        let fleet = Fleet::behind_a_firewall(&network).await;
        let [first, second] = servers(&network, &fleet).await;
        let joining_server = StorageServer::start_at(&network, JOINING_SERVER, &fleet);
        wait_until_joinable(&fleet, &joining_server).await;
        let names = |node: u64| match node {
            AUTHORITY => "authority node 1",
            FIRST_SERVER => &*first.name,
            SECOND_SERVER => &*second.name,
            _ => &*joining_server.name,
        };
        let paths = [AUTHORITY, FIRST_SERVER].into_iter().flat_map(|node| paths_between(JOINING_SERVER, node));
        for path in paths.take(scaled(1, usize::MAX)) {
            network.block(path);
            let blocked_path = (names(path.from), names(path.to), path.port);
            // The authority cannot get probe results from a server that it cannot reach.
            let is_probed = path != Blocked { from: AUTHORITY, to: JOINING_SERVER, port: 4288 };
            let is_expected = |found: &Inspection| {
                let mut by_machine = found.ports.iter().filter(|port| port.from == joining_server.name);
                reports_only(found, blocked_path) && by_machine.all(|port| (port.state != PathState::NotTried) == is_probed)
            };
            wait_for_inspection(&format!("an inspection names only {path:?}"), &fleet, &joining_server, is_expected).await;
            network.unblock(path);
        }
        wait_until_joinable(&fleet, &joining_server).await;
    });
}

//! Expands a seed to a plan.
//!
//! Each seed draws its own fleet, which kinds of faults occur at all, and how often. A run with few kinds of faults explores them
//! more deeply than a run with all of them (swarm testing; Groce and others 2012).

mod archives;
mod notifications;
mod upgrades;

use std::collections::BTreeSet;
use std::ops::{Range, RangeInclusive};

use bursar_domain::plan::failure_detection;

use super::{
    ADMINISTRATOR, Action, CLIENT_HOST, Fault, FaultKind, FleetOverrides, HostPlan, Knobs, Loss, Operation, Plan, ProcessPlan,
    Role, Topology, VERSION,
};
use crate::faults::call_faults::CallFaultEffect;
use crate::faults::points::{Crash, divided_by_upgrades};
use crate::machine::disk::DiskOperation;
use crate::machine::network::Distances;
use crate::runtime::random::{CERTAIN, RandomStream, RandomStreams};

const DURATION_MS: u64 = 60_000;
/// The default heartbeat interval of an authority node.
const HEARTBEAT_MS: u64 = 100;
/// Faults start after the fleet had time to settle, and none starts in the calm period before the end.
const FAULTS_FROM_MS: u64 = 5_000;
const FAULTS_UNTIL_MS: u64 = 45_000;
/// The maximum number of storage servers that a seed draws.
const STORAGE_SERVERS_DRAWN: u64 = 30;
const SERVERS_PER_HOST: usize = 10;
const DISK_BYTES: u64 = 64 << 30;
/// One in this many seeds uses TLS.
const TLS_EVERY: u64 = 10;
/// The number of commands that services and users send with limited permissions.
const LIMITED_COMMANDS: u64 = 3;
/// The maximum time between a change of permissions and such a command, in milliseconds.
const APART_MS: u64 = 250;
/// One in this many seeds upgrades the fleet, beginning with this one. Some of them use TLS.
const UPGRADE_EVERY: u64 = 4;
const FIRST_UPGRADE: u64 = 2;

pub fn expand(seed: u64, overrides: FleetOverrides) -> Plan {
    let topology = topology(&mut RandomStreams::of_seed(seed).stream("plan/topology"), overrides, SERVERS_PER_HOST);
    expand_on(seed, topology, overrides.tls)
}

fn expand_on(seed: u64, topology: Topology, tls: Option<bool>) -> Plan {
    let random = RandomStreams::of_seed(seed);
    let knobs = knobs(&mut random.stream("plan/knobs"), &topology.distances, tls.unwrap_or(seed.is_multiple_of(TLS_EVERY)));
    let mut faults = faults(&random, &topology);
    faults.extend(kills_at_writes(&mut random.stream("plan/faults/kill-at-write"), &topology));
    let upgrades = if seed % UPGRADE_EVERY == FIRST_UPGRADE {
        upgrades::operations(&mut random.stream("plan/upgrades"), &topology, knobs.clients)
    } else {
        Vec::new()
    };
    faults.extend(upgrades::faults(&mut random.stream("plan/faults/upgrades"), &topology, &upgrades));
    faults.sort_by(|one, other| (one.at_ms, &one.kind).cmp(&(other.at_ms, &other.kind)));
    let mut operations = operations(&mut random.stream("plan/operations"), knobs.clients);
    let if_match = additional_changes(&operations, &mut random.stream("plan/if-match"), Action::ChangeIfMatch);
    let reused_keys = additional_changes(&operations, &mut random.stream("plan/reused-keys"), Action::ReuseKey);
    operations.extend(if_match.into_iter().chain(reused_keys));
    operations.extend(storage_operations(&mut random.stream("plan/orders"), &topology, knobs.clients));
    operations.extend(unknown_alerts(&mut random.stream("plan/unknown-alerts"), &topology, knobs.clients));
    operations.extend(server_names(&mut random.stream("plan/server-names"), &topology, knobs.clients));
    operations.extend(removals(&mut random.stream("plan/removals"), &topology, knobs.clients));
    operations.extend(permissions(&mut random.stream("plan/permissions"), knobs.clients));
    let users = users(&mut random.stream("plan/users"), knobs.clients);
    operations.extend(sessions(&mut random.stream("plan/sessions"), &users, knobs.clients));
    operations.extend(users);
    operations.extend(upgrades);
    operations.sort_by_key(|operation| (operation.at_ms, operation.client));
    let left_broken = left_broken(&mut random.stream("plan/left-broken"), &topology);
    Plan {
        version: VERSION,
        seed,
        duration_ms: DURATION_MS,
        topology,
        knobs,
        faults,
        operations,
        time_steps: Vec::new(),
        left_broken,
        emergencies: Vec::new(),
        injected_bug: None,
    }
}

fn topology(rng: &mut RandomStream, overrides: FleetOverrides, servers_per_host: usize) -> Topology {
    let sites = rng.within(1..=3) as usize;
    // The distance of each site to each site before it. Distances are symmetric.
    let distances_before: Vec<Vec<u64>> = (0..sites).map(|site| (0..site).map(|_| rng.within(2..=80)).collect()).collect();
    let latency_ms = |one: usize, other: usize| if one == other { 1 } else { distances_before[one.max(other)][one.min(other)] };
    let distances = Distances {
        latency_ms: (0..sites).map(|one| (0..sites).map(|other| latency_ms(one, other)).collect()).collect(),
        jitter_ms: *rng.one_of(&[0, 1, 5, 20]),
        buffer_bytes: *rng.one_of(&[4 << 10, 64 << 10, 256 << 10]),
    };
    let (authorities, servers) = (*rng.one_of(&[1, 2, 3, 3, 3, 4, 5]), rng.within(0..=STORAGE_SERVERS_DRAWN));
    let authorities = overrides.authority_nodes.unwrap_or(authorities);
    let servers = overrides.storage_servers.unwrap_or(servers);
    let mut hosts: Vec<HostPlan> = (1..=authorities)
        .map(|number| {
            let process = ProcessPlan { name: format!("authority-{number}"), role: Role::Authority };
            host(rng, format!("a{number}"), sites, vec![process])
        })
        .collect();
    let numbers: Vec<u64> = (1..=servers).collect();
    for (index, chunk) in numbers.chunks(servers_per_host).enumerate() {
        let process = |number| ProcessPlan { name: format!("storage-{number}"), role: Role::StorageServer };
        hosts.push(host(rng, format!("s{}", index + 1), sites, chunk.iter().map(process).collect()));
    }
    Topology { distances, hosts }
}

fn host(rng: &mut RandomStream, name: String, sites: usize, processes: Vec<ProcessPlan>) -> HostPlan {
    let is_wrong = rng.happens(CERTAIN / 3);
    let signed = |drawn: u64, middle: i64| i64::try_from(drawn).expect("small") - middle;
    let (offset_ms, drift_ppm) = (signed(rng.within(0..=20_000), 10_000), signed(rng.within(0..=1_000), 500));
    let mut disks = Vec::new();
    for process in processes.iter().filter(|process| process.role == Role::StorageServer) {
        for number in 1..=rng.within(1..=3) {
            disks.push(format!("/srv/{}/disk-{number}", process.name));
        }
    }
    HostPlan {
        name,
        site: rng.index(sites),
        clock_offset_ms: if is_wrong { offset_ms } else { 0 },
        clock_drift_ppm: if is_wrong { i32::try_from(drift_ppm).expect("small") } else { 0 },
        disks,
        processes,
    }
}

fn knobs(rng: &mut RandomStream, distances: &Distances, tls: bool) -> Knobs {
    let job_ms = *rng.one_of(&[0, 1, 2, 10]);
    let farthest = distances.latency_ms.iter().flatten().max().expect("there is a site");
    // openraft gives up on a heartbeat after three quarters of the heartbeat interval.
    let round_trip_ms = 2 * (farthest + distances.jitter_ms) + 2 * job_ms;
    Knobs {
        job_ms,
        heartbeat_ms: (2 * round_trip_ms).max(HEARTBEAT_MS),
        checkpoint_every: *rng.one_of(&[10, 50, 10_000]),
        log_kept: *rng.one_of(&[0, 20, 10_000]),
        disk_bytes: DISK_BYTES,
        restart_after_ms: rng.within(100..=2_000),
        clients: u32::try_from(rng.within(1..=8)).expect("few"),
        detection_window_ms: *rng.one_of(&[8_000, failure_detection::WINDOW_MS]),
        followers: u32::try_from(rng.within(0..=2)).expect("few"),
        tls,
        first_release: 0,
    }
}

/// Draws a fault of one kind, or `None` if this fleet cannot have it.
type DrawFault = fn(&mut RandomStream, &Topology) -> Option<FaultKind>;

/// All kinds of faults, each with its maximum duration in milliseconds.
const KINDS: [(&str, u64, DrawFault); 30] = [
    ("power-loss", 10_000, |rng, fleet| Some(FaultKind::PowerLoss { host: any_host(rng, fleet) })),
    ("power-loss-everywhere", 5_000, |_, _| Some(FaultKind::PowerLossEverywhere)),
    ("power-loss-at-sync", 10_000, |rng, fleet| {
        Some(FaultKind::PowerLossAtSync { host: any_host(rng, fleet), nth: rng.within(1..=20) })
    }),
    ("crash-at-point", 10_000, |rng, fleet| {
        // At a point that its processes reach; all processes of a machine have one role.
        let HostPlan { name, processes, .. } = rng.one_of(&fleet.hosts);
        let (points, _in_upgrades) = divided_by_upgrades(processes[0].role);
        let (host, point) = (name.clone(), (*rng.one_of(points)).to_owned());
        let crash = *rng.one_of(&[Crash::Exit, Crash::PowerLoss]);
        Some(FaultKind::CrashAtPoint { host, point, nth: *rng.one_of(&[1, 1, 2, 5, 20]), crash })
    }),
    ("kill", 10_000, |rng, fleet| Some(FaultKind::Kill { process: any_process(rng, fleet) })),
    ("lost-copy", 10_000, |rng, fleet| {
        // With fewer nodes, no other copy would be left.
        let nodes = Some(processes_of(fleet, Role::Authority)).filter(|nodes| nodes.len() >= 3)?;
        let loss = match rng.below(4) {
            0 => Loss::Everything,
            1 => Loss::Stores,
            2 => Loss::AllButKeys,
            _ => Loss::Bit { place: rng.next_u64() >> 32, bit: rng.next_u64() >> 32 },
        };
        Some(FaultKind::NodeDataLoss { process: (*rng.one_of(&nodes)).clone(), loss })
    }),
    ("retired-node", 10_000, |rng, fleet| {
        // The only node cannot leave.
        let nodes = Some(processes_of(fleet, Role::Authority)).filter(|nodes| nodes.len() >= 2)?;
        Some(FaultKind::RetiredNode { process: (*rng.one_of(&nodes)).clone() })
    }),
    ("lost-server", 10_000, |rng, fleet| {
        let servers = processes_of(fleet, Role::StorageServer);
        (!servers.is_empty()).then(|| FaultKind::LostServer { process: (*rng.one_of(&servers)).clone() })
    }),
    ("late-node", 0, |rng, fleet| {
        let nodes = processes_of(fleet, Role::Authority);
        let late = nodes.get(3..).filter(|late| !late.is_empty())?;
        Some(FaultKind::LateNode { process: (*rng.one_of(late)).clone() })
    }),
    ("pause", 10_000, |rng, fleet| Some(FaultKind::Pause { process: any_process(rng, fleet) })),
    ("partition", 15_000, |rng, fleet| {
        let hosts: BTreeSet<String> =
            fleet.hosts.iter().filter(|_| rng.happens(CERTAIN / 2)).map(|host| host.name.clone()).collect();
        (1..fleet.hosts.len()).contains(&hosts.len()).then_some(FaultKind::Partition { hosts })
    }),
    ("isolation", 15_000, |rng, fleet| {
        (fleet.hosts.len() > 1).then(|| FaultKind::Partition { hosts: BTreeSet::from([any_host(rng, fleet)]) })
    }),
    ("one-way", 15_000, |rng, fleet| two_hosts(rng, fleet).map(|(from, to)| FaultKind::OneWay { from, to })),
    ("isolate-leader", 15_000, |_, fleet| (fleet.hosts.len() > 1).then_some(FaultKind::IsolateLeader)),
    ("leader-reaches-one", 15_000, |rng, fleet| {
        let is_node = |host: &&HostPlan| host.processes.iter().any(|process| process.role == Role::Authority);
        let mut nodes: Vec<&HostPlan> = fleet.hosts.iter().filter(is_node).collect();
        rng.shuffle(&mut nodes);
        let [reached, away, _, ..] = &nodes[..] else { return None };
        Some(FaultKind::PartiallyIsolateLeader { reached: reached.name.clone(), away: away.name.clone() })
    }),
    ("reset", 0, |rng, fleet| two_hosts(rng, fleet).map(|(one, other)| FaultKind::Reset { one, other })),
    ("slow-link", 20_000, |rng, fleet| {
        let (one, other) = two_hosts(rng, fleet)?;
        let bytes_per_second = *rng.one_of(&[2_000, 50_000, 10_000_000]);
        Some(FaultKind::SlowLink { one, other, added_ms: rng.within(10..=2_000), bytes_per_second })
    }),
    // Clients that are cut off try other nodes with the same idempotency key. If only the response got lost, the request was
    // already carried out.
    ("desk-cut", 15_000, |rng, fleet| {
        let (client_host, host) = (CLIENT_HOST.to_owned(), any_node_host(rng, fleet));
        Some(match rng.below(4) {
            0 => FaultKind::Partition { hosts: BTreeSet::from([client_host]) },
            1 => FaultKind::OneWay { from: client_host, to: host },
            _ => FaultKind::OneWay { from: host, to: client_host },
        })
    }),
    ("desk-reset", 0, |rng, fleet| Some(FaultKind::Reset { one: CLIENT_HOST.to_owned(), other: any_node_host(rng, fleet) })),
    ("desk-slow", 20_000, |rng, fleet| {
        let (one, other) = (CLIENT_HOST.to_owned(), any_node_host(rng, fleet));
        let bytes_per_second = *rng.one_of(&[2_000, 50_000, 10_000_000]);
        Some(FaultKind::SlowLink { one, other, added_ms: rng.within(10..=2_000), bytes_per_second })
    }),
    ("troubled-calls", 15_000, |rng, fleet| {
        let effect = match rng.below(4) {
            0 => CallFaultEffect::Lost,
            1 => CallFaultEffect::Unanswered,
            2 => CallFaultEffect::Repeated { within_ms: rng.within(0..=2_000) },
            _ => CallFaultEffect::Late { within_ms: rng.within(10..=2_000) },
        };
        Some(FaultKind::FaultyCalls { host: any_host(rng, fleet), effect, per_mille: *rng.one_of(&[20, 100, 300]) })
    }),
    ("clock-jump", 0, |rng, fleet| {
        let by_ms = i64::try_from(rng.within(0..=240_000)).expect("small") - 120_000;
        Some(FaultKind::ClockJump { host: any_host(rng, fleet), by_ms })
    }),
    ("clock-drift", 20_000, |rng, fleet| {
        let ppm = i32::try_from(rng.within(0..=100_000)).expect("small") - 50_000;
        Some(FaultKind::ClockDrift { host: any_host(rng, fleet), ppm })
    }),
    ("slow-disk", 15_000, |rng, fleet| {
        Some(FaultKind::SlowDisk { host: any_host(rng, fleet), within_ms: rng.within(20..=2_000) })
    }),
    ("hanging-disks", 15_000, |rng, fleet| any_disk(rng, fleet).map(|(host, _)| FaultKind::HangingDisks { host })),
    ("full-disk", 15_000, |rng, fleet| {
        let (host, path) = any_disk_or_root(rng, fleet);
        Some(FaultKind::FullDisk { host, path })
    }),
    ("read-only-disk", 15_000, |rng, fleet| any_disk(rng, fleet).map(|(host, path)| FaultKind::ReadOnlyDisk { host, path })),
    ("failing-disk", 5_000, |rng, fleet| {
        let (host, path) = any_disk_or_root(rng, fleet);
        let operation = *rng.one_of(&[DiskOperation::Read, DiskOperation::Write, DiskOperation::Sync]);
        Some(FaultKind::FailingDisk { host, path, operation })
    }),
    ("pulled-disk", 15_000, |rng, fleet| any_disk(rng, fleet).map(|(host, path)| FaultKind::PulledDisk { host, path })),
    ("swapped-disks", 15_000, |rng, fleet| {
        let (host, one) = any_disk(rng, fleet)?;
        let disks = &fleet.hosts.iter().find(|found| found.name == host).expect("it exists").disks;
        let others: Vec<&String> = disks.iter().filter(|path| **path != one).collect();
        if others.is_empty() {
            return None;
        }
        let other = (*rng.one_of(&others)).clone();
        Some(FaultKind::SwappedDisks { host, one, other })
    }),
];

/// Draws the faults. Every kind has its own random stream.
fn faults(random: &RandomStreams, fleet: &Topology) -> Vec<Fault> {
    let mut faults = Vec::new();
    for (name, for_ms_max, draw_fault) in KINDS {
        // Changing a name would change the faults of every seed.
        let mut rng = random.stream(&format!("plan/faults/{name}"));
        if !rng.happens(CERTAIN / 3) {
            continue;
        }
        let every_ms = rng.within(3_000..=40_000);
        let mut at_ms = FAULTS_FROM_MS;
        loop {
            at_ms += rng.within(1..=2 * every_ms);
            if at_ms >= FAULTS_UNTIL_MS {
                break;
            }
            let for_ms = if for_ms_max == 0 { 0 } else { rng.within(100..=for_ms_max) };
            if let Some(kind) = draw_fault(&mut rng, fleet) {
                faults.push(Fault { at_ms, for_ms, kind });
            }
        }
    }
    faults
}

/// In half of the plans, some storage servers are killed repeatedly, each time before one of the next files that they write.
fn kills_at_writes(rng: &mut RandomStream, fleet: &Topology) -> Vec<Fault> {
    let mut servers = processes_of(fleet, Role::StorageServer);
    let mut kills = Vec::new();
    if servers.is_empty() || rng.happens(CERTAIN / 2) {
        return kills;
    }
    rng.shuffle(&mut servers);
    servers.truncate(usize::try_from(rng.within(1..=4)).expect("few"));
    for process in servers {
        for at_ms in random_times(rng, FAULTS_FROM_MS..FAULTS_UNTIL_MS, 1_000..=5_000) {
            let kind = FaultKind::KillAtWrite { process: process.clone(), nth: rng.within(1..=4) };
            kills.push(Fault { at_ms, for_ms: rng.within(50..=500), kind });
        }
    }
    kills
}

/// Random moments within a span. Their average distance is drawn from `apart_ms`.
fn random_times(rng: &mut RandomStream, span_ms: Range<u64>, apart_ms: RangeInclusive<u64>) -> Vec<u64> {
    let apart_ms = rng.within(apart_ms);
    let mut at_ms = span_ms.start;
    let next = std::iter::repeat_with(|| {
        at_ms += rng.within(1..=2 * apart_ms);
        at_ms
    });
    next.take_while(|at_ms| *at_ms < span_ms.end).collect()
}

/// The faults that persist at the end, in half of the plans: a minority of the authority nodes, at least one where possible, and
/// perhaps a machine with storage servers.
fn left_broken(rng: &mut RandomStream, fleet: &Topology) -> Vec<FaultKind> {
    let mut left = Vec::new();
    if rng.happens(CERTAIN / 2) {
        return left;
    }
    let (mut nodes, servers): (Vec<&HostPlan>, Vec<&HostPlan>) =
        fleet.hosts.iter().partition(|host| host.processes.iter().any(|process| process.role == Role::Authority));
    rng.shuffle(&mut nodes);
    let minority = nodes.len().saturating_sub(1) as u64 / 2;
    let count = usize::try_from(rng.within(minority.min(1)..=minority)).expect("few");
    for host in &nodes[..count] {
        left.push(match rng.below(6) {
            0 => FaultKind::SlowDisk { host: host.name.clone(), within_ms: 2_000 },
            1 => FaultKind::FailingDisk { host: host.name.clone(), path: "/".to_owned(), operation: DiskOperation::Sync },
            _ => persistent_fault(rng, host),
        });
    }
    if !servers.is_empty() && (left.is_empty() || rng.happens(CERTAIN / 2)) {
        let host = *rng.one_of(&servers);
        left.push(persistent_fault(rng, host));
    }
    left
}

fn persistent_fault(rng: &mut RandomStream, HostPlan { name, processes, .. }: &HostPlan) -> FaultKind {
    let process = rng.one_of(processes).name.clone();
    match rng.below(4) {
        0 => FaultKind::PowerLoss { host: name.clone() },
        1 => FaultKind::Partition { hosts: BTreeSet::from([name.clone()]) },
        2 => FaultKind::Kill { process },
        _ => FaultKind::Pause { process },
    }
}

fn operations(rng: &mut RandomStream, clients: u32) -> Vec<Operation> {
    const ACTIONS: [Action; 9] = [
        Action::Create,
        Action::Create,
        Action::Change,
        Action::Change,
        Action::Remove,
        Action::Read,
        Action::Read,
        Action::Read,
        Action::ReadStale,
    ];
    let subjects = *rng.one_of(&[1, 4, 16]);
    let every_ms = rng.within(20..=1_000);
    let mut operations = Vec::new();
    for client in 0..clients {
        let mut at_ms = 0;
        loop {
            at_ms += rng.within(1..=2 * every_ms);
            if at_ms >= DURATION_MS {
                break;
            }
            let subject = u32::try_from(rng.below(subjects)).expect("few");
            operations.push(Operation { at_ms, client, action: *rng.one_of(&ACTIONS), subject });
        }
    }
    operations
}

/// Adds operations of another kind, by the same clients and on the same objects as the existing ones.
fn additional_changes(operations: &[Operation], rng: &mut RandomStream, action: Action) -> Vec<Operation> {
    if operations.is_empty() {
        return Vec::new();
    }
    let random_times = random_times(rng, 0..DURATION_MS, 200..=3_000);
    let additional = |at_ms| Operation { at_ms, action, ..*rng.one_of(operations) };
    random_times.into_iter().map(additional).collect()
}

/// The operator of storage servers acknowledges lists of alerts that contain one unknown alert.
fn unknown_alerts(rng: &mut RandomStream, fleet: &Topology, client: u32) -> Vec<Operation> {
    if processes_of(fleet, Role::StorageServer).is_empty() {
        return Vec::new();
    }
    let operation = |at_ms| Operation { at_ms, client, action: Action::AcknowledgeUnknown, subject: 0 };
    random_times(rng, 0..DURATION_MS, 1_000..=5_000).into_iter().map(operation).collect()
}

/// The operator of storage servers renames them. Every server of the fleet has to learn the new names.
fn server_names(rng: &mut RandomStream, fleet: &Topology, client: u32) -> Vec<Operation> {
    let servers = processes_of(fleet, Role::StorageServer).len() as u64;
    if servers == 0 {
        return Vec::new();
    }
    let random_times = random_times(rng, 0..DURATION_MS, 500..=5_000);
    let renamed = |at_ms| {
        let subject = u32::try_from(rng.within(1..=servers)).expect("few");
        Operation { at_ms, client, action: Action::RenameServer, subject }
    };
    random_times.into_iter().map(renamed).collect()
}

/// In half of the plans, the operator of storage servers removes up to a quarter of the store points and of the servers.
fn removals(rng: &mut RandomStream, fleet: &Topology, client: u32) -> Vec<Operation> {
    let servers = processes_of(fleet, Role::StorageServer).len() as u64;
    let store_points = fleet.hosts.iter().map(|host| host.disks.len() as u64).sum::<u64>();
    let mut removals = Vec::new();
    if servers == 0 || rng.happens(CERTAIN / 2) {
        return removals;
    }
    for (action, count) in [(Action::RemoveStorePoint, store_points), (Action::RemoveServer, servers)] {
        for _ in 0..rng.within(1..=1 + count / 4) {
            let (at_ms, subject) = (rng.below(DURATION_MS), u32::try_from(rng.within(1..=count)).expect("few"));
            removals.push(Operation { at_ms, client, action, subject });
        }
    }
    removals
}

/// The administrator changes the permissions of services. Around each change, the services send commands that need them: some
/// arrive before it, some after it, and some while the nodes have different versions of the state.
fn permissions(rng: &mut RandomStream, clients: u32) -> Vec<Operation> {
    const CHANGES: [Action; 8] = [
        Action::ExtendRole,
        Action::ExtendRole,
        Action::ReduceRole,
        Action::ReduceRole,
        Action::RemoveRole,
        Action::IssueServiceToken,
        Action::IssueServiceToken,
        Action::MoveDestination,
    ];
    /// The maximum number of services. Each belongs to the client with its number.
    const SERVICES: u32 = 3;
    let (administrator, services) = (clients + ADMINISTRATOR, clients.min(SERVICES));
    let issued = |subject| Operation { at_ms: 0, client: administrator, action: Action::IssueServiceToken, subject };
    let mut operations: Vec<Operation> = (0..services).map(issued).collect();
    for changed_ms in random_times(rng, APART_MS..DURATION_MS, 1_000..=5_000) {
        let action = *rng.one_of(&CHANGES);
        // There are two sites.
        let subject = if action == Action::MoveDestination { rng.within(1..=2) } else { rng.below(services.into()) };
        let subject = u32::try_from(subject).expect("few");
        operations.push(Operation { at_ms: changed_ms, client: administrator, action, subject });
        for client in 0..services {
            let at_ms = changed_ms - APART_MS + rng.within(0..=2 * APART_MS);
            let subject = u32::try_from(rng.below(LIMITED_COMMANDS)).expect("few");
            operations.push(Operation { at_ms, client, action: Action::UseServiceToken, subject });
        }
    }
    operations
}

/// The administrator also creates, changes and removes two users.
fn users(rng: &mut RandomStream, clients: u32) -> Vec<Operation> {
    const ACTIONS: [Action; 6] = [
        Action::CreateUser,
        Action::ChangeGrants,
        Action::ChangeGrants,
        Action::DisableUser,
        Action::RemoveUser,
        Action::ChangePassword,
    ];
    let client = clients + ADMINISTRATOR;
    let random_times = random_times(rng, 0..DURATION_MS, 1_000..=5_000);
    let changed = |at_ms| {
        let subject = u32::try_from(rng.below(2)).expect("few");
        Operation { at_ms, client, action: *rng.one_of(&ACTIONS), subject }
    };
    random_times.into_iter().map(changed).collect()
}

/// Before each change of a user, a client signs in as this user. Around the change, clients send commands with their sessions.
fn sessions(rng: &mut RandomStream, changes: &[Operation], clients: u32) -> Vec<Operation> {
    const ACTIONS: [Action; 6] = [
        Action::UseSession,
        Action::UseSession,
        Action::UseSession,
        Action::UseSession,
        Action::ChangeOwnPassword,
        Action::UseOwnToken,
    ];
    /// The maximum number of clients that sign in.
    const CLIENTS: u32 = 3;
    /// The maximum time between signing in and the change, in milliseconds.
    const BEFORE_MS: u64 = 2_000;
    let clients = clients.min(CLIENTS);
    let mut operations = Vec::new();
    for change in changes {
        let client = u32::try_from(rng.below(clients.into())).expect("few");
        let at_ms = change.at_ms.saturating_sub(rng.within(APART_MS..=BEFORE_MS));
        operations.push(Operation { at_ms, client, action: Action::SignIn, subject: change.subject });
        for client in 0..clients {
            let at_ms = change.at_ms.saturating_sub(APART_MS) + rng.within(0..=2 * APART_MS);
            let subject = u32::try_from(rng.below(LIMITED_COMMANDS)).expect("few");
            operations.push(Operation { at_ms, client, action: *rng.one_of(&ACTIONS), subject });
        }
    }
    operations
}

/// The operations of the operator of storage servers, a separate client.
fn storage_operations(rng: &mut RandomStream, fleet: &Topology, client: u32) -> Vec<Operation> {
    const ACTIONS: [Action; 6] = [
        Action::Maintain,
        Action::Activate,
        Action::CloseStorePoint,
        Action::OpenStorePoint,
        Action::AcknowledgeAlerts,
        Action::AcknowledgeAlerts,
    ];
    let servers = processes_of(fleet, Role::StorageServer).len() as u64;
    let store_points = fleet.hosts.iter().map(|host| host.disks.len() as u64).sum::<u64>();
    let mut storage_operations = Vec::new();
    if servers == 0 {
        return storage_operations;
    }
    let every_ms = rng.within(500..=5_000);
    let mut at_ms = rng.within(1..=2 * every_ms);
    while at_ms < DURATION_MS {
        let action = *rng.one_of(&ACTIONS);
        // The object may not exist.
        let subject = rng.within(match action {
            Action::AcknowledgeAlerts => 0..=4,
            Action::CloseStorePoint | Action::OpenStorePoint => 1..=store_points + 2,
            _ => 1..=servers + 2,
        });
        storage_operations.push(Operation { at_ms, client, action, subject: u32::try_from(subject).expect("few") });
        at_ms += rng.within(1..=2 * every_ms);
    }
    storage_operations
}

fn any_host(rng: &mut RandomStream, fleet: &Topology) -> String {
    rng.one_of(&fleet.hosts).name.clone()
}

/// The machine of an authority node: API clients connect to no others.
fn any_node_host(rng: &mut RandomStream, fleet: &Topology) -> String {
    let is_node = |host: &&HostPlan| host.processes.iter().any(|process| process.role == Role::Authority);
    let nodes: Vec<&HostPlan> = fleet.hosts.iter().filter(is_node).collect();
    rng.one_of(&nodes).name.clone()
}

fn two_hosts(rng: &mut RandomStream, fleet: &Topology) -> Option<(String, String)> {
    let one = any_host(rng, fleet);
    let others: Vec<&HostPlan> = fleet.hosts.iter().filter(|host| host.name != one).collect();
    (!others.is_empty()).then(|| (one, rng.one_of(&others).name.clone()))
}

fn any_process(rng: &mut RandomStream, fleet: &Topology) -> String {
    let processes: Vec<&ProcessPlan> = fleet.hosts.iter().flat_map(|host| &host.processes).collect();
    rng.one_of(&processes).name.clone()
}

fn processes_of(fleet: &Topology, role: Role) -> Vec<&String> {
    let processes = fleet.hosts.iter().flat_map(|host| &host.processes);
    processes.filter(|process| process.role == role).map(|process| &process.name).collect()
}

fn any_disk(rng: &mut RandomStream, fleet: &Topology) -> Option<(String, String)> {
    let disks: Vec<(&HostPlan, &String)> =
        fleet.hosts.iter().flat_map(|host| host.disks.iter().map(move |path| (host, path))).collect();
    let (host, path) = (!disks.is_empty()).then(|| *rng.one_of(&disks))?;
    Some((host.name.clone(), path.clone()))
}

/// A disk for archives, or a system disk.
fn any_disk_or_root(rng: &mut RandomStream, fleet: &Topology) -> (String, String) {
    let own = (any_host(rng, fleet), "/".to_owned());
    if rng.happens(CERTAIN / 2) { own } else { any_disk(rng, fleet).unwrap_or(own) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::checks::variants;
    use crate::faults::points::passed_by;

    #[test]
    fn each_seed_has_its_own_reproducible_plan() {
        assert_eq!(Plan::of_seed(7), Plan::of_seed(7));
        assert_ne!(Plan::of_seed(7), Plan { seed: 7, ..Plan::of_seed(8) });
    }

    /// The name of a kind of fault in a plan.
    fn kind_name(kind: &FaultKind) -> String {
        let value = serde_json::to_value(kind).unwrap();
        let name = value.as_str().or_else(|| value.as_object()?.keys().next().map(String::as_str));
        name.unwrap().to_owned()
    }

    #[test]
    fn crash_points_match_the_roles_on_the_machine() {
        for plan in (0..100).map(Plan::of_seed) {
            for fault in &plan.faults {
                if let FaultKind::CrashAtPoint { host, point, .. } = &fault.kind {
                    let host = plan.topology.hosts.iter().find(|found| found.name == *host).unwrap();
                    let passes = |process: &ProcessPlan| passed_by(process.role).contains(&point.as_str());
                    assert!(host.processes.iter().any(passes), "{fault:?}");
                }
            }
        }
    }

    #[test]
    fn seeds_cover_all_faults_together_but_not_alone() {
        let plans: Vec<Plan> = (0..100).map(Plan::of_seed).collect();
        let kinds_of = |plan: &Plan| -> BTreeSet<String> { plan.faults.iter().map(|fault| kind_name(&fault.kind)).collect() };
        let notifying: Vec<Plan> =
            (0..20).map(|seed| Plan::of_seed_with_notifications(seed, FleetOverrides::default())).collect();
        let all: BTreeSet<String> = plans.iter().chain(&notifying).flat_map(kinds_of).collect();
        let expected: BTreeSet<String> = variants::of::<FaultKind>().iter().map(|kind| (*kind).to_owned()).collect();
        assert_eq!(all, expected);
        let affects_clients = |kind: &FaultKind| kind.names().hosts.contains(&CLIENT_HOST);
        let client_faults = plans.iter().flat_map(|plan| &plan.faults).filter(|fault| affects_clients(&fault.kind));
        let client_faults: BTreeSet<String> = client_faults.map(|fault| kind_name(&fault.kind)).collect();
        assert_eq!(client_faults.into_iter().collect::<Vec<_>>(), ["one_way", "partition", "reset", "slow_link"]);
        assert!(plans.iter().all(|plan| kinds_of(plan).len() < all.len() - 4));
        let authorities: BTreeSet<usize> = plans.iter().map(|plan| plan.processes(Role::Authority).count()).collect();
        assert_eq!(authorities, (1..=5).collect());
        assert!(plans.iter().any(|plan| plan.processes(Role::StorageServer).count() > 20));
    }

    #[test]
    fn persistent_faults_leave_a_majority() {
        let plans: Vec<Plan> = (0..100).map(Plan::of_seed).collect();
        for plan in &plans {
            let core = plan.core();
            let nodes = plan.processes(Role::Authority).filter(|(_, process)| core.contains(process.name.as_str())).count();
            assert!(2 * nodes > plan.processes(Role::Authority).count(), "{:?}", plan.left_broken);
        }
        let all = plans.iter().flat_map(|plan| &plan.left_broken);
        let kinds: BTreeSet<String> = all.map(|kind| format!("{kind:?}").split(' ').next().expect("a word").to_owned()).collect();
        let kinds: Vec<String> = kinds.into_iter().collect();
        assert_eq!(kinds, ["FailingDisk", "Kill", "Partition", "Pause", "PowerLoss", "SlowDisk"]);
        let unaffected = plans.iter().filter(|plan| plan.left_broken.is_empty()).count();
        assert!((40..=60).contains(&unaffected), "{unaffected} of 100 plans have no persistent faults");
    }

    #[test]
    fn no_faults_at_the_beginning_and_the_end() {
        for plan in (0..100).map(Plan::of_seed) {
            for fault in &plan.faults {
                assert!(fault.at_ms >= FAULTS_FROM_MS && fault.at_ms < FAULTS_UNTIL_MS, "{fault:?}");
            }
        }
    }
}

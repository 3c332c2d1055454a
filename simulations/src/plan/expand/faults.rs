//! Draws the faults of a plan, and those that persist during the first recovery.

use std::collections::BTreeSet;

use super::topology::processes_of;
use super::{FAULTS_FROM_MS, FAULTS_UNTIL_MS, random_times};
use crate::faults::call_faults::CallFaultEffect;
use crate::faults::points::{Crash, divided_by_upgrades};
use crate::machine::disk::DiskOperation;
use crate::plan::{CLIENT_HOST, Fault, FaultKind, HostPlan, Loss, Plan, ProcessPlan, Role, Topology};
use crate::runtime::random::{CERTAIN, RandomStream, RandomStreams};

/// Draws a fault of one kind, or `None` if this fleet cannot have it.
type DrawFault = fn(&mut RandomStream, &Topology) -> Option<FaultKind>;

/// All kinds of faults, each with its maximum duration in milliseconds.
const KINDS: [(&str, u64, DrawFault); 31] = [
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
    ("refused-leader", 15_000, |rng, fleet| Some(FaultKind::RefusedLeader { host: any_node_host(rng, fleet) })),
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
pub(super) fn draw(random: &RandomStreams, fleet: &Topology) -> Vec<Fault> {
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
    faults.extend(kills_at_writes(&mut random.stream("plan/faults/kill-at-write"), fleet));
    faults.extend(early_crash_points(&mut random.stream("plan/faults/early-crash-points"), fleet));
    faults
}

/// In half of the plans with one authority node, it first pauses for longer than a detection window. With more nodes, it would not
/// be the leader afterwards. Other faults would end the pause or excuse a false alarm, so they begin later.
pub(super) fn add_long_pause(plan: &mut Plan, rng: &mut RandomStream) {
    let [process] = processes_of(&plan.topology, Role::Authority)[..] else { return };
    if rng.happens(CERTAIN / 2) {
        let for_ms = plan.knobs.detection_window_ms + rng.within(1_000..=5_000);
        plan.faults.retain(|fault| fault.at_ms > FAULTS_FROM_MS + for_ms + 2_000);
        plan.faults.push(Fault { at_ms: FAULTS_FROM_MS, for_ms, kind: FaultKind::Pause { process: process.clone() } });
    }
}

/// Many points are passed seldom, such as those of an install. In half of the plans, each machine waits for two of its points from the
/// start.
fn early_crash_points(rng: &mut RandomStream, fleet: &Topology) -> Vec<Fault> {
    let per_host = if rng.happens(CERTAIN / 2) { 2 } else { 0 };
    let crash_of = |HostPlan { name, processes, .. }: &HostPlan| {
        let point = (*rng.one_of(divided_by_upgrades(processes[0].role).0)).to_owned();
        let kind =
            FaultKind::CrashAtPoint { host: name.clone(), point, nth: 1, crash: *rng.one_of(&[Crash::Exit, Crash::PowerLoss]) };
        Fault { at_ms: FAULTS_FROM_MS + rng.below(5_000), for_ms: rng.within(100..=3_000), kind }
    };
    fleet.hosts.iter().flat_map(|host| std::iter::repeat_n(host, per_host)).map(crash_of).collect()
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

/// The faults that persist at the end, in half of the plans: a minority of the authority nodes, at least one where possible, and
/// perhaps a machine with storage servers.
pub(super) fn left_broken(rng: &mut RandomStream, fleet: &Topology) -> Vec<FaultKind> {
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

fn any_host(rng: &mut RandomStream, fleet: &Topology) -> String {
    rng.one_of(&fleet.hosts).name.clone()
}

/// The machine of an authority node: API clients connect to no others.
pub(super) fn any_node_host(rng: &mut RandomStream, fleet: &Topology) -> String {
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

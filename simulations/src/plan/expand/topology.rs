//! Draws the machines of a fleet, and their settings.

use std::collections::BTreeSet;

use bursar_domain::plan::failure_detection;

use super::emergencies;
use super::features::Selection;
use crate::machine::network::Distances;
use crate::plan::{Feature, FleetOverrides, HostPlan, Knobs, ProcessPlan, Role, Topology};
use crate::runtime::random::{CERTAIN, RandomStream, RandomStreams};

/// The default heartbeat interval of an authority node.
const HEARTBEAT_MS: u64 = 100;
/// The maximum number of storage servers that a seed draws.
const STORAGE_SERVERS_DRAWN: u64 = 30;
/// The same if they store objects. With more, few faults would affect a move.
const SERVERS_WITH_OBJECTS: u64 = 4;
/// The maximum number of further servers for mirrors.
const OFFSITE_SERVERS: u64 = 2;
/// The maximum number with TLS, whose handshakes take most of the time.
const SERVERS_WITH_TLS: u64 = 5;
/// Servers that store objects have a machine each.
const SERVERS_PER_HOST: usize = 10;
/// One in this many seeds uses TLS, and every second one with rotations of certificates.
const TLS_EVERY: u64 = 10;
const DISK_BYTES: u64 = 64 << 30;
/// The longest delay between two sites, in one direction.
const LATENCY_MS_MAX: u64 = 80;

pub(super) fn draw(random: &RandomStreams, overrides: FleetOverrides, features: &BTreeSet<Feature>, tls: bool) -> Topology {
    let rng = &mut random.stream("plan/topology");
    let sites = rng.within(1..=3) as usize;
    // The distance of each site to each site before it. Distances are symmetric.
    let distances_before: Vec<Vec<u64>> =
        (0..sites).map(|site| (0..site).map(|_| rng.within(2..=LATENCY_MS_MAX)).collect()).collect();
    let latency_ms = |one: usize, other: usize| if one == other { 1 } else { distances_before[one.max(other)][one.min(other)] };
    let distances = Distances {
        latency_ms: (0..sites).map(|one| (0..sites).map(|other| latency_ms(one, other)).collect()).collect(),
        jitter_ms: *rng.one_of(&[0, 1, 5, 20]),
        buffer_bytes: *rng.one_of(&[4 << 10, 64 << 10, 256 << 10]),
    };
    let (authorities, servers) = (*rng.one_of(&[1, 2, 3, 3, 3, 4, 5]), rng.within(0..=STORAGE_SERVERS_DRAWN));
    let authorities_min = if features.contains(&Feature::Emergencies) { emergencies::VOTERS_MIN } else { 1 };
    let (servers, servers_per_host) = if features.iter().any(|feature| feature.stores_objects()) {
        (random.stream("plan/archives/servers").within(2..=SERVERS_WITH_OBJECTS), 1)
    } else {
        (if tls { servers % (SERVERS_WITH_TLS + 1) } else { servers }, SERVERS_PER_HOST)
    };
    let authorities = overrides.authority_nodes.unwrap_or(authorities.max(authorities_min));
    let has_mirrors = features.contains(&Feature::Mirrors);
    let offsite = if has_mirrors { random.stream("plan/mirrors/servers").within(1..=OFFSITE_SERVERS) } else { 0 };
    let servers = overrides.storage_servers.unwrap_or(servers + offsite);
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
    hosts.iter_mut().rev().take(offsite.min(servers / 2) as usize).for_each(|host| host.is_offsite = true);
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
        is_offsite: false,
        disks,
        processes,
    }
}

pub(super) fn knobs(seed: u64, overrides: FleetOverrides, selection: &Selection) -> Knobs {
    let rng = &mut RandomStreams::of_seed(seed).stream("plan/knobs");
    let tls_every = if selection.features.contains(&Feature::Certificates) { 2 } else { TLS_EVERY };
    let job_ms = *rng.one_of(&[0, 1, 2, 10]);
    Knobs {
        job_ms,
        heartbeat_ms: HEARTBEAT_MS,
        checkpoint_every: *rng.one_of(&[10, 50, 10_000]),
        log_kept: *rng.one_of(&[0, 20, 10_000]),
        disk_bytes: DISK_BYTES,
        restart_after_ms: rng.within(100..=2_000),
        clients: u32::try_from(rng.within(1..=8)).expect("few"),
        detection_window_ms: *rng.one_of(&[8_000, failure_detection::WINDOW_MS]),
        followers: u32::try_from(rng.within(0..=2)).expect("few"),
        tls: overrides.tls.unwrap_or(seed.is_multiple_of(tls_every)),
        first_release: selection.first_release,
        quota_bytes: *rng.one_of(&[Knobs::usual_quota_bytes(), Knobs::usual_quota_bytes(), 128 << 10]),
        device_port: selection.first_release > 0 && rng.happens(CERTAIN / 4),
    }
}

pub(super) fn processes_of(fleet: &Topology, role: Role) -> Vec<&String> {
    let processes = fleet.hosts.iter().flat_map(|host| &host.processes);
    processes.filter(|process| process.role == role).map(|process| &process.name).collect()
}

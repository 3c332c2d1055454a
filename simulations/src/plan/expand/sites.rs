//! Authority nodes on several continents, a node that does not vote, and faults that leave a node running.

use super::faults::any_node_host;
use super::topology::processes_of;
use super::{FAULTS_FROM_MS, FAULTS_UNTIL_MS, random_times};
use crate::machine::network::Distances;
use crate::plan::{Fault, FaultKind, HostPlan, Plan, ProcessPlan, Role};
use crate::runtime::random::{CERTAIN, RandomStream};

/// The longest delay between two sites, in one direction.
const LATENCY_MS_MAX: u64 = 200;
const SITES: usize = 3;
/// With fewer voters, no other one may have a write that a damaged log has lost.
const VOTERS_MIN: usize = 3;
/// Enough for distant nodes to start, to elect a leader and to write.
const ELECTION_MS: u64 = 8_000;

/// Spreads the machines of a plan over distant sites.
pub(super) fn add_to(plan: &mut Plan, rng: &mut RandomStream) {
    let between = [rng.within(2..=LATENCY_MS_MAX), rng.within(2..=LATENCY_MS_MAX), *rng.one_of(&[100, LATENCY_MS_MAX])];
    let row = |one: usize| (0..SITES).map(|other| if one == other { 1 } else { between[one + other - 1] }).collect();
    plan.topology.distances = Distances { latency_ms: (0..SITES).map(row).collect(), ..plan.topology.distances.clone() };
    plan.topology.hosts.iter_mut().for_each(|host| host.site = rng.index(SITES));

    let voters: Vec<String> = processes_of(&plan.topology, Role::Authority).into_iter().cloned().collect();
    let mut faults = Vec::new();
    let mut add = |rng: &mut RandomStream, for_ms_max, kind: &dyn Fn(&mut RandomStream) -> FaultKind| {
        if rng.happens(CERTAIN * 2 / 3) {
            for at_ms in random_times(rng, FAULTS_FROM_MS..FAULTS_UNTIL_MS, 5_000..=20_000) {
                faults.push(Fault { at_ms, for_ms: rng.within(0..=for_ms_max), kind: kind(rng) });
            }
        }
    };
    add(rng, 20_000, &|rng| FaultKind::HangingSystemDisk { host: any_node_host(rng, &plan.topology) });
    add(rng, 0, &|rng| FaultKind::PreferredLeader { process: rng.one_of(&voters).clone() });
    if voters.len() >= VOTERS_MIN {
        add(rng, 5_000, &|rng| FaultKind::DamagedLogTail { process: rng.one_of(&voters).clone() });
    }
    if voters.len() >= VOTERS_MIN {
        let kind = FaultKind::DamagedLogOfMajority { process: rng.one_of(&voters).clone() };
        faults.push(Fault { at_ms: rng.within(FAULTS_FROM_MS..=FAULTS_UNTIL_MS - 1), for_ms: ELECTION_MS, kind });
    }
    plan.faults.extend(faults);
    if rng.happens(CERTAIN * 2 / 3) {
        add_non_voting_node(plan, rng, voters.len() + 1);
    }

    // A node whose disk hangs responds like a healthy one, so the status is most likely to count it wrongly.
    if voters.len() >= VOTERS_MIN && rng.happens(CERTAIN / 2) {
        let voter = rng.one_of(&voters);
        let (host, _) = plan.processes(Role::Authority).find(|(_, process)| process.name == *voter).expect("it has a machine");
        plan.left_broken = vec![FaultKind::HangingSystemDisk { host: host.name.clone() }];
    } else if voters.len() >= VOTERS_MIN && rng.happens(CERTAIN / 2) {
        // The preferred node returns to a cluster that has been calm for a while.
        let process = rng.one_of(&voters).clone();
        let kind = FaultKind::PreferredLeader { process: process.clone() };
        plan.faults.push(Fault { at_ms: FAULTS_UNTIL_MS - 1, for_ms: 0, kind });
        plan.left_broken = vec![FaultKind::Kill { process }];
    }
    plan.left_broken.push(FaultKind::KillTolerated);
}

fn add_non_voting_node(plan: &mut Plan, rng: &mut RandomStream, number: usize) {
    let process = format!("authority-{number}");
    let host = HostPlan {
        name: format!("a{number}"),
        site: rng.index(SITES),
        clock_offset_ms: 0,
        clock_drift_ppm: 0,
        is_offsite: false,
        disks: Vec::new(),
        processes: vec![ProcessPlan { name: process.clone(), role: Role::Authority }],
    };
    plan.topology.hosts.insert(number - 1, host);
    plan.faults.push(Fault { at_ms: FAULTS_FROM_MS, for_ms: 0, kind: FaultKind::NonVotingNode { process: process.clone() } });
    let kind = if rng.happens(CERTAIN / 2) { FaultKind::Kill { process } } else { FaultKind::RetiredNode { process } };
    if number > 2 {
        plan.faults.push(Fault { at_ms: rng.within(FAULTS_FROM_MS..=FAULTS_UNTIL_MS - 1), for_ms: 5_000, kind });
    }
}

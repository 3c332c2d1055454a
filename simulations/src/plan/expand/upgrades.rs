//! Upgrades of the fleet, and faults that affect them.

use std::ops::RangeInclusive;

use super::topology::processes_of;
use super::{DURATION_MS, FAULTS_FROM_MS, random_times};
use crate::faults::points::{Crash, divided_by_upgrades};
use crate::plan::{Action, Fault, FaultKind, HostPlan, Operation, Plan, ProgramFailure, Role, Topology, UPGRADE_OPERATOR};
use crate::runtime::random::{CERTAIN, RandomStream};

/// The time within which the first upgrade starts, in milliseconds. Most upgrades then end before the plan.
const FIRST_START_MS: RangeInclusive<u64> = 2_000..=12_000;
/// The same for the second one. It is refused while the first one lasts.
const SECOND_START_MS: RangeInclusive<u64> = 25_000..=40_000;
/// The maximum time between the start of the first upgrade and the beginning of a fault, in milliseconds.
const FAULTS_WITHIN_MS: u64 = 10_000;

pub(super) fn add_to(plan: &mut Plan, rng: &mut RandomStream) {
    let operations = operations(rng, &plan.topology, plan.knobs.clients, plan.knobs.first_release + 1);
    plan.faults.extend(faults(rng, &plan.topology, &operations));
    plan.operations.extend(operations);
}

/// A client upgrades the fleet, perhaps twice, and devices follow. It also pauses, continues and aborts upgrades, and excludes
/// servers from them.
fn operations(rng: &mut RandomStream, fleet: &Topology, clients: u32, release: u32) -> Vec<Operation> {
    const ACTIONS: [Action; 11] = [
        Action::FollowRemedies,
        Action::FollowRemedies,
        Action::FollowRemedies,
        Action::FollowRemedies,
        Action::PauseUpgrade,
        Action::ExcludeFromUpgrade,
        Action::AcceptUpgradeCheck,
        Action::CheckInDevice,
        Action::CheckInDevice,
        Action::CheckInDevice,
        Action::CheckInDevice,
    ];
    let client = clients + UPGRADE_OPERATOR;
    let operation = |at_ms, action, subject| Operation { at_ms, client, action, subject };
    let started_ms = rng.within(FIRST_START_MS);
    let mut operations = vec![operation(0, Action::AddRelease, release), operation(started_ms, Action::StartUpgrade, release)];
    let servers = processes_of(fleet, Role::StorageServer).len() as u64;
    for at_ms in random_times(rng, started_ms..DURATION_MS, 1_000..=4_000) {
        // The server may not exist.
        let subject = u32::try_from(rng.within(1..=servers + 1)).expect("few");
        operations.push(operation(at_ms, *rng.one_of(&ACTIONS), subject));
    }
    if rng.happens(CERTAIN / 3) {
        operations.push(operation(rng.within(started_ms..=DURATION_MS - 1), Action::AbortUpgrade, 0));
    }
    if rng.happens(CERTAIN / 2) {
        operations.push(operation(rng.within(SECOND_START_MS), Action::StartUpgrade, release + 1));
    }
    operations
}

/// Faults during the first upgrade: programs that do not work, crashes at points that machines pass only then, and a damaged file.
fn faults(rng: &mut RandomStream, fleet: &Topology, upgrades: &[Operation]) -> Vec<Fault> {
    const FAILURES: [ProgramFailure; 3] = [ProgramFailure::SelfTest, ProgramFailure::Start, ProgramFailure::Health];
    let Some(started) = upgrades.iter().find(|operation| operation.action == Action::StartUpgrade) else { return Vec::new() };
    let mut faults = Vec::new();
    for _ in 0..rng.within(0..=3) {
        let HostPlan { name, processes, .. } = rng.one_of(&fleet.hosts);
        let (_others, points) = divided_by_upgrades(processes[0].role);
        let (kind, for_ms_max) = if rng.happens(CERTAIN / 2) {
            let process = rng.one_of(processes).name.clone();
            (FaultKind::BrokenProgram { process, failure: *rng.one_of(&FAILURES) }, 30_000)
        } else {
            let (point, crash) = ((*rng.one_of(points)).to_owned(), *rng.one_of(&[Crash::Exit, Crash::PowerLoss]));
            (FaultKind::CrashAtPoint { host: name.clone(), point, nth: *rng.one_of(&[1, 1, 2, 5]), crash }, 10_000)
        };
        let at_ms = (started.at_ms + rng.below(FAULTS_WITHIN_MS)).max(FAULTS_FROM_MS);
        faults.push(Fault { at_ms, for_ms: rng.within(1_000..=for_ms_max), kind });
    }
    if rng.happens(CERTAIN / 2) {
        let kind = FaultKind::DamagedRelease { process: (*rng.one_of(&processes_of(fleet, Role::Authority))).clone() };
        faults.push(Fault { at_ms: (started.at_ms - 1).max(FAULTS_FROM_MS), for_ms: 0, kind });
    }
    faults
}

//! Devices that use their archives, an operator who moves them, crashes at the steps of moves, and damaged homes.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;

use super::topology::processes_of;
use super::{DURATION_MS, FAULTS_FROM_MS, FAULTS_UNTIL_MS, random_times};
use crate::faults::points::{Crash, with_archives};
use crate::plan::clients::{ARCHIVE_OPERATOR, DEVICES};
use crate::plan::{Accident, Action, Fault, FaultKind, OBJECT_BYTES_MAX, Plan, Role, Topology};
use crate::runtime::random::{CERTAIN, RandomStream};

const AIMED_POINTS: usize = 3;

/// Each device has its own pace, so that the archives differ in size.
pub(super) fn add_to(plan: &mut Plan, rng: &mut RandomStream) {
    const ACTIONS: [Action; 8] = [
        Action::PutObject,
        Action::PutObject,
        Action::PutObject,
        Action::PutObject,
        Action::PutWithOldTicket,
        Action::GetObject,
        Action::DeleteObject,
        Action::DeleteObject,
    ];
    for device in DEVICES {
        plan.add_operation(0, device, Action::PutObject, 1);
        for at_ms in random_times(rng, 0..DURATION_MS, 300..=2_000) {
            plan.add_operation(at_ms, device, *rng.one_of(&ACTIONS), rng.within(0..=OBJECT_BYTES_MAX));
        }
    }
    add_cold_storage(plan, rng);
    plan.faults.extend(accidents(rng));
}

/// The first device is deactivated for a while, and half of the time its archive is purged meanwhile.
fn add_cold_storage(plan: &mut Plan, rng: &mut RandomStream) {
    let mut at_ms = rng.within(FAULTS_FROM_MS..=FAULTS_UNTIL_MS);
    let purge = rng.happens(CERTAIN / 2).then_some(Action::PurgeArchive);
    for action in [Some(Action::DeactivateDevice), purge, Some(Action::ReactivateDevice)].into_iter().flatten() {
        plan.add_operation(at_ms, DEVICES.start, action, 0);
        at_ms += rng.within(1..=6_000);
    }
}

/// For archives of both formats. Most moves take a few seconds, so a cancellation follows closely on what it cancels.
pub(super) fn add_moves(plan: &mut Plan, rng: &mut RandomStream) {
    let servers = processes_of(&plan.topology, Role::StorageServer).len() as u64;
    let store_points = plan.topology.hosts.iter().map(|host| host.disks.len() as u64).sum::<u64>();
    if servers == 0 {
        return;
    }
    for at_ms in random_times(rng, 2_000..DURATION_MS, 1_000..=4_000) {
        // Without cancellations, drains would soon leave no target.
        let (action, subjects, cancel, probability, within_ms) = match rng.below(10) {
            0 => (Action::DrainServer, servers, Action::CancelDrain, CERTAIN, 10_000),
            1 => (Action::DrainStorePoint, store_points, Action::CancelDrain, CERTAIN / 4 * 3, 5_000),
            _ => (Action::MoveArchive, store_points, Action::CancelMove, CERTAIN / 4, 2_000),
        };
        let subject = rng.within(1..=subjects);
        plan.add_operation(at_ms, ARCHIVE_OPERATOR, action, subject);
        if action == Action::DrainStorePoint && subject.is_multiple_of(2) {
            plan.add_operation(at_ms, ARCHIVE_OPERATOR, Action::NameSuccessor, subject);
        }
        if rng.happens(probability) {
            plan.add_operation(at_ms + rng.within(1..=within_ms), ARCHIVE_OPERATOR, cancel, 0);
        }
    }
    plan.faults.extend(crashes(rng, &plan.topology));
    aim_crashes(plan, rng, with_archives(Role::StorageServer), AIMED_POINTS);
    if rng.happens(CERTAIN / 2) {
        // Each outage is longer than the cleanup delay.
        let kills = outages(rng, &plan.topology, 4_000..=8_000, |process| FaultKind::Kill { process });
        plan.faults.extend(kills);
    }
}

/// Storage servers fail for a few seconds, and too briefly to be reported offline.
pub(super) fn outages(
    rng: &mut RandomStream,
    fleet: &Topology,
    apart_ms: RangeInclusive<u64>,
    kind: fn(String) -> FaultKind,
) -> Vec<Fault> {
    let (servers, times) =
        (processes_of(fleet, Role::StorageServer), random_times(rng, FAULTS_FROM_MS..FAULTS_UNTIL_MS, apart_ms));
    let outage = |at_ms| Fault { at_ms, for_ms: rng.within(2_000..=4_000), kind: kind((*rng.one_of(&servers)).clone()) };
    times.into_iter().map(outage).collect()
}

/// Any machine can be the source, the target or the leader when the point is passed.
fn crashes(rng: &mut RandomStream, fleet: &Topology) -> Vec<Fault> {
    let mut faults = Vec::new();
    for at_ms in random_times(rng, FAULTS_FROM_MS..FAULTS_UNTIL_MS, 2_000..=8_000) {
        let host = rng.one_of(&fleet.hosts);
        let (role, crash) = (host.processes[0].role, *rng.one_of(&[Crash::Exit, Crash::PowerLoss]));
        let kind = if role == Role::Authority && rng.happens(CERTAIN / 2) {
            FaultKind::KillLeader
        } else {
            let point = (*rng.one_of(with_archives(role))).to_owned();
            FaultKind::CrashAtPoint { host: host.name.clone(), point, nth: rng.within(1..=2), crash }
        };
        faults.push(Fault { at_ms, for_ms: rng.within(100..=3_000), kind });
    }
    faults
}

/// All storage servers wait for some of the points, so that the first one to pass a rare point crashes there.
pub(super) fn aim_crashes(plan: &mut Plan, rng: &mut RandomStream, points: &[&str], count: usize) {
    let hosts = BTreeSet::from_iter(plan.processes(Role::StorageServer).map(|(host, _)| host.name.clone()));
    for _ in 0..count {
        let point = *rng.one_of(points);
        for host in &hosts {
            let crash = *rng.one_of(&[Crash::Exit, Crash::PowerLoss]);
            let kind = FaultKind::CrashAtPoint { host: host.clone(), point: point.to_owned(), nth: 1, crash };
            plan.faults.push(Fault { at_ms: FAULTS_FROM_MS, for_ms: rng.within(100..=1_000), kind });
        }
    }
}

/// Only those that fall into a cleanup delay take effect.
fn accidents(rng: &mut RandomStream) -> Vec<Fault> {
    let times = random_times(rng, FAULTS_FROM_MS..FAULTS_UNTIL_MS, 1_000..=6_000);
    let accident = |at_ms| {
        let (accident, choice) = (*rng.one_of(&[Accident::FlippedBit, Accident::VanishedFile]), rng.below(1 << 20));
        Fault { at_ms, for_ms: 0, kind: FaultKind::DamagedHome { accident, choice } }
    };
    times.into_iter().map(accident).collect()
}

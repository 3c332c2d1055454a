//! An operator who mirrors the archives, damage and crashes on both sides, and the loss of disks and of a site.

use super::archives::aim_crashes;
use super::{FAULTS_FROM_MS, FAULTS_UNTIL_MS, random_times};
use crate::faults::points::{Crash, REBUILT, with_mirrors};
use crate::plan::clients::ARCHIVE_OPERATOR;
use crate::plan::{Accident, Action, Fault, FaultKind, Plan, Role, Sequel, Side};
use crate::runtime::random::{CERTAIN, RandomStream};

const SIDES: [Side; 2] = [Side::Source, Side::Mirror];

pub(super) fn add_to(plan: &mut Plan, rng: &mut RandomStream) {
    if !plan.topology.hosts.iter().any(|host| host.is_offsite) {
        return;
    }
    // A destination can have a single store point.
    plan.operations.retain(|operation| !matches!(operation.action, Action::RemoveStorePoint | Action::RemoveServer));
    add_settings(plan, rng);
    add_crashes(plan, rng);
    for at_ms in random_times(rng, FAULTS_FROM_MS..FAULTS_UNTIL_MS, 1_000..=6_000) {
        let (side, accident) = (*rng.one_of(&SIDES), *rng.one_of(&[Accident::FlippedBit, Accident::VanishedFile]));
        let kind = FaultKind::DamagedCopy { side, accident, choice: rng.below(1 << 20) };
        plan.faults.push(Fault { at_ms, for_ms: 0, kind });
    }
    let mut sequels = vec![
        older_disk(rng),
        Sequel::LostMirror { choice: rng.below(1_000) },
        Sequel::LostHome { choice: rng.below(1_000), returns: rng.happens(CERTAIN / 2) },
        Sequel::LostSite,
    ];
    sequels.retain(|_| rng.happens(CERTAIN / 2));
    plan.sequels.extend(sequels);
}

/// Only a source without its inventories does not know what it has lost, so that case is the most frequent.
fn older_disk(rng: &mut RandomStream) -> Sequel {
    let choice = rng.below(1_000);
    if rng.happens(CERTAIN / 2) {
        Sequel::OlderDisk { side: Side::Source, choice, with_inventories: true }
    } else {
        Sequel::OlderDisk { side: *rng.one_of(&SIDES), choice, with_inventories: rng.happens(CERTAIN / 2) }
    }
}

/// The mirroring starts with the plan or later. In a quarter of the plans it is interrupted.
fn add_settings(plan: &mut Plan, rng: &mut RandomStream) {
    let rate_kib = *rng.one_of(&[0, 0, 64]);
    let mut at_ms = if rng.happens(CERTAIN / 2) { 0 } else { rng.below(FAULTS_UNTIL_MS / 2) };
    plan.add_operation(at_ms, ARCHIVE_OPERATOR, Action::StartMirroring, rate_kib);
    if rng.happens(CERTAIN / 4) {
        for action in [Action::StopMirroring, Action::StartMirroring] {
            at_ms += rng.within(1..=15_000);
            plan.add_operation(at_ms, ARCHIVE_OPERATOR, action, rate_kib);
        }
    }
}

/// A source passes the points, too, when it is repaired.
fn add_crashes(plan: &mut Plan, rng: &mut RandomStream) {
    let hosts: Vec<String> = plan.processes(Role::StorageServer).map(|(host, _)| host.name.clone()).collect();
    let points: Vec<_> = with_mirrors().iter().copied().filter(|point| *point != REBUILT).collect();
    for at_ms in random_times(rng, FAULTS_FROM_MS..FAULTS_UNTIL_MS, 2_000..=8_000) {
        let (host, point) = (rng.one_of(&hosts).clone(), (*rng.one_of(&points)).to_owned());
        let (nth, crash) = (rng.within(1..=4), *rng.one_of(&[Crash::Exit, Crash::PowerLoss]));
        plan.faults.push(Fault {
            at_ms,
            for_ms: rng.within(100..=3_000),
            kind: FaultKind::CrashAtPoint { host, point, nth, crash },
        });
    }
    aim_crashes(plan, rng, &points, 1);
}

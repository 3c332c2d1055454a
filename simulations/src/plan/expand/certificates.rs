//! Rotations of the certificate authority and of the cluster key, and a storage server that misses them.

use super::topology::processes_of;
use super::{DURATION_MS, FAULTS_FROM_MS, random_times};
use crate::plan::clients::CLUSTER_OPERATOR;
use crate::plan::{Action, Fault, FaultKind, Plan, Role};
use crate::runtime::random::{CERTAIN, RandomStream};

pub(super) fn add_to(plan: &mut Plan, rng: &mut RandomStream) {
    // Servers renew within four windows, so the first rotation can end before the plan.
    plan.knobs.detection_window_ms = 8_000;
    let at_ms = FAULTS_FROM_MS + rng.below(10_000);
    plan.add_operation(at_ms, CLUSTER_OPERATOR, Action::RotateCa, 0);
    if rng.happens(CERTAIN / 3) {
        plan.add_operation(rng.within(at_ms..=DURATION_MS), CLUSTER_OPERATOR, Action::RotateCa, 0);
    }
    let servers: Vec<String> = processes_of(&plan.topology, Role::StorageServer).into_iter().cloned().collect();
    for at_ms in random_times(rng, 0..DURATION_MS, 10_000..=40_000) {
        plan.add_operation(at_ms, CLUSTER_OPERATOR, Action::RenewCertificates, rng.within(0..=servers.len() as u64));
    }
    if !servers.is_empty() && rng.happens(CERTAIN / 2) {
        let kind = FaultKind::Kill { process: rng.one_of(&servers).clone() };
        plan.faults.push(Fault { at_ms, for_ms: DURATION_MS - at_ms, kind });
    }
}

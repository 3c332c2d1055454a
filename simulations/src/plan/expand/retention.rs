//! A retention policy of a few seconds, and a node that catches up slowly while the floor rises.

use super::faults::any_node_host;
use super::{DURATION_MS, FAULTS_FROM_MS};
use crate::plan::clients::CLUSTER_OPERATOR;
use crate::plan::{Action, Fault, FaultKind, Plan, Role};
use crate::runtime::random::{CERTAIN, RandomStream};

pub(super) fn add_to(plan: &mut Plan, rng: &mut RandomStream) {
    let age_s = rng.within(3..=15);
    plan.add_operation(rng.below(FAULTS_FROM_MS), CLUSTER_OPERATOR, Action::SetRetention, age_s);
    // The policy may end, and a restore ends it.
    for age_s in [0, age_s] {
        if rng.happens(CERTAIN / 2) {
            plan.add_operation(rng.within(DURATION_MS / 2..=DURATION_MS), CLUSTER_OPERATOR, Action::SetRetention, age_s);
        }
    }
    if rng.happens(CERTAIN / 2) {
        add_slow_snapshot(plan, rng);
    }
}

fn add_slow_snapshot(plan: &mut Plan, rng: &mut RandomStream) {
    (plan.knobs.checkpoint_every, plan.knobs.log_kept) = (10, 0);
    let (host, at_ms, for_ms) =
        (any_node_host(rng, &plan.topology), rng.within(FAULTS_FROM_MS..=15_000), rng.within(5_000..=15_000));
    let others = plan.processes(Role::Authority).map(|(other, _)| other.name.clone()).filter(|other| *other != host);
    let slow = |other| FaultKind::SlowLink { one: host.clone(), other, added_ms: 10, bytes_per_second: 10_000 };
    let slow: Vec<_> = others.map(|other| Fault { at_ms: at_ms + for_ms, for_ms: 20_000, kind: slow(other) }).collect();
    plan.faults.extend(slow);
    plan.faults.push(Fault { at_ms, for_ms, kind: FaultKind::PowerLoss { host } });
}

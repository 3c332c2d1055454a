//! The parts of written plans. Times are in seconds.

use bursar_simulations::plan::{Action, Fault, FaultKind, Feature, FeatureFilter, FleetOverrides, Operation, Plan};

/// The fleet that a seed draws for these features, at the highest feature level and without faults or operations.
pub fn empty_plan<const N: usize>(seed: u64, overrides: FleetOverrides, features: [Feature; N]) -> Plan {
    let mut plan = Plan::of_seed_filtered(seed, overrides, &FeatureFilter::only(features)).without_items();
    plan.knobs.first_release = 1;
    plan
}

pub fn fault(from_s: u64, until_s: u64, kind: FaultKind) -> Fault {
    Fault { at_ms: from_s * 1_000, for_ms: (until_s - from_s) * 1_000, kind }
}

pub fn kill(process: &str) -> FaultKind {
    FaultKind::Kill { process: process.to_owned() }
}

/// An operation of the first client.
pub fn operation(at_s: u64, action: Action, subject: u32) -> Operation {
    Operation { at_ms: at_s * 1_000, client: 0, action, subject }
}

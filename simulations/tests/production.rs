//! The production fleet in simulations that a sweep of the first seeds does not contain.
#![allow(clippy::unwrap_used, reason = "a panic shows the failing line")]

use std::fs;
use std::process::{Command, Output};

use bursar_simulations::plan::{Action, Fault, FaultKind, FleetOverrides, Knobs, Operation, Plan, UPGRADE_OPERATOR};

fn simulate(arguments: &[&str]) -> Output {
    Command::new(env!("CARGO_BIN_EXE_bursar-simulate")).args(arguments).output().expect("the program starts")
}

fn passes(arguments: &[&str]) -> String {
    let output = simulate(arguments);
    let (out, error) = (String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr));
    assert!(output.status.success(), "{arguments:?}\n{out}{error}");
    out.into_owned()
}

/// Four nodes, one of which restarts with its keys and new stores. The injected bug `wiped-node-accepted` makes this seed fail.
#[test]
fn node_with_new_stores_is_rejected_under_its_old_id() {
    passes(&["run", "--seed", "58"]);
}

/// Nodes and servers are replaced, and calls get lost or are repeated.
#[test]
fn lost_machines_are_replaced_under_load() {
    passes(&["run", "--seed", "50"]);
}

/// Without faults, the upgrade is finalized, and another one is refused during the waiting period.
#[test]
fn all_machines_switch_to_a_release() {
    let overrides = FleetOverrides { authority_nodes: Some(3), storage_servers: Some(2), tls: None };
    let plan = Plan::of_seed_as(2, overrides).without_items();
    let client = plan.knobs.clients + UPGRADE_OPERATOR;
    let start = Operation { at_ms: 1_000, client, action: Action::StartUpgrade, subject: 1 };
    let trace = trace_of(&Plan { operations: vec![start], ..plan });
    for expected in [" upgrade 1 installed\n", " upgrade 1 finalized\n", " start_upgrade_early 3 refused upgrade_blocked "] {
        assert!(trace.contains(expected), "{expected}");
    }
}

/// The events that a node has missed expire while it is down. Afterwards, all machines lose power.
#[test]
fn node_catches_up_from_below_the_floor() {
    let overrides = FleetOverrides { authority_nodes: Some(3), storage_servers: Some(2), tls: None };
    let plan = Plan::of_seed_as(2, overrides).without_items();
    let operator = plan.knobs.clients + UPGRADE_OPERATOR;
    let mut operations = vec![
        Operation { at_ms: 1_000, client: operator, action: Action::StartUpgrade, subject: 1 },
        Operation { at_ms: 2_000, client: operator, action: Action::SetRetention, subject: 5 },
    ];
    let create =
        |subject: u32| Operation { at_ms: 300_000 + 1_000 * u64::from(subject), client: 0, action: Action::Create, subject };
    operations.extend((1..=20).map(create));
    let faults = vec![
        Fault { at_ms: 300_000, for_ms: 45_000, kind: FaultKind::Kill { process: "authority-3".to_owned() } },
        Fault { at_ms: 360_000, for_ms: 2_000, kind: FaultKind::PowerLossEverywhere },
    ];
    let knobs = Knobs { followers: 0, log_kept: 0, ..plan.knobs.clone() };
    let trace = trace_of(&Plan { duration_ms: 370_000, knobs, faults, operations, ..plan });
    for expected in [" set_retention 5 done ", " cluster.floor_raised "] {
        assert!(trace.contains(expected), "{expected}");
    }
}

/// Replays a plan, which must pass.
fn trace_of(plan: &Plan) -> String {
    let directory = tempfile::tempdir().unwrap();
    let [file, trace] = ["plan.json", "trace.txt"].map(|name| directory.path().join(name).display().to_string());
    fs::write(&file, plan.to_json()).unwrap();
    passes(&["replay", &file, "--trace", &trace]);
    fs::read_to_string(trace).unwrap()
}

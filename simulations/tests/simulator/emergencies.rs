//! Operators take backups, restore them, recover survivors and start copies of data directories, while faults occur.

use std::fs;
use std::path::Path;

use bursar_simulations::plan::{Action, EmergencyKind, Feature, FeatureFilter, FleetOverrides, Plan};

use crate::support::program::command;

/// Runs a command that must pass, and returns its output and its trace.
fn simulate(directory: &Path, arguments: &[&str]) -> (String, String) {
    let output = command().current_dir(directory).args(arguments).args(["--trace", "trace.txt"]).output().unwrap();
    let (out, error) = (String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr));
    let trace = fs::read_to_string(directory.join("trace.txt")).unwrap_or_default();
    assert!(output.status.success(), "bursar-simulate {}\n{out}{error}\n{}", arguments.join(" "), steps(&trace));
    (out.into_owned(), trace)
}

/// The lines with the faults, the steps of the operator, and the starts of epochs.
fn steps(trace: &str) -> String {
    let is_step = |line: &&str| [" check ", " fault ", " ends: ", ".epoch_started "].iter().any(|kind| line.contains(kind));
    trace.lines().filter(is_step).collect::<Vec<_>>().join("\n")
}

/// Runs the emergencies and faults of a seed, in a plan that restores its backup `restores` times, and returns its output and its trace.
fn run(directory: &Path, seed: u64, restores: usize) -> (String, String) {
    let overrides = FleetOverrides { authority_nodes: Some(3), storage_servers: Some(2), tls: None };
    let mut plan = Plan::of_seed_filtered(seed, overrides, &FeatureFilter::only([Feature::Emergencies]));
    plan.operations.retain(|operation| operation.action == Action::Create);
    for emergency in &mut plan.emergencies {
        if let EmergencyKind::Restore { .. } = emergency.kind {
            emergency.kind = EmergencyKind::Restore { times: restores as u32, power_loss_at_sync: Some(1 + 5 * seed % 20) };
        }
    }
    fs::write(directory.join("plan.json"), plan.to_json()).unwrap();
    let (out, trace) = simulate(directory, &["replay", "plan.json"]);
    for (expected, at_least) in [
        (" cluster.backup_stored ", 1),
        (" cluster.backup_verified ", 1),
        (": restored from a backup\n", restores),
        (": recovered from one node\n", 1),
        (" alert cloned_directory ", 2),
        (" archive.adopted ", 1),
        (" accident: ", 1),
        (" acknowledged objects were restored", 1),
    ] {
        let found = trace.matches(expected).count();
        assert!(found >= at_least, "seed {seed} has {expected:?} {found} times, expected {at_least}\n{}", steps(&trace));
    }
    (out, trace)
}

#[test]
fn restored_and_recovered_clusters_work_with_tls() {
    let (_, trace) = run(tempfile::tempdir().unwrap().path(), 0, 1);
    assert!(!trace.contains(" and 0 reported as lost"), "no accident has destroyed an object\n{}", steps(&trace));
}

#[test]
fn interrupted_commands_can_be_repeated() {
    let directory = tempfile::tempdir().unwrap();
    let (_, trace) = run(directory.path(), 1, 2);
    assert!(trace.contains(" was interrupted\n"), "{}", steps(&trace));
}

/// The hash covers the bytes on the network, and thus the encrypted backups.
#[test]
fn run_with_backups_is_replayed_exactly() {
    let directory = tempfile::tempdir().unwrap();
    let hash = |out: &str| out.lines().next_back().unwrap().to_owned();
    let (first, _) = run(directory.path(), 2, 1);
    let (second, _) = simulate(directory.path(), &["replay", "plan.json"]);
    assert_eq!(hash(&first), hash(&second));
}

#[test]
#[ignore = "slow: runs in make test-full"]
fn all_features_work_in_one_seed() {
    let features: Vec<String> = Feature::all().map(|feature| feature.to_string()).collect();
    let arguments = ["run", "--seed", "1", "--nodes", "3", "--with", &features.join(",")];
    let (_, trace) = simulate(tempfile::tempdir().unwrap().path(), &arguments);
    for event in ["upgrade.started", "notification.attempted", "move.switched", "cluster.floor_raised", "cluster.ca_rotated"] {
        assert!(trace.contains(event) && trace.contains(" cluster.epoch_started "), "{event}\n{}", steps(&trace));
    }
}

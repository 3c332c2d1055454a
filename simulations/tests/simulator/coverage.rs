//! The coverage gate: in one sweep, and over the files of several sweeps.

use std::fs;
use std::path::Path;

use serde_json::{Value, json};

use crate::support::program::{SMALL_SEED, simulate, text};

/// Seed 31 has one authority node, so no snapshot is ever installed.
const MISSED: &str = "coverage: stage.snapshot_installed was never exercised";

fn write(path: &Path, coverage: &Value) {
    fs::write(path, coverage.to_string()).unwrap();
}

#[test]
fn sweep_with_coverage_fails_if_items_are_missed() {
    let directory = tempfile::tempdir().unwrap();
    let swept = simulate(&["sweep", "--seeds", "31..32", "--coverage", "--keep", text(directory.path())]);
    assert!(!swept.succeeded);
    swept.has(": 1 passed, 0 failed; ").has(MISSED).has("exercised, with counts:\n").has("  event.server.joined\n");
}

#[test]
fn saved_coverage_is_checked_later() {
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("coverage.json");
    let swept = simulate(&["sweep", "--seeds", "31..32", "--save-coverage", text(&file), "--keep", text(directory.path())]);
    assert!(swept.succeeded && !swept.out.contains("coverage gate"), "{}{}", swept.out, swept.error);
    let saved: Value = serde_json::from_slice(&fs::read(&file).unwrap()).unwrap();
    assert_eq!(saved["seeds"][SMALL_SEED]["event.server.joined"], 3, "{saved}");

    let checked = simulate(&["check-coverage", text(&file)]);
    assert_eq!(checked.code, Some(1));
    checked
        .has(MISSED)
        .has("rarest required items, with the number of seeds in which each occurred:\n           0  ")
        .has("coverage gate FAILED; seeds: 1\n");
}

#[test]
fn files_pass_together_if_they_have_all_required_items() {
    let directory = tempfile::tempdir().unwrap();
    let [one, other] = ["one", "other"].map(|name| directory.path().join(name));
    write(&one, &json!({ "seeds": { "1": { "fault.kill": 3 } } }));
    let alone = simulate(&["check-coverage", text(&one)]);
    assert_eq!(alone.code, Some(1));

    let missed = alone.error.lines().filter_map(|line| line.strip_prefix("coverage: ")?.split_once(" was never exercised"));
    let rest: Value = missed.map(|(item, _)| (item, 1)).collect();
    write(&other, &json!({ "seeds": { "2": rest } }));
    let together = simulate(&["check-coverage", text(&one), text(&other)]);
    assert!(together.succeeded, "{}", together.error);
    together.has("           3  fault.kill\n").has("coverage gate passed; seeds: 2\n");
    simulate(&["check-coverage", text(&other)]).has("coverage: fault.kill was never exercised");
}

#[test]
fn sweep_warns_if_its_budget_skips_the_gate() {
    let directory = tempfile::tempdir().unwrap();
    let swept = simulate(&["sweep", "--seeds", "31..131", "--budget", "1", "--keep", text(directory.path())]);
    assert!(swept.succeeded, "{}{}", swept.out, swept.error);
    swept.has("warning: coverage gate NOT CHECKED: only ").has(" of 100 seeds have run. ");
}

#[test]
fn unusable_coverage_files_are_refused() {
    let directory = tempfile::tempdir().unwrap();
    // An interrupted sweep leaves an empty file.
    let [empty, none] = ["empty", "none"].map(|name| directory.path().join(name));
    fs::write(&empty, "").unwrap();
    let (folder, empty, none) = (text(directory.path()), text(&empty), text(&none));
    for (command, pattern) in [
        (&["check-coverage"][..], "<FILE>..."),
        (&["check-coverage", none], "cannot read the coverage from "),
        (&["check-coverage", empty], " is not a complete coverage file: "),
        (&["sweep", "--seeds", "31..32", "--keep", folder, "--save-coverage", folder], "cannot write the coverage to "),
        (&["sweep", "--seeds", "31..32", "--coverage", "--save-coverage", none], " cannot be used with "),
    ] {
        let refused = simulate(command);
        assert_eq!((refused.code, refused.out.as_str()), (Some(2), ""), "{command:?}");
        refused.has(pattern);
    }
}

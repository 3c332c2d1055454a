//! The command line of `bursar-simulate`: its reports and exit codes.

use std::fs;
use std::io::Read;
use std::path::Path;
use std::process::Stdio;

use bursar_simulations::plan::{Plan, Role};

use crate::support::program::{SMALL_SEED as SEED, command, simulate, text};

fn items_of(plan: &Path) -> usize {
    let plan = Plan::from_json(&fs::read_to_string(plan).unwrap()).unwrap();
    plan.faults.len() + plan.operations.len()
}

/// Makes a plan fail: the arrival time of any packet overflows.
fn broken(plan: Plan) -> Plan {
    let mut plan = plan;
    plan.topology.distances.jitter_ms = u64::MAX;
    plan
}

#[test]
fn failed_plan_is_replayed_and_shrunk() {
    let directory = tempfile::tempdir().unwrap();
    let plan = directory.path().join("seed-7.json");
    fs::write(&plan, broken(Plan::of_seed(7)).to_json()).unwrap();
    let failed = simulate(&["replay", text(&plan)]);
    failed
        .has("seed 7 FAILED: no-panic\n")
        .has(" s of virtual time, after ")
        .has(&format!("replay: bursar-simulate replay {}\n", plan.display()))
        .has("seed 7 FAILED: no-panic: ");
    assert_eq!(failed.code, Some(1));
    let again = simulate(&["replay", text(&plan)]);
    assert_eq!(again.out.lines().last(), failed.out.lines().last(), "both runs have the same events");

    let shrunk = simulate(&["shrink", text(&plan)]);
    let small = directory.path().join("seed-7.shrunk.json");
    assert!(shrunk.succeeded, "{}", shrunk.error);
    shrunk.has(&format!("replay: bursar-simulate replay {}\n", small.display()));
    assert!(items_of(&plan) > 10 && items_of(&small) <= 1, "{} became {}", items_of(&plan), items_of(&small));
    assert_eq!(fs::read_dir(directory.path()).unwrap().count(), 2, "the candidate plans are deleted");

    let once_more = simulate(&["shrink", text(&small), "--runs", "1"]);
    once_more.has(&format!("plan:   {}\n", small.display())).has("--runs allows more");
    assert_eq!(fs::read_dir(directory.path()).unwrap().count(), 2, "a shrunk plan is shrunk in place");

    let still = simulate(&["replay", text(&small)]);
    assert!(!still.succeeded);
    still.has("seed 7 FAILED: no-panic\n");
}

#[test]
fn successful_plan_cannot_be_shrunk() {
    let directory = tempfile::tempdir().unwrap();
    let plan = directory.path().join("plan.json");
    fs::write(&plan, Plan::of_seed(31).without_items().to_json()).unwrap();
    let refused = simulate(&["shrink", text(&plan)]);
    assert_eq!(refused.code, Some(2));
    refused.has(" does not fail, so it cannot be shrunk");
}

#[test]
fn panic_is_reported_as_a_failure() {
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("far.json");
    fs::write(&file, broken(Plan::of_seed(7).without_items()).to_json()).unwrap();
    let failed = simulate(&["replay", text(&file)]);
    assert!(!failed.succeeded);
    failed
        .has("seed 7 FAILED: no-panic\n")
        .has(" ERROR bursar_simulations::tool::command panicked at ")
        .has(&format!("replay: bursar-simulate replay {}\n", file.display()));
}

#[test]
fn run_writes_a_trace_and_prints_its_hash_last() {
    let directory = tempfile::tempdir().unwrap();
    let trace = directory.path().join("trace");
    let ran = simulate(&["run", "--seed", SEED, "--trace", text(&trace)]);
    assert!(ran.succeeded, "{}", ran.error);
    let last = ran.out.lines().last().unwrap();
    assert!(last.len() > 64 && last[..64].chars().all(|digit| digit.is_ascii_hexdigit()), "{last}");
    let timeline = simulate(&["timeline", text(&trace)]);
    timeline.has("storage-1 starts").has("the plan begins").has("all invariants hold");
    ran.has(&format!("seed {SEED} passed: "));
}

#[test]
fn options_override_fleet_size_and_tls() {
    let directory = tempfile::tempdir().unwrap();
    let plan = directory.path().join("plan");
    let ran = simulate(&["run", "--seed", SEED, "--nodes", "2", "--servers", "3", "--tls", "true", "--plan", text(&plan)]);
    assert!(ran.succeeded, "{}", ran.error);
    ran.has(" per CPU second\n");
    let plan = Plan::from_json(&fs::read_to_string(plan).unwrap()).unwrap();
    assert_eq!((plan.processes(Role::Authority).count(), plan.processes(Role::StorageServer).count()), (2, 3));
    assert!(plan.knobs.tls && !Plan::of_seed(plan.seed).knobs.tls);
    simulate(&["run", "--seed", SEED, "--nodes", "0"]).has("0 is not in 1..=7");
}

#[test]
#[ignore = "slow: runs in make test-full"]
fn determinism_check_compares_two_runs_of_each_seed() {
    let compared = simulate(&["check-determinism", "--seeds", "31..33", "--jobs", "2"]);
    assert!(compared.succeeded, "{}", compared.error);
    compared.has("seed 31: two runs are identical, ").has("seed 32: two runs are identical, ");
}

#[test]
fn sweep_summarizes_all_seeds() {
    let directory = tempfile::tempdir().unwrap();
    let swept = simulate(&["sweep", "--seeds", "5..7", "--jobs", "2", "--keep", text(directory.path())]);
    assert!(swept.succeeded, "{}{}", swept.out, swept.error);
    swept
        .has("2 of 2 seeds in ")
        .has(": 2 passed, 0 failed; ")
        .has("undecided linearizability checks: none\n")
        .has("slowest: seed ")
        .has("failed: none\n");
}

#[test]
fn unusable_plan_directory_is_rejected_before_the_run() {
    let file = tempfile::NamedTempFile::new().unwrap();
    for command in [&["run", "--seed", SEED][..], &["sweep", "--seeds", "31..32"], &["inject-bugs", "--seeds", "31..32"]] {
        let refused = simulate(&[command, &["--keep", text(file.path())]].concat());
        assert_eq!((refused.code, refused.out.as_str()), (Some(2), ""));
        refused.has("error: cannot save plans in ").has(": not a directory. ");
    }
}

#[test]
fn incomplete_trace_is_an_error() {
    let directory = tempfile::tempdir().unwrap();
    let keep = ["--keep", text(directory.path())];
    let cut = simulate(&[&["run", "--seed", SEED, "--trace", "/dev/full"], &keep[..]].concat());
    assert_eq!(cut.code, Some(2));
    cut.has(&format!("seed {SEED} passed: ")).has("error: the trace in /dev/full is incomplete: no space left. ");
    let nowhere = simulate(&[&["run", "--seed", SEED, "--trace", "/dev"], &keep[..]].concat());
    assert_eq!(nowhere.code, Some(2));
    nowhere.has("error: cannot write a trace to /dev: is a directory. ");
}

#[test]
fn closed_output_is_not_an_error() {
    let directory = tempfile::tempdir().unwrap();
    // The second command still has output to write when the pipe is closed, the first one has not.
    for (arguments, code) in
        [(&["run", "--seed", SEED, "--keep", text(directory.path())][..], 0), (&["check-determinism", "--seeds", "31..33"], 2)]
    {
        let mut simulate = command().args(arguments).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
        drop(simulate.stdout.take());
        let mut stderr = String::new();
        simulate.stderr.take().unwrap().read_to_string(&mut stderr).unwrap();
        assert_eq!((simulate.wait().unwrap().code(), stderr.as_str()), (Some(code), ""), "{arguments:?}");
    }
}

#[test]
fn run_that_exceeds_its_limit_is_reported_as_timed_out() {
    let directory = tempfile::tempdir().unwrap();
    let swept = simulate(&["sweep", "--seeds", "0..1", "--limit", "1", "--keep", text(directory.path())]);
    assert_eq!(swept.code, Some(1));
    swept
        .has("seed 0 timed out after 1 s of real time\n")
        .has(&format!("replay: bursar-simulate replay {} --trace FILE ", directory.path().join("seed-0.json").display()));
    assert!(!swept.error.contains("virtual time"), "{}", swept.error);
}

#[test]
fn invalid_arguments_and_files_are_rejected() {
    let directory = tempfile::tempdir().unwrap();
    let (plan, none) = (directory.path().join("plan.json"), directory.path().join("none.json"));
    let mut invalid = Plan::of_seed(7);
    invalid.topology.hosts.clear();
    invalid.faults.clear();
    invalid.left_broken.clear();
    fs::write(&plan, invalid.to_json()).unwrap();
    let (plan, none) = (text(&plan), text(&none));
    for (command, pattern) in [
        (&["run", "--seed", "x"][..], "expected an integer from 0 to "),
        (&["run", "--seed", "1", "--archives", "--without", "Archives"], "archives is both included and excluded"),
        (&["sweep", "--seeds", "0..1", "--jobs", "0"], "expected an integer of at least 1"),
        (&["sweep", "--seeds", "0..1", "--limit", "0"], "expected an integer of at least 1"),
        (&["inject-bugs", "--seeds", "0..1", "--part", "5/4"], "expected a part such as 1/4"),
        (&["inject-bugs", "--seeds", "0..1", "--part", "1/4", "--only", "votes-twice"], " cannot be used with "),
        (&["shrink", plan, "--runs", "0"], "expected an integer of at least 1"),
        (&["replay", plan], "invalid plan: no machines: "),
        (&["replay", none], "cannot read a plan from "),
        (&["replay", text(directory.path())], ": is a directory. "),
        (&["timeline", plan], " is not a trace. "),
        (&["timeline", none], ": no such file or directory. "),
    ] {
        let refused = simulate(command);
        assert_eq!((refused.code, refused.out.as_str()), (Some(2), ""), "{command:?}");
        refused.has(pattern);
    }
    simulate(&["--help"]).has("Exit codes:\n  0  success\n");
}

mod patched_program {
    use super::{SEED, simulate, text};

    /// Finds a bug that any restart of an authority node reveals, and replays the plan with and without it.
    #[test]
    #[ignore = "builds the program with the injected bugs, which takes minutes"]
    fn injected_bug_is_found_and_replayed() {
        const BUG: &str = "duplicate-request-executed";
        let directory = tempfile::tempdir().unwrap();
        let keep = ["--keep", text(directory.path())];
        let searched = simulate(&[&["inject-bugs", "--seeds", "31..33", "--jobs", "2", "--only", BUG], &keep[..]].concat());
        assert!(searched.succeeded, "{}", searched.error);
        searched
            .has("| injected bug | what it breaks | found by | in seed | seeds | simulated time |\n|---|---|---|--:|--:|--:|\n")
            .has(&format!("| `{BUG}` | a request is executed once | identical-journals | {SEED} | 1 | "));
        let plan = directory.path().join(format!("seed-{SEED}-{BUG}.json"));
        searched.has(&format!("replay: bursar-simulate replay {}\n", plan.display()));
        let replayed = simulate(&["replay", text(&plan)]);
        assert_eq!(replayed.code, Some(1));
        replayed
            .has(&format!("the plan injects the bug {BUG}. Use --no-bug to replay without it\n"))
            .has(&format!("seed {SEED} FAILED: identical-journals\n"));
        let without_bug = simulate(&["replay", text(&plan), "--no-bug"]);
        assert!(without_bug.succeeded, "{}", without_bug.error);
    }

    /// The seed has one authority node, so there is no second candidate to vote for. It does detect the other bug.
    #[test]
    #[ignore = "builds the program with the injected bugs, which takes minutes"]
    fn search_fails_if_one_bug_is_not_detected() {
        let directory = tempfile::tempdir().unwrap();
        let bugs = "votes-twice,duplicate-request-executed";
        let searched = simulate(&["inject-bugs", "--seeds", "31..32", "--only", bugs, "--keep", text(directory.path())]);
        assert_eq!(searched.code, Some(1), "{}", searched.error);
        searched.has(" one vote per term | **nothing** | ").has(" executed once | identical-journals | ");
    }
}

//! `bursar cluster raise-level`

use clap::Parser;
use serde_json::{Value, json};

use crate::harness::{Harness, Program, QUORUM_PROBE, dry_run_response, page, problem, stamp};

const RAISE: &str = "PUT /api/v1/cluster/level";

/// A cluster at `level`. Node 1 is removed, and the others support these levels.
async fn cluster_at(level: u16, supported: [u16; 2]) -> Harness {
    let member = |id: u64, intent: &str, supported: u16| {
        json!({
            "id": id, "store": "00", "site": null, "peer_address": "a:4283", "api_address": "a:4285",
            "control_address": "a:4288", "version": "0.2.0", "supported_level": supported, "intent": intent, "operation": null,
            "role": null, "created": stamp(1), "changed": stamp(2), "etag": "1-2",
        })
    };
    let members = vec![member(1, "removed", 1), member(2, "voting", supported[0]), member(3, "voting", supported[1])];
    // The first request checks the quorum.
    let harness = Harness::start().await.expect(QUORUM_PROBE, 200, json!({ "level": level }));
    harness.expect(QUORUM_PROBE, 200, json!({ "level": level })).expect(
        "GET /api/v1/cluster/members?limit=1000",
        200,
        page(members),
    )
}

fn expect_steps(harness: Harness, levels: &[u16]) -> Harness {
    levels.iter().fold(harness, |harness, level| harness.expect(RAISE, 200, json!({ "level": level })))
}

fn requested_levels(harness: &Harness) -> Vec<u64> {
    harness.requests().iter().map(|request| &request["body"]["level"]).filter_map(Value::as_u64).collect()
}

#[tokio::test]
async fn target_is_reached_step_by_step() {
    for (target, steps) in [("newest", &[2, 3, 4, 5][..]), ("Newest", &[2, 3, 4, 5]), ("3", &[2, 3])] {
        let harness = expect_steps(cluster_at(1, [5, 5]).await, steps);
        let result = harness.run(&format!("cluster raise-level --to {target} --yes")).await;
        assert_eq!((result.code, result.out), (0, format!("the feature level is {}\n", steps[steps.len() - 1])));
        assert_eq!(requested_levels(&harness), steps.iter().map(|&level| u64::from(level)).collect::<Vec<_>>());
    }
}

#[test]
fn newest_without_the_option_points_to_it() {
    let message = Program::try_parse_from(["bursar", "cluster", "raise-level", "newest"]).unwrap_err().to_string();
    assert!(message.contains("use `--to newest`"), "{message}");
}

#[tokio::test]
async fn reached_target_succeeds_without_a_change() {
    let result = cluster_at(5, [5, 5]).await.run("cluster raise-level --to newest").await;
    assert_eq!((result.code, result.out.as_str()), (0, "the feature level is 5\n"));
    assert!(result.err.contains("unchanged"), "{result:?}");
}

#[tokio::test]
async fn impossible_target_is_refused_before_the_first_step() {
    for (level, supported, target, message) in [
        (1, [5, 5], "50", "to 50: authority node 2 “a:4285” runs version 0.2.0, which supports level 5. Nothing was changed."),
        (1, [5, 3], "newest", "to 5: authority node 3 “a:4285” runs version 0.2.0, which supports level 3. Nothing was changed."),
        (4, [5, 5], "3", "to 3: it is 4, and cannot be lowered."),
    ] {
        let harness = cluster_at(level, supported).await;
        let result = harness.run(&format!("cluster raise-level --to {target} --yes")).await;
        assert!(result.code == 5 && result.err.contains(message), "{result:?}");
        assert!(requested_levels(&harness).is_empty());
    }
}

#[tokio::test]
async fn refused_step_reports_the_level_that_was_reached() {
    let harness = expect_steps(cluster_at(1, [5, 5]).await, &[2]).expect_problem(RAISE, problem(409, "level_unsupported"));
    let result = harness.run("cluster raise-level --to newest --yes").await;
    assert!(result.code == 5 && result.err.starts_with("raised the feature level to 2\nerror: "), "{result:?}");
}

#[tokio::test]
async fn dry_run_says_that_it_covers_one_step() {
    let harness =
        cluster_at(1, [5, 5]).await.expect(&format!("{RAISE}?dry_run=true"), 200, dry_run_response("changed", "cluster", 1));
    let result = harness.run("cluster raise-level --to newest --dry-run").await;
    assert!(result.code == 0 && result.err.contains("the first of 4 steps to level 5"), "{result:?}");
}

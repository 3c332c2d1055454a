//! Membership changes with real processes: a node joins with only its token, a leader is removed, and a node without its stores
//! is refused.

use std::{fs, path::Path, process::Output};

use bursar_wire::{
    client::Change,
    cluster::TransferLeadership,
    invitation::Invitation,
    operations::{Operation, OperationStatus},
};

use crate::support::{
    Fleet, Node,
    members::NodeAddresses,
    program::{bursar, doctor},
    shim, site, stderr_of,
    traffic::{RetryPolicy, Traffic, settled},
};

/// The shortest lifetime of an invitation, in seconds.
const SHORT_LIFETIME: u64 = 60;
/// Longer than any test, in seconds.
const LONG_LIFETIME: u64 = 3_600;

/// The documented exit codes.
const FAILED: Option<i32> = Some(1);
const USAGE: Option<i32> = Some(2);
const UNAUTHORIZED: Option<i32> = Some(3);

#[tokio::test(flavor = "multi_thread")]
async fn node_joins_with_its_token_and_its_vote_counts() {
    let mut fleet = Fleet::start();
    let short = fleet.invite(SHORT_LIFETIME);
    let token = fleet.invite(LONG_LIFETIME);
    let before = settled(&fleet).await;
    // Truncated, malformed, mistyped and forged tokens, and one of another cluster.
    refused(fleet.join("cut-off", &token[..token.len() - 1]), USAGE, "truncated or mistyped");
    refused(fleet.join("no-token", "not a token"), USAGE, "not a join token: it must start with");
    let mistyped = token.replacen(|letter: char| letter.is_ascii_uppercase(), "_", 1);
    refused(fleet.join("mistyped", &mistyped), USAGE, "truncated or mistyped");
    let mut forged: Invitation = token.parse().expect("a token");
    forged.secret = forged.secret.chars().rev().collect();
    refused(fleet.join("forged", &forged.to_string()), UNAUTHORIZED, "join_token_unknown");
    let mut foreign: Invitation = token.parse().expect("a token");
    foreign.certificate_authority = [7; 32].into();
    let unanswered = fleet.try_to_join_for(1, &NodeAddresses::free(fleet.folder()), "foreign", &foreign.to_string(), &[]);
    refused(Err(unanswered), FAILED, "no authority node admitted this machine");
    assert_eq!(settled(&fleet).await, before, "nothing has changed");

    let node = fleet.join("authority-4", &token).expect("the machine joins");
    refused(fleet.join("too-late", &token), UNAUTHORIZED, "join_token_used");
    let uninitialised = bursar(&["authority", "run", "--dir"], &fleet.folder().join("too-late"));
    assert!(stderr_of(&uninitialised).contains("has no authority node"), "{}", stderr_of(&uninitialised));

    let fourth = fleet.add_node(node);
    assert_eq!(fourth, 4);
    fleet.until_voting(&[1, 2, 3, 4]).await;
    // With one of four nodes down, the quorum needs all three others.
    let leader = fleet.leader().await;
    fleet.kill(leader);
    fleet.client().post("sites", &site("decided by three of four"), Change::default()).await.expect("the fourth votes");
    fleet.restart(leader);
    fleet.wait_until_ready(leader).await;

    settled(&fleet).await;
    fleet.stop_and_examine();

    // Set the clocks of all nodes ahead, so that the short invitation has expired.
    let Some(clock) = shim::compile("clock") else { return };
    let (library, ahead) = (clock.display().to_string(), SHORT_LIFETIME.to_string());
    for id in fleet.ids() {
        fleet.restart_with(id, &[("LD_PRELOAD", &library), ("CLOCK_AHEAD_S", &ahead)]);
    }
    fleet.leader().await;
    refused(fleet.join("expired", &short), UNAUTHORIZED, "join_token_expired");
}

#[tokio::test(flavor = "multi_thread")]
async fn removed_leader_transfers_leadership_and_cannot_return() {
    let mut fleet = Fleet::start();
    // Restart the node as a child of this test, to get its exit status.
    let leaving = 3;
    fleet.stop(leaving);
    fleet.restart(leaving);
    fleet.wait_until_ready(leaving).await;
    let request = TransferLeadership { to: Some(leaving) };
    fleet.client().post("cluster/transfer-leadership", &request, Change::default()).await.expect("the node leads");

    let mut traffic = Traffic::new();
    for number in 0..3 {
        traffic.write(fleet.client_from(number), RetryPolicy::Retry);
        traffic.follow(&format!("follower {number}"), fleet.client_from(number), Some(0));
    }
    traffic.progress(20).await;
    let began = traffic.record().now();
    let removed = fleet.run_command(["cluster", "remove", &leaving.to_string(), "--yes", "--wait", "-o", "json"]);
    assert!(removed.status.success(), "{}", stderr_of(&removed));
    let operation: Operation = serde_json::from_slice(&removed.stdout).expect("an operation as JSON");
    assert_eq!(operation.status, OperationStatus::Succeeded);
    assert!(!fleet.node_mut(leaving).wait_for_end(), "a removed node must exit with an error");
    assert_removal_logged(fleet.node(leaving), 1);
    let diagnosis = doctor(&fleet.node(leaving).dir);
    assert!(!diagnosis.healthy, "a removed node is not healthy, even if its files are intact");
    assert!(diagnosis.of("membership").detail.contains("Delete this directory"), "{diagnosis:?}");
    traffic.progress(20).await;
    println!("gap in acknowledged writes while the leader was removed: {:.2?}", traffic.longest_gap(began));

    // A service manager would start the node again.
    fleet.restart(leaving);
    assert!(!fleet.node_mut(leaving).wait_for_end(), "a removed node must not run again");
    assert_removal_logged(fleet.node(leaving), 2);
    assert!(traffic.failures().is_empty(), "{:#?}", traffic.failures());
    fleet.remove_node(leaving);
    fleet.until_voting(&[1, 2]).await;

    // The machine joins again as a new node.
    let new_node = fleet.join("authority-4", &fleet.invite(LONG_LIFETIME)).expect("the machine joins");
    assert_eq!(fleet.add_node(new_node), 4, "node ids are never reused");
    fleet.until_voting(&[1, 2, 4]).await;
    fleet.wait_until_ready(4).await;
    let history = traffic.end(&fleet).await;
    history.assert_valid();
    fleet.stop_and_examine();
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: runs in make test-full"]
async fn removal_that_would_lose_the_quorum_is_refused() {
    let mut fleet = Fleet::start();
    let leader = fleet.leader().await;
    let [healthy, down] = fleet.others(leader)[..] else { panic!("three nodes") };
    fleet.kill(down);

    for option in [&["--dry-run"][..], &["--yes"]] {
        let node = healthy.to_string();
        let command = [&["cluster", "remove", &node][..], option].concat();
        let refused = fleet.run_command(command);
        let errors = stderr_of(&refused);
        assert!(!refused.status.success() && errors.contains("too_few_voters"), "{errors}");
        assert!(errors.contains(&format!("bursar cluster remove {down}")), "the error names the node that is down: {errors}");
    }
    fleet.client().post("sites", &site("decided by two of three"), Change::default()).await.expect("the others take writes");

    let removed = fleet.run_command(["cluster", "remove", &down.to_string(), "--yes", "--wait"]);
    assert!(removed.status.success(), "the node that is down can be removed: {}", stderr_of(&removed));
    fleet.remove_node(down);
    fleet.until_voting(&[leader.min(healthy), leader.max(healthy)]).await;
    fleet.client().post("sites", &site("decided by two of two"), Change::default()).await.expect("the others take writes");
    settled(&fleet).await;
    fleet.stop_and_examine();
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: runs in make test-full"]
async fn node_without_its_own_stores_is_refused() {
    let mut fleet = Fleet::start();
    let leader = fleet.leader().await;
    let wiped = fleet.others(leader)[0];
    fleet.kill(wiped);

    // The node has voted. Without its stores it could vote again in the same term.
    let dir = fleet.node(wiped).dir.clone();
    for stores in [&["log"][..], &["ledger"], &["log", "ledger"]] {
        for store in stores {
            fs::rename(dir.join(store), dir.join(format!("{store}.kept"))).expect("the store is moved away");
        }
        assert!(!doctor(&dir).healthy, "the doctor notices that {stores:?} are gone");
        fleet.restart(wiped);
        assert!(!fleet.node_mut(wiped).wait_for_end(), "the node must not run without its {stores:?}");
        let log = fleet.node(wiped).end_of_log();
        assert!(log.contains("remove the node from the cluster") && log.contains("join"), "the log must name the remedy:\n{log}");
        for store in stores {
            assert!(!dir.join(store).exists(), "no new store is created");
            fs::rename(dir.join(format!("{store}.kept")), dir.join(store)).expect("the store is brought back");
        }
    }

    // Give the data directory another store id. The stores know the id that they were created with.
    let identity = fs::read_to_string(dir.join("identity.toml")).expect("an identity");
    let store = identity.lines().find(|line| line.starts_with("store = ")).expect("an identity names its store");
    replace(&dir.join("identity.toml"), store, "store = \"00112233445566778899aabbccddeeff\"");
    fleet.restart(wiped);
    assert!(!fleet.node_mut(wiped).wait_for_end(), "the node must not run with the stores of another id");
    let log = fleet.node(wiped).end_of_log();
    assert!(
        log.contains("names store 00112233445566778899aabbccddeeff") && log.contains("identity.toml"),
        "the log must name the reason:\n{log}"
    );
    fleet.client().post("sites", &site("decided by two of three"), Change::default()).await.expect("the others take writes");

    // With its own store id the node is accepted again.
    replace(&dir.join("identity.toml"), "store = \"00112233445566778899aabbccddeeff\"", store);
    fleet.restart(wiped);
    fleet.wait_until_ready(wiped).await;
    settled(&fleet).await;
    fleet.stop_and_examine();
}

/// Asserts that the join failed with this exit code and error message.
fn refused(joined: Result<Node, Output>, code: Option<i32>, reason: &str) {
    let output = joined.err().expect("the join must fail");
    let errors = stderr_of(&output);
    assert!(errors.contains(reason), "the error must contain “{reason}”: {errors}");
    assert_eq!(output.status.code(), code, "{errors}");
}

/// Asserts that the node's log reports the removal this many times, with the remedy.
fn assert_removal_logged(node: &Node, times: usize) {
    let log = fs::read_to_string(&node.log).expect("the log file");
    let occurrences =
        log.lines().filter(|line| line.starts_with("error: ") && line.contains("was removed from the cluster")).count();
    assert_eq!(occurrences, times, "the log must name the reason for each exit:\n{}", node.end_of_log());
    assert!(log.contains("new data directory and a join token"), "the log must name the remedy");
}

fn replace(path: &Path, old: &str, new: &str) {
    let text = fs::read_to_string(path).expect("a text file");
    assert!(text.contains(old), "{text}");
    fs::write(path, text.replace(old, new)).expect("the file is written");
}

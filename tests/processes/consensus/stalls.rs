//! A voter that runs but makes no progress does not count, and the status names the cause.

use std::fs;

use bursar_wire::{
    alerts::Alert,
    client::Change,
    status::{Grade, MemberStall, Status},
};

use crate::support::{
    Fleet,
    disk::{Shim, Watched},
    manual::Manual,
    site, stderr_of,
    storage::{open_alerts, set_node_down_threshold},
    until, write_ahead,
};

async fn write(fleet: &Fleet, nodes: &[u64], name: &str) {
    fleet.client_of(nodes).post("sites", &site(name), Change::default()).await.expect("the write is accepted");
}

/// Waits until `observer` reports this stall of a node.
async fn until_stall(fleet: &Fleet, observer: u64, node: u64, stall: MemberStall) -> Status {
    let reports = |status: &Status| status.members.iter().any(|member| member.id == node && member.stall == Some(stall));
    until(&format!("node {node} is reported with {stall:?}"), async || fleet.status_of(observer).await.filter(reports)).await
}

async fn until_healthy(fleet: &Fleet) {
    until("the cluster is healthy", async || {
        fleet.status_of(fleet.leader().await).await.filter(|status| status.health == Grade::Ok)
    })
    .await;
}

/// Restarts a node so that its disk can hang.
async fn watch(fleet: &mut Fleet, shim: &Shim, node: u64) -> Watched {
    let disk = shim.watch(fleet, node);
    fleet.stop(node);
    fleet.restart_with(node, &disk.environment());
    fleet.wait_until_ready(node).await;
    disk
}

/// Flips a bit in the last record of a killed node's log.
fn damage_last_record(fleet: &Fleet, node: u64) {
    let file = write_ahead::log_files(&fleet.node(node).dir.join("log")).pop().expect("a write-ahead log");
    let mut bytes = fs::read(&file).expect("the log");
    let (_, end) = write_ahead::batches(&bytes).pop().expect("a record");
    bytes[end as usize - 3] ^= 0x10;
    fs::write(file, bytes).expect("the log");
}

#[tokio::test(flavor = "multi_thread")]
async fn damaged_end_of_a_log_is_restored_before_the_node_votes() {
    let mut fleet = Fleet::start();
    let leader = fleet.leader_term().await.leader;
    let [damaged, behind] = fleet.others(leader)[..] else { panic!("three nodes") };
    fleet.kill(behind);
    write(&fleet, &[leader], "only on two nodes").await;
    fleet.kill_all();
    damage_last_record(&fleet, damaged);

    // These two are a quorum, and both lack the acknowledged write.
    fleet.restart(damaged);
    fleet.restart(behind);
    until("the other node has campaigned twice", async || {
        fleet.find_metric(damaged, "bursar_raft_pre_votes_received_total").await.filter(|count| *count >= 2)
    })
    .await;
    assert_eq!(until_stall(&fleet, behind, damaged, MemberStall::LogRepair).await.leader, None);

    fleet.restart(leader);
    until_healthy(&fleet).await;
    fleet.kill(leader);
    write(&fleet, &[damaged, behind], "after the repair").await;
    assert!(fleet.site_names().await.contains(&"only on two nodes".to_owned()));
}

#[tokio::test(flavor = "multi_thread")]
async fn remedy_works_for_a_lost_voter_beside_a_damaged_log() {
    let mut fleet = Fleet::start();
    let leader = fleet.leader_term().await.leader;
    let shell = Manual::of(&fleet, &[]).shell;
    let [damaged, lost] = fleet.others(leader)[..] else { panic!("three nodes") };
    fleet.kill(lost);
    write(&fleet, &[leader], "acknowledged").await;
    fleet.kill(damaged);
    damage_last_record(&fleet, damaged);
    fleet.restart(damaged);
    until_stall(&fleet, damaged, damaged, MemberStall::LogRepair).await;
    until("the leader misses its quorum", async || {
        let status = fleet.status_of(leader).await?;
        let is_stalled = status.checks.iter().any(|check| check.code == "member_stalled");
        (is_stalled && status.stale.is_some()).then_some(())
    })
    .await;

    for command in [&["site", "add", "refused"][..], &["cluster", "remove", &lost.to_string(), "--yes"]] {
        let refused = fleet.run_command(command.iter().copied());
        let message = stderr_of(&refused);
        assert_eq!(refused.status.code(), Some(6), "{message}");
        for expected in ["Nothing was changed", "the end of its log was damaged", "bursar authority recover"] {
            assert!(message.contains(expected), "{expected}: {message}");
        }
    }
    let advice = String::from_utf8_lossy(&fleet.run_command(["status", "-o", "json"]).stdout).into_owned();
    assert!(!advice.contains("cluster remove"), "{advice}");
    let remedy = advice.split('`').find(|command| command.ends_with("--yes")).expect("a command that recovers");

    fleet.kill_all();
    shell.output_of(&remedy.replace("DIR", &fleet.node(leader).dir.display().to_string()));
    fleet.restart(leader);
    fleet.wait_until_ready(leader).await;
    write(&fleet, &[leader], "after the recovery").await;
    assert!(fleet.site_names().await.contains(&"acknowledged".to_owned()));
}

#[tokio::test(flavor = "multi_thread")]
async fn only_voter_reports_a_damaged_end_of_its_log() {
    let mut fleet = Fleet::start();
    for node in ["2", "3"] {
        assert!(fleet.run_command(["cluster", "remove", node, "--wait", "--yes"]).status.success());
    }
    write(&fleet, &[1], "perhaps lost").await;
    fleet.kill_all();
    damage_last_record(&fleet, 1);
    fleet.restart(1);
    let is_reported =
        |alert: &Alert| alert.kind.as_str() == "corruption_found" && alert.text.contains("no other voter has a copy");
    until("the alert", async || open_alerts(&fleet).await.into_iter().find(is_reported)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn running_leader_sends_a_lost_record_again() {
    let mut fleet = Fleet::start();
    let leader = fleet.leader_term().await.leader;
    let [damaged, other] = fleet.others(leader)[..] else { panic!("three nodes") };
    fleet.kill(other);
    write(&fleet, &[leader], "acknowledged by the follower").await;
    fleet.restart(other);
    until_healthy(&fleet).await;
    fleet.kill(damaged);
    damage_last_record(&fleet, damaged);
    fleet.restart(damaged);
    fleet.wait_until_ready(damaged).await;
    fleet.kill(other);
    write(&fleet, &[leader, damaged], "needs the repaired node").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn leader_with_a_hung_disk_is_replaced_and_does_not_count() {
    let Some(shim) = Shim::build() else { return };
    let mut fleet = Fleet::start();
    set_node_down_threshold(&fleet.client(), 5_000).await;
    let disk = watch(&mut fleet, shim, 1).await;
    until("node 1 leads", async || {
        fleet.run_command(["cluster", "transfer-leadership", "--to", "1", "--yes"]).status.success().then_some(())
    })
    .await;

    disk.hang(true);
    let successor = fleet.leader_among(&[2, 3]).await;
    // A new leader counts a follower only from its first acknowledgement on.
    fleet.wait_until_ready(successor).await;
    write(&fleet, &[successor], "without the hung node").await;
    let status = until_stall(&fleet, successor, 1, MemberStall::Disk).await;
    assert_eq!((status.health, status.fault_tolerance.voters_reachable), (Grade::Warn, Some(2)));
    let [check] = &status.checks[..] else { panic!("{:?}", status.checks) };
    assert!(check.summary.contains("its disk does not complete a sync") && !check.remedy.contains("Start"), "{check:?}");
    assert_eq!(fleet.metric(1, "bursar_ready").await, 0);
    until("the alert names the disk", async || {
        let alerts = fleet.client_of(&[successor]).get("alerts", &()).await.ok()?;
        String::from_utf8_lossy(&alerts.body).contains("sync_hangs").then_some(())
    })
    .await;

    disk.hang(false);
    until_healthy(&fleet).await;
    assert!(open_alerts(&fleet).await.iter().all(|alert| alert.kind.as_str() != "authority_node_down"));
}

#[tokio::test(flavor = "multi_thread")]
async fn hung_disk_of_an_idle_follower_is_noticed() {
    let Some(shim) = Shim::build() else { return };
    let mut fleet = Fleet::start();
    let leader = fleet.leader_term().await.leader;
    let [hung, other] = fleet.others(leader)[..] else { panic!("three nodes") };
    let disk = watch(&mut fleet, shim, hung).await;
    disk.hang(true);
    let status = until_stall(&fleet, leader, hung, MemberStall::Disk).await;
    assert_eq!(status.fault_tolerance.voters_reachable, Some(2));

    fleet.kill(other);
    until("the leader is not ready", async || (fleet.find_metric(leader, "bursar_ready").await? == 0).then_some(())).await;
    disk.hang(false);
    write(&fleet, &[leader, hung], "after the disk has returned").await;
}

//! The production fleet in simulations that a sweep of the first seeds does not contain.

use std::fs;

use bursar_simulations::faults::points::{Crash, with_archives};
use bursar_simulations::machine::network::Distances;
use bursar_simulations::plan::{
    Accident, Action, Fault, FaultKind, Feature, FleetOverrides, Knobs, Operation, Plan, Role, UPGRADE_OPERATOR,
};
use bursar_testing::scaled;

use crate::support::plan_items::{empty_plan, fault, kill, operation};
use crate::support::program::{simulate, text};

/// The time for a move with a crash, and for its cleanup.
const MOVE_MS: u64 = 8_000;

/// Four nodes, one of which restarts with its keys and new stores. The injected bug `wiped-node-accepted` makes this plan fail.
#[test]
fn node_with_new_stores_is_rejected_under_its_old_id() {
    let trace = trace_of_saved(include_str!("scenarios/node_with_new_stores.json"));
    assert_in_order(
        &trace,
        &[" lost all but its keys", "(foreign_store)", " authority_node.removed ", " authority_node.joined "],
    );
}

/// Nodes and servers are replaced, and calls get lost or are repeated.
#[test]
fn lost_machines_are_replaced_under_load() {
    let trace = trace_of_saved(include_str!("scenarios/lost_machines.json"));
    assert_in_order(&trace, &[" authority_node.removed ", " authority_node.joined "]);
    assert_in_order(&trace, &[" fault LostServer ", " server.replaced "]);
    for effect in ["effect: Lost", "effect: Repeated"] {
        assert_in_order(&trace, &[effect, " authority_node.joined "]);
    }
}

/// A saved plan keeps its scenario when the generator changes. A seed does not.
fn trace_of_saved(plan: &str) -> String {
    trace_of(&Plan::from_json(plan).unwrap())
}

#[track_caller]
fn assert_in_order(mut trace: &str, expected: &[&str]) {
    for text in expected {
        (_, trace) = trace.split_once(text).unwrap_or_else(|| panic!("{text:?} is missing from the sequence {expected:?}"));
    }
}

/// Without faults, the upgrade is finalized, and another one is refused during the waiting period.
#[test]
fn all_machines_switch_to_a_release() {
    let overrides = FleetOverrides { authority_nodes: Some(3), storage_servers: Some(2), tls: None };
    let mut plan = empty_plan(2, overrides, []);
    plan.knobs.first_release = 0;
    let client = plan.knobs.clients + UPGRADE_OPERATOR;
    let start = Operation { at_ms: 1_000, client, action: Action::StartUpgrade, subject: 1 };
    let trace = trace_of(&Plan { operations: vec![start], ..plan });
    for expected in [" upgrade 1 installed\n", " upgrade 1 finalized\n", " start_upgrade_early 3 refused upgrade_blocked "] {
        assert!(trace.contains(expected), "{expected}");
    }
}

#[test]
fn damaged_release_file_is_reported_and_fetched_again() {
    let plan = empty_plan(2, FleetOverrides { authority_nodes: Some(3), storage_servers: Some(0), tls: None }, []);
    let operations = vec![operation(1, Action::AddRelease, 2), operation(21, Action::StartUpgrade, 2)];
    let faults = vec![fault(20, 20, FaultKind::DamagedRelease { process: "authority-2".to_owned() })];
    let trace = trace_of(&Plan { faults, operations, ..plan });
    assert_in_order(&trace, &[" fault DamagedRelease ", " alert corruption_found ", " upgrade 1 finalized\n"]);
}

/// The events that a node has missed expire while it is down. Afterwards, all machines lose power.
#[test]
fn node_catches_up_from_below_the_floor() {
    let overrides = FleetOverrides { authority_nodes: Some(3), storage_servers: Some(2), tls: None };
    let plan = empty_plan(2, overrides, []);
    let mut operations = vec![Operation { at_ms: 2_000, client: 0, action: Action::SetRetention, subject: 5 }];
    let create =
        |subject: u32| Operation { at_ms: 10_000 + 1_000 * u64::from(subject), client: 0, action: Action::Create, subject };
    operations.extend((1..=20).map(create));
    let faults = vec![
        Fault { at_ms: 10_000, for_ms: 45_000, kind: FaultKind::Kill { process: "authority-3".to_owned() } },
        Fault { at_ms: 70_000, for_ms: 2_000, kind: FaultKind::PowerLossEverywhere },
    ];
    let knobs = Knobs { followers: 1, log_kept: 0, ..plan.knobs.clone() };
    let trace = trace_of(&Plan { duration_ms: 80_000, knobs, faults, operations, ..plan });
    for expected in [" set_retention 5 done ", " cluster.floor_raised "] {
        assert!(trace.contains(expected), "{expected}");
    }
}

/// Only the clock of the first node is right, and that node needs a snapshot. The others once passed the leadership to it every two
/// seconds, and each election that followed interrupted the snapshot.
#[test]
fn leader_with_a_wrong_clock_waits_for_its_successor() {
    let mut plan = empty_plan(3, FleetOverrides { authority_nodes: Some(3), storage_servers: Some(0), tls: Some(false) }, []);
    plan.topology.distances = Distances { latency_ms: vec![vec![1]], jitter_ms: 1, buffer_bytes: 4 << 10 };
    for (host, offset_ms) in plan.topology.hosts.iter_mut().zip([0, 20_000, -20_000]) {
        (host.site, host.clock_offset_ms, host.clock_drift_ppm) = (0, offset_ms, 0);
    }
    let slow =
        |other: &str| FaultKind::SlowLink { one: "a1".into(), other: other.into(), added_ms: 100, bytes_per_second: 10_000_000 };
    let faults = vec![fault(2, 15, kill("authority-1")), fault(15, 60, slow("a2")), fault(15, 60, slow("a3"))];
    let create = |subject: u32| Operation { at_ms: 5_000 + 50 * u64::from(subject), client: 0, action: Action::Create, subject };
    let knobs = Knobs { checkpoint_every: 10, log_kept: 0, clients: 1, followers: 0, job_ms: 1, ..plan.knobs.clone() };
    let trace = trace_of(&Plan { knobs, faults, operations: (0..100).map(create).collect(), ..plan });
    assert_in_order(&trace, &[" authority-1 is killed", " a1 authority-1 leader.elected", " all faults ended"]);
    assert_eq!(trace.matches(" leader.elected").count(), 3, "at the start, after the kill, and after the snapshot");
}

/// Five voters 400 ms apart with default settings, and a sixth node that does not vote. The leader moves to a preferred node, whose
/// log is then damaged. With one disk hanging, the status claims to tolerate one more failure, and is right.
#[test]
fn distant_nodes_survive_what_their_status_claims() {
    let overrides = FleetOverrides { authority_nodes: Some(6), storage_servers: Some(1), tls: Some(false) };
    let mut plan = empty_plan(0, overrides, []);
    plan.topology.distances.latency_ms = vec![vec![1, 200, 200], vec![200, 1, 200], vec![200, 200, 1]];
    (0..).zip(&mut plan.topology.hosts).for_each(|(index, host)| host.site = index % 3);
    let node = |number: u64| format!("authority-{number}");
    let faults = vec![
        Fault { at_ms: 0, for_ms: 0, kind: FaultKind::NonVotingNode { process: node(6) } },
        Fault { at_ms: 1_000, for_ms: 0, kind: FaultKind::PreferredLeader { process: node(2) } },
        Fault { at_ms: 100_000, for_ms: 1_000, kind: FaultKind::DamagedLogTail { process: node(2) } },
    ];
    let left_broken = vec![FaultKind::HangingSystemDisk { host: "a3".to_owned() }, FaultKind::KillTolerated];
    let knobs = Knobs { followers: 0, ..plan.knobs.clone() };
    let trace = trace_of(&Plan { duration_ms: 110_000, knobs, faults, left_broken, ..plan });
    assert_in_order(
        &trace,
        &[
            " authority_node.joined_as_learner ",
            " site.leader_rank_set ",
            " a2 authority-2 leader.elected",
            " fault DamagedLogTail ",
            "log repaired",
            " the status claims to tolerate 1 failures",
        ],
    );
}

/// Two of three nodes run, but one lacks an acknowledged write, and the other one has lost it.
#[test]
fn damaged_log_elects_no_leader_until_its_write_returns() {
    let overrides = FleetOverrides { authority_nodes: Some(3), storage_servers: Some(1), tls: Some(false) };
    let kind = FaultKind::DamagedLogOfMajority { process: "authority-2".to_owned() };
    let faults = vec![Fault { at_ms: 1_000, for_ms: 8_000, kind }];
    let operations = vec![Operation { at_ms: 2_000, client: 0, action: Action::Create, subject: 0 }];
    let trace = trace_of(&Plan { duration_ms: 15_000, faults, operations, ..empty_plan(0, overrides, []) });

    let (before, after) = trace.split_once(" fault DamagedLogOfMajority ").unwrap();
    assert!(before.contains(" create 0 done "));
    let (without_leader, _) = after.split_once(" leader.elected").unwrap();
    let starts = without_leader.lines().filter(|line| line.contains(" host ") && line.ends_with(" starts"));
    assert_eq!(starts.count(), 3);
    assert!(after.contains("log repaired"));
}

/// The follower takes the refusals for the end of the leader's process. `stable-leader` checks that it wins no election.
#[test]
fn link_that_refuses_connections_causes_no_election() {
    let overrides = FleetOverrides { authority_nodes: Some(3), storage_servers: Some(2), tls: Some(false) };
    let faults = vec![Fault { at_ms: 20_000, for_ms: 10_000, kind: FaultKind::RefusedLeader { host: "a2".to_owned() } }];
    let trace = trace_of(&Plan { duration_ms: 35_000, faults, ..empty_plan(2, overrides, []) });
    let (_, after) = trace.split_once(" fault RefusedLeader ").unwrap();
    assert!(after.contains("leader refuses connections") && !after.contains(" leader.elected"));
}

#[test]
fn moves_survive_a_kill_at_every_point() {
    crash_at_every_point(Crash::Exit);
}

#[test]
fn moves_survive_a_power_loss_at_every_point() {
    crash_at_every_point(Crash::PowerLoss);
}

/// The archive moves there and back for each point, so s1 is the source and the target. Its device keeps writing.
fn crash_at_every_point(crash: Crash) {
    let (points, _) = server_points();
    // A trigger stays set until its point is passed, and the spare moves make up for slow ones.
    let mut plan = plan_of_moves(2 * points.len() as u64 + 4);
    for (round, point) in (0..).zip(&points) {
        plan.faults.push(crash_at(round * 2 * MOVE_MS, "s1", point, 1, crash));
    }
    let of_leader = with_archives(Role::Authority);
    plan.faults.extend((1..).zip(of_leader).map(|(round, point)| crash_at(round * 2 * MOVE_MS, "a1", point, 1, crash)));
    plan.faults.sort_by_key(|fault| fault.at_ms);
    let actions = [Action::PutObject, Action::PutWithOldTicket, Action::PutObject, Action::DeleteObject, Action::GetObject];
    let times = (MOVE_MS..plan.duration_ms).step_by(700);
    let backups =
        times.zip(actions.into_iter().cycle()).map(|(at_ms, action)| Operation { at_ms, client: 0, action, subject: 500 });
    plan.operations.extend(backups);
    plan.operations.sort_by_key(|operation| operation.at_ms);

    let trace = trace_of(&plan);
    for point in points.iter().chain(of_leader) {
        assert!(trace.contains(&format!(" ends at {point}\n")), "no crash at {point}");
    }
    assert!(trace.contains(" refused archive_moving "), "no write met a seal");
    let switches = trace.matches(" move.switched ").count();
    assert!(switches > points.len() / 2, "only {switches} moves have switched the home");
}

/// Those of all archives, and those of repositories.
fn server_points() -> (Vec<&'static str>, Vec<&'static str>) {
    with_archives(Role::StorageServer).iter().partition(|point| !point.starts_with("repository."))
}

/// In each round, two backups, a prune and a rollback pass all points, and the home of the repository crashes at one.
#[test]
fn repositories_survive_a_crash_at_every_point() {
    const ROUND_MS: u64 = 20_000;
    let (_, points) = server_points();
    let crashes: Vec<_> = points.iter().flat_map(|point| [(point, Crash::Exit), (point, Crash::PowerLoss)]).collect();
    let mut plan = Plan { duration_ms: (crashes.len() as u64 + 2) * ROUND_MS, operations: Vec::new(), ..plan_of_moves(0) };
    for (begin_ms, (point, crash)) in (0..).step_by(ROUND_MS as usize).zip(&crashes) {
        plan.faults.extend(["s1", "s2"].map(|host| crash_at(begin_ms, host, point, 1, *crash)));
    }
    let round = [Action::BackUp, Action::BackUp, Action::Prune, Action::RollBack, Action::CheckRepository];
    for (at_ms, action) in (1_000..plan.duration_ms).step_by(ROUND_MS as usize / round.len()).zip(round.into_iter().cycle()) {
        plan.operations.push(Operation { at_ms, client: 0, action, subject: 10_000 });
        // Nothing expires until the operator has accepted the deletions.
        if action == Action::CheckRepository {
            plan.operations.push(Operation { at_ms: at_ms + 1, client: 0, action: Action::ReleaseTrash, subject: 10_000 });
        }
    }
    let trace = trace_of(&plan);
    for point in &points {
        assert!(trace.contains(&format!(" ends at {point}\n")), "no crash at {point}");
    }
    for expected in [" prune 10000 done ", " archive.rolled_back ", " archive.trash_expired "] {
        assert!(trace.contains(expected), "{expected}");
    }
}

/// The only node loses power after the first decision of one move, after the second one of the next move, and so on.
#[test]
fn moves_survive_a_leader_crash_at_every_step() {
    const STEPS: u64 = 7;
    // Servers need some seconds to notice the power loss and to reconnect. A move must end before the next one is requested.
    const SLOWER: u64 = 4;
    let mut plan = plan_of_moves(STEPS + 2);
    let moves = Vec::from_iter(plan.operations.extract_if(.., |operation| operation.action == Action::MoveArchive));
    // A move can time out after the crash, so the home is unknown. The client skips the request that names it.
    for planned in moves {
        plan.operations.extend([1, 2].map(|subject| Operation { at_ms: planned.at_ms * SLOWER, subject, ..planned }));
    }
    plan.duration_ms *= SLOWER;
    let crash = |step| crash_at((step + 2) * SLOWER * MOVE_MS - 1, "a1", "ledger.committed", step, Crash::PowerLoss);
    plan.faults = (1..=STEPS).map(crash).collect();
    let trace = trace_of(&plan);
    let [crashes, switches] = [" ends at ledger.committed", " move.switched "].map(|text| trace.matches(text).count() as u64);
    assert!(crashes >= STEPS - 2 && switches >= STEPS - 2, "{crashes} crashes, {switches} switches");
}

/// Each server also loses power during a repair.
#[test]
fn damaged_homes_are_repaired_from_their_leftovers() {
    const MOVES: u64 = 6;
    let mut plan = plan_of_moves(MOVES);
    for (choice, at_ms) in (0..).step_by(7_919).zip((MOVE_MS..plan.duration_ms).step_by(700)) {
        let accident = if choice % 2 == 0 { Accident::FlippedBit } else { Accident::VanishedFile };
        plan.faults.push(Fault { at_ms, for_ms: 0, kind: FaultKind::DamagedHome { accident, choice } });
    }
    // The device writes nothing more, so only a repair passes this point.
    plan.faults.extend(["s1", "s2"].map(|host| crash_at(MOVE_MS, host, "archive.put.renamed", 2, Crash::PowerLoss)));
    plan.faults.sort_by_key(|fault| fault.at_ms);
    let trace = trace_of(&plan);
    for expected in [
        "fault DamagedHome { accident: FlippedBit",
        "fault DamagedHome { accident: VanishedFile",
        " ends at archive.put.renamed",
        " archive.checked ",
    ] {
        assert!(trace.contains(expected), "{expected}");
    }
}

#[test]
fn archives_survive_random_faults() {
    let overrides = FleetOverrides { authority_nodes: Some(3), ..FleetOverrides::default() };
    // Seed 0 uses TLS.
    let traces = (0..scaled(1, 3)).map(|seed| trace_of(&Plan::of_seed_with_archives(seed, overrides))).collect::<String>();
    for expected in [" put_object 1 done ", " move.switched ", " move.cleaned ", " archive.usage_measured "] {
        assert!(traces.contains(expected), "{expected}");
    }
}

/// One node, and two servers with one disk each. Device 0 fills its archive, which then moves to each store point in turn.
fn plan_of_moves(moves: u64) -> Plan {
    let overrides = FleetOverrides { authority_nodes: Some(1), storage_servers: Some(2), tls: Some(false) };
    let mut plan = empty_plan(1, overrides, [Feature::Archives]);
    plan.topology.distances = Distances { latency_ms: vec![vec![1]], jitter_ms: 1, buffer_bytes: 64 << 10 };
    for host in &mut plan.topology.hosts {
        (host.site, host.clock_offset_ms, host.clock_drift_ppm) = (0, 0, 0);
        host.disks.truncate(1);
    }
    let knobs = Knobs {
        job_ms: 1,
        quota_bytes: 512 << 10,
        clients: 1,
        followers: 0,
        heartbeat_ms: 100,
        detection_window_ms: 8_000,
        ..plan.knobs.clone()
    };
    let puts = (1..=12).map(|number| Operation { at_ms: 500 * number, client: 0, action: Action::PutObject, subject: 4_000 });
    let move_to = |(number, subject)| Operation { at_ms: number * MOVE_MS, client: 1, action: Action::MoveArchive, subject };
    let operations = puts.chain((1..=moves).zip([1, 2].into_iter().cycle()).map(move_to)).collect();
    Plan { duration_ms: (moves + 1) * MOVE_MS, knobs, operations, ..plan }
}

fn crash_at(at_ms: u64, host: &str, point: &str, nth: u64, crash: Crash) -> Fault {
    Fault { at_ms, for_ms: 500, kind: FaultKind::CrashAtPoint { host: host.to_owned(), point: point.to_owned(), nth, crash } }
}

/// Replays a plan, which must pass.
fn trace_of(plan: &Plan) -> String {
    let directory = tempfile::tempdir().unwrap();
    let [file, trace] = ["plan.json", "trace.txt"].map(|name| directory.path().join(name));
    fs::write(&file, plan.to_json()).unwrap();
    let replayed = simulate(&["replay", text(&file), "--trace", text(&trace)]);
    assert!(replayed.succeeded, "{}{}", replayed.out, replayed.error);
    fs::read_to_string(trace).unwrap()
}

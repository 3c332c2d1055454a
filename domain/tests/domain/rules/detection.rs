//! The planner of failure detection.

use bursar_domain::{
    Command, ServerId, Text, Timestamp,
    plan::failure_detection::{HeartbeatMonitor, WINDOW_MS, plan},
    server::{self, Intent},
};
use bursar_testing::Dice;
use proptest::prelude::*;

use super::{fleet::*, notation::*, servers::an_offline_server};

/// The check interval of the leader.
const CHECK_INTERVAL_MS: u64 = WINDOW_MS / 10;
/// The heartbeat interval of the servers.
const HEARTBEAT_INTERVAL_MS: u64 = WINDOW_MS / 3;

fn report_offline() -> Command {
    Command::Server(server::Command::WentOffline { server: FIRST })
}

fn report_online() -> Command {
    Command::Server(server::Command::CameOnline { server: FIRST })
}

fn end_maintenance() -> Command {
    Command::Server(server::Command::EndMaintenance { server: FIRST })
}

/// A leader that was elected at time 0.
fn a_leader() -> HeartbeatMonitor {
    HeartbeatMonitor::new(WINDOW_MS, 0)
}

/// Runs the regular checks of a period.
fn check_until(monitor: &mut HeartbeatMonitor, from_ms: u64, to_ms: u64) {
    for at_ms in (from_ms..to_ms).step_by(usize::try_from(CHECK_INTERVAL_MS).expect("it fits")) {
        monitor.begin_check(at_ms, Some(0));
    }
    monitor.begin_check(to_ms, Some(0));
}

fn planned(given: Given, monitor: &HeartbeatMonitor) -> Vec<Command> {
    plan(&given.into_state(), monitor, START)
}

#[test]
fn silent_server_goes_offline_after_the_window() {
    let mut monitor = a_leader();
    monitor.record_heartbeat(FIRST, guid(1), 1_000);
    check_until(&mut monitor, 0, 1_000 + WINDOW_MS - 1);
    assert_eq!(planned(servers(1), &monitor), []);
    monitor.begin_check(1_000 + WINDOW_MS, Some(0));
    assert_eq!(planned(servers(1), &monitor), [report_offline()]);
    assert_eq!(planned(an_offline_server(), &monitor), [], "once");
}

#[test]
fn new_leader_restarts_the_window() {
    let mut monitor = HeartbeatMonitor::new(WINDOW_MS, 50_000);
    check_until(&mut monitor, 50_000, 50_000 + WINDOW_MS - 1);
    assert_eq!(planned(servers(2), &monitor), []);
    monitor.begin_check(50_000 + WINDOW_MS, Some(0));
    assert_eq!(planned(servers(2), &monitor).len(), 2);
}

#[test]
fn returning_fleet_delays_the_detection_by_at_most_three_windows() {
    // The first server never returns. Others do, before each check up to `until_ms`.
    let reported_at_ms = |per_check: u64, until_ms: u64| {
        let (state, mut monitor) = (servers(1).into_state(), a_leader());
        (1..).map(|check| check * CHECK_INTERVAL_MS).find(|&at_ms| {
            for number in (0..per_check).filter(|_| at_ms <= until_ms) {
                monitor.record_heartbeat(ServerId(at_ms + number), guid(2), at_ms);
            }
            monitor.begin_check(at_ms, Some(0));
            !plan(&state, &monitor, START).is_empty()
        })
    };
    assert_eq!(reported_at_ms(19, u64::MAX), Some(WINDOW_MS));
    assert_eq!(reported_at_ms(20, 6_000), Some(6_000 + WINDOW_MS));
    assert_eq!(reported_at_ms(20, u64::MAX), Some(4 * WINDOW_MS));
}

#[test]
fn paused_leader_restarts_the_window() {
    let mut monitor = a_leader();
    check_until(&mut monitor, 0, WINDOW_MS - CHECK_INTERVAL_MS);
    let resumed_ms = 10 * WINDOW_MS;
    monitor.begin_check(resumed_ms, Some(0));
    assert_eq!(planned(servers(1), &monitor), []);
    check_until(&mut monitor, resumed_ms, resumed_ms + WINDOW_MS - 1);
    assert_eq!(planned(servers(1), &monitor), []);
    monitor.begin_check(resumed_ms + WINDOW_MS, Some(0));
    assert_eq!(planned(servers(1), &monitor), [report_offline()]);
}

/// A leader that cannot reach a majority rejects heartbeats.
#[test]
fn unconfirmed_leader_restarts_the_window() {
    let mut monitor = a_leader();
    check_until(&mut monitor, 0, WINDOW_MS - 1);
    monitor.begin_check(WINDOW_MS, Some(WINDOW_MS / 8 + 1));
    assert_eq!(planned(servers(1), &monitor), []);
    check_until(&mut monitor, WINDOW_MS, 2 * WINDOW_MS - 1);
    assert_eq!(planned(servers(1), &monitor), []);
    monitor.begin_check(2 * WINDOW_MS, Some(0));
    assert_eq!(planned(servers(1), &monitor), [report_offline()]);
}

/// A new leader that no majority has confirmed yet.
#[test]
fn window_starts_with_the_first_confirmation() {
    let mut monitor = a_leader();
    for at_ms in (0..=3 * WINDOW_MS).step_by(usize::try_from(CHECK_INTERVAL_MS).expect("it fits")) {
        monitor.begin_check(at_ms, None);
    }
    check_until(&mut monitor, 3 * WINDOW_MS, 4 * WINDOW_MS - 1);
    assert_eq!(planned(servers(1), &monitor), []);
    monitor.begin_check(4 * WINDOW_MS, Some(0));
    assert_eq!(planned(servers(1), &monitor), [report_offline()]);
}

#[test]
fn slightly_late_confirmation_is_ignored() {
    let mut monitor = a_leader();
    check_until(&mut monitor, 0, WINDOW_MS - 1);
    monitor.begin_check(WINDOW_MS, Some(WINDOW_MS / 8));
    assert_eq!(planned(servers(1), &monitor), [report_offline()]);
}

#[test]
fn slightly_late_check_is_ignored() {
    let mut monitor = a_leader();
    for at_ms in [WINDOW_MS / 3, 2 * (WINDOW_MS / 3), WINDOW_MS] {
        monitor.begin_check(at_ms, Some(0));
    }
    assert_eq!(planned(servers(1), &monitor), [report_offline()]);
}

#[test]
fn server_comes_online_with_its_next_heartbeat() {
    let mut monitor = a_leader();
    monitor.begin_check(CHECK_INTERVAL_MS, Some(0));
    assert_eq!(planned(an_offline_server(), &monitor), [], "the start of the window is not a heartbeat");
    monitor.record_heartbeat(FIRST, guid(1), CHECK_INTERVAL_MS);
    assert_eq!(planned(an_offline_server(), &monitor), [report_online()]);
}

#[test]
fn heartbeats_of_a_replaced_machine_are_ignored() {
    let mut monitor = a_leader();
    monitor.record_heartbeat(FIRST, guid(2), 0);
    assert_eq!(planned(an_offline_server(), &monitor), []);
    check_until(&mut monitor, 0, WINDOW_MS - 1);
    monitor.record_heartbeat(FIRST, guid(2), WINDOW_MS - 1);
    monitor.begin_check(WINDOW_MS, Some(0));
    assert_eq!(planned(servers(1), &monitor), [report_offline()]);
}

#[test]
fn joining_and_removed_servers_are_ignored() {
    let mut monitor = a_leader();
    monitor.record_heartbeat(FIRST, guid(1), 0);
    check_until(&mut monitor, 0, 2 * WINDOW_MS);
    assert_eq!(planned(a_destination().and(added(1)), &monitor), []);
    let gone = server::Event::Removed { server: FIRST, destination: DESTINATION };
    assert_eq!(planned(servers(1).and([gone.into()]), &monitor), []);
}

#[test]
fn maintenance_ends_at_its_time() {
    let intent =
        Intent::Maintenance { until: START.plus_ms(10), reason: Text::parse("reason", "new disks").expect("valid text") };
    let given = || servers(1).and([server::Event::Intended { server: FIRST, intent: intent.clone() }.into()]);
    let at = |now| plan(&given().into_state(), &a_leader(), now);
    assert_eq!(at(START.plus_ms(9)), []);
    assert_eq!(at(START.plus_ms(10)), [end_maintenance()]);
    let mut silent = a_leader();
    check_until(&mut silent, 0, WINDOW_MS);
    assert_eq!(plan(&given().into_state(), &silent, START), [report_offline()], "maintenance does not prevent detection");
    assert_eq!(plan(&given().into_state(), &silent, Timestamp(u64::MAX)), [report_offline()], "one command at a time");
}

#[test]
fn unknown_servers_are_forgotten() {
    let mut monitor = a_leader();
    monitor.record_heartbeat(FIRST, guid(1), 0);
    monitor.record_heartbeat(SECOND, guid(2), 0);
    let state = servers(1).into_state();
    monitor.remove_unknown_servers(&state);
    let mut known = a_leader();
    known.record_heartbeat(FIRST, guid(1), 0);
    // A check resets the count of servers that have returned.
    monitor.begin_check(0, Some(0));
    known.begin_check(0, Some(0));
    assert_eq!(monitor, known);
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 200, failure_persistence: None, ..ProptestConfig::default() })]

    /// Servers send heartbeats until they fail, and leaders change and pause. A server is never reported as offline within a
    /// window after its last heartbeat, a change of leader or a pause. A failed server is reported as soon as one leader has
    /// run for a whole window without interruption.
    #[test]
    fn exactly_the_failed_servers_are_detected(seed: u64) {
        let mut dice = Dice::new(seed);
        let state = servers(3).into_state();
        let fails_at_ms: Vec<u64> = (0..3).map(|_| dice.below(20 * WINDOW_MS)).collect();
        let offset_ms: Vec<u64> = (0..3).map(|_| dice.below(HEARTBEAT_INTERVAL_MS)).collect();
        let mut monitor = a_leader();
        let (mut now_ms, mut undisturbed_since_ms, mut delivered_until_ms) = (0, 0, 0);
        while now_ms < 24 * WINDOW_MS {
            let step_ms = match dice.below(60) {
                0 => WINDOW_MS / 3 + 1 + dice.below(3 * WINDOW_MS),
                _ => CHECK_INTERVAL_MS,
            };
            now_ms += step_ms;
            if dice.chance(1) {
                monitor = HeartbeatMonitor::new(WINDOW_MS, now_ms);
                (undisturbed_since_ms, delivered_until_ms) = (now_ms, now_ms);
                continue;
            }
            if step_ms > WINDOW_MS / 3 {
                // Heartbeats during the pause are lost.
                (undisturbed_since_ms, delivered_until_ms) = (now_ms, now_ms);
            }
            for (index, server) in state.servers().iter().enumerate() {
                let heartbeats = (0..).map(|count| offset_ms[index] + count * HEARTBEAT_INTERVAL_MS);
                let heartbeats = heartbeats.skip_while(|at_ms| *at_ms < delivered_until_ms).take_while(|at_ms| *at_ms < now_ms);
                for at_ms in heartbeats.filter(|at_ms| *at_ms < fails_at_ms[index]) {
                    monitor.record_heartbeat(server.id, server.facts.guid, at_ms);
                }
            }
            delivered_until_ms = now_ms;
            monitor.begin_check(now_ms, Some(0));
            let failed = plan(&state, &monitor, START);
            for (index, server) in state.servers().iter().enumerate() {
                let is_failed = failed.contains(&Command::Server(server::Command::WentOffline { server: server.id }));
                let silent_ms = now_ms.saturating_sub(fails_at_ms[index].max(undisturbed_since_ms));
                prop_assert!(!is_failed || silent_ms + HEARTBEAT_INTERVAL_MS >= WINDOW_MS, "{} reported as offline at {now_ms}", server.id);
                prop_assert!(!is_failed || now_ms - undisturbed_since_ms >= WINDOW_MS, "{} reported as offline too early", server.id);
                prop_assert!(!is_failed || now_ms > fails_at_ms[index], "{} reported as offline, but is running", server.id);
                prop_assert!(is_failed || silent_ms < WINDOW_MS, "{} has failed, but is not reported at {now_ms}", server.id);
            }
        }
    }
}

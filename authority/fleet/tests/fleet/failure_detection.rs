//! Failure detection with the default window.

use std::{sync::Arc, time::Duration};

use bursar_domain::{
    AuthorityNodeId, Command, ObjectRef, ServerId, State, alert,
    server::{self, Condition},
};
use bursar_net::Lane;
use bursar_protocol::{MemberId, PortRole, ProbeOutcome, ProbeReport, Probed};
use bursar_testing::TestClock;
use bursar_wire::servers::{PathState, PortPath, PortProbe};
use tokio::time::{Instant, sleep};

use crate::{
    cluster::{Cluster, DESTINATION, Running, address_of, soon, stop_all},
    machine::{Joined, Machine},
};

/// Joined machines that send heartbeats.
async fn members<const N: usize>(cluster: &Cluster, running: &Running) -> [(Joined, tokio::task::JoinHandle<()>); N] {
    let mut members = Vec::new();
    for number in 1..=u8::try_from(N).unwrap() {
        let machine = Machine::new(cluster, number);
        let waiting = machine.wait_for_join_at(cluster, &machine.primary()).await;
        let (server, _) = machine.add_to_fleet(cluster, running, DESTINATION).await;
        let joined = machine.wait_until_joined(cluster).await;
        waiting.abort();
        let heartbeats = joined.send_heartbeats();
        running.until_server(server, Condition::Online).await;
        members.push((joined, heartbeats));
    }
    members.try_into().unwrap_or_else(|_| unreachable!())
}

/// Whether there ever was an offline alert for the server.
fn has_offline_alert(state: &State, server: ServerId) -> bool {
    state.alerts().iter().any(|alert| alert.kind == alert::Kind::ServerOffline && alert.subject == server.into())
}

#[tokio::test(start_paused = true)]
async fn silent_server_goes_offline_until_its_next_heartbeat() {
    let cluster = Cluster::new();
    let first = cluster.found().await;
    let [(silent, heartbeats), (other, _other_heartbeats)] = members(&cluster, &first).await;
    sleep(Duration::from_secs(60)).await;
    assert!(first.node.latest().alerts().iter().next().is_none(), "a server that sends heartbeats raises no alert");

    heartbeats.abort();
    let last_heartbeat = Instant::now();
    first.until_server(silent.server, Condition::Offline).await;
    let (window, interval, check) = (Duration::from_secs(15), Duration::from_secs(5), Duration::from_millis(1_500));
    let found_after = last_heartbeat.elapsed();
    assert!(found_after + interval >= window && found_after <= window + 2 * check, "{found_after:?}");
    assert!(has_offline_alert(&first.node.latest(), silent.server) && !has_offline_alert(&first.node.latest(), other.server));

    silent.send_heartbeat(1).await;
    let received = Instant::now();
    first.until_server(silent.server, Condition::Online).await;
    assert!(received.elapsed() <= 2 * check, "{:?}", received.elapsed());
    first.stop().await;
}

#[tokio::test(start_paused = true)]
async fn new_leader_detects_failures_without_false_alerts() {
    let cluster = Cluster::new();
    let mut nodes = cluster.three().await;
    let [(member, heartbeats), (other, _other_heartbeats)] = members(&cluster, &nodes[0]).await;
    sleep(Duration::from_secs(20)).await;
    // The servers have to find another node, and that node a leader.
    nodes.remove(0).stop().await;
    sleep(Duration::from_secs(120)).await;
    let state = nodes[0].node.latest();
    assert!(!has_offline_alert(&state, member.server) && !has_offline_alert(&state, other.server));
    assert_eq!(state.servers().get(member.server).unwrap().condition, Condition::Online);

    heartbeats.abort();
    nodes[0].until_server(member.server, Condition::Offline).await;
    assert!(!has_offline_alert(&nodes[0].node.latest(), other.server));
    stop_all(nodes).await;
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: runs in make test-full"]
async fn clocks_are_compared_only_after_a_fleet_has_reconnected() {
    let cluster = Cluster::new();
    let mut nodes = cluster.three().await;
    let [mut delayed, others @ ..] = members::<81>(&cluster, &nodes[0]).await.map(|(member, heartbeats)| {
        heartbeats.abort();
        member
    });
    nodes.remove(0).stop().await;

    // The leader cannot tell delayed heartbeats from a clock that is behind.
    delayed.clock = Arc::new(TestClock::stopped_at(cluster.clock.now().0));
    let mut heartbeats = vec![delayed.send_heartbeats()];
    let (returning, failed) = others.split_at(60);
    for group in returning.chunks(20) {
        sleep(Duration::from_secs(11)).await;
        heartbeats.extend(group.iter().map(Joined::send_heartbeats));
    }
    nodes[0].until_server(failed[0].server, Condition::Offline).await;
    sleep(Duration::from_secs(20)).await;
    let (kind, subject) = (alert::Kind::ClockSkew, delayed.server.into());
    let state = nodes[0].node.latest();
    assert!(returning.iter().all(|other| !has_offline_alert(&state, other.server)));
    assert!(state.alerts().find(&(kind, subject)).is_none(), "the time of the reconnection does not count");

    // Failed servers hide no wrong clock.
    nodes[0].until_alert(kind, subject, true).await;
    stop_all(nodes).await;
}

#[tokio::test(start_paused = true)]
async fn every_node_probes_ports_and_serves_all_results() {
    let cluster = Cluster::new();
    let nodes = cluster.three().await;
    let [(mut member, _heartbeats)] = members(&cluster, &nodes[0]).await;
    sleep(Duration::from_secs(11)).await;
    let (own, ports) = (ObjectRef::from(member.server), PortRole::ALL);
    let by_nodes = [1, 2, 3].map(|node| ports.map(|port| (ObjectRef::from(AuthorityNodeId(node)), own, port)));
    for running in &nodes {
        let observations = running.fleet.observations(soon()).await.unwrap();
        assert_eq!(observations.by_server.len(), 1);
        assert!(observations.by_server[&member.server.0].heard_ms_ago <= 6_000, "{observations:?}");
        let probes = running.fleet.port_probes(member.server, soon()).await.unwrap();
        assert_eq!(probes.reporting_servers, [member.server].into());
        let ports: Vec<_> = probes.found.iter().map(|probe| (probe.by, probe.of, probe.role)).collect();
        assert_eq!(ports, by_nodes.concat());
        let is_current = |path: &PortPath| path.state == PathState::Reached && path.age_ms.is_some_and(|age_ms| age_ms <= 11_000);
        assert!(probes.found.iter().all(|probe| is_current(&probe.found)), "{probes:?}");
    }
    let counters = nodes[0].fleet.counters();
    assert_eq!((counters.servers_reporting, counters.ports_observed), (1, 9));
    let counters = nodes[1].fleet.counters();
    assert_eq!((counters.servers_reporting, counters.ports_observed), (0, 0), "only the leader has observations");

    let report = |port, outcome| {
        let probed = Probed { address: address_of(3, 4283), outcome };
        ProbeReport { of: MemberId::AuthorityNode(AuthorityNodeId(3)), port, probed, ago_ms: 4_000 }
    };
    let reports =
        vec![report(PortRole::Peer, ProbeOutcome::TimedOut), report(PortRole::Control, ProbeOutcome::Reached { after_us: 1 })];
    member.report_probes(2, reports).await;
    let probes = nodes[2].fleet.port_probes(member.server, soon()).await.unwrap().found;
    let by_server: Vec<_> = probes.iter().filter(|probe| probe.by == own).collect();
    let states: Vec<_> = by_server.iter().map(|probe| (probe.role, probe.found.state)).collect();
    assert_eq!(states, [(PortRole::Peer, PathState::TimedOut), (PortRole::Control, PathState::Reached)]);
    assert!(by_server.iter().all(|probe| probe.found.age_ms >= Some(4_000)), "{by_server:?}");
    let observations = nodes[2].fleet.observations(soon()).await.unwrap();
    let observed = &observations.by_server[&member.server.0];
    assert_eq!((observed.ports_tried, observed.ports_closed), (2, 1));

    member.close_ports();
    sleep(Duration::from_secs(11)).await;
    let probes = nodes[1].fleet.port_probes(member.server, soon()).await.unwrap().found;
    let is_refused = |probe: &PortProbe| probe.found.state == PathState::Refused;
    assert!(probes.iter().filter(|probe| probe.of == own).all(is_refused), "{probes:?}");
    // Closed ports do not make a server offline.
    assert!(member.dial(1, Lane::Probe).await.is_ok());
    assert!(!has_offline_alert(&nodes[0].node.latest(), member.server));

    // Results of a removed server are dropped.
    nodes[0].administer(Command::Server(server::Command::Remove { server: member.server })).await;
    sleep(Duration::from_secs(11)).await;
    assert_eq!(nodes[0].fleet.counters().ports_observed, 0);
    stop_all(nodes).await;
}

#[tokio::test(start_paused = true)]
async fn probe_results_from_before_the_join_are_dropped() {
    let cluster = Cluster::new();
    let first = cluster.found().await;
    let [(chest, _heartbeats)] = members(&cluster, &first).await;
    let machine = Machine::new(&cluster, 2);
    let (ark, _) = machine.add_to_fleet(&cluster, &first, DESTINATION).await;
    let report = async |ago_ms: u64| {
        let probed = Probed { address: machine.primary(), outcome: ProbeOutcome::Refused };
        chest.report_probes(1, vec![ProbeReport { of: MemberId::Server(ark), port: PortRole::Control, probed, ago_ms }]).await;
    };
    let probe_age = async || {
        let probes = first.fleet.port_probes(ark, soon()).await.unwrap().found;
        probes.into_iter().find(|probe| probe.by == chest.server.into()).and_then(|probe| probe.found.age_ms)
    };
    report(0).await;
    let waiting = machine.wait_for_join_at(&cluster, &machine.primary()).await;
    let joined = machine.wait_until_joined(&cluster).await;
    waiting.abort();
    let _heartbeats = joined.send_heartbeats();
    first.until_server(ark, Condition::Online).await;
    // The leader checks once in a tenth of the window.
    sleep(Duration::from_secs(3)).await;
    assert_eq!(probe_age().await, None, "reported before it joined");
    report(60_000).await;
    assert_eq!(probe_age().await, None, "probed before it joined, reported later");
    report(1_000).await;
    assert_eq!(probe_age().await, Some(1_000), "probed after it joined");
    first.stop().await;
}

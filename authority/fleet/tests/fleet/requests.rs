//! Heartbeats and status updates of members, and requests of the authority to machines.

use std::time::Duration;

use bursar_domain::{
    Command, Level, Revision, ServerId, StorePointId,
    server::{self, Condition, ProgramFacts, ProjectionState},
    store_point::{self, Quota, Report},
};
use bursar_fleet::REPORT_BURST;
use bursar_protocol::{PortRole, ProbeOutcome, ServerRequest, ServerResponse, StatusUpdate};
use bursar_testing::{findings, server_program};
use bursar_wire::servers::{ContactError, ExamineError, Inspection, PathState};

use crate::{
    cluster::{Cluster, DESTINATION, soon, stop_all},
    machine::{Joined, Machine, heartbeat},
};

#[tokio::test(start_paused = true)]
async fn follower_forwards_heartbeats_to_the_leader() {
    let cluster = Cluster::new();
    let nodes = cluster.three().await;
    let joined = Joined::online(&cluster, &nodes[0], 1, DESTINATION).await;
    for node in [2, 3] {
        assert_eq!(
            joined.send_heartbeat(node).await,
            ServerResponse::HeartbeatReceived {
                again_ms: 5_000,
                level: Level::SUPPORTED,
                ledger_differs: false,
                assignment: None
            }
        );
    }
    let relayed = nodes.iter().map(|running| running.fleet.counters().heartbeats_relayed).collect::<Vec<_>>();
    assert_eq!(relayed, [1, 1, 1]);

    // A node without a leader answers "unavailable", so that the server tries another one.
    let [first, second, third] = nodes.try_into().unwrap_or_else(|_| unreachable!());
    first.stop().await;
    second.stop().await;
    let unavailable = joined.send_heartbeat(3).await;
    assert!(matches!(unavailable, ServerResponse::Unavailable { .. }), "{unavailable:?}");
    assert_eq!(third.fleet.counters().heartbeats_unanswered, 1);
    third.stop().await;
}

#[tokio::test(start_paused = true)]
async fn busy_follower_forwards_heartbeats_in_one_request() {
    let cluster = Cluster::new();
    let nodes = cluster.three().await;
    let one = Joined::online(&cluster, &nodes[0], 1, DESTINATION).await;
    let other = Joined::online(&cluster, &nodes[0], 2, DESTINATION).await;
    for joined in [&one, &other] {
        nodes[1].until_server(joined.server, Condition::Offline).await;
    }
    // A node takes its number of feeds for its number of servers.
    let mut feeds = Vec::new();
    for _ in 0..200 {
        let mut feed = one.open_feed(2, None).await;
        feed.next().await;
        feeds.push(feed);
    }

    let relayed = nodes[1].node.counters().messages_relayed;
    for response in <[_; 2]>::from(tokio::join!(one.send_heartbeat(2), other.send_heartbeat(2))) {
        assert!(matches!(response, ServerResponse::HeartbeatReceived { again_ms: 4_751..=5_000, .. }), "{response:?}");
    }

    assert_eq!(nodes[1].node.counters().messages_relayed - relayed, 1);
    for joined in [&one, &other] {
        nodes[0].until_server(joined.server, Condition::Online).await;
    }
    drop(feeds);
    stop_all(nodes).await;
}

#[tokio::test(start_paused = true)]
async fn heartbeat_detects_updates_committed_out_of_order() {
    let cluster = Cluster::new();
    let running = cluster.found().await;
    let joined = Joined::online(&cluster, &running, 1, DESTINATION).await;
    let [was, is] =
        [ProjectionState::Mismatched, ProjectionState::Matching].map(|state| StatusUpdate::Projection { state, at: Revision(9) });
    assert!(!joined.ledger_differs(1, vec![is.clone(), StatusUpdate::Program(server_program())]).await);
    // The older update was delayed. Meanwhile the server sent the newer one through another node, and it was committed first.
    joined.update_status(1, "since", is.clone()).await;
    joined.update_status(1, "before", was).await;
    assert!(joined.ledger_differs(1, vec![is.clone()]).await);
    joined.update_status(1, "again", is.clone()).await;
    assert!(!joined.ledger_differs(1, vec![is]).await);

    // An update that the ledger rejects is not asked for again.
    let refused = StatusUpdate::StorePoint { store_point: StorePointId(99), report: Report::Online };
    assert!(!joined.ledger_differs(1, vec![refused]).await);
    running.stop().await;
}

#[tokio::test(start_paused = true)]
async fn status_updates_are_committed_once_or_rejected() {
    let cluster = Cluster::new();
    let nodes = cluster.three().await;
    let joined = Joined::online(&cluster, &nodes[0], 1, DESTINATION).await;
    let newer = ProgramFacts { version: "0.2.0".into(), ..server_program() };
    let recorded = joined.update_status(2, "one", StatusUpdate::Program(newer.clone())).await;
    let ServerResponse::StatusUpdateRecorded { revision } = recorded else { panic!("{recorded:?}") };
    // A repetition through another node counts as the same update.
    assert_eq!(
        joined.update_status(3, "one", StatusUpdate::Program(newer)).await,
        ServerResponse::StatusUpdateRecorded { revision }
    );

    let mismatch = StatusUpdate::Projection { state: ProjectionState::Mismatched, at: Revision(9) };
    assert!(matches!(joined.update_status(1, "two", mismatch).await, ServerResponse::StatusUpdateRecorded { .. }));
    let row = nodes[0].node.latest().servers().get(joined.server).unwrap().clone();
    assert_eq!((row.facts.program.version.as_str(), row.projection), ("0.2.0", ProjectionState::Mismatched));

    let report = |id| StatusUpdate::StorePoint { store_point: StorePointId(id), report: Report::Online };
    let refused = joined.update_status(1, "three", report(99)).await;
    assert!(matches!(&refused, ServerResponse::Refused { code, .. } if code == "not_found"), "{refused:?}");
    let refused = joined.update_status(1, "", report(99)).await;
    assert!(matches!(&refused, ServerResponse::Refused { code, .. } if code == "invalid_field"), "{refused:?}");
    stop_all(nodes).await;
}

#[tokio::test(start_paused = true)]
async fn report_of_an_offline_server_can_be_retried() {
    let cluster = Cluster::new();
    let first = cluster.found().await;
    let joined = Joined::online(&cluster, &first, 1, DESTINATION).await;
    let create = store_point::Command::Create {
        server: joined.server,
        name: "shelf".into(),
        path: "/srv/shelf".into(),
        notes: String::new(),
        quota: Quota::Unlimited,
        findings: findings("/srv/shelf"),
    };
    let store_point = StorePointId(first.administer(Command::StorePoint(create)).await.object.number());
    first.until_server(joined.server, Condition::Offline).await;
    let report = || StatusUpdate::StorePoint { store_point, report: Report::Online };
    let unavailable = joined.update_status(1, "one", report()).await;
    assert!(matches!(unavailable, ServerResponse::Unavailable { .. }), "{unavailable:?}");
    joined.send_heartbeat(1).await;
    first.until_server(joined.server, Condition::Online).await;
    assert!(matches!(joined.update_status(1, "one", report()).await, ServerResponse::StatusUpdateRecorded { .. }));
    first.stop().await;
}

#[tokio::test(start_paused = true)]
async fn updates_above_the_budget_are_delayed_and_not_logged() {
    let cluster = Cluster::new();
    let first = cluster.found().await;
    let flooding = Joined::online(&cluster, &first, 1, DESTINATION).await;
    let other = Joined::online(&cluster, &first, 2, DESTINATION).await;
    // The ledger rejects these updates, but only after they are in the log. Each counts as 256 small ones.
    let large = StatusUpdate::Program(ProgramFacts { version: "1".repeat((255 << 10) + 1), ..server_program() });
    for number in 0..REPORT_BURST / 256 {
        let refused = flooding.update_status(1, &format!("large-{number}"), large.clone()).await;
        assert!(matches!(refused, ServerResponse::Refused { .. }), "{refused:?}");
    }
    // The budget has grown a little meanwhile.
    for number in 0.. {
        let answer = flooding.update_status(1, &format!("rest-{number}"), StatusUpdate::Program(server_program())).await;
        if matches!(answer, ServerResponse::Unavailable { .. }) {
            break;
        }
        assert!(number < 50, "updates are not limited");
    }
    let mismatch = || StatusUpdate::Projection { state: ProjectionState::Mismatched, at: Revision(9) };
    let decided = first.node.counters().proposals_decided;
    let delayed = flooding.update_status(1, "small", mismatch()).await;
    assert!(matches!(&delayed, ServerResponse::Unavailable { detail } if detail.contains("limit of 4096")), "{delayed:?}");
    assert_eq!(first.node.counters().proposals_decided, decided);

    assert!(matches!(flooding.send_heartbeat(1).await, ServerResponse::HeartbeatReceived { .. }));
    assert!(matches!(other.update_status(1, "small", mismatch()).await, ServerResponse::StatusUpdateRecorded { .. }));
    // A server retries after a second.
    tokio::time::advance(Duration::from_secs(1)).await;
    assert!(matches!(flooding.update_status(1, "small", mismatch()).await, ServerResponse::StatusUpdateRecorded { .. }));
    assert_eq!(first.node.latest().servers().get(flooding.server).unwrap().projection, ProjectionState::Mismatched);
    first.stop().await;
}

#[tokio::test(start_paused = true)]
async fn removed_server_is_rejected_on_an_open_connection() {
    let cluster = Cluster::new();
    let first = cluster.found().await;
    let joined = Joined::online(&cluster, &first, 1, DESTINATION).await;
    let caller = joined.caller(1).await.unwrap();
    first.administer(Command::Server(server::Command::Remove { server: joined.server })).await;
    let request = ServerRequest::Heartbeat { heartbeat: Box::new(heartbeat(&cluster.clock)), reported: Vec::new() };
    let refused: ServerResponse = caller.call(&request, soon()).await.unwrap();
    assert!(matches!(&refused, ServerResponse::Refused { code, .. } if code == "credential_revoked"), "{refused:?}");
    first.stop().await;
}

#[tokio::test(start_paused = true)]
async fn every_node_can_send_requests_to_a_member() {
    let cluster = Cluster::new();
    let nodes = cluster.three().await;
    let mut joined = Joined::online(&cluster, &nodes[0], 1, DESTINATION).await;
    for running in &nodes {
        let found = running.fleet.examine(joined.server, "/srv/new", soon()).await;
        assert_eq!(found.map(|examined| examined.findings), Ok(findings("/srv/new")));
    }
    let unknown = ServerId(99);
    let refused = nodes[0].fleet.examine(unknown, "/srv/new", soon()).await;
    let detail = format!("{unknown} is not a member of the fleet");
    assert_eq!(refused, Err(ExamineError::Unreachable { server: unknown, detail }));
    joined.close_ports();
    let refused = nodes[1].fleet.examine(joined.server, "/srv/new", soon()).await;
    assert!(matches!(&refused, Err(ExamineError::Unreachable { server, .. }) if *server == joined.server), "{refused:?}");
    stop_all(nodes).await;
}

/// The ports that one machine probed, as roles and states.
fn probed_by(inspected: &Inspection, by: &str) -> Vec<(PortRole, PathState)> {
    inspected.ports.iter().filter(|port| port.from == by).map(|port| (port.role, port.state)).collect()
}

#[tokio::test(start_paused = true)]
async fn machine_is_inspected_before_it_is_added() {
    let cluster = Cluster::new();
    let first = cluster.found().await;
    let (machine, other_machine) = (Machine::new(&cluster, 1), Machine::new(&cluster, 2));
    let string = machine.string(&cluster);
    let failed = first.fleet.contact(&string, soon()).await;
    let Err(ContactError::Unreachable { detail }) = &failed else { panic!("{failed:?}") };
    assert!(detail.contains("cannot reach 10.1.0.1:4288") && detail.contains("cannot reach 10.2.0.1:4288"), "{detail}");

    let _at_primary = other_machine.wait_for_join_at(&cluster, &machine.primary()).await;
    let _at_secondary = machine.wait_for_join_at(&cluster, &machine.secondary()).await;
    let inspected = first.fleet.inspect(&string, None, soon()).await;
    let [primary, secondary] = &inspected.addresses[..] else { panic!("{inspected:?}") };
    assert_eq!((primary.fingerprint_matches, primary.latency_ms), (Some(false), None), "{primary:?}");
    assert!(secondary.fingerprint_matches == Some(true) && secondary.latency_ms.is_some(), "{secondary:?}");
    assert_eq!(inspected.stands, Some(true));
    let open =
        [(PortRole::Peer, PathState::Refused), (PortRole::Transfer, PathState::Refused), (PortRole::Control, PathState::Reached)];
    assert_eq!(probed_by(&inspected, "authority node 1"), open, "only the control port is open");
    let unreported = [(PortRole::Peer, PathState::NotTried), (PortRole::Control, PathState::NotTried)];
    assert_eq!(probed_by(&inspected, "ark"), unreported);
    let details: Vec<_> = inspected.ports.iter().filter(|port| port.from == "ark").map(|port| port.detail.as_deref()).collect();
    assert_eq!(details, [Some("no result was reported"); 2]);
    assert_eq!(first.fleet.contact(&string, soon()).await, Ok(()));

    machine.issue_new_string();
    assert_eq!(first.fleet.contact(&string, soon()).await, Err(ContactError::Voided));
    // An inspection does not add the server.
    tokio::time::sleep(Duration::from_secs(5)).await;
    assert_eq!(first.node.latest().servers().iter().count(), 0);
    first.stop().await;
}

#[tokio::test(start_paused = true)]
async fn inspection_probes_ports_in_both_directions() {
    let cluster = Cluster::new();
    let nodes = cluster.three().await;
    let joined = Joined::online(&cluster, &nodes[0], 1, DESTINATION).await;
    let neighbour = nodes[0].node.latest().servers().get(joined.server).unwrap().name.to_string();
    let machine = Machine::new(&cluster, 2);
    let string = machine.string(&cluster);
    let _waiting = machine.wait_for_join_at(&cluster, &machine.primary()).await;
    nodes[1].until_server(joined.server, Condition::Online).await;
    *machine.join_responder().probe_outcome.lock().unwrap() = Some(ProbeOutcome::Reached { after_us: 40_000 });
    let inspected = nodes[1].fleet.inspect(&string, Some(DESTINATION), soon()).await;
    let found: Vec<_> = inspected.ports.iter().map(|port| (&*port.from, &*port.to, port.role, port.state)).collect();
    let (mut expected, three) = (Vec::new(), PortRole::ALL);
    for (port, state) in three.into_iter().zip([PathState::Refused, PathState::Refused, PathState::Reached]) {
        expected.push(("authority node 2", "ark", port, state));
    }
    for (node, port) in ["authority node 1", "authority node 3"].into_iter().flat_map(|node| three.map(|port| (node, port))) {
        expected.push((node, "ark", port, PathState::NotTried));
    }
    expected.extend(three.map(|port| (&*neighbour, "ark", port, PathState::TimedOut)));
    for node in ["authority node 1", "authority node 2", "authority node 3"] {
        expected.extend([PortRole::Peer, PortRole::Control].map(|port| ("ark", node, port, PathState::Reached)));
    }
    expected.extend(three.map(|port| ("ark", &*neighbour, port, PathState::Reached)));
    assert_eq!(found, expected);
    let why = "only authority node 2, which handles this request, probes a machine that is not a member yet";
    assert!(inspected.ports[3..9].iter().all(|port| port.detail.as_deref() == Some(why)), "{inspected:?}");
    let distance = |inspected: &Inspection| {
        let warning = inspected.warnings.iter().find(|warning| warning.code == "latency_unlike_one_network");
        warning.map(|warning| warning.detail.clone())
    };
    let far = distance(&inspected).expect("a warning");
    assert!(far.contains("between the machine and the servers of the destination is 40 ms"), "{far}");

    // If the machine does not answer, its own results are missing, and the distance is inferred from this node's measurements.
    machine.issue_new_string();
    let inspected = nodes[1].fleet.inspect(&string, Some(DESTINATION), soon()).await;
    let by_machine = inspected.ports.iter().filter(|port| port.from == "ark").map(|port| port.detail.as_deref());
    assert_eq!(by_machine.collect::<Vec<_>>(), vec![Some("the machine did not answer"); 9]);
    assert_eq!(distance(&inspected), None);
    stop_all(nodes).await;
}

//! Joining storage servers.

use std::time::Duration;

use bursar_domain::{
    Hash, Level, OperationId, Projection, ServerId, State,
    operation::{Status, Step, WaitCode},
    server::{Condition, JoinFailure},
};
use bursar_net::Lane;
use bursar_testing::{findings, until_state};
use bursar_wire::servers::replace;
use tokio::time::Instant;

use crate::{
    cluster::{Cluster, DESTINATION, Running, operation, soon, stop_all},
    machine::Machine,
};

/// The longest time until an added machine that is waiting is online.
const ONLINE_WITHIN: Duration = Duration::from_secs(10);

/// Waits for the end of an operation, and gives its status and steps.
async fn wait_for_end(running: &Running, id: OperationId) -> (Status, Vec<Step>) {
    let end = |state: &State| {
        let operation = operation(state, id);
        let steps = operation.steps.iter().map(|reached| reached.step).collect();
        (operation.status != Status::Running).then_some((operation.status, steps))
    };
    until_state(&running.node, "the end of an operation", end).await
}

/// Waits until an operation does, or does not, report the server as unreachable.
async fn wait_for_unreachable(running: &Running, id: OperationId, wanted: bool) {
    let waits = |state: &State| {
        let waits = operation(state, id).waiting_on.iter().any(|wait| wait.code == WaitCode::ServerUnreachable);
        (waits == wanted).then_some(())
    };
    until_state(&running.node, "what an operation waits on", waits).await;
}

/// Contacts and adds a waiting machine, as an administrator does. Gives the time until it is online, by the paused
/// test clock.
async fn online_after(cluster: &Cluster, running: &Running, machine: &Machine) -> Duration {
    let began = Instant::now();
    let called = running.fleet.contact(&machine.string(cluster), soon()).await;
    assert_eq!(called, Ok(()));
    let (server, operation) = machine.add_to_fleet(cluster, running, DESTINATION).await;
    let joined = machine.wait_until_joined(cluster).await;
    joined.send_heartbeat(1).await;
    assert_eq!(wait_for_end(running, operation).await.0, Status::Succeeded);
    running.until_server(server, Condition::Online).await;
    began.elapsed()
}

fn condition_of(running: &Running, server: ServerId) -> Condition {
    running.node.latest().servers().get(server).unwrap().condition
}

#[tokio::test(start_paused = true)]
async fn machine_joins_with_its_first_heartbeat() {
    let cluster = Cluster::new();
    let first = cluster.found().await;
    let machine = Machine::new(&cluster, 1);
    let waiting = machine.wait_for_join_at(&cluster, &machine.primary()).await;
    let (server, operation) = machine.add_to_fleet(&cluster, &first, DESTINATION).await;
    let joined = machine.wait_until_joined(&cluster).await;
    waiting.abort();
    assert_eq!((joined.server, joined.membership.server), (server, server));
    assert_eq!(joined.membership.authority, [(first.node.id(), crate::cluster::address_of(1, 4288))].into());
    // A certificate alone does not complete the join.
    tokio::time::sleep(Duration::from_secs(10)).await;
    assert_eq!(condition_of(&first, server), Condition::Joining { operation });

    joined.send_heartbeat(1).await;
    assert_eq!(wait_for_end(&first, operation).await, (Status::Succeeded, vec![Step::Contacted, Step::Certified]));
    first.until_server(server, Condition::Online).await;
    first.stop().await;
}

#[tokio::test(start_paused = true)]
async fn unreachable_machine_joins_once_its_second_address_answers() {
    let cluster = Cluster::new();
    let first = cluster.found().await;
    let machine = Machine::new(&cluster, 1);
    let (server, operation) = machine.add_to_fleet(&cluster, &first, DESTINATION).await;
    wait_for_unreachable(&first, operation, true).await;
    let reported = first.node.latest().revision();
    tokio::time::sleep(Duration::from_secs(600)).await;
    assert_eq!(first.node.latest().revision(), reported, "unchanged waiting is not reported again");

    let waiting = machine.wait_for_join_at(&cluster, &machine.secondary()).await;
    let joined = machine.wait_until_joined(&cluster).await;
    wait_for_unreachable(&first, operation, false).await;
    waiting.abort();
    joined.send_heartbeat(1).await;
    assert_eq!(wait_for_end(&first, operation).await.0, Status::Succeeded);
    first.until_server(server, Condition::Online).await;
    first.stop().await;
}

#[tokio::test(start_paused = true)]
async fn waiting_machine_is_online_in_time() {
    let cluster = Cluster::new();
    let first = cluster.found().await;
    let machine = Machine::new(&cluster, 1);
    let _waiting = machine.wait_for_join_at(&cluster, &machine.primary()).await;
    let took = online_after(&cluster, &first, &machine).await;
    assert!(took < ONLINE_WITHIN, "online after {took:?}");
    first.stop().await;
}

#[tokio::test(start_paused = true)]
async fn machine_with_dead_primary_address_is_online_in_time() {
    let cluster = Cluster::new();
    let first = cluster.found().await;
    let machine = Machine::new(&cluster, 1);
    cluster.network.silence(&machine.primary());
    let _waiting = machine.wait_for_join_at(&cluster, &machine.secondary()).await;
    let took = online_after(&cluster, &first, &machine).await;
    assert!(took < ONLINE_WITHIN, "online after {took:?}");
    first.stop().await;
}

#[tokio::test(start_paused = true)]
async fn join_fails_after_a_day_without_contact() {
    let cluster = Cluster::new();
    let first = cluster.found().await;
    let machine = Machine::new(&cluster, 1);
    let (server, operation) = machine.add_to_fleet(&cluster, &first, DESTINATION).await;
    wait_for_unreachable(&first, operation, true).await;
    cluster.clock.advance_ms((24 * 3_600 - 10) * 1_000);
    tokio::time::sleep(Duration::from_secs(5)).await;
    assert_eq!(condition_of(&first, server), Condition::Joining { operation });
    cluster.clock.advance_ms(20_000);
    assert_eq!(wait_for_end(&first, operation).await, (Status::Failed { failure: JoinFailure::Unreachable }, vec![]));
    first.until_server(server, Condition::Excluded).await;
    first.stop().await;
}

#[tokio::test(start_paused = true)]
async fn only_the_newest_connection_string_is_accepted() {
    let cluster = Cluster::new();
    let first = cluster.found().await;
    let mut machine = Machine::new(&cluster, 1);
    machine.issue_new_string();
    let _waiting = machine.wait_for_join_at(&cluster, &machine.primary()).await;
    let (server, operation) = machine.add_to_fleet(&cluster, &first, DESTINATION).await;
    assert_eq!(wait_for_end(&first, operation).await, (Status::Failed { failure: JoinFailure::Superseded }, vec![]));
    assert!(first.node.latest().servers().get(server).is_none(), "the failed server is deleted");

    machine.use_newest_string();
    let (server, operation) = machine.add_to_fleet(&cluster, &first, DESTINATION).await;
    let joined = machine.wait_until_joined(&cluster).await;
    joined.send_heartbeat(1).await;
    assert_eq!(wait_for_end(&first, operation).await.0, Status::Succeeded);
    first.until_server(server, Condition::Online).await;
    first.stop().await;
}

#[tokio::test(start_paused = true)]
async fn join_fails_if_another_machine_has_all_addresses() {
    let cluster = Cluster::new();
    let first = cluster.found().await;
    let (machine, other_machine) = (Machine::new(&cluster, 1), Machine::new(&cluster, 2));
    let _at_primary = other_machine.wait_for_join_at(&cluster, &machine.primary()).await;
    let (_, operation) = machine.add_to_fleet(&cluster, &first, DESTINATION).await;
    wait_for_unreachable(&first, operation, true).await;
    let _at_secondary = other_machine.wait_for_join_at(&cluster, &machine.secondary()).await;
    assert_eq!(wait_for_end(&first, operation).await, (Status::Failed { failure: JoinFailure::AnotherIdentity }, vec![]));
    first.stop().await;
}

#[tokio::test(start_paused = true)]
async fn adoption_with_a_lost_response_is_recognised() {
    let cluster = Cluster::new();
    let first = cluster.found().await;
    let machine = Machine::new(&cluster, 1);
    *machine.join_responder().drops_adoption_response.lock().unwrap() = true;
    let waiting = machine.wait_for_join_at(&cluster, &machine.primary()).await;
    let (server, operation) = machine.add_to_fleet(&cluster, &first, DESTINATION).await;
    let joined = machine.wait_until_joined(&cluster).await;
    waiting.abort();
    let certified = |state: &State| {
        crate::cluster::operation(state, operation).steps.iter().any(|reached| reached.step == Step::Certified).then_some(())
    };
    until_state(&first.node, "the certificate", certified).await;
    joined.send_heartbeat(1).await;
    assert_eq!(wait_for_end(&first, operation).await.0, Status::Succeeded);
    first.until_server(server, Condition::Online).await;
    first.stop().await;
}

#[tokio::test(start_paused = true)]
async fn new_leader_continues_a_join() {
    let cluster = Cluster::new();
    let mut nodes = cluster.three().await;
    let machine = Machine::new(&cluster, 1);
    let (server, operation) = machine.add_to_fleet(&cluster, &nodes[0], DESTINATION).await;
    wait_for_unreachable(&nodes[0], operation, true).await;
    nodes.remove(0).stop().await;
    let _waiting = machine.wait_for_join_at(&cluster, &machine.primary()).await;
    let joined = machine.wait_until_joined(&cluster).await;
    joined.send_heartbeat(2).await;
    assert_eq!(wait_for_end(&nodes[0], operation).await.0, Status::Succeeded);
    nodes[1].until_server(server, Condition::Online).await;
    stop_all(nodes).await;
}

#[tokio::test(start_paused = true)]
async fn machine_continues_after_its_replacement_failed() {
    let cluster = Cluster::new();
    let first = cluster.found().await;
    let machine = Machine::new(&cluster, 1);
    let waiting = machine.wait_for_join_at(&cluster, &machine.primary()).await;
    let (server, _) = machine.add_to_fleet(&cluster, &first, DESTINATION).await;
    let joined = machine.wait_until_joined(&cluster).await;
    waiting.abort();
    joined.send_heartbeat(1).await;
    first.until_server(server, Condition::Online).await;
    let mut feed = joined.open_feed(1, None).await;
    feed.wait_for_head(first.node.latest().cursor()).await;
    let (known, since) = (feed.known.clone(), feed.cursor);
    drop(feed);
    first.until_server(server, Condition::Offline).await;

    // Another machine is to replace it, but its connection string is void by then.
    let successor = Machine::new(&cluster, 2);
    let reply = first.administer(replace(server, &successor.string(&cluster), Level::SUPPORTED)).await;
    let operation = OperationId(reply.object.number());
    wait_for_unreachable(&first, operation, true).await;
    assert!(joined.dial(1, Lane::Follow).await.is_err(), "it is being replaced");
    successor.issue_new_string();
    let waiting = successor.wait_for_join_at(&cluster, &successor.primary()).await;
    assert_eq!(wait_for_end(&first, operation).await, (Status::Failed { failure: JoinFailure::Superseded }, vec![]));
    waiting.abort();
    let row = first.node.latest().servers().get(server).unwrap().clone();
    assert_eq!((row.facts.guid, &row.predecessor, row.condition), (machine.guid, &None, Condition::Offline));

    // The machine sends a heartbeat, resumes its feed and answers requests.
    joined.send_heartbeat(1).await;
    first.until_server(server, Condition::Online).await;
    let mut feed = joined.open_feed(1, since).await;
    feed.known = known;
    let end = first.node.latest().cursor();
    let digest = feed.wait_for_head(end).await;
    let expected = Projection::of(&first.node.latest(), server).expect("it is a member");
    assert_eq!((feed.known.as_ref(), digest), (Some(&expected), Some(expected.digest())));
    let examined = first.fleet.examine(server, "/srv/archive", soon()).await.unwrap();
    assert_eq!(examined.findings, findings("/srv/archive"));
    first.stop().await;
}

#[tokio::test(start_paused = true)]
async fn replaced_machine_is_rejected() {
    let cluster = Cluster::new();
    let first = cluster.found().await;
    let machine = Machine::new(&cluster, 1);
    let waiting = machine.wait_for_join_at(&cluster, &machine.primary()).await;
    let (server, _) = machine.add_to_fleet(&cluster, &first, DESTINATION).await;
    let former = machine.wait_until_joined(&cluster).await;
    waiting.abort();
    former.send_heartbeat(1).await;
    first.until_server(server, Condition::Online).await;
    first.until_server(server, Condition::Offline).await;

    let successor = Machine::new(&cluster, 2);
    let _waiting = successor.wait_for_join_at(&cluster, &successor.primary()).await;
    let reply = first.administer(replace(server, &successor.string(&cluster), Level::SUPPORTED)).await;
    let operation = OperationId(reply.object.number());
    let refused = async || former.caller(1).await.err().expect("it is being replaced").to_string();
    // Until the replacement has joined, the machine may become the server again, so the error must not ask for a new initialisation.
    let waits = refused().await;
    assert!(waits.contains("unavailable"), "{waits}");
    let joined = successor.wait_until_joined(&cluster).await;
    joined.send_heartbeat(1).await;
    assert_eq!(wait_for_end(&first, operation).await.0, Status::Succeeded);
    let gone = refused().await;
    assert!(gone.contains("removed_node"), "{gone}");
    let row = first.node.latest().servers().get(server).unwrap().clone();
    assert_eq!((row.facts.guid, row.facts.public_key == Hash::ZERO), (successor.guid, false));
    first.stop().await;
}

//! Removed nodes, moved nodes, and nodes with a replaced data directory.

use std::{sync::Arc, time::Duration};

use bursar_domain::{
    Command, ObjectRef, OperationId, State,
    authority_node::{self, Intent},
    operation::{self, WaitCode},
};
use bursar_net::{Address, DialError, Lane, Member, RefusalCode};
use bursar_raft::{Consistency, RaftRole, StopReason};

use crate::support::*;

fn remove(running: &RunningNode) -> Command {
    Command::AuthorityNode(authority_node::Command::Remove { node: running.node.id() })
}

#[tokio::test(start_paused = true)]
async fn removed_node_is_refused_and_stops() {
    let cluster = Cluster::new(|_| {});
    let (leader, mut nodes) = cluster.three_with_leader().await;
    let leaving = nodes.remove(0);
    let id = leaving.node.id();
    cluster.submit(&nodes[0].node, ADMINISTRATOR, remove(&leaving)).await.unwrap().outcome.unwrap();
    assert_eq!(tokio::time::timeout(TIMEOUT, leaving.node.stopped()).await.unwrap(), StopReason::Removed);
    let two = leader.node.status_when(soon(), |status| status.voters.len() == 2).await.unwrap();
    assert!(!two.voters.contains(&id) && !two.learners.contains(&id));

    let is_removed = |state: &State| (state.authority_nodes().get(id)?.intent == Intent::Removed).then_some(());
    until_state(&leader.node, "the removal", is_removed).await;
    let store = leaving.disk.store;
    let refused = dial(&cluster, id.0, store, &leader).await;
    assert_eq!(refused, Some(RefusalCode::RemovedNode));
    leaving.stop().await;
    cluster.create_site(&leader.node, "Bern").await.unwrap().outcome.unwrap();
    stop_all(nodes.into_iter().chain([leader])).await;
}

#[tokio::test(start_paused = true)]
async fn removal_waits_while_the_remaining_voters_lack_a_quorum() {
    let cluster = Cluster::new(|_| {});
    let (leader, nodes) = cluster.three_with_leader().await;
    let [healthy, down] = <[RunningNode; 2]>::try_from(nodes).ok().expect("two followers");
    let (remove_healthy, remove_down) = (remove(&healthy), remove(&down));
    let [healthy_id, down_id] = [&healthy, &down].map(|running| running.node.id());
    assert_eq!(healthy.node.check_removal(healthy_id, soon()).await, Ok(None));
    down.stop().await;
    // A response at the very instant of a check counts for it.
    tokio::time::advance(std::time::Duration::from_millis(1)).await;

    for node in [&leader.node, &healthy.node] {
        assert_eq!(node.responding_nodes(soon()).await, Ok([leader.node.id(), healthy_id].into()));
        let shortage = node.check_removal(healthy_id, soon()).await.unwrap().expect("one of two voters responds");
        assert_eq!((shortage.voters, shortage.silent), ([leader.node.id(), down_id].into(), [down_id].into()));
        assert_eq!(node.check_removal(down_id, soon()).await, Ok(None), "the unreachable node can be removed");
    }

    // A removal that was accepted just before the other node failed.
    let removal = cluster.submit(&leader.node, ADMINISTRATOR, remove_healthy.clone()).await.unwrap();
    let removal = OperationId(created_id(&removal.outcome));
    let named = (WaitCode::NodeUnreachable, ObjectRef::from(down_id));
    let waits = |state: &State| {
        let wait = state.operations().get(removal)?.waiting_on.first()?;
        ((wait.code, wait.object) == named).then_some(())
    };
    until_state(&leader.node, "the operation to name the unreachable node", waits).await;
    cluster.create_site(&healthy.node, "Bern").await.unwrap().outcome.unwrap();

    let cancel = Command::Operation(operation::Command::Cancel { operation: removal });
    cluster.submit(&leader.node, ADMINISTRATOR, cancel).await.unwrap().outcome.unwrap();
    let intent = leader.node.latest().authority_nodes().get(healthy_id).map(|node| node.intent);
    assert_eq!(intent, Some(Intent::Voting));

    // The unreachable node is removed first, although its removal was requested second.
    for command in [remove_healthy, remove_down] {
        cluster.submit(&leader.node, ADMINISTRATOR, command).await.unwrap().outcome.unwrap();
    }
    assert_eq!(tokio::time::timeout(TIMEOUT, healthy.node.stopped()).await.unwrap(), StopReason::Removed);
    let alone = leader.node.status_when(soon(), |status| status.voters.len() == 1).await;
    assert!(alone.is_some(), "both were removed");
    cluster.create_site(&leader.node, "Lyon").await.unwrap().outcome.unwrap();
    stop_all([healthy, leader]).await;
}

#[tokio::test(start_paused = true)]
async fn removal_waits_while_the_disk_of_another_voter_hangs() {
    let cluster = Cluster::new(|_| {});
    let (leader, nodes) = cluster.three_with_leader().await;
    let [healthy, hung] = <[RunningNode; 2]>::try_from(nodes).ok().expect("two followers");
    hung.log_writer.hold();

    let removal = cluster.submit(&leader.node, ADMINISTRATOR, remove(&healthy)).await.unwrap();
    assert_eq!(leader.node.responding_nodes(soon()).await, Ok([leader.node.id(), healthy.node.id()].into()));
    let removal = OperationId(created_id(&removal.outcome));
    let obstacle = |state: &State| Some(state.operations().get(removal)?.waiting_on.first()?.object);
    let names_hung = |state: &State| (obstacle(state)? == ObjectRef::from(hung.node.id())).then_some(());
    until_state(&leader.node, "the operation to name the hung node", names_hung).await;
    cluster.create_site(&leader.node, "Bern").await.unwrap().outcome.unwrap();

    hung.log_writer.release();
    assert_eq!(tokio::time::timeout(TIMEOUT, healthy.node.stopped()).await.unwrap(), StopReason::Removed);
    stop_all([healthy, hung, leader]).await;
}

#[tokio::test(start_paused = true)]
async fn removed_leader_transfers_its_leadership_first() {
    let cluster = Cluster::new(|_| {});
    let (leader, nodes) = cluster.three_with_leader().await;
    cluster.submit(&leader.node, ADMINISTRATOR, remove(&leader)).await.unwrap().outcome.unwrap();
    assert_eq!(tokio::time::timeout(TIMEOUT, leader.node.stopped()).await.unwrap(), StopReason::Removed);
    let two = nodes[0].node.status_when(soon(), |status| status.voters.len() == 2 && status.leader.is_some()).await;
    assert!(!two.unwrap().voters.contains(&leader.node.id()));
    leader.stop().await;
    cluster.create_site(&nodes[0].node, "Bern").await.unwrap().outcome.unwrap();
    stop_all(nodes).await;
}

#[tokio::test(start_paused = true)]
async fn node_with_a_new_data_directory_is_refused_under_its_old_id() {
    let cluster = Cluster::new(|_| {});
    let nodes = cluster.three().await;
    let [first, second, third] = nodes;
    third.stop().await;
    let wiped = cluster.start(3, Disk::new(33)).await;
    cluster.create_site(&first.node, "Bern").await.unwrap().outcome.unwrap();
    assert_eq!(dial(&cluster, 3, [33; 16], &first).await, Some(RefusalCode::ForeignStore));
    assert_eq!(dial_store(&cluster, 1, [1; 16], &wiped, [3; 16]).await, Some(RefusalCode::WrongStore));
    assert_eq!(wiped.node.status().last_log, None, "it received no log entries");
    assert_eq!(wiped.node.status().role, RaftRole::Learner);
    stop_all([first, second, wiped]).await;
}

#[tokio::test(start_paused = true)]
async fn node_with_a_new_address_announces_it_and_is_reached() {
    let cluster = Cluster::new(|_| {});
    let [first, second, third] = cluster.three().await;
    let (id, old) = (third.node.id(), third.address.clone());
    let disk = third.stop().await;
    cluster.forget_address(id.0);
    let moved = cluster.start(id.0, disk).await;
    assert_ne!(moved.address, old);
    let announced =
        |state: &State| (state.authority_nodes().get(id)?.peer_address.as_str() == moved.address.to_string()).then_some(());
    until_state(&first.node, "the new address", announced).await;
    let applied = cluster.create_site(&first.node, "Bern").await.unwrap();
    let state = moved.node.read(Consistency::Linearizable, Some(applied.revision), soon()).await.unwrap();
    assert_eq!(state.sites().len(), 1);
    stop_all([first, second, moved]).await;
}

/// Connects to `to` as node `id` on `store`, and returns the refusal.
async fn dial(cluster: &Cluster, id: u64, store: [u8; 16], to: &RunningNode) -> Option<RefusalCode> {
    dial_store(cluster, id, store, to, to.disk.store).await
}

async fn dial_store(
    cluster: &Cluster,
    id: u64,
    store: [u8; 16],
    to: &RunningNode,
    expected_store: [u8; 16],
) -> Option<RefusalCode> {
    let dialer = Arc::new(cluster.dialer(id, store));
    let (address, member): (Address, _) = (to.address.clone(), Member::authority(to.node.id().0));
    let expected_store = Some(bursar_net::StoreId(expected_store));
    match dialer.dial(&address, member, expected_store, Lane::Forward, Duration::from_secs(60)).await {
        Ok(_) => None,
        Err(DialError::Refused { refusal, .. }) => Some(refusal.code),
        Err(error) => panic!("not refused: {error}"),
    }
}

//! Nodes that move at once, and wrong addresses.

use bursar_domain::{Actor, AuthorityNodeId, Command, State, authority_node};
use bursar_net::Address;
use bursar_raft::{AddressOverride, Consistency};

use crate::support::*;

/// Waits until the state of `observer` has the current address of a node.
async fn until_recorded(observer: &RunningNode, running: &RunningNode) {
    let address = running.address.to_string();
    let recorded =
        |state: &State| (state.authority_nodes().get(running.node.id())?.peer_address.as_str() == address).then_some(());
    until_state(&observer.node, "the address of a node", recorded).await;
}

/// Writes to the ledger, and waits until all nodes have the change.
async fn write_and_read(cluster: &Cluster, nodes: &[RunningNode], site: &str) {
    let applied = cluster.create_site(&nodes[0].node, site).await.unwrap();
    for running in nodes {
        running.node.read(Consistency::Linearizable, Some(applied.revision), soon()).await.unwrap();
    }
}

/// Stops nodes 1 to 3, and starts them at `addresses`, with overrides that name `listed`.
async fn restart(cluster: &mut Cluster, nodes: Vec<RunningNode>, addresses: &[Address], listed: &[Address]) -> Vec<RunningNode> {
    let set_at = nodes.iter().map(|running| running.node.latest().revision()).max().unwrap();
    let to_override =
        |(id, address): (u64, &Address)| AddressOverride { node: AuthorityNodeId(id), address: address.clone(), set_at };
    cluster.overrides = (1..).zip(listed).map(to_override).collect();
    let (mut disks, mut started) = (Vec::new(), Vec::new());
    for running in nodes {
        disks.push(running.stop().await);
    }
    for ((id, disk), address) in (1..).zip(disks).zip(addresses) {
        started.push(cluster.try_start_on(cluster.listen(address).await, id, disk).await.unwrap());
    }
    started
}

#[tokio::test(start_paused = true)]
async fn overrides_find_moved_nodes_and_wrong_ones_are_harmless() {
    let mut cluster = Cluster::new(|_| {});
    let nodes: Vec<_> = cluster.three().await.into();
    write_and_read(&cluster, &nodes, "Bern").await;
    let before: Vec<_> = nodes.iter().map(|running| running.address.clone()).collect();
    // Each node takes the address of the next one.
    let mut after = before.clone();
    after.rotate_left(1);

    let nodes = restart(&mut cluster, nodes, &after, &after).await;
    for running in &nodes {
        until_recorded(&nodes[0], running).await;
    }
    let state = nodes[0].node.latest();
    assert!(!cluster.overrides.iter().any(|moved| moved.applies_in(&state)), "{:?}", cluster.overrides);
    write_and_read(&cluster, &nodes, "Chur").await;

    let nodes = restart(&mut cluster, nodes, &after, &before).await;
    write_and_read(&cluster, &nodes, "Thun").await;
    stop_all(nodes).await;
}

#[tokio::test(start_paused = true)]
async fn node_corrects_a_wrong_address_that_it_never_received() {
    let cluster = Cluster::new(|_| {});
    let (leader, mut others) = cluster.three_with_leader().await;
    let stopped = others.pop().unwrap();
    let (node, disk) = (stopped.node.id(), stopped.stop().await);
    let wrong = authority_node::Command::Announce { node, facts: facts(&others[0].address, disk.store) };
    let announced = cluster.submit(&leader.node, Actor::AuthorityNode(node), Command::AuthorityNode(wrong)).await.unwrap();
    assert!(announced.outcome.is_ok(), "{:?}", announced.outcome);

    // Its settings match its own state.
    let returned = cluster.start(node.0, disk).await;
    until_recorded(&leader, &returned).await;
    others.extend([leader, returned]);
    write_and_read(&cluster, &others, "Bern").await;
    stop_all(others).await;
}

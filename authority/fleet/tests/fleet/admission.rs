//! Admission at the control port.

use bursar_domain::{Command, ServerId, server};
use bursar_net::{Credentials, Lane, Member, NodeKey};
use bursar_testing::TIMEOUT;

use crate::{
    cluster::{Cluster, DESTINATION, Running, address_of},
    machine::{Joined, Machine},
};

/// Connects with these credentials, and gives the error if the node rejects the caller.
async fn connect(
    cluster: &Cluster,
    member: Member,
    store: [u8; 16],
    credentials: &Credentials,
    lane: Lane,
) -> Result<(), String> {
    let dialer = cluster.dialer(credentials, cluster.ca.local_node(member, store));
    let dialled = dialer.dial(&address_of(1, 4288), Member::authority(1), None, lane, TIMEOUT).await;
    dialled.map(drop).map_err(|error| error.to_string())
}

pub async fn add_machine(cluster: &Cluster, running: &Running) -> (Machine, Joined) {
    let machine = Machine::new(cluster, 1);
    let waiting = machine.wait_for_join_at(cluster, &machine.primary()).await;
    machine.add_to_fleet(cluster, running, DESTINATION).await;
    let joined = machine.wait_until_joined(cluster).await;
    waiting.abort();
    (machine, joined)
}

#[tokio::test(start_paused = true)]
async fn only_servers_of_the_ledger_are_admitted() {
    let cluster = Cluster::new();
    let first = cluster.found().await;
    let (machine, joined) = add_machine(&cluster, &first).await;
    for lane in [Lane::Control, Lane::Follow, Lane::Probe, Lane::Files] {
        assert!(joined.dial(1, lane).await.is_ok(), "{lane:?}");
    }
    let refused = joined.dial(1, Lane::Append).await.err().unwrap().to_string();
    assert!(refused.contains("unavailable"), "{refused}");

    let other_key = NodeKey::generate().unwrap();
    let known = Member::server(joined.server.0);
    let forged = cluster.ca.credentials(known, &other_key);
    // The cluster certified this caller for the same id: it may be a replacement that this node does not know yet.
    let refused = connect(&cluster, known, [0xcc; 16], &forged, Lane::Control).await.unwrap_err();
    assert!(refused.contains("unavailable"), "{refused}");
    let refused = connect(&cluster, known, machine.guid.0, &forged, Lane::Control).await.unwrap_err();
    assert!(refused.contains("unavailable"), "{refused}");

    let newer = Member::server(joined.server.0 + 1);
    let refused =
        connect(&cluster, newer, [0xcc; 16], &cluster.ca.credentials(newer, &other_key), Lane::Follow).await.unwrap_err();
    assert!(refused.contains("unavailable") && refused.contains("not known to this node yet"), "{refused}");
    let unassigned = Member::server(0);
    let refused = connect(&cluster, unassigned, [0xcc; 16], &cluster.ca.credentials(unassigned, &other_key), Lane::Follow)
        .await
        .unwrap_err();
    assert!(refused.contains("unknown_node"), "{refused}");

    // Authority nodes have their own port, but may probe this one.
    let node = Member::authority(2);
    let credentials = cluster.ca.credentials(node, &other_key);
    assert_eq!(connect(&cluster, node, [2; 16], &credentials, Lane::Probe).await, Ok(()));
    let refused = connect(&cluster, node, [2; 16], &credentials, Lane::Control).await.unwrap_err();
    assert!(refused.contains("unknown_node"), "{refused}");
    first.stop().await;
}

#[tokio::test(start_paused = true)]
async fn removed_server_is_rejected_as_removed() {
    let cluster = Cluster::new();
    let first = cluster.found().await;
    let (_, joined) = add_machine(&cluster, &first).await;
    first.administer(Command::Server(server::Command::Remove { server: joined.server })).await;
    let refused = joined.dial(1, Lane::Control).await.err().unwrap().to_string();
    assert!(refused.contains("removed_node"), "{refused}");
    assert_eq!(joined.server, ServerId(1));
    first.stop().await;
}

//! Cloned data directories: the checks of this node, and the alert for a process that it has refused. [`Instance`] has the
//! protocol.

use std::sync::Arc;

use async_trait::async_trait;
use bursar_domain::{AuthorityNodeId, Level, ServerId, State, cluster, upgrade::Machine};
use bursar_net::{
    Address, CLONE_CHECK_INTERVAL, Cloned, Dialer, Entropy, FrameReader, FrameWriter, Hello, Instance, LaneHandler, Member, Role,
};
use tokio::time::sleep;

use crate::{
    fleet::Shared,
    incidents,
    member_client::{addresses, parse_address},
};

/// Checks an authority node before it takes part in Raft. Its ports must not be bound yet: the other nodes would wait for an
/// answer from them. `advertised` is its peer address.
///
/// # Errors
/// Another process of this node answers at its address in the ledger.
pub async fn check_for_clone(dialer: &Dialer, entropy: &dyn Entropy, state: &State, advertised: &Address) -> Result<(), Cloned> {
    // Includes the node's own address: the original may be the only node that runs.
    Instance::new(dialer.clone(), entropy).check(advertised, nodes(state)).await
}

/// Repeats the check while the node runs: the first one may have had no answer, or a copy may take over while this node is cut off.
pub(crate) async fn detect(fleet: &Shared, advertised: &Address) -> Cloned {
    loop {
        sleep(CLONE_CHECK_INTERVAL).await;
        let mut others = nodes(&fleet.node.latest());
        others.retain(|(node, _)| *node != fleet.dialer.me.member);
        if let Err(cloned) = fleet.instance.check(advertised, others).await {
            return cloned;
        }
    }
}

/// The nodes with their peer addresses. None below the fifth level, because older versions do not know the lane.
fn nodes(state: &State) -> Vec<(Member, Address)> {
    let nodes = state.authority_nodes().iter().filter(|node| node.intent.is_present() && state.level() >= Level::FIFTH);
    nodes.filter_map(|node| Some((Member::authority(node.id.0), parse_address(&node.peer_address)?))).collect()
}

/// Serves [`Lane::Instance`](bursar_net::Lane::Instance) on the peer port.
pub(crate) struct InstanceLane(pub(crate) Arc<Shared>);

#[async_trait]
impl LaneHandler for InstanceLane {
    async fn serve(&self, hello: Hello, reader: FrameReader, writer: FrameWriter) {
        serve(&self.0, &hello, reader, writer).await;
    }
}

/// Answers an authority node or a storage server, and raises the alert if the caller is a clone.
pub(crate) async fn serve(fleet: &Shared, hello: &Hello, reader: FrameReader, writer: FrameWriter) {
    let machine = match hello.from {
        Some(Member { role: Role::Authority, id }) => Machine::AuthorityNode(AuthorityNodeId(id)),
        Some(Member { role: Role::Server, id }) => Machine::Server(ServerId(id)),
        None => return,
    };
    let recorded = recorded_addresses(&fleet.node.latest(), machine);
    if let Some(cloned) = fleet.instance.serve(hello, recorded, reader, writer).await {
        report(fleet, machine, cloned).await;
    }
}

fn recorded_addresses(state: &State, machine: Machine) -> Vec<Address> {
    match machine {
        Machine::AuthorityNode(id) => {
            state.authority_nodes().get(id).and_then(|node| parse_address(&node.peer_address)).into_iter().collect()
        }
        Machine::Server(id) => state.servers().get(id).map(|server| addresses(server)).unwrap_or_default(),
    }
}

async fn report(fleet: &Shared, machine: Machine, cloned: Cloned) {
    let Cloned { address, refused_address } = cloned;
    let command = cluster::Command::ReportClone { machine, address, refused_address };
    incidents::report(&fleet.node, "clone", machine.into(), command.into()).await;
}

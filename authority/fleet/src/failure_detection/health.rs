//! Runs the plan of [`bursar_domain::plan::health`] while this node leads.

use std::{collections::BTreeMap, time::Duration};

use bursar_domain::{
    State,
    plan::health::{CHECK_INTERVAL_MS, HealthMonitor, ObservedMachines},
    upgrade::Machine,
};
use bursar_raft::NodeStatus;
use tokio::time::sleep;

use super::propose_all;
use crate::{duties::LeaderTasks, incidents::report_elections};

const CHECK_INTERVAL: Duration = Duration::from_millis(CHECK_INTERVAL_MS);
/// A proposal that is not decided within this time is planned again.
const PROPOSAL_TIMEOUT: Duration = Duration::from_secs(2);

/// Checks the authority nodes, the clocks and the current upgrade.
pub(crate) async fn run(tasks: &LeaderTasks<'_>) -> ! {
    let node = &tasks.fleet.node;
    let mut monitor = HealthMonitor::new(tasks.fleet.config.detection_window_ms());
    // Once in each term, so that an acknowledged alert returns only with another election.
    let mut has_reported_elections = false;
    loop {
        // Not an interval: the monitor counts checks, so they must never follow each other faster.
        sleep(CHECK_INTERVAL).await;
        let (status, state) = (node.status(), node.latest());
        if status.confirmed {
            let commands = monitor.plan(&state, &observe(tasks, &status, &state), node.time().ledger);
            propose_all(tasks, &state, commands, PROPOSAL_TIMEOUT).await;
            if !std::mem::replace(&mut has_reported_elections, true) {
                report_elections(node, status.observations.recent_elections).await;
            }
        }
    }
}

fn observe(tasks: &LeaderTasks<'_>, status: &NodeStatus, state: &State) -> ObservedMachines {
    let peers = status.peers.iter().filter(|peer| peer.responds()).map(|peer| peer.id);
    let stalls = state.authority_nodes().iter().filter_map(|row| Some((row.id, status.observations.stall(row.id)?))).collect();
    let clocks_ahead_ms = clocks_ahead_ms(tasks, status, state).unwrap_or_default();
    ObservedMachines { responding: peers.chain([status.id]).collect(), stalls, clocks_ahead_ms }
}

/// `None` while the servers' clocks cannot be measured: without them, the wrong clock of a single node would count as correct.
fn clocks_ahead_ms(tasks: &LeaderTasks<'_>, status: &NodeStatus, state: &State) -> Option<BTreeMap<Machine, i64>> {
    let servers = tasks.observations.clocks_ahead_ms(state)?.into_iter();
    let servers = servers.map(|(server, ahead_ms)| (Machine::Server(server), ahead_ms));
    let nodes = tasks.fleet.node.clocks_ahead_ms().into_iter().chain([(status.id, 0)]);
    let nodes = nodes.map(|(node, ahead_ms)| (Machine::AuthorityNode(node), ahead_ms));
    Some(nodes.chain(servers).collect())
}

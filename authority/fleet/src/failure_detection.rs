//! Detection of failures: servers that stopped sending heartbeats, authority nodes that do not respond, wrong clocks, stalled
//! upgrades, and data disks of authority nodes that are nearly full.

mod detector;
mod health;
mod node_disks;

use std::time::Duration;

use bursar_domain::{Command, Duty, State};
use futures_util::{StreamExt, stream};

use crate::duties::LeaderTasks;

pub use node_disks::DataDisk;
pub(crate) use {
    detector::run,
    health::run as monitor_health,
    node_disks::{NodeDisks, run as measure_node_disks},
};

/// The most proposals in flight for each check.
const PROPOSALS_MAX: usize = 64;

async fn propose_all(tasks: &LeaderTasks<'_>, state: &State, commands: Vec<Command>, timeout: Duration) {
    let proposals = stream::iter(commands).map(|command| tasks.propose(Duty::FailureDetection, state, command, timeout));
    proposals.buffer_unordered(PROPOSALS_MAX).collect::<()>().await;
}

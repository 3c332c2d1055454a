//! Failure detection: runs the plan of [`bursar_domain::plan::failure_detection`] periodically.

use tokio::time::{MissedTickBehavior, interval};

use super::propose_all;
use crate::duties::LeaderTasks;

/// Checks for silent and recovered servers at a fixed interval.
pub(crate) async fn run(tasks: &LeaderTasks<'_>) -> ! {
    let check_interval = tasks.fleet.config.check_interval();
    let mut tick = interval(check_interval);
    tick.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        tick.tick().await;
        let (status, state) = (tasks.fleet.node.status(), tasks.fleet.node.latest());
        let commands = tasks.observations.plan(&state, tasks.fleet.node.time().ledger, status.quorum_last_ack_ms);
        // Without a confirmed majority this node may have lost leadership, and its proposals could be decided much later.
        if !status.confirmed {
            continue;
        }
        // A proposal that is not decided before the next check is planned again.
        propose_all(tasks, &state, commands, check_interval).await;
    }
}

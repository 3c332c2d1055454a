//! Runs the plan of [`bursar_domain::plan::upgrade`] while this node leads.

use std::time::Duration;

use bursar_domain::{
    AuthorityNodeId, Duty,
    plan::upgrade::{Action, plan},
    upgrade::{Machine, current, is_on_probation},
};
use tokio::time::{Instant, MissedTickBehavior, interval, sleep};

use crate::duties::LeaderTasks;

/// How often the plan is made without a change of the state: responses of other nodes change no revision.
const PLAN_INTERVAL: Duration = Duration::from_secs(1);
/// Minimum delay between two plans.
const PLAN_DELAY: Duration = Duration::from_millis(50);
/// Timeout of a proposal.
const PROPOSAL_TIMEOUT: Duration = Duration::from_secs(5);
/// Timeout of a leadership transfer.
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(10);

/// Takes the next step of the current upgrade every second, and on each change of the state.
pub(crate) async fn run(tasks: &LeaderTasks<'_>) -> ! {
    let mut revisions = tasks.fleet.node.revisions();
    let mut tick = interval(PLAN_INTERVAL);
    tick.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        // Returns at once if the node has stopped. The tick then paces the loop.
        tasks.fleet.node.wait_for_state(|state| current(state).map(|_| ())).await;
        tokio::select! {
            _ = tick.tick() => {}
            // After the node has stopped there are no changes.
            Ok(()) = revisions.changed() => {}
        }
        take_next_step(tasks).await;
        sleep(PLAN_DELAY).await;
    }
}

async fn take_next_step(tasks: &LeaderTasks<'_>) {
    let node = &tasks.fleet.node;
    let state = node.latest();
    if current(&state).is_none() {
        return;
    }
    let status = node.status();
    // Without a confirmed majority this node may have lost leadership, and may know less than the next leader.
    let Some(mut observed) = status.observed_nodes().filter(|_| status.confirmed) else { return };
    // The upgrade covers the alerts of a node only until its switch is confirmed, so its return must be recorded before.
    observed.up_to_date.retain(|id| state.authority_nodes().get(*id).is_some_and(|row| !row.offline));
    // A node that returned to its former version after the finalization could not read the ledger any more.
    let switched = state.authority_nodes().iter().filter(|row| is_on_probation(&state, Machine::AuthorityNode(row.id)));
    for row in switched.filter(|row| status.observations.is_on_trial(row)) {
        observed.up_to_date.remove(&row.id);
    }
    let probation_ms = tasks.fleet.config.probation.as_millis() as u64;
    // The ledger does not record the restart of a server, so its clock alone would confirm a version that keeps crashing.
    let switched = state.servers().iter().filter(|row| is_on_probation(&state, Machine::Server(row.id)));
    observed.servers_on_trial = switched.filter(|row| tasks.fleet.observations.is_on_trial(row)).map(|row| row.id).collect();
    match plan(&state, &observed, probation_ms, node.time().ledger) {
        Some(Action::Propose(command)) => tasks.propose(Duty::Upgrade, &state, command, PROPOSAL_TIMEOUT).await,
        Some(Action::TransferLeadership(successor)) => transfer_leadership(tasks, successor).await,
        None => {}
    }
}

/// Transfers the leadership. This ends the tasks of the leader, so the next one orders this node to switch.
async fn transfer_leadership(tasks: &LeaderTasks<'_>, successor: AuthorityNodeId) {
    tracing::info!(%successor, "transferring the leadership, so that this node can switch to another version");
    let deadline = Instant::now() + TRANSFER_TIMEOUT;
    if let Err(error) = tasks.fleet.node.transfer_leadership(Some(successor), deadline).await {
        tracing::warn!(%successor, %error, "leadership transfer failed, retrying");
    }
}

//! Runs the plan of [`bursar_domain::plan::archives`] while this node leads.

use std::{future::pending, sync::Arc, time::Duration};

use bursar_domain::{
    Actor, Command, Duty, ObjectRef, RequestId, State, Timestamp,
    plan::archives::{has_work, plan_with_heartbeats},
};
use bursar_raft::{Node, Proposed, internal_submission};
use tokio::time::{Instant, sleep, sleep_until, timeout_at};
use tracing::error;

use crate::duties::LeaderTasks;

/// Minimum delay between two checks of the state. Waking for each write would slow the writes down.
const CHECK_DELAY: Duration = Duration::from_millis(20);
/// How often the plan is made without a change, for deadlines and time windows.
const PLAN_INTERVAL: Duration = Duration::from_secs(1);
/// The pause after a plan, in multiples of its duration: planning takes at most a fifth of a core, and 2 % without changes.
const PAUSE_FACTOR: u32 = 4;
const IDLE_PAUSE_FACTOR: u32 = 50;
const CLOCK_CHECK_DELAY: Duration = Duration::from_millis(100);
const PROPOSAL_TIMEOUT: Duration = Duration::from_secs(5);

pub(crate) async fn run(tasks: &LeaderTasks<'_>) -> ! {
    let (fleet, node) = (tasks.fleet, &tasks.fleet.node);
    loop {
        if node.wait_for_state(|state| has_work(state).then_some(())).await.is_none() {
            // The node has stopped.
            pending::<!>().await;
        }
        // A wrong clock must not end cold storage.
        if !node.is_time_confirmed() {
            sleep(CLOCK_CHECK_DELAY).await;
            continue;
        }
        let (state, time, started_at) = (node.latest(), node.time(), Instant::now());
        let (planned_on, observations) = (Arc::clone(&state), Arc::clone(&fleet.observations));
        let plan = move || plan_with_heartbeats(&planned_on, time, |server| observations.has_heartbeat(server));
        let commands = fleet.blocking.run(plan).await;
        let (planned_at, duration) = (Instant::now(), started_at.elapsed());
        match commands {
            Ok(commands) => propose(node, &state, time.ledger, commands).await,
            Err(lost) => error!(%lost, "cannot plan for archives, retrying"),
        }
        let planned_inputs = inputs(&state);
        drop(state);
        sleep_until(planned_at + (duration * PAUSE_FACTOR).max(CHECK_DELAY)).await;
        let next_plan = planned_at + (duration * IDLE_PAUSE_FACTOR).max(PLAN_INTERVAL);
        let _elapsed = timeout_at(next_plan, wait_for_change(node, |state| inputs(state) != planned_inputs)).await;
    }
}

/// The changes that cause a plan at once. The periodic plan covers all others.
fn inputs(state: &State) -> impl PartialEq + use<> {
    [
        state.archives().digest(),
        state.moves().digest(),
        state.drains().digest(),
        state.store_points().digest(),
        state.servers().digest(),
        state.destinations().digest(),
    ]
}

async fn wait_for_change(node: &Node, has_changed: impl Fn(&State) -> bool) {
    let mut revisions = node.revisions();
    while !has_changed(&node.latest()) {
        let (changed, ()) = tokio::join!(revisions.changed(), sleep(CHECK_DELAY));
        if changed.is_err() {
            // The node has stopped.
            return pending().await;
        }
    }
}

async fn propose(node: &Node, state: &State, now: Timestamp, commands: Vec<Command>) {
    let revision = state.revision();
    for (index, command) in commands.into_iter().enumerate() {
        let mut submission = internal_submission(Actor::Duty(Duty::Archives), revision, ObjectRef::Cluster, command);
        // One revision yields several commands without a subject, and other ones at a later time.
        let request = format!("archives.{revision}.{}.{index}", now.0);
        submission.request = RequestId::minted(&request).expect("numbers are visible ASCII");
        bursar_net::point!("archives.planned");
        let proposed = node.propose(&submission, PROPOSAL_TIMEOUT).await;
        bursar_net::point!("archives.submitted");
        // The rest of the plan would be outdated.
        if proposed == Proposed::Undecided {
            return;
        }
    }
}

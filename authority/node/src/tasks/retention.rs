//! A task of the leader: proposes the floor that follows from the retention policy, and the removal of expired objects.

mod planner;

use std::time::Duration;

use bursar_domain::{Actor, Command, Duty, ObjectRef, Revision, State, cluster, would_change_at};
use bursar_macros::boxed;
use bursar_net::Blocking;
use bursar_raft::{Node, internal_submission};
use tokio::time::sleep;
use tracing::warn;

use planner::{Planner, Size};

const ACTOR: Actor = Actor::Duty(Duty::Retention);
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
const SUBMIT_TIMEOUT: Duration = Duration::from_secs(10);

/// Applies the policy while this node leads.
#[boxed]
pub(crate) async fn run(node: &Node, blocking: &dyn Blocking) -> ! {
    node.while_leading(|| apply_policy(node, blocking)).await
}

async fn apply_policy(node: &Node, blocking: &dyn Blocking) -> ! {
    let mut size = Size::default();
    loop {
        sleep(CHECK_INTERVAL).await;
        let state = node.latest();
        let Some(policy) = state.cluster().map(|cluster| cluster.retention) else { continue };
        // This node's own clock may be far ahead.
        if policy.keeps_everything() || !node.is_time_confirmed() {
            continue;
        }
        let history = node.history();
        // The last step is not complete on this node yet.
        if history.floor() < state.floor() {
            continue;
        }
        // Not ledger time, which a single record with a wrong time can move far into the future.
        let now_ms = node.time().clock.0;
        let planner = Planner { floor: history.floor(), head: state.revision(), history, policy, now_ms };
        let planned = blocking.run(move || planner.plan(size)).await;
        match planned.unwrap_or_else(|lost| Err(lost.into())) {
            // If the command fails, the floor of the journal does not match `rest`, and the records are counted again.
            Ok(rest) => {
                size = rest;
                propose(node, &state, rest.floor).await;
            }
            Err(error) => warn!(%error, "cannot apply the retention policy, retrying"),
        }
    }
}

async fn propose(node: &Node, state: &State, floor: Revision) {
    let command = Command::from(cluster::Command::ApplyRetention { floor });
    if would_change_at(state, node.time().ledger, ACTOR, &command) {
        let submission = internal_submission(ACTOR, state.revision(), ObjectRef::Cluster, command);
        node.propose(&submission, SUBMIT_TIMEOUT).await;
    }
}

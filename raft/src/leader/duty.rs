//! Background tasks of the leader. They are cancelled when it loses its leadership.

use std::{sync::Arc, time::Duration};

use bursar_domain::{Actor, Command, Duty, Hash, ObjectRef, RequestId, Revision, Submission, encoding::encode};
use tokio::time::{MissedTickBehavior, interval};

use crate::{
    leader::{clock_duty::ClockMonitor, membership::MembershipReconciler, succession::Succession},
    node::leadership::Leadership,
    state_machine::published::PublishedState,
};

/// How often the membership is reconciled without a change of the state: responses of other nodes change no revision.
const RECONCILE_INTERVAL: Duration = Duration::from_secs(1);
/// Minimum delay between two runs.
const RECONCILE_DELAY: Duration = Duration::from_millis(50);

/// Runs the tasks whenever this node leads.
pub(crate) async fn run(
    membership: MembershipReconciler,
    clock: Arc<ClockMonitor>,
    succession: Succession,
    leadership: Leadership,
    published: Arc<PublishedState>,
) {
    loop {
        let term = leadership.wait_for_leadership().await;
        tracing::info!("became leader, starting background tasks");
        tokio::select! {
            () = reconcile_periodically(&membership, &published) => {}
            () = clock.run() => {}
            () = succession.run() => {}
            () = leadership.wait_for_leadership_loss(term) => tracing::info!("lost leadership, stopping background tasks"),
        }
    }
}

/// Reconciles the membership every second, and on each change to an authority node.
async fn reconcile_periodically(membership: &MembershipReconciler, published: &PublishedState) {
    let mut changes = published.nodes_changed();
    let mut tick = interval(RECONCILE_INTERVAL);
    tick.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        tokio::select! {
            _ = tick.tick() => {}
            // The sender lives as long as `published`.
            _ = changes.changed() => {}
        }
        membership.reconcile().await;
        tokio::time::sleep(RECONCILE_DELAY).await;
    }
}

/// Creates the submission of a command that this program issues itself. The request id is derived from the planned revision and
/// the object, so that a repetition is recognised.
pub fn internal_submission(actor: Actor, planned_on: Revision, object: ObjectRef, command: Command) -> Submission {
    // Each duty has a different name: two duties that plan on the same revision of the same object must not share a request id.
    let name = match actor {
        Actor::Duty(Duty::Membership) => "membership",
        Actor::Duty(Duty::Join) => "join",
        Actor::Duty(Duty::FailureDetection) => "failure-detection",
        Actor::Duty(Duty::Upgrade) => "upgrade",
        Actor::Duty(Duty::Backup) => "backup",
        Actor::Duty(Duty::Retention) => "retention",
        Actor::Duty(Duty::Notification) => "notification",
        Actor::Duty(Duty::Archives) => "archives",
        Actor::Founder
        | Actor::Token(_)
        | Actor::User { .. }
        | Actor::SignIn(_)
        | Actor::Joiner
        | Actor::AuthorityNode(_)
        | Actor::Server(_) => "self",
    };
    let request = format!("{name}.{planned_on}.{}.{}", object.kind(), object.number());
    let mut submission = Submission {
        actor,
        request: RequestId::minted(&request).expect("names and numbers are visible ASCII"),
        fingerprint: Hash::ZERO,
        expected: None,
        planned_on: Some(planned_on),
        command,
    };
    submission.fingerprint = Hash::of(&encode(&submission));
    submission
}

#[cfg(test)]
mod tests {
    use bursar_domain::{AuthorityNodeId, authority_node};

    use super::*;

    #[test]
    fn duties_with_the_same_plan_have_different_request_ids() {
        let node = AuthorityNodeId(2);
        let request = |duty| {
            let command = Command::AuthorityNode(authority_node::Command::Settle { node });
            internal_submission(Actor::Duty(duty), Revision(7), node.into(), command).request
        };
        let requests = [Duty::Membership, Duty::Join, Duty::FailureDetection].map(request);
        assert_ne!(requests[0], requests[1]);
        assert_ne!(requests[0], requests[2]);
        assert_ne!(requests[1], requests[2]);
        assert_eq!(requests[0], request(Duty::Membership), "a repetition is recognised");
    }
}

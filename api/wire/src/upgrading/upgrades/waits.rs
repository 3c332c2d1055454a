//! What upgrades wait for.

use bursar_domain::{
    ObjectRef, State,
    plan::upgrade::{Wait, WaitReason, waits},
    upgrade::{self, Pause, Step},
};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::{UpgradeContext, first_of_each};
use crate::{objects::NamedObject, times::rfc3339};

/// The maximum number of conditions of each kind that are listed.
const LISTED_MAX: usize = 10;

/// A condition that an upgrade waits for.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct UpgradeWait {
    /// Stable code: `paused`, `machine_failed`, `preparing`, `switching`, `membership_change`, `node_not_ready`,
    /// `quorum_at_risk`, `server_offline`, `destination_at_risk`, `pause_between_servers`, `finalization`, `backup_missing` or
    /// `finalizing`.
    pub code: String,
    /// Object that the condition is about.
    pub object: NamedObject,
    /// Description of the condition.
    pub reason: String,
    /// How to resolve the condition.
    pub remedy: String,
    /// When the condition ends at the latest, RFC 3339 in UTC. Absent if it may last longer.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub until: Option<String>,
}

impl UpgradeWait {
    /// The first conditions of each kind, and the number of the others.
    pub(super) fn all_of(state: &State, upgrade: &upgrade::Upgrade, context: &UpgradeContext<'_>) -> (Vec<Self>, u64) {
        let mut waits = waits(state, upgrade, context.nodes.as_ref(), context.time.ledger);
        waits.retain(|wait| (context.is_visible)(wait.object));
        let (listed, unlisted) = first_of_each(waits, LISTED_MAX, |wait| wait.reason);
        (listed.iter().map(|wait| Self::of(state, upgrade, wait, context)).collect(), unlisted)
    }

    fn of(state: &State, upgrade: &upgrade::Upgrade, wait: &Wait, context: &UpgradeContext<'_>) -> Self {
        let object = NamedObject::of(state, wait.object);
        let status = upgrade.machines.iter().find(|status| wait.object == ObjectRef::from(status.machine));
        let step = status.map(|status| &status.step);
        let is_on_probation = status.is_some_and(|status| upgrade::is_on_probation(state, status.machine));
        let reason = match wait.reason {
            WaitReason::Paused => "an administrator has paused the upgrade".to_owned(),
            WaitReason::MachineFailed => step.map_or_else(String::new, |step| format!("{object} {step}")),
            WaitReason::Preparing => format!("{object} downloads and tests the release"),
            WaitReason::Switching if step == Some(&Step::Recalled) => {
                format!("{object} may still restart with version {}", upgrade.to)
            }
            WaitReason::Switching if is_on_probation => {
                format!("{object} runs version {}, and must work for a while before the next machine switches", upgrade.target())
            }
            WaitReason::Switching => format!("{object} restarts with version {}", upgrade.target()),
            WaitReason::NodeNotReady => format!("{object} does not respond, or has not replicated the log"),
            WaitReason::QuorumAtRisk => "changes would stop while another authority node restarts".to_owned(),
            WaitReason::MembershipChange => format!("{object} joins or leaves"),
            WaitReason::ServerOffline => format!("{object} is offline"),
            WaitReason::DestinationAtRisk => {
                format!("the destination of {object} would be interrupted while the server restarts")
            }
            WaitReason::PauseBetweenServers => "the next storage server switches after the pause".to_owned(),
            WaitReason::Finalization if upgrade.paused == Some(Pause::NotFinalized) => {
                "a machine does not support the feature level of the release".to_owned()
            }
            WaitReason::Finalization => format!("all machines that take part run version {}", upgrade.target()),
            WaitReason::BackupMissing => match state.cluster().and_then(|cluster| cluster.backups.failure.as_ref()) {
                Some(failure) => format!("the finalization needs a backup, but the last scheduled one failed: {failure}"),
                None => "the finalization needs a new, verified backup".to_owned(),
            },
            WaitReason::Finalizing => "the leader takes and verifies a backup, and then finalizes the upgrade".to_owned(),
        };
        Self {
            code: wait.reason.code().into(),
            object,
            reason,
            remedy: wait.remedy(upgrade).into(),
            until: wait.until.map(|until| rfc3339(context.time.to_clock_time(until))),
        }
    }
}

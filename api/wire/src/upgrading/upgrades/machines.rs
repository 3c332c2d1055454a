//! The machines of an upgrade.

use bursar_domain::{
    State, Timestamp,
    upgrade::{self, Machine, Phase, Step},
};
use bursar_wire_macros::AsStr;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::UpgradeContext;
use crate::{objects::NamedObject, times::rfc3339};

/// An authority node or storage server that an upgrade applies to.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct UpgradeMachine {
    /// The authority node or storage server.
    pub machine: NamedObject,
    /// Version that the machine runs, as last announced; null if the machine is unknown.
    pub version: Option<String>,
    /// Step that the machine has reached.
    pub step: MachineStep,
    /// When the machine reached the step; null if it was not recorded.
    pub since: Option<String>,
}

/// Step of a machine on its way to the other version. That is the release, or the former version after the upgrade was aborted.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema, AsStr)]
#[serde(tag = "state", rename_all = "snake_case")]
#[as_str(by_ref)]
pub enum MachineStep {
    /// The machine downloads and tests the release.
    Preparing,
    /// The machine has the other version, and waits for its turn.
    Prepared,
    /// The machine restarts with the other version, or has run it only for a short time.
    Switching,
    /// The machine runs the other version.
    Done,
    /// The machine could not switch, and runs the version that it had before.
    Failed {
        /// Stable code: `download`, `verification`, `disk`, `self_test`, `start`, `health` or `timed_out`.
        failure: String,
        /// Description of the failure.
        reason: String,
        /// Details reported by the machine; may be empty.
        detail: String,
    },
    /// The machine keeps its version.
    Excluded {
        /// Reason given by the administrator.
        reason: String,
    },
}

impl MachineStep {
    /// The step of a machine, and when the machine reached it. A machine that runs the target is done, whatever it reported.
    fn of(state: &State, upgrade: &upgrade::Upgrade, machine: Machine) -> (Self, Option<Timestamp>) {
        let status = upgrade.status_of(machine);
        let since = status.map(|status| status.since);
        let is_done = !upgrade.phase.is_active() || upgrade.is_settled(state, machine);
        match status.map(|status| &status.step) {
            Some(Step::Excluded { reason }) => (Self::Excluded { reason: reason.to_string() }, since),
            Some(Step::Done) if is_done => (Self::Done, since),
            _ if is_done => (Self::Done, None),
            Some(Step::Prepared) => (Self::Prepared, since),
            // A recalled machine may still be switching.
            Some(Step::Ordered | Step::Recalled) => (Self::Switching, since),
            Some(Step::Failed { failure, detail }) => {
                let failed =
                    Self::Failed { failure: failure.code().into(), reason: failure.to_string(), detail: detail.to_string() };
                (failed, since)
            }
            // The machine still has the former program.
            Some(Step::Done) | None if upgrade.phase == Phase::Reverting => (Self::Prepared, None),
            Some(Step::Done) | None => (Self::Preparing, None),
        }
    }
}

/// A machine with its step.
pub(super) struct MachineProgress {
    pub(super) machine: Machine,
    pub(super) step: MachineStep,
    pub(super) since: Option<Timestamp>,
}

/// The machines that an upgrade applies to, as far as the caller may see them. After its end, the machines that took part.
pub(super) fn machines_of(state: &State, upgrade: &upgrade::Upgrade, context: &UpgradeContext<'_>) -> Vec<MachineProgress> {
    let machines: Vec<Machine> = match upgrade.phase.is_active() {
        true => upgrade::members(state).collect(),
        false => upgrade.machines.iter().map(|status| status.machine).collect(),
    };
    let visible = machines.into_iter().filter(|machine| (context.is_visible)((*machine).into()));
    let progress = visible.map(|machine| {
        let (step, since) = MachineStep::of(state, upgrade, machine);
        MachineProgress { machine, step, since }
    });
    progress.collect()
}

impl MachineProgress {
    pub(super) fn shown(self, state: &State) -> UpgradeMachine {
        let Self { machine, step, since } = self;
        UpgradeMachine {
            machine: NamedObject::of(state, machine.into()),
            version: version_of(state, machine),
            step,
            since: since.map(rfc3339),
        }
    }
}

/// The version that a machine has announced.
pub(super) fn version_of(state: &State, machine: Machine) -> Option<String> {
    let version = match machine {
        Machine::AuthorityNode(node) => &state.authority_nodes().get(node)?.version,
        Machine::Server(server) => &state.servers().get(server)?.facts.program.version,
    };
    Some(version.to_string())
}

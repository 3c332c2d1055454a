//! Upgrades: the installation of a release on all machines.

mod machines;
mod plan;
mod progress;
mod requests;
mod waits;

use std::collections::BTreeMap;

use bursar_domain::{
    Command, LedgerTime, ObjectRef, State, UpgradeId,
    plan::upgrade::ObservedNodes,
    upgrade::{self, Pause, Phase},
};
use bursar_wire_macros::AsStr;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::{
    objects::{NamedObject, Stamp, etag},
    times::rfc3339,
};
use machines::machines_of;

pub use machines::{MachineStep, UpgradeMachine};
pub use plan::{Finalization, Plan, PlanBasis, PlanFinding, PlannedMachine, PlannedMigration};
pub use progress::{TierProgress, UpgradeProgress};
pub use requests::{AcceptCheck, ExcludeServer, PlanUpgrade, StartOptions, StartUpgrade};
pub use waits::UpgradeWait;

/// The installation of a release on all machines.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Upgrade {
    /// The upgrade without its machines.
    #[serde(flatten)]
    pub summary: UpgradeSummary,
    /// Authority nodes and storage servers that take part or are excluded. Contains only those that the caller may see.
    pub machines: Vec<UpgradeMachine>,
    /// What the upgrade waits for, at most 10 conditions of each kind.
    pub waiting_on: Vec<UpgradeWait>,
    /// Number of further conditions that the upgrade waits for.
    pub unlisted_waits: u64,
}

/// An upgrade without its machines.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct UpgradeSummary {
    /// ID of the upgrade.
    pub id: u64,
    /// ID of the release.
    pub release: u64,
    /// Version of the release.
    pub version: String,
    /// Version that the authority nodes ran before. Aborting the upgrade restores it.
    pub former_version: String,
    /// Phase of the upgrade.
    pub phase: UpgradePhase,
    /// Why no further machine switches to the other version; null if the upgrade is not paused.
    pub paused: Option<UpgradePause>,
    /// Actions that the phase allows.
    pub actions: Vec<UpgradeAction>,
    /// Progress of the authority nodes and of the storage servers.
    pub progress: UpgradeProgress,
    /// How the upgrade proceeds.
    pub options: UpgradeOptions,
    /// Failed checks that administrators have accepted.
    pub accepted: Vec<AcceptedCheck>,
    /// When all machines ran the release; null if they did not yet.
    pub installed_at: Option<String>,
    /// When and by whom the upgrade was started.
    pub created: Stamp,
    /// When and by whom the upgrade was last changed.
    pub changed: Stamp,
    /// Entity tag. Send it as `If-Match: "<etag>"` to change the upgrade only if it has not changed since.
    pub etag: String,
}

/// Phase of an upgrade.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema, AsStr)]
#[serde(rename_all = "snake_case")]
pub enum UpgradePhase {
    /// The machines switch to the release, one after another.
    Installing,
    /// All machines run the release. The former version can still be restored.
    Installed,
    /// The feature level was raised. The former version cannot be restored.
    Finalized,
    /// The upgrade was aborted. The machines return to the former version.
    Reverting,
    /// All machines run the former version.
    Reverted,
}

impl UpgradePhase {
    /// Whether the upgrade can change no versions any more.
    pub const fn is_finished(self) -> bool {
        matches!(self, Self::Finalized | Self::Reverted)
    }
}

/// Why an upgrade is paused.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct UpgradePause {
    /// `requested`: by an administrator. `machine_failed`: a machine could not switch to the other version. `not_finalized`: a
    /// machine does not support the feature level of the release, or a backup is missing, so the upgrade could not finalize
    /// itself.
    pub cause: String,
    /// The machine that could not switch; null for other causes, and if the caller may not see it.
    pub machine: Option<NamedObject>,
}

/// An action on an upgrade.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema, AsStr)]
#[serde(rename_all = "snake_case")]
pub enum UpgradeAction {
    /// Let no further machine switch.
    Pause,
    /// Continue, and try machines that have failed again.
    Resume,
    /// Return to the former version.
    Abort,
    /// Raise the feature level, after which the former version cannot be restored.
    Finalize,
}

/// How an upgrade proceeds.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct UpgradeOptions {
    /// Maximum number of storage servers of a destination that switch at the same time.
    pub parallel: u32,
    /// Pause after each storage server, in seconds.
    pub pause_seconds: u64,
    /// Time from the installation to the automatic finalization, in seconds; null if an administrator finalizes the upgrade.
    pub finalize_after_seconds: Option<u64>,
}

/// A failed check that an administrator has accepted.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct AcceptedCheck {
    /// Code of the check.
    pub check: String,
    /// Reason given by the administrator.
    pub reason: String,
}

/// What an upgrade is shown with, besides the state.
pub struct UpgradeContext<'c> {
    /// The leader's observations of the authority nodes. `None` on other nodes.
    pub nodes: Option<ObservedNodes>,
    pub time: LedgerTime,
    /// Whether the caller may see a machine.
    pub is_visible: &'c dyn Fn(ObjectRef) -> bool,
}

impl Upgrade {
    pub fn of(state: &State, upgrade: &upgrade::Upgrade, context: &UpgradeContext<'_>) -> Self {
        let machines = machines_of(state, upgrade, context);
        let (waiting_on, unlisted_waits) = UpgradeWait::all_of(state, upgrade, context);
        Self {
            summary: UpgradeSummary::with_progress(state, upgrade, context, UpgradeProgress::of(upgrade, &machines)),
            machines: machines.into_iter().map(|machine| machine.shown(state)).collect(),
            waiting_on,
            unlisted_waits,
        }
    }
}

impl UpgradeSummary {
    pub fn of(state: &State, upgrade: &upgrade::Upgrade, context: &UpgradeContext<'_>) -> Self {
        let progress = UpgradeProgress::of(upgrade, &machines_of(state, upgrade, context));
        Self::with_progress(state, upgrade, context, progress)
    }

    fn with_progress(state: &State, upgrade: &upgrade::Upgrade, context: &UpgradeContext<'_>, progress: UpgradeProgress) -> Self {
        let accepted = upgrade
            .accepted
            .iter()
            .map(|accepted| AcceptedCheck { check: accepted.check.code().into(), reason: accepted.reason.to_string() });
        Self {
            id: upgrade.id.0,
            release: upgrade.release.0,
            version: upgrade.to.to_string(),
            former_version: upgrade.from.to_string(),
            phase: upgrade.phase.into(),
            paused: upgrade.paused.map(|pause| UpgradePause::of(state, pause, context)),
            actions: actions(upgrade),
            progress,
            options: upgrade.options.into(),
            accepted: accepted.collect(),
            installed_at: upgrade.installed_at.map(rfc3339),
            created: Stamp::of(state, upgrade.created),
            changed: Stamp::of(state, upgrade.changed),
            etag: etag(state, upgrade.changed),
        }
    }
}

impl UpgradePause {
    fn of(state: &State, pause: Pause, context: &UpgradeContext<'_>) -> Self {
        match pause {
            Pause::Requested => Self { cause: "requested".into(), machine: None },
            Pause::NotFinalized => Self { cause: "not_finalized".into(), machine: None },
            Pause::Failed(machine) => {
                let machine = ObjectRef::from(machine);
                let is_visible = (context.is_visible)(machine);
                Self { cause: "machine_failed".into(), machine: is_visible.then(|| NamedObject::of(state, machine)) }
            }
        }
    }
}

impl From<Phase> for UpgradePhase {
    fn from(phase: Phase) -> Self {
        match phase {
            Phase::Installing => Self::Installing,
            Phase::Installed => Self::Installed,
            Phase::Finalized => Self::Finalized,
            Phase::Reverting => Self::Reverting,
            Phase::Reverted => Self::Reverted,
        }
    }
}

impl From<upgrade::Options> for UpgradeOptions {
    fn from(options: upgrade::Options) -> Self {
        let upgrade::Options { parallel, pause_ms, finalize_after_ms } = options;
        Self {
            parallel,
            pause_seconds: pause_ms / 1_000,
            finalize_after_seconds: finalize_after_ms.map(|after_ms| after_ms / 1_000),
        }
    }
}

fn actions(upgrade: &upgrade::Upgrade) -> Vec<UpgradeAction> {
    let is_paused = upgrade.paused.is_some();
    let pause_or_resume = if is_paused { UpgradeAction::Resume } else { UpgradeAction::Pause };
    match upgrade.phase {
        Phase::Installing => vec![pause_or_resume, UpgradeAction::Abort],
        Phase::Installed if is_paused => vec![UpgradeAction::Resume, UpgradeAction::Finalize, UpgradeAction::Abort],
        Phase::Installed => vec![UpgradeAction::Finalize, UpgradeAction::Abort],
        Phase::Reverting => vec![pause_or_resume],
        Phase::Finalized | Phase::Reverted => Vec::new(),
    }
}

/// The first items of each kind, and the number of the others.
fn first_of_each<T, K: Ord>(mut items: Vec<T>, items_max: usize, kind: impl Fn(&T) -> K) -> (Vec<T>, u64) {
    let total = items.len();
    let mut counts = BTreeMap::new();
    items.retain(|item| {
        let count = counts.entry(kind(item)).or_insert(0);
        *count += 1;
        *count <= items_max
    });
    let unlisted = (total - items.len()) as u64;
    (items, unlisted)
}

pub fn pause(upgrade: UpgradeId) -> Command {
    upgrade::Command::Pause { upgrade }.into()
}

pub fn resume(upgrade: UpgradeId) -> Command {
    upgrade::Command::Resume { upgrade }.into()
}

pub fn abort(upgrade: UpgradeId) -> Command {
    upgrade::Command::Abort { upgrade }.into()
}

pub fn finalize(upgrade: UpgradeId) -> Command {
    upgrade::Command::Finalize { upgrade }.into()
}

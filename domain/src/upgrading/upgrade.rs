//! An upgrade: the installation of a release on all machines, first the authority nodes, then the storage servers.
//!
//! ```text
//! start ──> Installing ── all machines run the release ──> Installed ── finalize ──> Finalized
//!               └───────────────── abort ─────────────────────┘
//!                                    ▼
//!                                Reverting ── all machines run the former version ──> Reverted
//! ```
//!
//! A background task of the leader orders one machine after another to switch. The order of the machines, and when the next one
//! may follow, is planned in [`crate::plan::upgrade`]. Machines can be added, replaced and removed at any time. A machine that
//! runs another version than the others takes the upgrade from `Installed` back to `Installing`. Finalising raises the feature
//! level, after which the former version cannot be used any more. From feature level 5 on, it needs a backup: see [`BackupGate`].
//!
//! A machine announces its version after each start, and acts on its [`Step`]:
//!
//! | step | while installing | in a rollback |
//! |---|---|---|
//! | none | fetches the program, verifies and tests it, and reports [`Report::Prepared`] | waits |
//! | `Ordered` | starts the program of the release | starts its former program |
//! | `Recalled` | | reports [`Report::Recalled`] as soon as it does not switch any more |
//!
//! A machine that was installed again with the former version after it was `Done` begins anew.

mod backup;
mod checks;
mod display;
mod fleet;
mod noun;
mod rules;
mod start;
mod turn;

use std::ops::Not;

use serde::{Deserialize, Serialize};

use crate::{
    cursor::{Cursor, Revision},
    device::App,
    encoding::{Encoded, Kind},
    hash::Hash,
    level::Level,
    nouns::{AuthorityNodeId, DeviceId, ObjectRef, ReleaseId, ServerId, UpgradeId},
    rejection::Blocker,
    state::{Stamp, State, advance_past},
    table::Row,
    text::Text,
    time::Timestamp,
    version::Version,
};

pub use backup::{BackupGate, awaits_backup};
pub use checks::{Check, Finding, Limit, findings};
pub use fleet::{announced_version, can_switch, current, is_on_probation, machines, members, missed_upgrade, runs, version_of};
pub(crate) use {
    fleet::{changing, forget, lowest_authority_version, missed_by, restarting},
    rules::decide,
    turn::{Turn, next_phase},
};

/// The maximum number of storage servers of a destination that switch at the same time.
pub const PARALLEL_MAX: u32 = 1_000;
/// The maximum pause between two servers: a day.
pub const PAUSE_MS_MAX: u64 = 24 * 60 * 60 * 1_000;
/// The latest automatic finalisation: 30 days after the installation.
pub const FINALIZE_AFTER_MS_MAX: u64 = 30 * PAUSE_MS_MAX;
/// The maximum length of a failure's details.
pub const DETAIL_CHARACTERS_MAX: usize = 1_000;

/// The installation of a release on all machines.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Upgrade {
    pub id: UpgradeId,
    pub release: ReleaseId,
    /// The version that the authority nodes ran before.
    pub from: Version,
    pub to: Version,
    pub phase: Phase,
    /// Why no further machine is ordered to switch.
    pub paused: Option<Pause>,
    pub options: Options,
    /// The failed checks that administrators have accepted, each once.
    pub accepted: Vec<Accepted>,
    /// The machines that have reported or were ordered to switch, in order. Others are still preparing.
    pub machines: Vec<MachineStatus>,
    /// When a storage server last completed its switch. It may be excluded or removed by now.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_switch: Option<Timestamp>,
    /// Since when all machines run the release.
    pub installed_at: Option<Timestamp>,
    /// The revision of `installed_at`. From feature level 5 on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub installed_revision: Option<Revision>,
    /// The record of the request to finalize it after a backup. A pause cancels the request. From feature level 5 on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub finalization_requested: Option<Cursor>,
    /// Whether it has made no progress for too long. Any further change ends that. From feature level 5 on.
    #[serde(default, skip_serializing_if = "Not::not")]
    pub stalled: bool,
    /// The time and actor of the start.
    pub created: Stamp,
    /// The time and actor of the last change.
    pub changed: Stamp,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Phase {
    Installing,
    /// All machines run the release. The former version can still be restored.
    Installed,
    /// The feature level was raised.
    Finalized,
    /// Aborted: the machines return to the former version.
    Reverting,
    Reverted,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Pause {
    /// By an administrator.
    Requested,
    /// A machine could not switch. The upgrade continues by itself if the machine is excluded, removed or replaced, or recovers.
    Failed(Machine),
    /// The leader could not finalize it at the chosen time, because a machine does not support the feature level of the release,
    /// or a backup is missing. It is finalized as soon as that is possible.
    NotFinalized,
}

/// A machine that runs Bursar.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Machine {
    AuthorityNode(AuthorityNodeId),
    Server(ServerId),
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct MachineStatus {
    pub machine: Machine,
    pub step: Step,
    /// When it reached the step.
    pub since: Timestamp,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Step {
    /// It has the release, and waits for the order to switch.
    Prepared,
    /// It was ordered to switch.
    Ordered,
    /// It was ordered to switch before the upgrade was aborted. It may still do so, so its announced version does not count.
    Recalled,
    /// It has switched, and works.
    Done,
    Failed {
        failure: Failure,
        detail: Text,
    },
    /// It keeps its version. Only storage servers can be excluded.
    Excluded {
        reason: Text,
    },
}

/// Why a machine could not switch. It runs its former version, unless it did not report.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Failure {
    /// No authority node could send the file.
    Download,
    /// The signature or the hash is wrong.
    Verification,
    /// The disk is full or failed.
    Disk,
    /// The program did not pass its own test.
    SelfTest,
    /// The program did not start, or stopped.
    Start,
    /// The program ran, but did not become a working member in time.
    Health,
    /// The machine did not report in time. It may be down, or run either version.
    TimedOut,
}

/// How an upgrade proceeds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Options {
    /// How many storage servers of a destination may switch at the same time.
    pub parallel: u32,
    /// The pause after each storage server, in milliseconds. There is none in a rollback.
    pub pause_ms: u64,
    /// Finalise by itself this long after the installation, in milliseconds.
    pub finalize_after_ms: Option<u64>,
}

impl Default for Options {
    fn default() -> Self {
        Self { parallel: 1, pause_ms: 0, finalize_after_ms: None }
    }
}

/// A failed check that an administrator has accepted.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Accepted {
    pub check: Check,
    pub reason: Text,
}

impl Machine {
    pub const fn is_node(self) -> bool {
        matches!(self, Self::AuthorityNode(_))
    }

    pub const fn is_server(self) -> bool {
        matches!(self, Self::Server(_))
    }

    /// The id, if it is a storage server.
    pub const fn server(self) -> Option<ServerId> {
        match self {
            Self::AuthorityNode(_) => None,
            Self::Server(server) => Some(server),
        }
    }
}

impl From<ServerId> for Machine {
    fn from(server: ServerId) -> Self {
        Self::Server(server)
    }
}

impl From<Machine> for ObjectRef {
    fn from(machine: Machine) -> Self {
        match machine {
            Machine::AuthorityNode(node) => node.into(),
            Machine::Server(server) => server.into(),
        }
    }
}

impl Encoded for Upgrade {
    const KIND: Kind = Kind::Upgrade;
}

impl Row for Upgrade {
    type Id = UpgradeId;
    type Key = ();
    fn id(&self) -> UpgradeId {
        self.id
    }
    fn key(&self) -> Option<()> {
        None
    }
}

impl Step {
    /// Whether the machine was ordered to switch, and has not proved since which version it runs. It may be down.
    pub const fn is_open(&self) -> bool {
        matches!(self, Self::Ordered | Self::Recalled | Self::Failed { failure: Failure::TimedOut, .. })
    }
}

impl Failure {
    pub const ALL: &[Self] =
        &[Self::Download, Self::Verification, Self::Disk, Self::SelfTest, Self::Start, Self::Health, Self::TimedOut];

    pub const fn code(self) -> &'static str {
        match self {
            Self::Download => "download",
            Self::Verification => "verification",
            Self::Disk => "disk",
            Self::SelfTest => "self_test",
            Self::Start => "start",
            Self::Health => "health",
            Self::TimedOut => "timed_out",
        }
    }
}

impl Phase {
    /// Whether the upgrade can still change versions.
    pub const fn is_active(self) -> bool {
        matches!(self, Self::Installing | Self::Installed | Self::Reverting)
    }
}

impl Upgrade {
    /// The version that the machines are to run.
    pub const fn target(&self) -> &Version {
        match self.phase {
            Phase::Reverting | Phase::Reverted => &self.from,
            Phase::Installing | Phase::Installed | Phase::Finalized => &self.to,
        }
    }

    pub fn status_of(&self, machine: Machine) -> Option<&MachineStatus> {
        let index = self.machines.binary_search_by_key(&machine, |status| status.machine).ok()?;
        Some(&self.machines[index])
    }

    pub fn step_of(&self, machine: Machine) -> Option<&Step> {
        self.status_of(machine).map(|status| &status.step)
    }

    pub fn is_excluded(&self, server: ServerId) -> bool {
        matches!(self.step_of(Machine::Server(server)), Some(Step::Excluded { .. }))
    }

    pub fn has_failed_machine(&self) -> bool {
        self.machines.iter().any(|status| matches!(status.step, Step::Failed { .. }))
    }

    /// Whether the release is broken, or does not work on a machine. Another attempt would fail, too.
    pub fn has_broken_release(&self) -> bool {
        let has_refused = |status: &MachineStatus| {
            matches!(status.step, Step::Failed { failure: Failure::Verification | Failure::SelfTest, .. })
        };
        self.phase != Phase::Reverting && self.machines.iter().any(has_refused)
    }

    /// Whether the upgrade was paused because of a machine, and no machine has failed any more.
    pub fn has_recovered(&self) -> bool {
        matches!(self.paused, Some(Pause::Failed(_))) && !self.has_failed_machine()
    }

    /// Whether machines should be switching: it is neither paused, nor waiting to be finalized, nor finished.
    pub const fn should_progress(&self) -> bool {
        matches!(self.phase, Phase::Installing | Phase::Reverting) && self.paused.is_none()
    }

    pub fn has_accepted(&self, check: Check) -> bool {
        self.accepted.iter().any(|accepted| accepted.check == check)
    }

    pub(crate) fn as_blocker(&self) -> Blocker {
        Blocker { object: self.id.into(), name: self.to.to_string() }
    }
}

/// Facts outside the ledger that a start depends on, collected by the node that receives the request.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Observed {
    /// The voting authority nodes that respond to the leader, including the leader.
    pub responding: Vec<AuthorityNodeId>,
    /// The free space of the authority nodes' data directories, in bytes.
    pub free_bytes: Vec<(AuthorityNodeId, u64)>,
    /// The files of the release that the node does not have.
    pub missing_files: Vec<Hash>,
    /// The apps of devices that do not work with the release. Only its manifest has the compatible versions.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub incompatible_apps: Vec<(DeviceId, App)>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Command {
    /// Start an upgrade by a plan.
    Start {
        release: ReleaseId,
        options: Options,
        /// The failed checks to accept, with reasons that are not validated yet.
        accept: Vec<(Check, String)>,
        /// The servers to exclude, with reasons that are not validated yet.
        exclude: Vec<(ServerId, String)>,
        observed: Observed,
        /// The revision that the plan is based on.
        plan: Revision,
    },
    /// Record that the actor has tried to start an upgrade within the waiting period. A rejected command has no events.
    RecordRefusal { release: ReleaseId },
    /// Order no further machine to switch.
    Pause { upgrade: UpgradeId },
    /// Continue, and try machines that have failed again. The leader resumes an upgrade whose failed machine was removed or
    /// replaced.
    Resume { upgrade: UpgradeId },
    /// Return to the former version.
    Abort { upgrade: UpgradeId },
    /// Raise the feature level and run the migrations. With scheduled backups, the leader does that after a new backup.
    Finalize { upgrade: UpgradeId },
    /// Leave a storage server out.
    Exclude {
        upgrade: UpgradeId,
        server: ServerId,
        /// Not validated yet.
        reason: String,
    },
    /// Continue although a check fails.
    Accept {
        upgrade: UpgradeId,
        check: Check,
        /// Not validated yet.
        reason: String,
    },
    /// The leader orders a machine to switch.
    Order { upgrade: UpgradeId, machine: Machine },
    /// The leader has seen that a machine works, and knows its version.
    Confirm { upgrade: UpgradeId, machine: Machine },
    /// The leader has waited too long for a machine.
    GiveUp { upgrade: UpgradeId, machine: Machine },
    /// The leader has seen that no machine is left, or that one runs another version again.
    Complete { upgrade: UpgradeId },
    /// A machine reports about itself.
    Report { upgrade: UpgradeId, machine: Machine, report: Report },
    /// The leader has seen no progress for too long. From feature level 5 on.
    ReportStall { upgrade: UpgradeId },
}

/// What a machine reports about itself.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Report {
    /// It has the release, and can switch.
    Prepared,
    /// It knows that the upgrade was aborted, and does not switch any more. It has announced the version that it runs.
    Recalled,
    /// It runs its former version.
    Failed {
        failure: Failure,
        /// Truncated to [`DETAIL_CHARACTERS_MAX`].
        detail: String,
    },
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Event {
    Started {
        upgrade: UpgradeId,
        release: ReleaseId,
        from: Version,
        to: Version,
        options: Options,
        accepted: Vec<Accepted>,
    },
    /// A machine reached a step.
    Advanced {
        upgrade: UpgradeId,
        machine: Machine,
        step: Step,
    },
    Paused {
        upgrade: UpgradeId,
        cause: Pause,
    },
    /// It continues. Machines that had failed try again.
    Resumed {
        upgrade: UpgradeId,
    },
    /// An administrator accepted a failed check.
    Accepted {
        upgrade: UpgradeId,
        accepted: Accepted,
    },
    /// It reached a phase.
    Reached {
        upgrade: UpgradeId,
        phase: Phase,
    },
    /// The leader is to take and verify a backup, and then to finalize it. This ends a pause.
    FinalizationRequested {
        upgrade: UpgradeId,
    },
    /// It has made no progress for too long.
    Stalled {
        upgrade: UpgradeId,
    },
}

pub(crate) fn evolve(state: &mut State, event: &Event, stamp: Stamp) {
    match event {
        Event::Started { upgrade, release, from, to, options, accepted } => {
            advance_past(&mut state.header.next.upgrade, upgrade.0);
            state.tables.upgrades.put(Upgrade {
                id: *upgrade,
                release: *release,
                from: from.clone(),
                to: to.clone(),
                phase: Phase::Installing,
                paused: None,
                options: *options,
                accepted: accepted.clone(),
                machines: Vec::new(),
                last_switch: None,
                installed_at: None,
                installed_revision: None,
                finalization_requested: None,
                stalled: false,
                created: stamp,
                changed: stamp,
            });
        }
        Event::Advanced { upgrade, machine, step } => change(state, *upgrade, stamp, |upgrade| {
            if machine.is_server() && *step == Step::Done {
                upgrade.last_switch = Some(stamp.at);
            }
            let status = MachineStatus { machine: *machine, step: step.clone(), since: stamp.at };
            match upgrade.machines.binary_search_by_key(machine, |status| status.machine) {
                Ok(index) => upgrade.machines[index] = status,
                Err(index) => upgrade.machines.insert(index, status),
            }
        }),
        Event::Paused { upgrade, cause } => change(state, *upgrade, stamp, |upgrade| {
            (upgrade.paused, upgrade.finalization_requested) = (Some(*cause), None);
        }),
        Event::Resumed { upgrade } => {
            let before: &State = state;
            let retried = before.upgrades().get(*upgrade).map(|upgrade| upgrade.retried_machines(before, stamp.at));
            change(state, *upgrade, stamp, |upgrade| {
                upgrade.paused = None;
                upgrade.machines = retried.unwrap_or_default();
            });
        }
        Event::Accepted { upgrade, accepted } => {
            change(state, *upgrade, stamp, |upgrade| upgrade.accepted.push(accepted.clone()));
        }
        Event::Reached { upgrade, phase } => {
            let before: &State = state;
            let recalled = before.upgrades().get(*upgrade).map(|upgrade| upgrade.recalled_machines(before, stamp.at));
            let revision = (before.level() >= Level::FIFTH).then_some(stamp.revision);
            change(state, *upgrade, stamp, |upgrade| {
                (upgrade.phase, upgrade.finalization_requested) = (*phase, None);
                match phase {
                    Phase::Installing => {
                        (upgrade.installed_at, upgrade.installed_revision) = (None, None);
                        upgrade.paused = upgrade.paused.filter(|cause| *cause != Pause::NotFinalized);
                    }
                    Phase::Installed => (upgrade.installed_at, upgrade.installed_revision) = (Some(stamp.at), revision),
                    Phase::Reverting => {
                        upgrade.paused = None;
                        upgrade.machines = recalled.unwrap_or_default();
                    }
                    Phase::Finalized | Phase::Reverted => upgrade.paused = None,
                }
            });
        }
        Event::FinalizationRequested { upgrade } => {
            let request = Cursor { epoch: state.epoch(), revision: stamp.revision };
            change(state, *upgrade, stamp, |upgrade| (upgrade.paused, upgrade.finalization_requested) = (None, Some(request)));
        }
        Event::Stalled { upgrade } => change(state, *upgrade, stamp, |upgrade| upgrade.stalled = true),
    }
}

fn change(state: &mut State, upgrade: UpgradeId, stamp: Stamp, change: impl FnOnce(&mut Upgrade)) {
    state.tables.upgrades.change(upgrade, |upgrade| {
        upgrade.stalled = false;
        change(upgrade);
        upgrade.changed = stamp;
    });
}

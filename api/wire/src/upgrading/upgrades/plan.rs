//! Plans of upgrades.

use bursar_domain::{
    AuthorityNodeId, Level, Rejection, ServerId, State, Timestamp, migration,
    release::Release,
    upgrade::{self, Finding, Machine, Observed},
};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::{first_of_each, machines::version_of};
use crate::objects::NamedObject;

/// The maximum number of objects that are listed for a check, and for a migration.
const LISTED_MAX: usize = 100;
/// The maximum number of machines that are listed.
const MACHINES_MAX: usize = 1_000;

/// What an upgrade to a release would do, and what prevents it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Plan {
    /// ID of the release.
    pub release: u64,
    /// Version of the release.
    pub version: String,
    /// Cursor of the state that the plan is based on. Send it as `plan_revision` to start the upgrade.
    pub revision: String,
    /// Whether the upgrade can start now: no check fails.
    pub ready: bool,
    /// Failed checks, with at most 100 objects for each check.
    pub findings: Vec<PlanFinding>,
    /// Number of further objects for which a check fails.
    pub unlisted_findings: u64,
    /// Machines that will switch to the release, in this order: at most 1,000. Servers of different destinations switch at the
    /// same time.
    pub machines: Vec<PlannedMachine>,
    /// Number of further machines that will switch to the release.
    pub unlisted_machines: u64,
    /// Changes to stored objects that follow the upgrade.
    pub migrations: Vec<PlannedMigration>,
    /// Consequences of finalizing the upgrade.
    pub finalization: Finalization,
}

/// A failed check.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct PlanFinding {
    /// Stable code of the check: `release_valid`, `upgrade_needed`, `level_supported`, `same_version`, `version_path`,
    /// `platform`, `files_present`, `self_upgrade`, `nodes_respond`, `fault_tolerance`, `waiting_period`, `no_critical_alert`,
    /// `disk_space`, `server_online`, `self_managed`, `ok_to_stop`, `device_compatible`, `backup`, or `upgrade_active` if another
    /// upgrade is not finished.
    pub code: String,
    /// Object that causes the failure; null if there is no particular one.
    pub object: Option<NamedObject>,
    /// Description of the failure.
    pub reason: String,
    /// How to make the check succeed.
    pub remedy: String,
    /// Whether the upgrade can be started although the check fails, by accepting the check.
    pub acceptable: bool,
}

/// A machine that will switch to the release.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct PlannedMachine {
    /// The authority node or storage server.
    pub machine: NamedObject,
    /// Version that the machine runs, as last announced.
    pub version: Option<String>,
    /// Destination of the storage server; null for an authority node.
    pub destination: Option<NamedObject>,
}

/// A migration: changes to stored objects that finalizing the upgrade makes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct PlannedMigration {
    /// Name of the migration.
    pub name: String,
    /// What the migration changes; null if only the release knows it. Its objects are then not listed.
    pub description: Option<String>,
    /// Objects that the migration will change, at most 100.
    pub objects: Vec<NamedObject>,
    /// Number of further objects that the migration will change.
    pub unlisted_objects: u64,
}

/// Consequences of finalizing an upgrade.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Finalization {
    /// Current feature level.
    pub current_level: u16,
    /// Feature level after the upgrade is finalized.
    pub new_level: u16,
    /// Description of the consequences.
    pub detail: String,
}

/// What a plan is based on, besides the state.
pub struct PlanBasis<'b> {
    pub observed: &'b Observed,
    /// The leader, which switches last.
    pub leader: Option<AuthorityNodeId>,
    /// The servers that are to be excluded.
    pub excluded: &'b [ServerId],
    /// The current ledger time.
    pub now: Timestamp,
}

impl PlanBasis<'_> {
    fn is_excluded(&self, machine: Machine) -> bool {
        matches!(machine, Machine::Server(server) if self.excluded.contains(&server))
    }
}

impl Plan {
    pub fn of(state: &State, release: &Release, basis: &PlanBasis<'_>) -> Self {
        let found = upgrade::findings(state, release, basis.observed, |machine| basis.is_excluded(machine), basis.now);
        let (found, unlisted_findings) = first_of_each(found, LISTED_MAX, |finding| finding.check);
        let active = upgrade::current(state).map(|active| PlanFinding::active(state, active));
        let findings: Vec<_> = active.into_iter().chain(found.iter().map(|finding| PlanFinding::of(state, finding))).collect();
        let mut machines = machines_in_order(state, release, basis);
        let unlisted_machines = machines.len().saturating_sub(MACHINES_MAX) as u64;
        machines.truncate(MACHINES_MAX);
        Self {
            release: release.id.0,
            version: release.version.to_string(),
            revision: state.cursor().to_string(),
            ready: findings.is_empty(),
            findings,
            unlisted_findings,
            machines: machines.into_iter().map(|machine| PlannedMachine::of(state, machine)).collect(),
            unlisted_machines,
            migrations: release.terms.migrations.iter().map(|name| PlannedMigration::of(state, name.as_str())).collect(),
            finalization: Finalization::of(state.level(), release.terms.level),
        }
    }
}

/// The machines that will switch: the authority nodes with the leader last, then the storage servers.
fn machines_in_order(state: &State, release: &Release, basis: &PlanBasis<'_>) -> Vec<Machine> {
    let switches = |machine: &Machine| !basis.is_excluded(*machine) && !upgrade::runs(state, *machine, &release.version);
    let mut machines: Vec<Machine> = upgrade::machines(state).filter(switches).collect();
    let is_leader = |node| basis.leader == Some(node);
    machines.sort_by_key(|machine| match machine {
        Machine::AuthorityNode(node) => (false, is_leader(*node)),
        Machine::Server(_) => (true, false),
    });
    machines
}

impl PlanFinding {
    fn of(state: &State, finding: &Finding) -> Self {
        let Finding { check, object, limit } = finding;
        let object = object.map(|object| NamedObject::of(state, object));
        // The name of the object is added here: the domain writes only its number.
        let failure = bursar_domain::wording::without_names(Finding { check: *check, object: None, limit: limit.clone() });
        Self {
            code: check.code().into(),
            reason: object.as_ref().map_or_else(|| failure.clone(), |object| format!("{object}: {failure}")),
            object,
            remedy: finding.remedy().into(),
            acceptable: check.is_acceptable(),
        }
    }

    /// Another upgrade that is not finished.
    fn active(state: &State, active: &upgrade::Upgrade) -> Self {
        let rejection = Rejection::UpgradeActive { upgrade: active.id };
        Self {
            code: rejection.code().into(),
            object: Some(NamedObject::of(state, active.id.into())),
            reason: rejection.to_string(),
            remedy: rejection.remedy().into(),
            acceptable: false,
        }
    }
}

impl PlannedMachine {
    fn of(state: &State, machine: Machine) -> Self {
        let destination = match machine {
            Machine::AuthorityNode(_) => None,
            Machine::Server(server) => state.servers().get(server).map(|row| NamedObject::of(state, row.destination.into())),
        };
        Self { machine: NamedObject::of(state, machine.into()), version: version_of(state, machine), destination }
    }
}

impl PlannedMigration {
    fn of(state: &State, name: &str) -> Self {
        let known = migration::named(name);
        let objects = known.map(|migration| migration.preview(state)).unwrap_or_default();
        Self {
            name: name.to_owned(),
            description: known.map(|migration| migration.description.to_owned()),
            objects: objects.iter().take(LISTED_MAX).map(|object| NamedObject::of(state, *object)).collect(),
            unlisted_objects: objects.len().saturating_sub(LISTED_MAX) as u64,
        }
    }
}

impl Finalization {
    fn of(current: Level, new: Level) -> Self {
        let level = if new > current {
            format!("raises the feature level from {} to {}", current.0, new.0)
        } else {
            format!("keeps feature level {}", current.0)
        };
        Self {
            current_level: current.0,
            new_level: new.max(current).0,
            detail: format!("Finalizing the upgrade {level}. After that, the former version cannot be restored."),
        }
    }
}

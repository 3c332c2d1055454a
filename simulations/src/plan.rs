//! Plans: what happens in a simulation, item by item. A seed is expanded to a plan, and the plan is what runs.
//!
//! A plan can be saved, shrunk and replayed independently of the code that generated it. Each fault and each operation is an
//! independent item with its own time, and can be removed without affecting the others.

mod check;
pub mod clients;
mod emergencies;
mod error;
mod expand;
mod fault;
mod feature;
mod operation;
mod sequel;

use std::collections::BTreeSet;
use std::time::Duration;

use serde::{Deserialize, Serialize};

pub use self::clients::UPGRADE_OPERATOR;
pub use self::emergencies::{Emergency, EmergencyKind};
pub use self::error::PlanError;
use self::fault::Named;
pub use self::fault::{Accident, Fault, FaultKind, Loss, ProgramFailure, Side};
pub use self::feature::{Feature, FeatureFilter};
pub use self::operation::{Action, Operation};
pub use self::sequel::Sequel;
use crate::injected_bugs::InjectedBug;
use crate::machine::network::Distances;

/// The format version of plans.
const VERSION: u32 = 1;
/// The machine of the API clients. It is not part of the topology, but network faults can refer to it. Saved plans contain
/// the name.
pub const CLIENT_HOST: &str = "desk";
/// The maximum size of an object that a seed draws. It exceeds the smallest buffer of a connection.
pub(crate) const OBJECT_BYTES_MAX: u64 = 12 << 10;
/// The limits for the options that set the size of the fleet.
const AUTHORITY_NODES_MAX: u64 = 7;
const STORAGE_SERVERS_MAX: u64 = 200;

/// Everything that happens in a simulation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Plan {
    /// The format version.
    pub version: u32,
    /// Determines everything that is not in the plan, such as jitter, the duration of disk operations, and keys.
    pub seed: u64,
    /// The duration of the fault injection, in milliseconds.
    pub duration_ms: u64,
    pub topology: Topology,
    /// Settings for the whole run.
    pub knobs: Knobs,
    /// The faults, in order of time.
    pub faults: Vec<Fault>,
    /// The operations of the clients, in order of time.
    pub operations: Vec<Operation>,
    /// When days pass at once, between the faults. Seeds let them pass only in sequels.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub time_steps: Vec<TimeStep>,
    /// Faults that persist, or begin, after all others have ended. The unaffected processes must converge and serve requests
    /// without the others. These faults end last.
    #[serde(default)]
    pub left_broken: Vec<FaultKind>,
    /// The emergencies, in order.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub emergencies: Vec<Emergency>,
    /// What happens after the recovery, in order.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub sequels: Vec<Sequel>,
    /// The name of the injected bug.
    #[serde(default, skip_serializing_if = "Option::is_none", alias = "mutant")]
    pub injected_bug: Option<String>,
}

/// The wall clocks of all machines and clients advance together. Timers are not affected.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct TimeStep {
    /// In milliseconds since the plan began.
    pub at_ms: u64,
    pub days: u32,
}

/// The machines, and the distances between their sites.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Topology {
    /// The distances between the sites.
    pub distances: Distances,
    pub hosts: Vec<HostPlan>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct HostPlan {
    /// The unique host name.
    pub name: String,
    /// The index of its site in [`Distances::latency_ms`].
    pub site: usize,
    /// The initial error of its clock, in milliseconds.
    pub clock_offset_ms: i64,
    /// How much too fast its clock runs, in parts per million.
    pub clock_drift_ppm: i32,
    /// Whether its storage servers are in the destination that holds the mirrors.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_offsite: bool,
    /// The mount points of its disks, without the system disk.
    pub disks: Vec<String>,
    pub processes: Vec<ProcessPlan>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ProcessPlan {
    /// The unique name of the process.
    pub name: String,
    pub role: Role,
}

/// The role of a process.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Role {
    Authority,
    StorageServer,
}

/// The settings of a run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Knobs {
    /// The maximum duration of a blocking operation, in milliseconds.
    pub job_ms: u64,
    /// The capacity of each disk, in bytes.
    pub disk_bytes: u64,
    /// The delay before a process is restarted after it ended, in milliseconds.
    pub restart_after_ms: u64,
    /// The number of ordinary clients. Those in [`clients`] follow them.
    pub clients: u32,
    /// The Raft heartbeat interval, in milliseconds. With 100, the default, the timeouts follow the round trips.
    pub heartbeat_ms: u64,
    /// The number of revisions between two checkpoints.
    pub checkpoint_every: u64,
    /// The number of log entries to keep after a checkpoint covers them.
    pub log_kept: u64,
    /// The silence after which a storage server counts as offline, in milliseconds.
    pub detection_window_ms: u64,
    /// The number of programs that follow the event stream.
    pub followers: u32,
    /// Whether connections use TLS, as in production, or plain text.
    pub tls: bool,
    /// The release that all machines run at the beginning. From 1 on, the cluster has the highest feature level at once.
    #[serde(default)]
    pub first_release: u32,
    /// The quota of each store point in a plan with archives, in bytes. The second repository gets a quarter of it.
    #[serde(default = "Knobs::usual_quota_bytes")]
    pub quota_bytes: u64,
    /// Whether storage servers have a port of their own for devices.
    #[serde(default)]
    pub device_port: bool,
}

impl Knobs {
    /// Small enough that the balancer has work, and that some store points become full.
    pub(crate) const fn usual_quota_bytes() -> u64 {
        512 << 10
    }
}

/// The part of a plan that all versions share.
#[derive(Deserialize)]
struct Versioned {
    version: Option<u64>,
}

/// Command line options that override what the seed draws.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, clap::Args)]
pub struct FleetOverrides {
    /// Number of authority nodes
    #[arg(long = "nodes", value_name = "COUNT", value_parser = clap::value_parser!(u64).range(1..=AUTHORITY_NODES_MAX))]
    pub authority_nodes: Option<u64>,
    /// Number of storage servers
    #[arg(long = "servers", value_name = "COUNT", value_parser = clap::value_parser!(u64).range(0..=STORAGE_SERVERS_MAX))]
    pub storage_servers: Option<u64>,
    /// Whether all connections use TLS
    #[arg(long, value_name = "true|false")]
    pub tls: Option<bool>,
}

impl Plan {
    /// Expands `seed` to a plan. The result is always the same for one version of this program.
    pub fn of_seed(seed: u64) -> Self {
        Self::of_seed_as(seed, FleetOverrides::default())
    }

    /// Like [`of_seed`](Self::of_seed), with parts of the fleet overridden.
    pub fn of_seed_as(seed: u64, overrides: FleetOverrides) -> Self {
        Self::of_seed_filtered(seed, overrides, &FeatureFilter::default())
    }

    /// Like [`of_seed_as`](Self::of_seed_as), with and without certain features.
    pub fn of_seed_filtered(seed: u64, overrides: FleetOverrides, filter: &FeatureFilter) -> Self {
        expand::expand(seed, overrides, filter)
    }

    pub fn of_seed_with_archives(seed: u64, overrides: FleetOverrides) -> Self {
        Self::of_seed_filtered(seed, overrides, &FeatureFilter::with([Feature::Archives, Feature::Repositories]))
    }

    pub fn of_seed_with_notifications(seed: u64, overrides: FleetOverrides) -> Self {
        Self::of_seed_filtered(seed, overrides, &FeatureFilter::with([Feature::Notifications]))
    }

    pub fn of_seed_with_emergencies(seed: u64, tls: Option<bool>) -> Self {
        let overrides = FleetOverrides { tls, ..FleetOverrides::default() };
        Self::of_seed_filtered(seed, overrides, &FeatureFilter::with([Feature::Emergencies]))
    }

    /// The features that [`of_seed_filtered`](Self::of_seed_filtered) draws.
    pub fn features_of_seed(seed: u64, filter: &FeatureFilter) -> BTreeSet<Feature> {
        expand::features::draw(seed, filter).features
    }

    /// Parses and validates a plan.
    pub fn from_json(text: &str) -> Result<Self, PlanError> {
        // Check the version first, because other versions may have unknown fields.
        match serde_json::from_str::<Versioned>(text)?.version {
            Some(found) if found != u64::from(VERSION) => return Err(PlanError::Version { found }),
            _ => {}
        }
        let plan: Self = serde_json::from_str(text)?;
        plan.check()?;
        Ok(plan)
    }

    pub fn to_json(&self) -> String {
        serde_json::to_string_pretty(self).expect("a plan can be written as JSON") + "\n"
    }

    /// Returns the plan without faults, operations and sequels. Its emergencies stay.
    #[must_use]
    pub fn without_items(&self) -> Self {
        Self { faults: Vec::new(), operations: Vec::new(), left_broken: Vec::new(), sequels: Vec::new(), ..self.clone() }
    }

    /// Returns the plan with this injected bug, or with none.
    #[must_use]
    pub fn with_injected(self, bug: Option<InjectedBug>) -> Self {
        Self { injected_bug: bug.map(|bug| bug.name.to_owned()), ..self }
    }

    pub fn injected(&self) -> Option<InjectedBug> {
        self.injected_bug.as_deref().and_then(InjectedBug::named)
    }

    /// The number of faults, including the persistent ones.
    pub fn fault_count(&self) -> usize {
        self.faults.len() + self.left_broken.len()
    }

    /// Reports whether certificates may expire or be replaced.
    pub fn affects_certificates(&self) -> bool {
        let replaces = |operation: &Operation| matches!(operation.action, Action::RenewCertificates | Action::RotateCa);
        let has_sequel = self.sequels.iter().any(|sequel| matches!(sequel, Sequel::DaysPass { .. } | Sequel::RetiredDeviceCa));
        has_sequel || !self.time_steps.is_empty() || self.operations.iter().any(replaces)
    }

    /// Reports whether devices use archives.
    pub fn has_archives(&self) -> bool {
        self.operations.iter().any(|operation| operation.action.needs_archives())
    }

    /// Reports whether clients use restic.
    pub fn has_repositories(&self) -> bool {
        self.operations.iter().any(|operation| operation.action.needs_repositories())
    }

    /// Reports whether archives are mirrored, at the latest after all faults have ended.
    pub fn has_mirrors(&self) -> bool {
        self.topology.hosts.iter().any(|host| host.is_offsite) && self.has_archives()
    }

    /// Reports whether old events are deleted.
    pub(crate) fn has_retention(&self) -> bool {
        self.operations.iter().any(|operation| operation.action == Action::SetRetention)
    }

    /// Reports whether operators take backups of the authority.
    pub fn has_backups(&self) -> bool {
        !self.emergencies.is_empty() || self.operations.iter().any(|operation| operation.action == Action::DownloadBackup)
    }

    pub fn duration(&self) -> Duration {
        Duration::from_millis(self.duration_ms)
    }

    /// The processes of a role, each with its machine.
    pub fn processes(&self, role: Role) -> impl Iterator<Item = (&HostPlan, &ProcessPlan)> {
        let hosts = self.topology.hosts.iter();
        hosts
            .flat_map(|host| host.processes.iter().map(move |process| (host, process)))
            .filter(move |(_, process)| process.role == role)
    }

    /// Reports whether the authority node of this process votes.
    pub fn is_voter(&self, process: &str) -> bool {
        !self.faults.iter().any(|fault| matches!(&fault.kind, FaultKind::NonVotingNode { process: named } if named == process))
    }

    /// Reports whether the authority node of this process joins after the setup.
    pub fn joins_late(&self, process: &str) -> bool {
        self.faults.iter().any(|fault| fault.kind.joining_node() == Some(process))
    }

    /// The processes that no persistent fault affects.
    pub fn core(&self) -> BTreeSet<&str> {
        let affected: Vec<Named<'_>> = self.left_broken.iter().map(FaultKind::names).collect();
        let is_affected = |host: &HostPlan, process: &ProcessPlan| {
            let affects = |named: &Named<'_>| named.hosts.contains(&host.name.as_str()) || named.process == Some(&process.name);
            affected.iter().any(affects)
        };
        let hosts = self.topology.hosts.iter();
        let processes = hosts.flat_map(|host| host.processes.iter().map(move |process| (host, process)));
        processes.filter(|(host, process)| !is_affected(host, process)).map(|(_, process)| process.name.as_str()).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn plan_survives_a_json_round_trip() {
        for seed in 0..50 {
            let plan = Plan::of_seed(seed);
            assert_eq!(Plan::from_json(&plan.to_json()).unwrap(), plan);
        }
    }

    #[test]
    fn malformed_plans_are_rejected() {
        let text = Plan::of_seed(7).to_json();
        let refused = |from: &str, to: &str| {
            assert!(text.contains(from), "{from}");
            Plan::from_json(&text.replacen(from, to, 1)).unwrap_err()
        };
        assert!(matches!(refused("\"version\": 1", "\"version\": 2, \"more\": 3"), PlanError::Version { found: 2 }));
        assert!(matches!(refused("\"seed\"", "\"more\": 1, \"seed\""), PlanError::Malformed(_)));
        assert!(matches!(refused("\"knobs\"", "\"nobs\""), PlanError::Malformed(_)));
        let message = refused("\"duration_ms\": 60000", "\"duration_ms\": -1").to_string();
        assert!(message.contains("-1") && message.contains(" at line 4 column "), "{message}");
    }
}

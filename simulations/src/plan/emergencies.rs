//! Plans in which operators restore, recover and copy data directories. They run in the scenario of [`crate::system::emergencies`].

use serde::{Deserialize, Serialize};

use super::{Action, FaultKind, FleetOverrides, Knobs, Operation, Plan, PlanError, Role};
use crate::runtime::random::RandomStreams;

const DURATION_MS: u64 = 40_000;
const AUTHORITY_NODES: u64 = 3;
const STORAGE_SERVERS: u64 = 2;
const HEARTBEAT_MS: u64 = 200;
const DETECTION_WINDOW_MS: u64 = 8_000;
const WRITE_EVERY_MS: u64 = 1_000;
/// About the numbers of syncs of a restore and of a recovery. A later sync belongs to the node that starts afterwards.
const RESTORE_SYNCS: u64 = 26;
const RECOVERY_SYNCS: u64 = 4;

/// An emergency. It begins at its time, or when the one before it has ended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Emergency {
    /// When it begins, in milliseconds since the plan began.
    pub at_ms: u64,
    /// The node that continues the cluster, or the process whose directory is copied.
    pub process: String,
    pub kind: EmergencyKind,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum EmergencyKind {
    /// An operator takes a backup. Then, `times` in a row, the cluster accepts changes, loses all nodes, and is restored from this
    /// backup. The machine loses power at a sync of each restore, counted from 1.
    Restore { times: u32, power_loss_at_sync: Option<u64> },
    /// The node stops. The other nodes accept changes and are lost, and an operator recovers the node.
    Recover { power_loss_at_sync: Option<u64> },
    /// A copy of the data directory starts on another machine. This waits until all faults have ended, because a copy is accepted
    /// while its original is unreachable.
    Clone,
}

impl Plan {
    /// Expands `seed` to a plan with a restore, a recovery, and copies of a node and of a storage server. Odd seeds restore their
    /// backup twice. The commands lose power, except with every third seed.
    pub fn of_seed_with_emergencies(seed: u64, tls: Option<bool>) -> Self {
        let overrides = FleetOverrides { authority_nodes: Some(AUTHORITY_NODES), storage_servers: Some(STORAGE_SERVERS), tls };
        let mut plan = Self::of_seed_as(seed, overrides);
        // Epochs are times, and the check for clones gives up on distant machines.
        for host in &mut plan.topology.hosts {
            (host.site, host.clock_offset_ms, host.clock_drift_ppm) = (0, 0, 0);
        }
        plan.faults.retain(|fault| fault.at_ms < DURATION_MS && accompanies_emergencies(&fault.kind));
        let write =
            |subject: u32| Operation { at_ms: u64::from(subject) * WRITE_EVERY_MS, client: 0, action: Action::Create, subject };
        let operations = (1..).map(write).take_while(|operation| operation.at_ms < DURATION_MS).collect();
        let knobs = Knobs {
            heartbeat_ms: HEARTBEAT_MS,
            detection_window_ms: DETECTION_WINDOW_MS,
            followers: 0,
            first_release: 1,
            ..plan.knobs.clone()
        };
        Self { duration_ms: DURATION_MS, knobs, operations, left_broken: Vec::new(), emergencies: emergencies(seed), ..plan }
    }

    pub(super) fn check_emergencies(&self) -> Result<(), PlanError> {
        for Emergency { process, kind, .. } in &self.emergencies {
            let has_role = |role| self.processes(role).any(|(_, found)| found.name == *process);
            let (what, exists) = match kind {
                EmergencyKind::Restore { power_loss_at_sync: Some(0), .. }
                | EmergencyKind::Recover { power_loss_at_sync: Some(0) } => {
                    return Err(PlanError::Invalid(format!("power_loss_at_sync is 0, and counts from 1: {kind:?}")));
                }
                EmergencyKind::Restore { times: 0, .. } => {
                    return Err(PlanError::Invalid(format!("times is 0, and must be at least 1: {kind:?}")));
                }
                EmergencyKind::Restore { .. } | EmergencyKind::Recover { .. } => ("authority node", has_role(Role::Authority)),
                EmergencyKind::Clone => ("process", has_role(Role::Authority) || has_role(Role::StorageServer)),
            };
            if !exists {
                return Err(PlanError::Unknown { what, name: process.clone() });
            }
        }
        Ok(())
    }
}

fn emergencies(seed: u64) -> Vec<Emergency> {
    let mut rng = RandomStreams::of_seed(seed).stream("plan/emergencies");
    let mut power_loss = |syncs: u64| (!seed.is_multiple_of(3)).then(|| rng.within(1..=syncs));
    let times = if seed.is_multiple_of(2) { 1 } else { 2 };
    let mut losses = [
        EmergencyKind::Restore { times, power_loss_at_sync: power_loss(RESTORE_SYNCS) },
        EmergencyKind::Recover { power_loss_at_sync: power_loss(RECOVERY_SYNCS) },
    ];
    rng.shuffle(&mut losses);
    let mut draw = |from_ms: u64, role: &str, count: u64, kind: EmergencyKind| {
        let at_ms = from_ms + rng.below(10_000);
        Emergency { at_ms, process: format!("{role}-{}", rng.within(1..=count)), kind }
    };
    vec![
        draw(5_000, "authority", AUTHORITY_NODES, losses[0]),
        draw(20_000, "authority", AUTHORITY_NODES, losses[1]),
        draw(30_000, "authority", AUTHORITY_NODES, EmergencyKind::Clone),
        draw(30_000, "storage", STORAGE_SERVERS, EmergencyKind::Clone),
    ]
}

/// Reports whether a fault only stops processes, disturbs the network, or keeps a disk for archives from being written. No process
/// ends by itself because of these.
fn accompanies_emergencies(kind: &FaultKind) -> bool {
    if let FaultKind::FullDisk { path, .. } | FaultKind::ReadOnlyDisk { path, .. } = kind {
        return path != "/";
    }
    matches!(
        kind,
        FaultKind::PowerLoss { .. }
            | FaultKind::PowerLossEverywhere
            | FaultKind::PowerLossAtSync { .. }
            | FaultKind::CrashAtPoint { .. }
            | FaultKind::Kill { .. }
            | FaultKind::KillAtWrite { .. }
            | FaultKind::Partition { .. }
            | FaultKind::OneWay { .. }
            | FaultKind::IsolateLeader
            | FaultKind::Reset { .. }
            | FaultKind::FaultyCalls { .. }
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn plans_with_emergencies_are_valid() {
        for seed in 0..50 {
            let plan = Plan::of_seed_with_emergencies(seed, None);
            assert_eq!(Plan::from_json(&plan.to_json()).unwrap(), plan);
        }
    }

    #[test]
    fn storage_server_cannot_continue_the_cluster() {
        let mut plan = Plan::of_seed_with_emergencies(1, None);
        plan.emergencies[0].process = "storage-1".to_owned();
        assert!(matches!(Plan::from_json(&plan.to_json()), Err(PlanError::Unknown { what: "authority node", .. })));
    }
}

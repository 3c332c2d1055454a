//! Emergencies: operators restore, recover and copy data directories.

use serde::{Deserialize, Serialize};

use super::{FaultKind, Plan, PlanError, Role};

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

impl FaultKind {
    /// An accident must hit the disk that it has chosen, and is noticed only if one of the two inventories remains.
    pub(super) const fn precludes_accidents(&self) -> bool {
        matches!(self, Self::FailingDisk { .. } | Self::PulledDisk { .. } | Self::SwappedDisks { .. } | Self::LostServer { .. })
    }
}

impl Plan {
    /// Reports whether disks lose objects during the emergencies. The checks of other devices expect that none is lost.
    pub(crate) fn has_accidents(&self) -> bool {
        !self.has_archives() && !self.faults.iter().any(|fault| fault.kind.precludes_accidents())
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn storage_server_cannot_continue_the_cluster() {
        let mut plan = Plan::of_seed_with_emergencies(1, None);
        plan.emergencies[0].process = "storage-1".to_owned();
        assert!(matches!(Plan::from_json(&plan.to_json()), Err(PlanError::Unknown { what: "authority node", .. })));
    }
}

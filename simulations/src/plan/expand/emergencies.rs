//! A restore, a recovery, and copies of a node and of a storage server.

use super::topology::processes_of;
use crate::plan::{Emergency, EmergencyKind, FaultKind, Plan, Role};
use crate::runtime::random::{CERTAIN, RandomStream};

/// Without the survivor, the others must still accept changes. These nodes never join late.
pub(super) const VOTERS_MIN: u64 = 3;
/// About the numbers of syncs of a restore and of a recovery. A later sync belongs to the node that starts afterwards.
const RESTORE_SYNCS: u64 = 26;
const RECOVERY_SYNCS: u64 = 4;

pub(super) fn add_to(plan: &mut Plan, rng: &mut RandomStream) {
    let is_distant = plan.left_broken.contains(&FaultKind::KillTolerated);
    for host in &mut plan.topology.hosts {
        // Epochs are times, and the check for clones gives up on distant machines.
        (host.clock_offset_ms, host.clock_drift_ppm) = (0, 0);
        host.site = if is_distant { host.site } else { 0 };
    }
    let has_accidents = !plan.has_archives();
    plan.faults.retain(|fault| accompanies_emergencies(&fault.kind) && !(has_accidents && fault.kind.precludes_accidents()));

    let mut nodes = processes_of(&plan.topology, Role::Authority);
    nodes.retain(|process| plan.is_voter(process));
    nodes.truncate(VOTERS_MIN as usize);
    let times = if rng.happens(CERTAIN / 2) { 2 } else { 1 };
    let mut power_loss = |syncs: u64| rng.happens(CERTAIN / 3 * 2).then(|| rng.within(1..=syncs));
    let mut losses = vec![EmergencyKind::Restore { times, power_loss_at_sync: power_loss(RESTORE_SYNCS) }];
    if nodes.len() as u64 == VOTERS_MIN {
        losses.push(EmergencyKind::Recover { power_loss_at_sync: power_loss(RECOVERY_SYNCS) });
    }
    rng.shuffle(&mut losses);

    let mut emergencies = Vec::new();
    for (from_ms, kind) in [5_000, 25_000].into_iter().zip(losses) {
        emergencies.push(Emergency { at_ms: from_ms + rng.below(15_000), process: (*rng.one_of(&nodes)).clone(), kind });
    }
    for originals in [nodes, processes_of(&plan.topology, Role::StorageServer)] {
        if !is_distant && !originals.is_empty() {
            let process = (*rng.one_of(&originals)).clone();
            emergencies.push(Emergency { at_ms: plan.duration_ms, process, kind: EmergencyKind::Clone });
        }
    }
    plan.emergencies = emergencies;
}

/// Reports whether the commands of operators and the checks work in spite of a fault.
fn accompanies_emergencies(kind: &FaultKind) -> bool {
    match kind {
        // The commands use the system disk, and a survivor must have synced what it has shown.
        FaultKind::SlowDisk { .. } | FaultKind::HangingSystemDisk { .. } => false,
        FaultKind::FullDisk { path, .. } | FaultKind::ReadOnlyDisk { path, .. } | FaultKind::FailingDisk { path, .. } => {
            path != "/"
        }
        FaultKind::ClockJump { .. } | FaultKind::ClockDrift { .. } => false,
        // It needs the leftover of a move that the ledger knows.
        FaultKind::DamagedHome { .. } => false,
        // The mirror can belong to an archive that is merged into another one.
        FaultKind::DamagedCopy { .. } => false,
        _ => true,
    }
}

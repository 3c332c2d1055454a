//! The progress of an upgrade, with estimates.

use bursar_domain::{
    Timestamp,
    plan::upgrade::SWITCH_MS_MAX,
    upgrade::{self, Machine, Phase},
};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::machines::{MachineProgress, MachineStep};

/// Progress of an upgrade. Contains only machines that the caller may see.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct UpgradeProgress {
    /// Progress of the authority nodes. They switch first, and return to the former version last.
    pub authority_nodes: TierProgress,
    /// Progress of the storage servers.
    pub servers: TierProgress,
}

/// Progress of the authority nodes or of the storage servers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct TierProgress {
    /// Number of machines that have switched.
    pub done: u64,
    /// Number of machines that take part.
    pub total: u64,
    /// Number of machines that could not switch.
    pub failed: u64,
    /// Number of machines that are excluded. They do not count in `total`.
    pub excluded: u64,
    /// Estimated time until all machines have switched, in seconds. Based on the machines that have switched already, so it
    /// includes pauses and machines that switch at the same time. Absent while unknown.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub remaining_seconds: Option<u64>,
}

impl UpgradeProgress {
    pub(super) fn of(upgrade: &upgrade::Upgrade, machines: &[MachineProgress]) -> Self {
        let (nodes, servers): (Vec<_>, Vec<_>) =
            machines.iter().partition(|progress| matches!(progress.machine, Machine::AuthorityNode(_)));
        let is_rollback = matches!(upgrade.phase, Phase::Reverting | Phase::Reverted);
        // Each storage server counts with the pause before the next one, also the first.
        let before_pause = |start: Timestamp| Timestamp(start.0.saturating_sub(upgrade.options.pause_ms));
        let (nodes_start, servers_start) =
            if is_rollback { (last_done(&servers), None) } else { (None, last_done(&nodes).map(before_pause)) };
        Self {
            authority_nodes: TierProgress::of(upgrade, &nodes, nodes_start),
            servers: TierProgress::of(upgrade, &servers, servers_start),
        }
    }
}

impl TierProgress {
    /// `start` is when the first machine could switch, if that is known.
    fn of(upgrade: &upgrade::Upgrade, machines: &[&MachineProgress], start: Option<Timestamp>) -> Self {
        let count =
            |is_counted: fn(&MachineStep) -> bool| machines.iter().filter(|progress| is_counted(&progress.step)).count() as u64;
        let (done, excluded) =
            (count(|step| *step == MachineStep::Done), count(|step| matches!(step, MachineStep::Excluded { .. })));
        let total = machines.len() as u64 - excluded;
        let remaining_ms = match total - done {
            0 => Some(0),
            _ if upgrade.paused.is_some() => None,
            open => mean_ms(upgrade, machines, start).map(|mean_ms| mean_ms.saturating_mul(open)),
        };
        Self {
            done,
            total,
            failed: count(|step| matches!(step, MachineStep::Failed { .. })),
            excluded,
            remaining_seconds: remaining_ms.map(|remaining_ms| remaining_ms.div_ceil(1_000)),
        }
    }
}

/// The mean time between machines that have switched.
fn mean_ms(upgrade: &upgrade::Upgrade, machines: &[&MachineProgress], start: Option<Timestamp>) -> Option<u64> {
    let mut times: Vec<Timestamp> = done_at(machines).chain(start).collect();
    times.sort_unstable();
    // In a longer gap, the upgrade was paused or waited for an administrator.
    let gap_ms_max = SWITCH_MS_MAX + upgrade.options.pause_ms;
    let gaps_ms: Vec<u64> = times.windows(2).map(|pair| pair[1].since_ms(pair[0]).min(gap_ms_max)).collect();
    gaps_ms.iter().sum::<u64>().checked_div(gaps_ms.len() as u64)
}

fn last_done(machines: &[&MachineProgress]) -> Option<Timestamp> {
    done_at(machines).max()
}

/// When the machines switched, as far as it was recorded.
fn done_at(machines: &[&MachineProgress]) -> impl Iterator<Item = Timestamp> {
    machines.iter().filter(|progress| progress.step == MachineStep::Done).filter_map(|progress| progress.since)
}

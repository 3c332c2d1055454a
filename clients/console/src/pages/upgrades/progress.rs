//! The progress of an upgrade: by tier, and for each machine.

use bursar_wire::{
    durations,
    upgrades::{MachineStep, TierProgress, Upgrade, UpgradeMachine, UpgradeProgress},
};

use super::{EXCLUDE, is_server};
use crate::{
    context::Context,
    view::{Bar, Cell, Section, Table, Tone, capitalized, count},
};

/// The machines on the page. An export has all.
const MACHINES_MAX: usize = 50;

pub(super) fn tiers(progress: &UpgradeProgress) -> Section {
    let tiers = [("Authority nodes", progress.authority_nodes), ("Storage servers", progress.servers)];
    let bar = |tier: &TierProgress| Bar::of_total(tier.total).part(Tone::Good, tier.done).part(Tone::Bad, tier.failed);
    let left = |tier: &TierProgress| remaining(tier).map(|time| Cell::muted(format!("about {time} left")));
    let bars = tiers.iter().map(|(name, tier)| (Cell::text(*name), bar(tier), summary(tier).and(left(tier))));
    let table = Table::of(&tiers, |(name, _)| *name)
        .column("Tier", |(name, _)| *name)
        .column("Done", |(_, tier)| Cell::number(tier.done))
        .numeric()
        .column("Failed", |(_, tier)| Cell::number(tier.failed))
        .numeric()
        .column("Total", |(_, tier)| Cell::number(tier.total))
        .numeric()
        .column("Excluded", |(_, tier)| Cell::number(tier.excluded))
        .numeric()
        .column("Time left", |(_, tier)| remaining(tier))
        .numeric();
    Section::new("progress", "Progress").chart(bars.collect(), table)
}

/// For example `3 of 8 done, 1 failed`.
pub(super) fn summary(tier: &TierProgress) -> Cell {
    if tier.total + tier.excluded == 0 {
        return Cell::default();
    }
    let further = |number: u64, state: &str| if number == 0 { String::new() } else { format!(", {number} {state}") };
    let (failed, excluded) = (further(tier.failed, "failed"), further(tier.excluded, "excluded"));
    Cell::text(format!("{} of {} done{failed}{excluded}", tier.done, tier.total))
}

fn remaining(tier: &TierProgress) -> Option<String> {
    tier.remaining_seconds.filter(|seconds| *seconds > 0).map(durations::estimate)
}

pub(super) fn machines(context: &Context, upgrade: &Upgrade) -> Section {
    let mut machines: Vec<_> = upgrade.machines.iter().collect();
    machines.sort_by_key(|row| urgency(&row.step));
    if context.exported_section().is_none() {
        machines.truncate(MACHINES_MAX);
    }
    let table = Table::of(&machines, |row| format!("{}-{}", row.machine.kind, row.machine.id))
        .column("Machine", |row| &row.machine)
        .column("Kind", |row| if is_server(&row.machine) { "Storage server" } else { "Authority node" })
        .minor()
        .column("Step", |row| step(&row.step))
        .wraps()
        .column("Version", |row| row.version.as_ref())
        .column("Since", |row| row.since.as_deref().map(Cell::time))
        .minor();
    let omitted = (machines.len() < upgrade.machines.len()).then(|| {
        let total = count(upgrade.machines.len() as u64, "machine");
        Cell::muted(format!("The first {MACHINES_MAX} of {total}, unfinished ones first. The export has all."))
    });
    let can_exclude = !upgrade.summary.phase.is_finished() && upgrade.machines.iter().any(is_excludable);
    Section::new("machines", "Machines").button_if(can_exclude, EXCLUDE.on(upgrade.summary.id)).text(omitted).table(table)
}

pub(super) fn is_excludable(row: &UpgradeMachine) -> bool {
    is_server(&row.machine) && !matches!(row.step, MachineStep::Excluded { .. })
}

/// The position in the table: failed machines are first, and those that need nothing more last.
const fn urgency(step: &MachineStep) -> u8 {
    match step {
        MachineStep::Failed { .. } => 0,
        MachineStep::Switching => 1,
        MachineStep::Preparing => 2,
        MachineStep::Prepared => 3,
        MachineStep::Excluded { .. } => 4,
        MachineStep::Done => 5,
    }
}

fn step(step: &MachineStep) -> Cell {
    let status = |tone| Cell::status(tone, capitalized(step.as_str()));
    match step {
        MachineStep::Preparing | MachineStep::Switching => status(Tone::Busy),
        MachineStep::Prepared => status(Tone::Neutral),
        MachineStep::Done => status(Tone::Good),
        MachineStep::Excluded { reason } => status(Tone::Neutral).and(Cell::muted(reason)),
        MachineStep::Failed { reason, detail, .. } => status(Tone::Bad).and(Cell::muted(reason)).line(detail),
    }
}

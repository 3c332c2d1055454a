//! Text output of upgrades.

use bursar_wire::{
    durations,
    upgrades::{MachineStep, TierProgress, Upgrade, UpgradeAction, UpgradeMachine, UpgradePause, UpgradeSummary, UpgradeWait},
};

use crate::{
    object::ApiObject,
    output::{self, or_dash},
};

/// The maximum number of machines on a screen.
const SCREEN_MACHINES_MAX: usize = 8;

/// Formats an upgrade with what it waits for, its machines and the next commands. `connection` are the options of these that
/// select the cluster.
pub(super) fn upgrade(upgrade: &Upgrade, width: Option<usize>, connection: &str) -> String {
    document(upgrade, upgrade.summary.details(), width, usize::MAX, connection)
}

/// Like [`upgrade`], but only what may change, and with as many machines as fit into these rows of a terminal.
pub(super) fn screen(upgrade: &Upgrade, width: Option<usize>, rows_max: Option<usize>, connection: &str) -> String {
    let with_machines = |machines_max| document(upgrade, status(&upgrade.summary), width, machines_max, connection);
    let fits = |text: &String| rows_max.is_none_or(|rows_max| output::terminal_rows(text, width) <= rows_max);
    let fitting = (1..=SCREEN_MACHINES_MAX).rev().map(with_machines).find(fits);
    fitting.unwrap_or_else(|| with_machines(0))
}

/// The versions, the phase and the progress of an upgrade.
pub(super) fn status(upgrade: &UpgradeSummary) -> Vec<(&'static str, String)> {
    vec![
        ("id", upgrade.id.to_string()),
        ("version", upgrade.version.clone()),
        ("former version", upgrade.former_version.clone()),
        ("phase", upgrade.phase.as_str().into()),
        ("paused", upgrade.paused.as_ref().map_or_else(|| "no".to_owned(), pause)),
        ("authority nodes", progress(&upgrade.progress.authority_nodes)),
        ("storage servers", progress(&upgrade.progress.servers)),
    ]
}

fn document(
    upgrade: &Upgrade,
    summary: Vec<(&'static str, String)>,
    width: Option<usize>,
    machines_max: usize,
    connection: &str,
) -> String {
    let mut sections = vec![output::details(summary)];
    if !upgrade.waiting_on.is_empty() {
        sections.push(waits(upgrade));
    }
    if !upgrade.machines.is_empty() && machines_max > 0 {
        sections.push(machines(&upgrade.machines, width, machines_max));
    }
    if !upgrade.summary.actions.is_empty() {
        sections.push(next_commands(&upgrade.summary, connection));
    }
    sections.join("\n\n")
}

/// Formats the progress of the authority nodes or of the storage servers.
pub(super) fn progress(tier: &TierProgress) -> String {
    if tier.total + tier.excluded == 0 {
        return "none".to_owned();
    }
    let further = |count: u64, what: &str| if count == 0 { String::new() } else { format!(", {count} {what}") };
    let left = tier.remaining_seconds.filter(|seconds| *seconds > 0);
    let left = left.map_or_else(String::new, |seconds| format!(", about {} left", durations::estimate(seconds)));
    let (failed, excluded) = (further(tier.failed, "failed"), further(tier.excluded, "excluded"));
    format!("{} of {} done{failed}{excluded}{left}", tier.done, tier.total)
}

/// Formats why an upgrade is paused.
pub(super) fn pause(pause: &UpgradePause) -> String {
    match (pause.cause.as_str(), &pause.machine) {
        ("requested", _) => "by an administrator".to_owned(),
        ("not_finalized", _) => "because it could not be finalized".to_owned(),
        (_, Some(machine)) => format!("because {machine} could not switch"),
        (_, None) => "because a machine could not switch".to_owned(),
    }
}

/// Formats a condition that an upgrade waits for, without its remedy.
pub(super) fn wait(wait: &UpgradeWait) -> String {
    let until = wait.until.as_ref().map_or_else(String::new, |until| format!(", until {until} at the latest"));
    format!("{}{until} ({})", wait.reason, wait.code)
}

fn waits(upgrade: &Upgrade) -> String {
    let waits = upgrade.waiting_on.iter().map(|condition| (wait(condition), Some(condition.remedy.clone())));
    let more = match upgrade.unlisted_waits {
        0 => String::new(),
        more => format!("\n  and {more} more"),
    };
    format!("Waiting on:{}{more}", output::problems(waits))
}

/// Why a machine has failed or is excluded.
pub(super) fn step_detail(step: &MachineStep) -> Option<String> {
    match step {
        MachineStep::Failed { reason, detail, .. } if !detail.is_empty() => Some(format!("{reason}: {detail}")),
        MachineStep::Failed { reason, .. } | MachineStep::Excluded { reason } => Some(reason.clone()),
        _ => None,
    }
}

fn machines(machines: &[UpgradeMachine], width: Option<usize>, machines_max: usize) -> String {
    let mut machines: Vec<&UpgradeMachine> = machines.iter().collect();
    machines.sort_by_key(|machine| urgency(&machine.step));
    let row = |machine: &&UpgradeMachine| {
        vec![
            machine.machine.to_string(),
            machine.step.as_str().to_owned(),
            or_dash(machine.version.as_ref()),
            or_dash(machine.since.as_ref()),
            or_dash(step_detail(&machine.step)),
        ]
    };
    let rows = machines.iter().take(machines_max).map(row).collect();
    let table = output::fitted_table(&["machine", "step", "version", "since", "detail"], rows, width, &["since", "version"]);
    let notice = table.notice();
    let mut text = table.text;
    if let Some(others @ [first, ..]) = machines.get(machines_max..) {
        // The last machines are those that are done, so all others are if the first of them is.
        let done = if matches!(first.step, MachineStep::Done) { " done" } else { "" };
        text.push_str(&format!("\n… and {} more{done}", others.len()));
    }
    if let Some(notice) = notice {
        text.push_str(&format!("\n({notice})"));
    }
    text
}

/// The position of a machine in the list: failed machines are first, and those that need nothing more last.
const fn urgency(step: &MachineStep) -> u8 {
    match step {
        MachineStep::Failed { .. } => 0,
        MachineStep::Switching => 1,
        MachineStep::Excluded { .. } => 3,
        MachineStep::Done => 4,
        _ => 2,
    }
}

fn next_commands(upgrade: &UpgradeSummary, connection: &str) -> String {
    let former = &upgrade.former_version;
    let commands = upgrade.actions.iter().map(|action| {
        let effect = match action {
            UpgradeAction::Pause => "pause before the next machine".to_owned(),
            UpgradeAction::Resume => "continue, and try failed machines again".to_owned(),
            UpgradeAction::Abort => format!("return all machines to version {former}"),
            UpgradeAction::Finalize => format!("complete the upgrade; version {former} cannot be restored afterwards"),
        };
        format!("\n  bursar upgrade {:<8}{connection}  {effect}", action.as_str())
    });
    format!("Next commands:{}", commands.collect::<String>())
}

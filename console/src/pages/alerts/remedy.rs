//! The remedy of an alert, with the results of its checks.

use bursar_wire::alerts::{AlertRemedy, CheckedStep, CheckedStepStatus};

use crate::{
    pages::alert_settings::command,
    view::{Cell, Section, Tone},
};

pub(super) fn section(remedy: &AlertRemedy) -> Section {
    let steps = remedy.steps.iter().map(|step| (status(step.status), instructions(step))).collect();
    Section::new("remedy", "Remedy").text(Cell::prose(&remedy.effects)).steps(steps)
}

fn status(status: CheckedStepStatus) -> Cell {
    match status {
        CheckedStepStatus::Passed => Cell::status(Tone::Good, "Passed"),
        CheckedStepStatus::Failed => Cell::status(Tone::Bad, "Failed"),
        CheckedStepStatus::Unknown => Cell::status(Tone::Neutral, "Unknown"),
        CheckedStepStatus::Manual => Cell::status(Tone::Neutral, "Manual"),
    }
}

fn instructions(step: &CheckedStep) -> Cell {
    let needed = step.command.as_deref().filter(|_| step.status != CheckedStepStatus::Passed);
    Cell::prose(&step.text).line(step.finding.as_ref().map(Cell::muted)).line(needed.map(command))
}

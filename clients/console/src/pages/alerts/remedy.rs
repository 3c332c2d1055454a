//! The remedy of an alert, with the results of its checks.

use bursar_wire::alerts::{AlertRemedy, CheckedStep, CheckedStepStatus};

use crate::{
    pages::alert_settings::command,
    view::{Cell, Section, Tone},
};

pub(super) fn section(remedy: &AlertRemedy) -> Section {
    let has_failed = remedy.steps.iter().any(|step| step.status == CheckedStepStatus::Failed);
    let steps = remedy.steps.iter().map(|step| (status(step.status), instructions(step, has_failed))).collect();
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

/// A command is shown only if it is the next thing to do. A failed step comes before those that it hides.
fn instructions(step: &CheckedStep, has_failed: bool) -> Cell {
    let is_needed = match step.status {
        CheckedStepStatus::Failed | CheckedStepStatus::Manual => true,
        CheckedStepStatus::Unknown => !has_failed,
        CheckedStepStatus::Passed => false,
    };
    let needed = step.command.as_deref().filter(|_| is_needed);
    Cell::prose(&step.text).line(step.finding.as_ref().map(Cell::muted)).line(needed.map(command))
}

//! The steps of an operation. The API reports only the completed ones.

use std::cmp::Ordering;

use bursar_wire::operations::{Operation, OperationStatus};

use super::{ADD_NODE, JOIN_SERVER, REMOVE_NODE, explained};
use crate::view::{Bar, Cell, Tone, count};

/// The code and the label of each step. The last step has no code: it ends with the operation.
fn planned(operation: &Operation) -> &'static [(&'static str, &'static str)] {
    match operation.task.kind.as_str() {
        JOIN_SERVER => {
            &[("contacted", "Contact the server"), ("certified", "Issue its certificate"), ("", "Bring the server online")]
        }
        ADD_NODE => {
            &[("learning", "Add the node as a learner"), ("caught_up", "Replicate the log"), ("", "Make the node a voter")]
        }
        REMOVE_NODE => &[("", "Remove the node from the Raft group")],
        _ => &[],
    }
}

/// The number of completed steps. A fast operation does not report each of them.
fn completed(operation: &Operation) -> usize {
    let is_completed = |(code, _): &(&str, &str)| {
        operation.status == OperationStatus::Succeeded || operation.steps.iter().any(|reached| reached.step == *code)
    };
    planned(operation).iter().rposition(is_completed).map_or(0, |last| last + 1)
}

pub(super) fn progress(operation: &Operation) -> Cell {
    bar(operation).and(format!("{} of {}", completed(operation), count(planned(operation).len() as u64, "step")))
}

pub(super) fn bar(operation: &Operation) -> Cell {
    Cell::bar(Bar::of_total(planned(operation).len() as u64).part(Tone::Busy, completed(operation) as u64))
}

/// The state and the text of each step. The current one says what it waits for.
pub(super) fn rows(operation: &Operation) -> Vec<(Cell, Cell)> {
    let completed = completed(operation);
    let row = |(index, &(_, label)): (usize, &(&str, &str))| {
        let label = Cell::text(label);
        match (index.cmp(&completed), operation.status) {
            (Ordering::Less, _) | (_, OperationStatus::Succeeded) => (Cell::status(Tone::Good, "Done"), label),
            (Ordering::Equal, OperationStatus::Running) => {
                let waits = operation.waiting_on.iter().map(|wait| explained(&wait.reason, &wait.remedy));
                let word = if operation.waiting_on.is_empty() { "In progress" } else { "Waiting" };
                (Cell::status(Tone::Busy, word), label.line(Cell::lines(waits)))
            }
            (Ordering::Equal, OperationStatus::Failed) => (Cell::status(Tone::Bad, "Failed"), label),
            (Ordering::Equal, OperationStatus::Cancelled) => (Cell::status(Tone::Neutral, "Cancelled"), label),
            (Ordering::Greater, _) => (Cell::status(Tone::Neutral, "Not started"), label),
        }
    };
    planned(operation).iter().enumerate().map(row).collect()
}

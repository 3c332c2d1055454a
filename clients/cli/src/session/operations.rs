//! Shows long-running operations and waits for them.

use bursar_wire::{
    ClientError,
    client::Answer,
    events::StreamItem,
    operations::{Operation, OperationFailure, OperationStatus},
    problem::code,
    query::{EventsQuery, ReadQuery},
};

use super::Session;
use crate::failure::{Exit, Failure};

impl Session<'_> {
    /// Shows an operation that was started, and waits for it if `wait` is set.
    pub async fn show_started(&mut self, answer: &Answer, dry_run: bool, wait: bool, what: &str) -> Result<(), Failure> {
        if dry_run {
            return self.show_dry_run(answer);
        }
        let mut operation: Operation = answer.json()?;
        self.console.eprintln(&format!("{what} (operation {})", operation.id))?;
        if wait {
            operation = self.wait_for(operation.id).await?;
        }
        self.show_one(&operation)
    }

    /// Waits until an operation ends and prints its progress. Returns an error unless the operation succeeded.
    pub async fn wait_for(&mut self, id: u64) -> Result<Operation, Failure> {
        let path = format!("operations/{id}");
        let mut operation: Operation = self.read(&path).await?;
        let query = |since| EventsQuery { since, subject: Some(format!("operation:{id}")), ..EventsQuery::default() };
        let mut events = self.client.events(query(Some(operation.changed.revision.clone())));
        self.console.eprintln(&progress(&operation))?;
        while operation.status == OperationStatus::Running {
            // Every item is a reason to read the operation again: an event reports a change, a bookmark confirms that none was
            // missed.
            let (min_revision, is_gone) = match events.next().await {
                Ok(Some(item)) => (item.cursor().map(str::to_owned), matches!(item, StreamItem::Gone(_))),
                Ok(None) => break,
                Err(ClientError::Problem { problem, .. }) if problem.code == code::GONE => (None, true),
                Err(error) => return Err(error.into()),
            };
            let now: Operation = self.client.get(&path, &ReadQuery { min_revision, ..ReadQuery::default() }).await?.json()?;
            if is_gone {
                // The read includes the effects of the deleted events.
                events = self.client.events(query(self.client.newest_revision()));
            }
            if now != operation {
                self.console.eprintln(&progress(&now))?;
            }
            operation = now;
        }
        if operation.status == OperationStatus::Succeeded {
            return Ok(operation);
        }
        let next = format!("bursar operation show {id}");
        Err(match operation.failure {
            Some(OperationFailure { code, reason, remedy }) => {
                Failure::new(Exit::Failed, format!("Operation {id} failed: {reason} ({code})."), next).with_hint(remedy)
            }
            None => Failure::new(Exit::Failed, format!("Operation {id} was {}.", operation.status.as_str()), next),
        })
    }
}

fn progress(operation: &Operation) -> String {
    let mut text = format!("operation {} {}", operation.id, operation.status.as_str());
    if operation.status == OperationStatus::Running {
        if let Some(step) = operation.steps.last() {
            text.push_str(&format!(", {}", step.step.replace('_', " ")));
        }
        for wait in &operation.waiting_on {
            text.push_str(&format!("; waiting: {} ({})", wait.reason, wait.remedy));
        }
    }
    text
}

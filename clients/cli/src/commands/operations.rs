//! `bursar operation`

use bursar_wire::{
    Client,
    operations::{Operation, OperationStatus},
    servers::Server,
};
use clap::Subcommand;

use super::{
    servers::{REINIT_HINT, REINIT_REQUIRED},
    stamped,
};
use crate::{
    failure::Failure,
    fields::{Fields, list_help},
    object::ApiObject,
    options::{ConfirmedOptions, ListOptions, VersionOptions},
    session::{Confirmation, Session},
};

/// Commands for operations.
#[derive(Subcommand, Clone, Debug)]
pub enum OperationCommand {
    /// List all operations
    #[command(after_help = list_help(Operation::FIELDS))]
    List(ListOptions),
    /// Show an operation and what it is waiting for
    Show {
        /// ID of the operation
        operation: String,
        #[command(flatten)]
        version: VersionOptions,
    },
    /// Wait until an operation ends; exit code 1 if it does not succeed
    Wait {
        /// ID of the operation
        operation: String,
    },
    /// Cancel an operation
    Cancel {
        /// ID of the operation
        operation: String,
        #[command(flatten)]
        options: ConfirmedOptions,
    },
}

impl OperationCommand {
    pub(crate) async fn run(self, session: &mut Session<'_>) -> Result<(), Failure> {
        match self {
            Self::List(options) => session.show_list::<Operation>(&options).await.map(drop),
            Self::Show { operation, version } => session.show_found::<Operation>(&version, &operation).await,
            Self::Wait { operation } => {
                let operation: Operation = session.find(&operation).await?;
                let operation = session.wait_for(operation.id).await?;
                session.show_one(&operation)
            }
            Self::Cancel { operation, options } => {
                let operation: Operation = session.find(&operation).await?;
                cancel(session, &operation, &options).await
            }
        }
    }
}

async fn cancel(session: &mut Session<'_>, operation: &Operation, options: &ConfirmedOptions) -> Result<(), Failure> {
    let consequence = join_consequence(session, operation).await?;
    let question =
        Confirmation::new(format!("Cancel {}", operation.described()), format!("bursar operation cancel {}", operation.id));
    let question = question.with_warning(consequence.as_ref().map(|consequence| format!("{consequence}.")));
    let path = format!("{}/cancel", operation.api_path());
    let cancel_operation = async |client: &Client, change| Ok(client.act(&path, change).await?);
    let answer = session.confirmed(question, options, cancel_operation).await?;
    session.show_changed::<Operation>(&answer, options.dry_run(), "cancelled")?;
    match consequence {
        Some(consequence) if !options.dry_run() => {
            session.console.eprintln(&format!("{consequence}."))?;
            session.console.eprintln(REINIT_HINT)
        }
        _ => Ok(()),
    }
}

/// What happens to the server and its machine if a running join operation is cancelled. `None` for other operations.
async fn join_consequence(session: &Session<'_>, operation: &Operation) -> Result<Option<String>, Failure> {
    if operation.task.kind != JOIN_SERVER || operation.status != OperationStatus::Running {
        return Ok(None);
    }
    let server: Server = session.read(&format!("{}/{}", Server::PATH, operation.task.object.id)).await?;
    let consequence =
        if server.former_guids.is_empty() { "is removed permanently" } else { "has no machine until it is replaced again" };
    Ok(Some(format!("{} {consequence}, and {REINIT_REQUIRED}", server.described())))
}

const JOIN_SERVER: &str = "join_server";

impl ApiObject for Operation {
    const NOUN: &'static str = "operation";
    const PATH: &'static str = "operations";
    const LIST: &'static str = "bursar operation list";
    const SHOW: Option<&'static str> = Some("bursar operation show");
    const HEADING: &'static [&'static str] = &["id", "task", "object", "status", "waits on", "started"];
    const NAME_FIELD: Option<&'static str> = None;
    const FIELDS: &'static [Fields] = &[Fields::ID, Fields::plain(&["status"]), Fields::plain(&["kind"]).hint("of the task")];
    const OPTIONAL_COLUMNS: &'static [&'static str] = &["started", "waits on"];

    fn id(&self) -> u64 {
        self.id
    }

    fn name(&self) -> &str {
        ""
    }

    fn row(&self) -> Vec<String> {
        let waits: Vec<_> = self.waiting_on.iter().map(|wait| wait.code.as_str()).collect();
        vec![
            self.id.to_string(),
            self.task.kind.replace('_', " "),
            self.task.object.to_string(),
            match &self.failure {
                Some(failure) => format!("{}: {}", self.status.as_str(), failure.code.replace('_', " ")),
                None => self.status.as_str().into(),
            },
            if waits.is_empty() { "-".into() } else { waits.join(", ") },
            self.created.at.clone(),
        ]
    }

    fn details(&self) -> Vec<(&'static str, String)> {
        let mut details = vec![
            ("id", self.id.to_string()),
            ("task", self.task.kind.replace('_', " ")),
            ("object", self.task.object.to_string()),
            ("status", self.status.as_str().into()),
        ];
        if let Some(failure) = &self.failure {
            details.push(("failed", format!("{} ({})", failure.reason, failure.code)));
            details.push(("", failure.remedy.clone()));
        }
        for step in &self.steps {
            details.push(("step", format!("{}, at {}", step.step.replace('_', " "), step.revision)));
        }
        for wait in &self.waiting_on {
            details.push(("waits", format!("{}, since {} ({})", wait.reason, wait.since_revision, wait.code)));
            details.push(("", wait.remedy.clone()));
        }
        details.push(("started", stamped(&self.created)));
        details.push(("changed", stamped(&self.changed)));
        details
    }
}

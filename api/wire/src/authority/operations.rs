//! Long-running operations.

use bursar_domain::{
    Command, OperationId, State,
    operation::{self, Task, Wait, WaitCode},
    server::JoinFailure,
};
use bursar_wire_macros::AsStr;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::objects::{ObjectRef, Stamp, cursor_at};

/// A long-running operation. It continues after a failover.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Operation {
    /// ID of the operation.
    pub id: u64,
    /// Task of the operation.
    pub task: OperationTask,
    /// Status of the operation.
    pub status: OperationStatus,
    /// Why the operation failed; null if it did not.
    pub failure: Option<OperationFailure>,
    /// Completed steps, in order.
    pub steps: Vec<OperationStep>,
    /// Conditions that the operation is currently waiting for.
    pub waiting_on: Vec<WaitingOn>,
    /// When and by whom the operation was started.
    pub created: Stamp,
    /// When and by whom the operation was last changed.
    pub changed: Stamp,
}

/// Task of an operation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct OperationTask {
    /// Kind of the task: `add_authority_node`, `remove_authority_node` or `join_server`.
    pub kind: String,
    /// Object that the operation works on.
    pub object: ObjectRef,
}

/// Status of an operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema, AsStr)]
#[serde(rename_all = "snake_case")]
pub enum OperationStatus {
    /// The operation is in progress.
    Running,
    /// The operation has completed successfully.
    Succeeded,
    /// The operation has failed.
    Failed,
    /// The operation was cancelled.
    Cancelled,
}

/// Why an operation failed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct OperationFailure {
    /// Stable code: `unreachable`, `another_identity`, `superseded` or `expired`.
    pub code: String,
    /// Description of the failure.
    pub reason: String,
    /// What to do next.
    pub remedy: String,
}

/// A completed step of an operation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct OperationStep {
    /// `learning`: the node receives the log. `caught_up`: the node has caught up with the log. `contacted`: the server has
    /// responded. `certified`: the server has received its certificates.
    pub step: String,
    /// Cursor at which the step was completed.
    pub revision: String,
}

/// A condition that an operation is waiting for.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct WaitingOn {
    /// Stable code: `node_unreachable`, `node_catching_up`, `membership_change` or `server_unreachable`.
    pub code: String,
    /// Object that the condition is about.
    pub object: ObjectRef,
    /// Cursor since which the operation has been waiting.
    pub since_revision: String,
    /// Description of the condition.
    pub reason: String,
    /// How to resolve the condition.
    pub remedy: String,
}

impl Operation {
    pub fn of(state: &State, operation: &operation::Operation) -> Self {
        let steps = operation
            .steps
            .iter()
            .map(|reached| OperationStep { step: step_code(reached.step).into(), revision: cursor_at(state, reached.at) });
        Self {
            id: operation.id.0,
            task: operation.task.into(),
            status: operation.status.into(),
            failure: match operation.status {
                operation::Status::Failed { failure } => Some(failure.into()),
                operation::Status::Running | operation::Status::Succeeded | operation::Status::Cancelled => None,
            },
            steps: steps.collect(),
            waiting_on: operation.waiting_on.iter().map(|wait| WaitingOn::of(state, *wait)).collect(),
            created: Stamp::of(state, operation.created),
            changed: Stamp::of(state, operation.changed),
        }
    }
}

impl From<Task> for OperationTask {
    fn from(task: Task) -> Self {
        let (kind, object): (_, bursar_domain::ObjectRef) = match task {
            Task::AddAuthorityNode { node } => ("add_authority_node", node.into()),
            Task::RemoveAuthorityNode { node } => ("remove_authority_node", node.into()),
            Task::JoinServer { server } => ("join_server", server.into()),
        };
        Self { kind: kind.into(), object: object.into() }
    }
}

impl From<operation::Status> for OperationStatus {
    fn from(status: operation::Status) -> Self {
        match status {
            operation::Status::Running => Self::Running,
            operation::Status::Succeeded => Self::Succeeded,
            operation::Status::Failed { .. } => Self::Failed,
            operation::Status::Cancelled => Self::Cancelled,
        }
    }
}

impl From<JoinFailure> for OperationFailure {
    fn from(failure: JoinFailure) -> Self {
        Self { code: failure.code().into(), reason: failure.to_string(), remedy: failure.remedy().into() }
    }
}

impl WaitingOn {
    fn of(state: &State, wait: Wait) -> Self {
        let reason = match wait.code {
            WaitCode::NodeUnreachable | WaitCode::ServerUnreachable => format!("{} does not answer", wait.object),
            WaitCode::NodeCatchingUp => format!("{} is catching up with the log", wait.object),
            WaitCode::MembershipChange => "the membership change is being committed".to_owned(),
        };
        Self {
            code: wait.code.code().into(),
            object: wait.object.into(),
            since_revision: cursor_at(state, wait.since),
            reason,
            remedy: wait.code.remedy().into(),
        }
    }
}

const fn step_code(step: operation::Step) -> &'static str {
    match step {
        operation::Step::Learning => "learning",
        operation::Step::CaughtUp => "caught_up",
        operation::Step::Contacted => "contacted",
        operation::Step::Certified => "certified",
    }
}

pub fn cancel(operation: OperationId) -> Command {
    Command::Operation(operation::Command::Cancel { operation })
}

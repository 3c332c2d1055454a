//! An operation: long-running work, tracked as a state machine in the ledger.
//!
//! It survives a change of leader and reports what it waits for. A background task of the leader does the work.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::{
    access::{Place, Required},
    actor::Actor,
    authority_node,
    cursor::Revision,
    decision::{Outcome, Reply},
    draft::Draft,
    encoding::{Encoded, Kind},
    level::Level,
    noun::{Noun, NounCommand, NounEvent, event_kinds},
    nouns::{AuthorityNodeId, DestinationId, ObjectRef, OperationId, ServerId},
    permission::Permission,
    rejection::{FieldFault, Rejection},
    server::{self, JoinFailure},
    state::{Stamp, State, advance_past},
    table::Row,
};

/// The maximum number of waits that an operation reports.
pub const WAITS_MAX: u32 = 100;

/// Long-running work.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Operation {
    pub id: OperationId,
    pub task: Task,
    pub status: Status,
    /// The completed steps, with the revisions at which they were reached.
    pub steps: Vec<Reached>,
    /// What it waits for now, at most [`WAITS_MAX`] entries.
    pub waiting_on: Vec<Wait>,
    /// The destination of a new server. Stored here as well, because the server is deleted if its join fails and its machine may
    /// join again. From feature level 3 on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub destination: Option<DestinationId>,
    /// The time and actor of the start.
    pub created: Stamp,
    /// The time and actor of the last change.
    pub changed: Stamp,
}

/// The work of an operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Task {
    /// Adds a voter.
    AddAuthorityNode { node: AuthorityNodeId },
    /// Removes a voter.
    RemoveAuthorityNode { node: AuthorityNodeId },
    /// Adds a storage server to the fleet.
    JoinServer { server: ServerId },
}

impl Task {
    /// The node or server that it works on.
    fn object(self) -> ObjectRef {
        match self {
            Self::AddAuthorityNode { node } | Self::RemoveAuthorityNode { node } => node.into(),
            Self::JoinServer { server } => server.into(),
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Status {
    Running,
    Succeeded,
    Failed {
        /// Only joining a server can fail.
        failure: JoinFailure,
    },
    /// Cancelled by an administrator.
    Cancelled,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum End {
    Succeeded,
    Failed {
        /// See [`Status::Failed`].
        failure: JoinFailure,
    },
    /// Cancelled by an administrator.
    Cancelled,
}

/// A step of an operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Step {
    /// The node receives the Raft log as a learner.
    Learning,
    /// The node has replicated the log.
    CaughtUp,
    /// The server has answered.
    Contacted,
    /// The server has its own certificate and the cluster's.
    Certified,
}

/// A completed step.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Reached {
    pub step: Step,
    pub at: Revision,
}

/// A cause that an operation waits for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Wait {
    pub code: WaitCode,
    pub object: ObjectRef,
    /// The revision since which the operation waits for it.
    pub since: Revision,
}

/// The kind of cause that an operation waits for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum WaitCode {
    /// The node does not answer.
    NodeUnreachable,
    /// The node is still replicating the log.
    NodeCatchingUp,
    /// Raft is changing its membership.
    MembershipChange,
    /// The server does not answer.
    ServerUnreachable,
}

impl WaitCode {
    pub const fn code(self) -> &'static str {
        match self {
            Self::NodeUnreachable => "node_unreachable",
            Self::NodeCatchingUp => "node_catching_up",
            Self::MembershipChange => "membership_change",
            Self::ServerUnreachable => "server_unreachable",
        }
    }

    /// What an operator can do about it.
    pub const fn remedy(self) -> &'static str {
        match self {
            Self::NodeUnreachable => "Check that the node runs, and that the other authority nodes can reach its peer port.",
            Self::NodeCatchingUp => "No action is needed. If the node never catches up, its disk or network is too slow.",
            Self::MembershipChange => {
                "No action is needed: it ends once a majority of the voters has stored the change. If it does not end, start the \
                 members that `bursar status` lists as not answering."
            }
            Self::ServerUnreachable => {
                "Check that `bursar storage-server run` runs there, and that the authority nodes can reach its control port."
            }
        }
    }
}

impl Encoded for Operation {
    const KIND: Kind = Kind::Operation;
}

impl Row for Operation {
    type Id = OperationId;
    type Key = ();
    fn id(&self) -> OperationId {
        self.id
    }
    fn key(&self) -> Option<()> {
        None
    }
}

impl Noun for Operation {
    fn place(&self, state: &State) -> Place {
        match self.destination {
            Some(destination) => Place::of_destination(state, destination),
            None => state.place_of(self.task.object()),
        }
    }
}

impl Operation {
    /// Whether a report contains a new step or different waits.
    pub fn is_news(&self, step: Option<Step>, waiting_on: &[(WaitCode, ObjectRef)]) -> bool {
        let step_is_new = step.is_some_and(|step| self.steps.iter().all(|reached| reached.step != step));
        let waits = self.waiting_on.iter().map(|wait| (wait.code, wait.object));
        step_is_new || !waits.eq(waiting_on.iter().copied())
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Command {
    /// A background task reports its progress.
    Report {
        operation: OperationId,
        /// The completed step.
        step: Option<Step>,
        /// Everything that the operation waits for.
        waiting_on: Vec<(WaitCode, ObjectRef)>,
    },
    Cancel {
        operation: OperationId,
    },
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Event {
    Started {
        operation: OperationId,
        task: Task,
    },
    /// It completed a step.
    Advanced {
        operation: OperationId,
        step: Step,
    },
    Waiting {
        operation: OperationId,
        waiting_on: Vec<Wait>,
    },
    Ended {
        operation: OperationId,
        end: End,
    },
}

pub(crate) fn decide(draft: &mut Draft<'_>, command: &Command) -> Outcome {
    match command {
        Command::Report { operation, step, waiting_on } => report(draft, *operation, *step, waiting_on),
        Command::Cancel { operation } => match running(draft.state(), *operation)?.task {
            Task::AddAuthorityNode { node } => authority_node::cancel_admission(draft, node),
            Task::JoinServer { server } => server::cancel_join(draft, server, *operation),
            Task::RemoveAuthorityNode { node } => authority_node::cancel_removal(draft, node, *operation),
        },
    }
}

fn report(draft: &mut Draft<'_>, id: OperationId, step: Option<Step>, waiting_on: &[(WaitCode, ObjectRef)]) -> Outcome {
    let state = draft.state();
    let operation = running(state, id)?;
    if waiting_on.len() > WAITS_MAX as usize {
        let fault = FieldFault::TooMany { entries_max: WAITS_MAX };
        return Err(Rejection::InvalidField { field: "waiting_on".into(), fault });
    }
    let since_now = state.revision().next();
    let known = |code, object| operation.waiting_on.iter().find(|wait| wait.code == code && wait.object == object);
    let waits: Vec<Wait> = waiting_on
        .iter()
        .map(|&(code, object)| Wait { code, object, since: known(code, object).map_or(since_now, |wait| wait.since) })
        .collect();
    let step = step.filter(|step| operation.steps.iter().all(|reached| reached.step != *step));
    let waits = (waits != operation.waiting_on).then_some(waits);
    if step.is_none() && waits.is_none() {
        return Ok(Reply::unchanged(id));
    }
    if let Some(step) = step {
        draft.emit(Event::Advanced { operation: id, step }.into());
    }
    if let Some(waiting_on) = waits {
        draft.emit(Event::Waiting { operation: id, waiting_on }.into());
    }
    Ok(Reply::changed(id))
}

fn running(state: &State, operation: OperationId) -> Result<&Operation, Rejection> {
    match state.operations().get(operation) {
        None => Err(Rejection::NotFound { object: operation.into() }),
        Some(found) if found.status == Status::Running => Ok(found),
        Some(_) => Err(Rejection::OperationEnded { operation }),
    }
}

/// Stores the destination of a new server. See [`Operation::destination`].
pub(crate) fn set_destination(state: &mut State, operation: OperationId, destination: DestinationId) {
    if state.level() >= Level::THIRD {
        state.tables.operations.change(operation, |operation| operation.destination = Some(destination));
    }
}

/// Starts an operation within the current decision.
pub(crate) fn start(draft: &mut Draft<'_>, task: Task) -> OperationId {
    let operation = OperationId(draft.state().next().operation);
    draft.emit(Event::Started { operation, task }.into());
    operation
}

pub(crate) fn evolve(state: &mut State, event: &Event, stamp: Stamp) {
    let operations = &mut state.tables.operations;
    match event {
        Event::Started { operation, task } => {
            advance_past(&mut state.header.next.operation, operation.0);
            operations.put(Operation {
                id: *operation,
                task: *task,
                status: Status::Running,
                steps: Vec::new(),
                waiting_on: Vec::new(),
                destination: None,
                created: stamp,
                changed: stamp,
            });
        }
        Event::Advanced { operation, step } => operations.change(*operation, |operation| {
            operation.steps.push(Reached { step: *step, at: stamp.revision });
            operation.changed = stamp;
        }),
        Event::Waiting { operation, waiting_on } => operations.change(*operation, |operation| {
            operation.waiting_on.clone_from(waiting_on);
            operation.changed = stamp;
        }),
        Event::Ended { operation, end } => operations.change(*operation, |operation| {
            operation.status = match end {
                End::Succeeded => Status::Succeeded,
                End::Failed { failure } => Status::Failed { failure: *failure },
                End::Cancelled => Status::Cancelled,
            };
            operation.waiting_on.clear();
            operation.changed = stamp;
        }),
    }
}

impl NounCommand for Command {
    fn subject(&self) -> Option<ObjectRef> {
        match self {
            Self::Report { operation, .. } | Self::Cancel { operation } => Some((*operation).into()),
        }
    }

    fn required(&self, state: &State, actor: Actor) -> Required {
        match self {
            Self::Report { .. } => Required::Actor(matches!(actor, Actor::Duty(_))),
            Self::Cancel { operation } => match state.operations().get(*operation).map(|row| row.task) {
                // It keeps or removes an authority node, which concerns the whole cluster.
                Some(Task::AddAuthorityNode { .. } | Task::RemoveAuthorityNode { .. }) => {
                    Required::permission(Permission::ClusterMemberRemove, Place::FLEET)
                }
                _ => Required::permission(Permission::OperationCancel, state.place_of((*operation).into())),
            },
        }
    }
}

impl NounEvent for Event {
    event_kinds! {
        Started => "operation.started",
        Advanced => "operation.advanced",
        Waiting => "operation.waiting",
        Ended => "operation.ended",
    }

    fn subject(&self) -> ObjectRef {
        match self {
            Self::Started { operation, .. }
            | Self::Advanced { operation, .. }
            | Self::Waiting { operation, .. }
            | Self::Ended { operation, .. } => (*operation).into(),
        }
    }
}

impl fmt::Display for Task {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::AddAuthorityNode { node } => write!(f, "add {node}"),
            Self::RemoveAuthorityNode { node } => write!(f, "remove {node}"),
            Self::JoinServer { server } => write!(f, "join {server}"),
        }
    }
}

impl fmt::Display for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Learning => "learning",
            Self::CaughtUp => "caught up",
            Self::Contacted => "contacted",
            Self::Certified => "certified",
        })
    }
}

impl fmt::Display for WaitCode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::NodeUnreachable => "the node does not answer",
            Self::NodeCatchingUp => "the node is catching up",
            Self::MembershipChange => "the membership is being changed",
            Self::ServerUnreachable => "the server does not answer",
        })
    }
}

impl fmt::Display for Command {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Report { operation, .. } => write!(f, "report on {operation}"),
            Self::Cancel { operation } => write!(f, "cancel {operation}"),
        }
    }
}

impl fmt::Display for Event {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Started { operation, task } => write!(f, "{operation} started: {task}"),
            Self::Advanced { operation, step } => write!(f, "{operation}: {step}"),
            Self::Waiting { operation, waiting_on } if waiting_on.is_empty() => write!(f, "{operation} is not waiting"),
            Self::Waiting { operation, waiting_on } => {
                write!(f, "{operation} is waiting:")?;
                for wait in waiting_on {
                    write!(f, " {} ({})", wait.code, wait.object)?;
                }
                Ok(())
            }
            Self::Ended { operation, end: End::Succeeded } => write!(f, "{operation} succeeded"),
            Self::Ended { operation, end: End::Failed { failure } } => write!(f, "{operation} failed: {failure}"),
            Self::Ended { operation, end: End::Cancelled } => write!(f, "{operation} cancelled"),
        }
    }
}

//! Deciding a proposal.

use std::{
    fmt,
    panic::{AssertUnwindSafe, catch_unwind},
};

use serde::{Deserialize, Serialize};

use crate::{
    access::check_required,
    actor::Actor,
    cursor::{Cursor, Revision},
    draft::Draft,
    encoding::encoded_len,
    level::Level,
    nouns::{Command, Event, ObjectRef, decide_command},
    proposal::{Proposal, Submission},
    rejection::Rejection,
    repository, requests,
    state::State,
    time::Timestamp,
};

/// The maximum number of events in a decision.
pub const EVENTS_MAX: usize = 1_000;
/// The maximum encoded size of the events in a decision.
pub const EVENT_BYTES_MAX: usize = 1 << 20;

/// The result of deciding a proposal.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Decision {
    /// The events in order. Empty if nothing changes.
    pub events: Vec<Event>,
    /// The response to the caller.
    pub outcome: Outcome,
    /// The revision at which the outcome is visible: that of the last event, or of the original request for a retry.
    pub revision: Revision,
    /// The later of the proposal's time and the last record's time.
    pub time: Timestamp,
    /// Whether the outcome was stored for an earlier, equal request.
    pub repeated: bool,
    /// The panic message if the decision panicked. It is logged locally and never recorded.
    pub defect: Option<String>,
}

pub type Outcome = Result<Reply, Rejection>;

/// The effect on one object, without the object's contents.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Reply {
    pub effect: Effect,
    /// The affected object, or the operation if the work takes longer.
    pub object: ObjectRef,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Effect {
    Created,
    Changed,
    /// The object had the requested values already.
    Unchanged,
    Removed,
    Accepted,
}

impl Decision {
    /// A decision without events.
    fn refused(rejection: Rejection, state: &State, time: Timestamp) -> Self {
        let revision = state.revision();
        Self { events: Vec::new(), outcome: Err(rejection), revision, time, repeated: false, defect: None }
    }
}

impl Reply {
    pub fn created(object: impl Into<ObjectRef>) -> Self {
        Self { effect: Effect::Created, object: object.into() }
    }
    pub fn changed(object: impl Into<ObjectRef>) -> Self {
        Self { effect: Effect::Changed, object: object.into() }
    }
    pub fn unchanged(object: impl Into<ObjectRef>) -> Self {
        Self { effect: Effect::Unchanged, object: object.into() }
    }
    pub fn removed(object: impl Into<ObjectRef>) -> Self {
        Self { effect: Effect::Removed, object: object.into() }
    }
    /// Changed if the decision has an event so far, else unchanged.
    pub(crate) fn of(draft: &Draft<'_>, object: impl Into<ObjectRef>) -> Self {
        if draft.is_empty() { Self::unchanged(object) } else { Self::changed(object) }
    }
    pub fn accepted(operation: impl Into<ObjectRef>) -> Self {
        Self { effect: Effect::Accepted, object: operation.into() }
    }
}

impl fmt::Display for Reply {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let effect = match self.effect {
            Effect::Created => "created",
            Effect::Changed => "changed",
            Effect::Unchanged => "unchanged",
            Effect::Removed => "removed",
            Effect::Accepted => "accepted",
        };
        write!(f, "{effect} {}", self.object)
    }
}

type Rules = fn(&mut Draft<'_>, &Command) -> Outcome;

/// Decides a proposal. This is a pure function: the same state and proposal give the same decision on every replica. If a rule
/// panics, the events are dropped and the proposal is rejected with [`Rejection::Internal`], on every replica, so that no
/// proposal can block the log.
///
/// The checks run in this order: the credential is valid, the request is not a retry, the actor is permitted to do this, the
/// expected revision is current, and then the rules of the object type. A retry returns the first outcome even if the actor has
/// lost the permission since, possibly by the request itself.
pub fn decide(state: &State, proposal: &Proposal) -> Decision {
    decide_by(decide_command, state, proposal)
}

/// Whether `command` would change the state if `actor` submitted it now. Shows without a proposal whether the last report of an
/// actor is still current.
pub fn would_change(state: &State, actor: Actor, command: &Command) -> bool {
    would_change_at(state, state.time(), actor, command)
}

/// Like [`would_change`], at a ledger time.
pub fn would_change_at(state: &State, now: Timestamp, actor: Actor, command: &Command) -> bool {
    let would_change = || {
        let mut draft = Draft::new(state, actor, now);
        let allowed = check_permission(state, actor, command).and_then(|()| decide_command(&mut draft, command));
        allowed.is_ok() && !draft.into_events().is_empty()
    };
    catch_panic(would_change).unwrap_or(false)
}

fn decide_by(rules: Rules, state: &State, proposal: &Proposal) -> Decision {
    let now = state.time().max(proposal.time);
    catch_panic(|| decide_at(now, rules, state, &proposal.submission))
        .unwrap_or_else(|defect| Decision { defect: Some(defect), ..Decision::refused(Rejection::Internal, state, now) })
}

/// Runs `work` and returns its result, or the message of its panic. `work` must modify nothing but its own data.
fn catch_panic<T>(work: impl FnOnce() -> T) -> Result<T, String> {
    catch_unwind(AssertUnwindSafe(work)).map_err(|panic| {
        let message = panic.downcast_ref::<String>().map(String::as_str);
        message.or_else(|| panic.downcast_ref::<&str>().copied()).unwrap_or("no panic message").to_owned()
    })
}

fn decide_at(now: Timestamp, rules: Rules, state: &State, submission: &Submission) -> Decision {
    let refused = |rejection| Decision::refused(rejection, state, now);

    if let Err(rejection) = check_credential(state, submission.actor, now) {
        return refused(rejection);
    }
    match requests::look_up(state, submission, now) {
        requests::RequestLookup::New => {}
        requests::RequestLookup::Repeated { outcome, revision } => {
            return Decision { events: Vec::new(), outcome, revision, time: now, repeated: true, defect: None };
        }
        requests::RequestLookup::Reused { revision } => return refused(Rejection::RequestKeyReused { revision }),
    }
    let permitted = check_permission(state, submission.actor, &submission.command);
    if let Err(rejection) = permitted.and_then(|()| check_precondition(state, submission)) {
        return refused(rejection);
    }

    let mut draft = Draft::new(state, submission.actor, now);
    let outcome = rules(&mut draft, &submission.command);
    if outcome.is_ok() && state.level() >= Level::SEVENTH {
        repository::record_consequences(&mut draft);
    }
    let mut events = draft.into_events();
    // A command can have several steps, of which a later one is rejected. The rules of earlier levels check everything first.
    if outcome.is_err() && state.level() >= Level::SIXTH {
        events.clear();
    }
    if let Some(rejection) = too_large(&events) {
        return refused(rejection);
    }
    let revision = state.revision().plus(events.len() as u64);
    Decision { events, outcome, revision, time: now, repeated: false, defect: None }
}

/// The credential may have been revoked after the request was accepted.
fn check_credential(state: &State, actor: Actor, now: Timestamp) -> Result<(), Rejection> {
    match actor {
        Actor::Token(token) | Actor::User { token, .. } => match state.tokens().get(token) {
            Some(token) if token.actor() != actor => Err(Rejection::CredentialRevoked { actor }),
            None => Err(Rejection::CredentialRevoked { actor }),
            Some(token) => token.check(state, now),
        },
        Actor::SignIn(user) => match state.users().get(user) {
            Some(user) if user.is_active() => Ok(()),
            _ => Err(Rejection::SignInRefused),
        },
        Actor::AuthorityNode(id) => match state.authority_nodes().get(id) {
            Some(node) if node.intent.is_present() => Ok(()),
            _ => Err(Rejection::CredentialRevoked { actor }),
        },
        Actor::Server(id) => match state.servers().get(id) {
            Some(server) if server.is_present() => Ok(()),
            _ => Err(Rejection::CredentialRevoked { actor }),
        },
        Actor::Founder | Actor::Joiner | Actor::Duty(_) => Ok(()),
    }
}

/// Whether the actor may send the command in this state. Its rights may have changed since the request was accepted.
fn check_permission(state: &State, actor: Actor, command: &Command) -> Result<(), Rejection> {
    let needed = command.level();
    if needed > state.level() {
        return Err(Rejection::LevelRequired { needed, current: state.level() });
    }
    check_required(state, actor, &command.required(state, actor))
}

/// Checks `If-Match` for callers and the planned revision for background tasks, which must always give one.
fn check_precondition(state: &State, submission: &Submission) -> Result<(), Rejection> {
    if let Some(expected) = submission.expected {
        let revision = state.changed_at(expected.object).ok_or(Rejection::NotFound { object: expected.object })?;
        let actual = Cursor { epoch: state.epoch(), revision };
        if actual != expected.at {
            return Err(Rejection::RevisionMismatch { object: expected.object, expected: expected.at, actual });
        }
    }
    let planned_on = match submission.actor {
        Actor::Duty(_) => Some(submission.planned_on.unwrap_or(Revision::ZERO)),
        _ => submission.planned_on,
    };
    if let (Some(planned_on), Some(object)) = (planned_on, submission.command.subject())
        && state.changed_at(object).is_some_and(|changed| changed > planned_on)
    {
        return Err(Rejection::PlanStale { object, planned_on });
    }
    Ok(())
}

fn too_large(events: &[Event]) -> Option<Rejection> {
    let bytes: usize = events.iter().map(encoded_len).sum();
    let too_large = events.len() > EVENTS_MAX || bytes > EVENT_BYTES_MAX;
    too_large.then_some(Rejection::DecisionTooLarge { events: events.len() as u64, bytes: bytes as u64 })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Duty, Hash, RequestId, ServerId, server};

    #[test]
    fn panicking_rule_rejects_without_events() {
        let submission = Submission {
            actor: Actor::Duty(Duty::FailureDetection),
            request: RequestId::parse("request-1").expect("visible ASCII"),
            fingerprint: Hash::ZERO,
            expected: None,
            planned_on: None,
            command: Command::Server(server::Command::WentOffline { server: ServerId(7) }),
        };
        let proposal = Proposal { time: Timestamp(5), submission };
        let state = State::default();
        let rules: Rules = |draft, _| {
            draft.emit(server::Event::WentOffline { server: ServerId(7) }.into());
            panic!("{} is unknown", ServerId(7))
        };
        let decision = decide_by(rules, &state, &proposal);
        let refused = Decision::refused(Rejection::Internal, &state, Timestamp(5));
        assert_eq!(decision, Decision { defect: Some("server 7 is unknown".into()), ..refused });
    }
}

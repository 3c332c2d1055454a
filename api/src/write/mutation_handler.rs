//! Mutation handling: turns a change request into a submission to the ledger, and its outcome into a response.

use std::sync::Arc;

use axum::response::Response;
use bursar_domain::{
    Actor, Command, Cursor, Effect, ObjectRef, Outcome, Proposal, Record, Rejection, Reply, State, Submission, Wording, decide,
    index, seal,
};
use bursar_macros::boxed;
use bursar_wire::{
    events::EventLine,
    page::{DryRun, Warning},
};
use tokio::time::Instant;

use crate::{
    api::Service,
    auth::visibility::{Attempt, can_name, can_see},
    http::{
        failure::Failure,
        response::{self, HandlerResult, Representation},
    },
    read::resource::{Resource, View},
    write::{lockouts, mutation::Call},
};

/// The result of a change request.
pub(crate) struct MutationResult {
    pub(crate) outcome: Outcome,
    pub(crate) source: OutcomeSource,
    /// A version of the state that includes the outcome.
    pub(crate) state: Arc<State>,
    pub(crate) actor: Actor,
}

impl MutationResult {
    /// Adds a warning to a dry run that has succeeded.
    pub(crate) fn warn(&mut self, warning: impl FnOnce(Actor, &State) -> Option<Warning>) {
        if let (Ok(_), OutcomeSource::Predicted { warnings, .. }) = (&self.outcome, &mut self.source) {
            warnings.extend(warning(self.actor, &self.state));
        }
    }
}

/// Where an outcome comes from.
pub(crate) enum OutcomeSource {
    /// This request was decided by the ledger.
    Decided,
    /// The request is a retry. The outcome is that of the original request.
    Repeated,
    /// A dry run.
    Predicted {
        /// The records that the command would create.
        records: Vec<Record>,
        warnings: Vec<Warning>,
    },
}

/// The result of a dry run.
pub(crate) struct DryRunDecision {
    pub(crate) outcome: Outcome,
    /// The records that the command would create.
    records: Vec<Record>,
    /// Whether the request is a retry of one that was already decided.
    repeated: bool,
    /// The version of the state that was used.
    pub(crate) state: Arc<State>,
}

/// The response to a dry run. Its events have the names of the objects that they would create, too, and its warnings
/// name the devices that it would lock out.
pub(crate) fn dry_run(actor: Actor, state: &State, reply: Reply, records: &[Record], mut warnings: Vec<Warning>) -> DryRun {
    let (after, former) = index::preview(state, records);
    let is_about_lockouts = |record: &Record| lockouts::is_about_lockouts(record, &after);
    warnings.extend(lockouts::caused(actor, state, &after));
    let shown = records.iter().filter(|record| !is_about_lockouts(record) || can_name(actor, record.event.subject(), &after));
    let line = |record: &Record| {
        let is_visible = |object| can_name(actor, object, state) || can_name(actor, object, &after);
        let wording = Wording::of(&after).at(&former, record.revision).limited_to(&is_visible);
        EventLine::for_people(state, record, &wording)
    };
    DryRun { events: shown.map(line).collect(), ..DryRun::of(state, reply, &[], warnings) }
}

/// A command computed from the current version of its object.
pub(crate) struct Edit {
    pub(crate) command: Command,
    /// Whether the command becomes wrong if the object changes before it is decided.
    pub(crate) depends_on_current: bool,
}

/// The maximum number of attempts for an edit that conflicts with other changes.
const EDIT_ATTEMPTS: usize = 8;

impl Service {
    /// Submits a command, or runs it as a dry run, and responds with the object that it created or changed.
    pub(crate) async fn change(&self, call: Call, command: Command) -> HandlerResult {
        let mutation_result = self.submit_or_dry_run(call, command).await?;
        self.respond(mutation_result)
    }

    /// Like [`change`](Self::change), for settings of the cluster, which are no object of their own. `show` represents them.
    pub(crate) async fn change_settings(
        &self,
        call: Call,
        command: Command,
        show: impl FnOnce(&Arc<State>) -> Result<Representation, Failure>,
    ) -> HandlerResult {
        self.change_with_response(call, command, |state| Ok(response::updated(state, show(state)?))).await
    }

    /// Like [`change`](Self::change). After a success, `respond` builds the response from the new state.
    pub(crate) async fn change_with_response(
        &self,
        call: Call,
        command: Command,
        respond: impl FnOnce(&Arc<State>) -> HandlerResult,
    ) -> HandlerResult {
        self.respond_with(self.submit_or_dry_run(call, command).await?, respond)
    }

    /// Like [`respond`](Self::respond). After a success, `respond` builds the response from the new state.
    pub(crate) fn respond_with(
        &self,
        result: MutationResult,
        respond: impl FnOnce(&Arc<State>) -> HandlerResult,
    ) -> HandlerResult {
        let MutationResult { outcome, source, state, actor } = result;
        match (outcome, source) {
            (Ok(_), OutcomeSource::Decided | OutcomeSource::Repeated) => respond(&state),
            (outcome, source) => self.respond(MutationResult { outcome, source, state, actor }),
        }
    }

    /// Computes a command from the current version of an object and submits it. If the object has changed in the meantime, this
    /// is retried with the new version, unless the client requires a certain version with `If-Match`.
    pub(crate) async fn edit<R: Resource>(
        &self,
        call: Call,
        id: R::Id,
        edit: impl Fn(&R) -> Result<Edit, Failure>,
    ) -> HandlerResult {
        let object = id.into();
        let mut state = self.authority.latest();
        if call.dry_run || state.changed_at(object).is_none() {
            state = self.read_for_change(call.deadline).await?;
        }
        for attempt in 1.. {
            let current = R::table(&state).get(id).ok_or_else(|| self.missing_object(&call, object, &state))?;
            let hide = |failure| if can_see(call.actor, object, &state) { failure } else { Failure::not_found(object, &state) };
            let Edit { command, depends_on_current } = edit(current).map_err(hide)?;
            let expected = state.changed_at(object).filter(|_| depends_on_current && call.if_match.is_none());
            let expected = expected.map(|revision| Cursor { epoch: state.epoch(), revision });
            // An old version would keep the memory of all that changes while this request waits.
            drop(state);
            let mut attempted = call.clone();
            attempted.if_match = call.if_match.or(expected);
            let mutation_result = self.submit_or_dry_run(attempted, command).await?;
            let has_conflict = expected.is_some() && matches!(mutation_result.outcome, Err(Rejection::RevisionMismatch { .. }));
            if !has_conflict || attempt == EDIT_ATTEMPTS {
                return self.respond(mutation_result);
            }
            state = self.read_for_change(call.deadline).await?;
        }
        unreachable!("the last attempt returns a response")
    }

    /// The error for a missing object. It may have been edited by the original of this request and removed since.
    fn missing_object(&self, call: &Call, object: ObjectRef, state: &State) -> Failure {
        match state.requests().was_executed(call.actor, &call.request, call.fingerprint, self.now()) {
            true => Failure::removed_since(object, state),
            false => Failure::not_found(object, state),
        }
    }

    /// A dry run before other machines are contacted for the facts that the command needs. Responds at once if the request is a
    /// retry, fails the caller's `check`, or would be rejected whatever the facts are. `best_case` is the command with the best
    /// possible facts.
    pub(crate) async fn precheck(
        &self,
        call: &Call,
        best_case: Command,
        check: impl FnOnce(&State) -> Result<(), Failure>,
    ) -> Result<Option<Response>, Failure> {
        let DryRunDecision { outcome, repeated, state, .. } =
            self.decide_dry_run(self.submission(call, best_case)?, call.deadline).await?;
        if repeated && !call.dry_run {
            return self.respond(MutationResult { outcome, source: OutcomeSource::Repeated, state, actor: call.actor }).map(Some);
        }
        check(&state)?;
        outcome.map(|_| None).map_err(|rejection| Failure::refused_for(call.actor, &rejection, &state))
    }

    /// Creates the submission of a command. Converts a deadline given by the client from clock time to ledger time.
    pub(crate) fn submission(&self, call: &Call, mut command: Command) -> Result<Submission, Failure> {
        if let Some(deadline) = command.deadline_mut() {
            *deadline = self.authority.time().of_clock_time(*deadline);
        }
        call.submission(command)
    }

    /// Submits a command, or runs it as a dry run.
    #[boxed]
    pub(crate) async fn submit_or_dry_run(&self, call: Call, command: Command) -> Result<MutationResult, Failure> {
        let (deadline, actor) = (call.deadline, call.actor);
        let submission = self.submission(&call, command)?;
        self.check_object_limit(&submission, deadline).await?;
        if call.dry_run {
            let DryRunDecision { outcome, records, state, .. } = self.decide_dry_run(submission, deadline).await?;
            return Ok(MutationResult {
                outcome,
                source: OutcomeSource::Predicted { records, warnings: Vec::new() },
                state,
                actor,
            });
        }
        let attempt = Attempt::new(submission.actor, &submission.command);
        self.check_level(&submission.command, deadline).await?;
        let applied = self.authority.submit(submission, deadline).await?;
        let source = if applied.repeated { OutcomeSource::Repeated } else { OutcomeSource::Decided };
        let state = self.authority.latest();
        // A refusal too names the revision that it is based on, and an older state can contradict it.
        if state.revision() < applied.revision {
            return Err(Failure::not_applied_yet(applied.revision, &state));
        }
        let outcome = self.visible_outcome(&attempt, applied.outcome, applied.repeated, &state)?;
        Ok(MutationResult { outcome, source, state, actor })
    }

    /// The outcome as the client may see it. Refused changes to hidden objects are recorded like other refusals.
    fn visible_outcome(
        &self,
        attempt: &Attempt,
        outcome: Outcome,
        repeated: bool,
        state: &Arc<State>,
    ) -> Result<Outcome, Failure> {
        if let Ok(Reply { effect, object }) = outcome
            && repeated
            && effect != Effect::Removed
            && !state.place_of(object).is_fleet()
            && !can_see(attempt.actor, object, state)
        {
            // The client has lost access since the original request.
            return Err(Failure::removed_since(object, state));
        }
        let is_refused = matches!(outcome, Err(Rejection::PermissionMissing { .. }));
        let visible = attempt.visible_outcome(outcome, state);
        if is_refused && matches!(&visible, Err(Rejection::NotFound { object }) if state.changed_at(*object).is_some()) {
            self.record_refusal(attempt.actor);
        }
        Ok(visible)
    }

    /// Rejects a command of a higher feature level before it enters the log: nodes of older releases cannot decode it.
    async fn check_level(&self, command: &Command, deadline: Instant) -> Result<(), Failure> {
        let needed = command.level();
        if needed <= self.authority.latest().level() {
            return Ok(());
        }
        // This node may not have received the new level yet.
        let state = self.read_for_change(deadline).await?;
        let current = state.level();
        if needed <= current { Ok(()) } else { Err(Failure::refused(&Rejection::LevelRequired { needed, current }, &state)) }
    }

    /// Responds with the result of a dry run and additional warnings.
    pub(crate) async fn respond_to_dry_run(&self, call: Call, command: Command, warnings: Vec<Warning>) -> HandlerResult {
        self.change_with_preview(call, command, |_, _| warnings).await
    }

    /// Like [`change`](Self::change). In a dry run, `preview` derives warnings from the state and the predicted records.
    pub(crate) async fn change_with_preview(
        &self,
        call: Call,
        command: Command,
        preview: impl FnOnce(&State, &[Record]) -> Vec<Warning>,
    ) -> HandlerResult {
        let mut mutation_result = self.submit_or_dry_run(call, command).await?;
        if let OutcomeSource::Predicted { records, warnings } = &mut mutation_result.source {
            *warnings = preview(&mutation_result.state, records);
        }
        self.respond(mutation_result)
    }

    /// Decides a submission on a local version of the state, without proposing it.
    #[boxed]
    pub(crate) async fn decide_dry_run(&self, submission: Submission, deadline: Instant) -> Result<DryRunDecision, Failure> {
        let state = self.read_for_change(deadline).await?;
        let attempt = Attempt::new(submission.actor, &submission.command);
        let proposal = Proposal { time: self.now(), submission };
        let decision = decide(&state, &proposal);
        if let Some(defect) = &decision.defect {
            tracing::error!(command = %proposal.submission.command, defect, "decision panicked in a dry run");
        }
        let records = seal(&state, &proposal, &decision).into_iter().map(|sealed| sealed.record).collect();
        let outcome = self.visible_outcome(&attempt, decision.outcome, decision.repeated, &state)?;
        Ok(DryRunDecision { outcome, records, repeated: decision.repeated, state })
    }

    /// Converts the result of a change request into a response.
    pub(crate) fn respond(&self, mutation_result: MutationResult) -> HandlerResult {
        let MutationResult { outcome, source, state, actor } = mutation_result;
        let reply = outcome.map_err(|rejection| Failure::refused_for(actor, &rejection, &state))?;
        match source {
            OutcomeSource::Predicted { records, warnings } => {
                Ok(response::json(&state, &dry_run(actor, &state, reply, &records, warnings)))
            }
            OutcomeSource::Decided | OutcomeSource::Repeated => {
                response::changed(&View::current(state, self).after_change_by(actor), reply)
            }
        }
    }
}

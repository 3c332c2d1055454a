//! The start of an upgrade.

use crate::{
    access::{Place, Required, check_required},
    alert,
    cursor::Revision,
    decision::{Outcome, Reply},
    draft::Draft,
    excerpt::Excerpt,
    nouns::{ReleaseId, ServerId, UpgradeId},
    permission::Permission,
    rejection::{FieldFault, Rejection},
    release,
    state::State,
    text::Text,
};

use super::{
    Accepted, Check, Event, FINALIZE_AFTER_MS_MAX, Finding, Machine, Observed, Options, PARALLEL_MAX, PAUSE_MS_MAX, Step,
    checks::waiting_period_end,
    current, findings, machines,
    rules::{checked_acceptance, checked_exclusion},
    version_of,
};

/// The parts of a start command.
pub(super) struct Start<'c> {
    pub(super) release: ReleaseId,
    pub(super) options: Options,
    pub(super) accept: &'c [(Check, String)],
    pub(super) exclude: &'c [(ServerId, String)],
    pub(super) observed: &'c Observed,
    pub(super) plan: Revision,
}

impl Start<'_> {
    pub(super) fn decide(&self, draft: &mut Draft<'_>) -> Outcome {
        let (actor, now) = (draft.actor(), draft.now());
        let state = draft.state();
        if let Some(active) = current(state) {
            return Err(Rejection::UpgradeActive { upgrade: active.id });
        }
        let release = release::existing(state, self.release)?;
        check_options(&self.options)?;
        self.check_plan(state)?;
        // The same permissions as while the upgrade runs.
        for (is_used, permission) in
            [(!self.accept.is_empty(), Permission::UpgradeOverride), (!self.exclude.is_empty(), Permission::UpgradeControl)]
        {
            if is_used {
                check_required(state, actor, &Required::permission(permission, Place::FLEET))?;
            }
        }
        let (accepted, excluded) = (self.accepted(state)?, self.excluded(state)?);
        let is_excluded = |machine| excluded.iter().any(|(server, _)| Machine::Server(*server) == machine);
        let is_blocking = |finding: &Finding| !accepted.iter().any(|accepted| accepted.check == finding.check);
        let blocking: Excerpt<Finding> =
            findings(state, release, self.observed, is_excluded, now).into_iter().filter(is_blocking).collect();
        if !blocking.is_empty() {
            return Err(Rejection::UpgradeBlocked { findings: blocking });
        }
        let versions = machines(state).filter(|machine| machine.is_node()).filter_map(|node| version_of(state, node));
        let Some(from) = versions.min() else { return Err(Rejection::NotFounded) };
        let (upgrade, to) = (UpgradeId(state.next().upgrade), release.version.clone());
        draft.emit(Event::Started { upgrade, release: self.release, from, to, options: self.options, accepted }.into());
        for (server, reason) in excluded {
            draft.emit(Event::Advanced { upgrade, machine: Machine::Server(server), step: Step::Excluded { reason } }.into());
        }
        alert::authority_changed(draft);
        Ok(Reply::created(upgrade))
    }

    /// The accepted checks, each with the first reason that was given for it.
    fn accepted(&self, state: &State) -> Result<Vec<Accepted>, Rejection> {
        let accepted = self.accept.iter().map(|(check, reason)| checked_acceptance(state, *check, reason));
        let mut accepted = accepted.collect::<Result<Vec<_>, _>>()?;
        accepted.sort_by_key(|accepted| accepted.check);
        accepted.dedup_by_key(|accepted| accepted.check);
        Ok(accepted)
    }

    /// The excluded servers, each with the first reason that was given for it.
    fn excluded(&self, state: &State) -> Result<Vec<(ServerId, Text)>, Rejection> {
        let excluded = self.exclude.iter().map(|(server, reason)| checked_exclusion(state, *server, reason));
        let mut excluded = excluded.collect::<Result<Vec<_>, _>>()?;
        excluded.sort_by_key(|(server, _)| *server);
        excluded.dedup_by_key(|(server, _)| *server);
        Ok(excluded)
    }

    /// Checks that nothing that the plan depends on has changed.
    fn check_plan(&self, state: &State) -> Result<(), Rejection> {
        let objects = machines(state).map(Into::into).chain([self.release.into()]);
        let mut changed = objects.filter(|object| state.changed_at(*object).is_some_and(|changed| changed > self.plan));
        changed.next().map_or(Ok(()), |object| Err(Rejection::PlanStale { object, planned_on: self.plan }))
    }
}

pub(super) fn record_refusal(draft: &mut Draft<'_>, release: ReleaseId) -> Outcome {
    let now = draft.now();
    release::existing(draft.state(), release)?;
    let Some(until) = waiting_period_end(draft.state()).filter(|end| *end > now) else { return Ok(Reply::unchanged(release)) };
    draft.emit(release::Event::UpgradeRefused { release, until }.into());
    Ok(Reply::changed(release))
}

fn check_options(options: &Options) -> Result<(), Rejection> {
    let Options { parallel, pause_ms, finalize_after_ms } = *options;
    for (field, value, min, max) in [
        ("parallel", u64::from(parallel), 1, u64::from(PARALLEL_MAX)),
        ("pause_ms", pause_ms, 0, PAUSE_MS_MAX),
        ("finalize_after_ms", finalize_after_ms.unwrap_or(0), 0, FINALIZE_AFTER_MS_MAX),
    ] {
        if !(min..=max).contains(&value) {
            return Err(Rejection::InvalidField { field: field.into(), fault: FieldFault::OutOfRange { min, max } });
        }
    }
    Ok(())
}

//! The rules for commands on upgrades.

use crate::{
    actor::{Actor, Duty},
    alert, cluster,
    decision::{Outcome, Reply},
    draft::Draft,
    migration,
    nouns::{ServerId, UpgradeId},
    rejection::{FieldFault, Rejection},
    release,
    state::State,
    text::Text,
};

use super::{
    Accepted, BackupGate, Check, Command, DETAIL_CHARACTERS_MAX, Event, Failure, Finding, Machine, Pause, Phase, Report, Step,
    Turn, Upgrade, next_phase,
    start::{Start, record_refusal},
};

pub(crate) fn decide(draft: &mut Draft<'_>, command: &Command) -> Outcome {
    match command {
        Command::Start { release, options, accept, exclude, observed, plan } => {
            let start = Start { release: *release, options: *options, accept, exclude, observed, plan: *plan };
            start.decide(draft)
        }
        Command::RecordRefusal { release } => record_refusal(draft, *release),
        Command::Pause { upgrade } => {
            // A request also replaces a pause that would end by itself.
            if active(draft.state(), *upgrade)?.paused == Some(Pause::Requested) {
                return Ok(Reply::unchanged(*upgrade));
            }
            draft.emit(Event::Paused { upgrade: *upgrade, cause: Pause::Requested }.into());
            alert::upgrade_changed(draft, *upgrade);
            Ok(Reply::changed(*upgrade))
        }
        Command::Resume { upgrade } => resume(draft, *upgrade),
        Command::Abort { upgrade } => match existing(draft.state(), *upgrade)?.phase {
            Phase::Installing | Phase::Installed => {
                let (needed, current) = (draft.state().level_of_journal(), draft.state().level());
                // The former version may be unable to read the journal.
                if needed > current {
                    return Err(Rejection::LevelRequired { needed, current });
                }
                let overdue = overdue_servers(draft.state(), *upgrade);
                reach(draft, *upgrade, Phase::Reverting);
                servers_changed(draft, overdue);
                Ok(Reply::changed(*upgrade))
            }
            Phase::Reverting | Phase::Reverted => Ok(Reply::unchanged(*upgrade)),
            phase @ Phase::Finalized => Err(Rejection::WrongPhase { upgrade: *upgrade, phase }),
        },
        Command::Finalize { upgrade } => finalize(draft, *upgrade),
        Command::Exclude { upgrade, server, reason } => {
            let state = draft.state();
            let is_excluded = active(state, *upgrade)?.is_excluded(*server);
            let (_, reason) = checked_exclusion(state, *server, reason)?;
            if is_excluded {
                return Ok(Reply::unchanged(*upgrade));
            }
            advance(draft, *upgrade, Machine::Server(*server), Step::Excluded { reason })
        }
        Command::Accept { upgrade, check, reason } => {
            let state = draft.state();
            if active(state, *upgrade)?.has_accepted(*check) {
                return Ok(Reply::unchanged(*upgrade));
            }
            let accepted = checked_acceptance(state, *check, reason)?;
            draft.emit(Event::Accepted { upgrade: *upgrade, accepted }.into());
            alert::upgrade_changed(draft, *upgrade);
            Ok(Reply::changed(*upgrade))
        }
        Command::Order { upgrade, machine } => {
            let state = draft.state();
            if !Turn::of(state, active(state, *upgrade)?).allows(*machine) {
                return Ok(Reply::unchanged(*upgrade));
            }
            advance(draft, *upgrade, *machine, Step::Ordered)
        }
        Command::Confirm { upgrade, machine } => {
            let state = draft.state();
            match active(state, *upgrade)?.confirmed_step(state, *machine) {
                Some(step) => advance(draft, *upgrade, *machine, step),
                None => Ok(Reply::unchanged(*upgrade)),
            }
        }
        Command::GiveUp { upgrade, machine } => match active(draft.state(), *upgrade)?.step_of(*machine) {
            Some(Step::Ordered | Step::Recalled) => fail(draft, *upgrade, *machine, Failure::TimedOut, ""),
            _ => Ok(Reply::unchanged(*upgrade)),
        },
        Command::Complete { upgrade } => {
            let state = draft.state();
            let Some(phase) = next_phase(state, active(state, *upgrade)?) else { return Ok(Reply::unchanged(*upgrade)) };
            reach(draft, *upgrade, phase);
            Ok(Reply::changed(*upgrade))
        }
        Command::Report { upgrade, machine, report } => report_of(draft, *upgrade, *machine, report),
        Command::ReportStall { upgrade } => {
            let found = active(draft.state(), *upgrade)?;
            if found.stalled || !found.should_progress() {
                return Ok(Reply::unchanged(*upgrade));
            }
            draft.emit(Event::Stalled { upgrade: *upgrade }.into());
            alert::upgrade_changed(draft, *upgrade);
            Ok(Reply::changed(*upgrade))
        }
    }
}

fn existing(state: &State, upgrade: UpgradeId) -> Result<&Upgrade, Rejection> {
    state.upgrades().get(upgrade).map(|found| &**found).ok_or(Rejection::NotFound { object: upgrade.into() })
}

/// The upgrade, if it is not finished.
fn active(state: &State, upgrade: UpgradeId) -> Result<&Upgrade, Rejection> {
    let found = existing(state, upgrade)?;
    if found.phase.is_active() { Ok(found) } else { Err(Rejection::WrongPhase { upgrade, phase: found.phase }) }
}

pub(super) fn checked_acceptance(state: &State, check: Check, reason: &str) -> Result<Accepted, Rejection> {
    if !check.is_acceptable() {
        return Err(Rejection::CheckRequired { check });
    }
    Ok(Accepted { check, reason: checked_reason(state, reason)? })
}

pub(super) fn checked_exclusion(state: &State, server: ServerId, reason: &str) -> Result<(ServerId, Text), Rejection> {
    match state.servers().get(server) {
        Some(row) if row.is_present() => Ok((server, checked_reason(state, reason)?)),
        _ => Err(Rejection::NotFound { object: server.into() }),
    }
}

fn checked_reason(state: &State, reason: &str) -> Result<Text, Rejection> {
    let reason = Text::parse_at(state.level(), "reason", reason, None)?;
    if reason.as_str().is_empty() {
        return Err(Rejection::InvalidField { field: "reason".into(), fault: FieldFault::Empty });
    }
    Ok(reason)
}

fn resume(draft: &mut Draft<'_>, upgrade: UpgradeId) -> Outcome {
    let is_leader = draft.actor() == Actor::Duty(Duty::Upgrade);
    let found = active(draft.state(), upgrade)?;
    // The leader must not end a pause that an administrator has requested.
    let may_resume = if is_leader { found.has_recovered() } else { found.paused.is_some() };
    if !may_resume {
        return Ok(Reply::unchanged(upgrade));
    }
    let overdue = overdue_servers(draft.state(), upgrade);
    draft.emit(Event::Resumed { upgrade }.into());
    alert::upgrade_changed(draft, upgrade);
    servers_changed(draft, overdue);
    Ok(Reply::changed(upgrade))
}

/// Raises the feature level to that of the release, and runs its migrations. With scheduled backups, it requests one first.
fn finalize(draft: &mut Draft<'_>, upgrade: UpgradeId) -> Outcome {
    let is_leader = draft.actor() == Actor::Duty(Duty::Upgrade);
    let state = draft.state();
    let found = existing(state, upgrade)?;
    match found.phase {
        // A machine runs another version again, which the leader has not recorded yet.
        Phase::Installed if next_phase(state, found).is_some() => {
            return Err(Rejection::WrongPhase { upgrade, phase: Phase::Installing });
        }
        Phase::Installed => {}
        Phase::Finalized => return Ok(Reply::unchanged(upgrade)),
        phase => return Err(Rejection::WrongPhase { upgrade, phase }),
    }
    let (is_paused, gate) = (found.paused.is_some(), BackupGate::of(state, found));
    let terms = release::existing(state, found.release)?.terms.clone();
    // Only a finalized upgrade leaves excluded servers behind.
    let finalized = Event::Reached { upgrade, phase: Phase::Finalized }.into();
    let supported = cluster::check_level_supported(&draft.state_after(&finalized), terms.level);
    let possible = supported
        .and_then(|()| migration::check_known(&terms.migrations, terms.level))
        .and_then(|()| check_backup(upgrade, gate));
    if is_leader && possible.is_err() {
        if is_paused {
            return Ok(Reply::unchanged(upgrade));
        }
        // Administrators do not see the error, but the pause raises an alert.
        draft.emit(Event::Paused { upgrade, cause: Pause::NotFinalized }.into());
        alert::upgrade_changed(draft, upgrade);
        return Ok(Reply::changed(upgrade));
    }
    possible?;
    if gate == BackupGate::OnRequest {
        draft.emit(Event::FinalizationRequested { upgrade }.into());
        alert::upgrade_changed(draft, upgrade);
    }
    if gate != BackupGate::Passed {
        return Ok(Reply::accepted(upgrade));
    }
    reach(draft, upgrade, Phase::Finalized);
    cluster::raise_level(draft, terms.level);
    migration::run(draft, &terms.migrations);
    Ok(Reply::changed(upgrade))
}

/// Fails if only an administrator can provide the backup.
fn check_backup(upgrade: UpgradeId, gate: BackupGate) -> Result<(), Rejection> {
    if gate != BackupGate::Missing {
        return Ok(());
    }
    let finding = Finding { check: Check::Backup, object: Some(upgrade.into()), limit: None };
    Err(Rejection::UpgradeBlocked { findings: [finding].into_iter().collect() })
}

fn reach(draft: &mut Draft<'_>, upgrade: UpgradeId, phase: Phase) {
    draft.emit(Event::Reached { upgrade, phase }.into());
    alert::upgrade_changed(draft, upgrade);
    alert::authority_changed(draft);
}

fn advance(draft: &mut Draft<'_>, upgrade: UpgradeId, machine: Machine, step: Step) -> Outcome {
    draft.emit(Event::Advanced { upgrade, machine, step }.into());
    if draft.state().upgrades().get(upgrade).is_some_and(|found| found.has_recovered()) {
        draft.emit(Event::Resumed { upgrade }.into());
    }
    machine_changed(draft, upgrade, machine);
    Ok(Reply::changed(upgrade))
}

fn fail(draft: &mut Draft<'_>, upgrade: UpgradeId, machine: Machine, failure: Failure, detail: &str) -> Outcome {
    let detail = Text::of_output(detail, DETAIL_CHARACTERS_MAX);
    let paused = draft.state().upgrades().get(upgrade).and_then(|found| found.paused);
    let is_paused = matches!(paused, Some(Pause::Requested | Pause::Failed(_)));
    draft.emit(Event::Advanced { upgrade, machine, step: Step::Failed { failure, detail } }.into());
    if !is_paused {
        draft.emit(Event::Paused { upgrade, cause: Pause::Failed(machine) }.into());
    }
    machine_changed(draft, upgrade, machine);
    Ok(Reply::changed(upgrade))
}

fn report_of(draft: &mut Draft<'_>, upgrade: UpgradeId, machine: Machine, report: &Report) -> Outcome {
    let state = draft.state();
    let found = active(state, upgrade)?;
    match (report, found.step_of(machine)) {
        // A machine that was installed again has to prepare itself again.
        (Report::Prepared, None | Some(Step::Done)) if !found.is_reached(state, machine) => {
            advance(draft, upgrade, machine, Step::Prepared)
        }
        // It has returned to its former version, as the abort asks.
        (Report::Recalled | Report::Failed { .. }, Some(Step::Recalled)) => advance(draft, upgrade, machine, Step::Prepared),
        (Report::Prepared | Report::Recalled, _) => Ok(Reply::unchanged(upgrade)),
        // It could not install the release, which nothing needs any more.
        (Report::Failed { .. }, None | Some(Step::Prepared | Step::Done))
            if found.phase == Phase::Reverting && found.is_reached(state, machine) =>
        {
            Ok(Reply::unchanged(upgrade))
        }
        // A late report replaces the assumption.
        (Report::Failed { failure, detail }, Some(Step::Failed { failure: Failure::TimedOut, .. })) => {
            fail(draft, upgrade, machine, *failure, detail)
        }
        (Report::Failed { .. }, Some(Step::Failed { .. } | Step::Excluded { .. })) => Ok(Reply::unchanged(upgrade)),
        (Report::Failed { failure, detail }, None | Some(Step::Prepared | Step::Ordered | Step::Done)) => {
            fail(draft, upgrade, machine, *failure, detail)
        }
    }
}

/// The servers that have not reported in time. After another attempt, they are expected to be offline again.
fn overdue_servers(state: &State, upgrade: UpgradeId) -> Vec<ServerId> {
    let machines = state.upgrades().get(upgrade).into_iter().flat_map(|found| &found.machines);
    let overdue = machines.filter(|status| matches!(status.step, Step::Failed { failure: Failure::TimedOut, .. }));
    overdue.filter_map(|status| status.machine.server()).collect()
}

fn servers_changed(draft: &mut Draft<'_>, servers: Vec<ServerId>) {
    servers.into_iter().for_each(|server| alert::server_changed(draft, server));
}

fn machine_changed(draft: &mut Draft<'_>, upgrade: UpgradeId, machine: Machine) {
    alert::upgrade_changed(draft, upgrade);
    if let Some(server) = machine.server() {
        alert::server_changed(draft, server);
    }
}

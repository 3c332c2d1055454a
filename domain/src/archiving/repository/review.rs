//! The leader's work on repositories: what time causes, and changes that affect too many of them for one decision.

use std::collections::BTreeMap;

use crate::{
    alert::{self, Severity},
    archive::{self, ADVANCED_MAX, Archive, Status},
    decision::{Outcome, Reply},
    draft::Draft,
    mirror,
    nouns::{ArchiveId, ObjectRef},
    rejection::check_count,
    server::Condition,
    state::State,
    time::Timestamp,
};

use super::{
    BackupPolicy, Event, Repository, correction, emit, find, has_lost_changes, has_undone_rollback, refresh_terms, reissue_terms,
    restore_points, terms,
};

/// The repositories that [`archive::Command::Review`] would change at `now`.
pub fn due_for_review(state: &State, now: Timestamp) -> impl Iterator<Item = ArchiveId> {
    let mut has_room = BTreeMap::new();
    let is_due = move |archive: &&Archive| {
        let (server, Some(repository)) = (archive.home.server, archive.repository.as_deref()) else { return false };
        let mut can_issue =
            || repository.awaits_receipt || *has_room.entry(server).or_insert_with(|| terms::has_room(state, server));
        overdue(state, archive, repository, now) != repository.overdue
            || due_horizon(state, archive, repository, now).is_some()
            || are_points_due(state, archive, repository, now)
            || correction::is_due(state, archive, repository, now)
            || (terms::are_outdated(state, archive, repository) && can_issue())
    };
    archive::repositories(state).filter(is_due).map(|archive| archive.id)
}

/// `at` is the leader's time. A clock that was once ahead has advanced the ledger's, and must not empty the trash.
pub(crate) fn review(draft: &mut Draft<'_>, archives: &[ArchiveId], at: Timestamp) -> Outcome {
    check_count("archives", archives.len(), ADVANCED_MAX)?;
    let now = draft.now().min(at);
    for &id in archives {
        correction::review(draft, id);
        let state = draft.state();
        if let Some(horizon) = find(state, id).and_then(|(archive, repository)| due_horizon(state, archive, repository, now)) {
            emit(draft, id, Event::TrashExpired { horizon });
        }
        update_overdue(draft, id, now, Some(Severity::Critical));
        let state = draft.state();
        if find(state, id).is_some_and(|(archive, repository)| are_points_due(state, archive, repository, now)) {
            emit(draft, id, Event::RestorePointsDue { at: now });
            reissue_terms(draft, id);
        }
        refresh_terms(draft, id);
    }
    alert::archives_changed(draft, archives.iter().copied());
    Ok(Reply::of(draft, ObjectRef::Cluster))
}

fn due_horizon(state: &State, archive: &Archive, repository: &Repository, now: Timestamp) -> Option<Timestamp> {
    repository.trash.due_horizon(now).filter(|_| may_expire(state, archive))
}

fn are_points_due(state: &State, archive: &Archive, repository: &Repository, now: Timestamp) -> bool {
    restore_points::are_due(state, archive, repository, now) && may_expire(state, archive)
}

/// Neither the trash nor a restore point expires while it may be needed.
fn may_expire(state: &State, archive: &Archive) -> bool {
    let is_needed_by_source = || {
        let source = mirror::source_of(state, archive).filter(|_| !mirror::outlives_source(state, archive));
        mirror::may_be_last_copy(state, archive) || source.is_some_and(|source| may_be_rolled_back(state, source))
    };
    // The snapshots that it lacks can need packs in its trash.
    let lacks_snapshots = mirror::failback::running_from(state, archive).is_some() || has_lost_changes(state, archive);
    let is_needed = may_be_rolled_back(state, archive) || is_needed_by_source() || lacks_snapshots;
    archive.status.is_stored() && !is_needed
}

/// Whether a rollback is running, or an operator has yet to decide on one.
fn may_be_rolled_back(state: &State, archive: &Archive) -> bool {
    let Some(repository) = archive.repository.as_deref() else { return false };
    repository.rollback.is_some() || repository.trash.is_held || has_undone_rollback(state, archive)
}

pub(super) fn update_overdue(draft: &mut Draft<'_>, id: ArchiveId, now: Timestamp, severity_max: Option<Severity>) {
    let state = draft.state();
    let Some((archive, repository)) = find(state, id) else { return };
    let overdue = overdue(state, archive, repository, now).min(severity_max);
    if overdue != repository.overdue {
        emit(draft, id, Event::OverdueChanged { overdue });
    }
}

/// The alert of an offline server covers the devices whose backups it would have reported.
fn overdue(state: &State, archive: &Archive, repository: &Repository, now: Timestamp) -> Option<Severity> {
    if !matches!(archive.status, Status::Creating | Status::Active) || archive.is_mirror() {
        return None;
    }
    let age_ms = now.since_ms(repository.last_backup_at.unwrap_or(archive.created.at));
    let overdue = BackupPolicy::of(state, archive.device).severity(age_ms);
    let is_offline = state.servers().get(archive.home.server).is_some_and(|server| server.condition == Condition::Offline);
    if is_offline { overdue.min(repository.overdue) } else { overdue }
}

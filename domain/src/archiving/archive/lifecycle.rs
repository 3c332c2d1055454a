//! The rules for cold storage, deletion and loss.

use std::collections::BTreeSet;

use crate::{
    access::{Required, check_required},
    actor::Actor,
    alert,
    archive_move::{self, End},
    decision::{EVENTS_MAX, Outcome, Reply},
    draft::Draft,
    excerpt::Excerpt,
    level::Level,
    mirror::{self, Scope},
    nouns::{ArchiveId, DeviceId, ObjectRef, ServerId, StorePointId},
    permission::Permission,
    rejection::{Rejection, check_count},
    repository::{self, DeletionCause, DeletionPlan},
    state::{Stamp, State},
    store_point,
    time::Timestamp,
    unknown_copy,
};

use super::{Archive, Damage, Event, Policy, Status, change, existing, of_device, past_deadline, pending_tasks};

/// The maximum number of archives or moves that the leader advances with one command.
pub const ADVANCED_MAX: u32 = 100;
/// A server gets no more deletions while it has this many tasks, because the tasks are part of its projection.
pub const TASKS_MAX: usize = 500;

/// Whether [`Command::Advance`](super::Command::Advance) would change an archive.
pub fn can_advance(state: &State, archive: &Archive, now: Timestamp) -> bool {
    let is_due = archive.status.until().is_some_and(|until| until <= now);
    match archive.status {
        Status::Lost { .. } => is_due && !mirror::awaits_promotion(state, archive),
        _ if store_point::is_retired(state, archive.home.store_point) => true,
        Status::Expired { .. } => {
            let is_wanted = archive.is_mirror() && !mirror::can_be_deleted(state, archive);
            is_due && !is_wanted && !repository::must_outlast_its_period(state, archive) && !is_deletion_blocked(state, archive)
        }
        _ => is_due,
    }
}

/// Whether its store point is offline, or a server is busy.
pub(crate) fn is_deletion_blocked(state: &State, archive: &Archive) -> bool {
    !store_point::is_online(state, archive.home.store_point) || busy_server(state, archive).is_some()
}

/// A server that cannot take the deletion of the archive, or of one of its mirrors.
fn busy_server(state: &State, archive: &Archive) -> Option<ServerId> {
    let mut servers = [archive.home.server].into_iter().chain(mirror::all_of(state, archive).map(|mirror| mirror.home.server));
    servers.find(|server| pending_tasks(state, *server) >= TASKS_MAX)
}

pub(super) fn advance(draft: &mut Draft<'_>, archives: &[ArchiveId]) -> Outcome {
    check_count("archives", archives.len(), ADVANCED_MAX)?;
    let now = draft.now();
    for id in archives {
        // Each leftover of a lost archive causes events. The leader proposes the remaining archives again.
        if draft.state().level() >= Level::SIXTH && draft.event_count() > EVENTS_MAX / 2 {
            break;
        }
        let state = draft.state();
        let Some(archive) = state.archives().get(*id).filter(|archive| can_advance(state, archive, now)).cloned() else {
            continue;
        };
        match archive.status {
            Status::Lost { .. } => {
                if state.level() >= Level::SIXTH {
                    unknown_copy::keep_leftovers(draft, &archive);
                }
                remove(draft, &archive);
            }
            _ if store_point::is_retired(state, archive.home.store_point) => give_up(draft, *id),
            Status::Cold { .. } => {
                // The period starts now, so that an outage of the authority or a jump of its clock cannot skip it.
                let until = now.plus_ms(Policy::of(state, archive.destination).expired_ms());
                draft.emit(Event::StatusChanged { archive: *id, status: Status::Expired { until } }.into());
            }
            Status::Expired { .. } => {
                let plan = DeletionPlan::of(state, &archive, DeletionCause::Expiry, now)?;
                request_deletion(draft, &archive, &plan);
                plan.raise_alerts(draft);
            }
            Status::Creating | Status::Active | Status::Deleting => {}
        }
    }
    Ok(Reply::of(draft, ObjectRef::Cluster))
}

pub(super) fn purge(draft: &mut Draft<'_>, id: ArchiveId) -> Outcome {
    let now = draft.now();
    let state = draft.state();
    let archive = existing(state, id)?;
    let plan = DeletionPlan::of(state, archive, DeletionCause::Purge, now)?;
    match repository::protected_until(state, archive, now) {
        Some(until) => Err(Rejection::TrashDelay { archive: id, until }),
        None => purge_now(draft, id, &plan),
    }
}

/// Ignores the delay of a repository's trash.
pub(crate) fn purge_now(draft: &mut Draft<'_>, id: ArchiveId, plan: &DeletionPlan) -> Outcome {
    let actor = draft.actor();
    let state = draft.state();
    let archive = existing(state, id)?.clone();
    let is_gone = matches!(archive.status, Status::Lost { .. }) || archive.damage == Some(Damage::Missing);
    match archive.status {
        Status::Deleting => return Ok(Reply::unchanged(id)),
        // The purge of what is gone must not take the copy that remains with it.
        _ if is_gone && mirror::all_of(state, &archive).next().is_some() => return Err(Rejection::MirrorRemains { archive: id }),
        Status::Active if archive.is_mirror() && mirror::partner(state, &archive).is_none() => {}
        Status::Lost { .. } => {
            remove(draft, &archive);
            plan.raise_alerts(draft);
            return Ok(Reply::removed(id));
        }
        Status::Cold { .. } | Status::Expired { .. } => {}
        Status::Active if is_gone || mirror::failback::is_replaced(state, &archive) => {}
        // Its source gets a new one.
        Status::Active if archive.is_mirror() && archive.damage.is_some() && !mirror::may_be_last_copy(state, &archive) => {}
        Status::Active if mirror::source_of(state, &archive).is_some_and(|source| source.damage == Some(Damage::Missing)) => {}
        Status::Active if archive.is_mirror() => return Err(Rejection::IsMirror { archive: id }),
        Status::Active => return Err(Rejection::ArchiveInUse { archive: id }),
        Status::Creating => return Err(Rejection::ArchiveUnavailable { archive: id }),
    }
    check_may_purge_mirrors(state, actor, &archive)?;
    if let Some(server) = busy_server(state, &archive) {
        return Err(Rejection::ServerBusy { server });
    }
    request_deletion(draft, &archive, plan);
    plan.raise_alerts(draft);
    Ok(Reply::changed(id))
}

pub(crate) fn check_may_purge_mirrors(state: &State, actor: Actor, source: &Archive) -> Result<(), Rejection> {
    for mirror in mirror::all_of(state, source) {
        check_required(state, actor, &Required::permission(Permission::ArchivePurge, state.place_of(mirror.id.into())))?;
    }
    Ok(())
}

/// Makes the archives of a device cold or active, after it was deactivated or reactivated.
pub(crate) fn device_changed(draft: &mut Draft<'_>, device: DeviceId) {
    let now = draft.now();
    let state = draft.state();
    let is_deactivated = state.devices().get(device).is_none_or(|device| device.deactivated);
    let change = |archive: &Archive| {
        let status = match archive.status {
            Status::Active if is_deactivated => {
                let until = now.plus_ms(Policy::of(state, archive.destination).cold_ms());
                Status::Cold { until: until.max(protection_end(state, archive, now).unwrap_or(until)) }
            }
            Status::Cold { .. } | Status::Expired { .. } if !is_deactivated => Status::Active,
            _ => return None,
        };
        Some(Event::StatusChanged { archive: archive.id, status })
    };
    let events: Vec<_> = of_device(state, device).filter_map(change).collect();
    for event in events {
        draft.emit(event.into());
    }
    let repositories = of_device(draft.state(), device).filter(|archive| archive.repository.is_some());
    let repositories: Vec<_> = repositories.map(|archive| archive.id).collect();
    repositories.iter().for_each(|id| repository::refresh_terms(draft, *id));
    alert::archives_changed(draft, repositories);
}

/// A short cold period must not be a way around the trash of a repository.
fn protection_end(state: &State, archive: &Archive, now: Timestamp) -> Option<Timestamp> {
    Some(archive.repository.as_ref()?.trash.protection_end(state, archive, now))
}

pub(super) fn status_changed(state: &mut State, id: ArchiveId, status: Status, stamp: Stamp) {
    change(state, id, stamp, |row| {
        row.status = status;
        if let Some(mirror) = row.as_mirror.as_mut().filter(|_| status == Status::Active) {
            mirror.is_source_deleted = false;
        }
    });
    let Some(archive) = state.archives().get(id).filter(|_| matches!(status, Status::Cold { .. } | Status::Active)) else {
        return;
    };
    let mirrors = mirror::all_of(state, archive).filter(|_| state.level() >= Level::SEVENTH);
    let mut delays = Vec::new();
    for copy in mirrors.chain([&**archive]) {
        delays.push((copy.id, protection_end(state, copy, stamp.at).filter(|_| status != Status::Active)));
    }
    for (copy, until) in delays {
        state.tables.change_archive(copy, |row| {
            if let Some(repository) = &mut row.repository {
                repository.trash.protected_until = until;
            }
        });
    }
}

/// Restarts the last period of expired archives, because their devices may have been reactivated in the lost records.
pub(crate) fn epoch_started(state: &mut State, stamp: Stamp) {
    let extension = |archive: &Archive| {
        let Status::Expired { until } = archive.status else { return None };
        let restarted = stamp.at.plus_ms(Policy::of(state, archive.destination).expired_ms());
        (until < restarted).then_some((archive.id, restarted))
    };
    let extended: Vec<_> = past_deadline(state, Timestamp(u64::MAX)).filter_map(extension).collect();
    for (archive, until) in extended {
        change(state, archive, stamp, |row| row.status = Status::Expired { until });
    }
}

/// Gives up an archive whose store point cannot be reached. One that holds no backups is forgotten.
pub(crate) fn give_up(draft: &mut Draft<'_>, id: ArchiveId) {
    let now = draft.now();
    let Some(archive) = draft.state().archives().get(id).cloned() else { return };
    if !archive.status.is_stored() {
        remove(draft, &archive);
        // A repository can be overdue before it is created.
        if archive.repository.is_some() {
            alert::archive_changed(draft, id);
        }
        return;
    }
    let until = now.plus_ms(Policy::of(draft.state(), archive.destination).expired_ms());
    end_move(draft, &archive);
    // Its source gets a new one.
    if archive.is_mirror() {
        unknown_copy::keep_leftovers(draft, &archive);
        return forget(draft, &archive);
    }
    draft.emit(Event::StatusChanged { archive: id, status: Status::Lost { until } }.into());
    alert::archive_changed(draft, id);
}

/// Removes the record of an archive on an abandoned store point, also before it is marked as lost.
pub(crate) fn forget(draft: &mut Draft<'_>, archive: &Archive) {
    end_move(draft, archive);
    remove(draft, archive);
    alert::archive_changed(draft, archive.id);
}

/// Raises the alert that names the devices whose backups are on a store point that is being abandoned.
pub(crate) fn store_point_abandoned(draft: &mut Draft<'_>, store_point: StorePointId) {
    let state = draft.state();
    let stored = mirror::losses(state, Scope::StorePoint(store_point)).map(|loss| loss.archive);
    let needed = archive_move::with_needed_leftover(state, store_point)
        .filter_map(|row| state.archives().get(row.archive).filter(|archive| !archive.was_replaced(row.leftover().copy)));
    let names = stored.chain(needed.map(|archive| &**archive)).filter_map(|archive| state.name_of(archive.device.into()));
    let unknown = unknown_copy::on_store_point(state, store_point, None)
        .map(|row| row.contents.label.as_ref().map_or_else(|| row.location.copy.to_string(), |label| label.name.clone()));
    let unsurveyed =
        (!store_point::is_surveyed(state, store_point)).then(|| "any device whose archive the ledger has lost".into());
    let devices: Excerpt<_> = BTreeSet::from_iter(names.chain(unknown)).into_iter().chain(unsurveyed).collect();
    if !devices.is_empty() {
        let detail = format!("the backups of {devices}");
        alert::raise_incident(draft, alert::Kind::BackupsLost, store_point.into(), alert::Reason::Abandoned, &detail);
    }
}

/// The mirrors of an archive are deleted with it, unless the plan keeps them.
fn request_deletion(draft: &mut Draft<'_>, archive: &Archive, plan: &DeletionPlan) {
    end_move(draft, archive);
    draft.emit(Event::DeletionRequested { archive: archive.id, home: archive.home }.into());
    alert::archive_changed(draft, archive.id);
    let mirrors: Vec<_> = mirror::all_of(draft.state(), archive).cloned().collect();
    for mirror in &mirrors {
        match plan.keeps_until(mirror.id) {
            Some(until) => draft.emit(Event::Mirror { archive: mirror.id, event: mirror::Event::SourceDeleted { until } }.into()),
            None => request_deletion(draft, mirror, plan),
        }
    }
}

fn end_move(draft: &mut Draft<'_>, archive: &Archive) {
    if let Some(moving) = archive.moving {
        archive_move::end(draft, moving, End::Obsolete);
    }
}

/// Its alert was resolved when it was lost, or when its deletion was requested.
pub(super) fn remove(draft: &mut Draft<'_>, archive: &Archive) {
    draft.emit(Event::Removed { archive: archive.id, server: archive.home.server }.into());
}

//! What protects a whole repository from its deletion: the delay of the trash, its restore points, and the lock.
//!
//! From feature level 7 on, each copy obeys its own destination. So a mirror can outlive its source, and a copy that is deleted
//! early raises an alert in its destination.

use crate::{
    alert::{self, Kind, Reason},
    archive::{self, Archive, Damage, Status},
    archive_move,
    decision::Outcome,
    draft::Draft,
    level::Level,
    mirror,
    nouns::{ArchiveId, DestinationId},
    rejection::Rejection,
    state::State,
    time::Timestamp,
};

use super::{DestinationSettings, Event, KeptPoint, RestorePolicy, TrashLock, emit, existing, lock, remaining_points};

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum DeletionCause {
    /// Its cold storage has ended, or its period as a former mirror.
    Expiry,
    Purge,
    PurgeWithoutDelay,
}

/// What the deletion of an archive means for its copies. It is empty below feature level 7, and for other formats.
#[derive(Default)]
pub(crate) struct DeletionPlan {
    /// The mirrors that stay, with the end of their delay.
    kept: Vec<(ArchiveId, Timestamp)>,
    /// The details of the alerts.
    early: Vec<(DestinationId, String)>,
}

impl DeletionPlan {
    /// Fails if the lock of the archive's destination protects it.
    pub(crate) fn of(state: &State, archive: &Archive, cause: DeletionCause, now: Timestamp) -> Result<Self, Rejection> {
        let mut plan = Self::default();
        if cause != DeletionCause::Expiry && is_covered_by_lock(state, archive, now) {
            lock::check_unlocked(state, archive.destination, now)?;
        }
        if state.level() < Level::SEVENTH || archive.repository.is_none() {
            return Ok(plan);
        }
        if has_data(state, archive) {
            plan.note_if_early(state, archive, is_in_delay(state, archive, now), &needed_points(state, archive));
        }
        for mirror in mirror::all_of(state, archive).filter(|mirror| has_data(state, mirror)) {
            let until = delay_of_mirror(state, mirror, archive, now);
            let is_in_delay = until > now;
            let is_protected = is_in_delay || !remaining_points(state, mirror).is_empty();
            let is_locked = TrashLock::of(state, mirror.destination).holds();
            let stays = match cause {
                DeletionCause::Purge if !is_locked => is_in_delay,
                DeletionCause::PurgeWithoutDelay if !is_locked => false,
                DeletionCause::Expiry | DeletionCause::Purge | DeletionCause::PurgeWithoutDelay => is_protected,
            };
            if stays {
                plan.kept.push((mirror.id, until.max(now)));
            } else {
                plan.note_if_early(state, mirror, is_in_delay, &remaining_points(state, mirror));
            }
        }
        Ok(plan)
    }

    /// `None` if the mirror is deleted with its source.
    pub(crate) fn keeps_until(&self, mirror: ArchiveId) -> Option<Timestamp> {
        self.kept.iter().find(|(id, _)| *id == mirror).map(|(_, until)| *until)
    }

    pub(crate) fn raise_alerts(&self, draft: &mut Draft<'_>) {
        for (destination, detail) in &self.early {
            raise_alert(draft, *destination, detail);
        }
    }

    fn note_if_early(&mut self, state: &State, archive: &Archive, is_in_delay: bool, points: &[KeptPoint]) {
        let cause = match points.len() {
            _ if is_in_delay => "before the end of its delay".to_owned(),
            0 => return,
            1 => "with a restore point".to_owned(),
            count => format!("with {count} restore points"),
        };
        let noun = if archive.is_mirror() { "mirror" } else { "repository" };
        self.early.push((archive.destination, format!("the {noun} of {} was deleted {cause}", device_name(state, archive))));
    }
}

pub(super) fn device_name(state: &State, archive: &Archive) -> String {
    state.name_of(archive.device.into()).unwrap_or_else(|| archive.device.to_string())
}

pub(super) fn raise_alert(draft: &mut Draft<'_>, destination: DestinationId, detail: &str) {
    if draft.state().level() >= Level::SEVENTH && draft.state().destinations().get(destination).is_some() {
        alert::add_to_incident(draft, Kind::EarlyDeletion, destination.into(), Reason::Overridden, detail);
    }
}

/// A deletion also takes the leftover of a move, which can be the only copy.
fn has_leftover(state: &State, archive: &Archive) -> bool {
    archive_move::with_leftover(state, archive.id).next().is_some()
}

/// Whether its deletion would remove anything from a disk.
fn has_data(state: &State, archive: &Archive) -> bool {
    match archive.status {
        Status::Creating | Status::Deleting => false,
        status => (status.is_stored() && archive.damage != Some(Damage::Missing)) || has_leftover(state, archive),
    }
}

/// A former mirror has its delay, too, although a plain purge may end that.
fn is_in_delay(state: &State, archive: &Archive, now: Timestamp) -> bool {
    let is_former_mirror = archive.is_mirror() && matches!(archive.status, Status::Expired { until } if until > now);
    is_former_mirror || protected_until(state, archive, now).is_some()
}

/// The ledger knows neither the format nor the restore points of a copy that has yet to be merged.
fn is_covered_by_lock(state: &State, archive: &Archive, now: Timestamp) -> bool {
    let is_protected = || match archive.status {
        // Any other active archive is in use, or its purge has a delay.
        Status::Active => archive.is_mirror() || is_in_delay(state, archive, now),
        _ => is_in_delay(state, archive, now) || !remaining_points(state, archive).is_empty() || has_leftover(state, archive),
    };
    has_data(state, archive) && (awaits_merge(state, archive) || (archive.repository.is_some() && is_protected()))
}

fn awaits_merge(state: &State, archive: &Archive) -> bool {
    archive_move::with_leftover(state, archive.id).any(|row| row.awaits_merge)
}

/// Whether an expired archive must stay: for its restore points, or under the lock for those that a leftover may have.
pub(crate) fn must_outlast_its_period(state: &State, archive: &Archive) -> bool {
    let may_have_others = awaits_merge(state, archive) || (archive.repository.is_some() && has_leftover(state, archive));
    !needed_points(state, archive).is_empty() || (may_have_others && TrashLock::of(state, archive.destination).holds())
}

/// The points for which an archive stays. Without a lock, a mirror needs none that its intact source keeps.
fn needed_points(state: &State, archive: &Archive) -> Vec<KeptPoint> {
    if !has_data(state, archive) {
        return Vec::new();
    }
    let mut points = remaining_points(state, archive);
    let is_spare = !mirror::may_be_last_copy(state, archive) && !TrashLock::of(state, archive.destination).holds();
    if let Some(source) = mirror::source_of(state, archive).filter(|source| is_spare && source.status.is_stored()) {
        let of_source = remaining_points(state, source);
        points.retain(|kept| of_source.iter().all(|other| other.point != kept.point));
    }
    points
}

/// When the last restore point ends for which an archive stays.
pub(crate) fn end_of_needed_points(state: &State, archive: &Archive) -> Option<Timestamp> {
    let policy = RestorePolicy::of(state, archive.destination);
    needed_points(state, archive).into_iter().filter_map(|kept| kept.end(policy)).max()
}

/// Until when the delay protects a whole archive from a purge. `None` for other formats.
pub(crate) fn protected_until(state: &State, archive: &Archive, now: Timestamp) -> Option<Timestamp> {
    let trash = &archive.repository.as_ref()?.trash;
    match archive.status {
        status if status.is_stored() && archive.damage != Some(Damage::Missing) && mirror::may_be_last_copy(state, archive) => {
            Some(trash.protection_end(state, archive, now))
        }
        Status::Cold { .. } | Status::Expired { .. } => trash.protected_until.filter(|until| *until > now),
        Status::Lost { until } if has_leftover(state, archive) => Some(until),
        Status::Active if mirror::failback::is_replaced(state, archive) => Some(trash.protection_end(state, archive, now)),
        Status::Active if has_leftover(state, archive) && archive.damage == Some(Damage::Missing) => {
            Some(trash.protection_end(state, archive, now))
        }
        _ => None,
    }
}

/// The end of the delay of the mirror's own destination. Like that of its source, it has begun with the deactivation of the device.
fn delay_of_mirror(state: &State, mirror: &Archive, source: &Archive, now: Timestamp) -> Timestamp {
    let trash_of = |archive: &Archive| archive.repository.as_ref().map(|repository| repository.trash.clone());
    let Some((own, of_source)) = trash_of(mirror).zip(trash_of(source)) else { return now };
    if let Status::Expired { until } = mirror.status {
        return until;
    }
    // The mirror can be younger than the deactivation, or that can be older than feature level 7.
    let after_source =
        of_source.protected_until.map(|end| end.plus_ms(DestinationSettings::of(state, mirror.destination).trash_ms()));
    let latest = own.protection_end(state, mirror, now);
    own.protected_until.or(after_source.map(|end| end.min(latest))).unwrap_or(latest)
}

pub(super) fn purge_without_delay(draft: &mut Draft<'_>, id: ArchiveId) -> Outcome {
    let now = draft.now();
    let state = draft.state();
    let (archive, _) = existing(state, id)?;
    let plan = DeletionPlan::of(state, archive, DeletionCause::PurgeWithoutDelay, now)?;
    if protected_until(state, archive, now).is_some() {
        emit(draft, id, Event::DelayOverridden);
    }
    archive::purge_now(draft, id, &plan)
}

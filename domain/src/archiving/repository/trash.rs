//! The delay between the deletion of an object and its removal from the disk, and rollbacks within it.
//!
//! The home gives each deletion a time, and these times rise. The delay starts when the ledger learns of a deletion, and the ledger
//! later returns that time as the horizon. From feature level 7 on, the home also requires the delay by its own clock. So a wrong
//! clock on one side removes no data.

use serde::{Deserialize, Serialize};

use crate::{
    archive::{self, Archive},
    archive_move::{self, End},
    cursor::Cursor,
    decision::{Outcome, Reply},
    destination,
    draft::Draft,
    mirror,
    nouns::{ArchiveId, DestinationId},
    rejection::Rejection,
    state::State,
    time::Timestamp,
    wording,
};

use super::{
    DestinationSettings, Event, credentials, deletion, emit, existing, is_pending, lock, next_cursor, restorable_points,
    set_aside,
};

/// Deletions within this fraction of the delay expire together.
const BATCHES_PER_DELAY: u64 = 30;
/// Only a delay that keeps changing reaches it.
const BATCHES_MAX: usize = 64;
/// A deferred expiry is tried again after the length of one batch, but not before this time.
const RETRY_MS_MIN: u64 = 10_000;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Trash {
    /// What was deleted up to this time is removed from the disk.
    pub horizon: Timestamp,
    /// The later deletions. Both times rise from one batch to the next.
    pub batches: Vec<Batch>,
    /// Whether a mass deletion waits for the decision of an operator. Nothing expires meanwhile.
    pub is_held: bool,
    /// An operator has accepted the deletions up to this time.
    pub accepted_until: Timestamp,
    /// While the device is deactivated: the earliest time at which the whole archive may be deleted.
    pub protected_until: Option<Timestamp>,
    /// A mirror lacks what has left the trash of its source before it was copied, and so does a home that was rebuilt from it.
    /// Earlier states can therefore be incomplete.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub complete_from: Option<Timestamp>,
    /// The horizon before the last expiry, until the home has checked that by its own clock. From feature level 7 on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub confirmed_horizon: Option<Timestamp>,
}

/// Deletions that expire together.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Batch {
    /// By the clock of the home.
    pub last_deletion: Timestamp,
    pub expires_at: Timestamp,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Rollback {
    pub to: Timestamp,
    /// The position of its event.
    pub requested: Cursor,
}

impl Batch {
    /// For deletions that the ledger learns of now.
    pub(super) fn new(state: &State, archive: &Archive, last_deletion: Timestamp, now: Timestamp) -> Self {
        let delay_ms = DestinationSettings::of(state, archive.destination).trash_ms();
        let expiry = now.plus_ms(delay_ms).0;
        let rounded = expiry.checked_next_multiple_of(delay_ms / BATCHES_PER_DELAY).unwrap_or(expiry);
        Self { last_deletion, expires_at: Timestamp(rounded) }
    }

    /// For deletions whose expiry the home has deferred.
    pub(super) fn retried(state: &State, archive: &Archive, last_deletion: Timestamp, now: Timestamp) -> Self {
        let delay_ms = DestinationSettings::of(state, archive.destination).trash_ms();
        Self { last_deletion, expires_at: now.plus_ms((delay_ms / BATCHES_PER_DELAY).max(RETRY_MS_MIN)) }
    }

    fn and(self, other: Self) -> Self {
        Self { last_deletion: self.last_deletion.max(other.last_deletion), expires_at: self.expires_at.max(other.expires_at) }
    }
}

impl Trash {
    pub(super) const EMPTY: Self = Self {
        horizon: Timestamp(0),
        batches: Vec::new(),
        is_held: false,
        accepted_until: Timestamp(0),
        protected_until: None,
        complete_from: None,
        confirmed_horizon: None,
    };

    /// The time of the latest deletion that the home has reported.
    pub fn last_deletion(&self) -> Timestamp {
        self.batches.last().map_or(self.horizon, |batch| batch.last_deletion)
    }

    /// The earliest time whose state it can bring back.
    pub fn earliest_time(&self) -> Timestamp {
        self.horizon.max(self.complete_from.unwrap_or_default())
    }

    /// The horizon that is due, if it is a new one.
    pub(super) fn due_horizon(&self, now: Timestamp) -> Option<Timestamp> {
        self.batches.iter().take_while(|batch| batch.expires_at <= now).last().map(|batch| batch.last_deletion)
    }

    pub(super) fn add(&mut self, batch: Batch) {
        let is_full = self.batches.len() >= BATCHES_MAX;
        match self.batches.last_mut() {
            Some(last) if is_full || batch.expires_at <= last.expires_at => *last = last.and(batch),
            _ => self.batches.push(batch),
        }
    }

    pub(super) fn expire(&mut self, horizon: Timestamp) {
        self.horizon = self.horizon.max(horizon);
        self.batches.retain(|batch| batch.last_deletion > self.horizon);
    }

    /// Takes an expiry back. `batch` has the deletions between the two horizons.
    pub(super) fn defer(&mut self, horizon: Timestamp, batch: Batch) {
        self.horizon = horizon;
        for later in std::mem::replace(&mut self.batches, vec![batch]) {
            self.add(later);
        }
    }

    pub(super) fn accept(&mut self) {
        (self.is_held, self.accepted_until) = (false, self.last_deletion());
    }

    pub(super) fn restart(&mut self, batch: Batch) {
        self.batches = vec![self.batches.iter().copied().fold(batch, Batch::and)];
        self.expire(self.horizon);
    }

    /// Until when an archive is kept at least if its device is deactivated now.
    pub(crate) fn protection_end(&self, state: &State, archive: &Archive, now: Timestamp) -> Timestamp {
        let end = now.plus_ms(DestinationSettings::of(state, archive.destination).trash_ms());
        self.batches.last().map_or(end, |batch| batch.expires_at.max(end))
    }
}

/// Checks that the trash or a restore point still has all that the repository held at `time`.
pub(super) fn check_time(state: &State, id: ArchiveId, time: Timestamp, now: Timestamp) -> Result<(), Rejection> {
    let (archive, repository) = existing(state, id)?;
    if restorable_points(state, archive).iter().any(|kept| kept.point.at == time) {
        return Ok(());
    }
    // The clock of the home can be ahead.
    let reported = repository.usage.last_snapshot.max(repository.usage.last_deletion);
    let (earliest, latest) = (repository.earliest_time(), reported.map_or(now, |reported| reported.max(now)));
    if (earliest..=latest).contains(&time) {
        Ok(())
    } else {
        Err(Rejection::OutsideTrash { archive: id, time, earliest, latest })
    }
}

pub(super) fn roll_back(draft: &mut Draft<'_>, id: ArchiveId, to: Timestamp) -> Result<(), Rejection> {
    let now = draft.now();
    let state = draft.state();
    let (archive, repository) = existing(state, id)?;
    if !archive.status.is_stored() {
        return Err(Rejection::ArchiveUnavailable { archive: id });
    }
    // It would cover only the backups that the home has taken so far.
    if mirror::failback::running_from(state, archive).is_some() {
        return Err(Rejection::FailbackRunning { archive: id });
    }
    match repository.rollback {
        Some(running) if running.to == to => return Ok(()),
        Some(_) => return Err(Rejection::RollbackRunning { archive: id }),
        None => check_time(state, id, to, now)?,
    }
    // The home can be ending the restore point, and reports that with its receipt.
    if to < repository.earliest_time() && is_pending(state, archive, repository) {
        return Err(Rejection::ChangePending { archive: id });
    }
    let moving = archive.moving;
    credentials::end_backups(draft, id);
    set_aside::discard_all(draft, id);
    credentials::await_credential(draft, id);
    let rollback = Rollback { to, requested: next_cursor(draft.state()) };
    emit(draft, id, Event::RollbackRequested { rollback });
    // Without a journal, the move would copy most objects again, under their new names.
    moving.into_iter().for_each(|moving| archive_move::end(draft, moving, End::Obsolete));
    Ok(())
}

/// It leaves the restore points.
pub(super) fn empty(draft: &mut Draft<'_>, id: ArchiveId) -> Result<(), Rejection> {
    let now = draft.now();
    let state = draft.state();
    let (archive, repository) = existing(state, id)?;
    let destination = archive.destination;
    lock::check_unlocked(state, destination, now)?;
    if repository.rollback.is_some() {
        return Err(Rejection::RollbackRunning { archive: id });
    }
    if !repository.trash.batches.is_empty() {
        let detail = format!("the trash of {} was emptied", deletion::device_name(state, archive));
        emit(draft, id, Event::TrashEmptied);
        deletion::raise_alert(draft, destination, &detail);
    }
    Ok(())
}

/// A shorter delay lets the next deletions go early, so it counts as an early deletion.
pub(crate) fn set_restic_settings(draft: &mut Draft<'_>, id: DestinationId, settings: &DestinationSettings) -> Outcome {
    let now = draft.now();
    let state = draft.state();
    settings.check()?;
    let former = &destination::existing(state, id)?.restic;
    if former == settings {
        return Ok(Reply::unchanged(id));
    }
    let is_shorter = settings.trash_seconds < former.trash_seconds;
    if is_shorter {
        lock::check_unlocked(state, id, now)?;
    }
    let is_early = is_shorter && archive::repositories(state).any(|archive| archive.destination == id);
    let [before, after] = [former, settings].map(|settings| wording::duration(settings.trash_seconds.into()).to_string());
    draft.emit(destination::Event::ResticSettingsSet { destination: id, settings: settings.clone() }.into());
    if is_early {
        deletion::raise_alert(draft, id, &format!("the delay of its trash was shortened from {before} to {after}"));
    }
    Ok(Reply::changed(id))
}

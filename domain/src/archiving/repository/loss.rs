//! Damage that no copy can repair, and how a repository heals afterwards. From feature level 7 on.
//!
//! restic stores no data that its index already has. While the index names a lost pack, new backups succeed and cannot be restored.
//! So a loss ends in three steps, and the device does not count as backed up before the last one:
//!
//! ```text
//! an operator accepts it ──> the home drops the objects ──> restic repairs the index ──> a backup stores the data again
//! ```

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::{
    alert,
    archive::{Archive, Damage, Status},
    cursor::Cursor,
    draft::Draft,
    level::Level,
    mirror,
    nouns::ArchiveId,
    rejection::Rejection,
    time::Timestamp,
};

use super::{Event, Usage, emit, existing, find, next_cursor, refresh_terms};

/// The decision of an operator to give up the damaged objects.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Acceptance {
    /// The number that the operator has seen. The home drops nothing if it has found more.
    pub objects: u64,
    /// Whether the other copy must first confirm that it lacks the objects.
    pub needs_other_copy: bool,
    /// The position of its event.
    pub requested: Cursor,
}

/// What remains of the accepted losses of a repository. Of two records, the greater one is newer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Loss {
    /// Up to this time of the home, snapshots and indexes can refer to lost objects.
    pub until: Timestamp,
    pub needs_index_repair: bool,
}

/// What a repository waits for after an acceptance.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Healing {
    Removal,
    IndexRepair,
    Backup,
}

impl Loss {
    /// A rollback brings the indexes of its time back.
    pub(super) fn roll_back(&mut self, to: Timestamp) {
        self.needs_index_repair |= to < self.until;
    }
}

impl Archive {
    /// `None` also if no device can back up to it.
    #[doc(hidden)]
    pub fn healing(&self) -> Option<Healing> {
        let repository = self.repository.as_deref().filter(|_| self.status.is_stored())?;
        if repository.acceptance.is_some() {
            return Some(Healing::Removal);
        }
        let loss = repository.loss.filter(|_| self.status == Status::Active && !self.is_mirror())?;
        if loss.needs_index_repair {
            return Some(Healing::IndexRepair);
        }
        // An adopted repository has no usage until its home reports it.
        let is_measured = repository.usage != Usage::EMPTY;
        (is_measured && repository.usage.last_snapshot <= Some(loss.until)).then_some(Healing::Backup)
    }

    /// Whether its snapshots can lack data. Damage does not count while the mirror is repairing it.
    #[doc(hidden)]
    pub fn is_unsound(&self) -> bool {
        (self.damage.is_some() && self.repair_until.is_none()) || self.healing().is_some()
    }
}

/// A mirror follows the removal, so the other copy must have had its chance to repair the objects.
pub(super) fn accept(draft: &mut Draft<'_>, id: ArchiveId, without_other_copy: bool) -> Result<(), Rejection> {
    let state = draft.state();
    let (archive, repository) = existing(state, id)?;
    let objects = match archive.damage {
        None => return Ok(()),
        Some(Damage::Objects { count, .. }) if archive.status.is_stored() => count,
        Some(_) => return Err(Rejection::ArchiveUnavailable { archive: id }),
    };
    let is_repair_possible = archive.repair_until.is_some() || mirror::unreadable_partner(state, archive).is_some();
    if is_repair_possible && !without_other_copy {
        return Err(Rejection::RepairPossible { archive: id });
    }
    let needs_other_copy = !without_other_copy && mirror::partner(state, archive).is_some();
    let acceptance = Acceptance { objects, needs_other_copy, requested: next_cursor(state) };
    let is_repetition = |pending: Acceptance| pending.objects == objects && pending.needs_other_copy == needs_other_copy;
    if !repository.acceptance.is_some_and(is_repetition) {
        emit(draft, id, Event::LossAccepted { acceptance });
    }
    Ok(())
}

/// Ignores a record that is not newer than that of the ledger.
pub(super) fn record(draft: &mut Draft<'_>, id: ArchiveId, loss: Loss) {
    let state = draft.state();
    if state.level() >= Level::SEVENTH && find(state, id).is_some_and(|(_, repository)| repository.loss < Some(loss)) {
        emit(draft, id, Event::LossRecorded { loss });
        alert::archive_changed(draft, id);
    }
}

pub(super) fn record_index_repair(draft: &mut Draft<'_>, id: ArchiveId, at: Timestamp) {
    record(draft, id, Loss { until: at, needs_index_repair: false });
    refresh_terms(draft, id);
}

impl fmt::Display for Healing {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Removal => "the loss is accepted, and the server has yet to drop the objects",
            Self::IndexRepair => "objects are lost, and the device must run `restic repair index --read-all-packs`",
            Self::Backup => "objects are lost, and the device must back up again",
        })
    }
}

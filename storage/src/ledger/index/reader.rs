//! Lookups in the index.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow;
use std::sync::Arc;

use bursar_domain::label::FormerLabels;
use bursar_domain::{DeviceId, Event, ObjectRef, Revision};

use super::track::{self, Track, Visitor};
use crate::StorageError;
use crate::ledger::{Ledger, Shared, StoredRecord};

/// A handle for reading the index. All calls except [`former_labels`](Self::former_labels) block.
#[derive(Clone)]
pub struct JournalIndex(Arc<Shared>);

/// Events that the index finds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Selection {
    /// All that are not routine.
    Notable,
    /// Those of an object.
    Of { object: ObjectRef, with_routine: bool },
}

/// The newest records of a selection.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Selected {
    /// Newest first.
    pub records: Vec<StoredRecord>,
    /// Whether no older record of the selection is retained.
    pub is_complete: bool,
}

impl Ledger {
    pub fn index(&self) -> JournalIndex {
        JournalIndex(Arc::clone(&self.shared))
    }
}

impl JournalIndex {
    /// The labels that the events up to a revision have replaced. They count as forgotten until the index has reached it.
    pub fn former_labels(&self, upto: Revision) -> FormerLabels {
        if self.0.index.position() >= upto {
            return super::lock(&self.0.index.labels).clone();
        }
        let mut unknown = FormerLabels::default();
        unknown.forget_upto(upto);
        unknown
    }

    /// The newest records of a selection up to a revision: at most `count`, and about `bytes_max` bytes. `None` if the index
    /// has not reached that revision.
    ///
    /// # Errors
    /// If the index or a record is damaged, or the engine fails.
    pub fn select(
        &self,
        selection: Selection,
        upto: Revision,
        count: usize,
        bytes_max: usize,
    ) -> Result<Option<Selected>, StorageError> {
        let (track, with_routine) = match selection {
            Selection::Notable => (Track::Notable, true),
            Selection::Of { object, with_routine } => (Track::Object(object), with_routine),
        };
        let (floor, mut revisions) = (self.0.generations.floor(), Vec::new());
        let is_indexed = self.scan(track, upto, &mut |revision, payload| {
            if revision <= floor || revisions.len() > count {
                return Ok(ControlFlow::Break(()));
            }
            revisions.extend((with_routine || payload == [0]).then_some(revision));
            Ok(ControlFlow::Continue(()))
        })?;
        let (mut records, mut bytes) = (Vec::new(), 0);
        for revision in &revisions {
            if records.len() >= count || bytes >= bytes_max {
                return Ok(Some(Selected { records, is_complete: false }));
            }
            // Empty if the floor was raised meanwhile.
            for record in self.0.records(Revision(revision.0 - 1), *revision, 0)? {
                bytes += record.bytes.len();
                records.push(record);
            }
        }
        Ok(is_indexed.then_some(Selected { records, is_complete: true }))
    }

    /// The edits among these revisions, with the values that they have replaced. Those that are not indexed yet are missing.
    ///
    /// # Errors
    /// If the index is damaged, or the engine fails.
    pub fn former_values(&self, revisions: &[Revision]) -> Result<BTreeMap<Revision, Event>, StorageError> {
        let (mut wanted, mut formers) = (BTreeSet::from_iter(revisions.iter().copied()), BTreeMap::new());
        while let Some(newest) = wanted.pop_last() {
            let mut next = Some(newest);
            // One scan serves all revisions that are close to each other.
            self.scan(Track::FormerValues, newest, &mut |edit, payload| {
                while next.is_some_and(|next| next > edit) {
                    next = wanted.pop_last();
                }
                if next == Some(edit) {
                    formers.insert(edit, track::decode(payload)?);
                    next = wanted.pop_last();
                }
                if next.is_some_and(|next| edit.0 - next.0 < super::SEGMENT_RECORDS) {
                    return Ok(ControlFlow::Continue(()));
                }
                wanted.extend(next);
                Ok(ControlFlow::Break(()))
            })?;
        }
        Ok(formers)
    }

    /// The days from `first_day` on with a backup of a device, as the events up to a revision report them. `None` if the index
    /// has not reached that revision.
    ///
    /// # Errors
    /// If the index is damaged, or the engine fails.
    pub fn backup_days(&self, device: DeviceId, first_day: u64, upto: Revision) -> Result<Option<BTreeSet<u64>>, StorageError> {
        /// A rollback or an adoption reports an old day again, so one old day does not end the search.
        const OLDER_DAYS_MAX: usize = 16;
        let (mut days, mut older) = (BTreeSet::new(), 0);
        let is_indexed = self.scan(Track::BackupDays(device), upto, &mut |_, payload| {
            match track::decode(payload)? {
                day if day >= first_day => _ = days.insert(day),
                _ => older += 1,
            }
            Ok(if older < OLDER_DAYS_MAX { ControlFlow::Continue(()) } else { ControlFlow::Break(()) })
        })?;
        Ok(is_indexed.then_some(days))
    }

    fn scan(&self, track: Track, upto: Revision, visit: &mut Visitor<'_>) -> Result<bool, StorageError> {
        self.0.index.scan(&*self.0.engine, track, upto, visit)
    }
}

//! The index of the journal: the events of each object, and what events have replaced.
//!
//! Entries collect in memory. After [`SEGMENT_RECORDS`] records, and before each checkpoint, they are written as a segment with
//! one value for each [track](Track). A start adds the entries of the records that it replays anyway. The index follows from the
//! journal, so it needs no sync of its own. If it is behind, because the records came from an older version or with a snapshot,
//! an [`Indexer`] replays the journal.

mod indexer;
mod reader;
pub(super) mod track;

use std::collections::BTreeMap;
use std::mem;
use std::ops::ControlFlow;
use std::sync::{Mutex, MutexGuard, PoisonError};

use bursar_domain::Revision;
use bursar_domain::index::Entry;
use bursar_domain::label::FormerLabels;

pub use indexer::Indexer;
pub use reader::{JournalIndex, Selected, Selection};

use crate::StorageError;
use crate::engine::{Batch, Engine};
use track::{Items, Track};

const SEGMENT_RECORDS: u64 = 4_096;
/// A segment also ends at this size.
const SEGMENT_BYTES: usize = 1 << 20;

pub(super) struct Index {
    open: Mutex<Segment>,
    /// It has its own lock, which is never held during a write.
    labels: Mutex<FormerLabels>,
}

/// The entries after `after` up to `upto`.
#[derive(Default)]
struct Segment {
    after: Revision,
    upto: Revision,
    tracks: BTreeMap<Track, Items>,
    bytes: usize,
}

impl Segment {
    fn starting_after(after: Revision) -> Self {
        Self { after, upto: after, ..Self::default() }
    }

    fn push(&mut self, track: Track, revision: Revision, payload: &[u8]) {
        self.bytes += self.tracks.entry(track).or_default().push(revision, payload);
    }

    fn write(&mut self, engine: &dyn Engine) -> Result<(), StorageError> {
        let mut batch = Batch::new();
        let Self { after, upto, tracks, .. } = mem::replace(self, Self::starting_after(self.upto));
        for (track, items) in tracks {
            track::put(&mut batch, track.key(after.next()), &items);
        }
        track::put_position(&mut batch, upto);
        engine.write(&batch)
    }
}

impl Index {
    pub(super) fn open(engine: &dyn Engine, floor: Revision) -> Result<Self, StorageError> {
        let position = track::read_position(engine)?;
        let (mut labels, mut count) = (FormerLabels::default(), 0);
        Track::Labels.scan(engine, position, &mut |revision, payload| {
            if revision <= floor || count > FormerLabels::MAX {
                return Ok(ControlFlow::Break(()));
            }
            let (object, label) = track::decode(payload)?;
            labels.insert(object, revision, label);
            count += 1;
            Ok(ControlFlow::Continue(()))
        })?;
        Ok(Self { open: Mutex::new(Segment::starting_after(position)), labels: Mutex::new(labels) })
    }

    /// The index has the entries up to this revision.
    pub(super) fn position(&self) -> Revision {
        lock(&self.open).upto
    }

    /// Adds the entries that continue the index, in memory.
    pub(super) fn push(&self, entries: &[Entry]) {
        let mut open = lock(&self.open);
        for Entry { revision, objects, is_routine, former_label, former_values, backup_day } in entries {
            if *revision != open.upto.next() {
                continue;
            }
            open.upto = *revision;
            for object in objects {
                open.push(Track::Object(*object), *revision, &[u8::from(*is_routine)]);
            }
            if !is_routine {
                open.push(Track::Notable, *revision, &[]);
            }
            if let Some(event) = former_values {
                open.push(Track::FormerValues, *revision, &track::encode(event));
            }
            if let Some((device, day)) = backup_day {
                open.push(Track::BackupDays(*device), *revision, &track::encode(day));
            }
            if let Some(former @ (object, label)) = former_label {
                open.push(Track::Labels, *revision, &track::encode(former));
                lock(&self.labels).insert(*object, *revision, label.clone());
            }
        }
    }

    /// Like [`push`](Self::push), and writes the segment if it is full.
    pub(super) fn add(&self, engine: &dyn Engine, entries: &[Entry]) -> Result<(), StorageError> {
        self.push(entries);
        let mut open = lock(&self.open);
        if open.upto.0 - open.after.0 >= SEGMENT_RECORDS || open.bytes >= SEGMENT_BYTES { open.write(engine) } else { Ok(()) }
    }

    /// Writes the entries that are only in memory.
    pub(super) fn flush(&self, engine: &dyn Engine) -> Result<(), StorageError> {
        let mut open = lock(&self.open);
        if open.upto > open.after { open.write(engine) } else { Ok(()) }
    }

    /// Deletes the entries up to the floor of the journal. An index that ends below the floor continues there.
    pub(super) fn forget_upto(&self, engine: &dyn Engine, floor: Revision) -> Result<(), StorageError> {
        {
            let mut open = lock(&self.open);
            open.upto = open.upto.max(floor);
            open.write(engine)?;
        }
        lock(&self.labels).forget_upto(floor);
        track::delete_upto(engine, floor)
    }

    /// Passes the items of a track up to a revision to `visit`, newest first. Returns `false` if the index ends before it.
    fn scan(
        &self,
        engine: &dyn Engine,
        track: Track,
        upto: Revision,
        visit: &mut track::Visitor<'_>,
    ) -> Result<bool, StorageError> {
        let (written, newest) = {
            let open = lock(&self.open);
            if upto > open.upto {
                return Ok(false);
            }
            (open.after, open.tracks.get(&track).cloned().unwrap_or_default())
        };
        if newest.visit_upto(upto, visit)?.is_continue() {
            track.scan(engine, upto.min(written), visit)?;
        }
        Ok(true)
    }
}

// Holders of these locks change only whole entries.
fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

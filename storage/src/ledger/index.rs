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
use std::sync::atomic::{AtomicU64, Ordering};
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
const SEGMENT_BYTES: usize = 512 << 10;
/// What a track adds to a batch besides its items.
const TRACK_BYTES: usize = 64;

pub(super) struct Index {
    open: Mutex<Segment>,
    /// The end of the open segment. Like the labels, it can be read while a segment is written.
    position: AtomicU64,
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
        let items = self.tracks.entry(track).or_insert_with(|| {
            self.bytes += TRACK_BYTES;
            Items::default()
        });
        self.bytes += items.push(revision, payload);
    }

    fn write(&mut self, engine: &dyn Engine) -> Result<(), StorageError> {
        let mut batch = Batch::new();
        let Self { after, upto, tracks, .. } = mem::replace(self, Self::starting_after(self.upto));
        if after == Revision::ZERO {
            // An index that could not be read is replaced.
            track::delete_all(&mut batch);
        }
        for (track, items) in tracks {
            track::put(&mut batch, track.key(after.next()), &items);
        }
        track::put_position(&mut batch, upto);
        engine.write(&batch)
    }
}

impl Index {
    /// An index that cannot be decoded, for example because a newer version has written it, counts as empty and is built again.
    pub(super) fn open(engine: &dyn Engine, floor: Revision) -> Result<Self, StorageError> {
        let (position, labels) = match Self::read(engine, floor) {
            Err(error) if track::is_unreadable(&error) => {
                tracing::warn!(%error, "cannot read the index of the journal, rebuilding it");
                Default::default()
            }
            read => read?,
        };
        Ok(Self { open: Mutex::new(Segment::starting_after(position)), position: position.0.into(), labels: Mutex::new(labels) })
    }

    fn read(engine: &dyn Engine, floor: Revision) -> Result<(Revision, FormerLabels), StorageError> {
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
        Ok((position, labels))
    }

    /// The index has the entries up to this revision.
    pub(super) fn position(&self) -> Revision {
        Revision(self.position.load(Ordering::Acquire))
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
        self.position.store(open.upto.0, Ordering::Release);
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
            self.position.store(open.upto.0, Ordering::Release);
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

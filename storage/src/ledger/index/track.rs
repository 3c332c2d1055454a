//! The layout of the index. It is in the space of the ledger state, where older versions ignore it.
//!
//! | key | value |
//! |---|---|
//! | `indexed` | the revision up to which segments are written |
//! | `index/`, the track, the first revision of the segment | the items of the track in that segment |

use std::ops::ControlFlow;

use bursar_domain::{DeviceId, ObjectRef, Revision};
use bytes::Bytes;
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::engine::{Batch, Direction, Engine, KeyRange, Space};
use crate::envelope::{self, Kind};
use crate::{Location, StorageError};

/// A version that changes the layout, or what is indexed, must discard an index with a lower number.
const VERSION: u8 = 1;
const SPACE: Space = Space::LedgerState;
const POSITION: &[u8] = b"indexed";
const PREFIX: &[u8] = b"index/";
const AFTER_PREFIX: &[u8] = b"index0";
const INDEX: &str = "the index of the journal";
const AT: Location = Location::Key("index");
/// The size of the changes that [`delete_upto`] writes at once.
const DELETION_BYTES: usize = 1 << 20;

/// A list of revisions, each with a payload.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Track {
    /// The events of an object. The payload is 1 for a routine event, else 0.
    Object(ObjectRef),
    /// The events that are not routine.
    Notable,
    /// The edits, with the values that they have replaced.
    FormerValues,
    /// The events that have replaced a label, with their object and that label.
    Labels,
    /// The first backup on each day, with that day.
    BackupDays(DeviceId),
}

/// Called with the revision and the payload of each item.
pub(super) type Visitor<'v> = dyn FnMut(Revision, &[u8]) -> Result<ControlFlow<()>, StorageError> + 'v;

impl Track {
    pub(super) fn key(self, first: Revision) -> Vec<u8> {
        let (name, number) = match self {
            Self::Object(object) => (object.kind(), object.number()),
            Self::Notable => (".notable", 0),
            Self::FormerValues => (".former", 0),
            Self::Labels => (".labels", 0),
            Self::BackupDays(device) => (".backups", device.0),
        };
        [PREFIX, name.as_bytes(), b"/", &number.to_be_bytes(), &first.0.to_be_bytes()].concat()
    }

    /// Passes the written items up to a revision to `visit`, newest first.
    pub(super) fn scan(self, engine: &dyn Engine, upto: Revision, visit: &mut Visitor<'_>) -> Result<(), StorageError> {
        let (from, to) = (self.key(Revision::ZERO), self.key(upto.next()));
        engine.scan(SPACE, KeyRange::between(&from, &to), Direction::Backward, &mut |_, frame| {
            Items::open(frame)?.visit_upto(upto, visit)
        })
    }
}

/// The items of a track in one segment, oldest first. Each is its payload, the length of that in 4 bytes, and its revision in 8
/// bytes, so they can be read from the end.
#[derive(Clone, Debug, Default)]
pub(in crate::ledger) struct Items(Vec<u8>);

impl Items {
    pub(in crate::ledger) fn seal(&self) -> Bytes {
        envelope::seal(Kind::Index, VERSION, &self.0)
    }

    pub(in crate::ledger) fn open(frame: &[u8]) -> Result<Self, StorageError> {
        let (_, bytes) = envelope::open(Kind::Index, VERSION, frame).map_err(|error| error.at(INDEX, AT))?;
        Ok(Self(bytes.to_vec()))
    }

    /// Returns the number of bytes that were added.
    pub(in crate::ledger) fn push(&mut self, revision: Revision, payload: &[u8]) -> usize {
        let before = self.0.len();
        self.0.extend_from_slice(payload);
        self.0.extend_from_slice(&u32::try_from(payload.len()).expect("an event is smaller than 4 GiB").to_be_bytes());
        self.0.extend_from_slice(&revision.0.to_be_bytes());
        self.0.len() - before
    }

    pub(super) fn visit_upto(&self, upto: Revision, visit: &mut Visitor<'_>) -> Result<ControlFlow<()>, StorageError> {
        let mut rest = self.0.as_slice();
        while !rest.is_empty() {
            let (older, revision, payload) = split_last(rest)?;
            if revision <= upto && visit(revision, payload)?.is_break() {
                return Ok(ControlFlow::Break(()));
            }
            rest = older;
        }
        Ok(ControlFlow::Continue(()))
    }

    fn after(&self, floor: Revision) -> Result<Self, StorageError> {
        let mut expired = self.0.as_slice();
        while !expired.is_empty()
            && let (older, revision, _) = split_last(expired)?
            && revision > floor
        {
            expired = older;
        }
        Ok(Self(self.0[expired.len()..].to_vec()))
    }
}

/// The items before the last one, and its revision and payload.
fn split_last(items: &[u8]) -> Result<(&[u8], Revision, &[u8]), StorageError> {
    let split = || {
        let (rest, revision) = items.split_last_chunk()?;
        let (rest, length) = rest.split_last_chunk()?;
        let (older, payload) = rest.split_at(rest.len().checked_sub(u32::from_be_bytes(*length) as usize)?);
        Some((older, Revision(u64::from_be_bytes(*revision)), payload))
    };
    split().ok_or_else(|| StorageError::damaged(INDEX, AT, "an item is truncated"))
}

pub(in crate::ledger) fn encode(value: &impl Serialize) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(256);
    bursar_msgpack::encode_into(&mut bytes, value).expect("encoding into memory cannot fail");
    bytes
}

pub(super) fn decode<T: DeserializeOwned>(payload: &[u8]) -> Result<T, StorageError> {
    bursar_msgpack::decode(payload).map_err(|error| StorageError::damaged(INDEX, AT, error.to_string()))
}

pub(super) fn put(batch: &mut Batch, key: Vec<u8>, items: &Items) {
    batch.put(SPACE, key, items.seal());
}

pub(super) fn put_position(batch: &mut Batch, revision: Revision) {
    batch.put(SPACE, POSITION, envelope::pack(Kind::Index, VERSION, &revision));
}

pub(super) fn read_position(engine: &dyn Engine) -> Result<Revision, StorageError> {
    let Some(frame) = engine.get(SPACE, POSITION)? else { return Ok(Revision::ZERO) };
    envelope::unpack(Kind::Index, VERSION, &frame).map_err(|error| error.at(INDEX, AT))
}

/// Checks the frames of all written items.
pub(in crate::ledger) fn verify(engine: &dyn Engine) -> Result<(), StorageError> {
    engine.scan(SPACE, KeyRange::between(PREFIX, AFTER_PREFIX), Direction::Forward, &mut |_, frame| {
        Items::open(frame)?.visit_upto(Revision(u64::MAX), &mut |_, _| Ok(ControlFlow::Continue(())))
    })
}

/// Whether a value of the index is invalid. Damage that the engine finds concerns the whole store.
pub(super) fn is_unreadable(error: &StorageError) -> bool {
    matches!(error, StorageError::Damaged { what, .. } | StorageError::NewerFormat { what, .. } if what.starts_with(INDEX))
}

pub(super) fn delete_all(batch: &mut Batch) {
    batch.delete_range(SPACE, PREFIX, AFTER_PREFIX);
}

/// Deletes the written items of all tracks up to a revision.
pub(super) fn delete_upto(engine: &dyn Engine, floor: Revision) -> Result<(), StorageError> {
    let mut next = Some(PREFIX.to_vec());
    while let Some(from) = next.take() {
        let (mut batch, mut bytes) = (Batch::new(), 0);
        engine.scan(SPACE, KeyRange::between(&from, AFTER_PREFIX), Direction::Forward, &mut |key, frame| {
            if bytes >= DELETION_BYTES {
                next = Some(key.to_vec());
                return Ok(ControlFlow::Break(()));
            }
            if key.last_chunk().is_some_and(|first| u64::from_be_bytes(*first) <= floor.0) {
                let kept = Items::open(frame)?.after(floor)?;
                bytes += key.len() + kept.0.len();
                if kept.0.is_empty() { batch.delete(SPACE, key.to_vec()) } else { put(&mut batch, key.to_vec(), &kept) }
            }
            Ok(ControlFlow::Continue(()))
        })?;
        if !batch.is_empty() {
            engine.write(&batch)?;
        }
    }
    Ok(())
}

//! Access to private parts of the ledger for the corpus test.

use std::ops::ControlFlow;

use bursar_domain::{ObjectRef, Revision, SiteId, label::Label};
use bytes::Bytes;

use super::chunk::{self, Chunk};
use super::index::track::{self, Items};
use super::layout::{self, Pointer};
use crate::engine::{Batch, Direction, Engine, MemoryEngine, Operation};

/// The encoding of a journal record.
pub(crate) fn record(revision: Revision, bytes: &[u8]) -> Bytes {
    let mut batch = Batch::new();
    layout::put_record(&mut batch, revision, bytes);
    let [Operation::Put { value, .. }] = batch.operations() else { panic!("expected a single value") };
    value.clone()
}

/// Decodes a record and encodes it again.
pub(crate) fn reencode_record(frame: &Bytes) -> Bytes {
    let (engine, revision) = (MemoryEngine::new(), Revision(7));
    let mut batch = Batch::new();
    layout::put_record(&mut batch, revision, b"");
    let [Operation::Put { space, key, .. }] = batch.operations() else { panic!("expected a single value") };
    let mut read = Batch::new();
    read.put(*space, key.clone(), frame.clone());
    engine.write(&read).expect("writing to memory succeeds");
    let mut reencoded = None;
    layout::scan_records(&engine, revision..=revision, Direction::Forward, |revision, bytes| {
        reencoded = Some(record(revision, bytes));
        Ok(ControlFlow::Continue(()))
    })
    .expect("valid record");
    reencoded.expect("the record exists")
}

/// The encoding of a chunk with these items.
pub(crate) fn chunk(items: &[&[u8]]) -> Bytes {
    let mut frames = Vec::new();
    let outcome = chunk::split(items.iter().map(|item| item.to_vec()), |_, frame| {
        frames.push(frame);
        Ok(())
    });
    outcome.expect("writing to memory succeeds");
    frames.remove(0)
}

/// Decodes a chunk and encodes it again.
pub(crate) fn reencode_chunk(frame: &Bytes) -> Bytes {
    let opened = Chunk::open(0, frame.clone()).expect("valid chunk");
    chunk(&opened.items().collect::<Vec<_>>())
}

/// The encoding of a pointer to a generation.
pub(crate) fn pointer(generation: u64) -> Bytes {
    Pointer { generation }.encode()
}

/// Decodes a pointer and encodes it again.
pub(crate) fn reencode_pointer(frame: &Bytes) -> Bytes {
    Pointer::decode(frame).expect("valid pointer").encode()
}

/// The encoding of a part of the index, with one former label.
pub(crate) fn index_items() -> Bytes {
    let mut items = Items::default();
    items.push(Revision(7), &track::encode(&(ObjectRef::from(SiteId(1)), Some(Label::Unique("a".into())))));
    items.seal()
}

/// Decodes a part of the index and encodes it again.
pub(crate) fn reencode_index_items(frame: &Bytes) -> Bytes {
    Items::open(frame).expect("valid items").seal()
}

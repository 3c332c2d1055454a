//! Reads objects for a move or a mirror. The target checks their hashes, so the source does not.

use std::{collections::VecDeque, io};

use bursar_domain::{archive::CopyId, archive_move::Route};
use bursar_net::Folder;
use bursar_protocol::{ArchiveRefusal, ObjectInfo, ObjectName};
use bytes::Bytes;

use crate::{
    ArchiveStore,
    layout::if_found,
    object::ObjectReader,
    pacer::{BLOCK_BYTES, Pacer},
};

pub(crate) enum Piece {
    /// The following data belongs to this object.
    Object(ObjectInfo),
    Data(Bytes),
}

impl Piece {
    pub(crate) fn into_data(self) -> Option<Bytes> {
        if let Self::Data(bytes) = self { Some(bytes) } else { None }
    }

    pub(crate) fn data_bytes(&self) -> usize {
        if let Self::Data(bytes) = self { bytes.len() } else { 0 }
    }

    /// How much of a chunk it takes.
    pub(crate) fn weight(&self) -> usize {
        match self {
            Self::Object(_) => BLOCK_BYTES,
            Self::Data(bytes) => bytes.len().max(BLOCK_BYTES),
        }
    }
}

pub(crate) struct Outgoing {
    store: ArchiveStore,
    copy: CopyId,
    pacer: Pacer,
    queue: Queue,
}

#[derive(Default)]
struct Queue {
    folder: Option<Box<dyn Folder>>,
    current: Option<ObjectReader>,
    /// With the offsets from which they are wanted.
    wanted: VecDeque<(ObjectInfo, u64)>,
}

impl Outgoing {
    pub(crate) fn new(store: ArchiveStore, route: &Route, wanted: Vec<(ObjectInfo, u64)>) -> Self {
        Self::paced(store, route.from.copy, wanted, Pacer::new(route.rate_bytes_per_second))
    }

    pub(crate) fn paced(store: ArchiveStore, copy: CopyId, wanted: Vec<(ObjectInfo, u64)>, pacer: Pacer) -> Self {
        Self { store, copy, pacer, queue: Queue { wanted: wanted.into(), ..Queue::default() } }
    }

    /// Sends one object of a leftover, at full speed.
    pub(crate) async fn of_leftover(store: ArchiveStore, copy: CopyId, object: ObjectInfo) -> Result<Self, ArchiveRefusal> {
        let queue = Queue { folder: store.open_leftover(copy).await?, current: None, wanted: [(object, 0)].into() };
        Ok(Self { store, copy, pacer: Pacer::new(None), queue })
    }

    /// The next chunk, which can hold many small objects.
    pub(crate) async fn next(&mut self) -> Result<Option<Vec<Piece>>, ArchiveRefusal> {
        self.next_up_to(self.pacer.chunk_bytes()).await
    }

    pub(crate) async fn next_up_to(&mut self, bytes_max: usize) -> Result<Option<Vec<Piece>>, ArchiveRefusal> {
        let mut queue = std::mem::take(&mut self.queue);
        if queue.current.is_none() && queue.wanted.is_empty() {
            return Ok(None);
        }
        let folder = match queue.folder.take() {
            Some(folder) => folder,
            None => self.store.folder_of(self.copy).await?,
        };
        let read = move |store: &ArchiveStore| {
            Ok(queue
                .read(&*folder, bytes_max.min(store.batching().bytes))
                .map(|pieces| (pieces, Queue { folder: Some(folder), ..queue })))
        };
        let pieces;
        (pieces, self.queue) = match self.store.run(read).await? {
            Ok(read) => read,
            Err((name, error)) => return Err(self.store.diagnose(self.copy, &name, error).await),
        };
        self.pacer.pace(pieces.iter().map(Piece::data_bytes).sum()).await;
        Ok(Some(pieces))
    }
}

impl Queue {
    fn read(&mut self, folder: &dyn Folder, mut room: usize) -> Result<Vec<Piece>, (ObjectName, io::Error)> {
        let mut pieces = Vec::new();
        while room > 0 {
            let piece = if let Some(mut reader) = self.current.take() {
                let bytes = reader.read(room).map_err(|error| (reader.info.name.clone(), error))?;
                self.current = (reader.remaining() > 0).then_some(reader);
                Piece::Data(bytes)
            } else {
                let Some((object, offset)) = self.wanted.pop_front() else { break };
                let opened = if_found(ObjectReader::open(folder, &object.name)).map_err(|error| (object.name.clone(), error))?;
                // An object that was deleted or replaced since the listing is left to the next pass.
                let Some(mut reader) = opened.filter(|reader| reader.info == object && offset <= object.size) else { continue };
                reader.select(offset, object.size - offset);
                self.current = (reader.remaining() > 0).then_some(reader);
                Piece::Object(object)
            };
            room = room.saturating_sub(piece.weight());
            pieces.push(piece);
        }
        Ok(pieces)
    }
}

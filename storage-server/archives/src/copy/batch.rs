//! Writes objects into an incoming copy or a mirror, and syncs them together. All functions block.

use std::{collections::BTreeMap, io};

use bursar_domain::archive::CopyId;
use bursar_net::Folder;
use bursar_protocol::{ObjectInfo, ObjectName};

use super::{BATCH_BYTES, Piece};
use crate::{
    layout::{self, DELETED, OBJECT, PART, file_name, incoming_name},
    object::{Checksum, ObjectWriter},
    store::{CopyLock, Reservation},
};

/// Up to this many files are synced one by one. For more, a sync of the whole file system is faster.
const SINGLE_SYNCS_MAX: usize = 8;

/// Why the data of the source is not accepted.
pub(crate) enum Rejected {
    /// It is not what was requested.
    Unexpected,
    Mismatch(ObjectName),
}

pub(crate) struct Batch {
    reservation: Reservation,
    wanted: BTreeMap<ObjectName, Checksum>,
    current: Option<Part>,
    parts: Parts,
}

/// Complete objects that are not durable yet.
pub(crate) struct Parts {
    /// Opened before the first write, so that its sync reports every failed one.
    folder: Box<dyn Folder>,
    /// With whether an earlier batch has written a part of it.
    complete: Vec<(ObjectInfo, bool)>,
}

struct Part {
    writer: ObjectWriter,
    is_resumed: bool,
}

impl Batch {
    pub(crate) fn new(folder: Box<dyn Folder>, reservation: Reservation, wanted: Vec<Checksum>) -> Self {
        let wanted = wanted.into_iter().map(|checksum| (checksum.info.name.clone(), checksum)).collect();
        Self { reservation, wanted, current: None, parts: Parts { folder, complete: Vec::new() } }
    }

    pub(crate) fn write(&mut self, copy: CopyId, pieces: Vec<Piece>) -> io::Result<Result<(), Rejected>> {
        for piece in pieces {
            let part = match (piece, self.current.take()) {
                (Piece::Object(object), None) => {
                    let Some(checksum) = self.wanted.remove(&object.name).filter(|wanted| wanted.info == object) else {
                        return Ok(Err(Rejected::Unexpected));
                    };
                    let is_resumed = checksum.bytes() > 0;
                    Part {
                        writer: ObjectWriter::open(&*self.parts.folder, &file_name(PART, &object.name), checksum)?,
                        is_resumed,
                    }
                }
                (Piece::Data(bytes), Some(mut part)) if bytes.len() as u64 <= part.writer.checksum.remaining() => {
                    part.writer.write(&bytes)?;
                    self.reservation.count_incoming(copy, bytes.len() as u64);
                    part
                }
                _ => return Ok(Err(Rejected::Unexpected)),
            };
            if part.writer.checksum.remaining() > 0 {
                self.current = Some(part);
            } else if part.writer.checksum.matches() {
                self.parts.complete.push((part.writer.checksum.info, part.is_resumed));
            } else {
                let name = part.writer.checksum.info.name;
                self.parts.folder.remove(&file_name(PART, &name))?;
                // A power failure can have damaged the beginning of a resumed object. The next pass copies all of it.
                if !part.is_resumed {
                    return Ok(Err(Rejected::Mismatch(name)));
                }
            }
        }
        bursar_net::point!("archive.copy.written");
        Ok(Ok(()))
    }

    /// Whether enough objects are complete for a sync.
    pub(crate) fn is_full(&self, objects_max: usize) -> bool {
        let bytes: u64 = self.parts.objects().map(|object| object.size).sum();
        self.parts.complete.len() >= objects_max || bytes >= BATCH_BYTES
    }

    /// Takes the complete objects with their room, so that their sync overlaps with further writes. `folder` is opened anew.
    pub(crate) fn split_off(&mut self, folder: Box<dyn Folder>) -> (Parts, Reservation) {
        self.current.iter_mut().for_each(|part| part.is_resumed = true);
        let reservation = self.reservation.split_off(self.parts.objects().map(|object| object.size).sum());
        (std::mem::replace(&mut self.parts, Parts { folder, complete: Vec::new() }), reservation)
    }

    /// Returns the objects that are durable now.
    pub(crate) fn commit(self, lock: &CopyLock, root: &dyn Folder) -> io::Result<(Vec<ObjectInfo>, Reservation)> {
        self.sync_and_rename().inspect_err(|_| discard(lock, root))?;
        Ok((self.parts.complete.into_iter().map(|(object, _)| object).collect(), self.reservation))
    }

    fn sync_and_rename(&self) -> io::Result<()> {
        self.parts.sync()?;
        crate::points::parts_of_move_synced();
        let rename = |name| self.parts.folder.rename(&file_name(PART, name), &file_name(OBJECT, name));
        self.parts.objects().try_for_each(|object| rename(&object.name))
    }
}

impl Parts {
    pub(crate) fn objects(&self) -> impl Iterator<Item = &ObjectInfo> {
        self.complete.iter().map(|(object, _)| object)
    }

    /// After a failed sync, a file can look complete although the disk does not have it. It must not be resumed.
    pub(crate) fn sync_or_remove(&self) -> io::Result<()> {
        self.sync().inspect_err(|_| self.objects().for_each(|object| drop(self.folder.remove(&file_name(PART, &object.name)))))
    }

    fn sync(&self) -> io::Result<()> {
        let is_synced = self.complete.len() > SINGLE_SYNCS_MAX && self.try_sync_file_system()?;
        // Only the file itself remembers a write that failed before this batch.
        for (object, _) in self.complete.iter().filter(|(_, is_resumed)| !is_synced || *is_resumed) {
            self.folder.open_file(&file_name(PART, &object.name))?.sync()?;
        }
        Ok(())
    }

    fn try_sync_file_system(&self) -> io::Result<bool> {
        match self.folder.sync_file_system() {
            Err(error) if error.kind() == io::ErrorKind::Unsupported => Ok(false),
            synced => synced.map(|()| true),
        }
    }
}

/// After a failed sync, an incoming copy can look complete although the disk does not have it. It must not be resumed.
pub(crate) fn discard(lock: &CopyLock, root: &dyn Folder) {
    let copy = lock.id;
    // The rename must stay even if syncs keep failing. If a step fails, the move still ends with the first error.
    let _ = layout::remove_deleted(root, copy);
    let _ = root.rename_new(&incoming_name(copy), &format!("{copy}{DELETED}")).and_then(|()| layout::remove_deleted(root, copy));
    lock.store.forget_incoming(copy);
    lock.store.account(|accounts| accounts.set_incoming(copy, None));
}

//! Reads and listings.
//!
//! The read of a damaged object waits while the other copy can repair it, and is refused otherwise. A pack is the exception: restic
//! authenticates each blob in it, so it gets what is left of the file, and can save the intact blobs.

use std::{
    collections::BTreeMap,
    io,
    ops::Range,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use async_trait::async_trait;
use bursar_domain::{archive::CopyId, repository::Access};
use bursar_net::Folder;
use bursar_protocol::{
    ArchiveRefusal, ArchiveRefusalCode as Code, ByteRange, DATA_BYTES_MAX, ObjectInfo, ObjectKey, ObjectKind, ObjectName,
};
use bytes::Bytes;
use tokio::time::timeout;
use tracing::warn;

use super::{Gate, Pass};
use crate::{
    ArchiveStore,
    object::{ObjectReader, open_if_unchanged},
    repository::{Chunks, Contents, ENTRY_BYTES, Entry},
    service::{ChunkSize, Permit},
    state::{Object, Stored},
    store::{LockedCopy, PackCheck},
};

/// Longer listings need a permit. Those of locks are never longer, so they never wait.
const SHORT_LISTING_MAX: usize = 1_000;
/// How long a listing of packs waits for the check of their files. restic gives a request five minutes.
const CHECK_TIMEOUT: Duration = Duration::from_secs(60);

/// What the first step of a read finds.
enum Found<T> {
    Usable(T),
    /// The object must be verified first.
    Suspect(ObjectName),
    /// A pack whose contents are known to be damaged.
    DamagedPack(ObjectName),
}

/// The bytes of an object that a client asks for.
struct Selection {
    object: ObjectInfo,
    part: Range<u64>,
    pass: Pass,
    /// See [`Session::read_bytes`](crate::repository::Session::read_bytes).
    read_bytes: Arc<AtomicU64>,
}

impl Gate {
    pub(super) async fn stat(&self, key: ObjectKey) -> Result<Contents, ArchiveRefusal> {
        self.enter(move |_, copy, pass| Ok(Contents::without_data(find(copy, &pass, key)?.entry.size))).await
    }

    pub(super) async fn list(&self, kind: ObjectKind) -> Result<Contents, ArchiveRefusal> {
        if kind == ObjectKind::Data {
            self.check_packs().await?;
        }
        let list = async |entries_max| {
            let list = move |gate: &Self, copy: &mut LockedCopy<'_>, pass: Pass| {
                copy.with_session(|session, catalogue| session.healing.listed(catalogue, kind));
                if let Some(fence) = gate.fence(&pass, copy) {
                    copy.session.runs.listed(kind, fence);
                }
                Ok(gate.encode_listing(copy, &pass, kind, entries_max)?)
            };
            self.enter(list).await
        };
        let (entries, permit) = match list(SHORT_LISTING_MAX).await? {
            Some(entries) => (entries, None),
            None => {
                let permit = self.repositories.0.permits.for_repository_listing(self.copy.guid).await?;
                (list(usize::MAX).await?.expect("no listing exceeds that limit"), Some(permit))
            }
        };
        let length = entries.len() as u64;
        Ok(Contents { size: length, length, chunks: Box::new(Listing { entries: entries.into(), _permit: permit }) })
    }

    /// `restic check` compares the listing of packs with the index, and reads none. So their files are measured first, without the lock.
    async fn check_packs(&self) -> Result<(), ArchiveRefusal> {
        let begin = |_: &Self, copy: &mut LockedCopy<'_>, pass: Pass| {
            copy.notice_vanished();
            Ok(PackCheck::of_packs_at(pass.at()))
        };
        let mut check = self.enter(begin).await?;
        let store = self.store();
        if let Ok(checked) = timeout(CHECK_TIMEOUT, store.measure_packs(self.copy, &mut check)).await {
            return checked;
        }
        warn!(copy = %self.copy, "cannot measure all packs in time for a listing, continuing in the background");
        store.measure_packs_later(self.copy, check);
        store.compare_files(self.copy).await
    }

    /// `None` if there are more than `entries_max`.
    fn encode_listing(
        &self,
        copy: &LockedCopy<'_>,
        pass: &Pass,
        kind: ObjectKind,
        entries_max: usize,
    ) -> io::Result<Option<Vec<u8>>> {
        let remains = if kind == ObjectKind::Data { self.remains_of_packs(copy)? } else { BTreeMap::new() };
        let mut listing = Vec::new();
        for (index, object) in copy.catalogue().list(kind, pass.at()).enumerate() {
            if index == entries_max {
                return Ok(None);
            }
            Entry { id: object.key().id, size: remains.get(&object.file).copied().unwrap_or(object.entry.size) }
                .encode(&mut listing);
        }
        Ok(Some(listing))
    }

    /// The bytes that are left of the damaged packs which no repair is about to replace. With these sizes, a missing or truncated
    /// pack fails `restic check` and stops a prune, as in a plain directory.
    fn remains_of_packs(&self, copy: &LockedCopy<'_>) -> io::Result<BTreeMap<Stored, u64>> {
        let mut remains = BTreeMap::new();
        for name in copy.damaged_names() {
            if let Some(pack) = Stored::parse(&name).filter(|stored| stored.kind() == ObjectKind::Data)
                && !(self.has_other_copy() && self.store().is_repair_pending(self.copy, &name))
            {
                remains.insert(pack, copy.stored_bytes(&name)?.unwrap_or(0));
            }
        }
        Ok(remains)
    }

    fn has_other_copy(&self) -> bool {
        self.repositories.0.host.has_other_copy(self.copy)
    }

    pub(super) async fn get(&self, key: ObjectKey, range: ByteRange) -> Result<Contents, ArchiveRefusal> {
        let name = match self.read(key, range, None).await? {
            Found::Usable(contents) => return Ok(contents),
            Found::DamagedPack(name) => return self.read_damaged(key, range, &name, changed()).await,
            Found::Suspect(name) => name,
        };
        match self.store().verify(self.copy, &name).await {
            Ok(_) => match self.read(key, range, Some(name)).await? {
                Found::Usable(contents) => Ok(contents),
                Found::Suspect(_) | Found::DamagedPack(_) => Err(changed()),
            },
            Err(refusal) if refusal.code == Code::ObjectDamaged => {
                let refusal = refusal.code.because(format!("{}. An operator must run bursar archive verify", refusal.detail));
                self.read_damaged(key, range, &name, refusal).await
            }
            Err(refusal) => Err(never_absent(refusal)),
        }
    }

    /// `verified` has just been found intact.
    async fn read(
        &self,
        key: ObjectKey,
        range: ByteRange,
        verified: Option<ObjectName>,
    ) -> Result<Found<Contents>, ArchiveRefusal> {
        let look_up = move |_: &Self, copy: &mut LockedCopy<'_>, pass: Pass| {
            if key.kind == ObjectKind::Locks && pass.credential.restriction.is_some() {
                copy.session.runs.lock_read();
            }
            let name = find(copy, &pass, key)?.name();
            let Some(object) = copy.intact_object(name.clone()) else {
                let is_pack = key.kind == ObjectKind::Data;
                let has_remains = is_pack && copy.open_checked(&name, ObjectReader::open)?.is_ok() && copy.is_damaged(&name);
                return Ok(if has_remains { Found::DamagedPack(name) } else { Found::Suspect(name) });
            };
            let part = part_of(key, range, object.size)?;
            let is_unchecked = part != (0..object.size) && verified.as_ref() != Some(&name);
            if is_unchecked && copy.store.note_range(copy.id, &name, part.clone()) {
                return Ok(Found::Suspect(name));
            }
            Ok(Found::Usable(Selection { object, part, pass, read_bytes: Arc::clone(&copy.session.read_bytes) }))
        };
        let gate = self.clone();
        let open = move |folder: &dyn Folder, found: Found<Selection>| match found {
            Found::Usable(Selection { object, part, pass, read_bytes }) => {
                let Some(reader) = open_if_unchanged(folder, &object, ObjectReader::open) else {
                    return Found::Suspect(object.name);
                };
                gate.record_read(&read_bytes, &pass, key, &part);
                Found::Usable(limited_to(reader, part))
            }
            Found::Suspect(name) => Found::Suspect(name),
            Found::DamagedPack(name) => Found::DamagedPack(name),
        };
        let reader = match self.enter_then(look_up, open).await? {
            Found::Usable(reader) => reader,
            Found::Suspect(name) => return Ok(Found::Suspect(name)),
            Found::DamagedPack(name) => return Ok(Found::DamagedPack(name)),
        };
        let name = reader.info.name.clone();
        match self.download(reader).await {
            Err(refusal) if refusal.code == Code::ObjectDamaged => Ok(Found::Suspect(name)),
            contents => contents.map(Found::Usable),
        }
    }

    /// Fails with `refusal` if nothing of the object can be served.
    async fn read_damaged(
        &self,
        key: ObjectKey,
        range: ByteRange,
        name: &ObjectName,
        refusal: ArchiveRefusal,
    ) -> Result<Contents, ArchiveRefusal> {
        let store = self.store();
        if self.has_other_copy() && store.awaits_repair(self.copy, name) {
            return Err(Code::ServerBusy.because(format!("{key} is damaged, and is being repaired from the other copy")));
        }
        let reader = match key.kind {
            ObjectKind::Data => store.open_remains(self.copy, name).await?,
            _ => store.open_behind_header(self.copy, name).await?,
        };
        let Some(reader) = reader else { return Err(if store.is_damaged(self.copy, name) { refusal } else { changed() }) };
        let part = part_of(key, range, reader.info.size)?;
        let select = move |gate: &Self, copy: &mut LockedCopy<'_>, pass: Pass| {
            gate.record_read(&copy.session.read_bytes, &pass, key, &part);
            Ok(limited_to(reader, part))
        };
        self.download(self.enter(select).await?).await
    }

    fn record_read(&self, read_bytes: &AtomicU64, pass: &Pass, key: ObjectKey, part: &Range<u64>) {
        if key.kind == ObjectKind::Data {
            self.record_access(pass, Some(key), None);
            if pass.credential.access == Access::Backup && !pass.terms.refuses_deletions {
                read_bytes.fetch_add(part.end - part.start, Ordering::Relaxed);
            }
        }
    }

    async fn download(&self, reader: ObjectReader) -> Result<Contents, ArchiveRefusal> {
        let size = reader.info.size;
        let length = reader.remaining();
        let chunk_size = self.repositories.0.permits.for_download();
        let mut download =
            Download { store: self.store().clone(), copy: self.copy, reader: Some(reader), first: None, chunk_size };
        // Damage in a small object then gets a status, and does not just end the connection.
        download.first = download.next().await?;
        Ok(Contents { size, length, chunks: Box::new(download) })
    }
}

fn find<'c>(copy: &'c LockedCopy<'_>, pass: &Pass, key: ObjectKey) -> Result<Object<'c>, ArchiveRefusal> {
    copy.catalogue().find(key, pass.at()).ok_or_else(|| Code::ObjectNotFound.because(format!("{key} does not exist")))
}

fn part_of(key: ObjectKey, range: ByteRange, size: u64) -> Result<Range<u64>, ArchiveRefusal> {
    let beyond = || Code::InvalidRange.because(format!("offset {} is beyond the {size} bytes of {key}", range.offset));
    let length = range.length_within(size).filter(|_| range.offset < size.max(1)).ok_or_else(beyond)?;
    Ok(range.offset..range.offset + length)
}

fn limited_to(mut reader: ObjectReader, part: Range<u64>) -> ObjectReader {
    if part != (0..reader.info.size) {
        reader.select(part.start, part.end - part.start);
    }
    reader
}

fn changed() -> ArchiveRefusal {
    Code::ServerBusy.because("the object was changed during the request")
}

/// A diagnosis goes by the name of a file, which a deletion can have changed meanwhile. Only the catalogue says what is absent.
fn never_absent(refusal: ArchiveRefusal) -> ArchiveRefusal {
    if refusal.code == Code::ObjectNotFound { changed() } else { refusal }
}

struct Listing {
    entries: Bytes,
    _permit: Option<Permit>,
}

#[async_trait]
impl Chunks for Listing {
    async fn next(&mut self) -> Result<Option<Bytes>, ArchiveRefusal> {
        // A forwarded chunk must fit into one frame.
        let length = self.entries.len().min(DATA_BYTES_MAX / ENTRY_BYTES * ENTRY_BYTES);
        Ok((length > 0).then(|| self.entries.split_to(length)))
    }
}

struct Download {
    store: ArchiveStore,
    copy: CopyId,
    reader: Option<ObjectReader>,
    first: Option<Bytes>,
    chunk_size: ChunkSize,
}

#[async_trait]
impl Chunks for Download {
    async fn next(&mut self) -> Result<Option<Bytes>, ArchiveRefusal> {
        if let Some(first) = self.first.take() {
            return Ok(Some(first));
        }
        let Some(reader) = self.reader.take().filter(|reader| reader.remaining() > 0) else { return Ok(None) };
        let (reader, bytes) = self.store.read(self.copy, reader, self.chunk_size.next()).await.map_err(never_absent)?;
        self.reader = Some(reader);
        Ok(Some(bytes))
    }
}

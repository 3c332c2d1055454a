//! Reads objects of the peer into parts, and turns those into objects. The network, the writes and the syncs overlap, so that small
//! objects arrive about as fast as large ones.

use std::{
    collections::{BTreeMap, BTreeSet},
    io,
    sync::Arc,
};

use bursar_net::Folder;
use bursar_protocol::{ArchiveRefusal, ArchiveRefusalCode as Code, ObjectInfo, ObjectName, PAGE_OBJECTS_MAX};
use tokio::sync::mpsc;
use tracing::warn;

use super::{
    Baseline, Mode, Peer, Replica, SyncError, changed,
    messages::{READ_PAGES_MAX, Verdict},
    plan::{NewObject, Plan, Stage},
    remove_superseded,
};
use crate::{
    ClientError,
    channel::malformed,
    copy::{BATCH_BYTES, Batch, Parts, Rejected, open_part},
    layout::{PART, file_name, if_found, object_names},
    object::Checksum,
    state::{Format, Stored},
    store::{CopyLock, Edit, Limits, LockedCopy, NewFile, Reservation, StoreError, measure},
};

/// How often an object is requested that the peer has intact.
const ATTEMPTS_MAX: usize = 3;

/// Complete parts that wait for their sync.
struct WrittenParts {
    parts: Parts,
    /// Their room, until an account has them.
    reservation: Reservation,
}

/// Turns complete and synced parts into objects, while the download continues.
pub(super) trait Installer: Send {
    fn install(
        &mut self,
        replica: &Replica<'_>,
        arrived: Vec<ObjectInfo>,
    ) -> impl Future<Output = Result<(), ArchiveRefusal>> + Send;
}

/// The new objects of a pass that have not arrived yet.
struct Additions<'a> {
    wanted: &'a mut BTreeMap<ObjectName, NewObject>,
    baseline: &'a mut Baseline,
}

impl Installer for Additions<'_> {
    async fn install(&mut self, replica: &Replica<'_>, arrived: Vec<ObjectInfo>) -> Result<(), ArchiveRefusal> {
        replica.install(self.baseline, arrived.iter().filter_map(|object| self.wanted.remove(&object.name)).collect()).await?;
        crate::points::objects_installed();
        replica.store.note_usage(replica.copy);
        Ok(())
    }
}

/// In the format `objects`, a name can have other contents. A join replaces none: they are from a put since its plan.
fn free_names(copy: &mut LockedCopy<'_>, objects: &[NewObject], mode: Mode) -> Result<(), StoreError> {
    if !copy.state().has_object_journal() {
        return Ok(());
    }
    let mut replaced = Vec::new();
    for object in objects {
        match copy.state().get(object.own_name()) {
            Some(_) if mode == Mode::Join => {
                let detail = format!("the name {} is in use, so the object of the other copy cannot get it", object.own_name());
                return Err(Code::ServerBusy.because(detail).into());
            }
            Some(former) if former.contradicts(object.entry) => replaced.push(object.own_name().clone()),
            _ => {}
        }
    }
    remove_superseded(copy, &replaced, mode)
}

impl Replica<'_> {
    /// Returns the uploads that it could not fetch, because the peer has them damaged.
    pub(super) async fn add(&self, peer: &mut Peer, baseline: &mut Baseline, stage: Stage) -> Result<Vec<Stored>, SyncError> {
        let Stage { extensions, fetches, mut lost } = stage;
        let mut fetches = fetches.into_iter();
        while let Some(page) = self.next_page(&mut fetches, |object| object.entry.size) {
            lost.extend(self.fetch(peer, baseline, page).await?);
        }
        if extensions.is_empty() && lost.is_empty() {
            return Ok(Vec::new());
        }
        let uploads = lost.iter().filter_map(|new| Stored::parse(&new.name)).map(Stored::upload).collect();
        let mode = baseline.mode;
        let record = move |copy: &mut LockedCopy<'_>| {
            // An object whose loss was accepted comes back only if it is intact.
            lost.retain(|new| {
                mode != Mode::Join || !Stored::parse(&new.name).is_some_and(|file| copy.state().has_given_up(file))
            });
            free_names(copy, &lost, mode)?;
            let mut edits =
                Vec::from_iter(lost.into_iter().map(|new| Edit::Expect(new.own_name().clone(), new.entry, new.periods)));
            for (file, periods) in extensions {
                // It can have expired since the plan.
                let object = copy.catalogue().get(file).ok_or_else(changed)?;
                edits.push(Edit::periods(object, object.periods.union(&periods)));
            }
            Ok(edits)
        };
        self.commit(baseline, record).await?;
        Ok(uploads)
    }

    /// The objects that are requested together.
    pub(super) fn next_page<T>(&self, objects: &mut impl Iterator<Item = T>, size: impl Fn(&T) -> u64) -> Option<Vec<T>> {
        let mut page = Vec::new();
        let mut bytes = 0;
        while page.len() < READ_PAGES_MAX * self.store.batching().objects.min(PAGE_OBJECTS_MAX)
            && bytes < BATCH_BYTES
            && let Some(object) = objects.next()
        {
            bytes += size(&object);
            page.push(object);
        }
        (!page.is_empty()).then_some(page)
    }

    /// Returns the objects that have turned out to be damaged at the peer.
    async fn fetch(&self, peer: &mut Peer, baseline: &mut Baseline, page: Vec<NewObject>) -> Result<Vec<NewObject>, SyncError> {
        let mut wanted: BTreeMap<_, _> = page.into_iter().map(|object| (object.name.clone(), object)).collect();
        let mut lost = Vec::new();
        for _ in 0..ATTEMPTS_MAX {
            let request = wanted.values().filter_map(NewObject::info).collect();
            self.receive(peer, request, self.limits, &mut Additions { wanted: &mut wanted, baseline }).await?;
            for (name, verdict) in peer.verify(wanted.keys().cloned().collect()).await? {
                match verdict {
                    Verdict::Intact(hash) if wanted[&name].entry.hash == Some(hash) => {}
                    Verdict::Damaged => lost.extend(wanted.remove(&name)),
                    // The objects of the next stage can need it.
                    _ if self.format == Format::Restic => return Err(ClientError::from(changed()).into()),
                    Verdict::Intact(_) | Verdict::Absent => {
                        wanted.remove(&name);
                        baseline.has_skipped = true;
                    }
                }
            }
            if wanted.is_empty() {
                return Ok(lost);
            }
        }
        let name = wanted.keys().next().expect("the loop has not ended early");
        let detail = format!("object {name} arrived damaged, but the other copy has it intact");
        Err(ClientError::from(Code::HashMismatch.because(detail)).into())
    }

    async fn install(&self, baseline: &mut Baseline, objects: Vec<NewObject>) -> Result<(), ArchiveRefusal> {
        let mode = baseline.mode;
        let conflict_names: BTreeSet<_> = objects.iter().filter_map(|object| object.conflict_name.clone()).collect();
        let install = move |copy: &mut LockedCopy<'_>| {
            free_names(copy, &objects, mode)?;
            let put = |new: NewObject| {
                let object = ObjectInfo { name: new.own_name().clone(), ..new.info()? };
                Some(Edit::Put(NewFile { file: file_name(PART, &new.name), object, periods: new.periods }))
            };
            Ok(objects.into_iter().filter_map(put).collect())
        };
        self.commit(baseline, install).await?;
        for name in &conflict_names {
            warn!(copy = %self.copy, kept_as = %name, "merged copies differ in an object, keeping both");
        }
        // The read-back before a cleanup knows only the names of the leftover.
        self.store.find_damaged(self.copy, conflict_names).await.map(drop)
    }

    /// Reads objects up to the first damaged one. The peer leaves out the objects that it does not have.
    pub(super) async fn receive(
        &self,
        peer: &mut Peer,
        objects: Vec<ObjectInfo>,
        limits: Limits,
        installer: &mut impl Installer,
    ) -> Result<(), SyncError> {
        let (sender, mut written) = mpsc::channel(1);
        // An error drops `written`, which ends the download.
        let install_all = async move {
            while let Some(WrittenParts { parts, reservation }) = written.recv().await {
                installer.install(self, self.sync_parts(parts).await?).await?;
                drop(reservation);
            }
            Ok(())
        };
        let (downloaded, installed) = tokio::join!(biased; self.download(peer, objects, limits, sender), install_all);
        installed.and(downloaded)
    }

    async fn download(
        &self,
        peer: &mut Peer,
        objects: Vec<ObjectInfo>,
        limits: Limits,
        written: mpsc::Sender<WrittenParts>,
    ) -> Result<(), SyncError> {
        let wanted = self.resume(objects).await?;
        let request = wanted.iter().map(|checksum| (checksum.info.clone(), checksum.bytes())).collect();
        let mut batch = self.begin_batch(wanted, limits).await?;
        let mut download = peer.read(request, self.store.batching().bytes).await?;
        let mut chunk = download.next().await;
        let copy = self.copy;
        let error = loop {
            let pieces = match chunk {
                Ok(Some(pieces)) => pieces,
                Ok(None) => break None,
                Err(error) => break Some(error).filter(|error| error.code() != Some(Code::ObjectDamaged)),
            };
            let write = self.in_transfer(move || Ok((batch.write(copy, pieces)?, batch)));
            let stored;
            (stored, chunk) = tokio::join!(biased; write, download.next());
            let accepted;
            (accepted, batch) = stored?;
            (self.progress)();
            match accepted {
                Ok(()) => {}
                Err(Rejected::Mismatch(_)) => break None,
                Err(Rejected::Unexpected) => break Some(malformed("data that was not requested").into()),
            }
            let has_more = matches!(chunk, Ok(Some(_)));
            if has_more && batch.is_full(self.store.batching().objects) && !self.pass_on(&mut batch, &written).await? {
                return Ok(());
            }
        };
        if let Some(error) = error {
            return Err(error.into());
        }
        self.pass_on(&mut batch, &written).await?;
        Ok(())
    }

    /// Returns `false` if `written` is closed.
    async fn pass_on(&self, batch: &mut Batch, written: &mpsc::Sender<WrittenParts>) -> Result<bool, ArchiveRefusal> {
        let (parts, reservation) = batch.split_off(self.store.locked(self.copy, |lock| lock.folder()).await?);
        Ok(written.send(WrittenParts { parts, reservation }).await.is_ok())
    }

    async fn sync_parts(&self, parts: Parts) -> Result<Vec<ObjectInfo>, ArchiveRefusal> {
        let objects = parts.objects().cloned().collect();
        self.in_transfer(move || parts.sync_or_remove()).await?;
        if self.store.is_incoming() {
            crate::points::parts_of_move_synced();
        } else {
            crate::points::parts_synced();
        }
        Ok(objects)
    }

    /// Counts what earlier attempts have left in an incoming copy, and returns the bytes of its parts.
    pub(crate) async fn count_incoming_files(&self) -> Result<u64, ArchiveRefusal> {
        let room = self.room.clone();
        let resumed_bytes = self.store.in_copy(self.copy, move |copy| {
            let resumed_bytes = measure(&*copy.folder, PART)?;
            room.account(|accounts| accounts.set_incoming(copy.id, Some(copy.state().size().bytes + resumed_bytes)));
            Ok(resumed_bytes)
        });
        resumed_bytes.await.inspect(|_| (self.progress)())
    }

    /// Hashes the beginnings that an earlier attempt has left, and removes those that are of no use.
    async fn resume(&self, objects: Vec<ObjectInfo>) -> Result<Vec<Checksum>, ArchiveRefusal> {
        let find = move |folder: &dyn Folder| {
            let has_part = |object: &ObjectInfo| !matches!(if_found(folder.open_file(&file_name(PART, &object.name))), Ok(None));
            Ok(objects.into_iter().partition::<Vec<_>, _>(has_part))
        };
        let (begun, new) = self.with_parts(find).await?;
        let mut wanted = Vec::new();
        for object in begun {
            let name = object.name.clone();
            let part = self.with_parts(move |folder| Ok(open_part(folder, &name))).await?;
            let checksum = self.store.hash_part(part.filter(|reader| reader.info == object)).await?;
            if checksum.is_none() {
                self.remove_parts(vec![object.name.clone()]).await?;
            }
            wanted.push(checksum.unwrap_or_else(|| Checksum::new(object)));
        }
        wanted.extend(new.into_iter().map(Checksum::new));
        Ok(wanted)
    }

    async fn begin_batch(&self, wanted: Vec<Checksum>, limits: Limits) -> Result<Batch, ArchiveRefusal> {
        self.room.prepare_for(limits.quota).await?;
        let room = self.room.clone();
        let bytes = wanted.iter().map(Checksum::remaining).fold(0, u64::saturating_add);
        let begin = move |lock: &mut CopyLock| {
            let folder = lock.folder()?;
            let mut reservation = Reservation::new(&room, bytes, limits, folder.space()?)?;
            // An incoming copy has counted them already.
            if room.account(|accounts| accounts.incoming(lock.id)).is_none() {
                reservation.add_written(wanted.iter().map(Checksum::bytes).sum(), limits.quota)?;
            }
            Ok(Batch::new(folder, reservation, wanted))
        };
        self.store.locked(self.copy, begin).await
    }

    pub(super) async fn remove_useless_parts(&self, plan: &Plan) -> Result<(), ArchiveRefusal> {
        let names = self.with_parts(|folder| object_names(folder, PART)).await?;
        let mut useless = BTreeSet::from_iter(names);
        for object in plan.fetches() {
            useless.remove(&object.name);
        }
        if useless.is_empty() { Ok(()) } else { self.remove_parts(useless.into_iter().collect()).await }
    }

    async fn remove_parts(&self, names: Vec<ObjectName>) -> Result<(), ArchiveRefusal> {
        self.with_parts(move |folder| names.iter().try_for_each(|name| if_found(folder.remove(&file_name(PART, name))).map(drop)))
            .await
    }

    async fn with_parts<T: Send + 'static>(
        &self,
        work: impl FnOnce(&dyn Folder) -> io::Result<T> + Send + 'static,
    ) -> Result<T, ArchiveRefusal> {
        let folder = self.store.locked(self.copy, |lock| lock.folder()).await?;
        self.in_transfer(move || work(&*folder)).await
    }

    /// Runs a job without the lock of the copy. If its future is dropped, the next transfer still waits for the job.
    async fn in_transfer<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> io::Result<T> + Send + 'static,
    ) -> Result<T, ArchiveRefusal> {
        let transfer = Arc::clone(&self.transfer);
        let job = self.store.run(move |_| {
            let _transfer = transfer;
            Ok(work()?)
        });
        job.await
    }
}

//! The target of a move without a journal. A pass lists the source, and makes the incoming copy equal to that listing.

mod manifest;

use std::collections::{BTreeMap, BTreeSet};

use bursar_domain::{archive::CopyId, archive_move::Failure};
use bursar_net::Folder;
use bursar_protocol::{ArchiveRefusal, ArchiveRefusalCode as Code, Listing, ObjectInfo, ObjectName};

use crate::{
    ArchiveStore, ClientError, Copied, CopyError, OnDamage,
    channel::malformed,
    copy::{BATCH_BYTES, Batch, Rejected, Settling, SourceClient, discard, inconsistent, open_part},
    layout::{OBJECT, PART, file_name, incoming_name, object_names},
    object::Checksum,
    record_file::RecordFile,
    state::State,
    store::{CopyLock, Limits, Reservation, StoreError},
};
pub(crate) use manifest::Manifest;

/// The report of a copy that an earlier call has completed.
pub(crate) async fn copied(on_damage: OnDamage, target: &ArchiveStore, copy: CopyId) -> Result<Copied, CopyError> {
    let manifest = target.manifest(copy, on_damage).await?;
    let manifest = manifest.map_err(|name| Code::ObjectDamaged.because(format!("object {name} is damaged")))?;
    Ok(manifest.copied(manifest.intact.len()))
}

pub(crate) async fn copy(
    on_damage: OnDamage,
    source: SourceClient,
    target: &ArchiveStore,
    copy: CopyId,
    limits: Limits,
    progress: &(dyn Fn(u64) + Send + Sync),
) -> Result<Copied, CopyError> {
    let folder = target.run(move |store| Ok(store.root()?.open(&incoming_name(copy))?)).await?;
    let listing = target.list_folder(folder).await?;
    let mut copier = Copier {
        source,
        target,
        copy,
        limits,
        present: listing.objects.into_iter().map(|object| (object.name.clone(), object)).collect(),
        progress,
        on_damage,
    };
    copier.remove(OBJECT, listing.unreadable).await?;
    copier.copy_until_settled().await?;
    copier.source.seal().await?;
    crate::points::source_sealed();
    let Pass { manifest, .. } = copier.pass(None).await?;
    if !manifest.intact.iter().all(|object| copier.present.contains_key(&object.name)) {
        return Err(inconsistent("the sealed source did not send all its objects".to_owned()));
    }
    let copied = manifest.copied(copier.present.len());
    let mut state = manifest.state();
    // A source that cannot leave damage behind is too old to have a mirror.
    if on_damage == OnDamage::Carry {
        let removals = copier.source.list_removals().await?.objects;
        state.removals = removals.map(|removals| removals.into_iter().map(|removal| (removal, 0)).collect());
    }
    let lacks_objects = copier.present.len() < state.len();
    target.locked(copy, move |lock| finish(lock, state)).await?;
    if lacks_objects {
        // The audit makes them known as damage.
        target.damage(copy).await?;
    }
    Ok(copied)
}

fn finish(lock: &CopyLock, state: State) -> Result<(), StoreError> {
    let root = lock.store.root()?;
    let folder = root.open(&incoming_name(lock.id))?;
    // The cleanup relies on it: without an entry, an object that vanishes would count as deleted.
    let file = RecordFile::own(&*folder, None);
    // Both steps can sync the directory, which has the new names of all objects.
    let synced = file.write(&state).and_then(|written| file.sync(written)).inspect_err(|_| discard(lock, &*root))?;
    lock.rename_incoming()?;
    lock.complete(state, synced);
    Ok(())
}

struct Copier<'c> {
    source: SourceClient,
    target: &'c ArchiveStore,
    copy: CopyId,
    limits: Limits,
    /// The verified and synced objects of the incoming copy.
    present: BTreeMap<ObjectName, ObjectInfo>,
    progress: &'c (dyn Fn(u64) + Send + Sync),
    on_damage: OnDamage,
}

struct Pass {
    /// What the source holds.
    manifest: Manifest,
    /// `None` if so little was missing that the pass has left it.
    copied_bytes: Option<u64>,
}

impl Copier<'_> {
    async fn copy_until_settled(&mut self) -> Result<(), CopyError> {
        let mut settling = Settling::begin();
        while let Some(copied) = self.pass(Some(settling.settled_bytes)).await?.copied_bytes {
            settling.end_pass(copied)?;
        }
        Ok(())
    }

    /// Copies what is missing, unless that is at most `settled_bytes`.
    async fn pass(&mut self, settled_bytes: Option<u64>) -> Result<Pass, CopyError> {
        match self.try_pass(settled_bytes).await {
            Err(error) if error.failure == Failure::SourceDamaged && self.on_damage == OnDamage::Carry => {
                self.find_all_damage().await?;
                // The disk may have lost further objects since.
                self.try_pass(settled_bytes).await.map_err(|error| CopyError {
                    is_retryable: error.is_retryable || error.failure == Failure::SourceDamaged,
                    ..error
                })
            }
            passed => passed,
        }
    }

    /// Has the source verify the objects that are still to be copied, so that not each damaged one costs a pass.
    async fn find_all_damage(&mut self) -> Result<(), CopyError> {
        let Listing { objects, unreadable } = self.source.list().await?;
        let known = self.source.list_damaged().await?;
        if let Some(name) = known.unreadable.first() {
            let detail = format!("object {name} is damaged and cannot be left behind. Store it again, or delete it");
            return Err(CopyError { failure: Failure::SourceDamaged, is_retryable: false, detail });
        }
        let known: BTreeSet<_> = known.objects.into_iter().map(|object| object.name).collect();
        let missing = objects.into_iter().filter(|object| self.present.get(&object.name) != Some(object));
        for name in missing.map(|object| object.name).chain(unreadable).filter(|name| !known.contains(name)) {
            match self.source.verify(&name).await {
                Err(error) if !matches!(error.code(), Some(Code::ObjectDamaged | Code::ObjectNotFound)) => {
                    return Err(error.into());
                }
                _ => {}
            }
        }
        Ok(())
    }

    async fn try_pass(&mut self, settled_bytes: Option<u64>) -> Result<Pass, CopyError> {
        let listing = self.source.list().await?;
        let damaged = if self.on_damage == OnDamage::Carry { self.source.list_damaged().await? } else { Listing::default() };
        let manifest = match Manifest::of(listing, damaged) {
            Ok(manifest) => manifest,
            Err(name) => return Err(self.suspect(&name).await),
        };
        let stale = self.present.extract_if(.., |_, object| !manifest.includes(object)).map(|(name, _)| name).collect();
        self.remove(OBJECT, stale).await?;
        let mut resumed = BTreeMap::new();
        for name in self.in_incoming(|_, folder| Ok(object_names(&*folder, PART)?)).await? {
            let wanted = manifest.find_intact(&name).filter(|_| !self.present.contains_key(&name));
            match self.resume(wanted).await? {
                Some(checksum) => resumed.extend([(name, checksum)]),
                None => self.remove(PART, vec![name]).await?,
            }
        }
        let missing: Vec<&ObjectInfo> =
            manifest.intact.iter().filter(|object| !self.present.contains_key(&object.name)).collect();
        let resumed_bytes: u64 = resumed.values().map(Checksum::bytes).sum();
        let bytes = missing.iter().fold(0, |sum: u64, object| sum.saturating_add(object.size)) - resumed_bytes;
        let mut reservation = self.reserve(resumed_bytes, bytes).await?;
        if settled_bytes.is_some_and(|settled| bytes <= settled) {
            return Ok(Pass { manifest, copied_bytes: None });
        }
        let mut missing = missing.into_iter().peekable();
        while missing.peek().is_some() {
            let (mut wanted, mut batch_bytes) = (Vec::new(), 0);
            while let Some(object) =
                missing.next_if(|_| wanted.len() < self.target.batching().objects && batch_bytes < BATCH_BYTES)
            {
                batch_bytes += object.size;
                wanted.push(resumed.remove(&object.name).unwrap_or_else(|| Checksum::new(object.clone())));
            }
            reservation = self.transfer(wanted, reservation).await?;
        }
        Ok(Pass { manifest, copied_bytes: Some(bytes) })
    }

    /// Hashes the part of an object that an earlier attempt has left. `None` if it is of no use.
    async fn resume(&mut self, wanted: Option<&ObjectInfo>) -> Result<Option<Checksum>, ArchiveRefusal> {
        let Some(wanted) = wanted else { return Ok(None) };
        let name = wanted.name.clone();
        let opened = self.in_incoming(move |_, folder| Ok(open_part(&*folder, &name))).await?;
        self.target.hash_part(opened.filter(|reader| reader.info == *wanted)).await
    }

    async fn reserve(&mut self, resumed_bytes: u64, bytes: u64) -> Result<Reservation, ArchiveRefusal> {
        let (copy, limits) = (self.copy, self.limits);
        let stored = self.present.values().map(|object| object.size).sum::<u64>() + resumed_bytes;
        (self.progress)(stored);
        self.in_incoming(move |store, folder| {
            store.account(|accounts| accounts.set_incoming(copy, Some(stored)));
            Ok(Reservation::new(store, bytes, limits, folder.space()?)?)
        })
        .await
    }

    async fn transfer(&mut self, wanted: Vec<Checksum>, reservation: Reservation) -> Result<Reservation, CopyError> {
        let (target, copy, limits) = (self.target, self.copy, self.limits);
        let request = wanted.iter().map(|checksum| (checksum.info.clone(), checksum.bytes())).collect();
        let begin = move |store: &ArchiveStore, folder: Box<dyn Folder>| {
            // Other programs can fill the disk during a long pass.
            let space = folder.space()?;
            store.account(|accounts| accounts.check_room(0, limits, space))?;
            Ok(Batch::new(folder, reservation, wanted))
        };
        let mut batch = self.in_incoming(begin).await?;
        let mut download = self.source.read(request).await?;
        let mut chunk = download.next().await?;
        while let Some(pieces) = chunk {
            let write = target.locked(copy, move |lock| Ok(batch.write(lock.id, pieces)?.map(|()| batch)));
            let (written, received) = tokio::join!(biased; write, download.next());
            batch = match written? {
                Ok(batch) => batch,
                Err(Rejected::Unexpected) => return Err(ClientError::from(malformed("data that was not requested")).into()),
                Err(Rejected::Mismatch(name)) => {
                    drop(download);
                    return Err(self.suspect(&name).await);
                }
            };
            (self.progress)(target.account(|accounts| accounts.incoming(copy)).unwrap_or(0));
            chunk = received?;
        }
        let (objects, reservation) = target.locked(copy, move |lock| Ok(batch.commit(lock, &*lock.store.root()?)?)).await?;
        self.present.extend(objects.into_iter().map(|object| (object.name.clone(), object)));
        Ok(reservation)
    }

    /// Has the source verify an object that seems damaged.
    async fn suspect(&mut self, name: &ObjectName) -> CopyError {
        match self.source.verify(name).await {
            Ok(_) => inconsistent(format!("object {name} arrived damaged, but the source has it intact")),
            Err(error) => error.into(),
        }
    }

    async fn remove(&mut self, prefix: &'static str, names: Vec<ObjectName>) -> Result<(), ArchiveRefusal> {
        for names in names.chunks(self.target.batching().objects) {
            let files: Vec<String> = names.iter().map(|name| file_name(prefix, name)).collect();
            self.in_incoming(move |_, folder| Ok(files.iter().try_for_each(|file| folder.remove(file))?)).await?;
        }
        Ok(())
    }

    /// It never creates the directory, so a copy that was deleted meanwhile stays deleted.
    async fn in_incoming<T: Send + 'static>(
        &mut self,
        work: impl FnOnce(&ArchiveStore, Box<dyn Folder>) -> Result<T, StoreError> + Send + 'static,
    ) -> Result<T, ArchiveRefusal> {
        let name = incoming_name(self.copy);
        self.target.locked(self.copy, move |lock| work(&lock.store, lock.store.root()?.open(&name)?)).await
    }
}

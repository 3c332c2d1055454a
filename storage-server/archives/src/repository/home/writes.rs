//! Puts and deletions. Both have two steps, with the data of the client in between.
//!
//! restic deletes an object after each failed upload, and uploads it again. If that deletion took effect late, it would remove
//! an acknowledged object. So a deletion continues only if its client is still waiting, and if no put of its object has begun
//! since it reached the first server. That server sends the age of the deletion as its data.

use std::{sync::atomic::Ordering, time::Duration};

use bursar_domain::{
    repository::{Access, ClientReport},
    store_point::Quota,
};
use bursar_protocol::{ArchiveRefusal, ArchiveRefusalCode as Code, ObjectKey, ObjectKind};
use tokio::time::Instant;

use super::{
    Gate, Pass,
    batches::{Action, PendingWrite},
    queues::QueueSlot,
};
use crate::{
    repository::{Chunks, Contents, quota::Room, rewrites::Authored},
    service::Unfinished,
    state::Stored,
    store::{AcceptedUpload, Limits, LockedCopy, Priority, StoreError, StreamedUpload},
};

/// A request that waits for the data of its client.
pub(in crate::repository) struct Write {
    gate: Gate,
    slot: QueueSlot,
    key: ObjectKey,
    /// The start of a put, or the end of the first step of a deletion.
    begun: Instant,
    step: Step,
}

enum Step {
    Put {
        upload: Box<StreamedUpload>,
        room: Room,
    },
    /// The past cannot change, so its readers need no lock. restic stores one all the same.
    DiscardLock,
    Delete,
}

impl Gate {
    fn check_write(&self, pass: &Pass, key: ObjectKey, is_allowed: fn(Access) -> bool) -> Result<(), ArchiveRefusal> {
        if key.kind == ObjectKind::Locks {
            Ok(())
        } else if !is_allowed(pass.credential.access) {
            Err(Code::AccessDenied.because(format!("the credential allows only {}", pass.credential.access)))
        } else if !pass.terms.accepts_backups {
            Err(Code::AccessDenied.because("the device is deactivated. Its repository can only be restored"))
        } else if !self.hosted.accepts_backups {
            Err(Code::InboundBackupOff.because(format!("inbound backup is off on {}", pass.terms.home.store_point)))
        } else {
            Ok(())
        }
    }

    fn check_restriction(&self, copy: &mut LockedCopy<'_>, pass: &Pass, key: ObjectKey) -> Result<(), StoreError> {
        let checked = self.fence(pass, copy).map_or(Ok(()), |fence| copy.session.runs.check_write(fence, key));
        let Err(fenced) = checked else { return Ok(()) };
        if let Some(finding) = fenced.finding {
            self.report(pass, finding);
        }
        Err(fenced.refusal.into())
    }

    /// Checks that an object of this size may be put. Returns how large it could be, and its name if it exists.
    fn admit(
        &self,
        copy: &mut LockedCopy<'_>,
        pass: &Pass,
        key: ObjectKey,
        size: u64,
    ) -> Result<(Room, Option<Stored>), StoreError> {
        self.check_write(pass, key, Access::can_add)?;
        self.check_restriction(copy, pass, key)?;
        let objects_max = copy.state().objects_max();
        let expiry = copy.state().expiry(&pass.terms);
        let admitted = copy.with_session(|session, catalogue| {
            let existing = catalogue.find(key, None).map(|object| object.file);
            let room = match existing {
                Some(_) => Room::of_repetition(key.kind),
                None => Room::of(catalogue, session, &expiry, pass.terms.quota, objects_max, key.kind)?,
            };
            session.needed_quota = room.needed_quota(size).or(session.needed_quota);
            room.check(size).map(|()| (room, existing))
        });
        Ok(admitted.inspect_err(|_| self.store().note_usage(self.copy))?)
    }

    pub(super) async fn begin_put(self, key: ObjectKey, size: Option<u64>) -> Result<Write, ArchiveRefusal> {
        let begun = Instant::now();
        let slot = self.store().write_queues().enter(self.copy);
        self.store().prepare_for(self.hosted.quota).await?;
        let begin = move |gate: &Self, copy: &mut LockedCopy<'_>, pass: Pass| {
            if key.kind == ObjectKind::Locks && pass.at().is_some() {
                return Ok(Step::DiscardLock);
            }
            let (room, existing) = gate.admit(copy, &pass, key, size.unwrap_or(0))?;
            let priority = match key.kind {
                ObjectKind::Locks => Priority::Lock,
                ObjectKind::Index => Priority::Index,
                ObjectKind::Data if copy.session.has_deleted => Priority::Repack,
                _ => Priority::Backup,
            };
            // Without a lock, a full repository could be neither restored nor pruned.
            let quota = if key.kind == ObjectKind::Locks || existing.is_some() { Quota::Unlimited } else { gate.hosted.quota };
            let limits = Limits { quota, reserve_percent: pass.terms.reserve_percent, priority };
            let upload = Box::new(copy.begin_streamed(size.unwrap_or(0), limits)?);
            Ok(Step::Put { upload, room })
        };
        let step = self.enter(begin).await?;
        Ok(Write { gate: self, slot, key, begun, step })
    }

    /// Returns the upload when its file is complete and synced.
    async fn receive(
        &self,
        key: ObjectKey,
        mut upload: StreamedUpload,
        room: Room,
        unfinished: &mut Unfinished<'_>,
        body: &mut dyn Chunks,
    ) -> Result<StreamedUpload, ArchiveRefusal> {
        let mut chunk_size = self.repositories.0.permits.for_upload();
        let mut received = Received::default();
        let mut chunk_bytes = || chunk_size.next().min(self.store().batching().bytes);
        let mut chunk = received.next(body, chunk_bytes()).await?;
        while !received.is_complete && room.check(received.bytes).is_ok() {
            room.check_unfinished(unfinished.set(received.bytes))?;
            let (written, next) =
                tokio::join!(biased; self.store().write_streamed(upload, chunk), received.next(body, chunk_bytes()));
            upload = written?;
            chunk = next?;
        }
        let size = received.bytes;
        if let Err(refusal) = room.check(size) {
            // This records the refusal for the alert.
            return Err(self.enter(move |gate, copy, pass| gate.admit(copy, &pass, key, size)).await.err().unwrap_or(refusal));
        }
        let expected = (key.kind != ObjectKind::Config).then_some(key.id);
        self.store().finish_streamed(upload, chunk, expected).await
    }

    /// Checks a put again, and chooses the name of its file. The caller commits it.
    pub(super) fn accept_put(
        &self,
        copy: &mut LockedCopy<'_>,
        pass: &Pass,
        key: ObjectKey,
        begun: Instant,
        upload: StreamedUpload,
    ) -> Result<(Stored, AcceptedUpload), StoreError> {
        let size = upload.size();
        let (_, existing) = self.admit(copy, pass, key, size)?;
        if key.kind == ObjectKind::Locks {
            copy.update_merge_marker(pass.terms.fence)?;
        }
        copy.session.recent_puts.record(key, begun);
        if key.kind == ObjectKind::Snapshots {
            copy.session.has_deleted = false;
            copy.session.needed_quota = None;
        }
        // restic replaces its lock every five minutes. So the ledger also witnesses the packs of a long backup, with few reports.
        let is_progress = key.kind == ObjectKind::Locks && copy.state().has_journal();
        if is_progress || matches!(key.kind, ObjectKind::Config | ObjectKind::Snapshots) {
            self.store().note_usage(self.copy);
        }
        let stored = existing.unwrap_or_else(|| copy.new_file(key, &pass.terms, self.now()));
        if key.kind == ObjectKind::Snapshots && existing.is_none() {
            copy.with_session(|session, catalogue| {
                let is_locked = session.runs.is_locked(catalogue, self.now());
                let snapshot = Authored { arrived: stored.arrived, credential: pass.credential.id };
                session.rewrites.snapshot_stored(snapshot, catalogue.last_visible_snapshot(), is_locked);
            });
        }
        let upload = copy.accept_streamed(upload, stored.name(), pass.terms.fence)?;
        if existing.is_none() {
            copy.session.accepted.objects += 1;
            copy.session.accepted.bytes += size;
        }
        Ok((stored, upload))
    }

    /// Updates the restore points and the session after a put was committed.
    pub(super) fn conclude_put(&self, copy: &mut LockedCopy<'_>, pass: &Pass, stored: Stored) -> Result<(), StoreError> {
        let key = stored.key;
        if key.kind == ObjectKind::Snapshots {
            copy.mark_restore_point(stored, &pass.terms, self.now())?;
            // A backup reads none of the packs that it refers to.
            copy.notice_vanished();
        }
        if pass.terms.loss.is_some() {
            copy.with_session(|session, catalogue| session.healing.stored(catalogue, stored));
        }
        if key.kind == ObjectKind::Locks {
            copy.session.runs.lock_stored(key.id, pass.credential.access.can_add());
            self.report_locks(copy);
        }
        Ok(())
    }

    fn note_lock_deletion(&self, copy: &mut LockedCopy<'_>, pass: &Pass, lock: ObjectKey, was_stored: bool) {
        if let Some(fence) = self.fence(pass, copy)
            && let Some(finding) = copy.session.runs.lock_deleted(fence, lock.id, was_stored)
        {
            self.report(pass, finding);
        }
    }

    /// The names that a deletion affects, if it is allowed.
    fn deletable(&self, copy: &mut LockedCopy<'_>, pass: &Pass, key: ObjectKey) -> Result<Vec<Stored>, StoreError> {
        let with_key = copy.catalogue().with_key(key);
        let visible: Vec<_> = with_key.filter(|object| object.is_visible(pass.at())).map(|object| object.file).collect();
        if let Some(first) = visible.first() {
            // The attempt shows that the last snapshot was no backup, also if it is refused.
            if key.kind == ObjectKind::Snapshots && pass.credential.access.can_add() {
                copy.session.rewrites.snapshot_deleted(first.arrived);
            }
            self.check_write(pass, key, |access| access == Access::Backup)?;
            if key.kind != ObjectKind::Locks {
                self.check_restriction(copy, pass, key)?;
                Self::check_knows_all_snapshots(copy, pass)?;
            }
        }
        Ok(visible)
    }

    /// A prune lists the snapshots once, just after it has taken its lock, and deletes the packs that they do not need.
    fn check_knows_all_snapshots(copy: &LockedCopy<'_>, pass: &Pass) -> Result<(), StoreError> {
        let cause = if pass.terms.refuses_deletions || copy.is_merging() {
            "the repository refuses deletions until its other copies are found and merged. Try again later"
        } else if copy.has_run_from_before_merge() {
            "another copy was merged into the repository while it was locked. Run restic unlock, then the command again"
        } else {
            return Ok(());
        };
        Err(Code::AccessDenied.because(cause).into())
    }

    pub(super) async fn begin_delete(self, key: ObjectKey) -> Result<Write, ArchiveRefusal> {
        let slot = self.store().write_queues().enter(self.copy);
        self.enter(move |gate, copy, pass| gate.deletable(copy, &pass, key)).await?;
        Ok(Write { gate: self, slot, key, begun: Instant::now(), step: Step::Delete })
    }

    /// Returns the files that go to the trash. Without any, the deletion is complete: locks have no trash.
    ///
    /// `age` was measured after `begun`, so the time that follows from both is never too late.
    pub(super) fn accept_deletion(
        &self,
        copy: &mut LockedCopy<'_>,
        pass: &Pass,
        key: ObjectKey,
        age: Duration,
        begun: Instant,
    ) -> Result<Vec<Stored>, StoreError> {
        copy.add_withheld_files(|file| file.key == key)?;
        let visible = self.deletable(copy, pass, key)?;
        if key.kind == ObjectKind::Locks {
            self.note_lock_deletion(copy, pass, key, !visible.is_empty());
        }
        if visible.is_empty() {
            copy.make_durable()?;
            return Ok(Vec::new());
        }
        if copy.session.recent_puts.has_one_within(key, age, begun) {
            return Err(Code::ServerBusy.because(format!("{key} may have been uploaded again during its deletion")).into());
        }
        bursar_net::point!("repository.delete.checked");
        self.store().note_usage(self.copy);
        if key.kind == ObjectKind::Locks {
            copy.remove(visible.into_iter().map(Stored::name).collect())?;
            copy.session.runs.lock_released(key.id);
            copy.session.rewrites.lock_deleted();
            if !copy.catalogue().has_locks() {
                copy.session.read_bytes.store(0, Ordering::Relaxed);
            }
            self.report_healing(copy, pass, key.kind);
            self.report_locks(copy);
            return Ok(Vec::new());
        }
        copy.session.has_deleted = true;
        copy.session.needed_quota = None;
        Ok(visible)
    }

    /// Reports a deletion whose files are now in the trash.
    pub(super) fn conclude_deletion(&self, copy: &mut LockedCopy<'_>, pass: &Pass, key: ObjectKey) {
        self.record_access(pass, None, Some(key));
        self.report_healing(copy, pass, key.kind);
    }

    fn report_healing(&self, copy: &mut LockedCopy<'_>, pass: &Pass, deleted: ObjectKind) {
        let Some(loss) = pass.terms.loss.filter(|_| pass.terms.acceptance.is_none()) else { return };
        if let Some(at) = copy.with_session(|session, catalogue| session.healing.deleted(catalogue, loss, deleted)) {
            self.repositories.0.host.report(ClientReport::IndexRepaired { copy: self.copy, at });
        }
    }
}

impl Write {
    pub(in crate::repository) async fn finish(self, body: &mut dyn Chunks) -> Result<Contents, ArchiveRefusal> {
        let Self { gate, slot, key, begun, step } = self;
        let commit = |action| slot.commit(PendingWrite { gate: gate.clone(), key, begun, action });
        match step {
            Step::Put { upload, room } => {
                let mut unfinished = gate.repositories.0.permits.count_unfinished(gate.copy.guid);
                let stored = match gate.receive(key, *upload, room, &mut unfinished, body).await {
                    Ok(upload) => commit(Action::Put(Box::new(upload))).await,
                    Err(refusal) => Err(refusal),
                };
                gate.store().sweep().await;
                stored?;
            }
            Step::DiscardLock => discard(body).await?,
            Step::Delete => commit(Action::Delete { age: receive_age(body).await? }).await?,
        }
        Ok(Contents::without_data(0))
    }
}

/// How much of an upload has arrived.
#[derive(Default)]
struct Received {
    bytes: u64,
    is_complete: bool,
}

impl Received {
    /// Collects the data for one job. One large write and one large input are faster for the disk and for BLAKE3.
    async fn next(&mut self, body: &mut dyn Chunks, chunk_bytes: usize) -> Result<Vec<u8>, ArchiveRefusal> {
        let mut chunk = Vec::new();
        while chunk.len() < chunk_bytes && !self.is_complete {
            let bytes = body.next().await?.unwrap_or_default();
            self.bytes += bytes.len() as u64;
            self.is_complete = bytes.is_empty();
            if chunk.is_empty() {
                // Leave room for the last piece, which can exceed `chunk_bytes`.
                chunk.reserve_exact(chunk_bytes + bytes.len());
            }
            chunk.reserve_exact(bytes.len());
            chunk.extend_from_slice(&bytes);
        }
        Ok(chunk)
    }
}

async fn receive_age(body: &mut dyn Chunks) -> Result<Duration, ArchiveRefusal> {
    let (age, end) = (body.next().await?, body.next().await?);
    let nanoseconds = age.filter(|_| end.is_none()).and_then(|bytes| bytes[..].try_into().ok()).map(u64::from_be_bytes);
    nanoseconds.map(Duration::from_nanos).ok_or_else(|| Code::InvalidRequest.because("expected the age of the deletion"))
}

async fn discard(body: &mut dyn Chunks) -> Result<(), ArchiveRefusal> {
    let mut size = 0;
    while let Some(bytes) = body.next().await? {
        size += bytes.len() as u64;
        Room::of_repetition(ObjectKind::Locks).check(size)?;
    }
    Ok(())
}

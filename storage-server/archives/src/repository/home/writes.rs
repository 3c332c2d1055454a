//! Puts and deletions. Both have two steps, with the data of the client in between.
//!
//! restic deletes an object after each failed upload, and uploads it again. If that deletion took effect late, it would remove
//! an acknowledged object. So a deletion continues only if its client is still waiting, and if no put of its object has begun
//! since it reached the first server. That server sends the age of the deletion as its data.

use std::time::Duration;

use bursar_domain::{
    repository::{Access, ClientReport},
    store_point::Quota,
};
use bursar_net::Folder;
use bursar_protocol::{ArchiveRefusal, ArchiveRefusalCode as Code, ObjectKey, ObjectKind};
use bytes::Bytes;
use tokio::time::Instant;

use super::{Gate, Pass};
use crate::{
    repository::{Catalogue, Chunks, Contents, Session, Stored, quota::Room},
    store::{Limits, Priority, StoreError, StreamedUpload},
};

/// A request that waits for the data of its client.
pub(in crate::repository) struct Write {
    gate: Gate,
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

    fn check_restriction(&self, folder: &dyn Folder, pass: &Pass, key: ObjectKey) -> Result<(), StoreError> {
        let checked = self.store().with_catalogue(self.copy, folder, |catalogue, session| {
            self.fence(pass, catalogue, &session.runs).map_or(Ok(()), |fence| session.runs.check_write(fence, key))
        })?;
        let Err(fenced) = checked else { return Ok(()) };
        if let Some(finding) = fenced.finding {
            self.report(pass, finding);
        }
        Err(fenced.refusal.into())
    }

    /// Checks that an object of this size may be put. Returns how large it could be, and its name if it exists.
    fn admit(&self, folder: &dyn Folder, pass: &Pass, key: ObjectKey, size: u64) -> Result<(Room, Option<Stored>), StoreError> {
        self.check_write(pass, key, Access::can_add)?;
        self.check_restriction(folder, pass, key)?;
        let admitted = self.store().with_catalogue(self.copy, folder, |catalogue, session| {
            let existing = catalogue.find(key, None).map(|(stored, _)| stored);
            let room = match existing {
                Some(_) => Room::of_repetition(key.kind),
                None => Room::of(catalogue, session, pass.terms.quota, key.kind)?,
            };
            session.needed_quota = room.needed_quota(size).or(session.needed_quota);
            room.check(size).map(|()| (room, existing))
        })?;
        Ok(admitted.inspect_err(|_| self.store().note_usage(self.copy))?)
    }

    pub(super) async fn begin_put(self, key: ObjectKey, size: Option<u64>) -> Result<Write, ArchiveRefusal> {
        let begun = Instant::now();
        self.store().prepare_for(self.hosted.quota).await?;
        let begin = move |gate: &Self, folder: &dyn Folder, pass: Pass| {
            if key.kind == ObjectKind::Locks && pass.at().is_some() {
                return Ok(Step::DiscardLock);
            }
            let (room, existing) = gate.admit(folder, &pass, key, size.unwrap_or(0))?;
            let priority = match key.kind {
                ObjectKind::Locks => Priority::Lock,
                ObjectKind::Index => Priority::Index,
                ObjectKind::Data if gate.store().with_catalogue(gate.copy, folder, |_, session| session.has_deleted)? => {
                    Priority::Repack
                }
                _ => Priority::Backup,
            };
            // Without a lock, a full repository could be neither restored nor pruned.
            let quota = if key.kind == ObjectKind::Locks || existing.is_some() { Quota::Unlimited } else { gate.hosted.quota };
            let limits = Limits { quota, reserve_percent: pass.terms.reserve_percent, priority };
            let upload = Box::new(gate.store().begin_streamed(gate.copy, folder, size.unwrap_or(0), limits)?);
            Ok(Step::Put { upload, room })
        };
        let step = self.enter(begin).await?;
        Ok(Write { gate: self, key, begun, step })
    }

    async fn put(
        &self,
        key: ObjectKey,
        begun: Instant,
        mut upload: StreamedUpload,
        room: Room,
        body: &mut dyn Chunks,
    ) -> Result<(), ArchiveRefusal> {
        let permits = &self.repositories.0.permits;
        let mut chunk_size = permits.for_upload();
        let mut unfinished = permits.count_unfinished(self.copy.guid);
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
            return Err(self
                .enter(move |gate, folder, pass| gate.admit(folder, &pass, key, size))
                .await
                .err()
                .unwrap_or(refusal));
        }
        let expected = Some(key.id).filter(|_| key.kind != ObjectKind::Config);
        let upload = self.store().finish_streamed(upload, chunk, expected).await?;
        let commit = move |gate: &Self, folder: &dyn Folder, pass: Pass| {
            let (store, (_, existing)) = (gate.store(), gate.admit(folder, &pass, key, size)?);
            if key.kind == ObjectKind::Locks {
                store.update_merge_marker(gate.copy, folder, pass.terms.fence)?;
            }
            let stored = store.with_catalogue(gate.copy, folder, |catalogue, session| {
                session.recent_puts.record(key, begun);
                if key.kind == ObjectKind::Snapshots {
                    (session.has_deleted, session.needed_quota) = (false, None);
                }
                existing.unwrap_or(Stored {
                    key,
                    arrived: catalogue.next_time(gate.now(), pass.terms.last_deletion),
                    deleted: None,
                })
            })?;
            if matches!(key.kind, ObjectKind::Config | ObjectKind::Snapshots) {
                store.note_usage(gate.copy);
            }
            store.commit_streamed(folder, upload, stored.name(), pass.terms.fence)?;
            if key.kind == ObjectKind::Snapshots {
                // A backup reads none of the packs that it refers to.
                store.notice_vanished(gate.copy, folder);
            }
            if pass.terms.loss.is_some() {
                store.with_catalogue(gate.copy, folder, |catalogue, session| session.healing.stored(catalogue, stored))?;
            }
            if key.kind == ObjectKind::Locks {
                let can_write = pass.credential.access.can_add();
                store.with_catalogue(gate.copy, folder, |_, session| session.runs.lock_stored(key.id, can_write))?;
                gate.report_locks(folder)?;
            }
            Ok(())
        };
        self.enter(commit).await
    }

    fn note_lock_deletion(&self, folder: &dyn Folder, pass: &Pass, lock: ObjectKey, was_stored: bool) -> Result<(), StoreError> {
        let deleted = |catalogue: &mut Catalogue, session: &mut Session| {
            let fence = self.fence(pass, catalogue, &session.runs)?;
            session.runs.lock_deleted(fence, lock.id, was_stored)
        };
        if let Some(finding) = self.store().with_catalogue(self.copy, folder, deleted)? {
            self.report(pass, finding);
        }
        Ok(())
    }

    /// The names that a deletion affects, if it is allowed.
    fn deletable(&self, folder: &dyn Folder, pass: &Pass, key: ObjectKey) -> Result<Vec<Stored>, StoreError> {
        let visible: Vec<_> = self.store().with_catalogue(self.copy, folder, |catalogue, _| {
            catalogue.with_key(key).map(|(stored, _)| stored).filter(|stored| stored.is_visible(pass.at())).collect()
        })?;
        if !visible.is_empty() {
            self.check_write(pass, key, |access| access == Access::Backup)?;
            if key.kind != ObjectKind::Locks {
                self.check_restriction(folder, pass, key)?;
                self.check_knows_all_snapshots(folder, pass)?;
            }
        }
        Ok(visible)
    }

    /// A prune lists the snapshots once, just after it has taken its lock, and deletes the packs that they do not need.
    fn check_knows_all_snapshots(&self, folder: &dyn Folder, pass: &Pass) -> Result<(), StoreError> {
        let began_before_merge = |catalogue: &mut Catalogue, session: &mut Session| {
            session.is_merging || (catalogue.has_merge_marker && catalogue.has_locks())
        };
        let cause = if pass.terms.refuses_deletions {
            "the repository refuses deletions until its other copies are found and merged. Try again later"
        } else if self.store().with_catalogue(self.copy, folder, began_before_merge)? {
            "another copy was merged into the repository while it was locked. Run restic unlock, then the command again"
        } else {
            return Ok(());
        };
        Err(Code::AccessDenied.because(cause).into())
    }

    pub(super) async fn begin_delete(self, key: ObjectKey) -> Result<Write, ArchiveRefusal> {
        self.enter(move |gate, folder, pass| gate.deletable(folder, &pass, key)).await?;
        Ok(Write { gate: self, key, begun: Instant::now(), step: Step::Delete })
    }

    /// `age` was measured after `begun`, so the time that follows from both is never too late.
    fn delete(&self, folder: &dyn Folder, pass: &Pass, key: ObjectKey, age: Duration, begun: Instant) -> Result<(), StoreError> {
        let (store, copy, visible) = (self.store(), self.copy, self.deletable(folder, pass, key)?);
        if key.kind == ObjectKind::Locks {
            self.note_lock_deletion(folder, pass, key, !visible.is_empty())?;
        }
        if visible.is_empty() {
            // A killed process may have left the deletion unsynced.
            return Ok(folder.sync()?);
        }
        if store.with_catalogue(copy, folder, |_, session| session.recent_puts.has_one_within(key, age, begun))? {
            return Err(Code::ServerBusy.because(format!("{key} may have been uploaded again during its deletion")).into());
        }
        bursar_net::point!("repository.delete.checked");
        store.note_usage(copy);
        if key.kind == ObjectKind::Locks {
            store.remove_objects(copy, folder, &visible.into_iter().map(Stored::name).collect::<Vec<_>>())?;
            store.with_catalogue(copy, folder, |catalogue, session| {
                if !catalogue.has_locks() {
                    session.read_bytes = 0;
                }
            })?;
            self.report_healing(folder, pass, key.kind)?;
            return self.report_locks(folder);
        }
        let renames: Vec<_> = store.with_catalogue(copy, folder, |catalogue, session| {
            (session.has_deleted, session.needed_quota) = (true, None);
            let deleted = catalogue.next_time(self.now(), pass.terms.last_deletion);
            visible.into_iter().map(|stored| (stored.name(), catalogue.in_trash(stored, deleted).name())).collect()
        })?;
        store.rename_objects(copy, folder, &renames)?;
        self.record_access(pass, None, Some(key));
        self.report_healing(folder, pass, key.kind)
    }

    fn report_healing(&self, folder: &dyn Folder, pass: &Pass, deleted: ObjectKind) -> Result<(), StoreError> {
        let Some(loss) = pass.terms.loss.filter(|_| pass.terms.acceptance.is_none()) else { return Ok(()) };
        let note = |catalogue: &mut Catalogue, session: &mut Session| session.healing.deleted(catalogue, loss, deleted);
        if let Some(at) = self.store().with_catalogue(self.copy, folder, note)? {
            self.repositories.0.host.report(ClientReport::IndexRepaired { copy: self.copy, at });
        }
        Ok(())
    }
}

impl Write {
    pub(in crate::repository) async fn finish(self, body: &mut dyn Chunks) -> Result<Contents, ArchiveRefusal> {
        let Self { gate, key, begun, step } = self;
        match step {
            Step::Put { upload, room } => {
                let stored = gate.put(key, begun, *upload, room, body).await;
                gate.store().sweep().await;
                stored?;
            }
            Step::DiscardLock => discard(body).await?,
            Step::Delete => {
                let age = receive_age(body).await?;
                gate.enter(move |gate, folder, pass| gate.delete(folder, &pass, key, age, begun)).await?;
            }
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
    /// Collects the data for one job of the disk.
    async fn next(&mut self, body: &mut dyn Chunks, chunk_bytes: usize) -> Result<Vec<Bytes>, ArchiveRefusal> {
        // A piece keeps the whole buffer of its connection alive, so small ones are copied.
        const SHARED_BYTES_MIN: usize = 4 << 10;
        let end = self.bytes + chunk_bytes as u64;
        let mut chunk = Vec::new();
        let mut small = Vec::new();
        while self.bytes < end && !self.is_complete {
            let bytes = body.next().await?.unwrap_or_default();
            self.bytes += bytes.len() as u64;
            self.is_complete = bytes.is_empty();
            if bytes.len() < SHARED_BYTES_MIN {
                small.extend_from_slice(&bytes);
            } else {
                chunk.extend((!small.is_empty()).then(|| Bytes::from(std::mem::take(&mut small))));
                chunk.push(bytes);
            }
        }
        chunk.extend((!small.is_empty()).then(|| Bytes::from(small)));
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

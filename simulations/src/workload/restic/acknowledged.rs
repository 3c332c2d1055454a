//! What the clients of a repository have sent, and what the servers have acknowledged.
//!
//! An *era* is the time between two requests for a rollback. A command belongs to the era of its credential.

use std::collections::{BTreeMap, BTreeSet};

use bursar_domain::{ArchiveId, DeviceId, Timestamp};
use bursar_protocol::{ObjectKey, ObjectKind};
use bytes::Bytes;

use super::Credential;
use super::bounds::{Bounds, Keys, RollbackOutcome};
use crate::checks::exemptions::Cause;
use crate::workload::{DESTINATION, OFFSITE};

#[derive(Debug)]
pub struct Repository {
    pub archive: ArchiveId,
    pub(crate) device: DeviceId,
    pub(crate) destination: u64,
    pub(crate) quota_bytes: Option<u64>,
    /// `None` from the request for a rollback until its end.
    pub(super) credential: Option<Credential>,
    /// The one from before a promotion in place.
    former_credential: Option<Credential>,
    /// Those from before requests for a rollback, until one has taken place.
    replaced_credentials: Vec<Credential>,
    /// Those whose revocation the authority has acknowledged. The home may not know that yet.
    pub(super) ending_credentials: Vec<Credential>,
    /// Those whose revocation has reached the home.
    pub(super) revoked_credentials: Vec<Credential>,
    /// The time to which each rollback returns, or the end of time for a refused one. Its length is the present era.
    pub rollbacks: Vec<Timestamp>,
    /// A rollback has revoked the credentials of earlier eras.
    first_valid_era: usize,
    /// All that a client has begun to upload.
    pub objects: BTreeMap<ObjectKey, Object>,
    pub(crate) bounds: Bounds,
    /// Those that were ever acknowledged.
    pub(crate) acknowledged: Keys,
    /// Those that a client has begun to delete in the present era.
    pub(crate) deleted: Keys,
    /// The snapshots that were ever acknowledged, unless an operator has accepted their loss.
    pub snapshots: BTreeMap<ObjectKey, Snapshot>,
    /// Whether a command is uploading its key and its configuration.
    pub(super) is_being_created: bool,
    /// Those of the running commands.
    locks: BTreeMap<ObjectKey, Lock>,
    /// The first wrong response.
    pub violation: Option<String>,
}

#[derive(Debug)]
pub struct Object {
    /// Counts the objects of the repository.
    pub number: usize,
    pub contents: Bytes,
    /// The packs that a snapshot or an index names.
    pub packs: BTreeSet<ObjectKey>,
}

#[derive(Clone, Copy, Debug)]
pub struct Snapshot {
    pub era: usize,
    /// The era in which a client last began to delete it.
    pub forgotten: Option<usize>,
}

#[derive(Debug)]
struct Lock {
    is_exclusive: bool,
    /// The era of its command, once that has found no conflict.
    held_in: Option<usize>,
}

impl Repository {
    pub(super) fn new(archive: ArchiveId, device: DeviceId, credential: Credential) -> Self {
        Self {
            archive,
            device,
            destination: DESTINATION,
            quota_bytes: None,
            credential: Some(credential),
            former_credential: None,
            replaced_credentials: Vec::new(),
            ending_credentials: Vec::new(),
            revoked_credentials: Vec::new(),
            rollbacks: Vec::new(),
            first_valid_era: 0,
            objects: BTreeMap::new(),
            bounds: Bounds::default(),
            acknowledged: Keys::new(),
            deleted: Keys::new(),
            snapshots: BTreeMap::new(),
            is_being_created: false,
            locks: BTreeMap::new(),
            violation: None,
        }
    }

    /// The clients keep their files for the former home.
    pub(crate) fn use_mirror(&mut self, mirror: ArchiveId) {
        self.archive = mirror;
        self.destination = OFFSITE;
        self.former_credential.clone_from(&self.credential);
    }

    pub(crate) fn use_former_home(&mut self, archive: ArchiveId) {
        self.archive = archive;
        self.destination = DESTINATION;
        self.credential = self.former_credential.take();
    }

    pub const fn is_rolling_back(&self) -> bool {
        self.credential.is_none()
    }

    /// The snapshots that neither a client nor a rollback can have deleted at any time.
    pub(crate) fn lasting_snapshots(&self) -> impl Iterator<Item = ObjectKey> {
        let is_lasting = |snapshot: &Snapshot| snapshot.forgotten.is_none() && snapshot.era == self.rollbacks.len();
        self.snapshots.iter().filter(move |(_, snapshot)| is_lasting(snapshot)).map(|(key, _)| *key)
    }

    /// Also those that an accepted loss has spoilt.
    pub(crate) fn has_deleted_snapshots(&self) -> bool {
        self.snapshots.values().any(|snapshot| snapshot.forgotten.is_some())
            || self.deleted.iter().any(|key| key.kind == ObjectKind::Snapshots)
    }

    /// A mirror with these objects takes over, and an operator accepts the loss of all others.
    pub(crate) fn keep_only(&mut self, kept: &Keys, now: Timestamp) {
        self.lose(&(&self.acknowledged - kept));
        self.note_recovery(Cause::LostHome, now);
    }

    /// What remains of a fault after the fleet has recovered from it.
    pub(in crate::workload) fn note_recovery(&mut self, cause: Cause, now: Timestamp) {
        if cause.brings_objects_back() {
            self.bounds.allow_all_objects(now);
        }
        if let Some(credential) = &mut self.credential {
            credential.is_fenced |= cause.fences_credentials();
        }
    }

    /// An operator accepts the loss of one stored pack, and with it that of the snapshots which need it.
    pub(crate) fn give_up_pack(&mut self, choose: impl FnOnce(Vec<ObjectKey>) -> Option<ObjectKey>) -> Option<ObjectKey> {
        let pack = choose(self.bounds.least().into_iter().filter(|key| key.kind == ObjectKind::Data).collect())?;
        let snapshots = self.snapshots.keys().copied().filter(|snapshot| self.objects[snapshot].packs.contains(&pack));
        self.lose(&snapshots.chain([pack]).collect());
        Some(pack)
    }

    fn lose(&mut self, lost: &Keys) {
        self.bounds.lose(lost);
        self.snapshots.retain(|key, _| !lost.contains(key));
    }

    /// Returns `false` if it was created, or if another command does that.
    pub(super) fn begin_creation(&mut self) -> bool {
        !self.acknowledged.contains(&ObjectKey::CONFIG) && !std::mem::replace(&mut self.is_being_created, true)
    }

    pub(super) fn begin_rollback(&mut self, to: Timestamp, now: Timestamp) {
        self.replaced_credentials.extend(self.credential.take());
        self.rollbacks.push(to);
        self.bounds.begin_rollback(to, now);
        self.deleted.clear();
    }

    pub(super) fn note_rollback(&mut self, outcome: RollbackOutcome) {
        if outcome == RollbackOutcome::Refused {
            *self.rollbacks.last_mut().expect("a rollback has begun") = Timestamp(u64::MAX);
        }
        self.bounds.note_rollback(outcome);
    }

    /// The authority issues a credential only after the home has carried a rollback out.
    pub(super) fn use_credential(&mut self, credential: Credential, now: Timestamp) {
        self.credential = Some(credential);
        if self.bounds.end_rollback(now) {
            self.first_valid_era = self.rollbacks.len();
            self.revoked_credentials.append(&mut self.replaced_credentials);
            self.revoked_credentials.append(&mut self.ending_credentials);
        }
    }

    /// `None` if the requests of this era must have no effect any more.
    pub(super) fn bounds_of(&mut self, era: usize) -> Option<&mut Bounds> {
        (era >= self.first_valid_era).then_some(&mut self.bounds)
    }

    pub(super) fn acknowledge(&mut self, key: ObjectKey, era: usize) {
        self.acknowledged.insert(key);
        if key.kind == ObjectKind::Snapshots {
            self.snapshots.insert(key, Snapshot { era, forgotten: None });
        }
    }

    pub(super) fn begin_deletion(&mut self, key: ObjectKey, era: usize, now: Timestamp) {
        let Some(bounds) = self.bounds_of(era) else { return };
        bounds.begin_deletion(key, now);
        self.deleted.insert(key);
        if let Some(snapshot) = self.snapshots.get_mut(&key) {
            snapshot.forgotten = Some(self.rollbacks.len());
        }
    }

    /// For a snapshot that is listed. A rollback that brings a forgotten one back must also bring its data back.
    pub(super) fn must_have_data(&self, snapshot: ObjectKey, era: usize) -> bool {
        self.snapshots.get(&snapshot).is_some_and(|snapshot| snapshot.forgotten != Some(era))
    }

    pub(super) fn request_lock(&mut self, key: ObjectKey, is_exclusive: bool) {
        self.locks.insert(key, Lock { is_exclusive, held_in: None });
    }

    /// `None` if the command of the other lock has ended.
    pub(super) fn conflicts(&self, own: ObjectKey, other: ObjectKey) -> Option<bool> {
        Some(self.locks.get(&other)?.is_exclusive || self.locks[&own].is_exclusive)
    }

    /// Returns a conflicting lock that another command of the era holds.
    pub(super) fn hold_lock(&mut self, key: ObjectKey, era: usize) -> Option<ObjectKey> {
        let mut held = self.locks.iter().filter(|(_, lock)| lock.held_in == Some(era)).map(|(other, _)| *other);
        let conflict = held.find(|other| self.conflicts(key, *other) == Some(true));
        self.locks.entry(key).and_modify(|lock| lock.held_in = Some(era));
        conflict
    }

    pub(super) fn release_lock(&mut self, key: ObjectKey) {
        self.locks.remove(&key);
    }
}

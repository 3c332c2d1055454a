//! What the clients of a repository have sent, and what the servers have acknowledged.
//!
//! An *era* is the time between two requests for a rollback. A command belongs to the era of its credential.

use std::collections::{BTreeMap, BTreeSet};

use bursar_domain::{ArchiveId, Timestamp};
use bursar_protocol::{ObjectKey, ObjectKind};
use bytes::Bytes;

use super::Credential;
use super::timeline::{RollbackOutcome, Timeline};
use crate::checks::invariants::FaultContext;
use crate::workload::{DESTINATION, OFFSITE};

#[derive(Debug)]
pub struct Repository {
    pub archive: ArchiveId,
    pub(crate) device: u64,
    pub(crate) destination: u64,
    pub(crate) quota_bytes: Option<u64>,
    /// `None` from the request for a rollback until its end.
    pub(super) credential: Option<Credential>,
    /// The one from before a promotion in place.
    former_credential: Option<Credential>,
    /// The time to which each rollback returns, or the end of time for a refused one. Its length is the present era.
    pub rollbacks: Vec<Timestamp>,
    /// All that a client has begun to upload.
    pub objects: BTreeMap<ObjectKey, Object>,
    /// Those that were acknowledged in the present era, unless a client has begun to delete them.
    pub(super) stored: BTreeSet<ObjectKey>,
    /// Those that were ever acknowledged.
    pub(crate) acknowledged: BTreeSet<ObjectKey>,
    /// Those that a client has begun to delete in the present era. A later put takes one out again.
    pub(crate) deleted: BTreeSet<ObjectKey>,
    /// Those that a fault has damaged in the home or in the mirror, while the other copy had them.
    pub(crate) damaged: BTreeSet<ObjectKey>,
    /// The snapshots that were ever acknowledged, unless an operator has accepted their loss.
    pub snapshots: BTreeMap<ObjectKey, Snapshot>,
    timeline: Timeline,
    /// Those of the running commands.
    locks: BTreeMap<ObjectKey, Lock>,
    /// From a loss of history until all copies are merged, the home may lack objects.
    pub(crate) is_scattered: bool,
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
    pub(super) fn new(archive: ArchiveId, device: u64, credential: Credential) -> Self {
        Self {
            archive,
            device,
            destination: DESTINATION,
            quota_bytes: None,
            credential: Some(credential),
            former_credential: None,
            rollbacks: Vec::new(),
            objects: BTreeMap::new(),
            stored: BTreeSet::new(),
            acknowledged: BTreeSet::new(),
            deleted: BTreeSet::new(),
            damaged: BTreeSet::new(),
            snapshots: BTreeMap::new(),
            timeline: Timeline::default(),
            locks: BTreeMap::new(),
            is_scattered: false,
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

    /// Whether a file ends with the contents of an object.
    pub(crate) fn is_intact(&self, key: &ObjectKey, file: &Bytes) -> bool {
        self.objects.get(key).is_some_and(|object| file.ends_with(&object.contents))
    }

    /// The snapshots that neither a client nor a rollback can have deleted.
    pub(crate) fn lasting_snapshots(&self) -> impl Iterator<Item = ObjectKey> {
        let is_lasting = |snapshot: &Snapshot| snapshot.forgotten.is_none() && snapshot.era == self.rollbacks.len();
        self.snapshots.iter().filter(move |(_, snapshot)| is_lasting(snapshot)).map(|(key, _)| *key)
    }

    /// The snapshots that are certain to be visible, after all deletions and rollbacks.
    pub(crate) fn expected_snapshots(&self, faults: &dyn FaultContext) -> impl Iterator<Item = &ObjectKey> {
        self.snapshots.keys().filter(move |key| self.timeline.must_have(key, |time| faults.clock_errors_until(time)))
    }

    /// An operator accepts the loss of all other objects.
    pub(crate) fn keep_only(&mut self, kept: &BTreeSet<ObjectKey>) {
        self.stored.retain(|key| kept.contains(key));
        self.snapshots.retain(|key, _| kept.contains(key));
    }

    /// An operator accepts the loss of one stored pack, and with it that of the snapshots which need it.
    pub(crate) fn give_up_pack(&mut self, choose: impl FnOnce(Vec<ObjectKey>) -> Option<ObjectKey>) -> Option<ObjectKey> {
        let pack = choose(self.stored.iter().copied().filter(|key| key.kind == ObjectKind::Data).collect())?;
        self.stored.remove(&pack);
        self.snapshots.retain(|snapshot, _| !self.objects[snapshot].packs.contains(&pack));
        Some(pack)
    }

    pub(super) fn begin_rollback(&mut self, to: Timestamp, now: Timestamp) {
        self.credential = None;
        self.rollbacks.push(to);
        self.timeline.begin_rollback(to, now);
        self.stored.clear();
        self.deleted.clear();
    }

    pub(super) fn note_refused_rollback(&mut self, era: usize) {
        self.rollbacks[era] = Timestamp(u64::MAX);
        self.timeline.end_rollback(era, RollbackOutcome::Refused);
    }

    /// The authority issues a credential only after the home has carried the rollback out.
    pub(super) fn note_accepted_rollback(&mut self, era: usize, now: Timestamp) {
        if self.credential.is_some() {
            self.timeline.end_rollback(era, RollbackOutcome::CompleteAt(now));
        }
    }

    pub(super) fn acknowledge(&mut self, key: ObjectKey, era: usize, now: Timestamp) {
        self.acknowledged.insert(key);
        self.deleted.remove(&key);
        if era == self.rollbacks.len() {
            self.stored.insert(key);
        }
        if key.kind == ObjectKind::Snapshots {
            self.snapshots.insert(key, Snapshot { era, forgotten: None });
            self.timeline.acknowledge(key, era, now);
        }
    }

    /// The size of those of the given objects that are still stored, without locks.
    pub(super) fn bytes_still_stored(&self, keys: &BTreeSet<ObjectKey>) -> u64 {
        let counted = keys.intersection(&self.stored).filter(|key| key.kind != ObjectKind::Locks);
        counted.map(|key| self.objects[key].contents.len() as u64).sum()
    }

    pub(super) fn begin_deletion(&mut self, key: ObjectKey, now: Timestamp) {
        self.stored.remove(&key);
        self.deleted.insert(key);
        if let Some(snapshot) = self.snapshots.get_mut(&key) {
            snapshot.forgotten = Some(self.rollbacks.len());
            self.timeline.forget(key, now);
        }
    }

    /// For a snapshot that is listed. A rollback that brings a forgotten one back must also bring its data back.
    pub(super) fn must_have_data(&self, snapshot: ObjectKey, era: usize) -> bool {
        self.snapshots.get(&snapshot).is_some_and(|snapshot| snapshot.forgotten != Some(era))
    }

    /// A rollback excuses what the commands of earlier eras see.
    pub(super) fn report(&mut self, era: usize, detail: String) {
        if era == self.rollbacks.len() && !self.is_scattered {
            self.violation.get_or_insert(detail);
        }
    }

    pub(super) fn request_lock(&mut self, key: ObjectKey, is_exclusive: bool) {
        self.locks.insert(key, Lock { is_exclusive, held_in: None });
    }

    /// `None` if the command of the other lock has ended.
    pub(super) fn conflicts(&self, own: ObjectKey, other: ObjectKey) -> Option<bool> {
        Some(self.locks.get(&other)?.is_exclusive || self.locks[&own].is_exclusive)
    }

    pub(super) fn hold_lock(&mut self, key: ObjectKey, era: usize) {
        let mut held = self.locks.iter().filter(|(_, lock)| lock.held_in == Some(era)).map(|(other, _)| *other);
        if let Some(other) = held.find(|other| self.conflicts(key, *other) == Some(true)) {
            self.report(era, format!("two clients hold the conflicting {key} and {other}"));
        }
        self.locks.entry(key).and_modify(|lock| lock.held_in = Some(era));
    }

    pub(super) fn release_lock(&mut self, key: ObjectKey) {
        self.locks.remove(&key);
    }
}

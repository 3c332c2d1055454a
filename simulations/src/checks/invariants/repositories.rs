//! `snapshots-intact`: each acknowledged snapshot of restic is durable, with its packs and an index for each, until a client
//! forgets it or a rollback returns to a time before it. A rollback brings back the snapshots of its time.
//! `repositories-consistent`: the clients see complete listings and the bytes that were put, and never hold conflicting locks.
//!
//! The disks are read without the production code. Which snapshots they must have follows from the times of the clients alone.

use std::collections::{BTreeMap, BTreeSet};

use bursar_domain::{State, mirror};
use bursar_protocol::{ObjectKey, ObjectKind};
use bytes::Bytes;

use super::archives::{OBJECT_PREFIX, directory_of, directory_of_copy};
use super::copies::files_of_copy;
use super::{FaultContext, InvariantViolation, broken};
use crate::system::fleet::Fleet;
use crate::workload::restic::Repository;

const INTACT: &str = "snapshots-intact";
const CONSISTENT: &str = "repositories-consistent";

pub(super) fn check_new(
    state: &State,
    fleet: &Fleet,
    repositories: &[Repository],
    faults: &dyn FaultContext,
) -> Result<(), InvariantViolation> {
    for repository in repositories {
        let Some(archive) = state.archives().get(repository.archive) else { continue };
        let mut files = Files::default();
        files.add(repository, files_of_copy(fleet, archive.home.server, &directory_of_copy(state, archive.home)));
        // The journal that is compared here can lag behind a move, and a drain leaves unreadable objects in its source.
        if files.check(repository, faults).is_err() {
            for store_point in state.store_points().iter() {
                let (disks, directory) = (fleet.disks_of(store_point.server), directory_of(store_point));
                let copies = disks.durable_entries(&directory).unwrap_or_default().into_keys();
                for copy in copies {
                    if copy.starts_with(&archive.guid.to_string()) {
                        files.add(repository, files_of_copy(fleet, store_point.server, &directory.join(copy)));
                    } else if mirror::all_of(state, archive).any(|row| copy.starts_with(&row.guid.to_string())) {
                        files.add_repairs(repository, disks.durable_entries(&directory.join(copy)));
                    }
                }
            }
            files.check(repository, faults).map_err(|detail| broken(INTACT, format!("in {}, {detail}", archive.id)))?;
        }
        if let Some(detail) = &repository.violation {
            return Err(broken(CONSISTENT, format!("in {}, {detail}", archive.id)));
        }
    }
    Ok(())
}

/// What the name of a file in a repository [says](super::copies). It is `object.TYPE.ID.ARRIVED`, with a further time in the trash.
#[derive(Clone, Copy)]
pub(crate) struct StoredFile {
    pub key: ObjectKey,
    pub(super) deleted: Option<u64>,
}

impl StoredFile {
    pub(crate) fn parse(file: &str) -> Option<Self> {
        Self::of_object(file.strip_prefix(OBJECT_PREFIX)?)
    }

    pub(super) fn of_object(name: &str) -> Option<Self> {
        let [kind, id, _arrived, ref deleted @ ..] = name.split('.').collect::<Vec<_>>()[..] else { return None };
        let deleted = deleted.first().map(|deleted| deleted.parse()).transpose().ok()?;
        Some(Self { key: ObjectKey::parse(kind, id)?, deleted })
    }
}

/// The objects in the directories of an archive.
#[derive(Default)]
struct Files {
    /// The intact ones, without the trash.
    present: BTreeSet<ObjectKey>,
}

impl Files {
    fn add(&mut self, repository: &Repository, directory: Option<BTreeMap<String, Option<Bytes>>>) {
        for (name, file) in directory.into_iter().flatten() {
            let (Some(StoredFile { key, deleted }), Some(file)) = (StoredFile::parse(&name), file) else { continue };
            self.present.extend((deleted.is_none() && repository.is_intact(&key, &file)).then_some(key));
        }
    }

    /// A mirror counts only for what the home may have lost. It can have that in its trash.
    fn add_repairs(&mut self, repository: &Repository, mirror: Option<BTreeMap<String, Option<Bytes>>>) {
        let files = mirror.into_iter().flatten().filter_map(|(name, file)| Some((StoredFile::parse(&name)?.key, file?)));
        let intact = files.filter(|(key, file)| repository.is_intact(key, file)).map(|(key, _)| key);
        self.present.extend(intact.filter(|key| repository.is_scattered || repository.damaged.contains(key)));
    }

    fn check(&self, repository: &Repository, faults: &dyn FaultContext) -> Result<(), String> {
        let indexes = self.present.iter().filter(|key| key.kind == ObjectKind::Index);
        let indexed: BTreeSet<_> = indexes.flat_map(|index| &repository.objects[index].packs).collect();
        for key in repository.expected_snapshots(faults) {
            let packs = &repository.objects[key].packs;
            if let Some(lost) = [key].into_iter().chain(packs).find(|needed| !self.present.contains(needed)) {
                return Err(format!("{key} was acknowledged, but {lost} is not durable"));
            }
            // A rollback replaces the indexes in several steps.
            if let Some(pack) = packs.iter().find(|pack| !indexed.contains(pack) && !repository.is_rolling_back()) {
                return Err(format!("{key} was acknowledged, but no durable index has {pack}"));
            }
        }
        Ok(())
    }
}

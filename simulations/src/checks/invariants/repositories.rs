//! `snapshots-intact`: each acknowledged snapshot of restic is durable, with its packs and an index for each, until a client
//! forgets it or a rollback returns to a time before it. A rollback brings back the snapshots of its time.
//! `repositories-consistent`: the clients see complete listings and the bytes that were put, and never hold conflicting locks.
//!
//! The disks are read without the production code.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use bursar_domain::{State, Timestamp};
use bursar_protocol::{ObjectKey, ObjectKind};
use bytes::Bytes;

use super::archives::{directory_of, directory_of_copy};
use super::{InvariantViolation, broken};
use crate::system::fleet::Fleet;
use crate::workload::restic::{Repository, Snapshot};

const INTACT: &str = "snapshots-intact";
const CONSISTENT: &str = "repositories-consistent";

pub(super) fn check_new(state: &State, fleet: &Fleet, repositories: &[Repository]) -> Result<(), InvariantViolation> {
    for repository in repositories {
        let Some(archive) = state.archives().get(repository.archive) else { continue };
        let mut files = Files::default();
        files.add(fleet.disks_of(archive.home.server).durable_entries(&directory_of_copy(state, archive.home)));
        // The journal that is compared here can lag behind a move, and a drain leaves unreadable objects in its source.
        if files.check(repository).is_err() {
            for store_point in state.store_points().iter() {
                let (disks, directory) = (fleet.disks_of(store_point.server), directory_of(store_point));
                let copies = disks.durable_entries(&directory).unwrap_or_default().into_keys();
                for copy in copies.filter(|copy| copy.starts_with(&archive.guid.to_string())) {
                    files.add(disks.durable_entries(&directory.join(copy)));
                }
            }
            files.check(repository).map_err(|detail| broken(INTACT, format!("in {}, {detail}", archive.id)))?;
        }
        if let Some(detail) = &repository.violation {
            return Err(broken(CONSISTENT, format!("in {}, {detail}", archive.id)));
        }
    }
    Ok(())
}

/// The objects in the directories of an archive.
#[derive(Default)]
struct Files {
    /// Without the trash.
    present: BTreeMap<ObjectKey, Bytes>,
    last_arrivals: BTreeMap<ObjectKey, Timestamp>,
    /// With the times from the arrival to the deletion.
    trash: Vec<(ObjectKey, Range<u64>)>,
}

impl Files {
    /// The name of a file is `object.TYPE.ID.ARRIVED`, with a further time in the trash.
    fn add(&mut self, directory: Option<BTreeMap<String, Option<Bytes>>>) {
        for (name, file) in directory.into_iter().flatten() {
            let ["object", kind, id, arrived, ref deleted @ ..] = name.split('.').collect::<Vec<_>>()[..] else { continue };
            let (Some(key), Ok(arrived), Some(file)) = (ObjectKey::parse(kind, id), arrived.parse(), file) else { continue };
            let last = self.last_arrivals.entry(key).or_insert(Timestamp(0));
            *last = Timestamp(arrived).max(*last);
            self.trash.extend(deleted.first().and_then(|deleted| deleted.parse().ok()).map(|deleted| (key, arrived..deleted)));
            self.present.extend(deleted.is_empty().then_some((key, file)));
        }
    }

    fn check(&self, repository: &Repository) -> Result<(), String> {
        let has = |key: &ObjectKey| self.present.get(key).is_some_and(|file| file.ends_with(&repository.objects[key].contents));
        let indexes = self.present.keys().filter(|key| key.kind == ObjectKind::Index && has(key));
        let indexed: BTreeSet<_> = indexes.flat_map(|index| &repository.objects[index].packs).collect();
        for (key, Snapshot { era, forgotten }) in &repository.snapshots {
            let is_rolled_back = |to: &Timestamp| self.last_arrivals.get(key).is_none_or(|arrived| arrived > to);
            let was_there = |to: &Timestamp| self.trash.iter().any(|(other, period)| other == key && period.contains(&to.0));
            let is_brought_back = !repository.is_rolling_back()
                && *forgotten != Some(repository.rollbacks.len())
                && repository.rollbacks.last().is_some_and(was_there);
            if !is_brought_back && (forgotten.is_some() || repository.rollbacks[*era..].iter().any(is_rolled_back)) {
                continue;
            }
            let packs = &repository.objects[key].packs;
            if let Some(lost) = [key].into_iter().chain(packs).find(|needed| !has(needed)) {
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

//! `archives-intact`: the home of an archive has every acknowledged change, durably and at any time. So neither is a home
//! switched before its copy is complete, nor deleted before the switch. If a fault has damaged an object there, another
//! copy has it. `moves-finish`: without faults, each move ends, damaged homes are repaired, and only the homes remain on the disks.
//! During emergencies, any copy may have an object, until operators have adopted all copies, and a merge may bring a deleted one
//! back.
//!
//! The disks are read without the production code, and only what is certain to survive a power loss counts.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use bursar_domain::archive::{Archive, CopyId, Location, Status};
use bursar_domain::store_point::StorePoint;
use bursar_domain::{ArchiveId, Cursor, DestinationId, Hash, State};
use bursar_protocol::ObjectName;
use bytes::Bytes;

use super::copies::files_of_copy;
use super::{FaultContext, InvariantViolation, broken};
use crate::system::fleet::Fleet;
use crate::workload::{Acknowledged, Backups, OFFSITE};

const INTACT: &str = "archives-intact";
const FINISH: &str = "moves-finish";
/// The file of an object has this prefix, and a header with the hash before the contents.
pub(super) const OBJECT_PREFIX: &str = "object.";
pub(crate) const HEADER_BYTES: u64 = 56;

/// The entries of a directory, each file with its contents.
pub(super) type Files = BTreeMap<String, Option<Bytes>>;

pub(super) fn check_new(state: &State, fleet: &Fleet, backups: &Backups) -> Result<(), InvariantViolation> {
    if let Some(detail) = &backups.wrong_read {
        return Err(broken(INTACT, detail));
    }
    if backups.has_emergencies {
        return check_stored(
            backups.objects.iter(),
            "any disk",
            state.store_points().iter().flat_map(|row| copies_on(fleet, row)),
        );
    }
    let revision = state.revision();
    let mut homes = BTreeMap::new();
    for archive in state.archives().iter().filter(|archive| archive.status.is_stored()) {
        let path = directory_of_copy(state, archive.home);
        let missing = || format!("at revision {revision}, {} has no durable directory {}", archive.id, path.display());
        let files = fleet.disks_of(archive.home.server).durable_entries(&path).ok_or_else(|| broken(INTACT, missing()))?;
        homes.insert(archive.id, (path, files, archive.damage.is_some()));
    }
    // A node can issue a ticket and stop before its newest records are compared.
    for ((archive, name), acknowledged) in backups.objects.iter().filter(|(_, acknowledged)| acknowledged.since <= revision) {
        let homeless = || broken(INTACT, format!("at revision {revision}, {archive} with the object {name} has no home"));
        let (path, files, is_reported) = homes.get(archive).ok_or_else(homeless)?;
        let file = files.get(&file_of_object(name)).and_then(Option::as_ref);
        let Err(fault) = check_object(acknowledged.stored.as_ref(), file) else { continue };
        let detail = format!("at revision {revision}, the object {name} of {archive} {fault} in {}", path.display());
        // A drain leaves out what its source cannot read, and must report that.
        let is_excused = backups.damaged.contains(&(*archive, name.clone())) || (*is_reported && file.is_none());
        let Some(stored) = acknowledged.stored.as_ref().filter(|_| is_excused) else {
            return Err(broken(INTACT, detail));
        };
        if !is_on_any_disk(state, fleet, name, stored) {
            return Err(broken(INTACT, format!("{detail}, and its last intact copy was deleted")));
        }
    }
    Ok(())
}

/// Each name is used once, in all archives.
fn is_on_any_disk(state: &State, fleet: &Fleet, name: &ObjectName, stored: &(Hash, Bytes)) -> bool {
    state.store_points().iter().flat_map(|row| copies_on(fleet, row)).any(|files| is_intact(&files, name, stored))
}

/// The files of each directory on a store point.
pub(super) fn copies_on<'f>(fleet: &'f Fleet, store_point: &StorePoint) -> impl Iterator<Item = Files> + use<'f> {
    let (disks, directory) = (fleet.disks_of(store_point.server), directory_of(store_point));
    let copies = disks.durable_entries(&directory).unwrap_or_default().into_keys();
    let server = store_point.server;
    copies.filter_map(move |copy| files_of_copy(fleet, server, &directory.join(copy)))
}

/// Checks that each object that was put and not deleted is intact in one of the copies, which are in `place`.
fn check_stored<'b>(
    objects: impl Iterator<Item = (&'b (ArchiveId, ObjectName), &'b Acknowledged)>,
    place: &str,
    copies: impl Iterator<Item = Files>,
) -> Result<(), InvariantViolation> {
    let stored = objects.filter_map(|((_, name), object)| Some((file_of_object(name), object.stored.as_ref()?)));
    let mut missing: BTreeMap<_, _> = stored.collect();
    if missing.is_empty() {
        return Ok(());
    }
    for (name, file) in copies.flatten() {
        if missing.get(&name).is_some_and(|stored| check_object(Some(stored), file.as_ref()).is_ok()) {
            missing.remove(&name);
        }
    }
    missing.keys().next().map_or(Ok(()), |name| Err(broken(INTACT, format!("{name} was acknowledged, but is not on {place}"))))
}

pub(super) fn is_intact(files: &Files, name: &ObjectName, stored: &(Hash, Bytes)) -> bool {
    check_object(Some(stored), files.get(&file_of_object(name)).and_then(Option::as_ref)).is_ok()
}

fn check_object(stored: Option<&(Hash, Bytes)>, file: Option<&Bytes>) -> Result<(), &'static str> {
    match (stored, file) {
        (None, None) => Ok(()),
        (None, Some(_)) => Err("was deleted, but exists"),
        (Some(_), None) => Err("was acknowledged, but is not durable"),
        (Some((hash, contents)), Some(file)) => {
            let header = file.strip_suffix(&contents[..]).ok_or("has other contents")?;
            if header.windows(hash.0.len()).any(|found| found == hash.0) { Ok(()) } else { Err("has another hash") }
        }
    }
}

pub(super) fn check_final(
    state: &State,
    fleet: &Fleet,
    backups: &Backups,
    fault_context: &dyn FaultContext,
) -> Result<(), InvariantViolation> {
    let stays_damaged = |archive: &Archive| may_stay_damaged(state, fleet, fault_context, archive);
    for row in state.moves().iter() {
        let is_kept = state.archives().get(row.archive).is_some_and(|archive| stays_damaged(archive));
        if row.stage.is_active() || (row.cleanup.is_some() && !is_kept) {
            return Err(broken(FINISH, format!("{} is {:?}, with the cleanup {:?}", row.id, row.stage, row.cleanup)));
        }
    }
    if backups.has_emergencies {
        let objects =
            backups.objects.iter().filter(|((id, _), _)| !state.archives().get(*id).is_some_and(|row| stays_damaged(row)));
        let homes = state
            .archives()
            .iter()
            .filter(|archive| archive.status.is_stored() && !archive.is_mirror())
            .map(|archive| archive.home);
        let homes = homes.filter_map(|home| fleet.disks_of(home.server).durable_entries(&directory_of_copy(state, home)));
        check_stored(objects, "the disk of a home", homes)?;
    }
    for archive in
        state.archives().iter().filter(|archive| !stays_damaged(archive) && !matches!(archive.status, Status::Lost { .. }))
    {
        let files =
            fleet.disks_of(archive.home.server).durable_entries(&directory_of_copy(state, archive.home)).unwrap_or_default();
        for key @ (_, name) in backups.damaged.iter().filter(|(damaged, _)| *damaged == archive.id) {
            if backups
                .objects
                .get(key)
                .and_then(|object| object.stored.as_ref())
                .is_some_and(|stored| !is_intact(&files, name, stored))
            {
                return Err(broken(FINISH, format!("the object {name} of {} is not repaired", archive.id)));
            }
        }
        let (guid, home) = (archive.guid.to_string(), directory_of_copy(state, archive.home));
        for store_point in state.store_points().iter() {
            let (disks, path) = (fleet.disks_of(store_point.server), directory_of(store_point));
            let mut entries = disks.durable_entries(&path).unwrap_or_default();
            entries.retain(|name, _| !disks.has_lost_removal(&path.join(name)));
            // An attached store point has the directory of a retired one.
            let is_home = |name: &str| store_point.server == archive.home.server && path.join(name) == home;
            // The ledger records no empty copy without an archive. Its successor has its GUID, and gets it with the daily survey.
            let is_former_mirror = |name: &str| {
                let files = || disks.durable_entries(&path.join(name)).unwrap_or_default();
                let is_older = |at: Cursor| at.epoch != state.epoch() || at.revision < archive.created.revision;
                archive.destination == DestinationId(OFFSITE)
                    && CopyId::parse(name).is_some_and(|copy| is_older(copy.generation))
                    && files().keys().all(|file| object_of_file(file).is_none())
            };
            if let Some(name) = entries.keys().find(|name| name.starts_with(&guid) && !is_home(name) && !is_former_mirror(name)) {
                return Err(broken(FINISH, format!("{} has the copy {name} in {} besides its home", archive.id, path.display())));
            }
        }
    }
    Ok(())
}

/// An object that could not be read counts as damaged until the next scrub, and so long its leftover copies are kept.
pub(super) fn may_stay_damaged(state: &State, fleet: &Fleet, fault_context: &dyn FaultContext, archive: &Archive) -> bool {
    let (process, path) = (fleet.process_of(archive.home.server), store_point_of(state, archive.home).path.as_str());
    archive.damage.is_some()
        && (fault_context.archive_disk_ever_failed(process, path) || fault_context.both_inventories_ever_failed(process, path))
}

/// A vanished file does not count, although it stays durable until its directory is synced.
pub(crate) fn has_objects(state: &State, fleet: &Fleet, copy: Location) -> bool {
    let (disks, directory) = (fleet.disks_of(copy.server), directory_of_copy(state, copy));
    let files = disks.durable_entries(&directory).unwrap_or_default();
    files.keys().any(|name| name.starts_with(OBJECT_PREFIX) && disks.is_visible(&directory.join(name)))
}

pub(crate) fn directory_of_copy(state: &State, location: Location) -> PathBuf {
    directory_of(store_point_of(state, location)).join(location.copy.to_string())
}

pub(crate) fn file_of_object(name: &ObjectName) -> String {
    format!("{OBJECT_PREFIX}{name}")
}

pub(crate) fn object_of_file(file: &str) -> Option<ObjectName> {
    ObjectName::parse(file.strip_prefix(OBJECT_PREFIX)?).ok()
}

pub(super) fn store_point_of(state: &State, location: Location) -> &StorePoint {
    state.store_points().get(location.store_point).expect("the journal has created it, and keeps removed ones")
}

pub(super) fn directory_of(store_point: &StorePoint) -> PathBuf {
    Path::new(store_point.path.as_str()).join(&store_point.directory)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn file_must_match_the_last_acknowledged_change() {
        let stored = (Hash::of(b"contents"), Bytes::from_static(b"contents"));
        let file = |hash: Hash, contents: &[u8]| Bytes::from([b"header", &hash.0[..], contents].concat());
        let intact = file(stored.0, b"contents");
        assert_eq!(check_object(Some(&stored), Some(&intact)), Ok(()));
        assert_eq!(check_object(None, None), Ok(()));
        assert_eq!(check_object(None, Some(&intact)), Err("was deleted, but exists"));
        assert_eq!(check_object(Some(&stored), None), Err("was acknowledged, but is not durable"));
        assert_eq!(check_object(Some(&stored), Some(&file(stored.0, b"cont"))), Err("has other contents"));
        assert_eq!(check_object(Some(&stored), Some(&file(Hash::ZERO, b"contents"))), Err("has another hash"));
    }
}

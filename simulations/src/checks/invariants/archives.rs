//! `archives-intact`: the home of an archive has every acknowledged change, durably and at any time. So neither is a home
//! switched before its copy is complete, nor deleted before the switch. If a fault has damaged an object there, another
//! copy has it. `moves-finish`: without faults, each move ends, damaged homes are repaired, and only the homes remain on the disks.
//! While a device has an [exemption](crate::checks::exemptions), any copy may have its objects.
//!
//! The disks are read without the production code, and only what is certain to survive a power loss counts.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use bursar_domain::archive::{Archive, CopyId, Location, Status};
use bursar_domain::store_point::StorePoint;
use bursar_domain::{Cursor, DestinationId, DeviceId, Hash, State};
use bursar_protocol::ObjectName;
use bytes::Bytes;

use super::copies::files_of_copy;
use super::{FaultContext, InvariantViolation, broken};
use crate::checks::exemptions::Cause;
use crate::system::fleet::Fleet;
use crate::workload::{Acknowledged, Backups, OFFSITE};

const INTACT: &str = "archives-intact";
const FINISH: &str = "moves-finish";
/// The file of an object has this prefix, and a header with the hash before the contents.
pub(super) const OBJECT_PREFIX: &str = "object.";
pub(crate) const HEADER_BYTES: u64 = 56;

/// The entries of a directory, each file with its contents.
pub(super) type Files = BTreeMap<String, Option<Bytes>>;

/// The durable files of an archive that is no mirror. A device has two of them from a promotion in place until the failback.
struct Home {
    files: Files,
    is_damage_reported: bool,
}

pub(super) fn check_new(state: &State, fleet: &Fleet, backups: &Backups) -> Result<(), InvariantViolation> {
    if let Some(detail) = &backups.wrong_read {
        return Err(broken(INTACT, detail));
    }
    let revision = state.revision();
    let homes = homes(state, fleet, backups)?;
    // A node can issue a ticket and stop before its newest records are compared.
    for (key, object) in backups.objects.iter().filter(|(_, object)| object.since <= revision) {
        let (archive, name) = key;
        let device = backups.owners[name];
        let own_homes = homes.get(&device).map_or(&[][..], Vec::as_slice);
        let Err(fault) = check_homes(own_homes, name, object) else { continue };
        let detail = format!("at revision {revision}, the object {name} of {archive} {fault} in its home");
        let is_damaged = object.stored.is_some() && backups.damaged.contains(key);
        // A drain leaves out what its source cannot read, and must report that. `no-false-damage` asks for the fault.
        let is_left_out = object.stored.is_some()
            && own_homes.iter().any(|home| home.is_damage_reported && !home.files.contains_key(&file_of_object(name)));
        let is_excused = backups.exemptions.excuse_if(is_damaged, device, Cause::DamagedFile)
            || backups.exemptions.excuse_home(device)
            || backups.exemptions.excuse_if(is_left_out, device, Cause::FailedDisk);
        if !is_excused {
            return Err(broken(INTACT, detail));
        }
        if object.stored.as_ref().is_some_and(|stored| !is_on_any_disk(state, fleet, name, stored)) {
            return Err(broken(INTACT, format!("{detail}, and its last intact copy was deleted")));
        }
    }
    Ok(())
}

fn homes(state: &State, fleet: &Fleet, backups: &Backups) -> Result<BTreeMap<DeviceId, Vec<Home>>, InvariantViolation> {
    let mut homes = BTreeMap::<_, Vec<_>>::new();
    for archive in backups.archives(state) {
        let path = directory_of_copy(state, archive.home);
        let files = fleet.disks_of(archive.home.server).durable_entries(&path);
        if files.is_none() && !backups.exemptions.excuse_any_copy(archive.device) {
            let detail = format!("at revision {}, {} has no durable directory {}", state.revision(), archive.id, path.display());
            return Err(broken(INTACT, detail));
        }
        if let Some(files) = files.filter(|_| !archive.is_mirror()) {
            homes.entry(archive.device).or_default().push(Home { files, is_damage_reported: archive.damage.is_some() });
        }
    }
    Ok(homes)
}

fn check_homes(homes: &[Home], name: &ObjectName, object: &Acknowledged) -> Result<(), &'static str> {
    let mut checked = check_object(object.stored.as_ref(), None);
    for home in homes {
        checked = check_object(object.stored.as_ref(), home.files.get(&file_of_object(name)).and_then(Option::as_ref));
        if checked.is_ok() {
            break;
        }
    }
    checked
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
    let stays_damaged = |archive: &Archive| lacks_a_deletion(state, fleet, backups, fault_context, archive);
    for row in state.moves().iter() {
        let is_kept = || state.archives().get(row.archive).is_some_and(|archive| stays_damaged(archive));
        if row.stage.is_active() || (row.cleanup.is_some() && !is_kept()) {
            return Err(broken(FINISH, format!("{} is {:?}, with the cleanup {:?}", row.id, row.stage, row.cleanup)));
        }
    }
    let homes = homes(state, fleet, backups)?;
    for ((archive, name), object) in backups.objects.iter().filter(|(_, object)| object.stored.is_some()) {
        let device = backups.owners[name];
        if let Err(fault) = check_homes(homes.get(&device).map_or(&[], Vec::as_slice), name, object)
            && !backups.archives(state).any(|row| row.device == device && stays_damaged(row))
        {
            return Err(broken(FINISH, format!("the object {name} of {archive} {fault} in its home")));
        }
    }
    if let Some(archive) = backups.archives(state).find(|archive| archive.damage.is_some() && !stays_damaged(archive)) {
        return Err(broken(FINISH, format!("{} still has the damage {:?}", archive.id, archive.damage)));
    }
    for archive in
        state.archives().iter().filter(|archive| !stays_damaged(archive) && !matches!(archive.status, Status::Lost { .. }))
    {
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

/// If no disk had room for the record of a deletion, its object counts as missing, and the leftover copies of the archive are kept.
pub(super) fn lacks_a_deletion(
    state: &State,
    fleet: &Fleet,
    backups: &Backups,
    faults: &dyn FaultContext,
    archive: &Archive,
) -> bool {
    let process = fleet.process_of(archive.home.server);
    let were_full = faults.both_inventories_ever_failed(process, store_point_of(state, archive.home).path.as_str());
    backups.exemptions.excuse_if(archive.damage.is_some() && were_full, archive.device, Cause::FullDisks)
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

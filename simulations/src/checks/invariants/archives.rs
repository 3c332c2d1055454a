//! Compares the homes of archives and repositories with what their devices may [expect](Expected).
//!
//! - `archives-intact`, `snapshots-intact`: the home has every acknowledged change, durably and at any time. So neither is a home
//!   switched before its copy is complete, nor deleted before the switch. If an [exemption](crate::checks::exemptions) excuses the
//!   home, another copy has the object.
//! - `repositories-consistent`: the clients of restic have found no wrong response.
//! - `moves-finish`: without faults, each move ends, damaged homes are repaired, and only the homes remain on the disks.

use std::cell::LazyCell;

use bursar_domain::archive::{Archive, CopyId, Status};
use bursar_domain::{Cursor, DestinationId, State};
use bursar_protocol::ObjectKind;

use super::{InvariantViolation, broken};
use crate::checks::copies::{Key, OBJECT_PREFIX, Objects, StoredObject, directory_of, directory_of_copy, objects_at, objects_on};
use crate::checks::expected::Expected;
use crate::plan::Side;
use crate::system::fleet::Fleet;
use crate::workload::{Backups, OFFSITE};

const FINISH: &str = "moves-finish";

/// An archive that is no mirror. A device has two of them from a promotion in place until the failback, and either may have a change.
struct Home {
    objects: Objects,
    is_damage_reported: bool,
}

impl Home {
    fn visible(&self) -> impl Iterator<Item = &StoredObject> {
        self.objects.iter().filter(|object| object.is_visible)
    }

    fn has_file(&self, key: &Key) -> bool {
        self.visible().any(|object| object.key == *key && object.file.is_some())
    }
}

pub(super) fn check_responses(backups: &Backups) -> Result<(), InvariantViolation> {
    if let Some(detail) = &backups.wrong_read {
        return Err(broken("archives-intact", detail));
    }
    match backups.repositories.iter().find_map(|repository| Some((repository.archive, repository.violation.as_ref()?))) {
        Some((archive, detail)) => Err(broken("repositories-consistent", format!("in {archive}, {detail}"))),
        None => Ok(()),
    }
}

pub(super) fn check_new(state: &State, fleet: &Fleet, backups: &Backups) -> Result<(), InvariantViolation> {
    for expected in backups.expected() {
        let device = expected.device;
        let name = if expected.repository.is_some() { "snapshots-intact" } else { "archives-intact" };
        let checked = check_homes(state, fleet, backups, &expected.known_at(state.revision()));
        checked.map_err(|detail| broken(name, format!("at revision {}, for {device}, {detail}", state.revision())))?;
    }
    Ok(())
}

fn check_homes(state: &State, fleet: &Fleet, backups: &Backups, expected: &Expected<'_>) -> Result<(), String> {
    let exemptions = &backups.exemptions;
    let device = expected.device;
    let homes = homes(state, fleet, backups, expected)?;
    let present = expected.intact(homes.iter().flat_map(Home::visible));
    let copies = LazyCell::new(|| objects_on(fleet, state.store_points().iter().map(|row| &**row)));
    let files = || copies.iter().flat_map(|objects| objects.iter());
    let on_any_disk = LazyCell::new(|| expected.intact(files()));
    // A drain leaves out what its source cannot read, and must report that. A later rollback can require what was in the trash.
    let was_rolled_back = expected.repository.is_some_and(|repository| !repository.rollbacks.is_empty());
    let is_left_out = |key: &Key| {
        homes.iter().any(|home| home.is_damage_reported && !home.has_file(key))
            && expected.intact(files().filter(|object| object.is_visible || was_rolled_back)).contains(key)
    };
    let is_excused = |key: &Key| {
        on_any_disk.contains(key)
            && (exemptions.excuse_damage_in(Side::Source, device, key)
                || exemptions.excuse_home(device)
                || (is_left_out(key) && exemptions.excuse_failed_disk(device)))
    };
    if let Some(key) = expected.required.difference(&present).find(|key| !is_excused(key)) {
        let place = if on_any_disk.contains(key) { "its home" } else { "any copy" };
        return Err(format!("{key} was acknowledged, but is not durable in {place}"));
    }
    let has_returned = |key: &&Key| !homes.is_empty() && homes.iter().all(|home| home.has_file(key));
    if let Some(key) = expected.deleted.iter().find(has_returned)
        && !exemptions.excuse_home(device)
    {
        return Err(format!("{key} was deleted, but its home has it"));
    }
    // A rollback replaces the indexes in several steps.
    let is_replaced = |key: &Key| key.is_kind(ObjectKind::Index) && expected.repository.is_some_and(|it| it.is_rolling_back());
    let snapshots = expected.required.iter().filter(|key| key.is_kind(ObjectKind::Snapshots));
    expected.check_packs(snapshots, &present, |key| is_replaced(key) || is_excused(key))
}

fn homes(state: &State, fleet: &Fleet, backups: &Backups, expected: &Expected<'_>) -> Result<Vec<Home>, String> {
    let mut homes = Vec::new();
    for archive in backups.archives(state).filter(|archive| archive.device == expected.device) {
        let directory = directory_of_copy(state, archive.home);
        if fleet.disks_of(archive.home.server).durable_entries(&directory).is_none() {
            if !backups.exemptions.excuse_any_copy(archive.device) {
                return Err(format!("{} has no durable directory {}", archive.id, directory.display()));
            }
        } else if !archive.is_mirror() {
            homes.push(Home { objects: objects_at(state, fleet, archive.home), is_damage_reported: archive.damage.is_some() });
        }
    }
    Ok(homes)
}

pub(super) fn check_final(state: &State, fleet: &Fleet, backups: &Backups) -> Result<(), InvariantViolation> {
    if let Some(row) = state.moves().iter().find(|row| row.stage.is_active() || row.cleanup.is_some()) {
        return Err(broken(FINISH, format!("{} is {:?}, with the cleanup {:?}", row.id, row.stage, row.cleanup)));
    }
    for expected in backups.expected() {
        let homes = homes(state, fleet, backups, &expected).map_err(|detail| broken(FINISH, detail))?;
        let present = expected.intact(homes.iter().flat_map(Home::visible));
        if let Some(key) = expected.required.difference(&present).next() {
            return Err(broken(FINISH, format!("{key} of {} is not intact in its home", expected.device)));
        }
    }
    if let Some(archive) = backups.archives(state).find(|archive| archive.damage.is_some()) {
        return Err(broken(FINISH, format!("{} still has the damage {:?}", archive.id, archive.damage)));
    }
    let mut archives = state.archives().iter().filter(|archive| !matches!(archive.status, Status::Lost { .. }));
    archives.try_for_each(|archive| check_only_copy(state, fleet, archive))
}

fn check_only_copy(state: &State, fleet: &Fleet, archive: &Archive) -> Result<(), InvariantViolation> {
    let guid = archive.guid.to_string();
    for store_point in state.store_points().iter() {
        let disks = fleet.disks_of(store_point.server);
        let directory = directory_of(store_point);
        for name in disks.durable_entries(&directory).unwrap_or_default().keys().filter(|name| name.starts_with(&guid)) {
            let path = directory.join(name);
            // An attached store point has the directory of a retired one.
            let is_home = store_point.server == archive.home.server && path == directory_of_copy(state, archive.home);
            // The ledger records no empty copy without an archive. Its successor has its GUID, and gets it with the daily survey.
            let is_older = |at: Cursor| at.epoch != state.epoch() || at.revision < archive.created.revision;
            let is_former_mirror = archive.destination == DestinationId(OFFSITE)
                && CopyId::parse(name).is_some_and(|copy| is_older(copy.generation))
                && !disks.durable_entries(&path).unwrap_or_default().keys().any(|file| file.starts_with(OBJECT_PREFIX));
            if !is_home && !is_former_mirror && !disks.has_lost_removal(&path) {
                return Err(broken(FINISH, format!("{} has the copy {} besides its home", archive.id, path.display())));
            }
        }
    }
    Ok(())
}

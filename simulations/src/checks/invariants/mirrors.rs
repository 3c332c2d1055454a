//! `mirrors-keep`: an object or a snapshot that has reached a mirror stays there, until a client deletes it or a rollback returns
//! to a time before it. `mirrors-valid`: a mirror is a valid repository at any time. `mirrors-catch-up`: without faults, each
//! archive gets a mirror with the same objects, and the ledger calls it in sync.
//!
//! The disks are read without the production code, and only what is certain to survive a power loss counts.

use std::collections::{BTreeMap, BTreeSet};

use bursar_domain::archive::{Archive, Damage};
use bursar_domain::mirror::{self, Phase};
use bursar_domain::{DestinationId, DeviceId, State};
use bursar_protocol::{ObjectKey, ObjectKind};
use bytes::Bytes;

use super::archives::{
    Files, OBJECT_PREFIX, copies_on, directory_of_copy, file_of_object, is_intact, lacks_a_deletion, object_of_file,
};
use super::copies::files_of_copy;
use super::repositories::StoredFile;
use super::{FaultContext, InvariantViolation, broken};
use crate::system::fleet::Fleet;
use crate::workload::restic::Repository;
use crate::workload::{Backups, DESTINATION, OFFSITE};

const KEEP: &str = "mirrors-keep";
const VALID: &str = "mirrors-valid";
const CATCH_UP: &str = "mirrors-catch-up";

#[derive(Debug, Default)]
pub(super) struct MirroredObjects {
    /// The objects and snapshots that a mirror has had. Each name is used once, in all archives.
    reached: BTreeSet<String>,
}

impl MirroredObjects {
    /// The ledger can lag behind a move of a mirror, or have lost it. So any copy in the destination counts.
    pub(super) fn check_new(&mut self, state: &State, fleet: &Fleet, backups: &Backups) -> Result<(), InvariantViolation> {
        if !backups.mirrors.exist {
            return Ok(());
        }
        let is_offsite = |server| state.servers().get(server).is_some_and(|row| row.destination == DestinationId(OFFSITE));
        let store_points = state.store_points().iter().filter(|row| is_offsite(row.server));
        let copies: Vec<_> = store_points.flat_map(|row| copies_on(fleet, row)).collect();
        for ((_, name), object) in backups.objects.iter().filter(|((_, name), _)| !backups.mirrors.damaged.contains(name)) {
            let Some(stored) = &object.stored else { continue };
            self.note(
                backups,
                backups.owners[name],
                file_of_object(name),
                copies.iter().any(|files| is_intact(files, name, stored)),
            )?;
        }
        let visible: BTreeSet<_> = copies.iter().flat_map(|files| visible_objects(files).map(|(key, _)| key)).collect();
        for repository in &backups.repositories {
            for key in repository.lasting_snapshots().filter(|key| !repository.damaged.contains(key)) {
                self.note(backups, repository.device, key.to_string(), visible.contains(&key))?;
            }
        }
        Ok(())
    }

    fn note(&mut self, backups: &Backups, device: DeviceId, name: String, is_in_mirror: bool) -> Result<(), InvariantViolation> {
        if is_in_mirror {
            self.reached.insert(name);
        } else if self.reached.remove(&name) && !backups.exemptions.excuse_lost_mirror(device) {
            return Err(broken(KEEP, format!("{name} has left its mirror, although no client has deleted it")));
        }
        Ok(())
    }
}

/// The mirror of a home that lacks objects is not valid either.
pub(super) fn check_validity(state: &State, fleet: &Fleet, backups: &Backups) -> Result<(), InvariantViolation> {
    for repository in &backups.repositories {
        let Some(source) = state.archives().get(repository.archive) else { continue };
        for row in mirror::all_of(state, source) {
            if let Err(detail) = check_repository(repository, &files_of_home(state, fleet, row))
                && !backups.exemptions.excuse_any_copy(repository.device)
            {
                return Err(broken(VALID, format!("in {}, the mirror of {}, {detail}", row.id, source.id)));
            }
        }
    }
    Ok(())
}

/// An upload that was not acknowledged can have arrived after a prune had deleted its packs. Its source is not valid either.
fn check_repository(repository: &Repository, files: &Files) -> Result<(), String> {
    let present: BTreeSet<_> =
        visible_objects(files).filter(|(key, file)| repository.is_intact(key, file)).map(|(key, _)| key).collect();
    let known: BTreeSet<_> =
        present.iter().copied().chain(repository.damaged.iter().copied()).chain(recorded_losses(files)).collect();
    let indexes = known.iter().filter(|key| key.kind == ObjectKind::Index);
    let indexed: BTreeSet<_> = indexes.flat_map(|index| &repository.objects[index].packs).collect();
    for key in present.intersection(&repository.acknowledged) {
        let packs = &repository.objects[key].packs;
        if let Some(pack) = packs.difference(&known).next() {
            return Err(format!("{key} is durable, but {pack} is not"));
        }
        if let Some(pack) = packs.iter().find(|pack| !indexed.contains(pack)) {
            return Err(format!("{key} is durable, but no durable index has {pack}"));
        }
    }
    Ok(())
}

/// The objects that the records of a copy have, but no file. That is damage, which the copy reports and has repaired.
fn recorded_losses(files: &Files) -> Vec<ObjectKey> {
    let inventory = String::from_utf8_lossy(files.get("inventory").and_then(Option::as_deref).unwrap_or_default());
    let without_file = files.iter().filter(|(_, contents)| contents.is_none());
    let mut names: BTreeSet<_> = without_file.filter_map(|(file, _)| file.strip_prefix(OBJECT_PREFIX)).collect();
    for line in inventory.lines() {
        match line.split(' ').collect::<Vec<_>>()[..] {
            [_checksum, "put", name, ..] => _ = names.insert(name),
            [_checksum, "delete", name] => _ = names.remove(name),
            _ => {}
        }
    }
    let with_file: BTreeSet<_> = files
        .iter()
        .filter(|(_, contents)| contents.is_some())
        .filter_map(|(name, _)| Some(StoredFile::parse(name)?.key))
        .collect();
    let recorded = names.into_iter().filter_map(|name| StoredFile::of_object(name).filter(|stored| stored.deleted.is_none()));
    recorded.map(|stored| stored.key).filter(|key| !with_file.contains(key)).collect()
}

pub(super) fn check_final(
    state: &State,
    fleet: &Fleet,
    backups: &Backups,
    fault_context: &dyn FaultContext,
) -> Result<(), InvariantViolation> {
    for source in sources(state) {
        let health = mirror::health(state, source);
        let Some((row, phase)) = health.and_then(|health| Some((health.mirror?, health.phase))) else {
            return Err(broken(CATCH_UP, format!("{} has no mirror", source.id)));
        };
        // A mirror cannot repair what was damaged before it was copied.
        if phase == Phase::Damaged && lacks_a_deletion(state, fleet, backups, fault_context, source) {
            continue;
        }
        let [own, mirrored] = [source, row].map(|archive| lasting_files(state, fleet, archive));
        if let Some(name) = own.keys().chain(mirrored.keys()).find(|name| own.get(*name) != mirrored.get(*name)) {
            let (in_source, in_mirror) = (own.contains_key(name), mirrored.contains_key(name));
            let place = if in_source && in_mirror {
                "differs"
            } else if in_source {
                "is only in the source"
            } else {
                "is only in the mirror"
            };
            return Err(broken(CATCH_UP, format!("{}, the mirror of {}, is {phase:?}, and {name} {place}", row.id, source.id)));
        }
        if phase != Phase::InSync || source.damage.is_some() {
            let detail =
                format!("{} equals {}, but is {phase:?}; the source has the damage {:?}", row.id, source.id, source.damage);
            return Err(broken(CATCH_UP, detail));
        }
    }
    Ok(())
}

/// The archives that must have a mirror.
pub(crate) fn sources(state: &State) -> impl Iterator<Item = &Archive> {
    let stored = state.archives().iter().filter(|row| row.destination == DestinationId(DESTINATION) && row.status.is_stored());
    stored.map(|row| &**row)
}

/// Whether a mass deletion holds a damaged object in the trash of one copy, and the disk of the other copy lacks that object.
/// Such damage ends only when the trash expires.
pub(crate) fn holds_unrepairable_trash(state: &State, fleet: &Fleet, source: &Archive) -> bool {
    let is_unrepairable = |damaged: &Archive, other: &Archive| {
        let Some(Damage::Objects { first, .. }) = &damaged.damage else { return false };
        let Some(StoredFile { key, .. }) = StoredFile::of_object(first) else { return false };
        let with_key = |archive| {
            files_of_home(state, fleet, archive)
                .into_iter()
                .filter(move |(file, _)| StoredFile::parse(file).is_some_and(|it| it.key == key))
        };
        let is_in_trash = with_key(damaged).any(|(file, _)| StoredFile::parse(&file).is_some_and(|it| it.deleted.is_some()));
        is_in_trash && with_key(other).all(|(_, contents)| contents.is_none())
    };
    source.repository.as_ref().is_some_and(|repository| repository.trash.is_held)
        && mirror::partner(state, source).is_some_and(|mirror| is_unrepairable(mirror, source) || is_unrepairable(source, mirror))
}

/// The files of the objects in the home of an archive, without locks and the trash.
pub(crate) fn lasting_files(state: &State, fleet: &Fleet, archive: &Archive) -> BTreeMap<String, Bytes> {
    let is_lasting = |stored: StoredFile| stored.deleted.is_none() && stored.key.kind != ObjectKind::Locks;
    let files = files_of_home(state, fleet, archive).into_iter();
    let lasting = files.filter(|(name, _)| object_of_file(name).is_some() && StoredFile::parse(name).is_none_or(is_lasting));
    lasting.filter_map(|(name, file)| Some((name, file?))).collect()
}

fn files_of_home(state: &State, fleet: &Fleet, archive: &Archive) -> Files {
    files_of_copy(fleet, archive.home.server, &directory_of_copy(state, archive.home)).unwrap_or_default()
}

/// The objects of a repository, without its trash.
fn visible_objects(files: &Files) -> impl Iterator<Item = (ObjectKey, &Bytes)> {
    let visible = |name: &str| StoredFile::parse(name).filter(|stored| stored.deleted.is_none());
    files.iter().filter_map(move |(name, file)| Some((visible(name)?.key, file.as_ref()?)))
}

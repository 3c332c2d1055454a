//! `snapshots-intact`: each object that a restic repository must show is durable, and so are the packs of its snapshots, with an index
//! for each. `repositories-consistent`: each response is within the bounds of the model, and no clients hold conflicting locks.
//!
//! The disks are read without the production code. What they must have follows from the requests of the clients alone.

use std::collections::BTreeSet;

use bursar_domain::archive::Archive;
use bursar_domain::{State, mirror};
use bursar_protocol::{ObjectKey, ObjectKind};

use super::archives::{Files, OBJECT_PREFIX, directory_of, directory_of_copy};
use super::copies::files_of_copy;
use super::{InvariantViolation, broken};
use crate::checks::exemptions::Cause;
use crate::system::fleet::Fleet;
use crate::workload::Backups;
use crate::workload::restic::{Keys, Repository};

const INTACT: &str = "snapshots-intact";
const CONSISTENT: &str = "repositories-consistent";

pub(super) fn check_new(state: &State, fleet: &Fleet, backups: &Backups) -> Result<(), InvariantViolation> {
    for repository in &backups.repositories {
        let Some(archive) = state.archives().get(repository.archive) else { continue };
        check_disks(state, fleet, backups, repository, archive)
            .map_err(|detail| broken(INTACT, format!("in {}, {detail}", archive.id)))?;
        if let Some(detail) = &repository.violation {
            return Err(broken(CONSISTENT, format!("in {}, {detail}", archive.id)));
        }
    }
    Ok(())
}

fn check_disks(
    state: &State,
    fleet: &Fleet,
    backups: &Backups,
    repository: &Repository,
    archive: &Archive,
) -> Result<(), String> {
    let home = files_of_copy(fleet, archive.home.server, &directory_of_copy(state, archive.home)).unwrap_or_default();
    let mut visible = Keys::from_iter(intact(repository, &home).filter(StoredFile::is_visible).map(|file| file.key));
    if check(repository, &visible).is_ok() {
        return Ok(());
    }
    // The journal that is compared here can lag behind a move, and a drain leaves unreadable objects in its source.
    let mut in_own_copies = Keys::new();
    let mut in_mirrors = Keys::new();
    for store_point in state.store_points().iter() {
        let directory = directory_of(store_point);
        for copy in fleet.disks_of(store_point.server).durable_entries(&directory).unwrap_or_default().into_keys() {
            let is_copy_of = |row: &Archive| copy.starts_with(&row.guid.to_string());
            if is_copy_of(archive) {
                let files = files_of_copy(fleet, store_point.server, &directory.join(&copy)).unwrap_or_default();
                visible.extend(intact(repository, &files).filter(StoredFile::is_visible).map(|file| file.key));
                in_own_copies.extend(intact(repository, &files).map(|file| file.key));
            } else if mirror::all_of(state, archive).any(is_copy_of) {
                let files = fleet.disks_of(store_point.server).durable_entries(&directory.join(&copy)).unwrap_or_default();
                in_mirrors.extend(intact(repository, &files).map(|file| file.key));
            }
        }
    }
    // A mirror counts only for what the home may have lost. It can have that in its trash.
    let repairable = &in_mirrors & &repository.damaged;
    let exemptions = &backups.exemptions;
    let Err(detail) = check(repository, &visible) else { return Ok(()) };
    if exemptions.excuse_if(check(repository, &(&visible | &repairable)).is_ok(), repository.device, Cause::DamagedFile) {
        return Ok(());
    }
    if exemptions.excuse_home(repository.device) { check(repository, &(&in_own_copies | &in_mirrors)) } else { Err(detail) }
}

fn intact(repository: &Repository, files: &Files) -> impl Iterator<Item = StoredFile> {
    let with_contents = files.iter().filter_map(|(name, contents)| Some((StoredFile::parse(name)?, contents.as_ref()?)));
    with_contents.filter(|(file, contents)| repository.is_intact(&file.key, contents)).map(|(file, _)| file)
}

fn check(repository: &Repository, present: &Keys) -> Result<(), String> {
    let indexes = present.iter().filter(|key| key.kind == ObjectKind::Index);
    let indexed: BTreeSet<_> = indexes.flat_map(|index| &repository.objects[index].packs).collect();
    // A copy without room does not record its locks.
    for key in repository.bounds.least().iter().filter(|key| key.kind != ObjectKind::Locks) {
        if !present.contains(key) {
            return Err(format!("{key} was acknowledged, but is not durable"));
        }
        for pack in repository.objects[key].packs.iter().filter(|_| key.kind == ObjectKind::Snapshots) {
            if !present.contains(pack) {
                return Err(format!("{key} was acknowledged, but {pack} is not durable"));
            }
            // A rollback replaces the indexes in several steps.
            if !indexed.contains(pack) && !repository.is_rolling_back() {
                return Err(format!("{key} was acknowledged, but no durable index has {pack}"));
            }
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
        let parts = Vec::from_iter(name.split('.'));
        let (key, deleted) = match &parts[..] {
            ["config", _arrived, deleted @ ..] => (ObjectKey::CONFIG, deleted),
            [kind, id, _arrived, deleted @ ..] => (ObjectKey::parse(kind, id)?, deleted),
            _ => return None,
        };
        Some(Self { key, deleted: deleted.first().map(|time| time.parse()).transpose().ok()? })
    }

    fn is_visible(&self) -> bool {
        self.deleted.is_none()
    }
}

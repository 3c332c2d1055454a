//! The names in the directory of a store point, and durable changes to them. All functions block.
//!
//! ```text
//! <copy>/object.<name>             an object
//! <copy>/shard.<byte>/object.…     an object of a large repository
//! <copy>/journal                   the objects that the copy of a repository must hold, and their history
//! <copy>/format.journal            empty: the copy has had a journal, so the names of its files do not show its trash
//! <copy>/journal.objects           the journal of an archive of the format `objects`
//! <copy>/inventory                 the objects that a copy without a journal must hold
//! <copy>/label                     the device that it belongs to
//! <copy>/damaged.<name>            empty: the object was found damaged
//! <copy>/lost.<name>               the file of an object that was given up, replaced by a repair, or deleted without a proof
//! <copy>/seal.<generation>         empty: a move has sealed the copy
//! <copy>/upload.<anything>         temporary
//! <copy>/part.<name>               the beginning of an object from another copy
//! <copy>.incoming/object.<name>    an object that a move has verified and synced
//! <copy>.incoming/part.<name>      the beginning of one
//! <copy>.incoming/journal          how far the move has come; or `journal.objects`
//! <copy>.deleted/                  temporary
//! <copy>.foreign-<number>/         what other programs have put into a copy that is now deleted
//! ballast                          room for the locks of restores on a full disk
//! ```
//!
//! A failed sync can lose a change that stays visible, and the next sync then succeeds. Such a change is therefore undone.
//! That is not possible for a change that a killed process has left unsynced.

use std::io;

use bursar_domain::archive::CopyId;
use bursar_net::Folder;
use bursar_protocol::ObjectName;
use tracing::warn;

use crate::{object::is_unreadable, shards::Shard};

pub(crate) const OBJECT: &str = "object.";
pub(crate) const INVENTORY: &str = "inventory";
pub(crate) const JOURNAL: &str = "journal";
pub(crate) const OBJECT_JOURNAL: &str = "journal.objects";
pub(crate) const JOURNAL_MARKER: &str = "format.journal";
pub(crate) const SHARD: &str = "shard.";
pub(crate) const LABEL: &str = "label";
pub(crate) const DAMAGED: &str = "damaged.";
pub(crate) const LOST: &str = "lost.";
pub(crate) const SEAL: &str = "seal.";
pub(crate) const UPLOAD: &str = "upload.";
pub(crate) const PART: &str = "part.";
const OWN_PREFIXES: [&str; 6] = [OBJECT, DAMAGED, LOST, SEAL, UPLOAD, PART];
pub(crate) const REPLACEMENT: &str = ".new";
pub(crate) const INCOMING: &str = ".incoming";
pub(crate) const DELETED: &str = ".deleted";
/// See [`Deletion`].
const SHARDED_FILES_PER_STEP: usize = 1_000;

pub(crate) fn file_name(prefix: &str, name: &ObjectName) -> String {
    [prefix, name.as_str()].concat()
}

pub(crate) fn incoming_name(copy: CopyId) -> String {
    format!("{copy}{INCOMING}")
}

/// The names of the objects that have a file with this prefix, sorted. It does not look into [shards](crate::shards).
pub(crate) fn object_names(folder: &dyn Folder, prefix: &str) -> io::Result<Vec<ObjectName>> {
    Ok(folder.names(prefix)?.into_iter().filter_map(|name| ObjectName::parse(name.strip_prefix(prefix)?).ok()).collect())
}

/// Turns "not found" into `None`.
pub(crate) fn if_found<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        result => result.map(Some),
    }
}

pub(crate) fn is_full(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded)
}

/// Creates a directory unless it exists. It syncs in both cases: a killed process may have created it.
pub(crate) fn create_durably(root: &dyn Folder, name: &str) -> io::Result<()> {
    match root.create(name) {
        Err(error) if error.kind() == io::ErrorKind::AlreadyExists => root.sync(),
        created => {
            created?;
            bursar_net::point!("archive.create.created");
            root.sync().inspect_err(|_| drop(root.remove_empty(name)))
        }
    }
}

/// Syncs the directory of a copy.
pub(crate) fn sync_copy(folder: &dyn Folder) -> io::Result<()> {
    folder.sync().inspect_err(|_| discard_unfinished_files(folder))
}

/// A failed sync of the directory can have lost the names of these files, so none of them may become an object. Nor may a new
/// shard get one.
pub(crate) fn discard_unfinished_files(folder: &dyn Folder) {
    for name in folder.names("").unwrap_or_default() {
        if name.starts_with(UPLOAD) || name.starts_with(PART) {
            let _ = folder.remove(&name);
        } else if Shard::parse(&name).is_some() {
            let _only_if_it_is_empty = folder.remove_empty(&name);
        }
    }
}

/// Makes a rename durable, or undoes it.
pub(crate) fn sync_rename(folder: &dyn Folder, from: &str, to: &str) -> io::Result<()> {
    folder.sync().inspect_err(|_| drop(folder.rename_new(to, from)))
}

/// A large copy is deleted in steps, so that other jobs get its lock in between.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Deletion {
    Done,
    /// The call must be repeated.
    Unfinished,
}

/// Atomically takes the name from a directory of `copy`, if it exists. [`remove_deleted`] frees its space.
pub(crate) fn retire(root: &dyn Folder, copy: CopyId, name: &str) -> io::Result<Deletion> {
    let deleted = format!("{copy}{DELETED}");
    let former = remove_deleted(root, copy)?;
    if former == Deletion::Done && if_found(root.rename_new(name, &deleted))?.is_some() {
        bursar_net::point!("archive.delete.renamed");
        sync_rename(root, name, &deleted)?;
    }
    Ok(former)
}

pub(crate) fn remove_deleted(root: &dyn Folder, copy: CopyId) -> io::Result<Deletion> {
    let deleted = format!("{copy}{DELETED}");
    let Some(folder) = if_found(root.open(&deleted))? else { return Ok(Deletion::Done) };
    remove_incoming_name_again(root, copy)?;
    // A killed process may have left the rename unsynced. The copy must not come back without a part of its objects.
    root.sync()?;
    let mut allowed = SHARDED_FILES_PER_STEP;
    for shard in folder.names(SHARD)?.into_iter().filter(|name| Shard::parse(name).is_some()) {
        let open = || folder.open(&shard).and_then(|directory| directory.names(LOST).map(|_| directory));
        let directory = match open().or_else(|_| open()) {
            Err(error) if is_unreadable(&error) => continue,
            opened => opened?,
        };
        allowed -= remove_own_files(&*directory, allowed)?;
        if allowed == 0 {
            return Ok(Deletion::Unfinished);
        }
        if directory.names("")?.is_empty() {
            folder.remove_empty(&shard)?;
        }
    }
    remove_own_files(&*folder, usize::MAX)?;
    if folder.names("")?.is_empty() {
        root.remove_empty(&deleted)?
    } else {
        keep_foreign(root, copy, &deleted)?
    }
    root.sync()?;
    Ok(Deletion::Done)
}

/// Returns how many it has removed.
fn remove_own_files(folder: &dyn Folder, files_max: usize) -> io::Result<usize> {
    let mut removed = 0;
    for name in folder.names("")? {
        let is_own = [INVENTORY, JOURNAL, OBJECT_JOURNAL, JOURNAL_MARKER, LABEL]
            .contains(&name.strip_suffix(REPLACEMENT).unwrap_or(&name))
            || OWN_PREFIXES.iter().any(|prefix| name.starts_with(prefix));
        if is_own && removed < files_max {
            match folder.remove(&name) {
                Ok(()) => removed += 1,
                Err(error) if folder.open(&name).is_err() => return Err(error),
                Err(_is_a_directory) => {}
            }
        }
    }
    Ok(removed)
}

/// A failed sync drops the rename of a discarded copy, which cannot be undone. The disk then keeps its former name although no
/// program sees it, and a power failure brings it back.
fn remove_incoming_name_again(root: &dyn Folder, copy: CopyId) -> io::Result<()> {
    let incoming = incoming_name(copy);
    match root.create(&incoming) {
        Ok(()) => root.remove_empty(&incoming),
        // A new attempt has the name now.
        Err(error) if error.kind() == io::ErrorKind::AlreadyExists => Ok(()),
        // A full disk must still take deletions.
        Err(error) if is_full(&error) => Ok(()),
        Err(error) => Err(error),
    }
}

/// Entries of other programs, such as the `@eaDir` of a NAS, are not deleted, and must not keep a copy from being deleted.
fn keep_foreign(root: &dyn Folder, copy: CopyId, deleted: &str) -> io::Result<()> {
    let prefix = format!("{copy}.foreign-");
    let last = root.names(&prefix)?.iter().filter_map(|name| name.strip_prefix(&prefix)?.parse::<u16>().ok()).max();
    let directory = format!("{prefix}{}", last.map_or(1, |last| u32::from(last) + 1));
    root.rename_new(deleted, &directory)?;
    warn!(%copy, directory, "deleted copy had entries of other programs, keeping them");
    Ok(())
}

//! The names in the directory of a store point, and durable changes to them. All functions block.
//!
//! ```text
//! <copy>/object.<name>             an object
//! <copy>/damaged.<name>            empty: the object was found damaged
//! <copy>/seal.<generation>         empty: a move has sealed the copy
//! <copy>/upload.<number>           temporary
//! <copy>.incoming/object.<name>    an object that a move has verified and synced
//! <copy>.incoming/part.<name>      the beginning of one
//! <copy>.deleted/                  temporary
//! ```
//!
//! A failed sync can lose a change that stays visible, and the next sync then succeeds. Such a change is therefore undone.

use std::io;

use bursar_domain::archive::CopyId;
use bursar_net::Folder;
use bursar_protocol::ObjectName;

pub(crate) const OBJECT: &str = "object.";
pub(crate) const DAMAGED: &str = "damaged.";
pub(crate) const SEAL: &str = "seal.";
pub(crate) const UPLOAD: &str = "upload.";
pub(crate) const PART: &str = "part.";
pub(crate) const INCOMING: &str = ".incoming";
pub(crate) const DELETED: &str = ".deleted";

pub(crate) fn file_name(prefix: &str, name: &ObjectName) -> String {
    format!("{prefix}{name}")
}

pub(crate) fn incoming_name(copy: CopyId) -> String {
    format!("{copy}{INCOMING}")
}

/// The names of the objects that have a file with this prefix, sorted.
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

/// Makes a rename durable, or undoes it.
pub(crate) fn sync_rename(folder: &dyn Folder, from: &str, to: &str) -> io::Result<()> {
    folder.sync().inspect_err(|_| drop(folder.rename_new(to, from)))
}

/// Atomically takes the name from a directory of `copy`, if it exists. [`remove_deleted`] frees its space.
pub(crate) fn retire(root: &dyn Folder, copy: CopyId, name: &str) -> io::Result<()> {
    let deleted = format!("{copy}{DELETED}");
    remove_deleted(root, copy)?;
    if if_found(root.rename_new(name, &deleted))?.is_some() {
        bursar_net::point!("archive.delete.renamed");
        sync_rename(root, name, &deleted)?;
    }
    Ok(())
}

pub(crate) fn remove_deleted(root: &dyn Folder, copy: CopyId) -> io::Result<()> {
    let deleted = format!("{copy}{DELETED}");
    let Some(folder) = if_found(root.open(&deleted))? else { return Ok(()) };
    // A killed process may have left the rename unsynced. The copy must not come back without a part of its objects.
    root.sync()?;
    remove_files(&*folder, "")?;
    root.remove_empty(&deleted)
}

pub(crate) fn remove_files(folder: &dyn Folder, prefix: &str) -> io::Result<()> {
    folder.names(prefix)?.iter().try_for_each(|name| folder.remove(name))
}

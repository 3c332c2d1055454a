//! Creates the directory of a store point exactly once.
//!
//! [`prepare`] creates it with its identity under a temporary name. When that is durable, it is recorded as created, and then
//! [`Prepared::rename`] renames it. So a directory with the final name is either complete or foreign.
//! After an interruption, the next attempt removes the temporary directory, or, if it was recorded, the next check renames it.
//!
//! Both steps access only the store point's disk, and the record in between only the server's own disk. So the caller knows which
//! disk is slow.

use std::io;

use bursar_domain::store_point::CreationFailure;
use bursar_net::{Folder, Volumes};

use super::{
    StorePointLocation,
    identity::{DirectoryIdentity, DirectoryOwner, IDENTITY_FILE, read_owner},
};

/// A complete directory that has not been recorded yet.
pub(super) struct Prepared {
    /// The open parent directory.
    outer: Box<dyn Folder>,
    /// Whether it still has its temporary name.
    is_temporary: bool,
}

/// Creates the directory under a temporary name with the random `id`, unless it exists already.
pub(super) fn prepare(volumes: &dyn Volumes, location: &StorePointLocation, id: [u8; 16]) -> Result<Prepared, CreationFailure> {
    let outer = volumes.open(&location.path).map_err(path_failure)?;
    match outer.open(&location.directory) {
        Ok(existing)
            if read_owner(&*existing, location.owner).map_err(write_failure)? == DirectoryOwner::Own(location.store_point) =>
        {
            Ok(Prepared { outer, is_temporary: false })
        }
        Ok(_) => Err(CreationFailure::DirectoryExists),
        Err(error) if error.kind() == io::ErrorKind::NotADirectory => Err(CreationFailure::DirectoryExists),
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            remove_temporary(&*outer, location)?;
            create_temporary(&*outer, location, id).map_err(write_failure)?;
            bursar_net::point!("store-point.prepared");
            Ok(Prepared { outer, is_temporary: true })
        }
        Err(error) => Err(write_failure(error)),
    }
}

/// Takes over the directory of a former store point by replacing its identity. Its archives stay as they are.
pub(super) fn attach(volumes: &dyn Volumes, location: &StorePointLocation, id: [u8; 16]) -> Result<Prepared, CreationFailure> {
    let outer = volumes.open(&location.path).map_err(path_failure)?;
    let folder = outer.open(&location.directory).map_err(path_failure)?;
    if read_owner(&*folder, location.owner).map_err(write_failure)? == DirectoryOwner::Unclaimed {
        return Err(CreationFailure::PathMissing);
    }
    let replacement = format!("{IDENTITY_FILE}.new");
    let _absent_unless_interrupted = folder.remove(&replacement);
    let written = folder.write_new(&replacement, DirectoryIdentity::of(location, id).to_file().as_bytes());
    written.and_then(|()| folder.rename(&replacement, IDENTITY_FILE)).and_then(|()| folder.sync()).map_err(write_failure)?;
    Ok(Prepared { outer, is_temporary: false })
}

impl Prepared {
    /// Renames the directory to its final name, if necessary, durably.
    pub(super) fn rename(self, location: &StorePointLocation) -> Result<(), CreationFailure> {
        if self.is_temporary {
            self.outer.rename_new(&temporary_name(location), &location.directory).map_err(write_failure)?;
        }
        bursar_net::point!("store-point.renamed");
        self.outer.sync().map_err(write_failure)
    }
}

/// Opens the directory with the temporary name after an interruption. Fails with `NotFound` if there is none.
pub(super) fn open_temporary(outer: &dyn Folder, location: &StorePointLocation) -> io::Result<Box<dyn Folder>> {
    let temporary = outer.open(&temporary_name(location))?;
    if read_owner(&*temporary, location.owner)? != DirectoryOwner::Own(location.store_point) {
        return Err(io::ErrorKind::NotFound.into());
    }
    Ok(temporary)
}

/// Renames the directory after an interruption.
pub(super) fn rename_temporary(outer: &dyn Folder, location: &StorePointLocation) -> io::Result<Box<dyn Folder>> {
    let temporary = open_temporary(outer, location)?;
    outer.rename_new(&temporary_name(location), &location.directory)?;
    outer.sync()?;
    Ok(temporary)
}

fn create_temporary(outer: &dyn Folder, location: &StorePointLocation, id: [u8; 16]) -> io::Result<()> {
    let temporary = temporary_name(location);
    outer.create(&temporary)?;
    let created = outer.open(&temporary)?;
    created.write_new(IDENTITY_FILE, DirectoryIdentity::of(location, id).to_file().as_bytes())?;
    created.sync()?;
    outer.sync()
}

/// Removes the temporary directory of an interrupted attempt, and no other files.
fn remove_temporary(outer: &dyn Folder, location: &StorePointLocation) -> Result<(), CreationFailure> {
    let temporary = temporary_name(location);
    let leftover = match outer.open(&temporary) {
        Ok(leftover) => leftover,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        Err(error) => return Err(write_failure(error)),
    };
    if let Err(error) = leftover.remove(IDENTITY_FILE)
        && error.kind() != io::ErrorKind::NotFound
    {
        return Err(write_failure(error));
    }
    outer.remove_empty(&temporary).map_err(write_failure)
}

fn temporary_name(location: &StorePointLocation) -> String {
    format!(".{}.{}.making", location.directory, location.owner.cluster)
}

/// The failure if the configured path cannot be opened.
fn path_failure(error: io::Error) -> CreationFailure {
    match error.kind() {
        io::ErrorKind::NotFound | io::ErrorKind::NotADirectory => CreationFailure::PathMissing,
        io::ErrorKind::PermissionDenied => CreationFailure::NotWritable,
        _ => CreationFailure::IoFailing,
    }
}

/// The failure if an operation in the path fails. A full disk counts as not writable.
fn write_failure(error: io::Error) -> CreationFailure {
    match error.kind() {
        io::ErrorKind::AlreadyExists | io::ErrorKind::DirectoryNotEmpty | io::ErrorKind::NotADirectory => {
            CreationFailure::DirectoryExists
        }
        io::ErrorKind::PermissionDenied
        | io::ErrorKind::ReadOnlyFilesystem
        | io::ErrorKind::StorageFull
        | io::ErrorKind::QuotaExceeded => CreationFailure::NotWritable,
        _ => CreationFailure::IoFailing,
    }
}

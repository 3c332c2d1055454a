//! Checks of existing store points.
//!
//! Nothing is written before the opened directory is verified to belong to the store point.

use std::{io, path::Path};

use bursar_domain::store_point::{OfflineReason, Report, WriteObstacle};
use bursar_net::{Folder, Space, Volumes};

use super::{
    StorePointLocation,
    create::{open_temporary, rename_temporary},
    identity::{DirectoryOwner, read_owner},
};

/// Temporary file for the write test.
const WRITE_TEST_FILE: &str = ".bursar-trial";

/// Result of a check.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Checked {
    pub report: Report,
    /// The report for clusters at the first feature level.
    pub first_level_report: Report,
    /// Space of the file system, if it could be read.
    pub space: Option<Space>,
    pub write_obstacle: Option<WriteObstacle>,
}

/// Finds a directory that was created but not yet renamed.
type FindTemporary = fn(&dyn Folder, &StorePointLocation) -> io::Result<Box<dyn Folder>>;

/// Checks that the directory exists, belongs to the store point and is writable.
pub(super) fn check(volumes: &dyn Volumes, location: &StorePointLocation) -> Checked {
    let folder = match open_verified(volumes, location, rename_temporary) {
        Ok(folder) => folder,
        Err(unverified) => return unverified.into(),
    };
    let written = try_writing(&*folder).map_err(|error| error.kind());
    let space = folder.space().map(|space| Space { device: folder.shared_device().unwrap_or(space.device), ..space });
    let report = match (written, &space) {
        (Err(io::ErrorKind::ReadOnlyFilesystem | io::ErrorKind::PermissionDenied), _) => Report::Offline(OfflineReason::ReadOnly),
        // A full disk still serves restores.
        (Ok(()) | Err(io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded), Ok(_)) => Report::Online,
        (Err(_), _) | (_, Err(_)) => Report::Offline(OfflineReason::IoFailing),
    };
    let write_obstacle = match written {
        Err(io::ErrorKind::StorageFull) => Some(WriteObstacle::NoSpace),
        Err(io::ErrorKind::QuotaExceeded) => Some(WriteObstacle::FileSystemQuota),
        _ => None,
    };
    Checked { space: space.ok(), write_obstacle, ..report.into() }
}

/// Opens the directory if it belongs to the store point, without any change.
pub(super) fn open(volumes: &dyn Volumes, location: &StorePointLocation) -> Result<Box<dyn Folder>, OfflineReason> {
    open_verified(volumes, location, open_temporary).map_err(|unverified| unverified.reason)
}

/// Disk usage in bytes; `None` if the directory cannot be verified.
pub(super) fn measure(volumes: &dyn Volumes, location: &StorePointLocation) -> Option<u64> {
    open_verified(volumes, location, rename_temporary).ok()?.used_bytes().ok()
}

/// Why a directory could not be verified.
struct Unverified {
    reason: OfflineReason,
    /// The reason for clusters at the first feature level.
    first_level_reason: OfflineReason,
}

impl From<OfflineReason> for Unverified {
    fn from(reason: OfflineReason) -> Self {
        Self { reason, first_level_reason: reason }
    }
}

impl From<Report> for Checked {
    fn from(report: Report) -> Self {
        Self { report, first_level_report: report, space: None, write_obstacle: None }
    }
}

impl From<Unverified> for Checked {
    fn from(Unverified { reason, first_level_reason }: Unverified) -> Self {
        let [report, first_level_report] = [reason, first_level_reason].map(Report::Offline);
        Self { report, first_level_report, space: None, write_obstacle: None }
    }
}

/// Opens the store point's directory and verifies its identity.
fn open_verified(
    volumes: &dyn Volumes,
    location: &StorePointLocation,
    find_temporary: FindTemporary,
) -> Result<Box<dyn Folder>, Unverified> {
    let outer = volumes.open(&location.path).map_err(|error| match error.kind() {
        io::ErrorKind::NotFound => OfflineReason::Missing.into(),
        io::ErrorKind::NotADirectory => {
            Unverified { reason: obstacle(volumes, &location.path), first_level_reason: OfflineReason::Missing }
        }
        _ => OfflineReason::IoFailing.into(),
    })?;
    let opened = match outer.open(&location.directory) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => find_temporary(&*outer, location),
        opened => opened,
    };
    let folder = opened.map_err(|error| match error.kind() {
        io::ErrorKind::NotFound => OfflineReason::Missing.into(),
        io::ErrorKind::ReadOnlyFilesystem => OfflineReason::ReadOnly.into(),
        io::ErrorKind::NotADirectory => Unverified {
            reason: obstacle(volumes, &location.path.join(&location.directory)),
            first_level_reason: OfflineReason::ForeignIdentity,
        },
        _ => OfflineReason::IoFailing.into(),
    })?;
    match read_owner(&*folder, location.owner) {
        Ok(DirectoryOwner::Own(store_point)) if store_point == location.store_point => Ok(folder),
        Ok(DirectoryOwner::Own(_) | DirectoryOwner::OtherServer(_) | DirectoryOwner::Foreign | DirectoryOwner::Unclaimed) => {
            Err(OfflineReason::ForeignIdentity.into())
        }
        Err(_) => Err(OfflineReason::IoFailing.into()),
    }
}

/// What is in place of a directory. Links are not followed, because anyone who can change one could redirect the server.
fn obstacle(volumes: &dyn Volumes, path: &Path) -> OfflineReason {
    match volumes.canonical(path) {
        Ok(leads_to) if leads_to == path => OfflineReason::NotADirectory,
        Ok(_) => OfflineReason::SymbolicLink,
        // A dangling link.
        Err(error) if error.kind() == io::ErrorKind::NotFound => OfflineReason::SymbolicLink,
        Err(_) => OfflineReason::NotADirectory,
    }
}

/// Tests that `folder` is writable: writes a file, syncs it and removes it.
pub(crate) fn try_writing(folder: &dyn Folder) -> io::Result<()> {
    remove_test_file(folder)?;
    let written = folder.write_new(WRITE_TEST_FILE, b"temporary file of a write test, safe to delete\n");
    // Remove a partial file, but report the write error.
    let removed = remove_test_file(folder);
    written.and(removed)
}

fn remove_test_file(folder: &dyn Folder) -> io::Result<()> {
    match folder.remove(WRITE_TEST_FILE) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
        _ => Ok(()),
    }
}

//! Inspection of a path for a new store point.

use std::{collections::BTreeSet, io, path::Path};

use bursar_domain::{
    AbsolutePath, StorePointId,
    store_point::{Findings, Found},
};
use bursar_net::{Folder, Space, Volumes};

use crate::store_points::{DIRECTORY_PREFIX, DirectoryOwner, Owner, read_owner, try_writing};

/// Inspects `path`. Writability is tested with a temporary file, but only if no store point is at or above the path.
///
/// # Errors
/// Fails if the path cannot be read or is not valid UTF-8.
pub(super) fn inspect_path(
    volumes: &dyn Volumes,
    path: &AbsolutePath,
    owner: Owner,
    known_store_points: &BTreeSet<StorePointId>,
) -> io::Result<Findings> {
    let no_directory = |found| Findings {
        found,
        canonical_path: path.to_string(),
        writable: false,
        within: None,
        foreign_identity: false,
        free_bytes: 0,
    };
    let canonical = match volumes.canonical(Path::new(path.as_str())) {
        Ok(canonical) => canonical,
        Err(error) if is_missing(&error) => return Ok(no_directory(Found::Nothing)),
        Err(error) => return Err(error),
    };
    let canonical_path = canonical.to_str().ok_or_else(|| io::Error::other("the resolved path is not valid UTF-8"))?.to_owned();
    let folder = match volumes.open(&canonical) {
        Ok(folder) => folder,
        Err(error) if error.kind() == io::ErrorKind::NotADirectory => {
            return Ok(Findings { canonical_path, ..no_directory(Found::SomethingElse) });
        }
        Err(error) => return Err(error),
    };
    let (mut within, mut foreign_identity) = find_store_points(&*folder, owner, known_store_points)?;
    for ancestor in canonical.ancestors() {
        match read_owner(&*volumes.open(ancestor)?, owner)? {
            DirectoryOwner::Unclaimed => {}
            DirectoryOwner::Own(store_point) | DirectoryOwner::OtherServer(store_point) => within = Some(store_point),
            DirectoryOwner::Foreign => foreign_identity = true,
        }
    }
    let is_free = within.is_none() && !foreign_identity;
    let writable = is_free && try_writing(&*folder).is_ok();
    let Space { free, .. } = folder.space()?;
    Ok(Findings { found: Found::Directory, canonical_path, writable, within, foreign_identity, free_bytes: free })
}

/// Searches for store point directories in `folder`. Returns the id of one of this cluster, and whether there is one with a foreign
/// or unreadable identity. Directories of this server count even if they are configured elsewhere, because their disk may have
/// been mounted here by mistake. Those of removed store points are ignored.
fn find_store_points(
    folder: &dyn Folder,
    owner: Owner,
    known_store_points: &BTreeSet<StorePointId>,
) -> io::Result<(Option<StorePointId>, bool)> {
    let (mut found_store_point, mut foreign_identity) = (None, false);
    for name in folder.names(DIRECTORY_PREFIX)? {
        let inner = match folder.open(&name) {
            Ok(inner) => inner,
            Err(error) if is_missing(&error) => continue,
            Err(error) => return Err(error),
        };
        match read_owner(&*inner, owner)? {
            DirectoryOwner::Own(store_point) if !known_store_points.contains(&store_point) => {}
            DirectoryOwner::Own(store_point) | DirectoryOwner::OtherServer(store_point) => found_store_point = Some(store_point),
            DirectoryOwner::Foreign => foreign_identity = true,
            DirectoryOwner::Unclaimed => {}
        }
    }
    Ok((found_store_point, foreign_identity))
}

fn is_missing(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::NotADirectory)
}

//! Checks the owners of files, and whether a command changed them.

use std::{
    collections::BTreeMap,
    fs,
    os::unix::fs::{MetadataExt, PermissionsExt, lchown},
    path::{Path, PathBuf},
};

use super::skip;

/// The user id of a service. No machine has a user with this id.
pub const SERVICE: u32 = 54_321;

/// The names, contents, owners, modes and change times of everything in a directory.
pub fn snapshot(folder: &Path) -> BTreeMap<PathBuf, (Vec<u8>, u32, u32, i128)> {
    entries(folder)
        .into_iter()
        .map(|path| {
            let metadata = fs::symlink_metadata(&path).expect("an entry");
            let contents = if metadata.is_file() { fs::read(&path).expect("a file") } else { Vec::new() };
            let changed = i128::from(metadata.ctime()) * 1_000_000_000 + i128::from(metadata.ctime_nsec());
            (path, (contents, metadata.uid(), metadata.permissions().mode(), changed))
        })
        .collect()
}

/// Gives a directory and its contents to the service user. Returns `false` if that fails and skipping is allowed.
pub fn give_to_service(folder: &Path) -> bool {
    let given = entries(folder).iter().all(|path| lchown(path, Some(SERVICE), Some(SERVICE)).is_ok());
    if !given {
        skip("only root can give files to another user");
    }
    given
}

/// The paths in a directory that do not belong to the service user.
pub fn not_of_service(folder: &Path) -> Vec<PathBuf> {
    entries(folder).into_iter().filter(|path| fs::symlink_metadata(path).expect("an entry").uid() != SERVICE).collect()
}

/// A directory and everything in it.
fn entries(folder: &Path) -> Vec<PathBuf> {
    let mut entries = vec![folder.to_owned()];
    for entry in fs::read_dir(folder).expect("a directory") {
        let entry = entry.expect("an entry");
        if entry.file_type().expect("a type").is_dir() {
            entries.extend(self::entries(&entry.path()));
        } else {
            entries.push(entry.path());
        }
    }
    entries
}

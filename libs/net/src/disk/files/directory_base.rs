//! What the data directories of authority nodes and storage servers have in common.
//!
//! The identity file of a directory is written last. A directory with this file belongs to a machine. Without it, the files of a
//! machine are leftovers of an interrupted initialisation, and the next attempt may overwrite them.

use std::{
    path::{Path, PathBuf},
    sync::Arc,
};

use super::{FileError, FileLock, Files};
use crate::text::decode_lossy;

const FILE_BYTES_MAX: usize = 64 * 1024;

/// A data directory of either kind of machine.
pub struct DirectoryBase {
    pub root: PathBuf,
    pub files: Arc<dyn Files>,
}

/// Why a data directory cannot be created or opened. Each kind of machine has its own messages for these cases.
#[derive(Debug)]
pub enum DirectoryFault {
    File(FileError),
    AlreadyInitialised(PathBuf),
    /// The directory has a file that is not a leftover.
    OtherFiles {
        path: PathBuf,
        name: String,
    },
    NotInitialised(PathBuf),
}

impl From<FileError> for DirectoryFault {
    fn from(error: FileError) -> Self {
        Self::File(error)
    }
}

impl DirectoryBase {
    pub const IDENTITY_FILE: &str = "identity.toml";
    pub const LOCK_FILE: &str = "lock";

    /// Locks a vacant directory for a new machine with `lock`, and creates it if it is missing. `find_other` gets the names in
    /// the directory, and returns one that is not a leftover.
    pub fn create(
        files: Arc<dyn Files>,
        root: &Path,
        find_other: impl Fn(Vec<String>) -> Option<String>,
        lock: impl FnOnce(&Self) -> Result<FileLock, FileError>,
    ) -> Result<(Self, FileLock), DirectoryFault> {
        files.create_directory(root)?;
        let directory = Self { root: root.to_owned(), files };
        // Check before writing anything, because existing files may be valuable. Check again under the lock, so that the later of
        // two concurrent attempts finds the files of the earlier one.
        directory.require_vacant(&find_other)?;
        directory.files.require_private(root)?;
        let lock = lock(&directory)?;
        directory.require_vacant(&find_other)?;
        Ok((directory, lock))
    }

    fn require_vacant(&self, find_other: impl Fn(Vec<String>) -> Option<String>) -> Result<(), DirectoryFault> {
        if self.contains(Self::IDENTITY_FILE)? {
            return Err(DirectoryFault::AlreadyInitialised(self.root.clone()));
        }
        let names = self.files.list(&self.root)?.iter().map(|name| name.to_string_lossy().into_owned()).collect();
        find_other(names).map_or(Ok(()), |name| Err(DirectoryFault::OtherFiles { path: self.root.clone(), name }))
    }

    /// Whether `name` is one of `leftovers`, or remains of an interrupted write of one of them or of the identity.
    pub fn is_leftover(name: &str, leftovers: &[&str]) -> bool {
        let written_file = || name.strip_prefix('.').and_then(|name| name.strip_suffix(".aside"));
        leftovers.contains(&name) || written_file().is_some_and(|file| file == Self::IDENTITY_FILE || leftovers.contains(&file))
    }

    /// Opens the directory of an existing machine, without a lock.
    pub fn open(files: Arc<dyn Files>, root: &Path) -> Result<Self, DirectoryFault> {
        let directory = Self { root: root.to_owned(), files };
        if !directory.contains(Self::IDENTITY_FILE)? {
            return Err(DirectoryFault::NotInitialised(directory.root));
        }
        directory.files.require_private(root)?;
        Ok(directory)
    }

    /// Locks the directory to initialise or run its machine.
    pub fn lock(&self) -> Result<FileLock, FileError> {
        self.files.lock(&self.path(Self::LOCK_FILE))
    }

    /// Locks the directory without any change, to inspect it. `None` if the lock file does not exist.
    pub fn lock_unchanged(&self) -> Result<Option<FileLock>, FileError> {
        self.files.lock_unchanged(&self.path(Self::LOCK_FILE))
    }

    pub fn path(&self, file: &str) -> PathBuf {
        self.root.join(file)
    }

    pub fn contains(&self, file: &str) -> Result<bool, FileError> {
        self.files.exists(&self.path(file))
    }

    /// Reads a small file that only its owner may read.
    pub fn read(&self, file: &str) -> Result<Vec<u8>, FileError> {
        self.files.read_private(&self.path(file), FILE_BYTES_MAX)
    }

    /// Like [`Self::read`], and replaces bytes that are not valid text.
    pub fn read_text(&self, file: &str) -> Result<String, FileError> {
        Ok(decode_lossy(&self.read(file)?).into_owned())
    }
}

//! Files of a machine: identity, keys, configuration, locks, releases.
//!
//! These calls block. Use them at startup or through [`crate::Blocking`].

mod directory_base;
mod disk;
mod ownership;
mod settings;
mod versioned_toml;

use std::any::Any;
use std::ffi::OsString;
use std::io;
use std::path::{Path, PathBuf};

use rustix::io::Errno;

use crate::shell::quoted_path;
use crate::text::{self, TextError};

pub use directory_base::{DirectoryBase, DirectoryFault};
pub use disk::DiskFiles;
pub use settings::{
    CheckedSettings, SETTINGS_FILE, SettingsError, read_partial_settings, read_settings, settings_to_toml, write_settings,
};
pub use versioned_toml::{FormatError, from_versioned_toml, read_versioned_toml, to_versioned_toml};

/// A file system.
pub trait Files: Send + Sync + 'static {
    /// Reads a whole file of at most `bytes_max` bytes.
    fn read(&self, path: &Path, bytes_max: usize) -> Result<Vec<u8>, FileError>;

    /// Like [`Files::read`], for a secret: fails if the mode is looser than 0600.
    fn read_private(&self, path: &Path, bytes_max: usize) -> Result<Vec<u8>, FileError>;

    /// Reads a text file written by an operator, in any supported encoding.
    fn read_text(&self, path: &Path, bytes_max: usize) -> Result<String, FileError> {
        text_of(path, &self.read(path, bytes_max)?)
    }

    /// Like [`Files::read_text`], for a secret: fails if the mode is looser than 0600.
    fn read_private_text(&self, path: &Path, bytes_max: usize) -> Result<String, FileError> {
        text_of(path, &self.read_private(path, bytes_max)?)
    }

    /// Replaces the file at `path` atomically and durably, readable only by the owner. After a failure or power loss the file has
    /// either the old or the new contents. Only one writer per path at a time.
    fn write_atomic(&self, path: &Path, contents: &[u8]) -> Result<(), FileError>;

    fn exists(&self, path: &Path) -> Result<bool, FileError>;

    /// The names in a directory, sorted. A power loss during [`Files::write_atomic`] may leave a file whose name ends in
    /// `.aside`.
    fn list(&self, directory: &Path) -> Result<Vec<OsString>, FileError>;

    /// Creates a directory for the owner only, with missing parents. An existing directory is not changed. If a new one cannot be
    /// synced, it is removed again, because the next caller would take it for durable.
    fn create_directory(&self, directory: &Path) -> Result<(), FileError>;

    /// Fails if others than the owner can read or write the directory.
    fn require_private(&self, directory: &Path) -> Result<(), FileError>;

    /// Removes a file durably.
    fn remove(&self, path: &Path) -> Result<(), FileError>;

    /// The size of a file in bytes, or `None` if it does not exist.
    fn size(&self, path: &Path) -> Result<Option<u64>, FileError>;

    /// Reads at most `bytes_max` bytes from `offset` on, and fewer only at the end of the file.
    fn read_at(&self, path: &Path, offset: u64, bytes_max: usize) -> Result<Vec<u8>, FileError>;

    /// Replaces everything after the first `offset` bytes of a file durably. With offset 0 the file is created, readable only by
    /// the owner. After a failure or power loss it has its first `offset` bytes, and perhaps a part of the new contents, which may
    /// be damaged. Only one writer per path at a time.
    fn append(&self, path: &Path, offset: u64, contents: &[u8]) -> Result<(), FileError>;

    /// Renames a file within its directory, atomically and durably. Replaces a file that has the new name.
    fn rename(&self, path: &Path, name: &str) -> Result<(), FileError>;

    /// Locks the file at `path` until the lock is dropped or the process ends. The file is created if it is missing.
    fn lock(&self, path: &Path) -> Result<FileLock, FileError>;

    /// Like [`Files::lock`], without any change: a missing file is not created and gives no lock, and the pid is not written to
    /// the file.
    fn lock_unchanged(&self, path: &Path) -> Result<Option<FileLock>, FileError>;

    /// If this process runs as root, gives `path` and its contents to the owner of its directory. Files written by this trait
    /// already have that owner; this is for files that other libraries write, such as storage engines.
    fn inherit_owner(&self, _path: &Path) {}

    /// Fails if this process runs as root and another user owns the file at `path`: that user could make root run any program. A
    /// missing file has no owner.
    fn require_trusted(&self, _path: &Path) -> Result<(), FileError> {
        Ok(())
    }

    /// Returns the first file in a directory that root owns although another user owns the directory, as an error.
    fn find_root_owned(&self, _directory: &Path) -> Option<FileError> {
        None
    }

    /// Returns the first file in a directory that this process cannot read or write because another user owns it, as an error.
    fn find_denied(&self, _directory: &Path) -> Option<FileError> {
        None
    }
}

/// Keeps a file locked until it is dropped.
#[must_use = "dropping the lock unlocks the file"]
pub struct FileLock {
    _held: Box<dyn Any + Send + Sync>,
}

impl FileLock {
    /// Wraps a value that releases the lock when it is dropped.
    pub fn new(held: impl Any + Send + Sync) -> Self {
        Self { _held: Box::new(held) }
    }
}

/// A failed file operation.
#[derive(Debug, thiserror::Error)]
pub enum FileError {
    #[error("{} does not exist: check the path", path.display())]
    NotFound { path: PathBuf },
    #[error("{} is larger than {bytes_max} bytes: check that it is the right file", path.display())]
    TooLarge {
        path: PathBuf,
        /// The limit in bytes.
        bytes_max: usize,
    },
    /// Others than the owner can access a private file or directory.
    #[error("{0} has mode {mode:04o}, looser than {bound:04o}: run `chmod {bound:o} {path}`",
        path.display(), path = quoted_path(path))]
    LooseMode {
        path: PathBuf,
        /// Its permission bits.
        mode: u32,
        /// The loosest allowed mode.
        bound: u32,
    },
    /// Another process holds the lock.
    #[error("{} is locked by {}: stop that process, or choose another directory",
        path.display(), holder(*pid))]
    Locked {
        path: PathBuf,
        /// The process that holds the lock, if known.
        pid: Option<u32>,
    },
    /// Another user owns the file, or a directory in which it is.
    #[error("cannot {action} {}: {obstacle}: {remedy}", path.display())]
    Denied {
        /// The failed operation.
        action: &'static str,
        path: PathBuf,
        /// What this process cannot use, with the users.
        obstacle: String,
        remedy: String,
    },
    /// Root owns a file in another user's directory.
    #[error("{} is owned by root, so user {user}, who owns {directory}, cannot use it: run `chown -R {argument} {quoted}`",
        path.display(), directory = directory.display(), quoted = quoted_path(directory))]
    RootOwned {
        path: PathBuf,
        directory: PathBuf,
        /// The directory's owner.
        user: String,
        /// The directory's owner and group, as `chown` takes them.
        argument: String,
    },
    /// The file is not valid text.
    #[error("{} cannot be read: {source}", path.display())]
    Text {
        path: PathBuf,
        /// What is wrong, and the remedy.
        source: TextError,
    },
    /// The operating system reported an error.
    #[error("cannot {action} {}: {source}; {}", path.display(), remedy(source))]
    Io {
        /// The failed operation.
        action: &'static str,
        path: PathBuf,
        source: io::Error,
    },
}

fn text_of(path: &Path, bytes: &[u8]) -> Result<String, FileError> {
    let text = text::decode(bytes).map_err(|source| FileError::Text { path: path.to_owned(), source })?;
    Ok(text.into_owned())
}

/// The remedy for an error of the operating system.
fn remedy(source: &io::Error) -> &'static str {
    match Errno::from_io_error(source) {
        Some(Errno::MFILE) => return "raise the limit of open files of this process (`ulimit -n`, or `LimitNOFILE=`)",
        Some(Errno::NFILE) => return "raise the limit of open files of this machine (`sysctl fs.file-max`)",
        Some(Errno::IO) => return "check the disk and its file system, then try again",
        _ => {}
    }
    match source.kind() {
        io::ErrorKind::PermissionDenied => "run this as the owner of the directory, or give this user read and write permission",
        io::ErrorKind::StorageFull => "free space on its disk, then try again",
        io::ErrorKind::QuotaExceeded => "free space, or have this user's quota raised, then try again",
        io::ErrorKind::ReadOnlyFilesystem => "mount its file system for writing, or choose another directory",
        io::ErrorKind::NotADirectory => "a part of the path is a file: choose another path",
        io::ErrorKind::IsADirectory => "there is a directory where a file belongs: move it away, or choose another path",
        io::ErrorKind::AlreadyExists => "something else is there already: move it away, or choose another path",
        io::ErrorKind::InvalidFilename => "choose a shorter path",
        _ => "fix the reported problem, then try again",
    }
}

fn holder(pid: Option<u32>) -> String {
    match pid {
        Some(pid) => format!("pid {pid}"),
        None => "another process".to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn io_errors_are_reported_with_a_remedy() {
        for (code, remedy) in [
            (Errno::ACCESS.raw_os_error(), "run this as the owner"),
            (Errno::NOSPC.raw_os_error(), "free space"),
            (Errno::DQUOT.raw_os_error(), "quota"),
            (Errno::ROFS.raw_os_error(), "mount its file system for writing"),
            (Errno::NOTDIR.raw_os_error(), "a part of the path is a file"),
            (Errno::ISDIR.raw_os_error(), "move it away"),
            (Errno::EXIST.raw_os_error(), "move it away"),
            (Errno::NAMETOOLONG.raw_os_error(), "choose a shorter path"),
            (Errno::MFILE.raw_os_error(), "limit of open files of this process"),
            (Errno::NFILE.raw_os_error(), "limit of open files of this machine"),
            (Errno::IO.raw_os_error(), "check the disk"),
            (Errno::LOOP.raw_os_error(), "fix the reported problem"),
        ] {
            let source = io::Error::from_raw_os_error(code);
            let message = FileError::Io { action: "write", path: "/a/b".into(), source }.to_string();
            assert!(message.starts_with("cannot write /a/b: ") && message.contains(remedy), "{message}");
        }
    }
}

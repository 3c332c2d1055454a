//! Directories on a machine's disks, used for store points.
//!
//! These calls block, and may never return on a hanging disk: run them on detached threads, see [`crate::DetachedThreads`]. They
//! return the errors of the operating system, because callers distinguish them by kind.

mod disk;
mod fstab;

use std::io;
use std::path::{Path, PathBuf};

pub use disk::DiskVolumes;
pub use fstab::find_unmounted;

pub trait Volumes: Send + Sync + 'static {
    /// Opens the directory at `path`. The last component must not be a symbolic link.
    fn open(&self, path: &Path) -> io::Result<Box<dyn Folder>>;

    /// Resolves all symbolic links in `path`.
    fn canonical(&self, path: &Path) -> io::Result<PathBuf>;
}

/// An open directory. Operations apply to this directory even if its path is moved or mounted over. Names are those of direct
/// entries; links are never followed.
pub trait Folder: Send {
    /// Opens a subdirectory.
    fn open(&self, name: &str) -> io::Result<Box<dyn Folder>>;

    /// Creates a subdirectory for the owner only. Fails if the name exists.
    fn create(&self, name: &str) -> io::Result<()>;

    /// Reads a whole file of at most `bytes_max` bytes.
    fn read(&self, name: &str, bytes_max: usize) -> io::Result<Vec<u8>>;

    /// Creates a file for the owner only and syncs its contents. Fails if the name exists. The name is durable after
    /// [`sync`](Self::sync).
    fn write_new(&self, name: &str, contents: &[u8]) -> io::Result<()>;

    /// Opens a file for reading.
    fn open_file(&self, name: &str) -> io::Result<Box<dyn OpenFile>>;

    /// The size of a file. It fails where [`open_file`](Self::open_file) would, and can be faster.
    fn size_of(&self, name: &str) -> io::Result<u64> {
        self.open_file(name)?.size()
    }

    /// Opens a file for reading and appending. A missing file is created for the owner only.
    fn append_file(&self, name: &str) -> io::Result<Box<dyn OpenFile>>;

    /// Replaces the beginning of a file. The change is durable after [`OpenFile::sync`].
    fn overwrite(&self, _name: &str, _bytes: &[u8]) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }

    fn remove(&self, name: &str) -> io::Result<()>;

    fn remove_empty(&self, name: &str) -> io::Result<()>;

    /// Renames an entry. Fails if the new name exists.
    fn rename_new(&self, from: &str, to: &str) -> io::Result<()>;

    /// Renames a file. An existing file with the new name is replaced atomically.
    fn rename(&self, from: &str, to: &str) -> io::Result<()>;

    /// Like [`rename`](Self::rename), but either name can begin with a subdirectory, as in `directory/file`. The change is durable
    /// after both directories are synced.
    fn move_file(&self, _from: &str, _to: &str) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }

    /// Makes created, renamed and removed entries durable.
    fn sync(&self) -> io::Result<()>;

    /// Makes all contents and names of the file system durable, which is faster than syncing many small files. Fails if a write
    /// has failed since this directory was opened, and with [`io::ErrorKind::Unsupported`] unless the file system is known to
    /// implement it.
    fn sync_file_system(&self) -> io::Result<()>;

    /// The names that begin with `prefix`, sorted.
    fn names(&self, prefix: &str) -> io::Result<Vec<String>>;

    /// The space of the file system.
    fn space(&self) -> io::Result<Space>;

    /// Identifies the file system where several [devices](Space::device) share its space, as the subvolumes of btrfs do.
    fn shared_device(&self) -> Option<u64> {
        None
    }

    /// Disk usage of all contents in bytes, recursively. It visits every entry.
    fn used_bytes(&self) -> io::Result<u64>;
}

/// An open file. Operations apply to this file even if its name is changed or removed.
pub trait OpenFile: Send {
    fn size(&self) -> io::Result<u64>;

    /// Reads exactly `bytes` bytes, or fails with [`io::ErrorKind::UnexpectedEof`].
    fn read_at(&self, offset: u64, bytes: usize) -> io::Result<Vec<u8>>;

    /// After an error, a part of `bytes` may have been appended.
    fn append(&mut self, bytes: &[u8]) -> io::Result<()>;

    /// Makes the contents durable. The name is durable after [`Folder::sync`].
    fn sync(&self) -> io::Result<()>;

    /// Asks the operating system to read the contents from the disk the next time.
    fn drop_cache(&self) {}
}

/// Space of a file system in bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Space {
    pub total: u64,
    /// Space available to unprivileged processes.
    pub free: u64,
    /// Device id of the file system: directories with the same id share their space.
    pub device: u64,
    /// Whether it is in memory and lost on a power failure.
    pub in_memory: bool,
}

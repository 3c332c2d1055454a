//! Fault injection for files: the process crashes during a change to the disk, or a concurrent process is faster.

use std::{
    ffi::OsString,
    fs, io,
    path::Path,
    sync::{
        Mutex,
        atomic::{AtomicUsize, Ordering},
    },
};

use bursar_net::{DiskFiles, FileError, FileLock, Files};

/// When the process crashes, relative to a change.
#[derive(Clone, Copy, Debug)]
pub(crate) enum CrashPoint {
    /// Before the change.
    Before,
    /// With a partially written temporary file.
    During,
    /// After the change, before its result is returned.
    After,
}

impl CrashPoint {
    pub(crate) const ALL: [Self; 3] = [Self::Before, Self::During, Self::After];
}

/// Runs a concurrent process.
type ConcurrentProcess = Box<dyn FnOnce() + Send>;

/// The operating system's files until the process crashes; all later operations fail.
pub(crate) struct FaultyFiles {
    changes_left: AtomicUsize,
    crash_point: CrashPoint,
    /// Runs just before the first lock is acquired.
    concurrent_process: Mutex<Option<ConcurrentProcess>>,
}

impl FaultyFiles {
    /// Crashes the process at change number `at`, counted from 0.
    pub(crate) fn crashing_at(at: usize, crash_point: CrashPoint) -> Self {
        Self { changes_left: AtomicUsize::new(at + 1), crash_point, concurrent_process: Mutex::new(None) }
    }

    /// Runs `concurrent_process` just before the first lock is acquired.
    pub(crate) fn with_concurrent_process(concurrent_process: impl FnOnce() + Send + 'static) -> Self {
        Self {
            concurrent_process: Mutex::new(Some(Box::new(concurrent_process))),
            ..Self::crashing_at(1_000, CrashPoint::Before)
        }
    }

    pub(crate) fn has_crashed(&self) -> bool {
        self.changes_left.load(Ordering::SeqCst) == 0
    }

    fn require_running(&self, path: &Path) -> Result<(), FileError> {
        if self.has_crashed() { Err(crash_error(path)) } else { Ok(()) }
    }

    fn change<T>(&self, path: &Path, change: impl FnOnce() -> Result<T, FileError>) -> Result<T, FileError> {
        self.require_running(path)?;
        if self.changes_left.fetch_sub(1, Ordering::SeqCst) > 1 {
            return change();
        }
        if matches!(self.crash_point, CrashPoint::After) {
            change()?;
        }
        Err(crash_error(path))
    }
}

fn crash_error(path: &Path) -> FileError {
    FileError::Io { action: "access", path: path.to_owned(), source: io::Error::other("the process has crashed") }
}

impl Files for FaultyFiles {
    fn read(&self, path: &Path, bytes_max: usize) -> Result<Vec<u8>, FileError> {
        self.require_running(path).and_then(|()| DiskFiles.read(path, bytes_max))
    }

    fn read_private(&self, path: &Path, bytes_max: usize) -> Result<Vec<u8>, FileError> {
        self.require_running(path).and_then(|()| DiskFiles.read_private(path, bytes_max))
    }

    fn write_atomic(&self, path: &Path, contents: &[u8]) -> Result<(), FileError> {
        let written = self.change(path, || DiskFiles.write_atomic(path, contents));
        if written.is_err() && matches!(self.crash_point, CrashPoint::During) {
            let name = path.file_name().expect("a file has a name").to_string_lossy().into_owned();
            fs::write(path.with_file_name(format!(".{name}.aside")), &contents[..contents.len() / 2]).expect("a write");
        }
        written
    }

    fn exists(&self, path: &Path) -> Result<bool, FileError> {
        self.require_running(path).and_then(|()| DiskFiles.exists(path))
    }

    fn list(&self, directory: &Path) -> Result<Vec<OsString>, FileError> {
        self.require_running(directory).and_then(|()| DiskFiles.list(directory))
    }

    fn create_directory(&self, directory: &Path) -> Result<(), FileError> {
        self.change(directory, || DiskFiles.create_directory(directory))
    }

    fn require_private(&self, directory: &Path) -> Result<(), FileError> {
        self.require_running(directory).and_then(|()| DiskFiles.require_private(directory))
    }

    fn remove(&self, path: &Path) -> Result<(), FileError> {
        self.change(path, || DiskFiles.remove(path))
    }

    fn size(&self, path: &Path) -> Result<Option<u64>, FileError> {
        self.require_running(path).and_then(|()| DiskFiles.size(path))
    }

    fn read_at(&self, path: &Path, offset: u64, bytes_max: usize) -> Result<Vec<u8>, FileError> {
        self.require_running(path).and_then(|()| DiskFiles.read_at(path, offset, bytes_max))
    }

    fn append(&self, path: &Path, offset: u64, contents: &[u8]) -> Result<(), FileError> {
        self.change(path, || DiskFiles.append(path, offset, contents))
    }

    fn rename(&self, path: &Path, name: &str) -> Result<(), FileError> {
        self.change(path, || DiskFiles.rename(path, name))
    }

    fn lock(&self, path: &Path) -> Result<FileLock, FileError> {
        let concurrent_process = self.concurrent_process.lock().expect("the lock is not poisoned").take();
        concurrent_process.into_iter().for_each(|concurrent_process| concurrent_process());
        self.change(path, || DiskFiles.lock(path))
    }

    fn lock_unchanged(&self, path: &Path) -> Result<Option<FileLock>, FileError> {
        self.require_running(path).and_then(|()| DiskFiles.lock_unchanged(path))
    }
}

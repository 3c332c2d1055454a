//! Fault injection for disks: an operation fails, or the machine crashes during it.

use std::{
    io,
    path::{Path, PathBuf},
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
};

use bursar_net::{DiskVolumes, Folder, OpenFile, Space, Volumes};

use crate::faults::CrashPoint;

/// A disk operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Operation {
    Open,
    Read,
    Write,
    Remove,
    Name,
    Sync,
    Space,
}

/// Returns the error for an operation on an entry, if it should fail.
pub(super) type Rule = Arc<dyn Fn(Operation, &str) -> Option<io::ErrorKind> + Send + Sync>;

/// The operating system's disks with injected faults.
#[derive(Clone)]
pub(super) struct FaultyVolumes {
    rule: Rule,
    changes_left: Arc<AtomicUsize>,
    crash_point: CrashPoint,
}

impl FaultyVolumes {
    /// Injects errors by a rule.
    pub(super) fn failing(rule: impl Fn(Operation, &str) -> Option<io::ErrorKind> + Send + Sync + 'static) -> Self {
        Self { rule: Arc::new(rule), changes_left: Arc::new(AtomicUsize::new(usize::MAX)), crash_point: CrashPoint::Before }
    }

    /// Crashes the machine at change number `at`, counted from 0.
    pub(super) fn crashing_at(at: usize, crash_point: CrashPoint) -> Self {
        Self { changes_left: Arc::new(AtomicUsize::new(at + 1)), crash_point, ..Self::failing(|_, _| None) }
    }

    pub(super) fn has_crashed(&self) -> bool {
        self.changes_left.load(Ordering::SeqCst) == 0
    }

    fn run<T>(&self, operation: Operation, name: &str, run: impl FnOnce() -> io::Result<T>) -> io::Result<T> {
        if self.has_crashed() {
            return Err(io::Error::other("the machine has crashed"));
        }
        (self.rule)(operation, name).map_or_else(run, |kind| Err(kind.into()))
    }

    fn change(&self, operation: Operation, name: &str, change: impl FnOnce() -> io::Result<()>) -> io::Result<()> {
        self.run(operation, name, || Ok(()))?;
        if self.changes_left.fetch_sub(1, Ordering::SeqCst) > 1 {
            return change();
        }
        if matches!(self.crash_point, CrashPoint::After) {
            change()?;
        }
        Err(io::Error::other("the machine has crashed"))
    }

    fn folder(&self, inner: Box<dyn Folder>) -> Box<dyn Folder> {
        Box::new(FaultyFolder { disks: self.clone(), inner })
    }
}

impl Volumes for FaultyVolumes {
    fn open(&self, path: &Path) -> io::Result<Box<dyn Folder>> {
        let opened = self.run(Operation::Open, &path.to_string_lossy(), || DiskVolumes.open(path))?;
        Ok(self.folder(opened))
    }

    fn canonical(&self, path: &Path) -> io::Result<PathBuf> {
        self.run(Operation::Open, &path.to_string_lossy(), || DiskVolumes.canonical(path))
    }
}

struct FaultyFolder {
    disks: FaultyVolumes,
    inner: Box<dyn Folder>,
}

impl Folder for FaultyFolder {
    fn open(&self, name: &str) -> io::Result<Box<dyn Folder>> {
        Ok(self.disks.folder(self.disks.run(Operation::Open, name, || self.inner.open(name))?))
    }

    fn create(&self, name: &str) -> io::Result<()> {
        self.disks.change(Operation::Name, name, || self.inner.create(name))
    }

    fn read(&self, name: &str, bytes_max: usize) -> io::Result<Vec<u8>> {
        self.disks.run(Operation::Read, name, || self.inner.read(name, bytes_max))
    }

    fn write_new(&self, name: &str, contents: &[u8]) -> io::Result<()> {
        let written = self.disks.change(Operation::Write, name, || self.inner.write_new(name, contents));
        if self.disks.has_crashed() && matches!(self.disks.crash_point, CrashPoint::During) {
            self.inner.write_new(name, &contents[..contents.len() / 2])?;
        }
        written
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        self.disks.change(Operation::Remove, name, || self.inner.remove(name))
    }

    fn remove_empty(&self, name: &str) -> io::Result<()> {
        self.disks.change(Operation::Remove, name, || self.inner.remove_empty(name))
    }

    fn rename_new(&self, from: &str, to: &str) -> io::Result<()> {
        self.disks.change(Operation::Name, to, || self.inner.rename_new(from, to))
    }

    fn sync(&self) -> io::Result<()> {
        self.disks.change(Operation::Sync, "", || self.inner.sync())
    }

    fn open_file(&self, name: &str) -> io::Result<Box<dyn OpenFile>> {
        self.disks.run(Operation::Open, name, || self.inner.open_file(name))
    }

    fn append_file(&self, name: &str) -> io::Result<Box<dyn OpenFile>> {
        self.disks.run(Operation::Write, name, || self.inner.append_file(name))
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        self.disks.change(Operation::Name, to, || self.inner.rename(from, to))
    }

    fn sync_file_system(&self) -> io::Result<()> {
        self.disks.change(Operation::Sync, "", || self.inner.sync_file_system())
    }

    fn names(&self, prefix: &str) -> io::Result<Vec<String>> {
        self.disks.run(Operation::Read, prefix, || self.inner.names(prefix))
    }

    fn space(&self) -> io::Result<Space> {
        self.disks.run(Operation::Space, "", || self.inner.space())
    }

    fn used_bytes(&self) -> io::Result<u64> {
        self.disks.run(Operation::Read, "", || self.inner.used_bytes())
    }
}

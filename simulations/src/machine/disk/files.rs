//! Access to the files of data directories on simulated disks.

use std::ffi::{OsStr, OsString};
use std::io;
use std::path::Path;

use bursar_net::{FileError, FileLock, Files, fault_injector};
use bytes::Bytes;

use super::volume::Inode;
use super::{Disks, FileId, MachineDisks};
use crate::faults::points::FILE_WRITE;

/// The maximum permissions of a file with a secret, and of a private directory.
const FILE_MODE: u32 = 0o600;
const DIRECTORY_MODE: u32 = 0o700;

/// [`Files`] for a process of a machine, until the machine loses power.
#[derive(Clone, Debug)]
pub struct HostFiles {
    disks: Disks,
    boot: u32,
    /// The process id, which is written to lock files.
    pid: u32,
}

impl HostFiles {
    pub(super) fn new(disks: Disks, boot: u32, pid: u32) -> Self {
        Self { disks, boot, pid }
    }

    /// Runs `act` on the machine's disks. Errors contain `action` and `path`.
    fn act<T>(
        &self,
        action: &'static str,
        path: &Path,
        act: impl FnOnce(&mut MachineDisks) -> io::Result<T>,
    ) -> Result<T, FileError> {
        self.disks.act(self.boot, act).map_err(|source| match source.kind() {
            io::ErrorKind::NotFound => FileError::NotFound { path: path.to_owned() },
            _ => FileError::Io { action, path: path.to_owned(), source },
        })
    }

    fn contents(&self, action: &'static str, path: &Path) -> Result<Bytes, FileError> {
        self.act(action, path, |machine| {
            let FileId { volume, inode } = machine.resolve(path)?;
            machine.volume(volume).read(inode)
        })
    }

    fn is_directory(&self, path: &Path) -> Result<bool, FileError> {
        self.act("examine", path, |machine| {
            let FileId { volume, inode } = machine.resolve(path)?;
            Ok(machine.volume(volume).is_directory(inode))
        })
    }

    fn check_mode(&self, path: &Path, bound: u32) -> Result<(), FileError> {
        let mode = self.act("examine", path, |machine| {
            let FileId { volume, inode } = machine.resolve(path)?;
            machine.volume(volume).mode(inode)
        })?;
        if mode & !bound != 0 { Err(FileError::LooseMode { path: path.to_owned(), mode, bound }) } else { Ok(()) }
    }
}

impl Files for HostFiles {
    fn read(&self, path: &Path, bytes_max: usize) -> Result<Vec<u8>, FileError> {
        let contents = self.contents("read", path)?;
        if contents.len() > bytes_max {
            return Err(FileError::TooLarge { path: path.to_owned(), bytes_max });
        }
        Ok(contents.into())
    }

    fn read_private(&self, path: &Path, bytes_max: usize) -> Result<Vec<u8>, FileError> {
        self.check_mode(path, FILE_MODE)?;
        self.read(path, bytes_max)
    }

    fn write_atomic(&self, path: &Path, contents: &[u8]) -> Result<(), FileError> {
        fault_injector::pass(FILE_WRITE, &[]);
        self.act("write", path, |machine| {
            let (directory, name) = machine.parent(path)?;
            let temporary = temporary_name(&name);
            remove_if_present(machine, directory, &temporary)?;
            let written = write_new(machine, directory, &temporary, contents)
                .and_then(|()| machine.volume(directory.volume).rename(directory.inode, &temporary, &name));
            if written.is_err() {
                // As on a real disk: return the first error. A leftover temporary file is harmless.
                let _ = machine.volume(directory.volume).remove_file(directory.inode, &temporary);
            }
            written?;
            machine.sync(directory)
        })
    }

    fn exists(&self, path: &Path) -> Result<bool, FileError> {
        match self.act("examine", path, |machine| machine.resolve(path)) {
            Ok(_) => Ok(true),
            Err(FileError::NotFound { .. }) => Ok(false),
            Err(error) => Err(error),
        }
    }

    fn list(&self, directory: &Path) -> Result<Vec<OsString>, FileError> {
        self.act("list", directory, |machine| {
            let FileId { volume, inode } = machine.resolve(directory)?;
            machine.volume(volume).names(inode)
        })
    }

    fn create_directory(&self, directory: &Path) -> Result<(), FileError> {
        match self.is_directory(directory) {
            Ok(true) => return Ok(()),
            Ok(false) | Err(FileError::NotFound { .. }) => {}
            Err(error) => return Err(error),
        }
        if let Some(parent) = directory.parent() {
            self.create_directory(parent)?;
        }
        self.act("create", directory, |machine| {
            let (parent, name) = machine.parent(directory)?;
            machine.volume(parent.volume).create_directory(parent.inode, &name)?;
            machine.sync(parent).inspect_err(|_| {
                let _ = machine.volume(parent.volume).remove_directory(parent.inode, &name);
            })
        })
    }

    fn require_private(&self, directory: &Path) -> Result<(), FileError> {
        self.check_mode(directory, DIRECTORY_MODE)
    }

    fn remove(&self, path: &Path) -> Result<(), FileError> {
        self.act("remove", path, |machine| {
            let (directory, name) = machine.parent(path)?;
            machine.volume(directory.volume).remove_file(directory.inode, &name)?;
            machine.sync(directory)
        })
    }

    fn size(&self, path: &Path) -> Result<Option<u64>, FileError> {
        match self.contents("examine", path) {
            Err(FileError::NotFound { .. }) => Ok(None),
            contents => Ok(Some(contents?.len() as u64)),
        }
    }

    fn read_at(&self, path: &Path, offset: u64, bytes_max: usize) -> Result<Vec<u8>, FileError> {
        let contents = self.contents("read", path)?;
        let start = usize::try_from(offset).unwrap_or(usize::MAX).min(contents.len());
        let end = start.saturating_add(bytes_max).min(contents.len());
        Ok(contents[start..end].to_vec())
    }

    fn append(&self, path: &Path, offset: u64, contents: &[u8]) -> Result<(), FileError> {
        fault_injector::pass(FILE_WRITE, &[]);
        self.act("append to", path, |machine| {
            let (directory, name) = machine.parent(path)?;
            if offset == 0 {
                remove_if_present(machine, directory, &name)?;
                let written = write_new(machine, directory, &name, contents).and_then(|()| machine.sync(directory));
                if written.is_err() {
                    let _ = machine.volume(directory.volume).remove_file(directory.inode, &name);
                }
                return written;
            }
            let inode = machine.volume(directory.volume).lookup(directory.inode, &name)?;
            machine.volume(directory.volume).replace_tail(inode, offset, Bytes::copy_from_slice(contents))?;
            let synced = machine.sync(FileId { inode, ..directory });
            if synced.is_err() {
                // As on a real disk: remove what can be read, but may not be durable.
                let _ = machine.volume(directory.volume).replace_tail(inode, offset, Bytes::new());
            }
            synced
        })
    }

    fn rename(&self, path: &Path, name: &str) -> Result<(), FileError> {
        self.act("rename", path, |machine| {
            let (directory, old_name) = machine.parent(path)?;
            machine.volume(directory.volume).rename(directory.inode, &old_name, OsStr::new(name))?;
            machine.sync(directory)
        })
    }

    fn lock(&self, path: &Path) -> Result<FileLock, FileError> {
        let file = self.act("open", path, |machine| {
            let (directory, name) = machine.parent(path)?;
            let volume = machine.volume(directory.volume);
            let inode = match volume.lookup(directory.inode, &name) {
                Err(error) if error.kind() == io::ErrorKind::NotFound => volume.create_file(directory.inode, &name),
                found => found,
            }?;
            Ok(FileId { inode, ..directory })
        })?;
        self.lock_file(file, path, true)
    }

    fn lock_unchanged(&self, path: &Path) -> Result<Option<FileLock>, FileError> {
        match self.act("open", path, |machine| machine.resolve(path)) {
            Err(FileError::NotFound { .. }) => Ok(None),
            file => self.lock_file(file?, path, false).map(Some),
        }
    }
}

impl HostFiles {
    /// Locks an existing file, and writes the process id into it if `writes_pid` is set.
    fn lock_file(&self, file: FileId, path: &Path, writes_pid: bool) -> Result<FileLock, FileError> {
        let number = self.act("lock", path, |machine| {
            if machine.locks.contains_key(&file) {
                return Ok(None);
            }
            if writes_pid {
                machine.volume(file.volume).write(file.inode, Bytes::from(format!("{}\n", self.pid)))?;
            }
            let number = machine.next_lock;
            machine.next_lock += 1;
            machine.locks.insert(file, number);
            Ok(Some(number))
        })?;
        match number {
            Some(number) => Ok(FileLock::new(HeldLock { disks: self.disks.clone(), file, number })),
            None => {
                let holder = self.read(path, 16).ok().and_then(|pid| String::from_utf8(pid).ok()?.trim().parse().ok());
                Err(FileError::Locked { path: path.to_owned(), pid: holder })
            }
        }
    }
}

fn remove_if_present(machine: &mut MachineDisks, directory: FileId, name: &OsStr) -> io::Result<()> {
    match machine.volume(directory.volume).remove_file(directory.inode, name) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
        _ => Ok(()),
    }
}

fn write_new(machine: &mut MachineDisks, directory: FileId, name: &OsStr, contents: &[u8]) -> io::Result<()> {
    let volume = machine.volume(directory.volume);
    let inode: Inode = volume.create_file(directory.inode, name)?;
    volume.write(inode, Bytes::copy_from_slice(contents))?;
    machine.sync(FileId { inode, ..directory })
}

fn temporary_name(name: &OsStr) -> OsString {
    let mut temporary = OsString::from(".");
    temporary.push(name);
    temporary.push(".aside");
    temporary
}

/// A lock that ends when it is dropped. A lock from before a power loss does not release a newer one.
struct HeldLock {
    disks: Disks,
    file: FileId,
    number: u64,
}

impl Drop for HeldLock {
    fn drop(&mut self) {
        let mut machine = self.disks.machine();
        if machine.locks.get(&self.file) == Some(&self.number) {
            machine.locks.remove(&self.file);
        }
    }
}

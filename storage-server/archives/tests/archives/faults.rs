//! A real directory with the faults of a file system.

use std::{
    io,
    sync::{Arc, Mutex},
};

use bursar_net::{Folder, OpenFile, Space};

pub const EIO: i32 = 5;
pub const EMFILE: i32 = 24;
pub const ENOSPC: i32 = 28;
pub const EROFS: i32 = 30;
pub const EBADMSG: i32 = 74;
pub const EUCLEAN: i32 = 117;

#[derive(Clone, Copy, Default)]
pub enum Fault {
    #[default]
    None,
    /// Opening this file fails.
    BadInode(&'static str, i32),
    /// No file can be created or extended. With `EROFS`, none can get a new name either.
    WritesFail(i32),
    NoFileSystemSync,
    DirectorySyncsFail,
}

/// Clones share their state.
#[derive(Clone, Default)]
pub struct Faults(Arc<Mutex<Shared>>);

#[derive(Default)]
struct Shared {
    fault: Fault,
    synced_files: Vec<String>,
    /// An inventory in these tests is read with one call.
    inventory_reads: usize,
}

impl Faults {
    pub fn set(&self, fault: Fault) {
        self.0.lock().unwrap().fault = fault;
    }

    pub fn synced_files(&self) -> Vec<String> {
        self.0.lock().unwrap().synced_files.clone()
    }

    /// Since the last call.
    pub fn take_inventory_reads(&self) -> usize {
        std::mem::take(&mut self.0.lock().unwrap().inventory_reads)
    }

    pub fn wrap(&self, folder: Box<dyn Folder>) -> Box<dyn Folder> {
        Box::new(FaultyFolder { folder, faults: self.clone() })
    }

    fn get(&self) -> Fault {
        self.0.lock().unwrap().fault
    }

    fn check_write(&self) -> io::Result<()> {
        if let Fault::WritesFail(error) = self.get() { Err(io::Error::from_raw_os_error(error)) } else { Ok(()) }
    }
}

struct FaultyFolder {
    folder: Box<dyn Folder>,
    faults: Faults,
}

impl Folder for FaultyFolder {
    fn open(&self, name: &str) -> io::Result<Box<dyn Folder>> {
        Ok(self.faults.wrap(self.folder.open(name)?))
    }

    fn create(&self, name: &str) -> io::Result<()> {
        self.faults.check_write().and_then(|()| self.folder.create(name))
    }

    fn read(&self, name: &str, bytes_max: usize) -> io::Result<Vec<u8>> {
        self.folder.read(name, bytes_max)
    }

    fn write_new(&self, name: &str, contents: &[u8]) -> io::Result<()> {
        self.faults.check_write().and_then(|()| self.folder.write_new(name, contents))
    }

    fn open_file(&self, name: &str) -> io::Result<Box<dyn OpenFile>> {
        match self.faults.get() {
            Fault::BadInode(bad, error) if bad == name => Err(io::Error::from_raw_os_error(error)),
            _ => Ok(Box::new(WatchedFile {
                file: self.folder.open_file(name)?,
                name: name.to_owned(),
                faults: self.faults.clone(),
            })),
        }
    }

    fn append_file(&self, name: &str) -> io::Result<Box<dyn OpenFile>> {
        self.faults.check_write()?;
        Ok(Box::new(WatchedFile { file: self.folder.append_file(name)?, name: name.to_owned(), faults: self.faults.clone() }))
    }

    fn overwrite(&self, name: &str, bytes: &[u8]) -> io::Result<()> {
        self.faults.check_write().and_then(|()| self.folder.overwrite(name, bytes))
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        self.folder.remove(name)
    }

    fn remove_empty(&self, name: &str) -> io::Result<()> {
        self.folder.remove_empty(name)
    }

    fn rename_new(&self, from: &str, to: &str) -> io::Result<()> {
        if matches!(self.faults.get(), Fault::WritesFail(EROFS)) {
            return Err(io::Error::from_raw_os_error(EROFS));
        }
        self.folder.rename_new(from, to)
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        self.folder.rename(from, to)
    }

    fn sync(&self) -> io::Result<()> {
        match self.faults.get() {
            Fault::DirectorySyncsFail => Err(io::Error::from_raw_os_error(EIO)),
            _ => self.folder.sync(),
        }
    }

    fn sync_file_system(&self) -> io::Result<()> {
        match self.faults.get() {
            Fault::NoFileSystemSync => Err(io::ErrorKind::Unsupported.into()),
            _ => self.folder.sync_file_system(),
        }
    }

    fn names(&self, prefix: &str) -> io::Result<Vec<String>> {
        self.folder.names(prefix)
    }

    fn space(&self) -> io::Result<Space> {
        self.folder.space()
    }

    fn used_bytes(&self) -> io::Result<u64> {
        self.folder.used_bytes()
    }
}

struct WatchedFile {
    file: Box<dyn OpenFile>,
    name: String,
    faults: Faults,
}

impl OpenFile for WatchedFile {
    fn size(&self) -> io::Result<u64> {
        self.file.size()
    }

    fn read_at(&self, offset: u64, bytes: usize) -> io::Result<Vec<u8>> {
        self.faults.0.lock().unwrap().inventory_reads += usize::from(self.name == "inventory");
        self.file.read_at(offset, bytes)
    }

    fn append(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.file.append(bytes)
    }

    fn sync(&self) -> io::Result<()> {
        self.faults.0.lock().unwrap().synced_files.push(self.name.clone());
        self.file.sync()
    }
}

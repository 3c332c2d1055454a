//! A real directory with the faults of a file system.

use std::{
    cell::Cell,
    io,
    sync::{Arc, Mutex},
    time::Duration,
};

use bursar_net::{Folder, OpenFile, Space};
use rustix::time::{ClockId, clock_gettime};

pub const EIO: i32 = 5;
pub const EMFILE: i32 = 24;
pub const ENOSPC: i32 = 28;
pub const EROFS: i32 = 30;
pub const EBADMSG: i32 = 74;
pub const EUCLEAN: i32 = 117;
pub const SLOW_SYNC: Duration = Duration::from_millis(20);

#[derive(Clone, Copy, Default)]
pub enum Fault {
    #[default]
    None,
    /// Opening this file fails.
    BadInode(&'static str, i32),
    /// No file can be created or extended. With `EROFS`, none can be renamed or removed either.
    WritesFail(i32),
    NoFileSystemSync,
    DirectorySyncsFail,
    /// Each takes [`SLOW_SYNC`] of real time.
    FileSyncsAreSlow,
    /// The files in the shards can still be opened.
    ShardListingsFail,
    /// The process ends after so many operations on all its disks, counted by [`Work`].
    KilledAt(u64),
}

/// What all servers of a test have done on their disks. They run on its thread.
#[derive(Clone, Copy, Debug, Default)]
pub struct Work {
    pub operations: u64,
    /// Of the contents that were read and written, and of the names that were listed.
    pub bytes: u64,
    /// Of the whole thread.
    pub cpu: Duration,
}

thread_local! {
    static WORK: Cell<Work> = Cell::default();
    static WORK_UNTIL_SEAL: Cell<Work> = Cell::default();
}

impl Work {
    pub fn so_far() -> Self {
        Self { cpu: clock_gettime(ClockId::ThreadCPUTime).try_into().unwrap(), ..WORK.get() }
    }

    pub fn since(earlier: Self) -> Self {
        let now = Self::so_far();
        Self { operations: now.operations - earlier.operations, bytes: now.bytes - earlier.bytes, cpu: now.cpu - earlier.cpu }
    }

    pub fn since_last_seal() -> Self {
        Self::since(WORK_UNTIL_SEAL.get())
    }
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
        Box::new(FaultyFolder { folder, faults: self.clone(), is_shard: false })
    }

    fn get(&self) -> Fault {
        self.0.lock().unwrap().fault
    }

    /// Each operation begins with it.
    fn count(&self, bytes: usize) -> io::Result<()> {
        let work = WORK.get();
        WORK.set(Work { operations: work.operations + 1, bytes: work.bytes + bytes as u64, ..work });
        match self.get() {
            Fault::KilledAt(operations) if work.operations >= operations => Err(io::Error::other("the process has ended")),
            _ => Ok(()),
        }
    }

    fn check_write(&self) -> io::Result<()> {
        if let Fault::WritesFail(error) = self.get() { Err(io::Error::from_raw_os_error(error)) } else { Ok(()) }
    }
}

struct FaultyFolder {
    folder: Box<dyn Folder>,
    faults: Faults,
    is_shard: bool,
}

impl Folder for FaultyFolder {
    fn open(&self, name: &str) -> io::Result<Box<dyn Folder>> {
        self.faults.count(0)?;
        Ok(Box::new(Self { folder: self.folder.open(name)?, faults: self.faults.clone(), is_shard: name.starts_with("shard.") }))
    }

    fn create(&self, name: &str) -> io::Result<()> {
        self.faults.count(0)?;
        self.faults.check_write().and_then(|()| self.folder.create(name))
    }

    fn read(&self, name: &str, bytes_max: usize) -> io::Result<Vec<u8>> {
        self.faults.count(0)?;
        self.folder.read(name, bytes_max)
    }

    fn write_new(&self, name: &str, contents: &[u8]) -> io::Result<()> {
        self.faults.count(contents.len())?;
        self.faults.check_write().and_then(|()| self.folder.write_new(name, contents))
    }

    fn open_file(&self, name: &str) -> io::Result<Box<dyn OpenFile>> {
        self.faults.count(0)?;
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
        if name.starts_with("seal.") {
            WORK_UNTIL_SEAL.set(Work::so_far());
        }
        self.faults.count(0)?;
        self.faults.check_write()?;
        Ok(Box::new(WatchedFile { file: self.folder.append_file(name)?, name: name.to_owned(), faults: self.faults.clone() }))
    }

    fn overwrite(&self, name: &str, bytes: &[u8]) -> io::Result<()> {
        self.faults.count(bytes.len())?;
        self.faults.check_write().and_then(|()| self.folder.overwrite(name, bytes))
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        self.faults.count(0)?;
        if matches!(self.faults.get(), Fault::WritesFail(EROFS)) {
            return Err(io::Error::from_raw_os_error(EROFS));
        }
        self.folder.remove(name)
    }

    fn remove_empty(&self, name: &str) -> io::Result<()> {
        self.faults.count(0)?;
        self.folder.remove_empty(name)
    }

    fn rename_new(&self, from: &str, to: &str) -> io::Result<()> {
        self.faults.count(0)?;
        if matches!(self.faults.get(), Fault::WritesFail(EROFS)) {
            return Err(io::Error::from_raw_os_error(EROFS));
        }
        self.folder.rename_new(from, to)
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        self.faults.count(0)?;
        self.folder.rename(from, to)
    }

    fn move_file(&self, from: &str, to: &str) -> io::Result<()> {
        self.faults.count(0)?;
        self.folder.move_file(from, to)
    }

    fn sync(&self) -> io::Result<()> {
        self.faults.count(0)?;
        match self.faults.get() {
            Fault::DirectorySyncsFail => Err(io::Error::from_raw_os_error(EIO)),
            _ => self.folder.sync(),
        }
    }

    fn sync_file_system(&self) -> io::Result<()> {
        self.faults.count(0)?;
        match self.faults.get() {
            Fault::NoFileSystemSync => Err(io::ErrorKind::Unsupported.into()),
            _ => self.folder.sync_file_system(),
        }
    }

    fn names(&self, prefix: &str) -> io::Result<Vec<String>> {
        if self.is_shard && matches!(self.faults.get(), Fault::ShardListingsFail) {
            return Err(io::Error::from_raw_os_error(EIO));
        }
        let mut names = self.folder.names("")?;
        self.faults.count(names.iter().map(String::len).sum())?;
        names.retain(|name| name.starts_with(prefix));
        Ok(names)
    }

    fn space(&self) -> io::Result<Space> {
        self.faults.count(0)?;
        self.folder.space()
    }

    fn used_bytes(&self) -> io::Result<u64> {
        self.faults.count(0)?;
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
        self.faults.count(0)?;
        self.file.size()
    }

    fn read_at(&self, offset: u64, bytes: usize) -> io::Result<Vec<u8>> {
        self.faults.count(bytes)?;
        self.faults.0.lock().unwrap().inventory_reads += usize::from(self.name == "inventory");
        self.file.read_at(offset, bytes)
    }

    fn append(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.faults.count(bytes.len())?;
        self.file.append(bytes)
    }

    fn sync(&self) -> io::Result<()> {
        self.faults.count(0)?;
        self.faults.0.lock().unwrap().synced_files.push(self.name.clone());
        if matches!(self.faults.get(), Fault::FileSyncsAreSlow) {
            std::thread::sleep(SLOW_SYNC);
        }
        self.file.sync()
    }
}

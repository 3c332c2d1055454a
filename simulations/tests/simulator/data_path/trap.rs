//! Counts the file operations of all machines, and injects a fault into one of them.

use std::{
    io,
    path::Path,
    sync::{
        Arc, Mutex,
        atomic::{AtomicBool, Ordering},
    },
};

use bursar_net::{Folder, OpenFile, Space, Volumes};
use bursar_simulations::disk::{
    DiskFault,
    DiskOperation::{self, Read, Sync, Write},
    Disks,
};
use tokio::sync::Notify;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Effect {
    /// `EIO`, once. A failed sync loses its changes.
    Error,
    Kill,
    PowerLoss,
}

impl Effect {
    pub const ALL: [Self; 3] = [Self::Error, Self::Kill, Self::PowerLoss];
}

#[derive(Clone, Copy, Debug)]
pub struct Fault {
    /// How many operations of the step come before it.
    pub operation: u64,
    pub effect: Effect,
}

#[derive(Default)]
pub struct Trap {
    state: Mutex<State>,
    crashed: Notify,
}

#[derive(Default)]
struct State {
    operations: u64,
    fault: Option<Fault>,
    sprung: Option<Effect>,
}

impl Trap {
    pub fn set(&self, fault: Option<Fault>) {
        *self.state.lock().unwrap() = State { fault, ..State::default() };
    }

    /// Returns the number of operations since it was set.
    pub fn clear(&self) -> u64 {
        std::mem::take(&mut *self.state.lock().unwrap()).operations
    }

    /// The effect that was injected since the last call.
    pub fn take_sprung(&self) -> Option<Effect> {
        self.state.lock().unwrap().sprung.take()
    }

    pub async fn crashed(&self) {
        self.crashed.notified().await;
    }

    fn count(&self) -> Option<Effect> {
        let mut state = self.state.lock().unwrap();
        let effect = state.fault.filter(|fault| fault.operation == state.operations).map(|fault| fault.effect);
        state.operations += 1;
        state.sprung = state.sprung.or(effect);
        effect
    }
}

/// The access of one process to the disks of its machine.
pub struct FileAccess {
    disks: Disks,
    trap: Arc<Trap>,
    is_alive: AtomicBool,
}

impl FileAccess {
    pub fn new(disks: &Disks, trap: &Arc<Trap>) -> Arc<Self> {
        Arc::new(Self { disks: disks.clone(), trap: Arc::clone(trap), is_alive: AtomicBool::new(true) })
    }

    pub fn is_alive(&self) -> bool {
        self.is_alive.load(Ordering::SeqCst)
    }

    /// The tasks of the process can continue, but none reaches a disk.
    pub fn kill(&self) {
        self.is_alive.store(false, Ordering::SeqCst);
    }

    pub fn cut_power(&self) {
        self.kill();
        self.disks.power_off();
    }

    pub fn opener(self: &Arc<Self>, path: &'static str) -> impl Fn() -> io::Result<Box<dyn Folder>> + use<> {
        let disk = Disk { access: Arc::clone(self), path: Path::new(path) };
        move || disk.folder(|| disk.access.disks.volumes().open(disk.path))
    }
}

/// The disk that has a path.
#[derive(Clone)]
struct Disk {
    access: Arc<FileAccess>,
    path: &'static Path,
}

impl Disk {
    fn run<T>(&self, kind: DiskOperation, operation: impl FnOnce() -> io::Result<T>) -> io::Result<T> {
        let FileAccess { disks, trap, .. } = &*self.access;
        if self.access.is_alive() {
            match trap.count() {
                None => return operation(),
                Some(Effect::Error) => {
                    let fault = disks.inject(self.path, DiskFault::Fails(kind));
                    let result = operation();
                    disks.end_fault(&fault);
                    return result;
                }
                Some(Effect::Kill) => self.access.kill(),
                Some(Effect::PowerLoss) => self.access.cut_power(),
            }
            trap.crashed.notify_waiters();
        }
        Err(io::Error::other("the process has ended"))
    }

    fn folder(&self, open: impl FnOnce() -> io::Result<Box<dyn Folder>>) -> io::Result<Box<dyn Folder>> {
        Ok(Box::new(Trapped { inner: self.run(Read, open)?, disk: self.clone() }))
    }

    fn file(&self, kind: DiskOperation, open: impl FnOnce() -> io::Result<Box<dyn OpenFile>>) -> io::Result<Box<dyn OpenFile>> {
        Ok(Box::new(Trapped { inner: self.run(kind, open)?, disk: self.clone() }))
    }
}

struct Trapped<T> {
    inner: T,
    disk: Disk,
}

impl Folder for Trapped<Box<dyn Folder>> {
    fn open(&self, name: &str) -> io::Result<Box<dyn Folder>> {
        self.disk.folder(|| self.inner.open(name))
    }

    fn create(&self, name: &str) -> io::Result<()> {
        self.disk.run(Write, || self.inner.create(name))
    }

    fn read(&self, name: &str, bytes_max: usize) -> io::Result<Vec<u8>> {
        self.disk.run(Read, || self.inner.read(name, bytes_max))
    }

    /// In three operations, as on a real system.
    fn write_new(&self, name: &str, contents: &[u8]) -> io::Result<()> {
        if self.inner.open_file(name).is_ok() {
            return Err(io::ErrorKind::AlreadyExists.into());
        }
        let mut file = self.append_file(name)?;
        file.append(contents)?;
        file.sync()
    }

    fn open_file(&self, name: &str) -> io::Result<Box<dyn OpenFile>> {
        self.disk.file(Read, || self.inner.open_file(name))
    }

    fn append_file(&self, name: &str) -> io::Result<Box<dyn OpenFile>> {
        self.disk.file(Write, || self.inner.append_file(name))
    }

    fn overwrite(&self, name: &str, bytes: &[u8]) -> io::Result<()> {
        self.disk.run(Write, || self.inner.overwrite(name, bytes))
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        self.disk.run(Write, || self.inner.remove(name))
    }

    fn remove_empty(&self, name: &str) -> io::Result<()> {
        self.disk.run(Write, || self.inner.remove_empty(name))
    }

    fn rename_new(&self, from: &str, to: &str) -> io::Result<()> {
        self.disk.run(Write, || self.inner.rename_new(from, to))
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        self.disk.run(Write, || self.inner.rename(from, to))
    }

    fn sync(&self) -> io::Result<()> {
        self.disk.run(Sync, || self.inner.sync())
    }

    fn move_file(&self, from: &str, to: &str) -> io::Result<()> {
        self.disk.run(Write, || self.inner.move_file(from, to))
    }

    fn sync_file_system(&self) -> io::Result<()> {
        self.disk.run(Sync, || self.inner.sync_file_system())
    }

    fn names(&self, prefix: &str) -> io::Result<Vec<String>> {
        self.disk.run(Read, || self.inner.names(prefix))
    }

    fn space(&self) -> io::Result<Space> {
        self.disk.run(Read, || self.inner.space())
    }

    fn used_bytes(&self) -> io::Result<u64> {
        self.disk.run(Read, || self.inner.used_bytes())
    }
}

impl OpenFile for Trapped<Box<dyn OpenFile>> {
    fn size(&self) -> io::Result<u64> {
        self.disk.run(Read, || self.inner.size())
    }

    fn read_at(&self, offset: u64, bytes: usize) -> io::Result<Vec<u8>> {
        self.disk.run(Read, || self.inner.read_at(offset, bytes))
    }

    fn append(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.disk.run(Write, || self.inner.append(bytes))
    }

    fn sync(&self) -> io::Result<()> {
        self.disk.run(Sync, || self.inner.sync())
    }
}

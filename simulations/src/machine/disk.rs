//! Simulated disks of a machine, kept in memory, with the effects of power loss and of disk faults.
//!
//! A machine has a system disk at `/`, and others that are mounted at directories. Each disk keeps the state that programs see
//! apart from the durable state, change by change (`volume.rs`). Programs access them through [`HostFiles`] (`files.rs`),
//! [`HostVolumes`] (`folders.rs`) and [`HostEngines`] (`engines.rs`). These handles only return errors after the machine has lost
//! power.
//!
//! Disk operations take no virtual time. Slow disks are simulated where a program hands over blocking work, see
//! [`crate::machine::blocking`].

mod copy;
mod engines;
mod files;
mod folders;
mod machine;
#[cfg(test)]
mod tests;
mod volume;

use std::collections::BTreeMap;
use std::fmt;
use std::io;
use std::ops::ControlFlow;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use bursar_storage::engine::{Direction, Engine, Engines, KeyRange, MemoryEngine, MemoryEngines, Space};
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use tokio::sync::oneshot;

pub use engines::HostEngines;
pub use files::HostFiles;
pub use folders::HostVolumes;
pub use volume::Snapshot;

use crate::runtime::random::RandomStream;
use crate::trace::Trace;
use machine::{FileId, MachineDisks, SyncTrigger, VolumeId, normalize};
use volume::Volume;

/// The disk operations that can fail.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum DiskOperation {
    Read,
    Write,
    /// A failed sync loses the changes it should have made durable, and the next sync succeeds without them, as on Linux.
    Sync,
}

/// An injected disk fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum DiskFault {
    /// The operation fails with `EIO`.
    Fails(DiskOperation),
    /// Writes fail with `EROFS`.
    ReadOnly,
    /// Writes fail with `ENOSPC`.
    Full,
}

/// The disks of one machine. Clones refer to the same disks.
#[derive(Clone)]
pub struct Disks {
    machine: Arc<Mutex<MachineDisks>>,
    /// Called when a sync triggers a power loss, before any program can observe it.
    on_power_loss: Arc<dyn Fn() + Send + Sync>,
}

impl Disks {
    /// Creates a machine with one empty disk of `capacity_bytes` at `/`. `rng` decides which unsynced changes survive a power
    /// loss. `on_power_loss` is called when a sync triggers a power loss, to cut the power of the rest of the machine.
    pub fn new(
        name: &str,
        capacity_bytes: u64,
        rng: RandomStream,
        trace: Trace,
        on_power_loss: impl Fn() + Send + Sync + 'static,
    ) -> Self {
        let machine = MachineDisks {
            name: name.to_owned(),
            powered: true,
            boot: 0,
            volumes: BTreeMap::new(),
            mounts: BTreeMap::new(),
            original_mounts: BTreeMap::new(),
            swaps: BTreeMap::new(),
            next_swap: 0,
            next_fault: 0,
            engines: MemoryEngines::new(),
            locks: BTreeMap::new(),
            next_lock: 0,
            sync_triggers: Vec::new(),
            rng,
            trace,
        };
        let disks = Self { machine: Arc::new(Mutex::new(machine)), on_power_loss: Arc::new(on_power_loss) };
        disks.mount(Path::new("/"), capacity_bytes);
        disks
    }

    /// The file access for a program that starts now.
    pub fn files(&self, pid: u32) -> HostFiles {
        HostFiles::new(self.clone(), self.machine().boot, pid)
    }

    /// The storage engines for a program that starts now. Each store is on the disk that holds its path, and shares the disk's
    /// faults.
    pub fn engines(&self) -> HostEngines {
        let machine = self.machine();
        HostEngines::new(self.clone(), machine.boot, machine.engines.clone())
    }

    /// The volume access for a program that starts now.
    pub fn volumes(&self) -> HostVolumes {
        HostVolumes::new(self.clone(), self.machine().boot)
    }

    /// Mounts a new, empty disk at `path`, and hides what was mounted there. Creates the mount point if it is missing.
    pub fn mount(&self, path: &Path, capacity_bytes: u64) {
        let mut machine = self.machine();
        machine.make_mount_point(path);
        let id = VolumeId(u32::try_from(machine.volumes.len()).expect("fewer than 2^32 disks"));
        machine.volumes.insert(id, Volume::new(capacity_bytes));
        machine.original_mounts.insert(path.to_owned(), id);
        machine.update_mounts();
    }

    /// Removes the disk that is mounted at `path`: the path shows the bare mount point, and open handles return errors.
    /// Returns `None` if nothing is mounted there.
    pub fn pull(&self, path: &Path) -> Option<Pulled> {
        let mut machine = self.machine();
        let volume = machine.mounts.get(path).copied()?;
        machine.volume(volume).pulled = true;
        machine.update_mounts();
        Some(Pulled(volume))
    }

    /// Reinserts a removed disk at its current mount point.
    pub fn reinsert(&self, Pulled(volume): &Pulled) {
        let mut machine = self.machine();
        machine.volume(*volume).pulled = false;
        machine.update_mounts();
    }

    /// Swaps the disks that are mounted at two paths. Returns `None` unless both paths are mount points.
    pub fn swap(&self, one: &Path, other: &Path) -> Option<Swapped> {
        let mut machine = self.machine();
        if !machine.mounts.contains_key(one) || !machine.mounts.contains_key(other) {
            return None;
        }
        let number = machine.next_swap;
        machine.next_swap += 1;
        machine.swaps.insert(number, (one.to_owned(), other.to_owned()));
        machine.update_mounts();
        Some(Swapped(number))
    }

    /// Reverts one swap. Other swaps and removed disks stay as they are.
    pub fn revert_swap(&self, Swapped(number): &Swapped) {
        let mut machine = self.machine();
        machine.swaps.remove(number);
        machine.update_mounts();
    }

    /// Reports whether `path` is a mount point. The system disk is mounted at `/`.
    pub fn is_mounted(&self, path: &Path) -> bool {
        path == Path::new("/") || self.machine().mounts.contains_key(path)
    }

    /// Reports whether the disk that holds `path` can be read.
    pub fn is_readable(&self, path: &Path) -> bool {
        let mut machine = self.machine();
        let volume = machine.volume_of(path);
        machine.volume(volume).check(DiskOperation::Read).is_ok()
    }

    /// Injects a fault into the disk that holds `path`, until [`end_fault`](Self::end_fault) ends it.
    pub fn inject(&self, path: &Path, fault: DiskFault) -> ActiveDiskFault {
        let mut machine = self.machine();
        let volume = machine.volume_of(path);
        let number = machine.next_fault;
        machine.next_fault += 1;
        machine.volume(volume).faults.insert(number, fault);
        ActiveDiskFault { volume, number }
    }

    /// Ends a fault. Does nothing if it has already ended.
    pub fn end_fault(&self, broken: &ActiveDiskFault) {
        self.machine().volume(broken.volume).faults.remove(&broken.number);
    }

    /// Ends all faults of all disks, and mounts each disk at its original path.
    pub fn repair_all(&self) {
        let mut machine = self.machine();
        machine.sync_triggers.clear();
        for volume in machine.volumes.values_mut() {
            volume.faults.clear();
            volume.pulled = false;
        }
        machine.swaps.clear();
        machine.update_mounts();
    }

    /// Changes the permission bits of a file or directory, as an operator would.
    pub fn set_mode(&self, path: &Path, mode: u32) -> io::Result<()> {
        let mut machine = self.machine();
        let file = machine.resolve(path)?;
        machine.volume(file.volume).set_mode(file.inode, mode);
        Ok(())
    }

    /// Flips one bit of a stored file. The disk does not detect it.
    pub fn flip_bit(&self, path: &Path, bit: u64) -> io::Result<()> {
        let mut machine = self.machine();
        let file = machine.resolve(path)?;
        machine.volume(file.volume).flip_bit(file.inode, bit)
    }

    /// The contents of the disk that holds `path`, synced or not, without its stores.
    pub fn snapshot(&self, path: &Path) -> Snapshot {
        let machine = self.machine();
        machine.volumes[&machine.volume_of(path)].snapshot()
    }

    /// Returns the disk that holds `path` to an earlier state. The machine must be off.
    pub fn roll_back(&self, path: &Path, snapshot: Snapshot) {
        let mut machine = self.machine();
        let id = machine.volume_of(path);
        machine.volume(id).roll_back(snapshot);
    }

    /// Deletes a file or directory permanently, regardless of disk faults: an operator erased it, or its disk was
    /// lost. A file stays readable for a program that has it open.
    pub fn erase(&self, directory: &Path) {
        self.erase_stores(directory);
        let mut machine = self.machine();
        let (id, within) = machine.mounted(directory);
        machine.volume(id).erase(within);
    }

    /// Like [`erase`](Self::erase), for the stores alone.
    pub fn erase_stores(&self, directory: &Path) {
        let engines = self.machine().engines.clone();
        for path in stores_in(&engines, directory) {
            engines.remove(&path).expect("removing an engine in memory never fails");
        }
    }

    /// Flips one bit of one value in the stores of a directory. The disk does not detect it. Returns which value it was, or
    /// `None` if the stores hold no values.
    pub fn flip_stored_bit(&self, directory: &Path, index: u64, bit: u64) -> Option<String> {
        let engines = self.machine().engines.clone();
        let stores = stores_in(&engines, directory).into_iter().filter_map(|path| engines.at(&path).map(|engine| (path, engine)));
        let stores: Vec<_> = stores.collect();
        let values: u64 = stores.iter().map(|(_, engine)| engine.values()).sum();
        let mut index = index.checked_rem(values)?;
        for (path, engine) in stores {
            if let Some((space, key)) = engine.flip_bit(index, bit) {
                return Some(format!("{} {space:?} {key:?}", path.display()));
            }
            index -= engine.values();
        }
        None
    }

    /// The store at a path, regardless of disk faults. A crash replaces it by another one.
    pub fn store(&self, path: &Path) -> Option<MemoryEngine> {
        self.machine().engines.at(path)
    }

    /// Visits everything that is stored: the contents of each file with its path, and each key and value of each store with the
    /// path of the store and the name of its key space.
    pub fn visit(&self, visit: &mut dyn FnMut(&Path, &[u8])) {
        let (mounts, engines) = {
            let machine = self.machine();
            let files = machine.mounts.iter().map(|(path, id)| (path.clone(), machine.volumes[id].files()));
            (files.collect::<Vec<_>>(), machine.engines.clone())
        };
        for (mount, files) in mounts {
            files.iter().for_each(|(path, contents)| visit(&mount.join(path), contents));
        }
        for (path, engine) in engines.paths().into_iter().filter_map(|path| engines.at(&path).map(|engine| (path, engine))) {
            for space in Space::ALL {
                let location = path.join(space.name());
                let scanned = engine.scan(space, KeyRange::ALL, Direction::Forward, &mut |key, value| {
                    visit(&location, key);
                    visit(&location, value);
                    Ok(ControlFlow::Continue(()))
                });
                scanned.expect("reading an engine in memory never fails");
            }
        }
    }

    /// The durable entries of a directory, each file with its contents. The path refers to the original mount points, also while
    /// disks are removed or swapped.
    pub fn durable_entries(&self, directory: &Path) -> Option<BTreeMap<String, Option<Bytes>>> {
        self.on_original_volume(directory, Volume::durable_entries)?
    }

    /// See [`Volume::is_visible`]. The path refers to the original mount points.
    pub fn is_visible(&self, path: &Path) -> bool {
        self.on_original_volume(path, Volume::is_visible).unwrap_or(false)
    }

    /// See [`Volume::has_lost_removal`]. The path refers to the original mount points.
    pub fn has_lost_removal(&self, path: &Path) -> bool {
        self.on_original_volume(path, Volume::has_lost_removal).unwrap_or(false)
    }

    fn on_original_volume<T>(&self, path: &Path, read: impl FnOnce(&Volume, &Path) -> T) -> Option<T> {
        let machine = self.machine();
        let (mount, volume) = path.ancestors().find_map(|above| machine.original_mounts.get_key_value(above))?;
        Some(read(&machine.volumes[volume], path.strip_prefix(mount).ok()?))
    }

    /// Lists files that were written to bare mount points while their disks were missing.
    pub fn files_under_mount_points(&self) -> Vec<PathBuf> {
        let machine = self.machine();
        let own = machine.volumes[&machine.original_mounts[Path::new("/")]].files();
        let files = own.into_iter().map(|(path, _)| Path::new("/").join(path));
        let is_under_mount_point = |path: &PathBuf| {
            path.ancestors().skip(1).any(|above| above != Path::new("/") && machine.original_mounts.contains_key(above))
        };
        files.filter(is_under_mount_point).collect()
    }

    /// Cuts the power. Durable data stays. Of the unsynced changes of each disk, a random number survives, in the order in which
    /// they were made, and the next one may be torn.
    pub fn power_off(&self) {
        self.machine().power_off();
    }

    /// Crashes the stores of a killed process: each keeps what was synced, and a random number of the batches after that, in
    /// order. Its unsynced changes of files remain for the next process.
    pub fn crash_stores(&self) {
        let mut machine = self.machine();
        machine.crash_stores();
        machine.volumes.values_mut().for_each(Volume::inherit_removals);
    }

    pub fn power_on(&self) {
        let mut machine = self.machine();
        machine.powered = true;
        for volume in machine.volumes.values_mut() {
            volume.powered = true;
        }
    }

    /// Cuts the power at the `nth` sync from now on (1 is the next), before it makes anything durable. The receiver resolves at
    /// that moment, or fails if the power was lost earlier.
    pub fn power_off_at_sync(&self, nth: u64) -> oneshot::Receiver<()> {
        let (sender, receiver) = oneshot::channel();
        self.machine().sync_triggers.push(SyncTrigger { left: nth, sender });
        receiver
    }

    fn machine(&self) -> MutexGuard<'_, MachineDisks> {
        // A panic while the lock is held means a broken invariant, which fails the run anyway.
        self.machine.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Runs `act` for a program that was started in `boot`. Fails if the machine has rebooted since.
    fn act<T>(&self, boot: u32, act: impl FnOnce(&mut MachineDisks) -> io::Result<T>) -> io::Result<T> {
        let mut machine = self.machine();
        if machine.boot != boot {
            return Err(input_output_error());
        }
        let done = act(&mut machine);
        if machine.boot == boot {
            return done;
        }
        drop(machine);
        (self.on_power_loss)();
        Err(input_output_error())
    }
}

/// Identifies an injected fault.
#[derive(Clone, Debug)]
pub struct ActiveDiskFault {
    volume: VolumeId,
    number: u64,
}

/// Identifies a removed disk.
#[derive(Clone, Debug)]
pub struct Pulled(VolumeId);

/// Identifies a swap of two disks.
#[derive(Clone, Debug)]
pub struct Swapped(u64);

impl fmt::Debug for Disks {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("Disks").field("of", &self.machine().name).finish()
    }
}

fn stores_in(engines: &MemoryEngines, directory: &Path) -> Vec<PathBuf> {
    engines.paths().into_iter().filter(|path| path.starts_with(directory)).collect()
}

fn input_output_error() -> io::Error {
    io::Error::from_raw_os_error(libc::EIO)
}

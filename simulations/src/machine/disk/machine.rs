//! The disks of a machine: mount points, contents, and power loss.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::io;
use std::path::{Component, Path, PathBuf};

use bursar_storage::engine::MemoryEngines;
use tokio::sync::oneshot;

use super::input_output_error;
use super::volume::{Inode, Volume};
use crate::runtime::random::RandomStream;
use crate::trace::Trace;

pub(super) struct MachineDisks {
    pub(super) name: String,
    pub(super) powered: bool,
    /// The number of power losses.
    pub(super) boot: u32,
    /// All disks that were ever added, mounted or not.
    pub(super) volumes: BTreeMap<VolumeId, Volume>,
    /// The current mount points: the original ones, with all active swaps applied in order, and without removed disks.
    pub(super) mounts: BTreeMap<PathBuf, VolumeId>,
    /// The mount points without removals and swaps.
    pub(super) original_mounts: BTreeMap<PathBuf, VolumeId>,
    pub(super) swaps: BTreeMap<u64, (PathBuf, PathBuf)>,
    pub(super) next_swap: u64,
    pub(super) next_fault: u64,
    /// The stores on the system disk.
    pub(super) engines: MemoryEngines,
    /// The locked files, each with the number of its lock.
    pub(super) locks: BTreeMap<FileId, u64>,
    pub(super) next_lock: u64,
    /// The syncs that trigger a power loss.
    pub(super) sync_triggers: Vec<SyncTrigger>,
    pub(super) rng: RandomStream,
    pub(super) trace: Trace,
}

/// A power loss that is triggered by a sync.
pub(super) struct SyncTrigger {
    /// The number of syncs until it triggers, including that one.
    pub(super) left: u64,
    pub(super) sender: oneshot::Sender<()>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct VolumeId(pub(super) u32);

/// Identifies a file or directory, even after it was moved.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct FileId {
    pub(super) volume: VolumeId,
    pub(super) inode: Inode,
}

impl MachineDisks {
    pub(super) fn volume(&mut self, id: VolumeId) -> &mut Volume {
        self.volumes.get_mut(&id).expect("disks are never deleted")
    }

    pub(super) fn power_off(&mut self) {
        if !std::mem::replace(&mut self.powered, false) {
            return;
        }
        self.boot += 1;
        self.locks.clear();
        self.sync_triggers.clear();
        self.crash_stores();
        for (id, volume) in &mut self.volumes {
            let left = volume.power_off(&mut self.rng);
            self.trace.record("disk", format_args!("{} volume {} kept {left}", self.name, id.0));
        }
    }

    pub(super) fn crash_stores(&mut self) {
        let Self { engines, rng, trace, name, .. } = self;
        engines.crash(|path, unsynced| {
            let kept = rng.index(unsynced + 1);
            trace.record("disk", format_args!("{name} store {} kept {kept} of {unsynced}", path.display()));
            kept
        });
    }

    /// Makes all changes of a file or directory durable, unless this sync triggers a power loss.
    pub(super) fn sync(&mut self, file: FileId) -> io::Result<()> {
        self.count_sync()?;
        self.volume(file.volume).sync(file.inode)
    }

    /// Cuts the power if this sync triggers it.
    pub(super) fn count_sync(&mut self) -> io::Result<()> {
        for trigger in &mut self.sync_triggers {
            trigger.left -= 1;
        }
        let Some(index) = self.sync_triggers.iter().position(|trigger| trigger.left == 0) else { return Ok(()) };
        let SyncTrigger { sender, .. } = self.sync_triggers.remove(index);
        self.power_off();
        // The plan may have ended, so that nothing waits for it.
        let _ = sender.send(());
        Err(input_output_error())
    }

    /// The disk that holds `path`, and the path within the disk.
    pub(super) fn mounted<'a>(&self, path: &'a Path) -> (VolumeId, &'a Path) {
        let found = path.ancestors().find_map(|above| {
            let volume = *self.mounts.get(above)?;
            Some((volume, path.strip_prefix(above).expect("it is above")))
        });
        found.expect("there is a disk at /")
    }

    pub(super) fn volume_of(&self, path: &Path) -> VolumeId {
        self.mounted(&normalize(path)).0
    }

    pub(super) fn resolve(&mut self, path: &Path) -> io::Result<FileId> {
        let path = normalize(path);
        let (volume, within) = self.mounted(&path);
        let mut inode = Volume::ROOT;
        for name in within.iter() {
            inode = self.volume(volume).lookup(inode, name)?;
        }
        Ok(FileId { volume, inode })
    }

    /// The parent directory of `path`, and the name of the entry.
    pub(super) fn parent(&mut self, path: &Path) -> io::Result<(FileId, OsString)> {
        let path = normalize(path);
        let name = path.file_name().ok_or_else(|| io::Error::from_raw_os_error(libc::EISDIR))?;
        let parent = path.parent().expect("what has a name has a parent");
        Ok((self.resolve(parent)?, name.to_owned()))
    }

    /// Recomputes the mount points.
    pub(super) fn update_mounts(&mut self) {
        let mut mounts = self.original_mounts.clone();
        for (one, other) in self.swaps.values() {
            let (at_one, at_other) = (mounts[one], mounts[other]);
            mounts.extend([(one.clone(), at_other), (other.clone(), at_one)]);
        }
        mounts.retain(|_, volume| !self.volumes[volume].pulled);
        self.mounts = mounts;
    }

    pub(super) fn make_mount_point(&mut self, path: &Path) {
        for directory in path.ancestors().collect::<Vec<_>>().into_iter().rev().filter(|path| *path != Path::new("/")) {
            if self.resolve(directory).is_err() {
                let (parent, name) = self.parent(directory).expect("its parent exists");
                let volume = self.volume(parent.volume);
                volume.create_directory(parent.inode, &name).expect("the disk works");
                volume.sync(parent.inode).expect("the disk works");
            }
        }
    }
}

/// An absolute path without `.` and `..`. There are no symbolic links.
pub(super) fn normalize(path: &Path) -> PathBuf {
    let mut normalized = PathBuf::from("/");
    for component in path.components() {
        match component {
            Component::Normal(name) => normalized.push(name),
            Component::ParentDir => {
                normalized.pop();
            }
            Component::RootDir | Component::CurDir | Component::Prefix(_) => {}
        }
    }
    normalized
}

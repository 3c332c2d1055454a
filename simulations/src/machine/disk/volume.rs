//! A simulated file system: the state that programs see, and the state that survives a power loss.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ffi::{OsStr, OsString};
use std::io;
use std::path::{Path, PathBuf};

use bytes::Bytes;

use super::{DiskFault, DiskOperation, input_output_error};
use crate::runtime::random::RandomStream;

const FILE_MODE: u32 = 0o600;
const DIRECTORY_MODE: u32 = 0o700;
/// The allocation unit. A directory takes one block.
const BLOCK_BYTES: u64 = 4_096;

/// The number of a file or directory within its volume.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Inode(u64);

pub struct Volume {
    capacity_bytes: u64,
    /// The state that programs see.
    visible: Tree,
    /// The state that is certain to survive a power loss.
    durable: Tree,
    /// The changes between the two, oldest first.
    unsynced: VecDeque<Change>,
    /// The directories and names that a killed process has removed, and that are not synced yet.
    inherited_removals: BTreeSet<(Inode, OsString)>,
    /// Those of them that a failed sync has dropped.
    lost_removals: BTreeSet<(Inode, OsString)>,
    next_inode: u64,
    /// The number of handles of each open file. Such a file outlives its name.
    open_files: BTreeMap<Inode, usize>,
    /// Injected faults, by number.
    pub faults: BTreeMap<u64, DiskFault>,
    /// The disk was removed from the machine.
    pub pulled: bool,
    pub powered: bool,
}

type Tree = BTreeMap<Inode, Node>;

/// The contents of a disk at one time.
pub struct Snapshot(Tree);

#[derive(Clone, Debug)]
struct Node {
    mode: u32,
    kind: Kind,
    /// Whether it was moved to another directory. It can then have two names, so only a power loss frees it.
    was_moved: bool,
}

#[derive(Clone, Debug)]
enum Kind {
    File(Bytes),
    Directory(BTreeMap<OsString, Inode>),
}

/// A change of one file or directory.
#[derive(Clone, Debug)]
struct Change {
    to: Inode,
    kind: ChangeKind,
}

#[derive(Clone, Debug)]
enum ChangeKind {
    Contents(Bytes),
    /// Everything after the first `offset` bytes of a file was replaced.
    Tail {
        offset: usize,
        contents: Bytes,
    },
    Entry {
        name: OsString,
        inode: Inode,
    },
    NoEntry {
        name: OsString,
    },
    /// An entry was renamed, and replaced the entry that had the new name.
    Renamed {
        from: OsString,
        to: OsString,
    },
}

impl Volume {
    /// The root directory.
    pub const ROOT: Inode = Inode(0);

    pub fn new(capacity_bytes: u64) -> Self {
        let root = Node { mode: DIRECTORY_MODE, kind: Kind::Directory(BTreeMap::new()), was_moved: false };
        let tree = Tree::from([(Self::ROOT, root)]);
        Self {
            capacity_bytes,
            visible: tree.clone(),
            durable: tree,
            unsynced: VecDeque::new(),
            inherited_removals: BTreeSet::new(),
            lost_removals: BTreeSet::new(),
            next_inode: 1,
            open_files: BTreeMap::new(),
            faults: BTreeMap::new(),
            pulled: false,
            powered: true,
        }
    }

    pub fn lookup(&self, directory: Inode, name: &OsStr) -> io::Result<Inode> {
        self.check(DiskOperation::Read)?;
        self.entries(directory)?.get(name).copied().ok_or_else(|| io::ErrorKind::NotFound.into())
    }

    pub fn names(&self, directory: Inode) -> io::Result<Vec<OsString>> {
        self.check(DiskOperation::Read)?;
        Ok(self.entries(directory)?.keys().cloned().collect())
    }

    pub fn is_directory(&self, inode: Inode) -> bool {
        self.entries(inode).is_ok()
    }

    pub fn mode(&self, inode: Inode) -> io::Result<u32> {
        self.check(DiskOperation::Read)?;
        Ok(self.node(inode)?.mode)
    }

    /// Reads a whole file. The returned copies share memory.
    pub fn read(&self, file: Inode) -> io::Result<Bytes> {
        self.check(DiskOperation::Read)?;
        match &self.node(file)?.kind {
            Kind::File(contents) => Ok(contents.clone()),
            Kind::Directory(_) => Err(io::ErrorKind::IsADirectory.into()),
        }
    }

    pub fn open_file(&mut self, file: Inode) -> io::Result<()> {
        self.read(file)?;
        *self.open_files.entry(file).or_default() += 1;
        Ok(())
    }

    pub fn close_file(&mut self, file: Inode) {
        self.open_files.entry(file).and_modify(|handles| *handles -= 1);
        self.open_files.retain(|_, handles| *handles > 0);
    }

    /// Creates an empty file. Fails if the name exists.
    pub fn create_file(&mut self, directory: Inode, name: &OsStr) -> io::Result<Inode> {
        self.create(directory, name, Node { mode: FILE_MODE, kind: Kind::File(Bytes::new()), was_moved: false })
    }

    /// Creates an empty directory. Fails if the name exists.
    pub fn create_directory(&mut self, directory: Inode, name: &OsStr) -> io::Result<Inode> {
        self.create(directory, name, Node { mode: DIRECTORY_MODE, kind: Kind::Directory(BTreeMap::new()), was_moved: false })
    }

    /// Replaces the contents of a file.
    pub fn write(&mut self, file: Inode, contents: Bytes) -> io::Result<()> {
        self.check(DiskOperation::Write)?;
        let old_length = self.read(file)?.len() as u64;
        self.check_space(blocks(contents.len() as u64).saturating_sub(blocks(old_length)))?;
        self.change(file, ChangeKind::Contents(contents));
        Ok(())
    }

    /// Replaces everything after the first `offset` bytes of a file, which must have them.
    pub fn replace_tail(&mut self, file: Inode, offset: u64, contents: Bytes) -> io::Result<()> {
        self.check(DiskOperation::Write)?;
        let old_length = self.read(file)?.len() as u64;
        if old_length < offset {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        let length = offset + contents.len() as u64;
        self.check_space(blocks(length).saturating_sub(blocks(old_length)))?;
        let offset = usize::try_from(offset).expect("it is at most a length");
        self.change(file, ChangeKind::Tail { offset, contents });
        Ok(())
    }

    pub fn remove_file(&mut self, directory: Inode, name: &OsStr) -> io::Result<()> {
        self.check(DiskOperation::Write)?;
        let found = self.lookup(directory, name)?;
        if self.is_directory(found) {
            return Err(io::ErrorKind::IsADirectory.into());
        }
        self.change(directory, ChangeKind::NoEntry { name: name.to_owned() });
        Ok(())
    }

    /// Removes an empty directory.
    pub fn remove_directory(&mut self, directory: Inode, name: &OsStr) -> io::Result<()> {
        self.check(DiskOperation::Write)?;
        let found = self.lookup(directory, name)?;
        if !self.entries(found)?.is_empty() {
            return Err(io::ErrorKind::DirectoryNotEmpty.into());
        }
        self.change(directory, ChangeKind::NoEntry { name: name.to_owned() });
        Ok(())
    }

    /// Renames an entry within its directory, and replaces a file that has the new name.
    pub fn rename(&mut self, directory: Inode, from: &OsStr, to: &OsStr) -> io::Result<()> {
        self.check(DiskOperation::Write)?;
        let moved = self.lookup(directory, from)?;
        match self.lookup(directory, to) {
            Ok(replaced) if self.is_directory(replaced) && !self.is_directory(moved) => {
                return Err(io::ErrorKind::IsADirectory.into());
            }
            Ok(replaced) if self.is_directory(replaced) => return Err(io::ErrorKind::DirectoryNotEmpty.into()),
            _ => {}
        }
        self.change(directory, ChangeKind::Renamed { from: from.to_owned(), to: to.to_owned() });
        Ok(())
    }

    /// Like [`rename`](Self::rename), between two directories. Each makes its own half durable, so a power loss can leave both
    /// names or none.
    pub fn move_file(&mut self, source: Inode, from: &OsStr, target: Inode, to: &OsStr) -> io::Result<()> {
        if source == target {
            return self.rename(source, from, to);
        }
        self.check(DiskOperation::Write)?;
        let inode = self.lookup(source, from)?;
        if self.entries(target)?.get(to).is_some_and(|replaced| self.is_directory(*replaced)) {
            return Err(io::ErrorKind::IsADirectory.into());
        }
        for node in [&mut self.visible, &mut self.durable].into_iter().filter_map(|tree| tree.get_mut(&inode)) {
            node.was_moved = true;
        }
        self.change(target, ChangeKind::Entry { name: to.to_owned(), inode });
        self.change(source, ChangeKind::NoEntry { name: from.to_owned() });
        Ok(())
    }

    pub fn set_mode(&mut self, inode: Inode, mode: u32) {
        for tree in [&mut self.visible, &mut self.durable] {
            if let Some(node) = tree.get_mut(&inode) {
                node.mode = mode;
            }
        }
    }

    /// Makes all changes of one file or directory durable.
    pub fn sync(&mut self, inode: Inode) -> io::Result<()> {
        let checked = self.check(DiskOperation::Sync);
        let (synced, rest): (VecDeque<_>, VecDeque<_>) = self.unsynced.drain(..).partition(|change| change.to == inode);
        self.unsynced = rest;
        let removals: Vec<_> = self.inherited_removals.extract_if(.., |(directory, _)| *directory == inode).collect();
        if checked.is_err() {
            self.lost_removals.extend(removals);
        }
        // After a failed sync the changes are dropped: the kernel marks the pages as clean, so that the next sync succeeds
        // without them.
        checked?;
        for change in synced {
            apply(&mut self.durable, change);
        }
        Ok(())
    }

    /// Makes all changes durable.
    pub fn sync_all(&mut self) -> io::Result<()> {
        if let Err(error) = self.check(DiskOperation::Sync) {
            // The contents of closed files are dropped. The other changes have a sync of their own that can report the error.
            let Self { unsynced, open_files, .. } = self;
            let is_contents = |change: &Change| matches!(change.kind, ChangeKind::Contents(_) | ChangeKind::Tail { .. });
            unsynced.retain(|change| !is_contents(change) || open_files.contains_key(&change.to));
            return Err(error);
        }
        self.inherited_removals.clear();
        for change in self.unsynced.drain(..) {
            apply(&mut self.durable, change);
        }
        Ok(())
    }

    /// Returns the capacity and the free space, in bytes.
    pub fn space(&self) -> io::Result<(u64, u64)> {
        self.check(DiskOperation::Read)?;
        let free = match self.has(DiskFault::Full) {
            true => 0,
            false => self.capacity_bytes.saturating_sub(self.used_by(Self::ROOT)),
        };
        Ok((self.capacity_bytes, free))
    }

    /// Returns the space that the entries of a directory take, in bytes.
    pub fn used_within(&self, directory: Inode) -> io::Result<u64> {
        self.check(DiskOperation::Read)?;
        Ok(self.entries(directory)?.values().map(|entry| self.used_by(*entry)).sum())
    }

    /// All visible files, each with its path within the volume, regardless of disk faults.
    pub fn files(&self) -> Vec<(PathBuf, Bytes)> {
        let (mut files, mut waiting) = (Vec::new(), vec![(PathBuf::new(), Self::ROOT)]);
        while let Some((path, inode)) = waiting.pop() {
            match self.visible.get(&inode).map(|node| &node.kind) {
                None => {}
                Some(Kind::File(contents)) => files.push((path, contents.clone())),
                Some(Kind::Directory(entries)) => waiting.extend(entries.iter().map(|(name, inode)| (path.join(name), *inode))),
            }
        }
        files
    }

    /// The entries of a directory that are certain to survive a power loss, regardless of disk faults. Files have their contents.
    pub fn durable_entries(&self, path: &Path) -> Option<BTreeMap<String, Option<Bytes>>> {
        let entries = |inode: Inode| match &self.durable.get(&inode)?.kind {
            Kind::Directory(entries) => Some(entries),
            Kind::File(_) => None,
        };
        let contents = |inode: &Inode| match &self.durable.get(inode)?.kind {
            Kind::File(contents) => Some(contents.clone()),
            Kind::Directory(_) => None,
        };
        let directory = path.iter().try_fold(Self::ROOT, |inode, name| entries(inode)?.get(name).copied())?;
        Some(entries(directory)?.iter().map(|(name, inode)| (name.to_string_lossy().into_owned(), contents(inode))).collect())
    }

    /// Whether programs see the path, regardless of disk faults.
    pub fn is_visible(&self, path: &Path) -> bool {
        self.directory_and_name(path)
            .is_some_and(|(directory, name)| self.entries(directory).is_ok_and(|entries| entries.contains_key(name)))
    }

    /// Notes the removals that a killed process leaves unsynced.
    pub fn inherit_removals(&mut self) {
        self.inherited_removals.extend(self.unsynced.iter().filter_map(|change| match &change.kind {
            ChangeKind::NoEntry { name } | ChangeKind::Renamed { from: name, .. } => Some((change.to, name.clone())),
            _ => None,
        }));
    }

    /// Whether a killed process has removed the path, and a failed sync has then dropped that change. No process can repeat it,
    /// because none sees the path before the next power loss.
    pub fn has_lost_removal(&self, path: &Path) -> bool {
        self.directory_and_name(path).is_some_and(|(directory, name)| self.lost_removals.contains(&(directory, name.to_owned())))
    }

    /// Flips one bit of a file, in the visible and in the durable state.
    pub fn flip_bit(&mut self, file: Inode, bit: u64) -> io::Result<()> {
        let mut contents = self.read(file)?.to_vec();
        if contents.is_empty() {
            return Ok(());
        }
        let index = usize::try_from(bit / 8 % contents.len() as u64).expect("it is below a length");
        contents[index] ^= 1 << (bit % 8);
        for tree in [&mut self.visible, &mut self.durable] {
            if let Some(node) = tree.get_mut(&file) {
                node.kind = Kind::File(contents.clone().into());
            }
        }
        Ok(())
    }

    /// Deletes an entry with everything below it permanently, regardless of disk faults. Does nothing if there is no such entry.
    pub fn erase(&mut self, path: &Path) {
        let Some((directory, name)) = self.directory_and_name(path) else { return };
        for tree in [&mut self.visible, &mut self.durable] {
            if let Some(Node { kind: Kind::Directory(entries), .. }) = tree.get_mut(&directory) {
                entries.remove(name);
            }
        }
        let linked = reachable(&self.visible);
        self.visible.retain(|inode, _| linked.contains_key(inode) || self.open_files.contains_key(inode));
        let affects = |kind: &ChangeKind| match kind {
            ChangeKind::Entry { name: changed, .. } | ChangeKind::NoEntry { name: changed } => changed == name,
            ChangeKind::Renamed { from, to } => from == name || to == name,
            ChangeKind::Contents(_) | ChangeKind::Tail { .. } => false,
        };
        let Self { unsynced, visible, .. } = self;
        unsynced.retain(|change| visible.contains_key(&change.to) && !(change.to == directory && affects(&change.kind)));
    }

    pub fn snapshot(&self) -> Snapshot {
        Snapshot(reachable(&self.visible))
    }

    pub fn roll_back(&mut self, Snapshot(tree): Snapshot) {
        assert!(!self.powered, "no program may have the disk open");
        (self.durable, self.visible) = (tree.clone(), tree);
    }

    /// Keeps the durable state, and a part of the unsynced changes. Half of the time they have reached the disk in their order, and
    /// otherwise only in that of each file or directory. Returns how many of how many changes were kept.
    pub fn power_off(&mut self, rng: &mut RandomStream) -> String {
        self.powered = false;
        self.open_files.clear();
        self.inherited_removals.clear();
        self.lost_removals.clear();
        let unsynced = std::mem::take(&mut self.unsynced);
        let count = unsynced.len();
        let is_in_order = rng.below(2) == 0;
        let mut queues = BTreeMap::<Inode, Vec<Change>>::new();
        for change in unsynced {
            queues.entry(if is_in_order { Self::ROOT } else { change.to }).or_default().push(change);
        }
        let kept: usize = queues.into_values().map(|queue| self.write_back_some(queue, rng)).sum();
        self.visible = reachable(&self.durable);
        self.durable = self.visible.clone();
        format!("{kept} of {count}")
    }

    /// Makes a random number of the first changes durable, and perhaps a torn part of the next one. Returns that number.
    fn write_back_some(&mut self, unsynced: Vec<Change>, rng: &mut RandomStream) -> usize {
        let kept = rng.index(unsynced.len() + 1);
        for (index, change) in unsynced.into_iter().enumerate() {
            match change.kind {
                _ if index < kept => drop(apply(&mut self.durable, change)),
                ChangeKind::Contents(contents) if index == kept => {
                    let torn = contents.slice(..rng.index(contents.len() + 1));
                    apply(&mut self.durable, Change { to: change.to, kind: ChangeKind::Contents(torn) });
                }
                ChangeKind::Tail { offset, contents } if index == kept => {
                    let torn = contents.slice(..rng.index(contents.len() + 1));
                    apply(&mut self.durable, Change { to: change.to, kind: ChangeKind::Tail { offset, contents: torn } });
                }
                _ => break,
            }
        }
        kept
    }

    /// The visible directory that holds a path, and the name in it, regardless of disk faults.
    fn directory_and_name<'p>(&self, path: &'p Path) -> Option<(Inode, &'p OsStr)> {
        let directory = path.parent()?.iter().try_fold(Self::ROOT, |inode, name| self.entries(inode).ok()?.get(name).copied())?;
        Some((directory, path.file_name()?))
    }

    fn node(&self, inode: Inode) -> io::Result<&Node> {
        self.visible.get(&inode).ok_or_else(|| io::ErrorKind::NotFound.into())
    }

    fn entries(&self, directory: Inode) -> io::Result<&BTreeMap<OsString, Inode>> {
        match &self.node(directory)?.kind {
            Kind::Directory(entries) => Ok(entries),
            Kind::File(_) => Err(io::ErrorKind::NotADirectory.into()),
        }
    }

    fn create(&mut self, directory: Inode, name: &OsStr, node: Node) -> io::Result<Inode> {
        self.check(DiskOperation::Write)?;
        if self.entries(directory)?.contains_key(name) {
            return Err(io::ErrorKind::AlreadyExists.into());
        }
        self.check_space(BLOCK_BYTES)?;
        let inode = Inode(self.next_inode);
        self.next_inode += 1;
        // The inode is on the disk from now on. A power loss drops it unless a durable entry leads to it.
        self.durable.insert(inode, node.clone());
        self.visible.insert(inode, node);
        self.change(directory, ChangeKind::Entry { name: name.to_owned(), inode });
        Ok(inode)
    }

    fn change(&mut self, to: Inode, kind: ChangeKind) {
        let change = Change { to, kind };
        self.unsynced.push_back(change.clone());
        let unlinked = apply(&mut self.visible, change);
        self.visible.extend(unlinked.filter(|(inode, _)| self.open_files.contains_key(inode)));
    }

    /// Fails if the disk cannot take a write of any size.
    pub fn check_write(&self) -> io::Result<()> {
        self.check(DiskOperation::Write)?;
        if self.has(DiskFault::Full) { Err(io::Error::from_raw_os_error(libc::ENOSPC)) } else { Ok(()) }
    }

    /// Fails if the disk cannot perform the operation.
    pub fn check(&self, operation: DiskOperation) -> io::Result<()> {
        if self.pulled || !self.powered || self.has(DiskFault::Fails(operation)) {
            return Err(input_output_error());
        }
        if operation == DiskOperation::Write && self.has(DiskFault::ReadOnly) {
            return Err(io::Error::from_raw_os_error(libc::EROFS));
        }
        Ok(())
    }

    fn has(&self, fault: DiskFault) -> bool {
        self.faults.values().any(|found| *found == fault)
    }

    fn check_space(&self, more: u64) -> io::Result<()> {
        let (_, free) = self.space()?;
        if more > free { Err(io::Error::from_raw_os_error(libc::ENOSPC)) } else { Ok(()) }
    }

    fn used_by(&self, inode: Inode) -> u64 {
        match self.visible.get(&inode).map(|node| &node.kind) {
            None => 0,
            Some(Kind::File(contents)) => blocks(contents.len() as u64),
            Some(Kind::Directory(entries)) => BLOCK_BYTES + entries.values().map(|entry| self.used_by(*entry)).sum::<u64>(),
        }
    }
}

/// Rounds a length up to whole blocks.
fn blocks(length: u64) -> u64 {
    length.next_multiple_of(BLOCK_BYTES)
}

/// Applies a change to `tree`, and returns the node that has lost its name. Does nothing if the tree no longer has the changed
/// file or directory.
fn apply(tree: &mut Tree, Change { to, kind }: Change) -> Option<(Inode, Node)> {
    let node = tree.get_mut(&to)?;
    let replaced = match (kind, &mut node.kind) {
        (ChangeKind::Contents(contents), Kind::File(held)) => {
            *held = contents;
            None
        }
        (ChangeKind::Tail { offset, contents }, Kind::File(held)) => {
            let mut whole = held[..held.len().min(offset)].to_vec();
            // A failed sync may have lost the bytes before.
            whole.resize(offset, 0);
            whole.extend_from_slice(&contents);
            *held = whole.into();
            None
        }
        (ChangeKind::Entry { name, inode }, Kind::Directory(entries)) => entries.insert(name, inode),
        (ChangeKind::NoEntry { name }, Kind::Directory(entries)) => entries.remove(&name),
        (ChangeKind::Renamed { from, to }, Kind::Directory(entries)) => {
            entries.remove(&from).and_then(|moved| entries.insert(to, moved))
        }
        (kind, node) => unreachable!("{kind:?} was done to {node:?}"),
    };
    let replaced = replaced?;
    if tree.get(&replaced)?.was_moved { None } else { tree.remove_entry(&replaced) }
}

/// The part of a tree that can be reached from its root.
fn reachable(tree: &Tree) -> Tree {
    let mut found = Tree::new();
    let mut waiting = vec![Volume::ROOT];
    while let Some(inode) = waiting.pop() {
        let node = tree[&inode].clone();
        if let Kind::Directory(entries) = &node.kind {
            waiting.extend(entries.values());
        }
        found.insert(inode, node);
    }
    found
}

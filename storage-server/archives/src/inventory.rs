//! The inventory of a copy: the objects that it must hold. Without it, a file that has vanished would look like a deleted object.
//!
//! Its file has one line for each fact, after a checksum of that line. Changes are appended, and each raises the version by one.
//!
//! ```text
//! bursar inventory 1
//! put notes.txt 16 <hash>
//! version 7
//! put photo.jpg 2210334 <hash>
//! delete notes.txt
//! seal 1-52
//! ```
//!
//! The inventory of a mirrored copy also has its *removals*: the objects that were deleted or replaced, until the mirror knows of
//! that. Without them, a deleted object would look like one that the copy has lost together with its entry.
//!
//! Reading stops at the first invalid line, so a torn or damaged file yields an earlier state. All functions block.

use std::{collections::BTreeMap, io};

use bursar_domain::{
    Hash,
    archive::{Generation, Size},
};
use bursar_net::Folder;
use bursar_protocol::{OBJECTS_MAX, ObjectInfo, ObjectName};

use crate::{
    CHUNK_BYTES,
    layout::{INVENTORY, REPLACEMENT, if_found},
    repository::Stored,
};

const FORMAT: &str = "bursar inventory 1";
/// More than the longest valid line.
const LINE_BYTES_MAX: usize = 512;

#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Inventory {
    pub(crate) objects: BTreeMap<ObjectName, Entry>,
    pub(crate) seal: Option<Generation>,
    /// Of two inventories of a copy, the one with the higher version is newer.
    pub(crate) version: u64,
    /// Each [`removal`] with the version that made it. `None` if the copy is not mirrored.
    pub(crate) removals: Option<BTreeMap<Hash, u64>>,
}

/// Identifies an object with these contents that was deleted or replaced.
pub(crate) fn removal(name: &ObjectName, hash: Hash) -> Hash {
    Hash(blake3::keyed_hash(&hash.0, name.as_str().as_bytes()).into())
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Entry {
    pub(crate) size: u64,
    /// `None` if the object was already damaged when it was added.
    pub(crate) hash: Option<Hash>,
}

#[derive(Clone)]
pub(crate) enum Change {
    Put(ObjectName, Entry),
    Delete(ObjectName),
    Seal(Generation),
    RecordRemovals(bool),
    Removal(Hash, u64),
    /// The mirror knows the removals up to this version.
    Mirrored(u64),
}

impl From<&ObjectInfo> for Entry {
    fn from(object: &ObjectInfo) -> Self {
        Self { size: object.size, hash: Some(object.hash) }
    }
}

impl Entry {
    /// Whether the two are known to be different objects.
    pub(crate) fn contradicts(self, other: Self) -> bool {
        self.hash.is_some() && other.hash.is_some() && self != other
    }
}

impl Inventory {
    pub(crate) fn of(objects: &[ObjectInfo]) -> Self {
        let objects = objects.iter().map(|object| (object.name.clone(), Entry::from(object)));
        Self { objects: objects.collect(), seal: None, version: 1, removals: None }
    }

    pub(crate) fn apply(&mut self, change: Change) {
        match change {
            Change::Put(name, entry) => {
                self.remove(&name);
                if let Some((removals, hash)) = self.removals.as_mut().zip(entry.hash) {
                    removals.remove(&removal(&name, hash));
                }
                self.objects.insert(name, entry);
            }
            Change::Delete(name) => self.remove(&name),
            Change::RecordRemovals(is_on) => self.removals = is_on.then(|| self.removals.take().unwrap_or_default()),
            Change::Removal(removal, version) => {
                self.removals.iter_mut().for_each(|removals| _ = removals.insert(removal, version))
            }
            Change::Mirrored(until) => {
                self.removals.iter_mut().for_each(|removals| removals.retain(|_, version| *version > until))
            }
            Change::Seal(generation) => self.seal = self.seal.max(Some(generation)),
        }
        self.version += 1;
    }

    /// Beyond the limit, a removal is not recorded, and its object comes back from the mirror.
    fn remove(&mut self, name: &ObjectName) {
        if let Some(hash) = self.objects.remove(name).and_then(|entry| entry.hash)
            && let Some(removals) = &mut self.removals
            && (removals.len() as u64) < OBJECTS_MAX
            && Stored::may_be_lasting(name)
        {
            removals.insert(removal(name, hash), self.version + 1);
        }
    }

    pub(crate) fn size(&self) -> Size {
        let bytes = self.objects.values().fold(0, |sum: u64, entry| sum.saturating_add(entry.size));
        Size { bytes, objects: self.objects.len() as u64 }
    }

    /// How many lines or changes justify reading and rewriting the inventory of this many objects.
    pub(crate) const fn compaction_threshold(objects: u64) -> u64 {
        2 * objects + 1_000
    }

    pub(crate) fn text(&self) -> String {
        let objects = self.objects.iter().map(|(name, entry)| Change::Put(name.clone(), *entry));
        let removals = self.removals.iter().flat_map(|removals| {
            [Change::RecordRemovals(true)]
                .into_iter()
                .chain(removals.iter().map(|(removal, version)| Change::Removal(*removal, *version)))
        });
        let changes = objects.chain(self.seal.map(Change::Seal)).chain(removals).map(|change| change.line());
        [line(FORMAT)].into_iter().chain(changes).chain([line(&format!("version {}", self.version))]).collect()
    }
}

impl Change {
    fn line(&self) -> String {
        line(&match self {
            Self::Put(name, Entry { size, hash: Some(hash) }) => {
                format!("put {name} {size} {}", blake3::Hash::from(hash.0).to_hex())
            }
            Self::Put(name, Entry { size, hash: None }) => format!("put {name} {size}"),
            Self::Delete(name) => format!("delete {name}"),
            Self::Seal(generation) => format!("seal {generation}"),
            Self::RecordRemovals(is_on) => format!("record-removals {is_on}"),
            Self::Removal(removal, version) => format!("removal {} {version}", blake3::Hash::from(removal.0).to_hex()),
            Self::Mirrored(version) => format!("mirrored {version}"),
        })
    }

    fn parse(fact: &str) -> Option<Self> {
        let put = |name: &str, size: &str, hash| Some(Self::Put(name.parse().ok()?, Entry { size: size.parse().ok()?, hash }));
        match fact.split(' ').collect::<Vec<_>>()[..] {
            ["put", name, size, hash] => put(name, size, Some(hash.parse().ok()?)),
            ["put", name, size] => put(name, size, None),
            ["delete", name] => name.parse().ok().map(Self::Delete),
            ["seal", generation] => generation.parse().ok().map(Self::Seal),
            ["record-removals", is_on] => is_on.parse().ok().map(Self::RecordRemovals),
            ["removal", removal, version] => Some(Self::Removal(removal.parse().ok()?, version.parse().ok()?)),
            ["mirrored", version] => version.parse().ok().map(Self::Mirrored),
            _ => None,
        }
    }
}

fn checksum(fact: &str) -> u32 {
    u32::from_be_bytes(*Hash::of(fact.as_bytes()).0.first_chunk().expect("32 bytes"))
}

pub(crate) fn line(fact: &str) -> String {
    format!("{:08x} {fact}\n", checksum(fact))
}

/// `None` if the line, which has no line feed, does not match its checksum.
pub(crate) fn fact_of(line: &[u8]) -> Option<&str> {
    let (found, fact) = str::from_utf8(line).ok()?.split_once(' ')?;
    (u32::from_str_radix(found, 16) == Ok(checksum(fact))).then_some(fact)
}

/// What a file holds up to its first invalid line.
#[derive(Default)]
pub(crate) struct Contents {
    pub(crate) inventory: Inventory,
    /// `None` if the file must be rewritten, because it is invalid or mostly outdated.
    pub(crate) tail: Option<Tail>,
}

/// The end of a file that holds the current inventory.
#[derive(Clone, Copy)]
pub(crate) struct Tail {
    offset: u64,
    is_name_durable: bool,
}

#[derive(Default)]
struct Parser {
    inventory: Inventory,
    lines: u64,
    has_version: bool,
}

impl Parser {
    /// `None` if the line is invalid.
    fn push(&mut self, line: &[u8]) -> Option<()> {
        let fact = fact_of(line).filter(|fact| (self.lines == 0) == (*fact == FORMAT))?;
        if let Some(version) = fact.strip_prefix("version ") {
            (self.inventory.version, self.has_version) = (version.parse().ok()?, true);
        } else if self.lines > 0 {
            self.inventory.apply(Change::parse(fact)?);
        }
        self.lines += 1;
        Some(())
    }

    /// `end` is the size of the file, if all of it was valid.
    fn finish(mut self, end: Option<u64>) -> Contents {
        if !self.has_version {
            self.inventory.version = 0;
        }
        let facts = self.inventory.objects.len() + self.inventory.removals.as_ref().map_or(0, BTreeMap::len);
        let is_compact = self.lines <= Inventory::compaction_threshold(facts as u64);
        let tail = end.filter(|_| self.has_version && is_compact).map(|offset| Tail { offset, is_name_durable: false });
        Contents { inventory: self.inventory, tail }
    }
}

/// The place of an inventory.
#[derive(Clone, Copy)]
pub(crate) struct InventoryFile<'f> {
    pub(crate) folder: &'f dyn Folder,
    pub(crate) name: &'f str,
}

impl InventoryFile<'_> {
    pub(crate) fn read(self) -> io::Result<Option<Contents>> {
        let Some(file) = if_found(self.folder.open_file(self.name))? else { return Ok(None) };
        let (size, mut parser, mut unparsed) = (file.size()?, Parser::default(), Vec::new());
        for offset in (0..size).step_by(CHUNK_BYTES) {
            unparsed.extend(file.read_at(offset, (size - offset).min(CHUNK_BYTES as u64) as usize)?);
            let mut lines = unparsed.split(|byte| *byte == b'\n');
            let rest = lines.next_back().unwrap_or_default().to_vec();
            if lines.try_for_each(|line| parser.push(line)).is_none() || rest.len() > LINE_BYTES_MAX {
                return Ok(Some(parser.finish(None)));
            }
            unparsed = rest;
        }
        Ok(Some(parser.finish(unparsed.is_empty().then_some(size))))
    }

    /// Creates the file with an [`Inventory::text`], or replaces it atomically. It is durable after [`sync`](Self::sync).
    pub(crate) fn write(self, text: &str) -> io::Result<Tail> {
        if matches!(if_found(self.folder.open_file(self.name)), Ok(None)) {
            self.folder.append_file(self.name)?.append(text.as_bytes())?;
        } else {
            let temporary = self.temporary();
            if_found(self.folder.remove(&temporary))?;
            let written = self.folder.write_new(&temporary, text.as_bytes());
            written
                .and_then(|()| self.folder.rename(&temporary, self.name))
                .inspect_err(|_| drop(self.folder.remove(&temporary)))?;
        }
        // Each change of a copy syncs its directory. If one of those syncs failed, it could lose this name unnoticed.
        let is_in_copy = self.name == INVENTORY;
        if is_in_copy {
            self.folder.sync()?;
        }
        Ok(Tail { offset: text.len() as u64, is_name_durable: is_in_copy })
    }

    /// Fails if the file does not end at `tail`, as on a disk that has returned in an older state.
    pub(crate) fn append(self, tail: Tail, change: &Change) -> io::Result<Tail> {
        let (mut file, line) = (self.folder.append_file(self.name)?, change.line());
        if file.size()? != tail.offset {
            return Err(io::Error::new(io::ErrorKind::InvalidData, "the inventory was replaced"));
        }
        file.append(line.as_bytes())?;
        Ok(Tail { offset: tail.offset + line.len() as u64, ..tail })
    }

    pub(crate) fn sync(self, tail: Tail) -> io::Result<Tail> {
        self.folder.open_file(self.name)?.sync()?;
        if !tail.is_name_durable {
            self.folder.sync()?;
        }
        Ok(Tail { is_name_durable: true, ..tail })
    }

    /// Removes the file durably.
    pub(crate) fn remove(self) -> io::Result<()> {
        [self.name, &self.temporary()].into_iter().try_for_each(|name| if_found(self.folder.remove(name)).map(drop))?;
        self.folder.sync()
    }

    fn temporary(self) -> String {
        format!("{}{REPLACEMENT}", self.name)
    }
}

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
//! Reading stops at the first invalid line, so a torn or damaged file yields an earlier state. All functions block.

use std::{collections::BTreeMap, io};

use bursar_domain::{
    Hash,
    archive::{Generation, Size},
};
use bursar_net::Folder;
use bursar_protocol::{ObjectInfo, ObjectName};

use crate::{
    CHUNK_BYTES,
    layout::{REPLACEMENT, if_found},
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
        Self { objects: objects.collect(), seal: None, version: 1 }
    }

    pub(crate) fn apply(&mut self, change: Change) {
        match change {
            Change::Put(name, entry) => _ = self.objects.insert(name, entry),
            Change::Delete(name) => _ = self.objects.remove(&name),
            Change::Seal(generation) => self.seal = self.seal.max(Some(generation)),
        }
        self.version += 1;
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
        let changes = objects.chain(self.seal.map(Change::Seal)).map(|change| change.line());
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
        })
    }

    fn parse(fact: &str) -> Option<Self> {
        let put = |name: &str, size: &str, hash| Some(Self::Put(name.parse().ok()?, Entry { size: size.parse().ok()?, hash }));
        match fact.split(' ').collect::<Vec<_>>()[..] {
            ["put", name, size, hash] => put(name, size, Some(hash.parse().ok()?)),
            ["put", name, size] => put(name, size, None),
            ["delete", name] => name.parse().ok().map(Self::Delete),
            ["seal", generation] => generation.parse().ok().map(Self::Seal),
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
        let is_compact = self.lines <= Inventory::compaction_threshold(self.inventory.objects.len() as u64);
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
        Ok(Tail { offset: text.len() as u64, is_name_durable: false })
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

//! The inventory of a copy: the file that has its [state](crate::state). Without it, a file that has vanished would look like a
//! deleted object.
//!
//! It has one line for each fact, after a checksum of that line. Changes are appended.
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

use bursar_domain::Hash;
use bursar_net::Folder;

use crate::{
    CHUNK_BYTES,
    layout::{INVENTORY, REPLACEMENT, if_found},
    state::{Change, Entry, State},
};

const FORMAT: &str = "bursar inventory 1";
/// More than the longest valid line.
const LINE_BYTES_MAX: usize = 512;

/// How many lines or changes justify reading and rewriting the inventory of this many objects.
pub(crate) const fn compaction_threshold(objects: u64) -> u64 {
    2 * objects + 1_000
}

/// The contents of a new file.
pub(crate) fn text_of(state: &State) -> String {
    let mut text = line(FORMAT);
    text.extend(state.objects().map(|(name, entry)| Change::Put(name, entry).line()));
    text.extend(state.seal.map(|seal| Change::Seal(seal).line()));
    if let Some(removals) = &state.removals {
        text.push_str(&Change::RecordRemovals(true).line());
        text.extend(removals.iter().map(|(removal, version)| Change::Removal(*removal, *version).line()));
    }
    text + &line(&format!("version {}", state.version))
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
    pub(crate) state: State,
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
    state: State,
    lines: u64,
    has_version: bool,
}

impl Parser {
    /// `None` if the line is invalid.
    fn push(&mut self, line: &[u8]) -> Option<()> {
        let fact = fact_of(line).filter(|fact| (self.lines == 0) == (*fact == FORMAT))?;
        if let Some(version) = fact.strip_prefix("version ") {
            (self.state.version, self.has_version) = (version.parse().ok()?, true);
        } else if self.lines > 0 {
            self.state.apply(&Change::parse(fact)?);
        }
        self.lines += 1;
        Some(())
    }

    /// `end` is the size of the file, if all of it was valid.
    fn finish(mut self, end: Option<u64>) -> Contents {
        if !self.has_version {
            self.state.version = 0;
        }
        self.state.shrink_to_fit();
        let facts = self.state.len() + self.state.removals.as_ref().map_or(0, BTreeMap::len);
        let is_compact = self.lines <= compaction_threshold(facts as u64);
        let tail = end.filter(|_| self.has_version && is_compact).map(|offset| Tail { offset, is_name_durable: false });
        Contents { state: self.state, tail }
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

    /// Creates the file with the [`text_of`] a state, or replaces it atomically. It is durable after [`sync`](Self::sync).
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
            self.folder.sync().inspect_err(|_| self.end_with_invalid_line())?;
        }
        Ok(Tail { offset: text.len() as u64, is_name_durable: is_in_copy })
    }

    /// Fails if the file does not end at `tail`, as on a disk that has returned in an older state.
    pub(crate) fn append(self, tail: Tail, changes: &[Change]) -> io::Result<Tail> {
        let mut file = self.folder.append_file(self.name)?;
        if file.size()? != tail.offset {
            return Err(io::Error::new(io::ErrorKind::InvalidData, "the inventory was replaced"));
        }
        let lines: String = changes.iter().map(Change::line).collect();
        file.append(lines.as_bytes())?;
        Ok(Tail { offset: tail.offset + lines.len() as u64, ..tail })
    }

    pub(crate) fn ends_at(self, tail: Tail) -> bool {
        self.folder.open_file(self.name).and_then(|file| file.size()).is_ok_and(|size| size == tail.offset)
    }

    pub(crate) fn sync(self, tail: Tail) -> io::Result<Tail> {
        let sync_name = || if tail.is_name_durable { Ok(()) } else { self.folder.sync() };
        self.folder.open_file(self.name)?.sync().and_then(|()| sync_name()).inspect_err(|_| self.end_with_invalid_line())?;
        Ok(Tail { is_name_durable: true, ..tail })
    }

    /// After a failed sync, the file looks complete although the disk may not have it. With this line, even the next process
    /// rewrites the file instead of appending to it.
    fn end_with_invalid_line(self) {
        let _ = self.folder.append_file(self.name).and_then(|mut file| file.append(b"sync failed\n"));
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

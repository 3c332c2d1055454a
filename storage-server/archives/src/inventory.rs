//! The inventory of a copy without a [journal](crate::journal): the file that has its [state](crate::state). Without it, a file
//! that has vanished would look like a deleted object. Both kinds of files are read and written here.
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

use std::io;

use bursar_net::{Folder, OpenFile};

use crate::{
    CHUNK_BYTES, journal,
    layout::{INVENTORY, JOURNAL, REPLACEMENT, if_found, sync_copy},
    object::is_damage,
    record::{fact_of, line},
    state::{Change, State},
};

const FORMAT: &str = "bursar inventory 1";

/// How many lines or changes justify reading and rewriting the inventory of this many objects.
pub(crate) const fn compaction_threshold(objects: u64) -> u64 {
    2 * objects + 1_000
}

/// The contents of a new file.
pub(crate) fn text_of(state: &State) -> String {
    if state.has_journal() {
        return journal::checkpoint(state);
    }
    let mut text = line(FORMAT);
    let changes = state.objects_as_changes().chain(state.seal.map(Change::Seal)).chain(state.removals_as_changes());
    text.extend(changes.map(|change| change.line()));
    text + &line(&format!("version {}", state.version))
}

/// What is appended for the changes that have led to a state.
pub(crate) fn text_of_changes(changes: &[Change], state: &State) -> String {
    if state.has_journal() { journal::batch(changes, state.version) } else { changes.iter().map(Change::line).collect() }
}

/// What a file holds.
#[derive(Default)]
pub(crate) struct Contents {
    pub(crate) state: State,
    /// `None` if the file must be rewritten, because it is invalid or mostly outdated.
    pub(crate) tail: Option<Tail>,
    /// Whether it is a journal that has lost lines before its end.
    pub(crate) has_gaps: bool,
}

/// The end of a file that holds the current inventory.
#[derive(Clone, Copy)]
pub(crate) struct Tail {
    offset: u64,
    is_name_durable: bool,
}

impl Tail {
    /// Of a file that was just found, or renamed.
    pub(crate) const fn at(offset: u64) -> Self {
        Self { offset, is_name_durable: false }
    }

    pub(crate) const fn renamed(self) -> Self {
        Self::at(self.offset)
    }
}

#[derive(Default)]
struct Parser {
    state: State,
    lines: u64,
    has_version: bool,
    has_invalid_line: bool,
}

impl Parser {
    fn push(&mut self, line: &[u8]) {
        self.has_invalid_line = self.has_invalid_line || self.push_valid(line).is_none();
    }

    fn push_valid(&mut self, line: &[u8]) -> Option<()> {
        let fact = fact_of(line).filter(|fact| (self.lines == 0) == (*fact == FORMAT))?;
        if let Some(version) = fact.strip_prefix("version ") {
            (self.state.version, self.has_version) = (version.parse().ok()?, true);
        } else if self.lines > 0 {
            self.state.apply(&Change::parse(fact)?);
        }
        self.lines += 1;
        Some(())
    }

    /// `end` is the size of the file, if its last line is complete.
    fn finish(mut self, end: Option<u64>) -> Contents {
        if !self.has_version {
            self.state.version = 0;
        }
        self.state.shrink_to_fit();
        let is_compact = self.lines <= compaction_threshold(self.state.weight() as u64);
        let tail = end.filter(|_| self.has_version && !self.has_invalid_line && is_compact).map(Tail::at);
        Contents { state: self.state, tail, has_gaps: false }
    }
}

/// Passes on each complete line. Returns the size of the file if its last line is complete.
fn read_lines(file: &dyn OpenFile, mut push: impl FnMut(&[u8])) -> io::Result<Option<u64>> {
    let size = file.size()?;
    let mut unparsed = Vec::new();
    for offset in (0..size).step_by(CHUNK_BYTES) {
        unparsed.extend(file.read_at(offset, (size - offset).min(CHUNK_BYTES as u64) as usize)?);
        let mut lines = unparsed.split(|byte| *byte == b'\n');
        let mut rest = lines.next_back().unwrap_or_default().to_vec();
        lines.for_each(&mut push);
        // No valid line is that long.
        rest.truncate(CHUNK_BYTES);
        unparsed = rest;
    }
    Ok(unparsed.is_empty().then_some(size))
}

/// The place of an inventory or a journal.
#[derive(Clone, Copy)]
pub(crate) struct InventoryFile<'f> {
    pub(crate) folder: &'f dyn Folder,
    pub(crate) name: &'f str,
}

impl<'f> InventoryFile<'f> {
    /// The file in the directory of a copy.
    pub(crate) const fn own(folder: &'f dyn Folder, is_journal: bool) -> Self {
        Self { folder, name: if is_journal { JOURNAL } else { INVENTORY } }
    }

    /// Whether the directory of a copy has a journal, if only one that cannot be read.
    pub(crate) fn has_journal(folder: &dyn Folder) -> io::Result<bool> {
        let open = || if_found(folder.open_file(JOURNAL));
        match open().or_else(|_| open()) {
            Err(error) if is_damage(&error) => Ok(true),
            opened => Ok(opened?.is_some()),
        }
    }

    fn exists(self) -> bool {
        !matches!(if_found(self.folder.open_file(self.name)), Ok(None))
    }

    pub(crate) fn read(self) -> io::Result<Option<Contents>> {
        let Some(file) = if_found(self.folder.open_file(self.name))? else { return Ok(None) };
        let mut inventory = Parser::default();
        let mut journal = journal::Parser::default();
        let end = read_lines(&*file, |line| {
            inventory.push(line);
            if inventory.lines == 0 {
                journal.push(line);
            }
        })?;
        Ok(Some(if inventory.lines > 0 { inventory.finish(end) } else { journal.finish(end) }))
    }

    /// Creates the file with the [`text_of`] a state, or replaces it atomically. It is durable after [`sync`](Self::sync).
    pub(crate) fn write(self, text: &str) -> io::Result<Tail> {
        // The beginning of an inventory is an earlier state, but that of a checkpoint is damage.
        if text.starts_with(&line(FORMAT)) && !self.exists() {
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
        let is_in_copy = [INVENTORY, JOURNAL].contains(&self.name);
        if is_in_copy {
            sync_copy(self.folder).inspect_err(|_| self.end_with_invalid_line())?;
        }
        if self.name == JOURNAL {
            let _never_read_again = self.folder.remove(INVENTORY);
        }
        Ok(Tail { offset: text.len() as u64, is_name_durable: is_in_copy })
    }

    /// Fails if the file does not end at `tail`, as on a disk that has returned in an older state.
    pub(crate) fn append(self, tail: Tail, lines: &str) -> io::Result<Tail> {
        let mut file = self.folder.append_file(self.name)?;
        if file.size()? != tail.offset {
            return Err(io::Error::new(io::ErrorKind::InvalidData, "the inventory was replaced"));
        }
        file.append(lines.as_bytes())?;
        Ok(Tail { offset: tail.offset + lines.len() as u64, ..tail })
    }

    pub(crate) fn ends_at(self, tail: Tail) -> bool {
        self.folder.open_file(self.name).and_then(|file| file.size()).is_ok_and(|size| size == tail.offset)
    }

    pub(crate) fn sync(self, tail: Tail) -> io::Result<Tail> {
        let sync_name = || if tail.is_name_durable { Ok(()) } else { sync_copy(self.folder) };
        self.folder.open_file(self.name)?.sync().and_then(|()| sync_name()).inspect_err(|_| self.end_with_invalid_line())?;
        Ok(Tail { is_name_durable: true, ..tail })
    }

    /// After a failed sync, the file looks complete although the disk may not have it. With this line, even the next process
    /// rewrites the file instead of appending to it.
    fn end_with_invalid_line(self) {
        let _ = self.folder.append_file(self.name).and_then(|mut file| file.append(b"sync failed\n"));
    }

    /// Removes files durably.
    pub(crate) fn remove_all(folder: &dyn Folder, names: &[String]) -> io::Result<()> {
        for name in names {
            if_found(folder.remove(name))?;
            if_found(folder.remove(&InventoryFile { folder, name }.temporary()))?;
        }
        folder.sync()
    }

    fn temporary(self) -> String {
        format!("{}{REPLACEMENT}", self.name)
    }
}

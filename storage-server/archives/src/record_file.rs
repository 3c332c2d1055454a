//! Reads and writes the file that has the records of a copy: its [journal] or its [inventory]. All functions block.
//!
//! The journal of a full repository has a gigabyte, so no function holds a whole file in memory.

use std::io;

use bursar_net::{Folder, OpenFile};

use crate::{
    CHUNK_BYTES, journal,
    layout::{INVENTORY, JOURNAL, JOURNAL_MARKER, OBJECT_JOURNAL, REPLACEMENT, if_found, sync_copy},
    legacy::inventory,
    object::is_damage,
    state::{Change, Format, State},
};

/// How many changes justify rewriting the records of this many objects.
pub(crate) const fn compaction_threshold(objects: u64) -> u64 {
    2 * objects + 1_000
}

/// What is appended for the changes that have led to a state.
pub(crate) fn text_of_changes(changes: &[Change], state: &State) -> String {
    if state.has_journal() { journal::batch(changes, state) } else { changes.iter().map(Change::line).collect() }
}

/// What a file holds.
#[derive(Default)]
pub(crate) struct Contents {
    pub(crate) state: State,
    /// `None` if the file must be rewritten, because it is invalid or mostly outdated.
    pub(crate) tail: Option<Tail>,
    /// Whether the file exists, and all its lines are valid.
    pub(crate) is_whole: bool,
    /// Whether it is a journal that has lost lines before its end.
    pub(crate) has_gaps: bool,
}

/// The end of a file that has the current records.
#[derive(Clone, Copy, Default)]
pub(crate) struct Tail {
    offset: u64,
    lines: u64,
    /// Of all bytes. With it, a file can be checked without building a second state.
    checksum: u32,
    is_name_durable: bool,
}

impl Tail {
    fn after(self, bytes: &[u8]) -> Self {
        let mut hasher = crc32fast::Hasher::new_with_initial(self.checksum);
        hasher.update(bytes);
        Self { offset: self.offset + bytes.len() as u64, checksum: hasher.finalize(), ..self }
    }

    fn after_lines(self, text: &str) -> Self {
        Self { lines: self.lines + text.lines().count() as u64, ..self.after(text.as_bytes()) }
    }

    pub(crate) const fn renamed(self) -> Self {
        Self { is_name_durable: false, ..self }
    }

    /// `false` if most of its lines are outdated.
    pub(crate) fn is_compact(self, state: &State) -> bool {
        // In a journal, each change can have a `commit` of its own.
        let lines_per_change = if state.has_journal() { 2 } else { 1 };
        self.lines <= lines_per_change * compaction_threshold(state.weight() as u64)
    }
}

/// Reads the next bytes of a file that ends at `size`, and moves `tail` behind them. It counts no lines.
fn read_chunk(file: &dyn OpenFile, tail: &mut Tail, size: u64) -> io::Result<Vec<u8>> {
    let chunk = file.read_at(tail.offset, (size - tail.offset).min(CHUNK_BYTES as u64) as usize)?;
    *tail = tail.after(&chunk);
    Ok(chunk)
}

/// Compares a file with the bytes that were written to it. Later batches can be appended meanwhile.
pub(crate) struct RecordCheck {
    file: Box<dyn OpenFile>,
    written: Tail,
    read: Tail,
}

impl RecordCheck {
    /// Reads one chunk. At the end, it returns whether the file is intact.
    pub(crate) fn step(&mut self) -> Option<bool> {
        if read_chunk(&*self.file, &mut self.read, self.written.offset).is_err() {
            return Some(false);
        }
        (self.read.offset == self.written.offset).then_some(self.read.checksum == self.written.checksum)
    }
}

/// Passes on each complete line. Returns the end of the file if its last line is complete.
fn read_lines(file: &dyn OpenFile, mut push: impl FnMut(&[u8])) -> io::Result<Option<Tail>> {
    let mut unparsed = Vec::new();
    let size = file.size()?;
    let mut tail = Tail::default();
    while tail.offset < size {
        unparsed.extend(read_chunk(file, &mut tail, size)?);
        let mut lines = unparsed.split(|byte| *byte == b'\n');
        let mut rest = lines.next_back().unwrap_or_default().to_vec();
        for line in lines {
            push(line);
            tail.lines += 1;
        }
        // No valid line is that long.
        rest.truncate(CHUNK_BYTES);
        unparsed = rest;
    }
    Ok(unparsed.is_empty().then_some(tail))
}

/// Writes a state into an empty file.
fn write_state(file: &mut dyn OpenFile, state: &State) -> io::Result<Tail> {
    let lines: &mut dyn Iterator<Item = String> =
        if state.has_journal() { &mut journal::checkpoint(state) } else { &mut inventory::lines_of(state) };
    let mut lines = lines.peekable();
    let mut tail = Tail::default();
    let mut chunk = String::new();
    while let Some(line) = lines.next() {
        chunk += &line;
        if chunk.len() >= CHUNK_BYTES || lines.peek().is_none() {
            file.append(chunk.as_bytes())?;
            tail = tail.after_lines(&chunk);
            chunk.clear();
        }
    }
    Ok(tail)
}

/// The place of an inventory or a journal.
#[derive(Clone, Copy)]
pub(crate) struct RecordFile<'f> {
    pub(crate) folder: &'f dyn Folder,
    pub(crate) name: &'f str,
}

impl<'f> RecordFile<'f> {
    /// The file in the directory of a copy: the journal of this format, or else the inventory.
    pub(crate) const fn own(folder: &'f dyn Folder, format: Option<Format>) -> Self {
        let name = match format {
            Some(Format::Restic) => JOURNAL,
            Some(Format::Objects) => OBJECT_JOURNAL,
            None => INVENTORY,
        };
        Self { folder, name }
    }

    /// The format of the journal in the directory of a copy, also if it cannot be read. That of a repository can even have vanished.
    pub(crate) fn journal_format(folder: &dyn Folder) -> io::Result<Option<Format>> {
        let exists = |name| {
            let open = || if_found(folder.open_file(name));
            match open().or_else(|_| open()) {
                Err(error) if is_damage(&error) => Ok(true),
                opened => opened.map(|file| file.is_some()),
            }
        };
        if exists(JOURNAL)? || exists(JOURNAL_MARKER)? {
            return Ok(Some(Format::Restic));
        }
        Ok(exists(OBJECT_JOURNAL)?.then_some(Format::Objects))
    }

    /// Records that a repository has a durable journal, so that its loss is noticed. If this fails, the next audit repeats it.
    pub(crate) fn mark_journal(folder: &dyn Folder) {
        if folder.open_file(JOURNAL_MARKER).is_err() && folder.append_file(JOURNAL_MARKER).is_ok() && sync_copy(folder).is_err() {
            let _ = folder.remove(JOURNAL_MARKER);
        }
    }

    fn exists(self) -> bool {
        !matches!(if_found(self.folder.open_file(self.name)), Ok(None))
    }

    pub(crate) fn read(self) -> io::Result<Option<Contents>> {
        let Some(file) = if_found(self.folder.open_file(self.name))? else { return Ok(None) };
        let mut inventory = inventory::Parser::default();
        let mut journal = journal::Parser::default();
        let end = read_lines(&*file, |line| {
            inventory.push(line);
            if !inventory.has_begun {
                journal.push(line);
            }
        })?;
        Ok(Some(if inventory.has_begun { inventory.finish(end) } else { journal.finish(end) }))
    }

    /// Adds the later batches of this journal to an earlier state. `None` unless all of them are intact.
    pub(crate) fn read_after(self, earlier: State) -> io::Result<Option<State>> {
        let mut journal = journal::Parser::after(earlier);
        read_lines(&*self.folder.open_file(self.name)?, |line| journal.push(line))?;
        let Contents { state, has_gaps, .. } = journal.finish(None);
        Ok((!has_gaps).then_some(state))
    }

    /// `None` if the file cannot be opened, or does not end at `written`.
    pub(crate) fn begin_check(self, written: Tail) -> Option<RecordCheck> {
        let file = self.folder.open_file(self.name).ok()?;
        // The page cache can hide what the disk has lost.
        file.drop_cache();
        (file.size().ok()? == written.offset).then(|| RecordCheck { file, written, read: Tail::default() })
    }

    /// Whether the file has exactly the bytes that have led to `tail`.
    pub(crate) fn has_bytes_of(self, tail: Tail) -> bool {
        let Some(mut check) = self.begin_check(tail) else { return false };
        loop {
            if let Some(is_intact) = check.step() {
                return is_intact;
            }
        }
    }

    /// Creates the file with a state, or replaces it atomically. It is durable after [`sync`](Self::sync).
    pub(crate) fn write(self, state: &State) -> io::Result<Tail> {
        // The beginning of an inventory is an earlier state, but that of a checkpoint is damage.
        let tail = if !state.has_journal() && !self.exists() {
            write_state(&mut *self.folder.append_file(self.name)?, state)?
        } else {
            self.replace(state).inspect_err(|_| drop(self.folder.remove(&self.temporary())))?
        };
        // Each change of a copy syncs its directory. If one of those syncs failed, it could lose this name unnoticed. And a
        // duplicate must not return to an inventory, which would bring back the deleted files of an older disk.
        let is_name_durable = self.name == INVENTORY || state.has_journal();
        if is_name_durable {
            sync_copy(self.folder).inspect_err(|_| self.end_with_invalid_line())?;
        }
        if matches!(self.name, JOURNAL | OBJECT_JOURNAL) {
            let _never_read_again = self.folder.remove(INVENTORY);
        }
        if self.name == JOURNAL {
            Self::mark_journal(self.folder);
        }
        Ok(Tail { is_name_durable, ..tail })
    }

    fn replace(self, state: &State) -> io::Result<Tail> {
        let temporary = self.temporary();
        if_found(self.folder.remove(&temporary))?;
        let mut file = self.folder.append_file(&temporary)?;
        let tail = write_state(&mut *file, state)?;
        file.sync()?;
        self.folder.rename(&temporary, self.name)?;
        Ok(tail)
    }

    /// Fails if the file does not end at `tail`, as on a disk that has returned in an older state.
    pub(crate) fn append(self, tail: Tail, lines: &str) -> io::Result<Tail> {
        let mut file = self.folder.append_file(self.name)?;
        if file.size()? != tail.offset {
            return Err(io::Error::new(io::ErrorKind::InvalidData, "the inventory was replaced"));
        }
        file.append(lines.as_bytes())?;
        Ok(tail.after_lines(lines))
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
            if_found(folder.remove(&RecordFile { folder, name }.temporary()))?;
        }
        folder.sync()
    }

    fn temporary(self) -> String {
        format!("{}{REPLACEMENT}", self.name)
    }
}

//! Keeps the journal or the inventory of each copy twice: in the copy's directory, and as a duplicate on another disk.
//!
//! A disk that returns in an older state brings an older inventory with it. The duplicate is newer then, and names what is lost. It
//! also takes the changes that a full or read-only disk refuses. Either file may fall behind; the higher version counts.

use std::{
    collections::{BTreeMap, BTreeSet},
    io, mem,
};

use bursar_domain::archive::CopyId;
use bursar_net::Folder;
use bursar_protocol::ObjectName;
use tokio::time::Instant;
use tracing::warn;

use super::{Account, ArchiveStore, CopyLock, LockedCopy};
use crate::{
    layout::{incoming_name, is_full, sync_copy},
    object::is_damage,
    record_file::{Contents, RecordCheck, RecordFile, Tail, compaction_threshold, text_of_changes},
    state::{Change, Entry, Fact, Format, Position, State, Stored},
};

/// An inventory file that has fallen behind is rewritten after one change for this many objects.
const OBJECTS_PER_CATCH_UP: u64 = 64;

/// For the file in the copy's directory, and for the duplicate. `None` if that file is behind.
pub(super) type Tails = [Option<Tail>; 2];

/// How far the two files have followed the state.
#[derive(Default)]
pub(super) struct Writer {
    pub(super) tails: Tails,
    pub(super) unaudited_changes: u64,
    /// Whether a journal ends with batches that were left to the writeback.
    has_unsynced_batches: bool,
    /// Whether the state has findings of an audit that neither file has taken.
    pub(super) has_unsaved_findings: bool,
    /// The files that an audit has found, but left out of the state, because their names could not be synced.
    pub(super) withheld_files: Vec<Stored>,
    /// Deletions for which neither disk had room.
    pub(super) unrecorded_deletions: BTreeSet<ObjectName>,
    /// Until then, no timer tries to record them again.
    pub(super) next_retry: Option<Instant>,
    /// What explains those deletions to other copies.
    pub(super) unrecorded_facts: Vec<Fact>,
    /// The files of deleted objects that an older disk has brought back, and that an audit could not rename. After a restart, the older
    /// journal in the copy's directory names them again, so it is not rewritten meanwhile.
    pub(super) hidden_files: BTreeMap<ObjectName, Entry>,
    /// The last one that this process has made.
    pub(super) last_position: Option<Position>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Durability {
    /// An audit can derive the change from the files of the objects.
    Eventual,
    Immediate,
}

/// The two files of a copy.
pub(super) struct Inventories<'f> {
    copy: CopyId,
    /// `None` if the copy's directory is missing.
    folder: Option<&'f dyn Folder>,
    duplicates: Option<Box<dyn Folder>>,
    duplicate_name: String,
}

pub(super) struct Found {
    pub(super) newest: State,
    /// The inventory in the copy's directory, if the duplicate is newer.
    pub(super) outdated: Option<State>,
    pub(super) tails: Tails,
    /// Whether `newest` is only what is left of a damaged journal.
    pub(super) has_gaps: bool,
    /// Whether both files are whole. Then `newest` has each record that was synced to one of them.
    pub(super) are_whole: bool,
}

impl Found {
    fn of(own: Contents, duplicate: Contents) -> Self {
        let rank = |contents: &Contents| (contents.state.version, contents.state.has_journal(), !contents.has_gaps);
        let are_whole = own.is_whole && duplicate.is_whole;
        if rank(&duplicate) > rank(&own) {
            let Contents { state, tail, has_gaps, .. } = duplicate;
            return Self { newest: state, outdated: Some(own.state), tails: [None, tail], has_gaps, are_whole };
        }
        let tails = [own.tail, duplicate.tail.filter(|_| duplicate.state == own.state)];
        Self { newest: own.state, outdated: None, tails, has_gaps: own.has_gaps, are_whole }
    }

    /// See [`may_continue`]. `remains` is what the damaged file yields alone.
    fn continued(intact: State, remains: State, damaged: RecordFile<'_>) -> io::Result<Self> {
        let continued = damaged.read_after(intact)?;
        let has_gaps = continued.is_none();
        Ok(Self { newest: continued.unwrap_or(remains), outdated: None, tails: [None; 2], has_gaps, are_whole: false })
    }
}

/// Whether one journal is intact but behind, as after a power loss, and the other may be damaged only in batches that both have.
const fn may_continue(intact: &Contents, damaged: &Contents) -> bool {
    intact.state.has_journal() && !intact.has_gaps && damaged.has_gaps && damaged.state.version > intact.state.version
}

impl<'f> Inventories<'f> {
    pub(super) fn of(store: &ArchiveStore, copy: CopyId, folder: Option<&'f dyn Folder>) -> Self {
        Self {
            copy,
            folder,
            duplicates: store.0.open_duplicates.as_ref().and_then(|open| open().or_else(|_| open()).ok()),
            duplicate_name: store.name_of(copy),
        }
    }

    fn files(&self, format: Option<Format>) -> [Option<RecordFile<'_>>; 2] {
        let duplicate = self.duplicates.as_deref().map(|folder| RecordFile { folder, name: &self.duplicate_name });
        [self.folder.map(|folder| RecordFile::own(folder, format)), duplicate]
    }

    /// A damaged file counts as empty, so that it does not keep a device from its objects. The other file then replaces it, although
    /// that can be older. So a failed read is repeated first.
    pub(super) fn read(&self) -> io::Result<Found> {
        let read = |file: RecordFile<'_>| match file.read().or_else(|_| file.read()) {
            Err(error) if is_damage(&error) => {
                warn!(copy = %self.copy, file = file.name, %error, "cannot read an inventory");
                Ok(None)
            }
            contents => contents,
        };
        let format = self.folder.map_or(Ok(None), RecordFile::journal_format)?;
        let [own_file, duplicate_file] = self.files(format);
        let own = own_file.map_or(Ok(None), read)?.unwrap_or_default();
        let mut found = if duplicate_file.zip(own.tail).is_some_and(|(file, tail)| file.has_bytes_of(tail)) {
            Found { newest: own.state, outdated: None, tails: [own.tail; 2], has_gaps: false, are_whole: true }
        } else {
            let duplicate = duplicate_file.map_or(Ok(None), read)?.unwrap_or_default();
            match (own_file, duplicate_file) {
                (Some(file), _) if may_continue(&duplicate, &own) => Found::continued(duplicate.state, own.state, file)?,
                (_, Some(file)) if may_continue(&own, &duplicate) => Found::continued(own.state, duplicate.state, file)?,
                _ => Found::of(own, duplicate),
            }
        };
        if let Some(format) = format.filter(|_| !found.newest.has_journal()) {
            found.newest.start_history(format);
            found.has_gaps = true;
        }
        if found.has_gaps {
            found.newest.version += 1;
            found.tails = [None; 2];
        }
        Ok(found)
    }

    /// Rewrites the files that are behind, as far as their disks allow it.
    pub(super) fn catch_up(&self, state: &State, tails: Tails) -> Tails {
        let write = |file: RecordFile<'_>| {
            let warn = |error: &io::Error| warn!(copy = %self.copy, file = file.name, %error, "cannot write an inventory");
            // While the duplicate is behind, the return of an older disk goes unnoticed.
            file.write(state).or_else(|error| if is_full(&error) { Err(error) } else { file.write(state) }).inspect_err(warn).ok()
        };
        let files = self.files(state.format());
        let mut tails = [0, 1].map(|index| tails[index].or_else(|| files[index].and_then(write)));
        if state.has_journal() {
            // A killed process may have left its last batch unsynced.
            let _rewritten_by_the_next_change = self.sync(state, &mut tails);
            if let Some(folder) = self.folder.filter(|_| tails[0].is_some() && state.has_restic_journal()) {
                RecordFile::mark_journal(folder);
            }
        }
        tails
    }

    /// Syncs one of the files. If both fail, they lose their tails.
    fn sync(&self, state: &State, tails: &mut Tails) -> io::Result<()> {
        self.update(state, tails, Durability::Immediate, |_, tail| Ok(tail.ok_or(io::ErrorKind::InvalidData)?))
    }

    /// Reads the files that have a tail, and returns whether they still have what was written to them.
    pub(super) fn are_intact(&self, state: &State, tails: Tails) -> bool {
        let mut files = self.files(state.format()).into_iter().zip(tails);
        files.all(|(file, tail)| tail.is_none_or(|tail| file.is_some_and(|file| file.has_bytes_of(tail))))
    }

    pub(super) fn rename_duplicate_from(&self, name: &str) -> io::Result<()> {
        self.duplicates.as_ref().ok_or(io::ErrorKind::NotFound)?.rename(name, &self.duplicate_name)
    }

    pub(super) fn has_duplicate(&self) -> bool {
        let [_, duplicate] = self.files(None);
        duplicate.is_some_and(|file| file.folder.open_file(file.name).is_ok())
    }

    /// Writes to both files, and succeeds if one has taken the change.
    fn update(
        &self,
        state: &State,
        tails: &mut Tails,
        durability: Durability,
        write: impl Fn(RecordFile<'_>, Option<Tail>) -> io::Result<Tail>,
    ) -> io::Result<()> {
        let mut result = Err(io::ErrorKind::NotFound.into());
        for (file, tail) in self.files(state.format()).into_iter().zip(tails) {
            let (before, must_sync) = (tail.take(), durability == Durability::Immediate && result.is_err());
            let Some(file) = file else { continue };
            let written = write(file, before).and_then(|tail| if must_sync { file.sync(tail) } else { Ok(tail) });
            if let (Some(_), Err(error)) = (before, &written) {
                warn!(copy = %self.copy, file = file.name, %error, "cannot update an inventory");
            }
            result = written.map(|written| *tail = Some(written)).or_else(|error| result.map_err(|_| error));
        }
        result
    }
}

impl CopyLock {
    pub(super) fn remove_duplicate(&self) -> io::Result<()> {
        let Some(open) = &self.store.0.open_duplicates else { return Ok(()) };
        RecordFile::remove_all(&*open()?, &[incoming_name(self.id), self.id.to_string()])
    }

    /// What a copy without a directory has lost. A deleted copy has no duplicate.
    pub(super) fn read_duplicate(&self) -> io::Result<Found> {
        Inventories::of(&self.store, self.id, None).read()
    }

    pub(crate) fn duplicated_state(&self) -> io::Result<State> {
        Ok(self.read_duplicate()?.newest)
    }

    /// A move has completed the copy, whose own inventory has this tail.
    pub(crate) fn complete(&self, state: State, own: Tail) {
        let tails = Inventories::of(&self.store, self.id, None).catch_up(&state, [Some(own), None]);
        let writer = Writer { tails, ..Writer::default() };
        let _evicted_states = self.store.account(|accounts| {
            accounts.complete(self.id, Account { size: state.size(), is_audited: true, writer, ..Account::default() });
            accounts.states.put(self.id, state)
        });
    }
}

impl LockedCopy<'_> {
    /// Appends changes to the files. The state gets them even if that fails, but only until the end of the job.
    pub(super) fn record(&mut self, changes: &[Change], mut durability: Durability) -> io::Result<()> {
        if changes.is_empty() {
            return self.rewrite_outdated_journal();
        }
        if self.state.syncs_each_record() {
            durability = Durability::Immediate;
        }
        self.writer.has_unsynced_batches = durability == Durability::Eventual;
        changes.iter().for_each(|change| self.state.apply(change));
        self.writer.unaudited_changes += changes.len() as u64;
        let inventories = Inventories::of(self.store, self.id, Some(&*self.folder));
        let lines = text_of_changes(changes, &self.state);
        let append = |file: RecordFile<'_>, tail: Option<Tail>| file.append(tail.ok_or(io::ErrorKind::InvalidData)?, &lines);
        if inventories.update(&self.state, &mut self.writer.tails, durability, append).is_ok() {
            return Ok(());
        }
        self.is_state_current = false;
        if self.state.has_journal() {
            return self.rewrite_outdated_journal();
        }
        // The state can have objects whose names are not durable, so the new files are made from the former ones.
        let mut recorded = inventories.read()?.newest;
        changes.iter().for_each(|change| recorded.apply(change));
        inventories.update(&recorded, &mut self.writer.tails, durability, |file, _| file.write(&recorded))
    }

    /// Call it before another copy learns the head.
    pub(crate) fn make_journal_durable(&mut self) -> io::Result<()> {
        if self.state.has_journal() && mem::take(&mut self.writer.has_unsynced_batches) {
            let _rewritten_below = self.sync_records();
        }
        self.rewrite_outdated_journal()
    }

    /// Does not leave the records of new objects to the writeback.
    pub(crate) fn make_inventory_durable(&mut self) -> io::Result<()> {
        if self.sync_records().is_ok() {
            return Ok(());
        }
        // It rewrites the files that are behind.
        self.audit()?;
        self.sync_records()
    }

    fn sync_records(&mut self) -> io::Result<()> {
        Inventories::of(self.store, self.id, Some(&*self.folder)).sync(&self.state, &mut self.writer.tails)
    }

    /// After an error, the state can be ahead of both files. No client and no other copy may rely on it until one has caught up.
    fn rewrite_outdated_journal(&mut self) -> io::Result<()> {
        if !self.state.has_journal() || self.writer.tails.iter().any(Option::is_some) {
            return Ok(());
        }
        let folder = self.writer.hidden_files.is_empty().then_some(&*self.folder);
        let inventories = Inventories::of(self.store, self.id, folder);
        inventories.update(&self.state, &mut self.writer.tails, Durability::Immediate, |file, _| file.write(&self.state))
    }

    /// A killed process may have left its last change unsynced. Call it before a client learns that nothing is left to do.
    pub(crate) fn make_durable(&mut self) -> io::Result<()> {
        self.make_journal_durable()?;
        sync_copy(&*self.folder)
    }

    /// Whether both files end where the state ends. One can be behind, or replaced, as on a disk that has returned in an older state.
    pub(super) fn are_inventories_current(&self) -> bool {
        let inventories = Inventories::of(self.store, self.id, Some(&*self.folder));
        let mut files = inventories.files(self.state.format()).into_iter().zip(self.writer.tails);
        !self.writer.has_unsaved_findings
            && files.all(|(file, tail)| file.is_none_or(|file| tail.is_some_and(|tail| file.ends_at(tail))))
    }

    /// Like [`are_inventories_current`](Self::are_inventories_current), but a file that is known to be behind does not count.
    pub(crate) fn has_replaced_file(&self) -> bool {
        let inventories = Inventories::of(self.store, self.id, Some(&*self.folder));
        let mut files = inventories.files(self.state.format()).into_iter().zip(self.writer.tails);
        files.any(|(file, tail)| file.zip(tail).is_some_and(|(file, tail)| !file.ends_at(tail)))
    }

    /// One for each file. `None` if a file is behind, or was replaced.
    pub(super) fn begin_record_checks(&self) -> Option<Vec<RecordCheck>> {
        let inventories = Inventories::of(self.store, self.id, Some(&*self.folder));
        let mut checks = Vec::new();
        for (file, tail) in inventories.files(self.state.format()).into_iter().zip(self.writer.tails) {
            if let Some(file) = file {
                checks.push(file.begin_check(tail?)?);
            }
        }
        Some(checks)
    }

    /// Whether a file has fallen behind, or is mostly outdated.
    pub(super) fn must_rewrite_inventory(&self) -> bool {
        let [own, duplicate] = self.writer.tails;
        let removals = self.state.removals.as_ref().filter(|_| self.state.keeps_removals());
        let lines = (self.state.len() + removals.map_or(0, BTreeMap::len)) as u64;
        let is_behind = own.is_none() || (duplicate.is_none() && self.store.0.open_duplicates.is_some());
        let changes_max = if is_behind { lines / OBJECTS_PER_CATCH_UP } else { compaction_threshold(lines) };
        let is_unsaved = self.writer.has_unsaved_findings || !self.writer.unrecorded_deletions.is_empty();
        is_unsaved || self.writer.unaudited_changes > changes_max
    }
}

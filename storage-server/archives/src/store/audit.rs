//! Compares the state of a copy with its files.
//!
//! An *audit* reads the state from the records, and lists the directory. An object is damaged if it has no file, no known hash, or
//! the file of another object with its name. A file without an entry is added: a put records its object only after that is durable,
//! and copies of former versions have no inventory. A journal [decides](State::periods_of_unrecorded) whether clients see it. Only a
//! stray copy of a repository's file is ignored.
//!
//! Requests compare just the files that they use. A difference that is new starts an audit, because there are often more.

use std::{collections::BTreeSet, io};

use bursar_domain::archive::Generation;
use bursar_net::Folder;
use bursar_protocol::ObjectName;
use tracing::{error, warn};

use super::{
    Account, LockedCopy,
    integrity::{remove_damage_record, write_damage_record},
    inventories::{Found, Inventories, Tails},
};
use crate::{
    layout::{DAMAGED, OBJECT, SEAL, object_names, sync_copy},
    object::read_entry,
    state::{Change, Entry, Periods, State, Stored, lost_records},
};

/// What is known of a copy apart from its inventory.
struct Markers {
    seal: Option<Generation>,
    damaged: BTreeSet<ObjectName>,
}

/// How the names of the files differ from a state.
struct Differences {
    /// The files that have no entry, or one without a hash.
    unknown: Vec<ObjectName>,
    vanished: usize,
}

impl LockedCopy<'_> {
    pub(crate) fn audit(&mut self) -> io::Result<()> {
        self.audit_suspects(Vec::new())
    }

    /// Audits the copy if its directory or its inventory differs from the state. That check is much quicker than an audit.
    pub(crate) fn compare_files(&mut self) -> io::Result<()> {
        let files = object_names(&*self.folder, OBJECT)?;
        let Differences { unknown, vanished } = Differences::of(&self.state, &files);
        let known_vanished = self.damaged_names().iter().filter(|name| files.binary_search(name).is_err()).count();
        if !unknown.is_empty() || vanished > known_vanished || !self.are_inventories_current() {
            self.audit()?;
        }
        Ok(())
    }

    /// Like [`compare_files`](Self::compare_files), for a request that can do without it.
    pub(crate) fn notice_vanished(&mut self) {
        if let Err(error) = self.compare_files() {
            warn!(copy = %self.id, %error, "cannot compare the files of a copy with its inventory");
        }
    }

    /// Compares the header of one file with the state, and returns what it says. `None` if there is no file.
    pub(super) fn examine(&mut self, name: &ObjectName) -> io::Result<Option<Entry>> {
        let found = read_entry(&*self.folder, name)?;
        self.compare(name, found).map(|()| found)
    }

    /// Like [`examine`](Self::examine), for a header that was just read.
    pub(super) fn compare(&mut self, name: &ObjectName, found: Option<Entry>) -> io::Result<()> {
        let expected = self.state.get(name);
        if found == expected || self.is_stray(name) {
            return Ok(());
        }
        let supplies_hash = self.lacks_hash(name) && found.is_some_and(|found| found.hash.is_some());
        if self.is_damaged(name) && !supplies_hash {
            return Ok(());
        }
        if expected.is_some() && found.is_some_and(|found| found.hash.is_none()) {
            warn!(copy = %self.id, object = %name, error = "cannot read its header", "object is damaged");
            self.mark_damaged(name);
            return Ok(());
        }
        self.audit_suspects(vec![name.clone()])
    }

    /// Whether a file is a copy that a person or a tool has made of a repository's file.
    pub(super) fn is_stray(&self, name: &ObjectName) -> bool {
        is_foreign(&self.state, name) && self.state.get(name).is_none()
    }

    /// Also compares the headers of `suspects` with their entries.
    pub(super) fn audit_suspects(&mut self, mut suspects: Vec<ObjectName>) -> io::Result<()> {
        let folder = &*self.folder;
        let files = object_names(folder, OBJECT)?;
        let has_file = |name: &ObjectName| files.binary_search(name).is_ok();
        let inventories = Inventories::of(self.store, self.id, Some(folder));
        let Found { newest: mut state, outdated, mut tails, has_gaps } = inventories.read()?;
        let known = self.store.account(|accounts| accounts.get(self.id).map(Markers::of));
        if known.is_some() {
            // After a failed sync, a file can look complete although the disk does not have it.
            tails = [0, 1].map(|index| self.writer.tails[index].and(tails[index]));
        }
        let Markers { seal, mut damaged } = known.map_or_else(|| Markers::read(folder), Ok)?;
        if let Some(outdated) = outdated {
            suspects.extend(state.objects().filter(|(name, entry)| outdated.get(name) != Some(*entry)).map(|(name, _)| name));
        }
        for name in suspects.into_iter().filter(has_file) {
            if read_entry(folder, &name)?.zip(state.get(&name)).is_some_and(|(found, entry)| found.contradicts(entry)) {
                write_damage_record(folder, &name);
                damaged.insert(name);
            }
        }

        let Differences { unknown, vanished } = Differences::of(&state, &files);
        let mut changes = entries_from_headers(folder, &state, &unknown, has_gaps)?;
        let shows_more = changes.iter().any(|change| shows_new_object(&state, change));
        if shows_more && state.head().position.is_some() {
            changes.push(self.writer.next_head(self.store, &state, &changes));
            self.store.note_change(self.id);
        }
        changes.extend(self.writer.unrecorded_deletions.iter().filter(|name| !has_file(name)).cloned().map(Change::Delete));
        changes.extend(self.writer.unrecorded_facts.iter().copied().map(Change::History));
        if vanished > 0 {
            let spares = state.catalogue().all().filter(|object| object.periods.is_spare()).map(|spare| spare.name());
            changes.extend(spares.filter(|name| !has_file(name)).map(Change::Delete));
        }
        if has_gaps {
            error!(copy = %self.id, "journal and duplicate are damaged: deleted objects may be visible again, and missing ones unknown");
            changes.push(Change::Put(lost_records(), Entry::without_hash(0)));
            damaged.insert(lost_records());
        }
        // A journal with gaps that was rewritten without these files would let them expire.
        let may_record = changes.is_empty() || sync_copy(folder).is_ok() || has_gaps;
        let saved = save(&inventories, &mut state, &changes, tails, may_record);
        if saved.is_complete {
            self.writer.unrecorded_deletions.clear();
            self.writer.unrecorded_facts.clear();
        }
        self.writer.tails = saved.tails;
        self.writer.has_unsaved_findings = !saved.is_complete && !changes.is_empty();
        self.writer.unaudited_changes = 0;

        damaged.extend(unknown.into_iter().filter(|name| state.get(name).is_some_and(|entry| entry.hash.is_none())));
        if vanished > 0 {
            damaged.extend(state.objects().map(|(name, _)| name).filter(|name| !has_file(name)));
        }
        let is_unneeded = |name: &ObjectName| state.get(name).is_none() || state.is_spare(name);
        damaged.extract_if(.., is_unneeded).for_each(|name| remove_damage_record(folder, &name));
        let markers = Markers { seal: seal.max(state.seal), damaged };
        self.state = state;
        self.is_state_current = true;
        self.publish_audit(markers);
        Ok(())
    }

    fn publish_audit(&self, Markers { seal, damaged }: Markers) {
        let size = self.state.size();
        self.store.account(|accounts| {
            if accounts.get(self.id).is_none() {
                return accounts.add(self.id, Account { size, seal, damaged, is_audited: true, ..Account::default() });
            }
            accounts.change(self.id, |account| {
                account.repair_deadlines.retain(|name, _| damaged.contains(name));
                account.size = size;
                account.seal = seal;
                account.damaged = damaged;
                account.is_audited = true;
            });
        });
    }
}

impl Markers {
    fn of(account: &Account) -> Self {
        Self { seal: account.seal, damaged: account.damaged.clone() }
    }

    /// The seal and the damage that former processes have recorded.
    fn read(folder: &dyn Folder) -> io::Result<Self> {
        let seal = folder.names(SEAL)?.iter().filter_map(|name| name.strip_prefix(SEAL)?.parse().ok()).max();
        Ok(Self { seal, damaged: object_names(folder, DAMAGED)?.into_iter().collect() })
    }
}

impl Differences {
    fn of(state: &State, files: &[ObjectName]) -> Self {
        let mut differences = Self { unknown: Vec::new(), vanished: state.len() };
        for name in files {
            let entry = state.get(name);
            differences.vanished -= usize::from(entry.is_some());
            if entry.map_or_else(|| !is_foreign(state, name), |entry| entry.hash.is_none()) {
                differences.unknown.push(name.clone());
            }
        }
        differences
    }
}

/// Whether a file without an entry is none of the copy's own.
fn is_foreign(state: &State, name: &ObjectName) -> bool {
    if state.has_journal() { Stored::parse(name).is_none() } else { Stored::is_derived(name) }
}

fn entries_from_headers(folder: &dyn Folder, state: &State, names: &[ObjectName], has_gaps: bool) -> io::Result<Vec<Change>> {
    let mut changes = Vec::new();
    let mut previous = None;
    for name in names {
        let is_new = state.get(name).is_none();
        let Some(found) = read_entry(folder, name)?.filter(|found| is_new || found.hash.is_some()) else { continue };
        let periods = Stored::parse(name).filter(|_| is_new).map(|file| {
            // The files of one upload follow each other, and only the first can become its object.
            let is_twin = previous.replace(file.upload()) == Some(file.upload());
            if is_twin { Periods::of_spare(state.catalogue().latest) } else { state.periods_of_unrecorded(file, has_gaps) }
        });
        changes.push(state.change_of(name.clone(), found, periods));
    }
    Ok(changes)
}

fn shows_new_object(state: &State, change: &Change) -> bool {
    matches!(change, Change::Object(name, _, periods) if !periods.is_spare() && state.get(name).is_none())
}

struct Saved {
    tails: Tails,
    /// Whether one of the files has all changes.
    is_complete: bool,
}

/// Applies what an audit has found, and rewrites the files that are behind.
///
/// A killed process may have left the names of objects unsynced. If they cannot be synced, they must not be recorded. An inventory
/// serves them all the same, and a journal leaves them to the next audit.
fn save(inventories: &Inventories<'_>, state: &mut State, changes: &[Change], mut tails: Tails, may_record: bool) -> Saved {
    if may_record && !changes.is_empty() {
        changes.iter().for_each(|change| state.apply(change));
        tails = [None; 2];
    }
    let tails = inventories.catch_up(state, tails);
    if !may_record && !state.has_journal() {
        // Removals are confirmed by their versions, so the state must keep that of the files.
        let version = state.version;
        changes.iter().for_each(|change| state.apply(change));
        state.version = version;
    }
    Saved { tails, is_complete: may_record && tails.iter().any(Option::is_some) }
}

//! Compares the state of a copy with its files.
//!
//! An *audit* reads the state from the inventory, and lists the directory. An object is damaged if it has no file, no known hash, or
//! the file of another object with its name. A file without an entry is added: a put records its object only after that is durable,
//! and copies of former versions have no inventory. Only a stray copy of a repository's file is ignored.
//!
//! Requests compare just the files that they use. A difference that is new starts an audit, because there are often more.

use std::{collections::BTreeSet, io};

use bursar_domain::archive::Generation;
use bursar_net::Folder;
use bursar_protocol::ObjectName;
use tracing::warn;

use super::{
    Account, LockedCopy,
    integrity::{remove_damage_record, write_damage_record},
    inventories::{Found, Inventories, Tails},
};
use crate::{
    inventory::text_of,
    layout::{DAMAGED, OBJECT, SEAL, object_names},
    object::read_entry,
    state::{Change, Entry, State, Stored},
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
        Stored::is_derived(name) && self.state.get(name).is_none()
    }

    /// Also compares the headers of `suspects` with their entries.
    pub(super) fn audit_suspects(&mut self, mut suspects: Vec<ObjectName>) -> io::Result<()> {
        let folder = &*self.folder;
        let files = object_names(folder, OBJECT)?;
        let has_file = |name: &ObjectName| files.binary_search(name).is_ok();
        let inventories = Inventories::of(self.store, self.id, Some(folder));
        let Found { newest: mut state, outdated, mut tails } = inventories.read()?;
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
        let mut changes = entries_from_headers(folder, &state, &unknown)?;
        changes.extend(self.writer.unrecorded_deletions.iter().filter(|name| !has_file(name)).cloned().map(Change::Delete));
        let saved = save(&inventories, folder, &mut state, &changes, tails);
        if saved.is_complete {
            self.writer.unrecorded_deletions.clear();
        }
        self.writer.tails = saved.tails;
        self.writer.has_unsaved_findings = !saved.is_complete && !changes.is_empty();
        self.writer.unaudited_changes = 0;

        damaged.extend(unknown.into_iter().filter(|name| state.get(name).is_some_and(|entry| entry.hash.is_none())));
        if vanished > 0 {
            damaged.extend(state.objects().map(|(name, _)| name).filter(|name| !has_file(name)));
        }
        damaged.extract_if(.., |name| state.get(name).is_none()).for_each(|name| remove_damage_record(folder, &name));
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
            if entry.map_or_else(|| !Stored::is_derived(name), |entry| entry.hash.is_none()) {
                differences.unknown.push(name.clone());
            }
        }
        differences
    }
}

fn entries_from_headers(folder: &dyn Folder, state: &State, names: &[ObjectName]) -> io::Result<Vec<Change>> {
    let mut changes = Vec::new();
    for name in names {
        if let Some(found) = read_entry(folder, name)?
            && (found.hash.is_some() || state.get(name).is_none())
        {
            changes.push(Change::Put(name.clone(), found));
        }
    }
    Ok(changes)
}

struct Saved {
    tails: Tails,
    /// Whether one of the files has all changes.
    is_complete: bool,
}

/// Applies what an audit has found, and rewrites the inventory files that are behind.
fn save(inventories: &Inventories<'_>, folder: &dyn Folder, state: &mut State, changes: &[Change], mut tails: Tails) -> Saved {
    // A killed process may have left names unsynced. If they cannot be synced, they are served but not recorded.
    let may_record = changes.is_empty() || folder.sync().is_ok();
    if may_record && !changes.is_empty() {
        changes.iter().for_each(|change| state.apply(change));
        tails = [None; 2];
    }
    let tails = inventories.catch_up(|| text_of(state), tails);
    if !may_record {
        // Removals are confirmed by their versions, so the state must keep that of the files.
        let version = state.version;
        changes.iter().for_each(|change| state.apply(change));
        state.version = version;
    }
    Saved { tails, is_complete: may_record && tails.iter().any(Option::is_some) }
}

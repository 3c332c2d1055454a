//! Brings the state, the records and the damage of a copy in line with its files.
//!
//! An *audit* reads the records, and lists the directories. An object is damaged if it has no file, no known hash, or
//! the file of another object with its name. A file without an entry is added: a put records its object only after that is durable,
//! and copies of former versions have no inventory. A journal [decides](State::periods_of_unrecorded) whether clients see it. Only a
//! stray copy of a repository's file is ignored, and the file of an object that its device has deleted is removed.
//!
//! An audit holds the lock for long, so it runs only at the first use, for a checkpoint, and if a [comparison](super::comparison) has
//! found a new difference.

use std::{
    collections::{BTreeMap, BTreeSet},
    io,
};

use bursar_domain::archive::Generation;
use bursar_net::Folder;
use bursar_protocol::ObjectName;
use tokio::time::Instant;
use tracing::{error, warn};

use super::{
    Account, LockedCopy,
    collector::{remove_deleted_files, set_deleted_files_aside},
    comparison::Differences,
    integrity::{remove_damage_record, write_damage_record},
    inventories::{Found, Inventories, Tails},
};
use crate::{
    layout::{DAMAGED, SEAL, object_names, sync_copy},
    object::read_entry,
    shards::{Sections, sync_shards},
    state::{Change, Entry, Periods, State, Stored, lost_records},
};

/// What is known of a copy apart from its inventory.
struct Markers {
    seal: Option<Generation>,
    damaged: BTreeSet<ObjectName>,
}

/// What the two files of the records say.
struct Records {
    /// `None` if the state in memory stays.
    state: Option<State>,
    /// The objects that the file in the directory describes otherwise, because its disk has returned in an older state.
    suspects: Vec<ObjectName>,
    /// The objects of that older state which the device has deleted so long ago that no removal names them.
    forgotten: BTreeMap<ObjectName, Entry>,
    tails: Tails,
    has_gaps: bool,
    /// Whether no synced record can be missing.
    are_complete: bool,
}

impl LockedCopy<'_> {
    pub(crate) fn audit(&mut self) -> io::Result<()> {
        self.audit_suspects(Vec::new())
    }

    /// Call it before choosing what to delete. A failed removal leaves a file without an entry, which a later audit would bring back.
    pub(crate) fn add_withheld_files(&mut self, is_concerned: impl Fn(&Stored) -> bool) -> io::Result<()> {
        if self.writer.withheld_files.iter().any(&is_concerned) {
            sync_copy(&*self.folder)?;
            self.audit()?;
        }
        if self.writer.withheld_files.iter().any(&is_concerned) {
            return Err(io::Error::other("the directory of the copy, or one of its subdirectories, cannot be synced"));
        }
        Ok(())
    }

    /// Also compares the headers of `suspects` with their entries.
    pub(super) fn audit_suspects(&mut self, suspects: Vec<ObjectName>) -> io::Result<()> {
        let folder = &*self.folder;
        let mut sections = Sections::of(folder)?;
        let mut inventories = Inventories::of(self.store, self.id, Some(folder));
        let Records { state: mut reread, suspects: outdated, mut forgotten, mut tails, has_gaps, are_complete } =
            self.read_records(&inventories)?;
        let state = reread.as_mut().unwrap_or(&mut self.state);
        // The older journal can have been damaged since it named them.
        forgotten.extend(self.writer.hidden_files.clone().into_iter().filter(|(name, entry)| is_gone(state, name, *entry)));
        let known = self.store.account(|accounts| accounts.get(self.id).map(Markers::of));
        if known.is_some() {
            // After a failed sync, a file can look complete although the disk does not have it.
            tails = [0, 1].map(|index| self.writer.tails[index].and(tails[index]));
        }
        let Markers { seal, mut damaged } = known.map_or_else(|| Markers::read(folder), Ok)?;
        let mut differences = Differences::default();
        while let Some(section) = sections.next(folder)? {
            differences.add(state, &section);
        }
        if has_gaps && sections.has_unlisted {
            // A new journal without the files of that shard would let them expire.
            return Err(io::Error::other("the journal has lost records, and a subdirectory cannot be listed"));
        }
        let Differences { unknown, mut vanished } = differences;
        if sections.has_unlisted {
            vanished.retain(|name| !read_entry(folder, name).is_ok_and(|found| found == state.get(name)));
        }
        for name in suspects.into_iter().chain(outdated).filter(|name| !vanished.contains(name)) {
            if read_entry(folder, &name)?.zip(state.get(&name)).is_some_and(|(found, entry)| found.contradicts(entry)) {
                write_damage_record(folder, &name);
                damaged.insert(name);
            }
        }

        let mut changes = entries_from_headers(folder, state, &unknown, has_gaps)?;
        changes.retain(|change| !matches!(change, Change::Put(name, found) if forgotten.get(name) == Some(found)));
        // Otherwise the journal may have lost the record of a later put.
        if are_complete {
            let is_deleted = |change: &mut Change| matches!(change, Change::Put(name, found) if state.is_deleted(name, *found));
            remove_deleted_files(folder, changes.extract_if(.., is_deleted).filter_map(|change| change.object().cloned()));
        }
        if let Err(error) = set_deleted_files_aside(folder, &forgotten) {
            warn!(copy = %self.id, %error, "cannot rename the files of objects that their device has deleted long ago");
            self.writer.hidden_files = forgotten;
            // Only the older journal shows that these files are to be kept as lost, so it stays for the next audit.
            inventories = Inventories::of(self.store, self.id, None);
        } else {
            self.writer.hidden_files.clear();
        }
        let is_removed = |name: &&ObjectName| state.is_spare(name) || self.writer.unrecorded_deletions.contains(name);
        changes.extend(vanished.iter().filter(is_removed).cloned().map(Change::Delete));
        if state.head().position.is_some() && changes.iter().any(|change| needs_position(state, change)) {
            changes.push(self.writer.next_head(self.store, state, changes.iter()));
            self.store.note_change(self.id);
        }
        changes.extend(self.writer.unrecorded_facts.iter().copied().map(Change::History));
        if has_gaps {
            error!(copy = %self.id, "journal and duplicate are damaged or missing: deleted objects may be visible again, and missing ones unknown");
        }
        // The files of the format `objects` say all that its clients see.
        if has_gaps && state.has_restic_journal() {
            changes.push(Change::Put(lost_records(), Entry::without_hash(0)));
            damaged.insert(lost_records());
        }
        // A killed process may have left a shard unsynced, and no later change need sync it.
        let are_shards_synced = sync_shards(folder, &sections.shards).is_ok();
        // A journal with gaps that was rewritten without these files would let them expire.
        let may_record = changes.is_empty() || (are_shards_synced && sync_copy(folder).is_ok()) || has_gaps;
        // In the format `objects`, their puts can have been acknowledged. A move must not leave them behind.
        let may_record = may_record || state.has_object_journal();
        let saved = save(&inventories, state, &changes, tails, may_record);
        if saved.is_complete {
            self.writer.unrecorded_deletions.clear();
            self.writer.unrecorded_facts.clear();
        }
        self.writer.tails = saved.tails;
        self.writer.has_unsaved_findings = !saved.is_complete && !changes.is_empty();
        let found =
            changes.iter().filter(|change| !may_record && !matches!(change, Change::Delete(_))).filter_map(Change::object);
        self.writer.withheld_files = found.filter(|name| state.get(name).is_none()).filter_map(Stored::parse).collect();
        self.writer.unaudited_changes = 0;

        damaged.extend(unknown.into_iter().filter(|name| state.get(name).is_some_and(|entry| entry.hash.is_none())));
        damaged.extend(vanished);
        let is_unneeded = |name: &ObjectName| state.get(name).is_none() || state.is_spare(name);
        damaged.extract_if(.., is_unneeded).for_each(|name| remove_damage_record(folder, &name));
        let markers = Markers { seal: seal.max(state.seal), damaged };
        if let Some(state) = reread {
            self.state = state;
        }
        self.is_state_current = true;
        self.publish_audit(markers);
        Ok(())
    }

    /// The state in memory is exactly that of a journal, so intact files need not be parsed, and damaged ones are written again.
    fn read_records(&self, inventories: &Inventories<'_>) -> io::Result<Records> {
        let tails = self.writer.tails;
        let is_recorded = self.is_state_current && self.state.has_journal() && tails.iter().any(Option::is_some);
        let from_memory = |tails| Records {
            state: None,
            suspects: Vec::new(),
            forgotten: BTreeMap::new(),
            tails,
            has_gaps: false,
            are_complete: true,
        };
        // Otherwise a file that is behind can name suspects.
        let may_skip = self.state.has_final_names() || tails[0].is_some();
        if is_recorded && may_skip && inventories.are_intact(&self.state, tails) {
            return Ok(from_memory(tails.map(|tail| tail.filter(|tail| tail.is_compact(&self.state)))));
        }
        let Found { newest, outdated, tails, has_gaps, are_whole } = inventories.read()?;
        if is_recorded && (has_gaps || newest.version < self.state.version) {
            warn!(copy = %self.id, "journal and duplicate have lost records, writing them again");
            return Ok(from_memory([None; 2]));
        }
        let mut suspects = Vec::new();
        let mut forgotten = BTreeMap::new();
        if let Some(outdated) = outdated
            && !newest.has_final_names()
        {
            suspects.extend(newest.objects().filter(|(name, entry)| outdated.get(name) != Some(*entry)).map(|(name, _)| name));
            if newest.has_forgotten_removals_since(outdated.head()) {
                forgotten.extend(outdated.objects().filter(|(name, entry)| is_gone(&newest, name, *entry)));
            }
        }
        Ok(Records { state: Some(newest), suspects, forgotten, tails, has_gaps, are_complete: are_whole && !has_gaps })
    }

    fn publish_audit(&self, Markers { seal, damaged }: Markers) {
        let size = self.state.size();
        let compared_at = Some(Instant::now());
        self.store.account(|accounts| {
            if accounts.get(self.id).is_none() {
                return accounts
                    .add(self.id, Account { size, seal, damaged, is_audited: true, compared_at, ..Account::default() });
            }
            accounts.change(self.id, |account| {
                account.repair_deadlines.retain(|name, _| damaged.contains(name));
                account.size = size;
                account.seal = seal;
                account.damaged = damaged;
                account.is_audited = true;
                account.compared_at = compared_at;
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

/// Whether an object of an older state was deleted or replaced since.
fn is_gone(state: &State, name: &ObjectName, entry: Entry) -> bool {
    state.get(name).is_none_or(|now| now.contradicts(entry))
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

/// Whether a finding changes what clients see. During a sync, the position of the peer covers it.
fn needs_position(state: &State, change: &Change) -> bool {
    let is_of_device = state.has_object_journal() && state.head().partial.is_none();
    match change {
        Change::Object(name, _, periods) => !periods.is_spare() && state.get(name).is_none(),
        Change::Put(name, _) => is_of_device && state.get(name).is_none(),
        Change::Delete(_) => is_of_device,
        _ => false,
    }
}

struct Saved {
    tails: Tails,
    /// Whether one of the files has all changes.
    is_complete: bool,
}

/// Applies what an audit has found, and rewrites the files that are behind.
///
/// A killed process may have left the names of objects unsynced. If they cannot be synced, they must not be recorded. An inventory
/// serves them all the same, and the journal of a repository leaves them to the next audit.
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

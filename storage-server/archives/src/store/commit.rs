//! The only way in which the objects of a complete copy change.
//!
//! ```text
//! record what leaves ──> rename the files ──> sync their directories ──> record what has arrived ──> update the account
//! ```
//!
//! A crash between two steps leaves at most files without entries, which the next [audit](super::audit) adds. An entry without its
//! file would be damage. Only a removal on two full disks risks that. The journal of a repository syncs each record. Other copies leave
//! those of new objects to the next writeback, or until another copy asks for the head.

use std::{io, mem};

use bursar_net::Folder;
use bursar_protocol::{ObjectInfo, ObjectName};
use tracing::warn;

use super::{
    LockedCopy,
    collector::Temporary,
    integrity::{remove_damage_record, write_damage_record},
    inventories::Durability,
};
use crate::{
    layout::{discard_unfinished_files, if_found, is_full},
    shards::{FilePath, sync_shards},
    state::{Change, Entry, Fact, Periods, Stored},
};

pub(crate) enum Edit {
    /// Adds an object, or replaces its file.
    Put(NewFile),
    /// Like `Put`, but another copy still has the contents. The object stays damaged until its new file is durable.
    Repair(NewFile),
    /// The copy should have this object, but has no intact file of it.
    Expect(ObjectName, Entry, Option<Periods>),
    /// Only without a journal. The new name must be free. A damaged object stays damaged, also in the trash: a rollback can bring
    /// back a snapshot that needs it.
    Rename { from: ObjectName, to: ObjectName },
    /// Only for the [collector](super::collector).
    Remove(ObjectName),
    /// A change that concerns no file.
    Note(Change),
    /// The edits get a position in the history, so that other copies follow them.
    Advance,
}

/// A complete and synced file in the directory of the copy.
pub(crate) struct NewFile {
    pub(crate) file: String,
    pub(crate) object: ObjectInfo,
    /// See [`State::change_of`](crate::state::State::change_of).
    pub(crate) periods: Option<Periods>,
}

#[derive(Default)]
struct Steps {
    /// They are durable before any file changes.
    ahead: Vec<Change>,
    renames: Vec<FileRename>,
    behind: Vec<Change>,
    /// Whether an audit could not derive `behind` from the files, because an entry gets another hash or a header may be damaged.
    must_sync_behind: bool,
    /// The files of removed objects. They are renamed first, because a removal whose sync has failed can be neither undone nor
    /// repeated.
    garbage: Vec<Temporary>,
    /// The names that lose their former file, and with it their damage.
    replaced: Vec<ObjectName>,
    /// The names that get the damage of another name.
    inherit_damage: Vec<ObjectName>,
    expected: Vec<ObjectName>,
    advances: bool,
}

impl Steps {
    fn changes(&self) -> impl Iterator<Item = &Change> {
        self.ahead.iter().chain(&self.behind)
    }
}

struct FileRename {
    from: FilePath,
    to: FilePath,
    purpose: Purpose,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Purpose {
    Add,
    /// It cannot be undone, because the former file is gone.
    Overwrite,
    Repair,
    Rename,
    Remove,
}

impl LockedCopy<'_> {
    /// See [`Edit::Rename`]. It skips the objects that do not exist.
    pub(crate) fn rename(&mut self, renames: Vec<(ObjectName, ObjectName)>) -> io::Result<()> {
        if self.state.has_journal() {
            return Err(io::Error::other("the copy has got a journal, so its files keep their names"));
        }
        self.commit(renames.into_iter().map(|(from, to)| Edit::Rename { from, to }).collect())
    }

    /// After an error, each edit may or may not have taken effect.
    pub(crate) fn commit(&mut self, edits: Vec<Edit>) -> io::Result<()> {
        if edits.is_empty() {
            return Ok(());
        }
        let is_removal = |edit: &Edit| matches!(edit, Edit::Remove(_));
        let only_removes = edits.iter().any(is_removal)
            && edits.iter().all(|edit| is_removal(edit) || matches!(edit, Edit::Note(_) | Edit::Advance));
        let mut steps = Steps::default();
        for edit in edits {
            self.plan(edit, &mut steps)?;
        }
        if steps.advances {
            let head = self.writer.next_head(self.store, &self.state, steps.changes());
            steps.behind.push(head);
        }
        if only_removes {
            steps.ahead.append(&mut steps.behind);
        }
        let written = if only_removes { self.write_removals(&steps) } else { self.write(&steps) };
        written.inspect_err(|_| self.is_state_current = false)?;
        self.publish(&steps);
        self.garbage.append(&mut steps.garbage);
        if self.must_rewrite_inventory() {
            // The new file can need their room.
            Temporary::remove_all(mem::take(&mut self.garbage), &*self.folder);
            // If it fails, the next change retries.
            if let Err(error) = self.audit() {
                warn!(copy = %self.id, %error, "cannot rewrite an inventory");
            }
        }
        Ok(())
    }

    fn plan(&mut self, edit: Edit, steps: &mut Steps) -> io::Result<()> {
        match edit {
            Edit::Put(new) if self.state.get(&new.object.name).is_none() => self.plan_install(new, Purpose::Add, steps)?,
            Edit::Put(new) => self.plan_install(new, Purpose::Overwrite, steps)?,
            Edit::Repair(new) => {
                if self.has_other_contents(&new.object)? {
                    self.keep_as_lost(std::slice::from_ref(&new.object.name))?;
                }
                self.plan_install(new, Purpose::Repair, steps)?;
            }
            Edit::Expect(name, entry, periods) => {
                if self.stored_bytes(&name)?.is_some() {
                    // With a complete entry and a file, no audit would see the damage.
                    write_damage_record(&*self.folder, &name);
                }
                steps.ahead.push(self.state.change_of(name.clone(), entry, periods));
                steps.expected.push(name);
            }
            Edit::Rename { from, to } => self.plan_rename(from, to, steps)?,
            Edit::Remove(name) => self.plan_removal(name, steps)?,
            Edit::Note(change) => steps.behind.push(change),
            Edit::Advance => steps.advances = self.state.has_journal(),
        }
        Ok(())
    }

    fn plan_install(&self, NewFile { file, object, periods }: NewFile, purpose: Purpose, steps: &mut Steps) -> io::Result<()> {
        let entry = Entry::from(&object);
        let former = self.state.get(&object.name);
        let to = if self.state.has_shards() && (self.is_large() || former.is_some()) {
            FilePath::prepare(&*self.folder, &object.name, self.is_large())?
        } else {
            FilePath::of_object(&object.name)
        };
        steps.renames.push(FileRename { from: FilePath::unsharded(file), to, purpose });
        // A device relies on a repeated put too, so it must outweigh a deletion in another copy.
        let is_put_again = self.state.has_object_journal() && purpose == Purpose::Overwrite;
        if former != Some(entry) || periods.is_some() || is_put_again {
            steps.behind.push(self.state.change_of(object.name.clone(), entry, periods));
            steps.must_sync_behind |= former.is_some();
        }
        if former.is_some() {
            steps.replaced.push(object.name);
        }
        Ok(())
    }

    fn plan_rename(&mut self, from: ObjectName, to: ObjectName, steps: &mut Steps) -> io::Result<()> {
        let has_file = self.examine(&from)?.is_some();
        let Some(entry) = self.state.get(&from) else { return Ok(()) };
        if has_file {
            steps.renames.push(FileRename {
                from: FilePath::of_object(&from),
                to: FilePath::of_object(&to),
                purpose: Purpose::Rename,
            });
            steps.behind.push(Change::Put(to.clone(), entry));
        } else {
            // No audit could add it.
            steps.ahead.push(Change::Put(to.clone(), entry));
        }
        steps.ahead.push(Change::Delete(from.clone()));
        if self.is_damaged(&from) {
            steps.inherit_damage.push(to);
            steps.must_sync_behind = true;
        }
        steps.replaced.push(from);
        Ok(())
    }

    fn plan_removal(&mut self, name: ObjectName, steps: &mut Steps) -> io::Result<()> {
        if let Some(from) = FilePath::find(&*self.folder, &name)? {
            let temporary = self.temporary()?;
            steps.renames.push(FileRename { from, to: FilePath::unsharded(temporary.name.clone()), purpose: Purpose::Remove });
            steps.garbage.push(temporary);
        } else {
            self.compare(&name, None)?;
        }
        if self.state.get(&name).is_some() {
            steps.ahead.push(Change::Delete(name.clone()));
        }
        steps.replaced.push(name);
        Ok(())
    }

    fn write(&mut self, steps: &Steps) -> io::Result<()> {
        let is_new_lock = |change: &Change| matches!(change, Change::Put(name, _) if self.state.get(name).is_none());
        if self.state.syncs_each_record() && steps.ahead.is_empty() && matches!(&steps.behind[..], [only] if is_new_lock(only)) {
            return self.write_lock(steps);
        }
        self.record(&steps.ahead, Durability::Immediate)?;
        if !steps.renames.is_empty() || !self.state.has_journal() {
            self.rename_durably(&steps.renames)?;
        }
        for name in steps.behind.iter().filter_map(Change::object) {
            self.writer.unrecorded_deletions.remove(name);
        }
        if steps.must_sync_behind || (self.state.has_journal() && !self.only_adds_new_object(steps)) {
            return self.record(&steps.behind, Durability::Immediate);
        }
        let _added_by_the_next_audit = self.record(&steps.behind, Durability::Eventual);
        Ok(())
    }

    /// Whether an audit would record the same, and give it a position. It would remove the file of an object that was deleted before.
    fn only_adds_new_object(&self, steps: &Steps) -> bool {
        let [Change::Put(name, entry), Change::History(Fact::Head(_))] = &steps.behind[..] else { return false };
        let state = &self.state;
        // An older journal in the directory can name a deletion that the state has forgotten.
        let may_be_deleted =
            state.has_removed(name, *entry) || (state.has_forgotten_removals() && self.writer.tails[0].is_none());
        state.has_object_journal() && state.head().partial.is_none() && !may_be_deleted
    }

    /// A restore needs a lock, so a journal without room must not stop it. No other copy relies on its record.
    fn write_lock(&mut self, steps: &Steps) -> io::Result<()> {
        self.rename_durably(&steps.renames)?;
        match self.record(&steps.behind, Durability::Immediate) {
            Err(error) if is_full(&error) => Ok(()),
            recorded => recorded,
        }
    }

    /// Only a removal frees space, so a full disk must not stop it.
    fn write_removals(&mut self, steps: &Steps) -> io::Result<()> {
        match self.record(&steps.ahead, Durability::Immediate) {
            Err(error) if is_full(&error) => {
                for change in &steps.ahead {
                    match *change {
                        // The audit that records the deletion gives it a new position.
                        Change::History(Fact::Head(_)) => {}
                        Change::History(fact) => self.writer.unrecorded_facts.push(fact),
                        _ => self.writer.unrecorded_deletions.extend(change.object().cloned()),
                    }
                }
            }
            recorded => recorded?,
        }
        match self.rename_durably(&steps.renames) {
            Err(error) if is_full(&error) => {
                for rename in &steps.renames {
                    if_found(rename.from.access(&*self.folder, |directory, file| directory.remove(file)))?;
                }
                self.sync_directories(&steps.renames).inspect_err(|_| discard_unfinished_files(&*self.folder))
            }
            renamed => renamed,
        }
    }

    /// Undoes the renames after an error, as far as it can. It syncs even without any, because a killed process may have left the
    /// same ones unsynced.
    fn rename_durably(&self, renames: &[FileRename]) -> io::Result<()> {
        for (index, rename) in renames.iter().enumerate() {
            rename.apply(&*self.folder).inspect_err(|_| self.undo(&renames[..index]))?;
        }
        self.sync_directories(renames).inspect_err(|_| {
            self.undo(renames);
            discard_unfinished_files(&*self.folder);
        })
    }

    fn sync_directories(&self, renames: &[FileRename]) -> io::Result<()> {
        sync_shards(&*self.folder, &renames.iter().filter_map(|rename| rename.from.shard.or(rename.to.shard)).collect())?;
        self.folder.sync()
    }

    fn undo(&self, renames: &[FileRename]) {
        for rename in renames.iter().filter(|rename| rename.purpose != Purpose::Overwrite) {
            let _ = rename_to_free_name(&*self.folder, &rename.to, &rename.from);
        }
    }

    /// The account changes at once, so that no report says in between that a damaged copy is intact.
    fn publish(&self, steps: &Steps) {
        for name in &steps.inherit_damage {
            write_damage_record(&*self.folder, name);
        }
        let mut were_damaged = Vec::new();
        self.change_account(|account| {
            account.size = self.state.size();
            account.replacements += steps.replaced.len() as u64;
            were_damaged.extend(steps.replaced.iter().filter(|name| account.forget_damage(name)));
            account.damaged.extend(steps.inherit_damage.iter().chain(&steps.expected).cloned());
        });
        for name in &were_damaged {
            remove_damage_record(&*self.folder, name);
        }
        // The mirror may never have got an object that was damaged.
        let mut changed = steps.changes().filter_map(Change::object).chain(were_damaged);
        let moves_head = steps.changes().any(|change| matches!(change, Change::History(Fact::Head(head)) if head.is_settled()));
        if moves_head || (!self.state.has_journal() && changed.any(Stored::may_be_lasting)) {
            self.store.note_change(self.id);
        }
    }
}

impl FileRename {
    fn apply(&self, folder: &dyn Folder) -> io::Result<()> {
        let Self { from, to, purpose } = self;
        if *purpose == Purpose::Repair {
            let _only_if_it_is_a_directory = to.access(folder, |directory, file| directory.remove_empty(file));
        }
        match purpose {
            Purpose::Add | Purpose::Overwrite | Purpose::Repair => {
                match to.shard {
                    Some(_) => folder.move_file(&from.file, &to.to_string())?,
                    None => folder.rename(&from.file, &to.file)?,
                }
                bursar_net::point!("archive.put.renamed");
            }
            Purpose::Rename => {
                rename_to_free_name(folder, from, to)?;
                crate::points::visibility_changed();
            }
            Purpose::Remove => {
                rename_to_free_name(folder, from, to)?;
                bursar_net::point!("archive.object.removed");
            }
        }
        Ok(())
    }
}

/// Only a rename within one directory checks that `to` is free.
fn rename_to_free_name(folder: &dyn Folder, from: &FilePath, to: &FilePath) -> io::Result<()> {
    match from.shard.or(to.shard) {
        Some(_) => folder.move_file(&from.to_string(), &to.to_string()),
        None => folder.rename_new(&from.file, &to.file),
    }
}

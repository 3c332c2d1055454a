//! Compares the files of a copy with its state. A difference that is new starts an [audit](super::audit), because there are often more.
//!
//! | when | what |
//! |---|---|
//! | a request uses a file | its header |
//! | a backup has ended; the packs are listed; a scrub, a move or a repair begins | the names of all files |
//!
//! The directories of a large copy are listed without its lock, and a backup does not wait for that.

use std::{collections::BTreeSet, io, time::Duration};

use bursar_domain::archive::CopyId;
use bursar_macros::boxed;
use bursar_net::Folder;
use bursar_protocol::{ArchiveRefusal, ObjectName};
use tokio::time::Instant;
use tracing::warn;

use super::{ArchiveStore, LockedCopy};
use crate::{
    object::read_entry,
    shards::{Section, Sections},
    state::{Entry, Format, State, Stored},
};

/// The pause between two comparisons in the background, for each object of the copy. So they take the same small share of the
/// disk's time, however large the copy is and however often its device backs up.
const PAUSE_PER_OBJECT: Duration = Duration::from_millis(10);

/// How the names of the files differ from a state.
#[derive(Default)]
pub(super) struct Differences {
    /// The files that have no entry, or one without a hash.
    pub(super) unknown: Vec<ObjectName>,
    pub(super) vanished: BTreeSet<ObjectName>,
}

impl Differences {
    pub(super) fn add(&mut self, state: &State, section: &Section) {
        let mut known = 0;
        for name in &section.names {
            let entry = state.get(name);
            known += usize::from(entry.is_some());
            if entry.map_or_else(|| !is_foreign(state, name), |entry| entry.hash.is_none()) {
                self.unknown.push(name.clone());
            }
        }
        self.vanished.extend(section.vanished(state, known));
    }
}

/// Whether a file without an entry is none of the copy's own.
fn is_foreign(state: &State, name: &ObjectName) -> bool {
    match state.format() {
        Some(Format::Restic) => Stored::parse(name).is_none(),
        Some(Format::Objects) => false,
        None => Stored::is_derived(name),
    }
}

/// Lists [`Sections`] without the lock of the copy, with one job for each.
pub(crate) struct SectionReader {
    folder: Box<dyn Folder>,
    sections: Sections,
}

impl SectionReader {
    pub(crate) async fn begin(store: &ArchiveStore, folder: Box<dyn Folder>) -> Result<Self, ArchiveRefusal> {
        store.run(|_| Ok(Self { sections: Sections::of(&*folder)?, folder })).await
    }

    pub(crate) async fn next(mut self, store: &ArchiveStore) -> Result<Option<(Section, Self)>, ArchiveRefusal> {
        store.run(|_| Ok(self.sections.next(&*self.folder)?.map(|section| (section, self)))).await
    }
}

impl ArchiveStore {
    /// Like [`LockedCopy::compare_files`], but the clients of a large copy continue meanwhile.
    #[boxed]
    pub(crate) async fn compare_files(&self, copy: CopyId) -> Result<(), ArchiveRefusal> {
        let compare_at_once = |copy: &mut LockedCopy<'_>| {
            // A file that is only behind is rewritten after further changes, or by the scrub.
            let is_at_once = !copy.is_large() || copy.has_replaced_file();
            if is_at_once {
                copy.compare_files()?;
            }
            Ok(is_at_once)
        };
        if self.in_copy(copy, compare_at_once).await? {
            return Ok(());
        }
        let mut reader = SectionReader::begin(self, self.folder_of(copy).await?).await?;
        while let Some((section, rest)) = reader.next(self).await? {
            if self.in_copy(copy, move |copy| Ok(copy.audit_if_different(&section)?)).await? {
                break;
            }
            reader = rest;
        }
        self.note_comparison(copy);
        Ok(())
    }

    fn note_comparison(&self, copy: CopyId) {
        self.account(|accounts| accounts.change(copy, |account| account.compared_at = Some(Instant::now())));
    }

    /// Leaves the comparison to [`compare_due_copies`](Self::compare_due_copies).
    fn compare_files_later(&self, copy: CopyId) {
        self.account(|accounts| accounts.uncompared.insert(copy));
    }

    /// Compares the copies that wait for it, and whose pause has ended.
    pub(crate) async fn compare_due_copies(&self) {
        for copy in self.account(|accounts| accounts.uncompared.clone()) {
            let is_due = self.account(|accounts| {
                let Some(account) = accounts.get(copy) else { return false };
                let pause = PAUSE_PER_OBJECT * account.size.objects.try_into().unwrap_or(u32::MAX);
                account.compared_at.is_none_or(|at| at.elapsed() >= pause) && accounts.uncompared.remove(&copy)
            });
            if is_due && let Err(error) = self.compare_files(copy).await {
                warn!(%copy, %error, "cannot compare the files of a copy with its records, retrying");
                self.note_comparison(copy);
                self.compare_files_later(copy);
            }
        }
    }
}

impl LockedCopy<'_> {
    /// Audits the copy if its directories or its records differ from the state.
    pub(crate) fn compare_files(&mut self) -> io::Result<()> {
        if !self.are_inventories_current() {
            return self.audit();
        }
        let mut sections = Sections::of(&*self.folder)?;
        while let Some(section) = sections.next(&*self.folder)? {
            if self.audit_if_different(&section)? {
                break;
            }
        }
        Ok(())
    }

    /// Returns whether it has audited. The section may have been listed before the last change, so each difference is checked again.
    fn audit_if_different(&mut self, section: &Section) -> io::Result<bool> {
        let mut differences = Differences::default();
        differences.add(&self.state, section);
        differences.vanished.retain(|name| !self.is_damaged(name));
        let still_differs = |name: &ObjectName| match read_entry(&*self.folder, name) {
            Ok(found) if self.lacks_hash(name) => !self.is_damaged(name) || found.is_some_and(|found| found.hash.is_some()),
            Ok(found) => found != self.state.get(name),
            Err(_) => true,
        };
        let is_different = differences.unknown.iter().chain(&differences.vanished).any(still_differs);
        if is_different {
            self.audit()?;
        }
        Ok(is_different)
    }

    /// Like [`compare_files`](Self::compare_files), for a request that can do without it.
    pub(crate) fn notice_vanished(&mut self) {
        if self.is_large() {
            self.store.compare_files_later(self.id);
        } else if let Err(error) = self.compare_files() {
            warn!(copy = %self.id, %error, "cannot compare the files of a copy with its records");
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
}

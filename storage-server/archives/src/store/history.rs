//! The start of a [journal](crate::journal), and the changes that it records without touching a file.

use std::{
    collections::{BTreeMap, BTreeSet},
    io,
};

use bursar_domain::{
    Timestamp,
    archive::{CopyId, Generation},
    repository::{Correction, JournalHead, RestorePoint, Terms},
};
use bursar_protocol::{ArchiveRefusal, ArchiveRefusalCode as Code, ObjectKey};
use tracing::info;

use super::{ArchiveStore, Edit, LockedCopy, StoreError, inventories::Writer};
use crate::state::{Change, Fact, Format, Head, History, Object, Periods, Position, Rollback, State, Stored};

impl ArchiveStore {
    /// `None` if the copy has no journal.
    pub(crate) async fn head(&self, copy: CopyId) -> Result<Option<Head>, ArchiveRefusal> {
        self.in_copy(copy, |copy| Ok(copy.state.history().map(|history| history.head))).await
    }

    /// `None` if the copy has no journal.
    pub(crate) async fn format(&self, copy: CopyId) -> Result<Option<Format>, ArchiveRefusal> {
        self.in_copy(copy, |copy| Ok(copy.state.format())).await
    }

    /// Gives a repository a journal, unless it has one. No program from before feature level 7 may open the copy afterwards.
    #[doc(hidden)]
    pub async fn convert_to_journal(&self, terms: &Terms) -> Result<(), ArchiveRefusal> {
        self.give_journal(terms.home.copy, terms.fence, Format::Restic, terms.trash_horizon).await
    }

    /// Like [`convert_to_journal`](Self::convert_to_journal), for the format `objects`. Each write calls it, so it avoids the lock.
    pub(crate) async fn convert_objects(&self, copy: CopyId, fence: Generation) -> Result<(), ArchiveRefusal> {
        if self.account(|accounts| accounts.get(copy).is_some_and(|account| account.has_journal)) {
            return Ok(());
        }
        self.give_journal(copy, fence, Format::Objects, Timestamp(0)).await
    }

    async fn give_journal(
        &self,
        copy: CopyId,
        fence: Generation,
        format: Format,
        horizon: Timestamp,
    ) -> Result<(), ArchiveRefusal> {
        self.in_copy(copy, move |copy| {
            // Only the ledger knows the format for certain, so its terms also replace a journal of the other one.
            if copy.state.format() != Some(format) && !copy.state.has_restic_journal() {
                // The target of the move may have verified its copy by the inventory.
                copy.check_seal(fence)?;
                copy.convert(format, horizon)?;
            }
            Ok(())
        })
        .await
    }
}

impl Writer {
    /// The change that gives `changes` the next position. A run ends if anything else has moved the head.
    pub(super) fn next_head<'c>(
        &mut self,
        store: &ArchiveStore,
        state: &State,
        changes: impl Iterator<Item = &'c Change>,
    ) -> Change {
        let former = state.head().position;
        let run = match former {
            Some(position) if former == self.last_position => position.run,
            _ => u64::from_be_bytes(store.0.entropy.array()),
        };
        let mut hasher = blake3::Hasher::new();
        hasher.update(&former.map_or(0, |position| position.chain).to_be_bytes());
        for change in changes {
            hasher.update(change.line().as_bytes());
        }
        let chain = u64::from_be_bytes(*hasher.finalize().as_bytes().first_chunk().expect("32 bytes"));
        self.last_position = Some(Position { run, number: former.map_or(1, |position| position.number + 1), chain });
        Change::History(Fact::Head(Head { position: self.last_position, partial: None }))
    }
}

impl Edit {
    pub(crate) fn periods(object: Object<'_>, periods: Periods) -> Self {
        Self::Note(Change::Object(object.name(), object.entry, periods))
    }

    pub(crate) const fn fact(fact: Fact) -> Self {
        Self::Note(Change::History(fact))
    }
}

impl LockedCopy<'_> {
    /// Makes sure that the copy has a durable journal of this format.
    pub(crate) fn start_journal(&mut self, format: Format, horizon: Timestamp) -> Result<(), StoreError> {
        if !self.state.has_journal() {
            return Ok(self.convert(format, horizon)?);
        }
        if self.state.format() != Some(format) {
            return Err(Code::ObjectExists
                .because("one copy is a restic repository, and the other has the format objects")
                .into());
        }
        Ok(self.make_journal_durable()?)
    }

    /// Turns the inventory into the first checkpoint. The rename of that file commits it.
    fn convert(&mut self, format: Format, horizon: Timestamp) -> io::Result<()> {
        self.compare_files()?;
        self.state.start_history(format);
        self.state.apply(&Change::History(Fact::Horizon(horizon)));
        if horizon > Timestamp(0) {
            self.state.apply(&Change::History(Fact::Gap(horizon)));
        }
        self.writer.tails = [None; 2];
        self.make_journal_durable().inspect_err(|_| self.is_state_current = false)?;
        if self.state.len() > 0 {
            info!(copy = %self.id, objects = self.state.len(), "inventory converted to a journal");
        }
        self.store.note_usage(self.id);
        Ok(())
    }

    /// What the ledger may expect of the copy from now on. A journal that has lost records is reported as damage instead.
    pub(crate) fn durable_head(&self) -> Option<JournalHead> {
        let is_durable = !self.writer.has_unsaved_findings && !self.state.has_lost_records();
        self.state.history().filter(|_| is_durable)?.reported_head()
    }

    /// For the procedures that read the trash from the names of files.
    pub(crate) fn check_has_no_journal(&self) -> Result<(), ArchiveRefusal> {
        if self.state.has_journal() {
            return Err(Code::ServerBusy.because(format!("copy {} has a journal, which needs feature level 7", self.id)));
        }
        Ok(())
    }

    /// Gives what the copy shows a position of its own, in a new run. Other copies must then take that to include it.
    pub(crate) fn settle(&mut self) -> io::Result<()> {
        self.end_run();
        self.commit(vec![Edit::Advance])
    }

    pub(crate) const fn end_run(&mut self) {
        self.writer.last_position = None;
    }

    /// The name for a new object.
    pub(crate) fn new_file(&self, key: ObjectKey, terms: &Terms, now: Timestamp) -> Stored {
        let mut file = Stored { key, arrived: self.time_of_change(terms, now), deleted: None };
        while self.state.has_journal() && self.catalogue().with_key(key).any(|other| other.file.arrived == file.arrived) {
            file.arrived = file.arrived.plus_ms(1);
        }
        file
    }

    /// Without a journal, the time of a deletion is also the one that counts for its expiry.
    pub(crate) fn time_of_change(&self, terms: &Terms, now: Timestamp) -> Timestamp {
        self.catalogue().next_time(now, if self.state.has_journal() { Timestamp(0) } else { terms.last_deletion })
    }

    /// Moves visible objects to the trash.
    pub(crate) fn hide(&mut self, files: Vec<Stored>, terms: &Terms, now: Timestamp) -> io::Result<()> {
        let time = self.time_of_change(terms, now);
        let catalogue = self.catalogue();
        if !self.state.has_journal() {
            return self.rename(files.into_iter().map(|file| (file.name(), catalogue.in_trash(file, time).name())).collect());
        }
        let objects = files.into_iter().filter_map(|file| catalogue.get(file));
        let floor = catalogue.expiry_floor(terms.last_deletion);
        let edits = objects.map(|object| Edit::periods(object, object.periods.hidden(time).kept_after(floor)));
        self.commit(edits.chain([Edit::Advance]).collect())?;
        crate::points::visibility_changed();
        Ok(())
    }

    /// Shows exactly what was visible at `to`. It is one batch, so no client and no copy ever has a part of it.
    pub(crate) fn roll_back(&mut self, to: Timestamp, terms: &Terms, now: Timestamp) -> io::Result<()> {
        let at = self.time_of_change(terms, now);
        let floor = self.catalogue().expiry_floor(terms.last_deletion);
        let mut edits = Vec::new();
        for object in self.catalogue().all().filter(|object| object.is_shared()) {
            if object.is_visible(None) && !object.is_visible(Some(to)) {
                edits.push(Edit::periods(object, object.periods.hidden(at).kept_after(floor)));
            } else if !object.is_visible(None) && object.is_visible(Some(to)) {
                edits.push(Edit::periods(object, object.periods.shown_again(at)));
            }
        }
        edits.extend([Edit::fact(Fact::Rollback(Rollback { at, to })), Edit::Advance]);
        self.commit(edits)
    }

    /// Moves the times in the future back by as much as the clock was ahead. They keep their order.
    pub(crate) fn correct_times(&mut self, Correction { reported, at, .. }: Correction, terms: &Terms) -> io::Result<()> {
        let catalogue = self.catalogue();
        let objects = || catalogue.all().filter(|object| !object.file.is_lock());
        let history = Vec::from_iter(self.state.history().into_iter().flat_map(History::facts));
        let mut times: BTreeSet<_> = objects().flat_map(|object| object.periods.times()).chain([catalogue.latest]).collect();
        for fact in &history {
            match fact {
                Fact::Rollback(rollback) => times.extend([rollback.at, rollback.to]),
                Fact::Point(point) => _ = times.insert(point.at),
                _ => {}
            }
        }
        // The reported time can be that of a horizon which only the ledger has.
        let reported_fact = Edit::fact(Fact::Corrected { first: reported, last: reported });
        if times.last() < Some(&reported) {
            if self.state.horizon() <= at {
                return self.commit(vec![reported_fact]);
            }
            times.retain(|time| *time <= at);
        }
        let mut previous = times.range(..=at).next_back().copied().unwrap_or_default();
        let mut corrections = BTreeMap::new();
        for time in times.range(at.plus_ms(1)..) {
            previous = Timestamp(time.0.saturating_sub(reported.since_ms(at))).max(previous.plus_ms(1));
            corrections.insert(*time, previous);
        }
        let correct = |time| corrections.get(&time).copied().unwrap_or(time);
        let mut edits = Vec::new();
        for object in objects().filter(|object| object.periods.times().any(|time| time > at)) {
            edits.push(Edit::periods(object, object.periods.corrected(correct).kept_after(terms.last_deletion)));
        }
        edits.push(Edit::fact(Fact::Reset));
        for fact in history {
            edits.push(Edit::fact(match fact {
                Fact::Rollback(Rollback { at, to }) => Fact::Rollback(Rollback { at: correct(at), to: correct(to) }),
                Fact::Horizon(horizon) => Fact::Horizon(horizon.min(at)),
                Fact::Gap(until) => Fact::Gap(until.min(at)),
                Fact::Point(point) => Fact::Point(RestorePoint { at: correct(point.at), ..point }),
                other => other,
            }));
        }
        let ends = corrections.keys().next().zip(corrections.keys().next_back());
        edits.extend(ends.map(|(first, last)| Edit::fact(Fact::Corrected { first: *first, last: *last })));
        edits.extend([reported_fact, Edit::Note(Change::Latest(correct(catalogue.latest))), Edit::Advance]);
        self.commit(edits)
    }
}

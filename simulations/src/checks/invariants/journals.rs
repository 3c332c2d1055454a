//! `identical-journals`: all nodes have the same journal, without gaps, and the state that results from it. After a bit flip a
//! node may fail to read a record, but must not read a different one.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bursar_domain::{Digest, Revision, Sealed, State, evolve, invariants};
use bursar_storage::ledger::Ledger;
use tokio::time::Instant;

use super::{InvariantViolation, broken};
use crate::system::fleet::Fleet;

const NAME: &str = "identical-journals";
/// The number of bytes to compare at a time.
const PAGE_BYTES: usize = 1 << 20;

/// Every 50th check also verifies the whole state of each node.
const WHOLE_EVERY: u64 = 50;
/// A journal that has not grown for this long has stalled.
const STALL: Duration = Duration::from_secs(1);

/// The journal of the cluster, as far as any node has shown it.
#[derive(Debug, Default)]
pub struct Journals {
    /// The record of revision 1 is at index 0.
    records: Vec<Sealed>,
    /// The digest of the state after each record.
    digests: Vec<Digest>,
    state: State,
    /// The revision up to which the journal was compared, by node id and start of its process.
    compared: BTreeMap<(u64, u32), Revision>,
    /// The revision at which the whole state was verified last, in the same way.
    verified: BTreeMap<(u64, u32), Revision>,
    checks: u64,
    /// When the last record was found.
    grown_at: Option<Instant>,
    /// The start and the end of the last stall that has ended.
    last_stall: Option<(Instant, Instant)>,
}

impl Journals {
    /// All known records.
    pub fn records(&self) -> &[Sealed] {
        &self.records
    }

    /// The record of a revision, if any node has shown it.
    pub fn at(&self, revision: Revision) -> Option<&Sealed> {
        self.records.get(index_of(revision)?)
    }

    /// The revision of the last record.
    pub fn head(&self) -> Revision {
        self.state.revision()
    }

    /// The state after the last record.
    pub fn state(&self) -> &State {
        &self.state
    }

    /// The length of a stall that has just ended. The newest records may have waited in the log for this long.
    pub(super) fn recent_stall(&self) -> Option<Duration> {
        self.last_stall.filter(|(_, end)| end.elapsed() < STALL).map(|(start, end)| end - start)
    }

    /// The journal without the records after `kept`.
    pub(super) fn up_to(self, kept: Revision) -> Self {
        let mut journals = Self::default();
        self.records.into_iter().take_while(|sealed| sealed.record.revision <= kept).for_each(|sealed| journals.append(sealed));
        journals
    }

    fn append(&mut self, sealed: Sealed) {
        evolve(&mut self.state, &sealed);
        self.digests.push(self.state.digest());
        self.records.push(sealed);
    }

    pub(super) fn check_new(&mut self, fleet: &Fleet) -> Result<(), InvariantViolation> {
        self.checks += 1;
        let is_whole = self.checks.is_multiple_of(WHOLE_EVERY);
        for member in &fleet.authority_nodes {
            if let Some((start, node)) = member.running() {
                if member.is_readable() {
                    self.compare(member.id(), start, node.journal(), &node.latest())?;
                } else if node.latest().revision() <= self.head() {
                    // Its records are compared when its disk works again.
                    self.compare_state(member.id(), &node.latest())?;
                }
                if is_whole {
                    self.check_changed_state(member.id(), start, &node.latest())?;
                }
            }
        }
        // After the intact nodes, because damaged journals are only compared with known records.
        for member in &fleet.authority_nodes {
            if let Some((start, node)) = member.damaged() {
                self.compare_damaged(member.id(), start, node.journal(), &node.latest())?;
                if is_whole {
                    check_state(&node.latest())?;
                }
            }
        }
        Ok(())
    }

    fn check_changed_state(&mut self, id: u64, start: u32, state: &State) -> Result<(), InvariantViolation> {
        if self.verified.insert((id, start), state.revision()) == Some(state.revision()) { Ok(()) } else { check_state(state) }
    }

    /// Compares the new records and the current state of a node. After a restart its whole journal is compared again: it may have
    /// lost unsynced records and those below its floor, but no others.
    fn compare(&mut self, id: u64, start: u32, journal: &Ledger, state: &State) -> Result<(), InvariantViolation> {
        let mut after = self.compared_upto(id, start).max(journal.floor());
        while after < journal.head() {
            let page = journal.records(after, journal.head(), PAGE_BYTES);
            let page = page
                .map_err(|error| broken(NAME, format!("cannot read the journal of node {id} after revision {after}: {error}")))?;
            if page.is_empty() {
                return Err(broken(
                    NAME,
                    format!("node {id} is at revision {}, but returns no records after {after}", journal.head()),
                ));
            }
            for stored in page {
                if stored.revision != after.next() {
                    return Err(broken(
                        NAME,
                        format!("node {id} skips revision {} and continues with {}", after.next(), stored.revision),
                    ));
                }
                // Most records are known from another node, and need not be decoded.
                if self.at(stored.revision).is_none_or(|known| stored.bytes != known.bytes) {
                    self.add_record(id, &stored.bytes)?;
                }
                after = stored.revision;
            }
        }
        self.compared.insert((id, start), after);
        self.compare_state(id, state)
    }

    /// Compares the readable records and the state of a node after a bit flip. Records that no other node has shown yet are
    /// compared later.
    fn compare_damaged(&mut self, id: u64, start: u32, journal: &Ledger, state: &State) -> Result<(), InvariantViolation> {
        let upto = self.head().min(journal.head());
        let mut after = self.compared_upto(id, start).max(journal.floor());
        while after < upto {
            let due = after.next();
            // One at a time, because an unreadable record must not hide those after it.
            for stored in journal.records(after, due, PAGE_BYTES).unwrap_or_default() {
                let known = self.at(due).expect("the revision is not beyond the head");
                if stored.revision != due || stored.bytes != known.bytes {
                    let detail = format!("node {id} has a flipped bit, and reads a different record at revision {due}");
                    return Err(broken(NAME, detail));
                }
            }
            after = due;
        }
        self.compared.insert((id, start), after);
        if state.revision() <= self.head() { self.compare_state(id, state) } else { Ok(()) }
    }

    fn compared_upto(&self, id: u64, start: u32) -> Revision {
        self.compared.get(&(id, start)).copied().unwrap_or(Revision::ZERO)
    }

    fn compare_state(&self, id: u64, state: &State) -> Result<(), InvariantViolation> {
        let expected = self.digest_at(state.revision());
        if state.digest() == expected {
            return Ok(());
        }
        let detail = format!("at revision {} node {id} has the digest {}, expected {expected}", state.revision(), state.digest());
        Err(broken(NAME, detail))
    }

    /// Adds the next record of a node's journal, or compares it if another node has shown it before.
    fn add_record(&mut self, id: u64, bytes: &[u8]) -> Result<(), InvariantViolation> {
        let sealed =
            Sealed::open(bytes.to_vec()).map_err(|error| broken(NAME, format!("invalid record on node {id}: {error}")))?;
        let revision = sealed.record.revision;
        match self.at(revision) {
            Some(known) if known.bytes == sealed.bytes => Ok(()),
            Some(known) => Err(broken(
                NAME,
                format!("revision {revision} is {:?} on node {id}, but {:?} on another node", sealed.record, known.record),
            )),
            None if revision > self.head().next() => {
                let unread = self.head().next();
                Err(broken(
                    NAME,
                    format!("the journal of node {id} starts at revision {revision}, but no check has read {unread}"),
                ))
            }
            None if sealed.record.previous != self.state.head() => {
                Err(broken(NAME, format!("revision {revision} on node {id} does not continue the hash chain")))
            }
            None => {
                if let Some(start) = self.grown_at.replace(Instant::now()).filter(|at| at.elapsed() >= STALL) {
                    self.last_stall = Some((start, Instant::now()));
                }
                self.append(sealed);
                Ok(())
            }
        }
    }

    fn digest_at(&self, revision: Revision) -> Digest {
        index_of(revision).map_or_else(|| State::default().digest(), |index| self.digests[index])
    }

    /// Checks that the nodes of the given processes run and have reached the same revision.
    pub(super) fn check_final(&mut self, fleet: &Fleet, core: &BTreeSet<&str>) -> Result<(), InvariantViolation> {
        self.check_new(fleet)?;
        for member in fleet.authority_nodes.iter().filter(|member| core.contains(member.location.process.as_str())) {
            let Some((_, node)) = member.running() else {
                return Err(broken("service", format!("node {} is not running", member.id())));
            };
            let reached = node.latest().revision();
            if index_of(reached.next()) != Some(self.records.len()) {
                let detail = format!("node {} is at revision {reached} of {}", member.id(), self.records.len());
                return Err(broken("convergence", detail));
            }
        }
        Ok(())
    }

    /// Verifies everything stored on the nodes of the given processes, and the resulting state.
    pub(super) fn verify(&self, fleet: &Fleet, core: &BTreeSet<&str>) -> Result<(), InvariantViolation> {
        for member in fleet.authority_nodes.iter().filter(|member| core.contains(member.location.process.as_str())) {
            let Some((_, node)) = member.running() else { continue };
            node.journal()
                .verify(&mut |_| ())
                .map_err(|error| broken(NAME, format!("the journal of node {} is damaged: {error}", member.id())))?;
        }
        check_state(&self.state)
    }
}

/// Checks the invariants of a state, and recomputes its digest.
fn check_state(state: &State) -> Result<(), InvariantViolation> {
    match invariants::violations(state).first() {
        Some(violation) => Err(broken("valid-state", violation)),
        None => Ok(()),
    }
}

/// The index of a record. Revision 0 has none.
fn index_of(revision: Revision) -> Option<usize> {
    Some(usize::try_from(revision.0.checked_sub(1)?).expect("a run has few revisions"))
}

#[cfg(test)]
pub(super) mod tests {
    use std::sync::Arc;

    use bursar_domain::StoreId;
    use bursar_storage::engine::MemoryEngine;
    use bursar_storage::ledger::Applied;
    use bursar_testing::{History, Ledger as Author};

    use super::*;

    const STORE: StoreId = StoreId([1; 16]);
    /// The number of proposals that both histories share.
    const COMMON: usize = 20;

    /// Appends the results of random proposals to a history.
    fn extended(mut author: Author, seed: u64, proposals: usize) -> Author {
        let mut history = History::behind(&author.state, seed);
        for _ in 0..proposals {
            let proposal = history.next(&author.state);
            author.put(&proposal);
        }
        author
    }

    /// Two histories with a common beginning.
    fn diverged_histories() -> (Author, Author) {
        let common = extended(Author::default(), 7, COMMON);
        (extended(common.clone(), 8, COMMON), extended(common, 9, COMMON))
    }

    /// The journals after a node has shown these records.
    pub fn journals_of(records: &[Sealed]) -> Journals {
        let mut journals = Journals::default();
        for sealed in records {
            journals.add_record(1, &sealed.bytes).unwrap();
        }
        journals
    }

    /// A history that contains decisions with several events.
    pub fn some_records() -> Vec<Sealed> {
        extended(Author::default(), 7, 2 * COMMON).journal
    }

    /// The ledger of a node with this history, opened after a restart, and its storage engine.
    fn store_of(author: &Author) -> (Ledger, MemoryEngine) {
        let engine = MemoryEngine::new();
        let open = || Ledger::open(Arc::new(engine.clone()), STORE).unwrap().0;
        Ledger::create(&engine, STORE).unwrap();
        let applied = Applied { revision: author.state.revision(), head: author.state.head(), ..Applied::default() };
        open().commit(&author.journal, &applied).unwrap();
        (open(), engine)
    }

    #[test]
    fn nodes_with_the_same_journal_and_state_pass() {
        let (author, _) = diverged_histories();
        let (ledger, _) = store_of(&author);
        let mut journals = Journals::default();
        for id in [1, 2] {
            assert_eq!(journals.compare(id, 1, &ledger, &author.state), Ok(()));
        }
        assert_eq!((journals.records(), journals.head()), (&author.journal[..], author.state.revision()));
    }

    #[test]
    fn diverging_journal_is_reported() {
        let (author, other) = diverged_histories();
        let mut journals = journals_of(&author.journal);
        let broken = journals.compare(2, 1, &store_of(&other).0, &other.state).unwrap_err();
        let diverged_at = (1..).zip(author.journal.iter().zip(&other.journal)).find(|(_, (one, other))| one != other).unwrap().0;
        assert!(broken.detail.starts_with(&format!("revision {diverged_at} is ")), "{broken}");
    }

    #[test]
    fn record_that_no_check_has_read_is_reported() {
        let records = some_records();
        let broken = journals_of(&records[..2]).add_record(1, &records[3].bytes).unwrap_err();
        assert_eq!(broken.detail, "the journal of node 1 starts at revision 4, but no check has read 3");
    }

    #[test]
    fn state_that_differs_from_the_journal_is_reported() {
        let (author, other) = diverged_histories();
        let mut journals = Journals::default();
        let held = extended(Author::default(), 3, 4).state;
        assert!(held.revision() <= author.state.revision());
        let broken = journals.compare(1, 1, &store_of(&author).0, &held).unwrap_err();
        assert!(broken.detail.starts_with(&format!("at revision {} node 1 has the digest ", held.revision())), "{broken}");
        let broken = journals.compare_damaged(2, 1, &store_of(&author).0, &held).unwrap_err();
        assert!(broken.detail.starts_with(&format!("at revision {} node 2 has the digest ", held.revision())), "{broken}");
        assert_ne!(author.state.digest(), other.state.digest());
    }

    #[test]
    fn flipped_bit_never_yields_a_different_record() {
        let (author, _) = diverged_histories();
        let (mut unread, values) = (0, store_of(&author).1.values());
        for index in 0..values {
            let (ledger, engine) = store_of(&author);
            engine.flip_bit(index, 1_000 + index).unwrap();
            unread += u64::from(ledger.records(Revision::ZERO, ledger.head(), usize::MAX).is_err());
            assert_eq!(journals_of(&author.journal).compare_damaged(1, 1, &ledger, &author.state), Ok(()), "{index}");
        }
        assert!(unread >= author.journal.len() as u64, "{unread} of {values}");
    }

    #[test]
    fn difference_after_an_unreadable_record_is_reported() {
        let (author, other) = diverged_histories();
        let (ledger, engine) = store_of(&other);
        let is_read = || ledger.records(Revision::ZERO, Revision(1), PAGE_BYTES).is_ok();
        (0..engine.values()).find(|index| {
            engine.flip_bit(*index, 0).unwrap();
            !is_read()
        });
        assert!(!is_read());
        let broken = journals_of(&author.journal).compare_damaged(2, 1, &ledger, &other.state).unwrap_err();
        assert!(broken.detail.starts_with("node 2 has a flipped bit, and reads a different record at revision "), "{broken}");
    }

    #[test]
    fn records_known_only_to_a_damaged_node_are_ignored() {
        let (author, _) = diverged_histories();
        let (ledger, _) = store_of(&author);
        let mut journals = journals_of(&author.journal[..1]);
        assert_eq!(journals.compare_damaged(2, 1, &ledger, &author.state), Ok(()));
        assert_eq!((journals.head(), journals.compared_upto(2, 1)), (Revision(1), Revision(1)));
    }
}

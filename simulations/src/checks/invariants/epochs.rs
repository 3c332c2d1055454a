//! The invariants of a cluster that loses the end of its history.
//!
//! `one-record-per-cursor`: one revision of an epoch names one record, on all nodes, across all restarts and restores, and in
//! backups. As in the API, all records of a node have its current epoch.

use std::collections::{BTreeMap, BTreeSet};

use bursar_domain::{Cursor, Epoch, Event, Hash, ObjectRef, Record, Revision, Sealed, State, alert};
use bursar_raft::Node;

use super::{InvariantViolation, Journals, Projections, broken, leaks, removed_servers};
use crate::simulation::Simulation;
use crate::system::fleet::Fleet;
use crate::trace::Trace;

const NAME: &str = "one-record-per-cursor";

/// All histories that nodes have shown.
#[derive(Debug, Default)]
pub struct Epochs {
    /// The hash of each record, and where it was found first.
    hashes: BTreeMap<Cursor, (Hash, String)>,
    /// The revision up to which a journal was compared, by process, start of the process, and epoch.
    compared: BTreeMap<(String, u32, Epoch), Revision>,
    /// The hashes of the records that were checked for alerts.
    examined: BTreeSet<Hash>,
    /// The machines whose directories were copied, each with whether its alert was raised.
    copied: BTreeMap<ObjectRef, bool>,
}

impl Epochs {
    /// Checks the new records of all nodes.
    pub fn check_new(&mut self, fleet: &Fleet, trace: &Trace) -> Result<(), InvariantViolation> {
        for member in &fleet.authority_nodes {
            if let Some((start, node)) = member.running().filter(|_| member.is_readable()) {
                self.compare(&member.location.process, start, &node, trace)?;
            }
        }
        Ok(())
    }

    fn compare(&mut self, process: &str, start: u32, node: &Node, trace: &Trace) -> Result<(), InvariantViolation> {
        let Cursor { epoch, revision: upto } = node.latest().cursor();
        let compared = self.compared.insert((process.to_owned(), start, epoch), upto);
        if compared.is_none() && epoch > self.newest() {
            trace.record("check", format_args!("epoch {epoch} begins on {process}"));
        }
        let after = compared.unwrap_or(Revision::ZERO).max(node.journal().floor());
        if after >= upto {
            return Ok(());
        }
        let source = format!("{} in start {start} of {process}", node.id());
        let records = node.journal().records(after, upto, usize::MAX);
        for stored in records.map_err(|error| broken(NAME, format!("cannot read the journal of {source}: {error}")))? {
            let sealed = Sealed::open(stored.bytes.to_vec())
                .map_err(|error| broken(NAME, format!("invalid record {} on {source}: {error}", stored.revision)))?;
            let found = format!("\"{}\" on {source}", sealed.record.event);
            // Retention can delete the record before the first one as soon as a node starts.
            if stored.revision == after.next() {
                self.add(Cursor { epoch, revision: after }, sealed.record.previous, format!("the record before {found}"))?;
            }
            self.add(Cursor { epoch, revision: stored.revision }, sealed.hash, found)?;
            if self.examined.insert(sealed.hash) {
                self.examine(&sealed.record)?;
            }
        }
        Ok(())
    }

    /// Adds the hash of a record, or compares it with the known one. `found` describes the record for reports.
    pub fn add(&mut self, cursor: Cursor, hash: Hash, found: String) -> Result<(), InvariantViolation> {
        let (known_hash, known) = self.hashes.entry(cursor).or_insert_with(|| (hash, found.clone()));
        if *known_hash == hash { Ok(()) } else { Err(broken(NAME, format!("{cursor} is {found}, but was {known}"))) }
    }

    /// Only a copy may raise `cloned_directory`, and nothing `history_lost`: each loss starts an epoch.
    fn examine(&mut self, record: &Record) -> Result<(), InvariantViolation> {
        let Event::Alert(alert::Event::Raised { alerts }) = &record.event else { return Ok(()) };
        for raised in alerts {
            match (raised.kind, self.copied.get_mut(&raised.subject)) {
                (alert::Kind::ClonedDirectory, Some(is_reported)) => *is_reported = true,
                (alert::Kind::ClonedDirectory | alert::Kind::HistoryLost, _) => {
                    return Err(broken("no-false-alarm", format!("revision {} raises {raised}", record.revision)));
                }
                _ => {}
            }
        }
        Ok(())
    }

    /// The highest epoch so far.
    pub fn newest(&self) -> Epoch {
        self.hashes.last_key_value().map_or(Epoch::FIRST, |(cursor, _)| cursor.epoch)
    }

    /// Checks a node that has started in epoch `started`: this is later than `former`, and has the history up to the record `kept`.
    pub fn check_start(&self, started: Epoch, former: Epoch, kept: Cursor, hash: Hash) -> Result<(), InvariantViolation> {
        if started <= former {
            return Err(broken("epochs-increase", format!("epoch {started} follows epoch {former}")));
        }
        let cursor = Cursor { epoch: started, ..kept };
        match self.hashes.get(&cursor) {
            Some((found, _)) if *found == hash => Ok(()),
            found => Err(broken("history-preserved", format!("{cursor} must be {kept} with the hash {hash}, but is {found:?}"))),
        }
    }

    /// Allows the alert `cloned_directory` for a machine.
    pub fn expect_clone(&mut self, machine: ObjectRef) {
        self.copied.entry(machine).or_default();
    }

    pub fn is_clone_reported(&self, machine: ObjectRef) -> bool {
        self.copied.get(&machine) == Some(&true)
    }

    /// Checks that the given processes have converged on one valid history, and returns its state. No event may be deleted.
    pub fn check_final(fleet: &Fleet, core: &BTreeSet<&str>) -> Result<State, InvariantViolation> {
        let mut journals = Journals::default();
        journals.check_final(fleet, core)?;
        removed_servers::check_final(&journals, fleet, core)?;
        Projections.check_final(&journals, fleet, core)?;
        journals.verify(fleet, core)?;
        Ok(journals.state().clone())
    }

    /// Searches all log lines and all disks for secrets, at the end of the run.
    pub fn check_secrets(fleet: &Fleet, simulation: &Simulation) -> Result<(), InvariantViolation> {
        let machines = simulation.hosts.values().map(|host| (host.name(), host.disks()));
        leaks::check_final(&fleet.secrets, &simulation.trace.process_lines(), machines)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn cursor(epoch: u64, revision: u64) -> Cursor {
        Cursor { epoch: Epoch(epoch), revision: Revision(revision) }
    }

    #[test]
    fn revision_is_assigned_again_only_in_another_epoch() {
        let mut epochs = Epochs::default();
        let mut add = |epoch, record: &str| epochs.add(cursor(epoch, 7), Hash::of(record.as_bytes()), record.to_owned());
        assert_eq!([add(1, "lost"), add(1, "lost"), add(2, "new")], [Ok(()), Ok(()), Ok(())]);
        assert_eq!(add(1, "new").unwrap_err().detail, "1-7 is new, but was lost");
    }

    #[test]
    fn new_epoch_is_later_and_has_the_kept_records() {
        let (mut epochs, hash) = (Epochs::default(), Hash::of(b"kept"));
        epochs.add(cursor(5, 7), hash, "kept".to_owned()).unwrap();
        let violated =
            |former, kept, hash| epochs.check_start(Epoch(5), Epoch(former), kept, hash).err().map(|broken| broken.invariant);
        assert_eq!(violated(1, cursor(1, 7), hash), None);
        assert_eq!(violated(5, cursor(1, 7), hash).as_deref(), Some("epochs-increase"));
        assert_eq!(violated(1, cursor(1, 8), hash).as_deref(), Some("history-preserved"));
        assert_eq!(violated(1, cursor(1, 7), Hash::of(b"other")).as_deref(), Some("history-preserved"));
    }
}

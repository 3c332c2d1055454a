//! `atomic-decisions`: all events of a decision become visible together.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use bursar_domain::Revision;
use bursar_net::tasks;

use super::{InvariantViolation, Journals, broken};
use crate::system::fleet::Fleet;

const NAME: &str = "atomic-decisions";

/// The revisions that nodes have shown and that are not checked yet, in order.
#[derive(Debug, Default)]
pub struct Decisions {
    watched: BTreeSet<(u64, u32)>,
    shown: Arc<Mutex<Vec<(u64, Revision)>>>,
}

impl Decisions {
    pub(super) fn check_new(&mut self, journals: &Journals, fleet: &Fleet) -> Result<(), InvariantViolation> {
        for member in &fleet.authority_nodes {
            let Some((start, node)) = member.running() else { continue };
            if self.watched.insert((member.id(), start)) {
                self.watch(member.id(), node.revisions());
            }
        }
        self.check(journals)
    }

    /// At the end, the journal must contain every revision that a node has shown. Otherwise a record was lost.
    pub(super) fn check_unmatched(&self) -> Result<(), InvariantViolation> {
        match lock(&self.shown).first() {
            Some((id, revision)) => Err(broken(NAME, format!("node {id} showed revision {revision}, which no journal contains"))),
            None => Ok(()),
        }
    }

    fn check(&self, journals: &Journals) -> Result<(), InvariantViolation> {
        let mut shown = lock(&self.shown);
        let amid = |revision| journals.at(revision).map(|sealed| sealed.record.closing.is_none());
        if let Some((id, revision)) = shown.iter().find(|(_, revision)| amid(*revision) == Some(true)) {
            return Err(broken(NAME, format!("node {id} showed revision {revision}, which is within a decision")));
        }
        // Revisions newer than the known journal are checked later.
        shown.retain(|(_, revision)| amid(*revision).is_none());
        Ok(())
    }

    /// Records each revision that a node shows until its process ends. The task runs after every change, so it sees them all.
    fn watch(&self, id: u64, mut revisions: tokio::sync::watch::Receiver<Revision>) {
        let shown = Arc::clone(&self.shown);
        tasks::spawn(async move {
            while revisions.changed().await.is_ok() {
                let revision = *revisions.borrow_and_update();
                lock(&shown).push((id, revision));
            }
        });
    }
}

fn lock(shown: &Mutex<Vec<(u64, Revision)>>) -> MutexGuard<'_, Vec<(u64, Revision)>> {
    shown.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use super::super::journals::tests::{journals_of, some_records};
    use super::*;

    fn shown(revision: Revision) -> Decisions {
        Decisions { shown: Arc::new(Mutex::new(vec![(2, revision)])), ..Decisions::default() }
    }

    #[test]
    fn revision_within_a_decision_is_reported() {
        let records = some_records();
        let journals = journals_of(&records);
        for record in records.iter().map(|sealed| &sealed.record) {
            let result = shown(record.revision).check(&journals).map_err(|broken| broken.detail);
            let amid = format!("node 2 showed revision {}, which is within a decision", record.revision);
            assert_eq!(result, if record.closing.is_some() { Ok(()) } else { Err(amid) });
        }
        assert!(records.iter().any(|sealed| sealed.record.closing.is_none()));
    }

    #[test]
    fn revision_newer_than_the_journal_is_checked_later() {
        let records = some_records();
        let (last, before) = records.split_last().unwrap();
        let decisions = shown(last.record.revision);
        assert_eq!(decisions.check(&journals_of(before)), Ok(()));
        let left = format!("node 2 showed revision {}, which no journal contains", last.record.revision);
        assert_eq!(decisions.check_unmatched().unwrap_err().detail, left);
        assert_eq!(decisions.check(&journals_of(&records)), Ok(()));
        assert_eq!(decisions.check_unmatched(), Ok(()));
    }

    #[tokio::test(start_paused = true)]
    async fn every_revision_of_a_node_is_recorded() {
        let (decisions, (shows, revisions)) = (Decisions::default(), tokio::sync::watch::channel(Revision::ZERO));
        decisions.watch(2, revisions);
        for revision in [Revision(3), Revision(4)] {
            shows.send_replace(revision);
            tokio::task::yield_now().await;
        }
        assert_eq!(*lock(&decisions.shown), [(2, Revision(3)), (2, Revision(4))]);
    }
}

//! Applying a batch of committed entries in memory.
//!
//! ```text
//! entry ──> Proposal ──decide──> Decision ──seal──> records ──evolve──> State
//! ```
//!
//! No result leaves the batch before its records are in the journal: the state machine commits the batch as a whole, publishes
//! the state, and only then sends the answers.

use std::panic::{AssertUnwindSafe, catch_unwind};

use bursar_domain::{Decision, Proposal, Sealed, State, decide, index, seal};
use bursar_net::panic_message;
use bursar_storage::ledger;
use bytes::Bytes;
use openraft::{EntryPayload, storage::ApplyResponder};

use crate::{
    convert,
    counters::Meter,
    stop::StopReason,
    types::{Applied, Entry, TypeConfig},
};

/// Maximum number of entries in a batch. It is then committed and answered before the next one starts.
const ENTRIES_MAX: usize = 512;
/// A batch takes no further entry after this many bytes of records. One decision can produce a megabyte.
const RECORD_BYTES_MAX: usize = 4 << 20;

/// A batch under construction.
pub(crate) struct Batch<'m> {
    /// The state after all its entries.
    pub(crate) state: State,
    /// The applied position, membership and revision after all its entries.
    pub(crate) applied: ledger::Applied,
    /// The records that its entries add to the journal.
    pub(crate) records: Vec<Sealed>,
    /// What the index of the journal keeps about these records.
    pub(crate) index: Vec<index::Entry>,
    answers: Vec<(ApplyResponder<TypeConfig>, Option<Applied>)>,
    entries: usize,
    record_bytes: usize,
    meter: &'m Meter,
}

impl<'m> Batch<'m> {
    /// Creates an empty batch on top of `state`.
    pub(crate) fn new(state: &State, applied: &ledger::Applied, meter: &'m Meter) -> Self {
        Self {
            state: state.clone(),
            applied: applied.clone(),
            records: Vec::new(),
            index: Vec::new(),
            answers: Vec::new(),
            entries: 0,
            record_bytes: 0,
            meter,
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.entries == 0
    }

    pub(crate) fn is_full(&self) -> bool {
        self.entries >= ENTRIES_MAX || self.record_bytes >= RECORD_BYTES_MAX
    }

    /// Applies one committed entry. An error is final, because other replicas may have applied the entry.
    pub(crate) fn apply(&mut self, entry: Entry, responder: Option<ApplyResponder<TypeConfig>>) -> Result<(), StopReason> {
        let position = convert::position(entry.log_id);
        let answer = match entry.payload {
            EntryPayload::Blank => None,
            EntryPayload::Membership(membership) => {
                self.applied.membership =
                    ledger::StoredMembership { position: Some(position), membership: convert::membership_to_store(&membership) };
                None
            }
            EntryPayload::Normal(proposal) => Some(self.decide(position.index, &proposal.0)?),
        };
        self.applied.position = Some(position);
        self.applied.revision = self.state.revision();
        self.applied.head = self.state.head();
        self.entries += 1;
        self.answers.extend(responder.map(|responder| (responder, answer)));
        Ok(())
    }

    /// Sends the answers. The records of the entries must be in the journal.
    pub(crate) fn answer(self) {
        for (responder, answer) in self.answers {
            responder.send(answer);
        }
    }

    /// The stop reason for a batch whose content cannot be committed.
    pub(crate) fn broken(&self, detail: &str) -> StopReason {
        let index = self.applied.position.map_or(0, |position| position.index);
        StopReason::BrokenState { index, detail: detail.to_owned() }
    }

    fn decide(&mut self, index: u64, bytes: &Bytes) -> Result<Applied, StopReason> {
        let proposal =
            Proposal::decode(bytes).map_err(|error| StopReason::UnreadableProposal { index, detail: error.to_string() })?;
        let decision = decide(&self.state, &proposal);
        self.meter.proposals_decided.increment();
        if let Some(defect) = &decision.defect {
            self.meter.decisions_panicked.increment();
            tracing::error!(index, command = %proposal.submission.command, defect, "decision panicked, events discarded");
        }
        let folded = catch_unwind(AssertUnwindSafe(|| {
            let records = seal(&self.state, &proposal, &decision);
            self.index.extend(records.iter().map(|record| index::evolve(&mut self.state, record)));
            records
        }));
        let records =
            folded.map_err(|panic| StopReason::BrokenState { index, detail: panic_message(panic.as_ref()).to_owned() })?;
        self.record_bytes += records.iter().map(|record| record.bytes.len()).sum::<usize>();
        self.records.extend(records);
        let Decision { outcome, revision, repeated, .. } = decision;
        Ok(Applied { outcome, revision, repeated })
    }
}

#[cfg(test)]
mod tests {
    use bursar_domain::{
        Actor, Command, Hash, Level, RequestId, Revision, StoreId, Submission, Timestamp, authority_node::Facts, cluster, evolve,
    };
    use bursar_storage::log::LogPosition;
    use openraft::entry::RaftEntry;

    use super::*;
    use crate::types::ProposalBytes;

    fn entry(index: u64, payload: EntryPayload<ProposalBytes, crate::types::Membership>) -> Entry {
        Entry::new(convert::log_id(LogPosition { term: 1, index }), payload)
    }

    fn founding() -> Submission {
        let node = Facts {
            store: StoreId([1; 16]),
            peer_address: "127.0.0.1:4283".into(),
            api_address: "127.0.0.1:4285".into(),
            control_address: "127.0.0.1:4288".into(),
            version: "0.1.0".into(),
            supported: Level::SUPPORTED,
            platform: None,
        };
        let command = Command::Cluster(cluster::Command::Found {
            cluster: bursar_domain::ClusterId([2; 16]),
            license_key: vec![3; 32],
            ca_certificate: "certificate".into(),
            sealed_ca_key: vec![4; 32],
            setup_secret: Hash::ZERO,
            level: None,
            node,
        });
        let request = RequestId::parse("found").expect("a request id");
        Submission { actor: Actor::Founder, request, fingerprint: Hash::ZERO, expected: None, planned_on: None, command }
    }

    fn proposal(submission: &Submission) -> Vec<u8> {
        Proposal { time: Timestamp(1), submission: submission.clone() }.encode()
    }

    #[test]
    fn entries_advance_position_and_events_advance_the_head() {
        let meter = Meter::default();
        let mut batch = Batch::new(&State::default(), &ledger::Applied::default(), &meter);
        batch.apply(entry(1, EntryPayload::Blank), None).expect("a blank entry changes nothing");
        assert_eq!((batch.applied.revision, batch.records.len()), (Revision::ZERO, 0));
        let bytes = proposal(&founding());
        batch.apply(entry(2, EntryPayload::Normal(ProposalBytes(bytes.clone().into()))), None).expect("a valid proposal");
        let records = batch.records.len();
        assert!(records > 0);
        assert_eq!(batch.applied.revision, Revision(records as u64));
        assert_eq!(batch.applied.head, batch.records[records - 1].hash);
        assert_eq!(batch.applied.position.map(|position| position.index), Some(2));
        // A repeated request adds no records.
        batch.apply(entry(3, EntryPayload::Normal(ProposalBytes(bytes.into()))), None).expect("a valid proposal");
        assert_eq!(batch.records.len(), records);
        assert_eq!(batch.applied.position.map(|position| position.index), Some(3));
    }

    #[test]
    fn unreadable_proposal_stops_the_node_with_a_remedy() {
        let meter = Meter::default();
        let mut newer = proposal(&founding());
        let version = newer.get_mut(9).expect("time, kind, version");
        *version += 1;
        for bytes in [newer, b"no proposal".to_vec(), Vec::new()] {
            let mut batch = Batch::new(&State::default(), &ledger::Applied::default(), &meter);
            let reason = batch.apply(entry(7, EntryPayload::Normal(ProposalBytes(bytes.into()))), None);
            let reason = reason.expect_err("an unreadable proposal");
            assert!(matches!(reason, StopReason::UnreadableProposal { index: 7, .. }), "{reason}");
            assert!(reason.to_string().contains("run the same version as the other nodes"), "{reason}");
            assert!(batch.is_empty());
        }
    }

    #[test]
    fn applying_a_record_twice_panics_in_evolve() {
        let meter = Meter::default();
        let mut ahead = State::default();
        let mut batch = Batch::new(&ahead, &ledger::Applied::default(), &meter);
        batch.apply(entry(1, EntryPayload::Normal(ProposalBytes(proposal(&founding()).into()))), None).expect("decided");
        std::mem::swap(&mut ahead, &mut batch.state);
        let folded = catch_unwind(AssertUnwindSafe(|| evolve(&mut ahead, &batch.records[0])));
        let panic = folded.expect_err("the record was already applied");
        assert!(panic_message(panic.as_ref()).contains("the journal must have no gaps"));
    }
}

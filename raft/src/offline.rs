//! Makes a stopped node the only member of its cluster, after a restore or the loss of the majority.
//!
//! ```text
//! ledger + all entries of the log ──> state ──decide──> records that start the epoch
//!                                                          │
//! 1. vote in a new term · sync    2. ONE commit of all new records, with the new membership · sync    3. checkpoint
//! ```
//!
//! Until step 2 is durable, the node is an ordinary member of its former cluster. Afterwards, its applied position is beyond its
//! log, so the next start discards the log.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use bursar_domain::{AuthorityNodeId, Level, Outcome, Proposal, Revision, Sealed, State, decide, evolve, seal};
use bursar_storage::{
    StorageError,
    ledger::{Applied, Ledger, Recovered, StoredMembership},
    log::{LogPosition, Member, Membership, Payload, RaftLog, Vote},
};

use crate::{log::store::durably, stop::StopReason};

/// The size of the entries that are read from the log at a time.
const PAGE_BYTES: u64 = 4 << 20;

/// The stores of a node that does not run, with changes that are not written yet. All calls block.
pub struct StoppedNode {
    log: RaftLog,
    ledger: Ledger,
    state: State,
    /// The records after the head of the ledger.
    records: Vec<Sealed>,
    /// The last record that is known to be committed.
    committed: Revision,
}

impl StoppedNode {
    /// Applies all entries of the log in memory, also those that this node does not know to be committed: the leader may have
    /// acknowledged them.
    ///
    /// # Errors
    /// Failed or damaged storage; a level or an entry that this program does not support.
    pub fn open(log: RaftLog, ledger: Ledger, recovered: Recovered, supported: Level) -> Result<Self, StopReason> {
        let Recovered { state, applied } = recovered;
        StopReason::check_level(state.level(), supported)?;
        let end = log.bounds().last.map_or(0, |last| last.index + 1);
        let mut next = applied.position.map_or(0, |position| position.index + 1);
        let mut node = Self { log, ledger, committed: state.revision(), state, records: Vec::new() };
        while next < end {
            for entry in node.log.read(next..end, PAGE_BYTES).map_err(|error| StopReason::Storage((*error).clone()))? {
                let index = entry.position.index;
                if let Payload::Proposal(bytes) = &entry.payload {
                    let proposal = Proposal::decode(bytes);
                    let proposal =
                        proposal.map_err(|error| StopReason::UnreadableProposal { index, detail: error.to_string() })?;
                    // A rejected proposal changes nothing.
                    let _ = node.apply(&proposal);
                    StopReason::check_level(node.state.level(), supported)?;
                }
                if Some(entry.position) <= node.log.committed() {
                    node.committed = node.state.revision();
                }
                next = index + 1;
            }
        }
        Ok(node)
    }

    pub const fn state(&self) -> &State {
        &self.state
    }

    /// The last record that the node knows to be committed.
    pub const fn committed(&self) -> Revision {
        self.committed
    }

    /// The last entry that the node has. Of several nodes, the one with the highest position has all committed entries that any of
    /// them has.
    pub fn last_entry(&self) -> LogPosition {
        self.log.bounds().last.max(self.ledger.applied().position).unwrap_or_default()
    }

    /// Decides a proposal and applies it in memory.
    pub fn apply(&mut self, proposal: &Proposal) -> Outcome {
        let decision = decide(&self.state, proposal);
        for sealed in seal(&self.state, proposal, &decision) {
            evolve(&mut self.state, &sealed);
            self.records.push(sealed);
        }
        decision.outcome
    }

    /// Writes all changes durably, with `id` as the only member. Returns the new state.
    ///
    /// # Errors
    /// If the storage fails. The node then has either all changes or none.
    ///
    /// # Panics
    /// If the state does not contain the node.
    pub async fn lead_alone(self, id: AuthorityNodeId) -> Result<State, StorageError> {
        let Self { log, ledger, state, records, .. } = self;
        // A node that knows an entry also has a vote in its term or a later one.
        let term = log.vote().map_or(0, |vote| vote.term) + 1;
        let vote = Vote { term, leader: id.0, committed: false };
        durably("save the vote", |done| log.save_vote(vote, done)).await.map_err(Arc::unwrap_or_clone)?;

        let known = [log.bounds().last, ledger.applied().position].into_iter().flatten();
        let position = Some(LogPosition { term, index: known.map(|position| position.index).max().unwrap_or(0) + 1 });
        let row = state.authority_nodes().get(id).expect("the node is a member");
        let member =
            Member { store_id: row.store, peer_address: row.peer_address.to_string(), api_address: row.api_address.to_string() };
        let membership = Membership { configs: vec![BTreeSet::from([id.0])], members: BTreeMap::from([(id.0, member)]) };
        let membership = StoredMembership { position, membership };
        let applied = Applied { position, membership, revision: state.revision(), head: state.head() };
        ledger.commit(&records, &applied)?;
        ledger.sync()?;
        ledger.write_checkpoint(&state, &applied)?;
        Ok(state)
    }
}

//! Work of the leader: proposals, read rounds, leadership transfers, and background tasks.
//!
//! ```text
//! submission ──> Proposer: limits ──> ProposalBatcher: timestamps ──> Raft core
//! read       ──> ReadIndex: one round confirms the leadership for all waiting reads
//! tasks      ──> membership, clocks, succession: run while this node leads
//! ```

pub(crate) mod batcher;
pub(crate) mod clock_duty;
pub(crate) mod duty;
pub(crate) mod leading;
pub(crate) mod ledger_clock;
pub(crate) mod limiter;
pub(crate) mod membership;
mod probe;
pub(crate) mod proposer;
pub(crate) mod read_index;
pub(crate) mod removal;
pub(crate) mod responses;
pub(crate) mod rounds;
pub(crate) mod rpc;
pub(crate) mod succession;
pub(crate) mod transfer;

//! Raft consensus between authority nodes. The only crate that depends on openraft.
//!
//! ```text
//! Node::submit ──> leader? ──no──> forward lane ──> the leader
//!      │             │yes
//!      │             v
//!      │         Proposer: limits ──> ProposalBatcher: timestamps ──> Raft core ──> log + append lanes ──> quorum
//!      │                                                          │ committed
//!      │                                                          v
//!      └── waits for the revision <── PublishedState <── StateMachine: decide, seal, evolve, ONE commit to the ledger
//!
//! Node::read   ──> quorum confirms the leader (shared by waiting reads) ──> wait for that index ──> PublishedState
//! ```
//!
//! | module | contents |
//! |---|---|
//! | [`Node`] | the public handle; status, readiness, current leader, elections, the monitor, retries, background tasks |
//! | `log` | the Raft log for openraft, when it is purged, and its repair |
//! | `state_machine` | applies committed entries; publishes the state; builds checkpoints |
//! | `network` | connections between nodes, both sides, and their messages |
//! | `leader` | work of the leader |
//! | `decisions` | reads the journal in whole decisions, for event streams and feeds |
//! | `offline` | makes a stopped node the only member, for a restore or a recovery |
//! | `config`, `timing`, `error`, `stop`, `counters`, `activity` | configuration, current timeouts, errors, stop reasons, measurements |
//! | `types`, `convert`, `runtime` | openraft's types, conversions to our own, and its async runtime |

mod activity;
mod config;
mod convert;
mod counters;
mod decisions;
mod error;
mod leader;
mod log;
mod network;
mod node;
mod offline;
mod runtime;
mod state_machine;
mod stop;
mod timing;
mod types;

pub use activity::{Latency, Minute};
pub use bursar_storage::log::SyncTimes;
pub use config::{Limits, NodeConfig, Parts};
pub use convert::net_store;
pub use counters::Counters;
pub use decisions::{DecisionReader, DecisionsError, DecodedRecord, ReadPriority, RecordSource};
pub use error::{ReadError, RequestOutcome, StartError, SubmitError, TransferError, Unavailability};
pub use leader::duty::internal_submission;
pub use leader::leading::Proposed;
pub use leader::rpc::LeaderRpc;
pub use log::store::LogStore;
pub use network::address_override::AddressOverride;
pub use node::floor::NodeHistory;
pub use node::monitor::{NodeReport, Observations};
pub use node::status::{LeaderStatus, NodeStatus, PeerStatus, RaftRole};
pub use node::{Consistency, Node};
pub use offline::StoppedNode;
pub use state_machine::StateMachine;
pub use state_machine::snapshot::{SnapshotBuilder, SnapshotData};
pub use stop::{StopReason, StopSignal};
pub use timing::Timeouts;
pub use types::{Applied, ProposalBytes, TypeConfig};

//! Engines, the Raft log and the ledger, through their public interfaces.

mod common;
mod engine_conformance;
mod engines;
mod ledger;
mod ledger_floor;
mod ledger_index;
mod ledger_install;
mod ledger_properties;
mod raft_log;
mod raft_log_properties;
mod support;
#[cfg(feature = "rocksdb")]
mod wal_audit;

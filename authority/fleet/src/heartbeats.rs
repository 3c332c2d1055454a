//! Heartbeats of storage servers. Every node receives them and forwards them to the leader, which keeps the last one of each
//! server in memory.

mod batches;
mod counters;
mod forward;
mod leader;
mod observation;

pub use leader::Observations;
pub(crate) use {
    batches::HeartbeatBatches,
    counters::Meter,
    leader::ObservationGuard,
    observation::{LastHeartbeat, Observation},
};

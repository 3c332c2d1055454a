//! Port probes: which ports of storage servers and authority nodes can be reached, from where, and how fast.

mod latency;
mod prober;
mod reachability;
mod result;

pub(crate) use {
    latency::{ExcessiveLatency, Latencies},
    prober::run,
    reachability::{ProbeKey, ProbeRecord, ReachabilityMatrix},
    result::path_state,
};

//! Counters of the communication with storage servers, for the metrics.

/// Counters since the node started, and current gauges.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct FleetCounters {
    /// Servers that have reported to this node as the leader; 0 on other nodes.
    pub servers_reporting: u64,
    /// Ports with a probe result on this node as the leader; 0 on other nodes.
    pub ports_observed: u64,
    /// Heartbeats received by this node that got a response from the leader.
    pub heartbeats_relayed: u64,
    /// Heartbeats received by this node that got no response from a leader before the timeout.
    pub heartbeats_unanswered: u64,
    /// Status updates received by this node and recorded in the ledger.
    pub status_updates_recorded: u64,
    /// Open event feeds.
    pub feeds_open: u64,
    /// Event feeds opened.
    pub feeds_opened: u64,
    /// Records sent on event feeds.
    pub feed_records: u64,
    /// Event feeds closed because of a write timeout.
    pub feed_readers_too_slow: u64,
}

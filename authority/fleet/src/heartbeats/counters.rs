//! Counters of the control port.

use std::sync::{
    Arc,
    atomic::{AtomicU64, Ordering::Relaxed},
};

use bursar_protocol::servers::FleetCounters;

/// The live counters.
#[derive(Debug, Default)]
pub(crate) struct Meter {
    pub(crate) heartbeats_relayed: AtomicU64,
    pub(crate) heartbeats_unanswered: AtomicU64,
    pub(crate) status_updates_recorded: AtomicU64,
    pub(crate) feeds_open: AtomicU64,
    feeds_opened: AtomicU64,
    pub(crate) feed_records: AtomicU64,
    pub(crate) feed_readers_too_slow: AtomicU64,
}

impl Meter {
    /// A snapshot of the counters, with the numbers of reporting servers and of observed ports.
    pub(crate) fn read(&self, (servers_reporting, ports_observed): (u64, u64)) -> FleetCounters {
        FleetCounters {
            servers_reporting,
            ports_observed,
            heartbeats_relayed: self.heartbeats_relayed.load(Relaxed),
            heartbeats_unanswered: self.heartbeats_unanswered.load(Relaxed),
            status_updates_recorded: self.status_updates_recorded.load(Relaxed),
            feeds_open: self.feeds_open.load(Relaxed),
            feeds_opened: self.feeds_opened.load(Relaxed),
            feed_records: self.feed_records.load(Relaxed),
            feed_readers_too_slow: self.feed_readers_too_slow.load(Relaxed),
        }
    }

    /// Counts a feed as open until the returned guard is dropped.
    pub(crate) fn open_feed(self: &Arc<Self>) -> OpenFeed {
        self.feeds_opened.fetch_add(1, Relaxed);
        self.feeds_open.fetch_add(1, Relaxed);
        OpenFeed(Arc::clone(self))
    }
}

pub(crate) struct OpenFeed(Arc<Meter>);

impl Drop for OpenFeed {
    fn drop(&mut self) {
        self.0.feeds_open.fetch_sub(1, Relaxed);
    }
}

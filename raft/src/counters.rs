//! Counters of a node.

use std::sync::atomic::{AtomicU64, Ordering};

use crate::activity::Activity;

/// A counter that only increases.
#[derive(Debug, Default)]
pub(crate) struct Counter(AtomicU64);

impl Counter {
    pub(crate) fn increment(&self) {
        self.add(1);
    }

    pub(crate) fn add(&self, count: u64) {
        self.0.fetch_add(count, Ordering::Relaxed);
    }

    pub(crate) fn get(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }
}

macro_rules! counters {
    ($($(#[$doc:meta])* $name:ident,)*) => {
        /// The counters of a node since it started.
        #[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
        pub struct Counters {
            $($(#[$doc])* pub $name: u64,)*
            /// Submissions that hold a slot of this node now, until their outcome is known. A gauge: it can decrease.
            pub submissions_under_way: u64,
        }

        /// The live counters.
        #[derive(Debug, Default)]
        pub(crate) struct Meter {
            $(pub(crate) $name: Counter,)*
            pub(crate) activity: Activity,
        }

        impl Meter {
            /// The current values.
            pub(crate) fn read(&self, submissions_under_way: u64) -> Counters {
                Counters { $($name: self.$name.get(),)* submissions_under_way }
            }
        }
    };
}

counters! {
    /// Elections started by this node.
    elections_started,
    /// Elections won by this node.
    elections_won,
    /// Elections started and not won by this node.
    elections_lost,
    /// Vote requests received.
    votes_received,
    /// Pre-vote requests received.
    pre_votes_received,
    /// Leadership transfers received.
    transfers_received,
    /// Leadership transfers started by this node.
    transfers_started,
    /// Append requests received, including heartbeats.
    appends_received,
    /// Snapshots sent completely.
    snapshots_sent,
    /// State chunks sent in snapshots.
    snapshot_chunks_sent,
    /// Journal records sent in snapshots.
    snapshot_records_sent,
    /// Snapshots installed.
    snapshots_installed,
    /// State chunks received in snapshots.
    snapshot_chunks_received,
    /// Journal records received in snapshots.
    snapshot_records_received,
    /// Checkpoints written.
    checkpoints_written,
    /// Submissions forwarded to the leader.
    submissions_forwarded,
    /// Submissions received from other nodes.
    submissions_received,
    /// Messages relayed to the leader.
    messages_relayed,
    /// Batches of submissions proposed to the Raft core.
    batches_proposed,
    /// Submissions refused because too many were pending.
    submissions_overloaded,
    /// Rounds that confirmed the leadership, each for all waiting reads.
    read_rounds,
    /// Linearizable reads served by these rounds.
    linearizable_reads,
    /// Proposals decided.
    proposals_decided,
    /// Proposals whose decision panicked, which is always a bug.
    decisions_panicked,
    /// Connections made to other nodes.
    connections_made,
}

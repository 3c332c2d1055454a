//! Repeats a test run in which a stalled machine caused a leader change.
//!
//! If a machine stalls for a second, the leader's lease expires; after two seconds another node may be elected. This is correct,
//! but guarantees that hold under one leader cannot be tested in such a run. So it is repeated. Runs under a single leader are
//! checked strictly.

use std::{fmt::Debug, time::Duration};

use bursar_raft::{Node, RaftRole};
use tokio::time::Instant;

use crate::support::{ELECTION_TIMEOUT, RunningNode};

/// Maximum number of runs: a machine hardly stalls in all of them.
const RUNS_MAX: u32 = 5;

/// How long a leader that a quorum has confirmed accepts changes, while no node votes for another one.
pub const LEASE: Duration = ELECTION_TIMEOUT.end;

/// Repeats `run` until it returns that the leader was stable. A run with a stable leader must pass or fail.
pub async fn retry_disturbed(mut run: impl AsyncFnMut() -> bool) {
    for _ in 0..RUNS_MAX {
        if run().await {
            return;
        }
    }
    panic!("the leader changed in all {RUNS_MAX} runs");
}

/// Whether `actual` equals `expected`, which it must with a stable leader. Determine `is_stable` after `actual`, not before.
pub fn equal_if_stable<T: Debug + PartialEq>(actual: T, expected: T, is_stable: bool) -> bool {
    if is_stable {
        assert_eq!(actual, expected);
    }
    actual == expected
}

/// The leadership of one node in one term.
pub struct LeaderTerm<'n> {
    leader: &'n Node,
    term: u64,
    /// When a quorum last confirmed the leader, as known at the start.
    confirmed: Option<Instant>,
}

impl<'n> LeaderTerm<'n> {
    /// The current leadership of `leader`.
    pub fn of(leader: &'n RunningNode) -> Self {
        // Taken before the status, so that the confirmation is never assumed to be newer than it is.
        let now = Instant::now();
        let status = leader.node.status();
        let confirmed = status.quorum_last_ack_ms.and_then(|ago| now.checked_sub(Duration::from_millis(ago)));
        Self { leader: &leader.node, term: status.term, confirmed }
    }

    pub fn term(&self) -> u64 {
        self.term
    }

    /// Whether it continues. A node that leads in the same term has led without interruption.
    pub fn is_leading(&self) -> bool {
        let status = self.leader.status();
        (status.role, status.term) == (RaftRole::Leader, self.term)
    }

    /// Whether the lease that the leader had at the start has not expired.
    pub fn is_within_lease(&self) -> bool {
        self.confirmed.is_some_and(|confirmed| confirmed.elapsed() < LEASE)
    }
}

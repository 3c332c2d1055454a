//! The leader's lease on a follower: while it is held, the follower helps no other node to replace the leader.
//!
//! The Raft core has a lease too, but its length is fixed, and once it is ended early the core never renews it. So this lease is
//! asked first, and that of the core is ended whenever this one has expired. Reads depend on neither.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use openraft::{ServerState, async_runtime::watch::WatchReceiver, error::Fatal, raft::TransferLeaderRequest};
use tokio::time::Instant;

use crate::{
    timing::Timing,
    types::{Raft, RolesReceiver, TypeConfig},
};

/// Clones share the lease.
#[derive(Clone)]
pub(crate) struct Lease {
    raft: Raft,
    roles: RolesReceiver,
    timing: Timing,
    expires_at: Arc<Mutex<Instant>>,
}

impl Lease {
    /// The lease is held at first: a node that starts has not heard from a working leader yet.
    pub(crate) fn new(raft: &Raft, timing: Timing) -> Self {
        let expires_at = Arc::new(Mutex::new(Instant::now() + timing.get().lease));
        Self { raft: raft.clone(), roles: raft.server_metrics(), timing, expires_at }
    }

    pub(crate) fn renew(&self) {
        *self.expiry() = Instant::now() + self.timing.get().lease;
    }

    /// Ends the lease until the leader's next message.
    pub(crate) fn end(&self) {
        *self.expiry() = Instant::now();
    }

    pub(crate) fn expires_at(&self) -> Instant {
        *self.expiry()
    }

    /// Whether the lease has expired. If so, the core is ready to vote and to campaign when this returns.
    pub(crate) async fn release_if_expired(&self) -> Result<bool, Fatal<TypeConfig>> {
        const NO_NODE: u64 = 0;
        if Instant::now() < self.expires_at() {
            return Ok(false);
        }
        let (vote, state) = {
            let roles = self.roles.borrow_watched();
            (roles.vote, roles.state)
        };
        if state != ServerState::Leader {
            // A transfer to another node only ends the lease. The core ignores it if its vote has changed.
            let _accepted = self.raft.handle_transfer_leader(TransferLeaderRequest::new(vote, NO_NODE, None)).await?;
        }
        Ok(true)
    }

    fn expiry(&self) -> MutexGuard<'_, Instant> {
        self.expires_at.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

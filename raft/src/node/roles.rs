//! Watches the vote, the role and the members of this node.
//!
//! The core publishes them together with the time of the leader's last message. On a follower, every append would therefore wake
//! all tasks that wait for a change of the leadership. One task filters these notifications.

use bursar_net::tasks;
use openraft::async_runtime::watch::WatchReceiver;
use tokio::sync::watch::{self, error::RecvError};

use crate::types::{Roles, RolesReceiver};

#[derive(Clone)]
pub(crate) struct RolesWatch {
    core: RolesReceiver,
    changes: watch::Receiver<()>,
}

impl RolesWatch {
    /// Starts the filter, which ends with the core.
    pub(crate) fn start(core: RolesReceiver) -> Self {
        let (sender, changes) = watch::channel(());
        let mut updates = core.clone();
        let mut last = without_contact(&updates.borrow_and_update());
        tasks::spawn(async move {
            while updates.changed().await.is_ok() {
                let current = without_contact(&updates.borrow_and_update());
                if current != last {
                    last = current;
                    sender.send_replace(());
                }
            }
        });
        Self { core, changes }
    }

    /// Reads from the core itself, so the result does not lag behind the other metrics. The core waits while `read` runs.
    pub(crate) fn with<T>(&self, read: impl FnOnce(&Roles) -> T) -> T {
        read(&self.core.borrow_watched())
    }

    pub(crate) fn current(&self) -> Roles {
        self.with(Roles::clone)
    }

    pub(crate) fn mark_unchanged(&mut self) {
        self.changes.mark_unchanged();
    }

    /// Waits for a change since this method last returned. Fails if the core has stopped.
    pub(crate) async fn changed(&mut self) -> Result<(), RecvError> {
        self.changes.changed().await
    }

    /// Waits until `wanted` returns a value. `None` if the core stops first.
    pub(crate) async fn wait_for<T>(mut self, mut wanted: impl FnMut(&Roles) -> Option<T>) -> Option<T> {
        loop {
            if let Some(found) = wanted(&self.current()) {
                return Some(found);
            }
            self.changed().await.ok()?;
        }
    }
}

fn without_contact(roles: &Roles) -> Roles {
    Roles { last_leader_contact: None, ..roles.clone() }
}

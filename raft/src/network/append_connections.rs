//! The open append connections from other nodes. A leader has two to each follower: for entries and for heartbeats.

use tokio::sync::watch;

/// The caller of each connection. Clones share them.
#[derive(Clone, Default)]
pub(crate) struct AppendConnections(watch::Sender<Vec<u64>>);

/// Counts as a connection until it is dropped.
pub(crate) struct OpenConnection<'c> {
    connections: &'c AppendConnections,
    caller: u64,
}

impl AppendConnections {
    pub(crate) fn open(&self, caller: u64) -> OpenConnection<'_> {
        self.0.send_modify(|callers| callers.push(caller));
        OpenConnection { connections: self, caller }
    }

    pub(crate) fn exist_from(&self, caller: u64) -> bool {
        self.0.borrow().contains(&caller)
    }

    /// Notifies whenever a connection opens or ends.
    pub(crate) fn changes(&self) -> watch::Receiver<Vec<u64>> {
        self.0.subscribe()
    }
}

impl Drop for OpenConnection<'_> {
    fn drop(&mut self) {
        self.connections.0.send_modify(|callers| {
            if let Some(index) = callers.iter().position(|caller| *caller == self.caller) {
                callers.swap_remove(index);
            }
        });
    }
}

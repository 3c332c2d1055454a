//! Peer addresses that an operator has set on a stopped node.
//!
//! A node announces a new address through the leader. If the majority of the nodes has moved, the addresses in the ledger elect no
//! leader, so the nodes need the new ones from outside.

use bursar_domain::{AuthorityNodeId, Revision, State};
use bursar_net::Address;

/// A peer address that is tried before the one in the ledger.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AddressOverride {
    pub node: AuthorityNodeId,
    pub address: Address,
    /// The revision that this node had reached when the override was set.
    pub set_at: Revision,
}

impl AddressOverride {
    /// Whether the override is still needed. The next change to its node ends it, so it cannot hide a later move.
    pub fn applies_in(&self, state: &State) -> bool {
        // After a start, the state may be older than the log.
        state.revision() < self.set_at
            || state.authority_nodes().get(self.node).is_some_and(|node| {
                node.changed.revision <= self.set_at && node.peer_address.as_str() != self.address.to_string()
            })
    }
}

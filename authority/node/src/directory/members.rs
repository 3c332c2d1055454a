//! The members that a node received when it joined: the file `members`, used until the node's ledger has them.
//!
//! A node whose ledger is empty only waits for calls from other nodes. If it was removed before its first start, no node would
//! call it. So it calls the members in this file, and learns from them that it was removed.

use std::collections::BTreeMap;

use bursar_domain::{AuthorityNodeId, State, StoreId, authority_node::AuthorityNode};
use bursar_storage::log::Member;
use serde::{Deserialize, Serialize};

/// The members as reported by the node that admitted the machine.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Members {
    pub(crate) members: Vec<KnownMember>,
}

/// Identity and addresses of a member.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct KnownMember {
    pub node: AuthorityNodeId,
    /// Id of its data directory.
    pub store: StoreId,
    /// Address for other authority nodes, host and port.
    pub peer_address: String,
    /// Address of its API, host and port.
    pub api_address: String,
}

impl Members {
    /// All current members except `joining_node`.
    pub fn beside(joining_node: AuthorityNodeId, state: &State) -> Self {
        let others = state.authority_nodes().iter().filter(|node| node.intent.is_present() && node.id != joining_node);
        Self { members: others.map(|node| KnownMember::of(node)).collect() }
    }

    /// Converts to the type of the Raft crate.
    pub(crate) fn into_peers(self) -> BTreeMap<AuthorityNodeId, Member> {
        let peer = |KnownMember { node, store, peer_address, api_address }| {
            (node, Member { store_id: store, peer_address, api_address })
        };
        self.members.into_iter().map(peer).collect()
    }
}

impl KnownMember {
    fn of(node: &AuthorityNode) -> Self {
        Self {
            node: node.id,
            store: node.store,
            peer_address: node.peer_address.as_str().to_owned(),
            api_address: node.api_address.as_str().to_owned(),
        }
    }
}

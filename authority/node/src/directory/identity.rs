//! The identity of a data directory: `identity.toml`

use bursar_domain::{AuthorityNodeId, ClusterId, StoreId};
use bursar_net::{Entropy, LocalNode, Member};
use bursar_raft::net_store;
use serde::{Deserialize, Serialize};

/// The identity of a data directory. Written once, after all other files.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Identity {
    pub cluster: ClusterId,
    /// Random id of the directory. Its stores are marked with it too.
    pub store: StoreId,
    pub node: AuthorityNodeId,
}

impl Identity {
    pub fn new(cluster: ClusterId, store: StoreId, node: AuthorityNodeId) -> Self {
        Self { cluster, store, node }
    }

    /// The identity that the node sends in handshakes.
    pub fn local_node(&self) -> LocalNode {
        LocalNode { cluster: net_cluster(self.cluster), member: Member::authority(self.node.0), store: net_store(self.store) }
    }
}

/// The cluster's id in the form used in certificates.
pub fn net_cluster(cluster: ClusterId) -> bursar_net::ClusterId {
    bursar_net::ClusterId::new(&cluster.to_string()).expect("32 hexadecimal digits are a DNS label")
}

/// Generates a store id.
pub(crate) fn new_store(entropy: &dyn Entropy) -> StoreId {
    StoreId(entropy.array())
}

//! The cluster key at a version of the ledger. A node's file has the keys that it got when it joined; later ones are in the ledger.

use bursar_domain::{State, cluster::keys::Recipient};
use bursar_net::ClusterKey;

/// The keys of a node at `state`. `stored` is from its data directory.
pub fn cluster_key_at(stored: &ClusterKey, state: &State) -> ClusterKey {
    let keys = state.cluster().map(|cluster| &cluster.keys);
    let received = keys.and_then(|keys| keys.current.as_ref()).and_then(|current| {
        let recipient = Recipient(stored.recipient()?);
        stored.open_envelope(&current.envelopes.iter().find(|envelope| envelope.recipient == recipient)?.sealed).ok()
    });
    received.unwrap_or_else(|| stored.clone()).after_rotations(keys.map_or(0, |keys| keys.rotations))
}

#[derive(Clone, Copy, Debug, thiserror::Error)]
#[error(
    "cluster.key lacks the key of the last rotation. Restore it from a node that has joined since, or remove this node and \
     add it again"
)]
pub struct MissingKey;

/// Like [`cluster_key_at`], for passing the keys on: without the newest one, the receiver would lose the secrets that it seals.
pub fn all_cluster_keys_at(stored: &ClusterKey, state: &State) -> Result<ClusterKey, MissingKey> {
    let keys = cluster_key_at(stored, state);
    let rotations = state.cluster().map_or(0, |cluster| cluster.keys.rotations);
    if keys.rotations() == rotations as usize { Ok(keys) } else { Err(MissingKey) }
}

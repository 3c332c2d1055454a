//! Finds the members that the leader can count on now, before a step that cannot be undone.

use std::collections::{BTreeMap, BTreeSet};

use bursar_domain::AuthorityNodeId;
use openraft::Instant as _;
use tokio::time::Instant;

use crate::{node::status::peers, types::Metrics};

/// The state of the replication when the leader began to wait for responses.
pub(crate) struct MemberProbe {
    pub(crate) started_at: Instant,
    pub(crate) last_entry: Option<u64>,
    matched: BTreeMap<AuthorityNodeId, u64>,
}

impl MemberProbe {
    pub(crate) fn start(metrics: &Metrics) -> Self {
        let matched = peers(metrics).into_iter().filter_map(|peer| Some((peer.id, peer.matched?))).collect();
        Self { started_at: Instant::now(), last_entry: metrics.last_log_index, matched }
    }

    /// The leader, and the nodes that have responded to a request that it sent after the start. A node that lacked entries must
    /// also have stored some, because a response to a heartbeat needs no working disk.
    pub(crate) fn responding(&self, metrics: &Metrics) -> BTreeSet<AuthorityNodeId> {
        let span = self.started_at.elapsed();
        let mut responding = BTreeSet::from([AuthorityNodeId(metrics.id)]);
        for peer in peers(metrics) {
            let sent = metrics.heartbeat.as_ref().and_then(|acked| *acked.get(&peer.id.0)?);
            let stores_entries = peer.matched >= self.last_entry || peer.matched > self.matched.get(&peer.id).copied();
            if stores_entries && sent.is_some_and(|sent| sent.elapsed() <= span) {
                responding.insert(peer.id);
            }
        }
        responding
    }
}

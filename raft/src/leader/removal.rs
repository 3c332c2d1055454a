//! Removal check: whether a voter can leave without stopping the cluster. The leader runs it before a removal is proposed.

use std::{collections::BTreeSet, sync::Arc};

use bursar_domain::{
    AuthorityNodeId,
    plan::membership::{MissingQuorum, missing_quorum_after_removal},
};

use crate::{
    leader::{
        probe::MemberProbe,
        read_index::{ReadIndex, RoundError},
    },
    node::leadership::Leadership,
    state_machine::published::PublishedState,
    timing::Timing,
    types::Metrics,
};

/// Checks removals, on the leader.
pub(crate) struct RemovalCheck {
    pub(crate) leadership: Leadership,
    pub(crate) reads: Arc<ReadIndex>,
    pub(crate) published: Arc<PublishedState>,
    pub(crate) timing: Timing,
}

impl RemovalCheck {
    /// Returns why `node` cannot be removed now; `None` if it can. Only responses to requests that are sent after this call
    /// count.
    pub(crate) async fn run(&self, node: AuthorityNodeId) -> Result<Option<MissingQuorum>, RoundError> {
        // The state then includes every removal that was accepted before.
        let index = self.reads.round_as_leader().await?;
        self.published.wait_for_index(index).await;
        let state = self.published.state();
        let shortage = |metrics: &Metrics, responding| missing_quorum_after_removal(&state, &voters(metrics), &responding, node);

        let probe = MemberProbe::start(&self.leadership.metrics());
        // The node itself need not respond if the other voters are sufficient without it.
        let suffices = |metrics: &Metrics| {
            let mut responding = probe.responding(metrics);
            responding.insert(node);
            shortage(metrics, responding).is_none().then_some(())
        };
        if self.leadership.until(probe.started_at + self.timing.get().round(), suffices).await.is_some() {
            return Ok(None);
        }
        let metrics = self.leadership.metrics();
        let responding = probe.responding(&metrics);
        Ok(shortage(&metrics, responding))
    }
}

pub(crate) fn voters(metrics: &Metrics) -> BTreeSet<AuthorityNodeId> {
    metrics.membership_config.voter_ids().map(AuthorityNodeId).collect()
}

//! Response check: which members respond. The leader runs it before an upgrade starts.

use std::{collections::BTreeSet, sync::Arc};

use bursar_domain::AuthorityNodeId;

use crate::{
    error::Unavailability,
    leader::{
        probe::MemberProbe,
        read_index::{ReadIndex, RoundError},
    },
    node::leadership::{Leader, Leadership},
    timing::Timing,
    types::Metrics,
};

/// Finds the members that respond, on the leader.
pub(crate) struct ResponseCheck {
    pub(crate) leadership: Leadership,
    pub(crate) reads: Arc<ReadIndex>,
    pub(crate) timing: Timing,
}

impl ResponseCheck {
    /// This node, and the voters and learners that [respond and store entries](MemberProbe::responding) after this call.
    pub(crate) async fn run(&self) -> Result<BTreeSet<AuthorityNodeId>, RoundError> {
        let probe = MemberProbe::start(&self.leadership.metrics());
        self.reads.round_as_leader().await?;
        let all = |metrics: &Metrics| members(metrics).is_subset(&probe.responding(metrics)).then_some(());
        let _in_time = self.leadership.until(probe.started_at + self.timing.get().round(), all).await;
        let metrics = self.leadership.metrics();
        // A node that has lost the leadership gets no responses.
        if self.leadership.leader() != Leader::Own {
            return Err(RoundError::Unavailable(Unavailability::NoLeader));
        }
        Ok(members(&metrics).intersection(&probe.responding(&metrics)).copied().collect())
    }
}

fn members(metrics: &Metrics) -> BTreeSet<AuthorityNodeId> {
    metrics.membership_config.nodes().map(|(id, _)| AuthorityNodeId(*id)).collect()
}

//! Carries out [`bursar_domain::plan::leadership`]: transfers the leadership from a stalled leader, or to a preferred site.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use bursar_domain::{
    AuthorityNodeId, Level,
    plan::{
        clock::SKEW_MS_MAX,
        leadership::{ObservedLeadership, successors},
    },
};
use tokio::time::{Instant, sleep};

use crate::{
    leader::{ledger_clock::LedgerClock, removal::voters, transfer::LeadershipTransfer},
    node::{
        leadership::Leadership,
        monitor::{Monitor, Observations},
        status::{PeerStatus, milliseconds, peers},
    },
    state_machine::published::PublishedState,
    types::Metrics,
};

const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// Timeout of a leadership transfer. After that it is planned again.
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(10);

pub(crate) struct Succession {
    pub(crate) leadership: Leadership,
    pub(crate) monitor: Arc<Monitor>,
    pub(crate) transfer: Arc<LeadershipTransfer>,
    pub(crate) published: Arc<PublishedState>,
    pub(crate) clock: Arc<LedgerClock>,
}

impl Succession {
    /// Runs while this node leads.
    pub(crate) async fn run(&self) {
        // Since when each voter has been fit, and the end of the log at the last check.
        let (mut fit_since, mut last_entry) = (BTreeMap::new(), None);
        loop {
            sleep(CHECK_INTERVAL).await;
            let (metrics, observations) = (self.leadership.metrics(), self.monitor.observations());
            let fit = self.fit_voters(&metrics, &observations, last_entry);
            fit_since = fit.into_iter().map(|node| (node, fit_since.get(&node).copied().unwrap_or_else(Instant::now))).collect();
            last_entry = metrics.last_log_index;
            let own = AuthorityNodeId(metrics.id);
            let observed = ObservedLeadership {
                stall: observations.stall(own),
                fit_ms: fit_since.iter().map(|(node, since)| (*node, milliseconds(since.elapsed()))).collect(),
                elections: observations.recent_elections,
            };
            let targets: Vec<_> = successors(&self.published.state(), own, &observed).into_iter().map(|node| node.0).collect();
            if !targets.is_empty() {
                tracing::info!(?targets, stall = ?observed.stall, "transferring leadership");
                if let Err(error) = self.transfer.to_one_of(&targets, Instant::now() + TRANSFER_TIMEOUT).await {
                    tracing::warn!(?targets, ?error, "leadership transfer failed");
                }
            }
        }
    }

    /// A distant voter always lags under load, so it needs only the entries up to `last_entry`, which are a check old.
    fn fit_voters(&self, metrics: &Metrics, observations: &Observations, last_entry: Option<u64>) -> BTreeSet<AuthorityNodeId> {
        let (voters, clocks_ahead_ms) = (voters(metrics), self.clock.others_ahead_ms.borrow().clone());
        let state = self.published.state();
        let is_fit = |peer: &PeerStatus| {
            let reached = voters.iter().filter(|voter| observations.round_trip_ms(peer.id, **voter).is_some()).count();
            // An older version reports no round trips.
            let is_older = state.authority_nodes().get(peer.id).is_some_and(|row| row.supported < Level::SIXTH);
            // With a wrong clock it would transfer the leadership back.
            let has_wrong_clock = clocks_ahead_ms.get(&peer.id).is_some_and(|ahead_ms| ahead_ms.unsigned_abs() > SKEW_MS_MAX);
            voters.contains(&peer.id)
                && peer.responds()
                && peer.has_caught_up_with(last_entry)
                && observations.stall(peer.id).is_none()
                && (is_older || (reached + 1) * 2 > voters.len())
                && !has_wrong_clock
        };
        peers(metrics).into_iter().filter(is_fit).map(|peer| peer.id).collect()
    }
}

//! Readiness check: repeats what a linearizable read does. The leader confirms a read index with a quorum, and this node applies
//! its log up to it.
//!
//! One request covers everything that can be missing: a leader, its quorum, the connection to it, and recent entries.

use std::sync::Arc;

use tokio::{
    sync::watch,
    time::{Instant, sleep, timeout},
};

use crate::{
    leader::read_index::{ReadIndex, RoundError},
    state_machine::published::PublishedState,
    timing::Timing,
};

/// Whether a node can serve.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Readiness {
    /// Entries that were committed before the node started are not applied yet.
    Recovering,
    /// The node had all committed entries at the last check.
    Confirmed,
    /// The node has recovered, but the recent checks failed.
    Unconfirmed,
}

/// The result of the last check.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ReadinessResult {
    pub(crate) readiness: Readiness,
    /// When the last successful check started. The node has everything that was committed by then.
    pub(crate) confirmed: Option<Instant>,
}

impl ReadinessResult {
    /// The result before the first check.
    pub(crate) const fn initial() -> Self {
        Self { readiness: Readiness::Recovering, confirmed: None }
    }
}

/// Checks periodically whether this node can serve.
pub(crate) struct ReadinessCheck {
    pub(crate) reads: Arc<ReadIndex>,
    pub(crate) published: Arc<PublishedState>,
    pub(crate) timing: Timing,
    pub(crate) results: watch::Sender<ReadinessResult>,
}

impl ReadinessCheck {
    /// Runs until the core stops.
    pub(crate) async fn run(self) {
        // The index to reach is fixed: under continuous writes a moving target might never be reached.
        let Some((initial_index, requested_at)) = self.confirm_read_index().await else { return };
        self.published.wait_for_index(initial_index).await;
        self.publish(Readiness::Confirmed, Some(requested_at));
        sleep(self.timing.get().base_timeout).await;
        loop {
            let up_to_date = async {
                let (index, requested_at) = self.confirm_read_index().await?;
                self.published.wait_for_index(index).await;
                Some(requested_at)
            };
            // As long as an ordinary change of the leader takes.
            match timeout(self.timing.get().round() * 2, up_to_date).await {
                Ok(Some(requested_at)) => {
                    self.publish(Readiness::Confirmed, Some(requested_at));
                    sleep(self.timing.get().base_timeout).await;
                }
                Ok(None) => return,
                // The next check starts at once, so that the first success is noticed without delay.
                Err(_elapsed) => self.publish(Readiness::Unconfirmed, None),
            }
        }
    }

    /// The read index, which covers everything that was committed when it was requested, and the time of the request. `None` if
    /// the core has stopped.
    async fn confirm_read_index(&self) -> Option<(u64, Instant)> {
        loop {
            let requested_at = Instant::now();
            match self.reads.round().await {
                Ok(index) => return Some((index, requested_at)),
                Err(RoundError::Stopped) => return None,
                Err(RoundError::Unavailable(_)) => sleep(self.timing.get().heartbeat).await,
            }
        }
    }

    /// Notifies receivers only when the readiness changes.
    fn publish(&self, readiness: Readiness, confirmed: Option<Instant>) {
        self.results.send_if_modified(|result| {
            result.confirmed = confirmed.or(result.confirmed);
            std::mem::replace(&mut result.readiness, readiness) != readiness
        });
    }
}

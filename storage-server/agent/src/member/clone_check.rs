//! Detects clones. A clone is a second process that runs with a copy of this server's data directory. The server periodically
//! asks an authority node to check for one.

use std::sync::Arc;

use bursar_domain::Level;
use bursar_net::{Address, CLONE_CHECK_INTERVAL, Cloned, Entropy, Instance, Member};
use tokio::{
    sync::watch,
    time::{Instant, sleep_until},
};

use super::{AgreedLevel, jitter::with_jitter, upgrades::HeartbeatAnswer};

pub(super) struct CloneCheck {
    instance: Instance,
    entropy: Arc<dyn Entropy>,
    /// The primary address in the settings.
    advertised: Address,
    level: Arc<AgreedLevel>,
    answers: watch::Receiver<HeartbeatAnswer>,
    /// The time of the next check. A new connection does not change it: after a node failure all of its servers connect to
    /// another node at once.
    due: Instant,
}

impl CloneCheck {
    pub(super) fn new(
        instance: Instance,
        entropy: Arc<dyn Entropy>,
        advertised: Address,
        level: Arc<AgreedLevel>,
        answers: watch::Receiver<HeartbeatAnswer>,
    ) -> Self {
        Self { instance, entropy, advertised, level, answers, due: Instant::now() }
    }

    /// Runs `deliver` and the periodic checks at `node`. A check that is due comes first, so that the status updates of a clone
    /// do not reach the ledger.
    pub(super) async fn guard(
        &mut self,
        node: Option<(Member, Address)>,
        deliver: impl Future<Output = String>,
    ) -> Result<String, Cloned> {
        if self.due <= Instant::now() {
            self.check(node.clone()).await?;
        }
        tokio::select! {
            reason = deliver => Ok(reason),
            cloned = self.repeat(node) => Err(cloned),
        }
    }

    async fn repeat(&mut self, node: Option<(Member, Address)>) -> Cloned {
        loop {
            sleep_until(self.due).await;
            if let Err(cloned) = self.check(node.clone()).await {
                return cloned;
            }
        }
    }

    async fn check(&mut self, node: Option<(Member, Address)>) -> Result<(), Cloned> {
        // The first answer to a heartbeat has the level. The sender belongs to the same task, so waiting cannot fail.
        let _ = self.answers.wait_for(|answer| answer.sent_at.is_some()).await;
        if self.level.get() >= Level::FIFTH {
            self.instance.check(&self.advertised, node.into_iter().collect()).await?;
        }
        self.due = Instant::now() + with_jitter(CLONE_CHECK_INTERVAL, &*self.entropy);
        Ok(())
    }
}

//! A task of the leader: calls the URL of each heartbeat channel regularly, so that an outside service notices silence.
//!
//! Nothing is recorded or retried. A call says that a leader has a quorum and can commit, so it could raise and send an alert.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use bursar_domain::ChannelId;
use bursar_macros::boxed;
use bursar_net::TaskSet;
use bursar_notify::render::Renderer;
use bursar_protocol::cluster_key_at;
use tokio::time::{Instant, sleep};
use tracing::warn;

use super::notifications::Notifier;

const CHECK_INTERVAL: Duration = Duration::from_secs(1);

#[boxed]
pub(crate) async fn run(notifier: &Notifier) -> ! {
    notifier.node.while_leading(|| lead(notifier)).await
}

async fn lead(Notifier { node, sender, cluster_key }: &Notifier) -> ! {
    let (mut calls, mut called_at) = (TaskSet::new(), BTreeMap::<ChannelId, Instant>::new());
    loop {
        sleep(CHECK_INTERVAL).await;
        while calls.try_join_next().is_some() {}
        let (status, state) = (node.status(), node.latest());
        if !status.confirmed || status.observations.stall(status.id).is_some() {
            continue;
        }
        called_at.retain(|id, _| state.channels().get(*id).is_some());
        for channel in state.channels().iter().filter(|channel| channel.enabled) {
            let Some(interval) = channel.heartbeat_seconds.map(|seconds| Duration::from_secs(seconds.into())) else { continue };
            if called_at.get(&channel.id).is_some_and(|at| at.elapsed() < interval) {
                continue;
            }
            called_at.insert(channel.id, Instant::now());
            let key = format!("heartbeat-{}-{}", channel.id.0, node.time().clock.0);
            let renderer = Renderer { state: &state, channel, cluster_key: &cluster_key_at(cluster_key, &state) };
            let (message, options) = (renderer.heartbeat(&key), renderer.options(node.id()));
            let (sender, id) = (Arc::clone(sender), channel.id);
            calls.spawn(async move {
                if let Err(error) = async { sender.attempt(&message?, &options?).await.outcome }.await {
                    warn!(channel = id.0, %error, "heartbeat not delivered");
                }
            });
        }
    }
}

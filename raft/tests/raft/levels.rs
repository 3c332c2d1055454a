//! Programs that are too old for the level of their cluster.

use bursar_domain::{Command, Level, State, cluster};
use bursar_raft::{NodeConfig, StartError, StopReason};

use crate::support::*;

const NEWER: Level = Level(Level::SUPPORTED.0 + 1);
const TOO_OLD: StopReason = StopReason::Outdated { agreed: NEWER, supported: Level::SUPPORTED };

fn newer_program(config: &mut NodeConfig) {
    config.checkpoint_every = 20;
    config.log_kept = 0;
    config.facts.supported = NEWER;
    config.supported = NEWER;
}

/// Announces a newer level than it supports, so that the cluster can agree on it.
fn older_program(config: &mut NodeConfig) {
    newer_program(config);
    config.supported = Level::SUPPORTED;
}

/// Waits until all nodes have announced that they support the newer level.
async fn all_support(running: &RunningNode) {
    let supports = |state: &State| state.authority_nodes().iter().all(|node| node.supported == NEWER).then_some(());
    until_state(&running.node, "the level that all nodes support", supports).await;
}

async fn raise_level(cluster: &Cluster, through: &RunningNode) {
    all_support(through).await;
    let raise = Command::Cluster(cluster::Command::RaiseLevel { level: NEWER });
    // A node that is too old stops when it applies the change, without an answer.
    let _answer = cluster.submit(&through.node, ADMINISTRATOR, raise).await.map(|applied| applied.outcome.unwrap());
}

async fn stopped(running: &RunningNode) -> StopReason {
    tokio::time::timeout(TIMEOUT, running.node.stopped()).await.unwrap()
}

#[tokio::test(start_paused = true)]
async fn program_too_old_for_the_level_stops_and_does_not_start() {
    let mut cluster = Cluster::new(older_program);
    let first = cluster.found().await;
    raise_level(&cluster, &first).await;
    let reason = stopped(&first).await;
    assert_eq!(reason, TOO_OLD);
    let message = reason.to_string();
    assert!(
        message.contains(&NEWER.to_string())
            && message.contains(&Level::SUPPORTED.to_string())
            && message.contains("Install the version"),
        "{message}"
    );
    let disk = first.stop().await;
    // The entry is in the log but not applied. The node fails at startup, or as soon as it leads.
    let reason = match cluster.try_start(1, disk.clone()).await {
        Ok(again) => {
            let reason = stopped(&again).await;
            again.stop().await;
            reason
        }
        Err(StartError::Outdated(reason)) => reason,
        Err(other) => panic!("{other}"),
    };
    assert_eq!(reason, TOO_OLD);

    // A newer program applies the entry. After that the older one does not start at all.
    cluster.configure = newer_program;
    let newer = cluster.start(1, disk).await;
    cluster.create_site(&newer.node, "Bern").await.unwrap().outcome.unwrap();
    assert_eq!(newer.node.latest().level(), NEWER);
    let disk = newer.stop().await;
    cluster.configure = older_program;
    let refused = cluster.try_start(1, disk).await.err();
    assert_eq!(refused, Some(StartError::Outdated(TOO_OLD)));
}

#[tokio::test(start_paused = true)]
async fn program_too_old_for_a_snapshot_stops() {
    let mut cluster = Cluster::new(newer_program);
    let mut nodes: Vec<RunningNode> = cluster.three().await.into();
    // All nodes announce their level before one is stopped.
    all_support(&nodes[0]).await;
    let away = nodes.iter().position(|running| running.node.status().leader != Some(running.node.id())).unwrap();
    let away = nodes.remove(away);
    let id = away.node.id().0;
    let disk = away.stop().await;
    raise_level(&cluster, &nodes[0]).await;
    let raised = nodes[0].node.status().applied;
    for number in 0..50 {
        cluster.create_site(&nodes[0].node, &format!("site {number}")).await.unwrap().outcome.unwrap();
    }
    for running in &nodes {
        let purged = running.node.status_when(soon(), |status| status.purged > raised).await;
        assert!(purged.is_some(), "the entry that raised the level is purged");
    }
    cluster.configure = older_program;
    let back = cluster.start(id, disk).await;
    assert_eq!(stopped(&back).await, TOO_OLD);
    assert_ne!(back.node.latest().level(), NEWER, "no part of the snapshot is visible");
    assert_eq!(back.node.counters().snapshot_chunks_received.min(1), 1);
    stop_all(nodes.into_iter().chain([back])).await;
}

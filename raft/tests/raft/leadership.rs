//! Leader changes, unplanned and planned, and what callers observe.

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use bursar_domain::{AuthorityNodeId, Revision};
use bursar_raft::{Consistency, RaftRole, ReadError, SubmitError, TransferError};
use tokio::time::Instant;

use crate::support::*;

// Real time: paused time would stand still while the writers are busy.
#[tokio::test(flavor = "multi_thread")]
async fn failover_loses_and_duplicates_no_write() {
    let cluster = Arc::new(Cluster::new(|_| {}));
    let (leader, nodes) = cluster.three_with_leader().await;
    let term = leader.node.status().term;

    // Continuous writes through each of the other two nodes, from before the failover until after it.
    let is_writing = Arc::new(AtomicBool::new(true));
    let writers: Vec<_> = nodes
        .iter()
        .map(|running| {
            let (cluster, node, is_writing) = (Arc::clone(&cluster), running.node.clone(), Arc::clone(&is_writing));
            tokio::spawn(async move {
                let mut made_here = Vec::new();
                while is_writing.load(Ordering::Relaxed) {
                    let name = format!("site {} {}", node.id(), made_here.len());
                    let applied = cluster.create_site(&node, &name).await.unwrap();
                    made_here.push((created_id(&applied.outcome), applied.revision));
                }
                made_here
            })
        })
        .collect();
    let more_writes = |running: &RunningNode| {
        let (mut revisions, from) = (running.node.revisions(), running.node.latest().revision());
        async move { revisions.wait_for(|now| now.0 > from.0 + 20).await.map(|_| ()).unwrap() }
    };
    more_writes(&nodes[0]).await;
    let leader_disk = leader.stop().await;

    let known = [&nodes[0], &nodes[1]];
    let next = known[0].node.status_when(soon(), |status| status.term > term && status.leader.is_some()).await.unwrap();
    assert_ne!(next.leader, None);
    more_writes(&nodes[1]).await;
    is_writing.store(false, Ordering::Relaxed);
    let mut acknowledged = Vec::new();
    for writer in writers {
        acknowledged.extend(writer.await.unwrap());
    }

    let last = acknowledged.iter().map(|(_, revision)| *revision).max().unwrap();
    let state = nodes[0].node.read(Consistency::Linearizable, Some(last), soon()).await.unwrap();
    let sites: Vec<u64> = state.sites().iter().map(|site| site.id.0).collect();
    let mut acknowledged_sites: Vec<u64> = acknowledged.iter().map(|(site, _)| *site).collect();
    acknowledged_sites.sort_unstable();
    assert_eq!(sites, acknowledged_sites, "each acknowledged write is present exactly once");
    let pre_votes: u64 = nodes.iter().map(|running| running.node.counters().pre_votes_received).sum();
    assert!(pre_votes >= 1, "the new leader won a pre-vote first");

    // The former leader becomes a follower with the complete history.
    let former = cluster.start(third_id(&nodes), leader_disk).await;
    let state = former.node.read(Consistency::Linearizable, Some(last), soon()).await.unwrap();
    assert_eq!(state.sites().len(), acknowledged_sites.len());
    let journal = former.node.journal().records(Revision::ZERO, last, usize::MAX).unwrap();
    assert_eq!(journal.len() as u64, last.0);
    former.stop().await;
    stop_all(nodes).await;
}

#[tokio::test(start_paused = true)]
async fn concurrent_submissions_are_batched() {
    let cluster = Cluster::new(|_| {});
    let first = cluster.found().await;
    let before = first.node.counters().batches_proposed;
    let sites: Vec<String> = (0..200).map(|number| format!("site {number}")).collect();
    let results = futures_util::future::join_all(sites.iter().map(|name| cluster.create_site(&first.node, name))).await;
    assert!(results.iter().all(|applied| applied.as_ref().is_ok_and(|applied| applied.outcome.is_ok())), "{results:?}");
    let batches = first.node.counters().batches_proposed - before;
    assert!((1..=20).contains(&batches), "200 submissions took {batches} batches");
    first.stop().await;
}

/// The id of the third of three nodes.
fn third_id(others: &[RunningNode]) -> u64 {
    6 - others.iter().map(|running| running.node.id().0).sum::<u64>()
}

#[tokio::test(start_paused = true)]
async fn leadership_is_transferred_from_any_node() {
    let cluster = Cluster::new(|_| {});
    let (leader, nodes) = cluster.three_with_leader().await;
    let (target, other) = (&nodes[0], &nodes[1]);
    let before = target.node.counters();

    let taken = other.node.transfer_leadership(Some(target.node.id()), soon()).await.unwrap();
    assert_eq!(taken, target.node.id());
    let leads = target.node.status_when(soon(), |status| status.role == RaftRole::Leader).await;
    assert!(leads.is_some());
    let after = target.node.counters();
    assert!(after.transfers_received > before.transfers_received, "the target received the transfer on its vote lane");
    let voted: u64 = [&leader, other].iter().map(|running| running.node.counters().votes_received).sum();
    assert!(voted >= 1, "the target received a vote");
    cluster.create_site(&leader.node, "Bern").await.unwrap().outcome.unwrap();

    let unknown = leader.node.transfer_leadership(Some(AuthorityNodeId(77)), soon()).await;
    assert_eq!(unknown, Err(TransferError::NotAVoter { node: AuthorityNodeId(77) }));
    let chosen = target.node.transfer_leadership(None, soon()).await.unwrap();
    assert_ne!(chosen, target.node.id());
    stop_all(nodes.into_iter().chain([leader])).await;
}

#[tokio::test(start_paused = true)]
async fn leadership_is_not_transferred_to_an_unreachable_node() {
    let cluster = Cluster::new(|_| {});
    let (leader, nodes) = cluster.three_with_leader().await;
    // Both have the same log; among equal candidates the last one is chosen.
    let (target, away) = (&nodes[0], &nodes[1]);
    cluster.partitions.isolate(away.node.id().0);
    let silent = |status: &bursar_raft::NodeStatus| {
        let peer = status.peers.iter().find(|peer| peer.id == away.node.id());
        peer.is_some_and(|peer| peer.last_ack_ms.is_none_or(|ago| ago > 2_000))
    };
    assert!(leader.node.status_when(soon(), silent).await.is_some());

    for running in [&leader, target] {
        let refused = running.node.transfer_leadership(Some(away.node.id()), soon()).await;
        assert_eq!(refused, Err(TransferError::Silent { node: away.node.id() }));
    }
    assert_eq!(leader.node.transfer_leadership(None, soon()).await, Ok(target.node.id()));
    cluster.partitions.heal(away.node.id().0);
    stop_all(nodes.into_iter().chain([leader])).await;
}

#[tokio::test(start_paused = true)]
async fn leader_campaigns_again_after_a_failed_transfer() {
    let cluster = Cluster::new(|_| {});
    let (leader, nodes) = cluster.three_with_leader().await;
    let term = leader.node.status().term;
    // Neither the target nor the other follower can ask for votes.
    for follower in &nodes {
        cluster.partitions.mute(follower.node.id().0);
    }

    let target = nodes[0].node.id();
    assert_eq!(leader.node.transfer_leadership(Some(target), soon()).await, Err(TransferError::Silent { node: target }));

    let elected = leader.node.status_when(soon(), |status| status.role == RaftRole::Leader && status.term > term).await;
    assert!(elected.is_some(), "the leader is still waiting for its successor");
    cluster.create_site(&leader.node, "Bern").await.unwrap().outcome.unwrap();
    stop_all(nodes.into_iter().chain([leader])).await;
}

#[tokio::test(start_paused = true)]
async fn single_node_cannot_transfer_its_leadership() {
    let cluster = Cluster::new(|_| {});
    let first = cluster.found().await;
    assert_eq!(first.node.transfer_leadership(None, soon()).await, Err(TransferError::NoOtherVoter));
    first.stop().await;
}

#[tokio::test(start_paused = true)]
async fn linearizable_read_on_any_node_sees_acknowledged_writes() {
    let cluster = Cluster::new(|_| {});
    let nodes = cluster.three().await;
    for number in 0..30_usize {
        let (writer, reader) = (&nodes[number % 3].node, &nodes[(number + 1) % 3].node);
        cluster.create_site(writer, &format!("site {number}")).await.unwrap().outcome.unwrap();
        let state = reader.read(Consistency::Linearizable, None, soon()).await.unwrap();
        assert_eq!(state.sites().len(), number + 1);
    }

    // Concurrent reads share rounds.
    let rounds = |nodes: &[RunningNode]| -> u64 { nodes.iter().map(|running| running.node.counters().read_rounds).sum() };
    let before = rounds(&nodes);
    let mut reads = tokio::task::JoinSet::new();
    for number in 0..300_usize {
        let node = nodes[number % 3].node.clone();
        reads.spawn(async move { node.read(Consistency::Linearizable, None, soon()).await.unwrap().sites().len() });
    }
    assert!(reads.join_all().await.into_iter().all(|sites| sites == 30));
    let took = rounds(&nodes) - before;
    assert!((1..150).contains(&took), "{took} rounds for 300 reads");
    stop_all(nodes).await;
}

#[tokio::test(start_paused = true)]
async fn repeated_request_returns_the_first_outcome_on_any_node() {
    let cluster = Cluster::new(|_| {});
    let nodes = cluster.three().await;
    let submission = submission(ADMINISTRATOR, create_site("Bern"));
    let first = nodes[1].node.submit(submission.clone(), soon()).await.unwrap();
    assert!(!first.repeated);
    for running in &nodes {
        let again = running.node.submit(submission.clone(), soon()).await.unwrap();
        assert!(again.repeated);
        assert_eq!((again.outcome, again.revision), (first.outcome.clone(), first.revision));
    }
    assert_eq!(nodes[2].node.read(Consistency::Linearizable, None, soon()).await.unwrap().sites().len(), 1);
    stop_all(nodes).await;
}

#[tokio::test(start_paused = true)]
async fn partitioned_leader_serves_no_stale_read_and_rejoins() {
    let cluster = Cluster::new(|_| {});
    let (former, nodes) = cluster.three_with_leader().await;
    let (id, term) = (former.node.id(), former.node.status().term);
    cluster.partitions.isolate(id.0);
    let other = |status: &bursar_raft::NodeStatus| status.leader.is_some_and(|leader| leader != id);
    for running in &nodes {
        assert!(running.node.status_when(soon(), other).await.is_some());
    }
    let applied = cluster.create_site(&nodes[0].node, "Bern").await.unwrap();
    applied.outcome.unwrap();

    let a_while = || Instant::now() + Duration::from_secs(2);
    let refused = former.node.read(Consistency::Linearizable, None, a_while()).await.unwrap_err();
    assert!(matches!(refused, ReadError::Unavailable { .. }), "{refused}");
    let submission = submission(ADMINISTRATOR, create_site("Chur"));
    let refused = former.node.submit(submission, a_while()).await.unwrap_err();
    assert!(matches!(refused, SubmitError::Unavailable { .. }), "{refused}");
    assert_eq!(former.node.read(Consistency::Stale, None, a_while()).await.unwrap().sites().len(), 0);

    cluster.partitions.heal(id.0);
    let state = former.node.read(Consistency::Linearizable, None, soon()).await.unwrap();
    let names: Vec<_> = state.sites().iter().map(|site| site.name.as_str()).collect();
    assert!(names.contains(&"Bern"), "{names:?}");
    // Pre-votes kept the partitioned node from raising the term meanwhile.
    let now = former.node.status_when(soon(), other).await.unwrap();
    assert!(now.term > term);
    stop_all(nodes.into_iter().chain([former])).await;
}

#[tokio::test(start_paused = true)]
async fn leader_that_reaches_one_follower_does_not_block_elections() {
    let cluster = Cluster::new(|_| {});
    let mut nodes: Vec<RunningNode> = cluster.three().await.into();
    for store in [4, 5] {
        let joined = cluster.join(&nodes[0].node, store).await;
        nodes.push(joined);
    }
    for running in &nodes {
        running.node.status_when(soon(), |status| status.voters.len() == 5).await.expect("five voters");
    }
    let leader = take_leader(&mut nodes).await;
    // One node is down, so the three that reach each other need the vote of the one that the leader still reaches.
    nodes.pop().expect("five nodes").stop().await;
    let [_reached, others @ ..] = &nodes[..] else { panic!("five nodes") };
    for other in others {
        cluster.partitions.disconnect(leader.node.id().0, other.node.id().0);
    }
    cluster.create_site(&others[0].node, "Bern").await.expect("three of five nodes are a quorum").outcome.unwrap();
    let next = others[0].node.leader();
    assert!(next.is_some() && next != Some(leader.node.id()), "{next:?} leads");
    stop_all(nodes.into_iter().chain([leader])).await;
}

#[tokio::test(start_paused = true)]
async fn returning_follower_does_not_disturb_the_leader() {
    let cluster = Cluster::new(|_| {});
    let (leader, nodes) = cluster.three_with_leader().await;
    let term = leader.node.status().term;
    let away = &nodes[0];
    let elections = || away.node.counters().elections_started;
    let before = elections();
    cluster.partitions.isolate(away.node.id().0);
    // Long enough for several election timeouts of the follower.
    let read = away.node.read(Consistency::Linearizable, None, Instant::now() + Duration::from_secs(4)).await;
    assert!(read.is_err());
    assert_eq!(elections(), before, "without the others it only sends pre-vote requests");
    cluster.partitions.heal(away.node.id().0);
    let applied = cluster.create_site(&away.node, "Bern").await.unwrap();
    applied.outcome.unwrap();
    assert_eq!((leader.node.status().role, leader.node.status().term), (RaftRole::Leader, term));
    assert_eq!((away.node.status().term, elections()), (term, before));
    stop_all(nodes.into_iter().chain([leader])).await;
}

#[tokio::test(start_paused = true)]
async fn leader_with_a_wrong_clock_transfers_its_leadership() {
    let cluster = Cluster::new(|_| {});
    let (leader, nodes) = cluster.three_with_leader().await;
    let id = leader.node.id();
    let received = || -> u64 { nodes.iter().map(|running| running.node.counters().transfers_received).sum() };
    let before = received();
    cluster.set_clock_ahead(id.0, 6_000);
    let another = |status: &bursar_raft::NodeStatus| status.leader.is_some_and(|leader| leader != id);
    assert!(nodes[0].node.status_when(soon(), another).await.is_some(), "another node becomes the leader");
    // The target receives the transfer before it requests votes.
    assert!(received() > before, "the leadership is transferred, not lost in an election");
    cluster.create_site(&leader.node, "Bern").await.unwrap().outcome.unwrap();
    stop_all(nodes.into_iter().chain([leader])).await;
}

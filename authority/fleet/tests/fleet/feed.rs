//! The record feed of members.

use std::time::Duration;

use bursar_domain::{
    Command, Cursor, DestinationId, Epoch, Projection, Revision, destination,
    projection::SCHEMA,
    server::{self, Change},
};
use bursar_protocol::FeedItem;
use bursar_testing::create_site;
use tokio::time::Instant;

use crate::{
    cluster::{Cluster, DESTINATION, Running, stop_all},
    machine::Joined,
};

const OTHER_DESTINATION: DestinationId = DestinationId(2);

async fn rename(running: &Running, server: &Joined, name: &str) {
    let change = Change { name: Some(name.into()), ..Change::default() };
    running.administer(Command::Server(server::Command::Edit { server: server.server, change })).await;
}

#[tokio::test(start_paused = true)]
async fn new_feed_starts_with_the_projection_then_sends_records() {
    let cluster = Cluster::new();
    let nodes = cluster.three().await;
    let (own, peer, other) = (
        Joined::online(&cluster, &nodes[0], 1, DESTINATION).await,
        Joined::online(&cluster, &nodes[0], 2, DESTINATION).await,
        Joined::online(&cluster, &nodes[0], 3, OTHER_DESTINATION).await,
    );
    // At a follower, from its own journal.
    let mut feed = own.open_feed(2, None).await;
    assert!(matches!(feed.next().await, FeedItem::Anew { .. }));
    let known = feed.known.clone().unwrap();
    assert!(known.peers.contains_key(&peer.server) && !known.peers.contains_key(&other.server));
    assert_eq!(feed.wait_for_head(feed.cursor.unwrap()).await, Some(known.digest()));

    rename(&nodes[0], &peer, "chest").await;
    rename(&nodes[0], &other, "trunk").await;
    nodes[0].administer(create_site("Lyon")).await;
    let drain = server::Command::Drain { server: own.server };
    nodes[0].administer(Command::Server(drain)).await;
    let state = nodes[0].node.latest();
    let digest = feed.wait_for_head(state.cursor()).await;
    let expected = Projection::of(&nodes[0].node.latest(), own.server).unwrap();
    assert_eq!(feed.known, Some(expected.clone()), "the folded records equal the authority's projection");
    assert_eq!(digest, Some(expected.digest()));
    assert_eq!(expected.peers[&peer.server].name.as_str(), "chest");
    assert_eq!(nodes[1].fleet.counters().feeds_open, 1);

    // A server with another projection schema gets no digest to compare.
    let mut older = own.open_feed_with_schema(3, feed.cursor, SCHEMA + 1).await;
    assert_eq!(older.wait_for_head(state.cursor()).await, None);
    drop(feed);
    stop_all(nodes).await;
}

#[tokio::test(start_paused = true)]
async fn resumed_feed_sends_only_later_records() {
    let cluster = Cluster::new();
    let nodes = cluster.three().await;
    let (own, peer) =
        (Joined::online(&cluster, &nodes[0], 1, DESTINATION).await, Joined::online(&cluster, &nodes[0], 2, DESTINATION).await);
    let mut feed = own.open_feed(2, None).await;
    feed.wait_for_head(nodes[0].node.latest().cursor()).await;
    let (cursor, known) = (feed.cursor, feed.known.clone());
    drop(feed);

    rename(&nodes[0], &peer, "chest").await;
    let end = nodes[0].node.latest().cursor();
    let mut resumed = own.open_feed(3, cursor).await;
    resumed.known = known;
    let item = resumed.next().await;
    let FeedItem::Records { records, .. } = &item else { panic!("{item:?}") };
    assert_eq!(records.len(), 1);
    resumed.wait_for_head(end).await;
    assert_eq!(resumed.known, Projection::of(&nodes[0].node.latest(), own.server));
    stop_all(nodes).await;
}

#[tokio::test(start_paused = true)]
async fn cursor_of_another_history_restarts_the_feed() {
    let cluster = Cluster::new();
    let first = cluster.found().await;
    let own = Joined::online(&cluster, &first, 1, DESTINATION).await;
    let head = first.node.latest().cursor();
    let elsewhere = [
        Cursor { epoch: Epoch(2), revision: Revision(1) },
        // The leader confirms that this revision does not exist.
        Cursor { revision: head.revision.plus(1_000), ..head },
    ];
    for since in elsewhere {
        let mut feed = own.open_feed(1, Some(since)).await;
        let item = feed.next().await;
        assert!(matches!(item, FeedItem::Anew { cursor, .. } if cursor == first.node.latest().cursor()), "{since}: {item:?}");
    }
    first.stop().await;
}

#[tokio::test(start_paused = true)]
async fn cursor_beyond_the_history_starts_one_epoch() {
    let cluster = Cluster::new();
    let nodes = cluster.three().await;
    let own = Joined::online(&cluster, &nodes[0], 1, DESTINATION).await;
    let other = Joined::online(&cluster, &nodes[0], 2, DESTINATION).await;
    let head = nodes[0].node.latest().cursor();
    let mut open = other.open_feed(1, Some(head)).await;
    let beyond = |head: Cursor| Some(Cursor { revision: head.revision.plus(1), ..head });

    let FeedItem::Anew { cursor: started, .. } = own.open_feed(2, beyond(head)).await.next().await else { panic!("a full copy") };
    assert!(started.epoch > head.epoch, "{started}");
    // Feeds that are open start again, too.
    while !matches!(open.next().await, FeedItem::Anew { cursor, .. } if cursor.epoch == started.epoch) {}
    let again = own.open_feed(2, beyond(started)).await.next().await;
    assert!(matches!(again, FeedItem::Anew { cursor, .. } if cursor.epoch == started.epoch), "{again:?}");
    stop_all(nodes).await;
}

#[tokio::test(start_paused = true)]
async fn feed_ends_if_a_later_cursor_cannot_be_verified() {
    let cluster = Cluster::new();
    let nodes = cluster.three().await;
    let own = Joined::online(&cluster, &nodes[0], 1, DESTINATION).await;
    let head = nodes[0].node.latest().cursor();
    let [first, second, third] = nodes.try_into().unwrap_or_else(|_| unreachable!());
    first.stop().await;
    second.stop().await;
    let beyond = Cursor { revision: third.node.latest().revision().plus(1), ..head };
    let item = own.open_feed(3, Some(beyond)).await.next().await;
    assert!(matches!(item, FeedItem::Ended { .. }), "{item:?}");
    third.stop().await;
}

#[tokio::test(start_paused = true)]
async fn position_advances_over_irrelevant_records() {
    let cluster = Cluster::new();
    let first = cluster.found().await;
    let own = Joined::online(&cluster, &first, 1, DESTINATION).await;
    let mut feed = own.open_feed(1, None).await;
    feed.wait_for_head(first.node.latest().cursor()).await;
    let begun = tokio::time::Instant::now();
    for number in 0..50 {
        first.administer(create_site(&format!("site {number}"))).await;
    }
    let end = first.node.latest().cursor();
    while feed.cursor != Some(end) {
        let item = feed.next().await;
        assert!(!matches!(&item, FeedItem::Records { records, .. } if !records.is_empty()), "{item:?}");
    }
    assert!(begun.elapsed() <= std::time::Duration::from_secs(2), "{:?}", begun.elapsed());
    first.stop().await;
}

#[tokio::test(start_paused = true)]
async fn pages_end_at_the_end_of_a_decision() {
    let cluster = Cluster::new();
    let first = cluster.found().await;
    let (own, peer) =
        (Joined::online(&cluster, &first, 1, DESTINATION).await, Joined::online(&cluster, &first, 2, DESTINATION).await);
    let mut feed = own.open_feed(1, None).await;
    feed.next().await;
    let (begin, known) = (feed.cursor, feed.known.clone());
    drop(feed);
    for number in 0..400 {
        rename(&first, &peer, &format!("{} {number}", "x".repeat(100))).await;
    }
    let end = first.node.latest().cursor();
    let mut resumed = own.open_feed(1, begin).await;
    resumed.known = known;
    let mut pages = 0;
    while resumed.cursor != Some(end) {
        resumed.next().await;
        pages += 1;
    }
    assert!(pages > 1, "the records fill more than one page");
    assert_eq!(resumed.known, Projection::of(&first.node.latest(), own.server));
    first.stop().await;
}

#[tokio::test(start_paused = true)]
async fn removed_server_receives_excluded_last() {
    let cluster = Cluster::new();
    let first = cluster.found().await;
    let own = Joined::online(&cluster, &first, 1, DESTINATION).await;
    let mut feed = own.open_feed(1, None).await;
    feed.wait_for_head(first.node.latest().cursor()).await;
    first.administer(Command::Server(server::Command::Remove { server: own.server })).await;
    assert_eq!(feed.next().await, FeedItem::Excluded);
    let change = destination::Change { name: Some("cellar".into()), ..destination::Change::default() };
    first.administer(Command::Destination(destination::Command::Edit { destination: DESTINATION, change })).await;
    first.stop().await;
}

/// The other nodes may continue without it, and the server would never get their events.
#[tokio::test(start_paused = true)]
async fn feed_ends_when_its_node_loses_the_quorum() {
    let cluster = Cluster::new();
    let mut nodes = cluster.three().await;
    let server = Joined::online(&cluster, &nodes[0], 1, DESTINATION).await;
    let mut feed = server.open_feed(1, None).await;
    feed.wait_for_head(nodes[0].node.latest().cursor()).await;

    stop_all(nodes.split_off(1)).await;

    let cut_off_at = Instant::now();
    while !matches!(feed.next().await, FeedItem::Ended { detail } if detail == "this node has no quorum") {
        assert!(cut_off_at.elapsed() < Duration::from_secs(20), "the feed continues");
    }
    stop_all(nodes).await;
}

//! A member that reconnects after a long time.

use bursar_domain::{
    Command, Projection, Revision, SiteId,
    server::{self, Change},
    site,
};
use bursar_protocol::FeedItem;
use bursar_testing::scaled;
use futures_util::future::join_all;

use crate::{
    cluster::{Cluster, DESTINATION},
    machine::Joined,
};

/// Revisions submitted concurrently.
const AT_A_TIME: u64 = 1_000;

#[tokio::test(start_paused = true)]
async fn server_catches_up_on_many_revisions_from_the_journal() {
    // Written while the server is away.
    let revisions = scaled(5_000, 100_000);
    let cluster = Cluster::new();
    let first = cluster.found().await;
    let (own, peer) =
        (Joined::online(&cluster, &first, 1, DESTINATION).await, Joined::online(&cluster, &first, 2, DESTINATION).await);
    let mut feed = own.open_feed(1, None).await;
    feed.wait_for_head(first.node.latest().cursor()).await;
    let (begin, known) = (feed.cursor.unwrap(), feed.known.clone());
    drop(feed);

    // Most revisions concern no server.
    for part in 0..revisions / AT_A_TIME {
        let of_a_site = |number| {
            let name = Some(format!("Lyon {part}-{number}"));
            Command::Site(site::Command::Edit { site: SiteId(1), name, expected_latency_ms: None })
        };
        join_all((1..AT_A_TIME).map(|number| first.administer(of_a_site(number)))).await;
        let change = Change { name: Some(format!("chest {part}")), ..Change::default() };
        first.administer(Command::Server(server::Command::Edit { server: peer.server, change })).await;
    }
    let end = first.node.latest().cursor();
    assert_eq!(end.revision, Revision(begin.revision.0 + revisions));

    let mut resumed = own.open_feed(1, Some(begin)).await;
    resumed.known = known;
    let mut received = 0;
    while resumed.cursor != Some(end) {
        match resumed.next().await {
            FeedItem::Records { records, .. } => received += records.len() as u64,
            FeedItem::Head { .. } => {}
            item => panic!("expected records or a head: {item:?}"),
        }
    }
    assert_eq!(received, revisions / AT_A_TIME, "only records that concern the server");
    let expected = Projection::of(&first.node.latest(), own.server).unwrap();
    assert_eq!(resumed.wait_for_head(end).await, Some(expected.digest()));
    assert_eq!(resumed.known, Some(expected), "the folded records equal the authority's projection");
    first.stop().await;
}

#[tokio::test(start_paused = true)]
async fn position_below_the_journal_floor_restarts_the_feed() {
    let cluster = Cluster::new();
    let first = cluster.found().await;
    let (own, peer) =
        (Joined::online(&cluster, &first, 1, DESTINATION).await, Joined::online(&cluster, &first, 2, DESTINATION).await);
    let rename = async |name: &str| {
        let change = Change { name: Some(name.into()), ..Change::default() };
        first.administer(Command::Server(server::Command::Edit { server: peer.server, change })).await;
    };
    let mut feed = own.open_feed(1, None).await;
    feed.wait_for_head(first.node.latest().cursor()).await;
    let (below, known) = (feed.cursor.unwrap(), feed.known.clone());
    drop(feed);
    rename("chest").await;

    let floor = first.node.latest().cursor();
    let journal = first.node.journal();
    journal.write_checkpoint(&first.node.latest(), &journal.applied()).unwrap();
    journal.raise_floor(floor.revision).unwrap();
    assert!(journal.floor() == floor.revision && below.revision < floor.revision);
    rename("trunk").await;

    let mut anew = own.open_feed(1, Some(below)).await;
    let item = anew.next().await;
    assert!(matches!(item, FeedItem::Anew { cursor, .. } if cursor == first.node.latest().cursor()), "{item:?}");
    // A position at the floor can be resumed.
    let mut at_the_floor = own.open_feed(1, Some(floor)).await;
    let mut projection = known.unwrap();
    projection.peers.get_mut(&peer.server).unwrap().name = bursar_domain::text::Name::parse("name", "chest").unwrap();
    at_the_floor.known = Some(projection);
    let item = at_the_floor.next().await;
    assert!(matches!(&item, FeedItem::Records { records, .. } if records.len() == 1), "{item:?}");

    rename("coffer").await;
    let end = first.node.latest().cursor();
    let expected = Projection::of(&first.node.latest(), own.server).unwrap();
    for feed in [&mut anew, &mut at_the_floor] {
        assert_eq!(feed.wait_for_head(end).await, Some(expected.digest()));
        assert_eq!(feed.known.as_ref(), Some(&expected), "the folded records equal the authority's projection");
    }
    first.stop().await;
}

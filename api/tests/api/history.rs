//! Pages of the history, newest events first.

use std::sync::atomic::Ordering;

use axum::http::{Method, StatusCode};
use bursar_api::Config;
use bursar_domain::{Actor, Command, UserId, user};
use bursar_wire::history::HistoryPage;
use serde_json::json;

use crate::{
    permissions::two_sites,
    support::{World, authority::THIS_NODE},
};

/// A cluster in which a request searches at most 10 events.
async fn with_short_searches() -> World {
    World::with(Config { history_records_max: 10, ..Config::default() }).await
}

fn append_events(world: &World, count: u64) {
    let first = head(world);
    world.authority.append_sites((first..first + count).map(|number| format!("site {number}")));
}

fn head(world: &World) -> u64 {
    world.authority.state().revision().0
}

async fn page_for(world: &World, token: &str, query: &str) -> HistoryPage {
    let response = world.request(Method::GET, &format!("/api/v1/history?{query}")).bearer(token).send().await;
    assert_eq!(response.status, StatusCode::OK, "{query}: {response:?}");
    serde_json::from_slice(&response.body).unwrap()
}

async fn page(world: &World, query: &str) -> HistoryPage {
    page_for(world, &world.token, query).await
}

/// All pages of a query as one.
async fn all_pages(world: &World, query: &str) -> HistoryPage {
    let mut all = page(world, query).await;
    while let Some(until) = all.next_until.take() {
        let next = page(world, &format!("{query}&until={until}")).await;
        assert_ne!(next.next_until, Some(until), "each page makes progress");
        all.events.extend(next.events);
        all.next_until = next.next_until;
    }
    all
}

fn revisions(page: &HistoryPage) -> Vec<u64> {
    page.events.iter().map(|event| event.revision).collect()
}

fn kinds(page: &HistoryPage) -> Vec<&str> {
    page.events.iter().map(|event| event.kind.as_str()).collect()
}

fn descending(newest: u64, oldest: u64) -> Vec<u64> {
    (oldest..=newest).rev().collect()
}

#[tokio::test]
async fn pages_have_no_gap_or_duplicate() {
    // given
    let world = World::new().await;
    append_events(&world, 250);
    for limit in [7, 64, 100, 1_000] {
        // when
        let all = all_pages(&world, &format!("limit={limit}")).await;
        // then
        assert_eq!(revisions(&all), descending(head(&world), 1), "{limit}");
    }
    assert_eq!(page(&world, "").await.events.len(), 100);
}

#[tokio::test]
async fn large_events_are_paged_without_gap() {
    // given events that exceed the size limits of a chunk and of a page
    let world = World::new().await;
    let site = world.site("Lyon").await;
    for number in 0..100 {
        let body = json!({ "name": format!("vault {number}"), "site": site, "description": "𝄞".repeat(4_000) });
        assert_eq!(world.post("/api/v1/destinations", &body).send().await.status, StatusCode::CREATED);
    }
    // when
    let (first, all) = (page(&world, "limit=1000").await, all_pages(&world, "limit=1000").await);
    // then
    assert!(first.next_until.is_some());
    assert_eq!(revisions(&all), descending(head(&world), 1));
}

#[tokio::test]
async fn long_search_continues_on_the_next_page() {
    // given
    let world = with_short_searches().await;
    append_events(&world, 30);
    // when
    let first = page(&world, "kind=cluster.founded").await;
    // then
    assert_eq!(first, HistoryPage { events: Vec::new(), next_until: Some(format!("1-{}", head(&world) - 10)) });
    assert_eq!(kinds(&all_pages(&world, "kind=cluster.founded").await), ["cluster.founded"]);
}

#[tokio::test]
async fn old_object_shows_its_history_at_once() {
    // given
    let world = with_short_searches().await;
    append_events(&world, 30);
    let vault = world.vault().await;
    world.patch("/api/v1/destinations/1", &json!({ "offered": false })).send().await;
    world.server(vault, "ark");
    append_events(&world, 30);
    // when
    let (destination, server) = (page(&world, "subject=destination:1").await, page(&world, "subject=server:1").await);
    // then
    assert_eq!(kinds(&destination), ["destination.edited", "destination.created"]);
    assert_eq!(kinds(&server), ["server.joined", "server.welcomed", "server.introduced", "server.added"]);
    assert_eq!((destination.next_until, server.next_until), (None, None));
}

#[tokio::test]
async fn subject_finds_the_same_events_as_a_full_search() {
    // given objects of many kinds, and an event that does not count as a change of its object
    let (world, _) = two_sites().await;
    world.mark_offline(1.into());
    world.post("/api/v1/users", &json!({ "name": "vera" })).send().await;
    let user = UserId(world.authority.state().next().user - 1);
    append_events(&world, 3);
    world.authority.command(Actor::AuthorityNode(THIS_NODE), Command::User(user::Command::ReportFailures { user, count: 5 }));
    let all = page(&world, "limit=1000").await.events;
    for event in &all {
        // when
        let found = page(&world, &format!("subject={}:{}", event.subject.kind, event.subject.id)).await;
        // then
        let expected: Vec<_> = all.iter().filter(|other| other.subject == event.subject).cloned().collect();
        assert_eq!(found.events, expected);
    }
}

#[tokio::test]
async fn removed_object_keeps_its_history() {
    // given
    let world = World::new().await;
    world.site("Lyon").await;
    world.delete("/api/v1/sites/1").send().await;
    append_events(&world, 3);
    // when
    let found = page(&world, "subject=site:1").await;
    // then
    assert_eq!(kinds(&found), ["site.removed", "site.created"]);
}

#[tokio::test]
async fn site_operator_sees_only_events_of_the_own_site() {
    // given
    let (world, operator) = two_sites().await;
    // when
    let sites = page_for(&world, &operator, "kind=site").await;
    let all = page_for(&world, &operator, "").await;
    let foreign = page_for(&world, &operator, "subject=server:2").await;
    // then
    assert_eq!(sites.events.iter().map(|event| event.subject.id).collect::<Vec<_>>(), [1]);
    assert!(kinds(&all).contains(&"server.added") && !kinds(&all).contains(&"cluster.founded"), "{all:?}");
    assert_eq!(foreign, HistoryPage { events: Vec::new(), next_until: None });
}

#[tokio::test]
async fn history_ends_at_the_floor() {
    // given
    let world = World::new().await;
    append_events(&world, 20);
    // when
    world.authority.raise_floor(10);
    // then
    assert_eq!(revisions(&all_pages(&world, "limit=3").await), descending(head(&world), 11));
    assert_eq!(page(&world, "until=10").await, HistoryPage { events: Vec::new(), next_until: None });
    world.get("/api/v1/history?until=9").send().await.refuses(410, "gone");
}

#[tokio::test]
async fn floor_can_be_raised_during_a_search() {
    // given
    let world = World::new().await;
    append_events(&world, 20);
    world.authority.raise_floor_during_next_read(10);
    // when
    let found = page(&world, "").await;
    // then
    assert_eq!((revisions(&found), found.next_until), (descending(head(&world), 11), None));
}

#[tokio::test]
async fn time_needs_no_past_version_and_no_quorum() {
    // given
    let world = World::new().await;
    let before = head(&world);
    world.clock.advance_ms(60_000);
    append_events(&world, 5);
    world.authority.lose_quorum();
    // when
    let earlier = page(&world, "until=2026-01-01T00:00:30Z&limit=1&consistency=stale").await;
    let now = page(&world, "until=2026-01-01T00:01:00Z&limit=1&consistency=stale").await;
    // then
    assert_eq!((revisions(&earlier), revisions(&now)), (vec![before], vec![head(&world)]));
    assert_eq!(world.authority.past_versions_built.load(Ordering::SeqCst), 0);
}

#[tokio::test]
async fn invalid_parameters_are_rejected() {
    let world = World::new().await;
    let list = async |query: &str| world.get(&format!("/api/v1/history?{query}")).send().await;
    for (name, value) in
        [("until", "yesterday"), ("until", "2099-01-01T00:00:00Z"), ("limit", "0"), ("kind", "sight"), ("subject", "site")]
    {
        list(&format!("{name}={value}")).await.refuses(400, "malformed_request").pointing_at(&format!("?{name}"));
    }
    list("until=2-1").await.refuses(409, "foreign_epoch");
    list("until=1000").await.refuses(409, "cursor_beyond_end");
}

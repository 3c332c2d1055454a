//! The event stream: completeness, order, limits and the end of streams.

use std::{sync::atomic::Ordering, time::Duration};

use axum::http::StatusCode;
use bursar_api::Config;
use bursar_testing::scaled;
use serde_json::{Value, json};

use crate::support::{TestRequest, World, stream::Reader};

fn follow(world: &World, query: &str) -> TestRequest {
    world.get(&format!("/api/v1/events{query}")).header("accept", "application/x-ndjson")
}

async fn reader(world: &World, query: &str) -> Reader {
    Reader::new(follow(world, query).open().await)
}

fn revision(event: &Value) -> u64 {
    event["revision"].as_u64().unwrap_or_else(|| panic!("no event: {event}"))
}

fn sites(count: usize) -> impl Iterator<Item = String> {
    (0..count).map(|number| format!("site {number}"))
}

#[tokio::test(start_paused = true)]
async fn stream_without_a_cursor_starts_at_the_head() {
    let world = World::new().await;
    let head = world.authority.state().cursor();
    let response = follow(&world, "").open().await;
    assert_eq!(response.headers()["x-bursar-revision"], head.to_string());
    let mut reader = Reader::new(response);
    assert_eq!(reader.next().await.unwrap(), json!({ "item": "bookmark", "cursor": head.to_string() }));
    world.site("Lyon").await;
    let event = reader.next().await.unwrap();
    assert_eq!((&event["item"], &event["kind"]), (&json!("event"), &json!("site.created")));
    assert_eq!(revision(&event), head.revision.0 + 1);
}

#[tokio::test(start_paused = true)]
async fn streams_disable_buffering_and_caching() {
    let world = World::new().await;
    for format in ["application/x-ndjson", "text/event-stream"] {
        let response = world.get("/api/v1/events").header("accept", format).open().await;
        let headers = response.headers();
        assert_eq!(
            (&headers["x-accel-buffering"], &headers["cache-control"]),
            (&"no".parse().unwrap(), &"no-store".parse().unwrap())
        );
    }
}

#[tokio::test(start_paused = true)]
async fn stream_from_the_beginning_returns_all_events_then_waits() {
    let world = World::new().await;
    world.authority.append_sites(sites(50));
    let mut reader = reader(&world, "?since=1-0").await;
    let head = world.authority.state().revision().0;
    for expected in 1..=head {
        assert_eq!(revision(&reader.next().await.unwrap()), expected);
    }
    assert_eq!(reader.next().await.unwrap()["item"], "bookmark");
    let waiting = tokio::spawn(async move { reader.event().await });
    tokio::task::yield_now().await;
    assert!(!waiting.is_finished());
    world.site("the next").await;
    assert_eq!(revision(&waiting.await.unwrap()), head + 1);
}

#[tokio::test(start_paused = true)]
async fn interrupted_clients_resume_without_gap_or_duplicate() {
    let config = Config { stream_page_bytes: 1_000, ..Config::default() };
    let world = World::with(config).await;
    world.authority.append_sites(sites(300));
    let head = world.authority.state().revision().0;
    let (mut received, mut cursor) = (Vec::new(), "1-0".to_owned());
    for cut_after in (1..).step_by(3) {
        let mut reader = reader(&world, &format!("?since={cursor}")).await;
        for _ in 0..cut_after {
            if received.len() as u64 == head {
                break;
            }
            let event = reader.event().await;
            cursor = event["cursor"].as_str().unwrap().to_owned();
            received.push(revision(&event));
        }
        if received.len() as u64 == head {
            break;
        }
    }
    assert_eq!(received, (1..=head).collect::<Vec<_>>());
}

#[tokio::test(start_paused = true)]
async fn last_event_id_takes_precedence_over_since() {
    let world = World::new().await;
    let request = follow(&world, "?since=1-0&follow=false").header("last-event-id", "1-2");
    let items = Reader::new(request.open().await).rest().await;
    assert_eq!(revision(&items[0]), 3);
}

#[tokio::test(start_paused = true)]
async fn pages_contain_complete_decisions() {
    for stream_page_bytes in [1, 300, 700, 1_500, 100_000] {
        let world = World::with(Config { stream_page_bytes, ..Config::default() }).await;
        // Founding and claiming the cluster have two events each, creating a site has one.
        world.authority.append_sites(sites(3));
        let mut reader = reader(&world, "?since=1-0&follow=false").await;
        let mut decisions = 0;
        while let Some(page) = reader.page().await {
            let events: Vec<_> = page.iter().filter(|item| item["item"] == "event").collect();
            let (Some(first), Some(last)) = (events.first(), events.last()) else { continue };
            let span = |event: &Value| {
                let first = event["decision"]["first_revision"].as_u64().unwrap();
                (first, first + event["decision"]["count"].as_u64().unwrap() - 1)
            };
            assert_eq!(revision(first), span(first).0, "a page must start with a decision, at {stream_page_bytes} bytes");
            assert_eq!(revision(last), span(last).1, "a page must end with a decision, at {stream_page_bytes} bytes");
            decisions += events.iter().filter(|event| span(event).1 == revision(event)).count();
        }
        assert_eq!(decisions, 5, "founding, claiming, three sites");
    }
}

#[tokio::test(start_paused = true)]
async fn client_interrupted_within_a_decision_gets_the_rest() {
    let world = World::new().await;
    let items = reader(&world, "?since=1-1&follow=false").await.rest().await;
    assert_eq!((revision(&items[0]), items[0]["decision"]["first_revision"].as_u64()), (2, Some(1)));
}

#[tokio::test(start_paused = true)]
async fn stream_without_follow_ends_with_a_bookmark() {
    let world = World::new().await;
    let items = reader(&world, "?since=1-0&follow=false").await.rest().await;
    let head = world.authority.state().cursor();
    assert_eq!(items.len() as u64, head.revision.0 + 1);
    assert_eq!(items.last().unwrap(), &json!({ "item": "bookmark", "cursor": head.to_string() }));
}

#[tokio::test(start_paused = true)]
async fn filters_admit_matching_events_and_bookmarks() {
    let world = World::new().await;
    let site = world.site("Lyon").await;
    let destination = world.destination("archive", site).await;
    world.patch(&format!("/api/v1/destinations/{destination}"), &json!({ "offered": false })).send().await;
    for (query, expected) in [
        ("kind=destination", vec!["destination.created", "destination.edited"]),
        ("kind=destination.edited", vec!["destination.edited"]),
        ("subject=site:1", vec!["site.created"]),
        ("subject=site:2", vec![]),
        ("kind=token&subject=token:1", vec!["token.issued"]),
        ("kind=site&subject=token:1", vec![]),
        ("kind=store_point&subject=server:1", vec![]),
        ("kind=alert.raised", vec![]),
        ("kind=site&actor=server:1", vec![]),
    ] {
        let items = reader(&world, &format!("?since=1-0&follow=false&{query}")).await.rest().await;
        let (bookmark, events) = items.split_last().unwrap();
        let kinds: Vec<_> = events.iter().map(|event| event["kind"].as_str().unwrap()).collect();
        assert_eq!(kinds, expected, "{query}");
        assert_eq!(bookmark["cursor"], world.authority.state().cursor().to_string(), "{query}");
    }
}

#[tokio::test(start_paused = true)]
async fn actor_filter_admits_the_events_of_one_actor() {
    let world = World::new().await;
    world.site("Lyon").await;
    let all = reader(&world, "?since=1-0&follow=false").await.rest().await;
    let created = all.iter().find(|item| item["kind"] == "site.created").unwrap();
    let actor = format!("{}:{}", created["actor"]["kind"].as_str().unwrap(), created["actor"]["id"]);
    let items = reader(&world, &format!("?since=1-0&follow=false&actor={actor}")).await.rest().await;
    let (_, events) = items.split_last().unwrap();
    assert!(events.contains(created) && events.iter().all(|event| event["actor"]["id"] == created["actor"]["id"]), "{events:?}");
}

#[tokio::test(start_paused = true)]
async fn bookmarks_are_sent_without_matching_events() {
    let world = World::new().await;
    let mut reader = reader(&world, "?kind=operation").await;
    assert_eq!(reader.next().await.unwrap()["item"], "bookmark");
    let started = tokio::time::Instant::now();
    world.site("Lyon").await;
    let bookmark = reader.next().await.unwrap();
    assert_eq!(bookmark, json!({ "item": "bookmark", "cursor": world.authority.state().cursor().to_string() }));
    assert!(started.elapsed() <= Config::default().bookmark_interval);
    // Bookmarks are repeated if nothing happens at all.
    assert_eq!(reader.next().await.unwrap(), bookmark);
}

#[tokio::test(start_paused = true)]
async fn server_sent_events_carry_name_cursor_and_data() {
    let world = World::new().await;
    let answer = world.get("/api/v1/events?since=1-3&follow=false").send().await;
    assert_eq!((answer.status, answer.header("content-type")), (StatusCode::OK, "text/event-stream"));
    assert_eq!(answer.header("cache-control"), "no-store");
    let text = String::from_utf8(answer.body.to_vec()).unwrap();
    let blocks: Vec<Vec<&str>> = text.trim_end().split("\n\n").map(|block| block.lines().collect()).collect();
    let [claimed, issued, bookmark] = blocks.as_slice() else { panic!("{text}") };
    assert_eq!((claimed[0], claimed[1]), ("event: event", "id: 1-4"));
    assert!(issued[2].starts_with("data: {\"item\":\"event\",\"cursor\":\"1-5\""), "{text}");
    assert_eq!(bookmark.as_slice(), ["event: bookmark", "id: 1-5", "data: {\"item\":\"bookmark\",\"cursor\":\"1-5\"}"]);
}

#[tokio::test]
async fn unsupported_accept_header_is_rejected() {
    let world = World::new().await;
    world.get("/api/v1/events").header("accept", "application/xml").send().await.refuses(406, "not_acceptable");
}

#[tokio::test]
async fn invalid_stream_parameters_are_rejected() {
    let world = World::new().await;
    for (query, pointer) in [
        ("since=yesterday", "?since"),
        ("since=1-01", "?since"),
        ("kind=weather", "?kind"),
        ("kind=site.", "?kind"),
        ("kind=site.painted", "?kind"),
        ("subject=site", "?subject"),
        ("subject=site:x", "?subject"),
        ("actor=user", "?actor"),
        ("actor=site:1", "?actor"),
        ("follow=perhaps", "?follow"),
        ("colour=red", "?colour"),
    ] {
        follow(&world, &format!("?{query}")).send().await.refuses(400, "malformed_request").pointing_at(pointer);
    }
    follow(&world, "?since=2-1").send().await.refuses(409, "foreign_epoch");
    follow(&world, "?since=1-999").send().await.refuses(409, "cursor_beyond_end");
    follow(&world, "").header("last-event-id", "0").send().await.refuses(400, "malformed_request");
}

#[tokio::test(start_paused = true)]
async fn lagging_node_asks_the_leader_about_a_newer_cursor() {
    let world = World::new().await;
    world.authority.lag();
    world.authority.append_sites(sites(2));
    let head = world.authority.state().cursor();
    let mut reader = reader(&world, &format!("?since={head}")).await;
    assert_eq!(reader.next().await.unwrap()["cursor"], head.to_string());
    // Without a quorum, the leader cannot confirm the cursor.
    world.authority.lose_quorum();
    let beyond = format!("?since=1-{}", head.revision.plus(5));
    follow(&world, &beyond).send().await.refuses(503, "no_quorum");
}

#[tokio::test(start_paused = true)]
async fn history_below_the_floor_is_gone() {
    let world = World::new().await;
    world.authority.append_sites(sites(20));
    world.authority.raise_floor(10);
    follow(&world, "?since=1-9").send().await.refuses(410, "gone");
    let answer = world.get("/api/v1/events?since=1-9").send().await;
    let text = String::from_utf8(answer.body.to_vec()).unwrap();
    assert_eq!(answer.status, StatusCode::OK);
    assert!(text.starts_with("event: gone\ndata: {\"item\":\"gone\",\"floor\":\"1-10\""), "{text}");
    // A stream can start at the floor.
    let items = reader(&world, "?since=1-10&follow=false").await.rest().await;
    assert_eq!(revision(&items[0]), 11);
}

#[tokio::test(start_paused = true)]
async fn client_overtaken_by_the_floor_receives_gone() {
    let world = World::with(Config { stream_page_bytes: 1_000, ..Config::default() }).await;
    world.authority.append_sites(sites(500));
    let mut reader = reader(&world, "?since=1-0").await;
    assert_eq!(revision(&reader.next().await.unwrap()), 1);
    world.authority.raise_floor(400);
    let items = reader.rest().await;
    let (gone, events) = items.split_last().unwrap();
    assert_eq!((&gone["item"], &gone["floor"]), (&json!("gone"), &json!("1-400")));
    assert!(events.windows(2).all(|pair| revision(&pair[1]) == revision(&pair[0]) + 1), "there must be no gap before `gone`");
}

#[tokio::test(start_paused = true)]
async fn slow_client_uses_a_few_pages_and_misses_nothing() {
    let config = Config { stream_write_timeout: Duration::from_secs(3_600), ..Config::default() };
    let page_bytes = config.stream_page_bytes;
    let world = World::with(config).await;
    let mut reader = reader(&world, "?since=1-0").await;
    let before = world.authority.bytes_read.load(Ordering::SeqCst);
    // While the client reads nothing, many pages of events are appended.
    for batch in 0..scaled(5, 100) {
        world.authority.append_sites((0..1_000).map(|number| format!("site {batch} {number}")));
        tokio::task::yield_now().await;
    }
    let read = world.authority.bytes_read.load(Ordering::SeqCst) - before;
    assert!(read <= 3 * page_bytes, "{read} bytes were read from the journal");
    // The client still receives all of them.
    let head = world.authority.state().revision().0;
    for expected in 1..=head {
        assert_eq!(revision(&reader.event().await), expected);
    }
}

#[tokio::test(start_paused = true)]
async fn next_page_is_read_only_when_the_client_has_room() {
    let world = World::with(Config { stream_page_bytes: 10_000, ..Config::default() }).await;
    world.authority.append_sites(sites(500));
    let before = world.authority.bytes_read.load(Ordering::SeqCst);
    let _reader = reader(&world, "?since=1-0").await;
    // Paused time advances when the stream has nothing more to do.
    tokio::time::sleep(Duration::from_secs(1)).await;
    let read = world.authority.bytes_read.load(Ordering::SeqCst) - before;
    assert!((5_000..15_000).contains(&read), "{read} bytes were read from the journal");
}

#[tokio::test(start_paused = true)]
async fn streams_at_the_head_share_one_read_of_the_journal() {
    let world = World::new().await;
    let mut readers = Vec::new();
    for _ in 0..20 {
        let mut reader = reader(&world, "").await;
        assert_eq!(reader.next().await.unwrap()["item"], "bookmark");
        readers.push(reader);
    }
    let head = world.authority.state().revision().0;
    let bytes_read = || world.authority.bytes_read.load(Ordering::SeqCst);
    let before = bytes_read();
    world.authority.append_sites(sites(50));
    for reader in &mut readers {
        for expected in head + 1..=head + 50 {
            assert_eq!(revision(&reader.event().await), expected);
        }
    }
    let by_twenty = bytes_read() - before;
    reader(&world, &format!("?since=1-{head}&follow=false")).await.rest().await;
    assert_eq!(bytes_read() - before, 2 * by_twenty, "one export reads as much as all twenty streams");
}

#[tokio::test(start_paused = true)]
async fn new_stream_does_not_take_shared_events_from_others() {
    let world = World::new().await;
    let (mut fast, mut slow) = (reader(&world, "").await, reader(&world, "").await);
    assert_eq!(fast.next().await.unwrap()["item"], "bookmark");
    let bytes_read = || world.authority.bytes_read.load(Ordering::SeqCst);
    let before = bytes_read();
    world.authority.append_sites(sites(50));
    for _ in 0..50 {
        fast.event().await;
    }
    let shared_bytes = bytes_read() - before;
    drop(fast);

    // A new stream starts beyond the shared events.
    world.authority.append_sites(std::iter::once("unshared".to_owned()));
    let mut new = reader(&world, "").await;
    assert_eq!(new.next().await.unwrap()["item"], "bookmark");
    world.authority.append_sites(std::iter::once("last".to_owned()));
    let last = revision(&new.event().await);

    let before = bytes_read();
    for expected in last - 51..=last {
        assert_eq!(revision(&slow.event().await), expected);
    }
    assert!(bytes_read() - before < shared_bytes / 2, "the slow stream has read the shared events again");
}

#[tokio::test(start_paused = true)]
async fn stream_that_falls_behind_the_others_misses_nothing() {
    let world = World::with(Config { stream_write_timeout: Duration::from_secs(3_600), ..Config::default() }).await;
    let mut readers = [reader(&world, "").await, reader(&world, "").await];
    for reader in &mut readers {
        assert_eq!(reader.next().await.unwrap()["item"], "bookmark");
    }
    let head = world.authority.state().revision().0;
    // More than the streams share.
    world.authority.append_sites(sites(10_000));
    for reader in &mut readers {
        for expected in head + 1..=head + 10_000 {
            assert_eq!(revision(&reader.event().await), expected);
        }
    }
}

#[tokio::test(start_paused = true)]
async fn stream_is_closed_after_the_write_timeout() {
    let config = Config { stream_write_timeout: Duration::from_secs(30), stream_page_bytes: 1_000, ..Config::default() };
    let world = World::with(config).await;
    world.authority.append_sites(sites(100));
    let mut reader = reader(&world, "?since=1-0").await;
    tokio::time::sleep(Duration::from_secs(31)).await;
    let items = reader.rest().await;
    assert!(items.len() < 20, "only the data sent before the timeout may arrive");
    let metrics = String::from_utf8(world.get("/metrics").send().await.body.to_vec()).unwrap();
    assert!(metrics.contains("bursar_stream_readers_too_slow_total 1\n"), "{metrics}");
    assert!(metrics.contains("bursar_streams_open 0\n"), "{metrics}");
}

#[tokio::test(start_paused = true)]
async fn number_of_streams_is_limited() {
    let world = World::with(Config { streams_max: 2, ..Config::default() }).await;
    let (one, mut two) = (reader(&world, "").await, reader(&world, "").await);
    follow(&world, "").send().await.refuses(503, "overloaded");
    drop(one);
    // The permit is released as soon as the stream's task notices the disconnection.
    two.next().await.unwrap();
    tokio::task::yield_now().await;
    let mut three = reader(&world, "").await;
    assert_eq!(three.next().await.unwrap()["item"], "bookmark");
}

#[tokio::test(start_paused = true)]
async fn stream_ends_when_its_token_is_revoked() {
    let world = World::new().await;
    let (id, token) = world.issue_token(json!({})).await;
    let request = world.request(axum::http::Method::GET, "/api/v1/events").bearer(&token);
    let mut reader = Reader::new(request.header("accept", "application/x-ndjson").open().await);
    assert_eq!(reader.next().await.unwrap()["item"], "bookmark");
    world.delete(&format!("/api/v1/tokens/{id}")).send().await;
    let items = reader.rest().await;
    assert_eq!(items.len(), 1, "{items:?}");
    assert_eq!((&items[0]["item"], &items[0]["code"]), (&json!("problem"), &json!("credential_revoked")));
}

#[tokio::test(start_paused = true)]
async fn stream_ends_when_its_token_expires() {
    let world = World::new().await;
    let (_, token) = world.issue_token(json!({ "expires_at": "2026-01-01T00:01:00Z" })).await;
    let request = world.request(axum::http::Method::GET, "/api/v1/events").bearer(&token);
    let mut reader = Reader::new(request.header("accept", "application/x-ndjson").open().await);
    assert_eq!(reader.next().await.unwrap()["item"], "bookmark");
    world.clock.advance_ms(60_000);
    let items = reader.rest().await;
    assert_eq!(items.last().unwrap()["code"], "credential_expired", "{items:?}");
}

#[tokio::test(start_paused = true)]
async fn stream_ends_when_its_node_loses_the_quorum() {
    let world = World::new().await;
    let mut following = reader(&world, "").await;
    assert_eq!(following.next().await.unwrap()["item"], "bookmark");
    assert_eq!(following.next().await.unwrap()["item"], "bookmark", "the node still has a quorum");
    world.authority.lose_confirmation();
    let items = following.rest().await;
    assert_eq!((&items[0]["item"], &items[0]["code"], &items[0]["status"]), (&json!("problem"), &json!("behind"), &json!(503)));
    assert_eq!(items.len(), 1, "{items:?}");
    // A stream without follow still returns the local events.
    let items = reader(&world, "?follow=false&since=1-0").await.rest().await;
    assert_eq!(items.last().unwrap()["item"], "bookmark");
}

#[tokio::test(start_paused = true)]
async fn streams_end_on_shutdown() {
    let world = World::new().await;
    let mut reader = reader(&world, "").await;
    reader.next().await.unwrap();
    world.shutdown.request();
    let items = reader.rest().await;
    assert_eq!((items.len(), &items[0]["item"], &items[0]["code"]), (1, &json!("problem"), &json!("stopping")));
}

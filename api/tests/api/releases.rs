//! Releases: their keys, signed manifests and files.

use std::{io, time::Duration};

use axum::{
    body::{Body, Bytes, to_bytes},
    http::{Method, StatusCode},
};
use bursar_api::{Config, ReleaseFileError};
use futures_util::{StreamExt, stream};
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use crate::support::{
    TestRequest, World,
    releases::{FILE, Publisher, VERSION, manifest},
};

const MIB: usize = 1 << 20;
const PROGRAM: &[u8] = b"the program";

/// Contents in which every part differs from the others.
fn large_file() -> Vec<u8> {
    (0..5 * MIB / 2).map(|position| (position % 251) as u8).collect()
}

fn upload(world: &World, path: &str, body: impl Into<Body>) -> TestRequest {
    world.request(Method::PUT, path).bearer(&world.token).raw("application/octet-stream", body)
}

/// A body of unknown length.
fn streamed(parts: &[&'static str]) -> Body {
    let parts: Vec<_> = parts.iter().map(|part| Ok::<_, io::Error>(*part)).collect();
    Body::from_stream(stream::iter(parts))
}

async fn stored_bytes(world: &World) -> Value {
    let files = world.get(&format!("/api/v1/releases/{VERSION}/files")).send().await;
    assert_eq!(files.status, StatusCode::OK, "{files:?}");
    files.json()["items"][0]["stored_bytes"].clone()
}

#[tokio::test]
async fn release_is_added_transferred_and_withdrawn() {
    let world = World::new().await;
    let publisher = Publisher::with_new_key();
    let key = json!({ "name": "Example Inc.", "public_key": format!("\n{}\n ", publisher.public_key) });
    let trusted = world.post("/api/v1/release-keys", &key).send().await.json();
    let public_key = trusted["public_key"].as_str().unwrap();
    assert!(public_key.len() == 56 && publisher.public_key.lines().any(|line| line == public_key), "{trusted}");

    let signed = publisher.signed(&manifest(PROGRAM));
    let added = world.post("/api/v1/releases", &signed).send().await;
    assert_eq!((added.status, added.header("location")), (StatusCode::CREATED, "/api/v1/releases/1"), "{added:?}");
    assert_eq!((&added.json()["version"], &added.json()["key"]), (&json!(VERSION), &json!("Example Inc.")));
    let release = format!("/api/v1/releases/{VERSION}");
    assert_eq!(world.get(&release).send().await.body, added.body);
    assert_eq!(world.get(&format!("{release}/manifest")).send().await.json(), signed);

    let file = format!("{release}/files/{FILE}");
    world.get(&file).send().await.refuses(503, "file_unavailable");
    let digest = world.digest();
    let uploaded = upload(&world, &file, PROGRAM).send().await;
    assert_eq!(uploaded.json(), json!({ "name": FILE, "bytes": 11, "stored_bytes": 11 }), "{uploaded:?}");
    assert_eq!(world.digest(), digest, "an upload does not change the ledger");
    let downloaded = world.get(&file).send().await;
    assert_eq!((downloaded.status, &*downloaded.body), (StatusCode::OK, PROGRAM));
    assert_eq!(downloaded.header("content-disposition"), format!("attachment; filename=\"{FILE}\""));
    assert_eq!(downloaded.header("content-length"), "11");

    let remove_key = || world.delete("/api/v1/release-keys/1").send();
    remove_key().await.refuses(409, "in_use");
    let withdrawn = world.post(&format!("{release}/withdraw"), &json!({ "reason": "It deletes archives." })).send().await;
    assert_eq!((withdrawn.status, &withdrawn.json()["withdrawn"]), (StatusCode::OK, &json!("It deletes archives.")));
    assert_eq!(remove_key().await.status, StatusCode::NO_CONTENT);
    let listed = world.get("/api/v1/releases?filter=release_key=1").send().await.json();
    assert_eq!((&listed["items"][0]["id"], &listed["items"][0]["key"]), (&json!(1), &json!("1")), "{listed}");
}

#[tokio::test]
async fn manifest_is_refused_with_reason_and_remedy() {
    let world = World::new().await;
    let publisher = Publisher::with_new_key();
    world.trust(&publisher).await;
    let digest = world.digest();
    let manifest = manifest(PROGRAM);
    let signature = publisher.signature(&manifest);
    for (manifest, signature, pointer, reason, remedy) in [
        (manifest.replace('\n', "\r\n"), signature.clone(), "/manifest", "Windows line ends (CRLF)", "from the publisher again"),
        (
            manifest.replacen("4.2.0", "4.1.0", 1),
            signature.clone(),
            "/manifest",
            "differs from what was signed",
            "from the publisher again",
        ),
        (manifest.clone(), "RWQ".to_owned(), "/signature", "is not a minisign signature", "manifest.json.minisig"),
        (manifest.clone(), signature.replacen("\nRU", "\nRW", 1), "/signature", "legacy format", "a new signature"),
        (
            manifest.clone(),
            Publisher::with_new_key().signature(&manifest),
            "/signature",
            "with a key that the cluster does not trust",
            "bursar release-key add",
        ),
    ] {
        let refused = world.post("/api/v1/releases", &json!({ "manifest": manifest, "signature": signature })).send().await;
        let problem = refused.refuses(422, "invalid_field").pointing_at(pointer).json();
        assert!(problem["errors"][0]["detail"].as_str().unwrap().contains(reason), "{problem}");
        assert!(problem["hint"].as_str().unwrap().contains(remedy), "{problem}");
    }
    assert_eq!(world.digest(), digest);
    let signed = json!({ "manifest": manifest, "signature": signature });
    World::at_first_level().await.post("/api/v1/releases", &signed).send().await.refuses(409, "level_required");
    let key = json!({ "name": "another", "public_key": "RWQ" });
    world.post("/api/v1/release-keys", &key).send().await.refuses(422, "invalid_field").pointing_at("/public_key");
}

#[tokio::test]
async fn release_is_found_by_number_or_version() {
    let world = World::new().await;
    world.release(PROGRAM).await;
    for name in ["1", "4.3.5", "4.3.5.0"] {
        assert_eq!(world.get(&format!("/api/v1/releases/{name}")).send().await.status, StatusCode::OK, "{name}");
    }
    for name in ["4.3.%205", "%204.3.5", "v4.3.5", "latest"] {
        let refused = world.get(&format!("/api/v1/releases/{name}")).send().await;
        refused.refuses(400, "malformed_request").pointing_at("/id");
    }
    for name in ["2", "4.3.6", "4.3.5/files/other.tar.gz"] {
        world.get(&format!("/api/v1/releases/{name}")).send().await.refuses(404, "not_found");
    }
    world.post("/api/v1/releases/4.3.6/withdraw", &json!({ "reason": "x" })).send().await.refuses(404, "not_found");
}

#[tokio::test]
async fn interrupted_upload_is_continued() {
    let world = World::new().await;
    let contents = large_file();
    let (path, total) = (world.release(&contents).await, contents.len());
    let part = |first: usize, end: usize, body: Body| {
        upload(&world, &path, body).header("content-range", &format!("bytes {first}-{}/{total}", end - 1)).send()
    };
    assert_eq!(part(0, 10, contents[..10].to_vec().into()).await.json()["stored_bytes"], 10);
    for first in [0, 5, 11] {
        let refused = part(first, 20, contents[first..20].to_vec().into()).await;
        assert_eq!(refused.refuses(409, "wrong_offset").json()["stored_bytes"], 10);
    }
    let received = Bytes::copy_from_slice(&contents[10..MIB]);
    let interrupted = Body::from_stream(stream::iter([Ok(received), Err(io::Error::other("connection reset"))]));
    let refused = part(10, total, interrupted).await;
    assert_eq!(refused.refuses(400, "malformed_request").json()["stored_bytes"], MIB);
    assert_eq!(stored_bytes(&world).await, MIB);

    // The whole file can be sent at any time: the node skips the bytes that it has.
    for _ in 0..2 {
        let complete = upload(&world, &path, contents.clone()).send().await;
        assert_eq!((complete.status, &complete.json()["stored_bytes"]), (StatusCode::OK, &json!(total)), "{complete:?}");
    }
    assert!(world.get(&path).send().await.body == contents);
    assert_eq!(world.release_files.part_sizes.lock().unwrap().iter().max(), Some(&MIB));
}

#[tokio::test]
async fn upload_must_have_the_contents_of_the_release() {
    let world = World::new().await;
    let path = world.release(PROGRAM).await;
    upload(&world, &path, "another program").send().await.refuses(413, "too_large");
    upload(&world, &path, streamed(&["another ", "program"])).send().await.refuses(413, "too_large");
    upload(&world, &path, "short").send().await.refuses(400, "malformed_request");
    assert_eq!(stored_bytes(&world).await, 0);
    let short = upload(&world, &path, streamed(&["the "])).send().await;
    assert_eq!(short.refuses(400, "malformed_request").json()["stored_bytes"], 4);
    upload(&world, &path, "THE PROGRAM").send().await.refuses(422, "wrong_contents");
    assert_eq!(stored_bytes(&world).await, 0);
    for range in ["bytes 0-3", "bytes 3-0/11", "bytes 0-3/*", "0-3/11", "bytes 0-3/12"] {
        let refused = upload(&world, &path, "the ").header("content-range", range).send().await;
        refused.refuses(400, "malformed_request").pointing_at("Content-Range");
    }
    for (error, status, code) in [
        (ReleaseFileError::Busy, 409, "upload_in_progress"),
        (ReleaseFileError::Failed("no space left on device".into()), 500, "internal_error"),
    ] {
        *world.release_files.error.lock().unwrap() = Some(error);
        upload(&world, &path, PROGRAM).send().await.refuses(status, code);
    }
}

#[tokio::test(start_paused = true)]
async fn upload_without_data_times_out() {
    let world = World::new().await;
    let path = world.release(PROGRAM).await;
    let silent = stream::iter([Ok::<_, io::Error>("the ")]).chain(stream::pending());
    let started = Instant::now();
    let refused = upload(&world, &path, Body::from_stream(silent)).send().await;
    assert_eq!(refused.refuses(408, "too_slow").json()["stored_bytes"], 4);
    assert_eq!(started.elapsed().as_secs(), 60);
}

#[tokio::test]
async fn ranges_of_a_file_are_sent() {
    let world = World::new().await;
    let path = world.release(PROGRAM).await;
    upload(&world, &path, PROGRAM).send().await;
    let tag = world.get(&path).send().await.header("etag").to_owned();
    let with = |name: &str, value: &str| world.get(&path).header(name, value);
    for (range, body, content_range) in
        [("bytes=0-2", "the", "bytes 0-2/11"), ("bytes=4-", "program", "bytes 4-10/11"), ("bytes=-3", "ram", "bytes 8-10/11")]
    {
        for request in [with("range", range), with("range", range).header("if-range", &tag)] {
            let part = request.send().await;
            assert_eq!((part.status, &*part.body), (StatusCode::PARTIAL_CONTENT, body.as_bytes()), "{range}");
            assert_eq!((part.header("content-range"), part.header("etag")), (content_range, tag.as_str()));
        }
    }
    for request in [with("range", "bytes=0-1,4-5"), with("range", "bytes=0-2").header("if-range", "\"another\"")] {
        let whole = request.send().await;
        assert_eq!((whole.status, &*whole.body), (StatusCode::OK, PROGRAM));
    }
    let refused = with("range", "bytes=11-").send().await;
    assert_eq!(refused.refuses(416, "range_not_satisfiable").header("content-range"), "bytes */11");
    let unchanged = with("if-none-match", &tag).send().await;
    assert_eq!((unchanged.status, unchanged.body.len()), (StatusCode::NOT_MODIFIED, 0));
    let head = world.request(Method::HEAD, &path).bearer(&world.token).send().await;
    assert_eq!((head.status, head.header("content-length"), head.body.len()), (StatusCode::OK, "11", 0));
}

#[tokio::test]
async fn download_ends_early_if_it_cannot_continue() {
    for cause in ["disk", "token", "shutdown"] {
        let world = World::new().await;
        let contents = large_file();
        let path = world.release(&contents).await;
        upload(&world, &path, contents.clone()).send().await;
        let (id, token) = world.issue_token(json!({})).await;
        let response = world.request(Method::GET, &path).bearer(&token).open().await;
        assert_eq!(response.status(), StatusCode::OK);
        match cause {
            "disk" => *world.release_files.error.lock().unwrap() = Some(ReleaseFileError::Failed("I/O error".into())),
            "token" => assert_eq!(world.delete(&format!("/api/v1/tokens/{id}")).send().await.status, StatusCode::NO_CONTENT),
            _ => world.shutdown.request(),
        }
        let parts: Vec<_> = response.into_body().into_data_stream().collect().await;
        assert!(parts.len() <= 2 && parts.last().is_some_and(Result::is_err), "{cause}: {} parts", parts.len());
    }
}

#[tokio::test(start_paused = true)]
async fn transfers_are_limited_and_end_without_progress() {
    let world = World::with(Config { transfers_max: 1, ..Config::default() }).await;
    let path = world.release(PROGRAM).await;
    assert_eq!(upload(&world, &path, PROGRAM).send().await.status, StatusCode::OK);
    let unread = world.get(&path).open().await;
    assert_eq!(unread.status(), StatusCode::OK);
    world.get(&path).send().await.refuses(503, "overloaded");
    upload(&world, &path, PROGRAM).send().await.refuses(503, "overloaded");
    sleep(Duration::from_secs(61)).await;
    assert_eq!(world.get(&path).send().await.body, PROGRAM);
    assert!(to_bytes(unread.into_body(), MIB).await.is_err());
}

#[tokio::test]
async fn role_at_a_site_reads_releases_but_adds_none() {
    const SERVER_ADMINISTRATOR: u64 = 2;
    let world = World::new().await;
    let site = world.site("Lyon").await;
    let path = world.release(PROGRAM).await;
    upload(&world, &path, PROGRAM).send().await;
    let grants = json!([{ "role": SERVER_ADMINISTRATOR, "site": site }]);
    let (_, token) = world.issue_token(json!({ "service": true, "grants": grants })).await;
    let request = |method, path: &str| world.request(method, path).bearer(&token);
    for path in ["/api/v1/releases/4.3.5", "/api/v1/release-keys/1", &path] {
        assert_eq!(request(Method::GET, path).send().await.status, StatusCode::OK, "{path}");
    }
    let listed = request(Method::GET, "/api/v1/releases").send().await.json();
    assert_eq!(listed["items"].as_array().unwrap().len(), 1);
    let another = Publisher::with_new_key().signed(&manifest(b"another program"));
    for refused in [
        request(Method::POST, "/api/v1/releases").body(&another),
        request(Method::PUT, &path).raw("application/octet-stream", PROGRAM),
        request(Method::POST, "/api/v1/releases/4.3.5/withdraw").body(&json!({ "reason": "x" })),
        request(Method::DELETE, "/api/v1/release-keys/1"),
    ] {
        refused.send().await.refuses(403, "permission_missing");
    }
}

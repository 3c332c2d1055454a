//! Tickets for archives, for tokens and for devices.

use axum::http::{Method, StatusCode};
use bursar_domain::{ArchiveId, RoleId, ServerId, Timestamp, archive::Report};
use bursar_protocol::{Access, SignedTicket, TICKET_LIFETIME_MS, Ticket};
use serde_json::{Value, json};

use crate::{
    permissions::token_at_first_site,
    support::{START_MS, TestRequest, TestResponse, World, archives::ATTIC},
};

const PATH: &str = "/api/v1/archives/1/tickets";
const DEVICE_PATH: &str = "/api/v1/devices/archive-tickets";

fn request(world: &World, access: &str) -> TestRequest {
    world.post(PATH, &json!({ "access": access }))
}

fn request_of_device(world: &World, device: u64) -> TestRequest {
    world.by_device(device, Method::POST, DEVICE_PATH).body(&json!({ "destination": 1 }))
}

/// Verifies a ticket as a storage server does.
fn claims(world: &World, answer: &TestResponse) -> Ticket {
    assert_eq!(answer.status, StatusCode::OK, "{answer:?}");
    assert_eq!(answer.header("cache-control"), "no-store");
    let key = world.authority.state().cluster().unwrap().ticket_key.unwrap();
    SignedTicket::new(answer.json()["ticket"].as_str().unwrap().to_owned()).verify(key, Timestamp(START_MS)).unwrap()
}

#[tokio::test]
async fn ticket_names_the_home_and_how_to_reach_it() {
    let world = World::with_archive().await;
    let state = world.authority.state();
    let answer = request(&world, "restore").send().await;
    let expected = Ticket {
        archive: ArchiveId(1),
        home: world.home(1),
        access: Access::Restore,
        fence: state.archives().get(ArchiveId(1)).unwrap().fence(&state),
        reserve_percent: 5,
        expires_at: Timestamp(START_MS + TICKET_LIFETIME_MS),
    };
    assert_eq!(claims(&world, &answer), expected);
    let (shown, cluster) = (answer.json(), state.cluster().unwrap());
    assert_eq!((&shown["server"], &shown["addresses"]), (&json!(1), &json!(["ark.example:4286"])));
    assert_eq!((&shown["cluster"], &shown["ca_certificates"]), (&json!(cluster.id), &json!(cluster.ca_certificate)));
    assert_eq!(world.authority.state().revision(), state.revision());

    world.report_on_archives(ServerId(1), Report::DeviceAddress(Some("backup.example:4287".into())));
    assert_eq!(request(&world, "backup").send().await.json()["addresses"], json!(["backup.example:4287"]));
    assert_eq!(world.read("servers/1").await["device_address"], "backup.example:4287");
    let preview = world.post(&format!("{PATH}?dry_run=true"), &json!({ "access": "backup" })).send().await.json();
    assert_eq!((&preview["outcome"]["effect"], &preview["ticket"]), (&json!("unchanged"), &Value::Null));
}

#[tokio::test]
async fn lagging_node_issues_tickets_for_the_new_home() {
    let world = World::with_archive().await;
    let id = world.start_move(1, ATTIC).await;
    world.authority.lag();
    world.switch(id, 0);
    assert_eq!(claims(&world, &request(&world, "backup").send().await).home.store_point, ATTIC);

    let id = world.start_move(1, 1.into()).await;
    world.authority.lag();
    world.switch(id, 0);
    assert_eq!(claims(&world, &request_of_device(&world, 1).send().await).home, world.home(1));
}

#[tokio::test(start_paused = true)]
async fn ticket_without_a_quorum_must_be_requested_as_stale() {
    let world = World::with_archive().await;
    world.authority.lose_quorum();
    request(&world, "restore").send().await.refuses(503, "no_quorum");
    let stale = world.post(PATH, &json!({ "access": "restore", "consistency": "stale" })).send().await;
    assert_eq!(claims(&world, &stale).home, world.home(1));
    let backup = world.post(PATH, &json!({ "access": "backup", "consistency": "stale" })).send().await;
    assert_eq!((claims(&world, &backup).access, &backup.json()["append_only"]), (Access::Append, &json!(true)));
}

#[tokio::test]
async fn each_access_requires_its_permission() {
    let world = World::with_archive().await;
    let (site_operator, help_desk, device_user) = (RoleId(3), RoleId(4), RoleId(6));
    let cases = [
        (site_operator, [Some("cpd.login"), Some("cpd.restore")]),
        (help_desk, [Some("cpd.login"), None]),
        (device_user, [Some("storage.store_point.read"); 2]),
    ];
    for (role, missing) in cases {
        let token = token_at_first_site(&world, role);
        for (access, missing) in ["backup", "restore"].into_iter().zip(missing) {
            let answer = world.request(Method::POST, PATH).bearer(&token).body(&json!({ "access": access })).send().await;
            assert_eq!(answer.json()["missing_permission"]["permission"].as_str(), missing, "{role} {access}: {answer:?}");
            assert_eq!(answer.status.as_u16(), if missing.is_some() { 403 } else { 200 });
        }
    }
}

#[tokio::test]
async fn cold_archive_can_only_be_restored() {
    let world = World::with_archive().await;
    world.post_without_body("/api/v1/devices/1/deactivate").send().await;
    request(&world, "backup").send().await.refuses(409, "device_deactivated");
    request_of_device(&world, 1).send().await.refuses(409, "device_deactivated");
    assert_eq!(claims(&world, &request(&world, "restore").send().await).access, Access::Restore);
    world.post_without_body("/api/v1/archives/1/purge").send().await;
    request(&world, "restore").send().await.refuses(409, "archive_unavailable");
}

#[tokio::test]
async fn device_gets_only_backup_tickets_for_its_own_archive() {
    let world = World::with_archive().await;
    let tablet = world.enroll("tablet").await;
    let ticket = claims(&world, &world.while_creating(request_of_device(&world, tablet)).await);
    assert_eq!((ticket.archive, ticket.access), (ArchiveId(2), Access::Backup));
    assert_eq!(world.read("archives/2").await["device"], tablet);
    assert_eq!(claims(&world, &request_of_device(&world, 1).send().await).archive, ArchiveId(1));

    for body in [json!({ "destination": 1, "access": "restore" }), json!({ "destination": 1, "device": 1 })] {
        world.by_device(tablet, Method::POST, DEVICE_PATH).body(&body).send().await.refuses(400, "malformed_request");
    }
    let restore = world.by_device(tablet, Method::POST, PATH).body(&json!({ "access": "restore" }));
    restore.send().await.refuses(401, "unauthenticated");
    let wrong_secret = world.request(Method::POST, DEVICE_PATH).bearer("1.another secret");
    wrong_secret.body(&json!({ "destination": 1 })).send().await.refuses(401, "unauthenticated");
}

#[tokio::test(start_paused = true)]
async fn no_ticket_is_issued_before_the_archive_is_created() {
    let world = World::with_storage().await;
    request_of_device(&world, 1).send().await.refuses(503, "server_unreachable");
    request(&world, "backup").send().await.refuses(409, "archive_unavailable");
    world.mark_offline(ServerId(1));
    let elsewhere = world.while_creating(request_of_device(&world, 1)).await;
    assert_eq!(claims(&world, &elsewhere).home.store_point, ATTIC);
}

#[tokio::test]
async fn device_learns_no_names_from_a_refusal() {
    let world = World::with_archive().await;
    let tablet = world.enroll("tablet").await;
    world.patch("/api/v1/destinations/1", &json!({ "offered": false })).send().await;
    let refusal = request_of_device(&world, tablet).send().await.json();
    assert_eq!(refusal["detail"], "Destination 1 is not offered for new archives.");
}

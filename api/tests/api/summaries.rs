//! The summaries of the fleet: its map, its forecast and its last backups.

use axum::http::Method;
use bursar_domain::{
    Actor, Duty, ServerId, StorePointId,
    archive::{DAY_MS, Damage, Report},
    repository::Usage,
    store_point,
};
use serde_json::{Value, json};

use crate::support::{
    World,
    archives::{ATTIC, SHELF},
};

/// Reports the used bytes of disks with 1,000 bytes each, and samples them.
fn sample(world: &World, used: &[(StorePointId, u64)]) {
    used.iter().for_each(|(id, bytes)| world.report_space(*id, 1_000, 1_000 - bytes));
    let store_points = used.iter().map(|(id, _)| *id).collect();
    world.authority.command(Actor::Duty(Duty::Archives), store_point::Command::Sample { store_points }.into());
}

async fn forecast(world: &World) -> Value {
    world.read("capacity/forecast").await["destinations"][0].clone()
}

async fn states(world: &World) -> Value {
    let counted = world.read("last-backups").await;
    counted["states"].as_array().unwrap().iter().map(|it| json!([it["state"], it["devices"]])).collect()
}

#[tokio::test]
async fn forecast_needs_a_day_and_continues_the_growth() {
    let world = World::with_archive().await;
    sample(&world, &[(SHELF, 50), (ATTIC, 50)]);
    let first = forecast(&world).await;
    assert_eq!(json!([first["room_bytes"], first["growth_bytes_per_day"], first["full_at"]]), json!([1_800, null, null]));

    world.clock.advance_ms(2 * DAY_MS);
    sample(&world, &[(SHELF, 250), (ATTIC, 50)]);
    let later = forecast(&world).await;
    assert_eq!(json!([later["room_bytes"], later["growth_bytes_per_day"]]), json!([1_600, 100]));
    assert_eq!(later["full_at"], "2026-01-19T00:00:00.000Z");
    assert_eq!(later["first_full"]["store_point"]["id"], SHELF.0);
    assert_eq!(later["first_full"]["full_at"], "2026-01-10T00:00:00.000Z");
    assert_eq!(later["history"].as_array().unwrap().iter().map(|day| &day["used_bytes"]).collect::<Vec<_>>(), [100, 100, 300]);
}

#[tokio::test]
async fn new_disk_and_moved_archives_are_no_growth() {
    let world = World::with_archive().await;
    for used in [&[(SHELF, 500)][..], &[(SHELF, 500), (ATTIC, 100)], &[(SHELF, 300), (ATTIC, 300)]] {
        world.clock.advance_ms(DAY_MS);
        sample(&world, used);
    }
    let forecast = forecast(&world).await;
    assert_eq!(json!([forecast["growth_bytes_per_day"], forecast["full_at"]]), json!([0, null]));
}

#[tokio::test]
async fn purge_hides_no_growth_and_an_offline_disk_has_no_room() {
    let world = World::with_archive().await;
    for used in [900, 100, 110, 120, 130, 140, 150, 160, 170] {
        world.clock.advance_ms(DAY_MS);
        sample(&world, &[(SHELF, used)]);
    }
    assert_eq!(forecast(&world).await["growth_bytes_per_day"], 10);
    world.mark_offline(ServerId(1));
    assert_eq!(forecast(&world).await["room_bytes"], 0);
}

#[tokio::test]
async fn lost_archive_counts_as_damaged() {
    let (world, operator) = World::before_mirroring(false).await;
    world.mark_offline(ServerId(1));
    world.post_without_body("/api/v1/store-points/1/abandon").send().await;
    world.carry_out_plan();
    assert_eq!(world.read("archives/1").await["state"], "lost");
    let own = world.request(Method::GET, "/api/v1/last-backups").bearer(&operator).send().await.json();
    assert_eq!(own["states"], json!([{ "state": "damaged", "devices": 1 }]));
}

#[tokio::test]
async fn backup_ages_even_while_its_server_is_offline() {
    let (world, _) = World::before_mirroring(true).await;
    assert_eq!(states(&world).await, json!([["missing", 1]]));
    let (home, last_snapshot) = (world.home(1), Some(world.authority.state().time()));
    world.report_on_archives(
        home.server,
        Report::Usage { copy: home.copy, usage: Usage { snapshots: 1, last_snapshot, ..Usage::EMPTY } },
    );
    world.mark_offline(home.server);
    for expected in ["recent", "older", "older", "overdue"] {
        assert_eq!(states(&world).await, json!([[expected, 1]]));
        world.clock.advance_ms(DAY_MS);
    }
}

#[tokio::test]
async fn devices_without_a_usable_backup_come_first() {
    let (world, operator) = World::before_mirroring(false).await;
    world.enroll("tablet").await;
    assert_eq!(states(&world).await, json!([["undated", 1], ["missing", 1]]));
    world.report_damage(1, Damage::Missing);
    let worst = world.read("last-backups").await["worst"].clone();
    assert_eq!(json!([worst[0]["device"]["name"], worst[1]["state"]]), json!(["tablet", "damaged"]));

    let own = world.request(Method::GET, "/api/v1/last-backups").bearer(&operator).send().await.json();
    assert_eq!(own["states"], json!([{ "state": "damaged", "devices": 1 }]));
    world.post_without_body("/api/v1/devices/2/deactivate").send().await;
    assert_eq!(states(&world).await, json!([["damaged", 1]]));
}

#[tokio::test]
async fn map_marks_a_fault_up_to_its_destination() {
    let (world, _) = World::mirrored(false).await;
    let states = async || {
        let main = world.read("fleet-map").await["destinations"][0].clone();
        let first = &main["servers"][0];
        json!([main["destination"]["state"], first["server"]["state"], first["store_points"][0]["state"]])
    };
    assert_eq!(states().await, json!(["online", "online", "online"]));
    world.mark_offline(ServerId(1));
    assert_eq!(states().await, json!(["degraded", "offline", "offline"]));
    world.mark_offline(ServerId(3));
    assert_eq!(states().await, json!(["offline", "offline", "offline"]));
}

#[tokio::test]
async fn operator_sees_only_the_summaries_of_the_own_site() {
    let (world, operator) = World::mirrored(false).await;
    sample(&world, &[(StorePointId(1), 10), (StorePointId(2), 10)]);
    let get = async |path: &str| world.request(Method::GET, &format!("/api/v1/{path}")).bearer(&operator).send().await.json();
    let (map, forecast) = (get("fleet-map").await, get("capacity/forecast").await);
    assert_eq!([&map, &forecast].map(|summary| summary["destinations"].as_array().unwrap().len()), [1, 1]);
    let mirror = &map["destinations"][0]["mirror"];
    assert_eq!(json!([mirror["target"]["id"], mirror["target"]["name"], mirror["archives"]["in_sync"]]), json!([2, null, 1]));
    assert_eq!(get("capacity/forecast?destination=2").await["destinations"], json!([]));
}

//! Disk space of the fleet and of its destinations.

use std::collections::BTreeMap;

use axum::http::{Method, StatusCode};
use bursar_domain::ServerId;
use bursar_wire::{
    capacity::{Capacity, DestinationCapacity, DiskSpace},
    servers::{ObservationsError, ServerObservations, ServerObserved, StorePointObserved},
};

use crate::{permissions::two_sites, support::World};

/// Lets the leader observe store points, given as server, store point and device. Each has 10 of 100 bytes free, and uses 1.
fn observe(world: &World, store_points: &[(u64, u64, Option<u64>)]) {
    let mut by_server = BTreeMap::new();
    for &(server, store_point, device) in store_points {
        let server = by_server.entry(server).or_insert_with(|| ServerObserved {
            heard_ms_ago: 1,
            version: "0.1.0".into(),
            position: None,
            store_points: BTreeMap::new(),
            ports_tried: 0,
            ports_closed: 0,
            secondary_only: false,
        });
        server.store_points.insert(store_point, StorePointObserved { free_bytes: 10, total_bytes: 100, used_bytes: 1, device });
    }
    *world.fleet.observations.lock().unwrap() = Ok(ServerObservations { by_server });
}

fn space(file_systems: u64, observed: u64, omitted: u64) -> DiskSpace {
    DiskSpace {
        free_bytes: 10 * file_systems,
        total_bytes: 100 * file_systems,
        used_bytes: observed,
        store_points: observed + omitted,
        store_points_omitted: omitted,
    }
}

async fn read(world: &World, token: &str, query: &str) -> Capacity {
    let response = world.request(Method::GET, &format!("/api/v1/capacity?{query}")).bearer(token).send().await;
    assert_eq!(response.status, StatusCode::OK, "{response:?}");
    serde_json::from_slice(&response.body).unwrap()
}

#[tokio::test]
async fn each_file_system_of_a_server_counts_once() {
    // given
    let (world, _) = two_sites().await;
    for name in ["same-disk", "unknown-disk", "other-unknown-disk"] {
        world.store_point(ServerId(1), name);
    }
    observe(&world, &[(1, 1, Some(7)), (2, 2, Some(7)), (1, 3, Some(7)), (1, 4, None), (1, 5, None)]);
    // when
    let capacity = read(&world, &world.token, "").await;
    // then
    let destinations = vec![
        DestinationCapacity { id: 1, name: "vault 1".into(), space: space(3, 4, 0) },
        DestinationCapacity { id: 2, name: "vault 2".into(), space: space(1, 1, 0) },
    ];
    assert_eq!(capacity, Capacity { total: space(4, 5, 0), destinations, observed_absent: None });
}

#[tokio::test]
async fn offline_and_unobserved_store_points_are_omitted() {
    // given
    let (world, _) = two_sites().await;
    world.store_point(ServerId(1), "unobserved");
    world.store_point(ServerId(1), "retired");
    assert_eq!(world.delete("/api/v1/store-points/4").send().await.status, StatusCode::NO_CONTENT);
    observe(&world, &[(1, 1, None), (2, 2, None), (1, 4, None)]);
    world.mark_offline(ServerId(2));
    // when
    let capacity = read(&world, &world.token, "").await;
    // then
    assert_eq!(capacity.total, space(1, 1, 2));
}

#[tokio::test]
async fn site_operator_sees_only_the_capacity_of_the_own_site() {
    // given
    let (world, operator) = two_sites().await;
    observe(&world, &[(1, 1, None), (2, 2, None)]);
    // when
    let capacity = read(&world, &operator, "").await;
    // then
    assert_eq!(capacity.total, space(1, 1, 0));
    assert_eq!(capacity.destinations.iter().map(|destination| destination.id).collect::<Vec<_>>(), [1]);
}

#[tokio::test]
async fn missing_observations_are_explained() {
    // given
    let (world, _) = two_sites().await;
    *world.fleet.observations.lock().unwrap() = Err(ObservationsError("no leader".into()));
    for (query, reason) in [("", "no leader"), ("consistency=stale", "a stale read")] {
        // when
        let capacity = read(&world, &world.token, query).await;
        // then
        assert_eq!(capacity.total, space(0, 0, 2));
        assert!(capacity.observed_absent.unwrap().contains(reason), "{query}");
    }
}

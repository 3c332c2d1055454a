//! The destinations with their servers and store points, in one response.

use std::{cmp::Reverse, collections::BTreeMap, sync::Arc};

use axum::extract::State;
use bursar_domain::{
    LedgerTime, ObjectRef, ServerId,
    destination::{self, Destination},
    server::Server,
    store_point,
};
use bursar_wire::{
    fleet_map::{
        DETAILED_SERVERS_MAX, FleetMap, FleetMapDetails, MapDestination, MapItem, MapMirror, MapServer, MapState,
        STORE_POINTS_MAX, UnreachableMirrors,
    },
    objects::NamedObject,
    protection::{MirrorCounts, with_unreachable_mirror},
    query::CurrentQuery,
    servers::ServerObservations,
};
use utoipa_axum::{router::OpenApiRouter, routes};

use super::capacity::{SpaceSum, observations};
use crate::{
    api::Service,
    auth::{
        authentication::Caller,
        visibility::{Visibility, Visible},
    },
    http::{
        parameters::Parameters,
        response::{self, HandlerResult},
    },
};

pub(super) fn routes() -> OpenApiRouter<Service> {
    OpenApiRouter::new().routes(routes!(read))
}

/// Get the destinations with their servers, store points and mirrors, each with its state and its disk space.
///
/// The sizes are the leader's observations of the online store points. They are included only in linearizable reads.
#[utoipa::path(get, path = "/api/v1/fleet-map", tag = "destinations", operation_id = "read_fleet_map", params(CurrentQuery),
    security(("token" = ["storage.store_point.read"])),
    responses((status = 200, description = "The map.", body = FleetMapDetails)))]
async fn read(State(service): State<Service>, caller: Caller, Parameters(query): Parameters<CurrentQuery>) -> HandlerResult {
    let state = service.read_current(caller, &query).await?;
    let (observed, now) = (observations(&service, caller, &query).await?, service.authority.time());
    let work = move || {
        let visibility = Visibility::of(caller, Arc::clone(&state));
        let mapper = Mapper { visible: visibility.within(&state), observed: observed.as_ref().ok(), now };
        let shown = state.destinations().iter().filter(|row| mapper.visible.includes::<Destination>(row));
        let destinations = shown.map(|row| mapper.destination(row)).collect();
        let unreachable_mirrors = mapper.unreachable_mirrors();
        let map = FleetMap { destinations, observed_absent: observed.err() };
        Ok(response::json(&state, &FleetMapDetails { map, unreachable_mirrors }))
    };
    service.compute(&service.summaries, caller.deadline, work).await
}

/// A destination is the smallest scope of a grant, so all its parts are visible with it.
struct Mapper<'m> {
    visible: Visible<'m>,
    observed: Option<&'m ServerObservations>,
    now: LedgerTime,
}

impl Mapper<'_> {
    fn destination(&self, row: &Destination) -> MapDestination {
        let (state, mut sum) = (self.visible.shown, SpaceSum::default());
        let present: Vec<_> = destination::servers(state, row.id).filter(|server| server.is_present()).collect();
        let is_detailed = present.len() <= DETAILED_SERVERS_MAX;
        let works = |server: ServerId| store_point::of_server(state, server).any(|disk| store_point::is_readable(state, disk.id));
        let has_working_disk = present.iter().any(|server| works(server.id));
        let mut servers: Vec<_> = present.into_iter().map(|server| self.server(server, is_detailed, &mut sum)).collect();
        servers.sort_by_key(|row| row.server.id);
        let map_state = match MapState::of_destination(&servers) {
            MapState::Degraded if !has_working_disk => MapState::Offline,
            other => other,
        };
        MapDestination {
            destination: self.item(row.id.into(), map_state, &sum),
            site: self.named(row.site.into()),
            mirror: row.mirroring.settings.map(|settings| MapMirror {
                target: self.named(settings.target.into()),
                archives: MirrorCounts::of_destination(state, row.id, self.now),
            }),
            servers,
        }
    }

    fn unreachable_mirrors(&self) -> Vec<UnreachableMirrors> {
        let mut counts: BTreeMap<u64, u64> = BTreeMap::new();
        for archive in with_unreachable_mirror(self.visible.shown) {
            if self.visible.includes_object(archive.destination.into()) {
                *counts.entry(archive.destination.0).or_default() += 1;
            }
        }
        counts.into_iter().map(|(destination, archives)| UnreachableMirrors { destination, archives }).collect()
    }

    fn server(&self, row: &Server, is_detailed: bool, of_destination: &mut SpaceSum) -> MapServer {
        let (mut sum, mut store_points) = (SpaceSum::default(), Vec::new());
        for store_point in store_point::of_server(self.visible.shown, row.id) {
            let mut own = SpaceSum::default();
            [&mut own, &mut sum, of_destination].into_iter().for_each(|sum| sum.add(store_point, self.observed));
            store_points.push(self.item(store_point.id.into(), MapState::of_store_point(store_point), &own));
        }
        let state = MapState::of_server(row, &store_points);
        store_points.retain(|item| is_detailed || (state == MapState::Degraded && item.state.is_fault()));
        store_points.sort_by_key(|item| (Reverse(Some(item.state).filter(|state| state.is_fault())), item.id));
        store_points.truncate(STORE_POINTS_MAX);
        MapServer { server: self.item(row.id.into(), state, &sum), store_points }
    }

    fn item(&self, object: ObjectRef, state: MapState, sum: &SpaceSum) -> MapItem {
        MapItem { id: object.number(), name: self.visible.shown.name_of(object).unwrap_or_default(), state, space: sum.space }
    }

    fn named(&self, object: ObjectRef) -> NamedObject {
        let named = NamedObject::of(self.visible.shown, object);
        NamedObject { name: named.name.filter(|_| self.visible.includes_object(object)), ..named }
    }
}

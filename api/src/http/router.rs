//! All routes and their middleware.

use std::sync::LazyLock;

use axum::{
    Router,
    extract::{Request, State},
    handler::Handler,
    http::{HeaderValue, Method, Uri},
    middleware::{Next, from_fn_with_state},
    response::{IntoResponse, Response},
};
use bursar_wire::header::{LEADER, REVISION};
use tokio::time::Instant;
use utoipa_axum::router::OpenApiRouter;

use crate::{
    api::{Api, Service},
    auth::{
        authentication::{admit_device, admit_unauthenticated, guard},
        route_permissions::RoutePermissions,
        single_sign_on,
    },
    events,
    http::{failure::Failure, parsing::abridged, response::header_value},
    openapi,
    routes::{self, health, support_bundle, test_messages},
};

/// The HTTP services of a node, which share their limits.
pub struct Routers {
    pub api: Router,
    /// Only the routes that devices use, for a port of their own.
    pub devices: Router,
}

/// The HTTP service of the API.
pub fn router(api: Api) -> Router {
    routers(api).api
}

/// The HTTP services. All routes need a token and the permission that they declare, except those listed as open.
pub fn routers(api: Api) -> Routers {
    let Handlers { guarded, open, devices, health, permissions } = HANDLERS.clone();
    let service = Service::new(api, permissions);
    let observer = from_fn_with_state(service.clone(), observe);
    let devices = devices.route_layer(from_fn_with_state(service.clone(), admit_device)).route_layer(observer.clone());
    let open = open.route_layer(from_fn_with_state(service.clone(), admit_unauthenticated));
    let unguarded = open.merge(health).route_layer(observer.clone()).merge(devices.clone());
    let complete = |routes: Router<Service>| {
        routes
            .fallback(no_such_path.layer(observer.clone()))
            .method_not_allowed_fallback(method_not_allowed.layer(observer.clone()))
            .with_state(service.clone())
    };
    let guarded = guarded.route_layer(from_fn_with_state(service.clone(), observe_and_guard));
    Routers { api: complete(guarded.merge(unguarded)), devices: complete(devices) }
}

/// [`Routes`] without their descriptions.
#[derive(Clone)]
struct Handlers {
    guarded: Router<Service>,
    open: Router<Service>,
    devices: Router<Service>,
    health: Router<Service>,
    permissions: RoutePermissions,
}

/// Built once, because the descriptions are large and a process can start many nodes.
static HANDLERS: LazyLock<Handlers> = LazyLock::new(|| {
    let Routes { guarded, open, devices, health } = documented();
    let permissions = RoutePermissions::of(guarded.get_openapi());
    Handlers { guarded: guarded.into(), open: open.into(), devices: devices.into(), health: health.into(), permissions }
});

/// The routes with their descriptions.
pub(crate) struct Routes {
    /// Routes that need a token. They have many permits for concurrent requests.
    pub(crate) guarded: OpenApiRouter<Service>,
    /// Routes that need no token. Requests without a known token have few permits.
    pub(crate) open: OpenApiRouter<Service>,
    /// Routes for devices, which have their own credentials and permits.
    pub(crate) devices: OpenApiRouter<Service>,
    /// Health routes. They need no permits, so the node can be monitored even if it is overloaded.
    pub(crate) health: OpenApiRouter<Service>,
}

pub(crate) fn documented() -> Routes {
    let guarded = routes::routes().merge(routes::status::routes()).merge(events::routes()).merge(support_bundle::routes());
    let guarded = guarded.merge(test_messages::routes()).merge(single_sign_on::routes());
    let open = OpenApiRouter::new()
        .merge(routes::tokens::open_routes())
        .merge(single_sign_on::open_routes())
        .merge(routes::status::open_routes())
        .merge(openapi::open_routes());
    Routes { guarded, open, devices: routes::device_routes(), health: health::routes() }
}

async fn no_such_path(uri: Uri) -> Failure {
    Failure::no_such_path(&abridged(uri.path()))
}

async fn method_not_allowed(method: Method) -> Failure {
    Failure::method_not_allowed(&abridged(method.as_str()))
}

async fn observe(State(service): State<Service>, request: Request, next: Next) -> Response {
    let (started, method) = (Instant::now(), request.method().clone());
    add_headers_and_metrics(&service, &method, started, next.run(request).await)
}

/// One layer for both, because each layer clones and boxes those below it for every request.
async fn observe_and_guard(State(service): State<Service>, request: Request, next: Next) -> Response {
    let (started, method) = (Instant::now(), request.method().clone());
    add_headers_and_metrics(&service, &method, started, guard(&service, request, next).await.into_response())
}

/// Records metrics and adds the headers with this node's revision and leader.
fn add_headers_and_metrics(service: &Service, method: &Method, started: Instant, mut response: Response) -> Response {
    let headers = response.headers_mut();
    if !headers.contains_key(REVISION) {
        headers.insert(REVISION, header_value(service.authority.latest().cursor()));
    }
    if let Some(leader) = service.authority.leader() {
        headers.insert(LEADER, HeaderValue::from(leader.0));
    }
    service.metrics.record_request(method, response.status(), started.elapsed());
    response
}

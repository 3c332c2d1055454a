//! The OpenAPI document, generated from the handlers and types.

mod responses;

use axum::{
    extract::State,
    http::{HeaderValue, header},
    response::{IntoResponse, Response},
};
use bursar_wire::{
    Problem,
    header::{IDEMPOTENCY_KEY, TIMEOUT_MS, TIMEOUT_MS_FORMER},
    page::DryRun,
    query::MutationQuery,
};
use utoipa::{
    IntoParams, OpenApi as _, PartialSchema, ToSchema,
    openapi::{
        KnownFormat, Object, ObjectBuilder, OpenApi, RefOr, Schema, SchemaFormat, Type,
        path::{Operation, Parameter, ParameterBuilder, ParameterIn, PathItem},
        security::{Http, HttpAuthScheme, SecurityRequirement, SecurityScheme},
    },
};
use utoipa_axum::{router::OpenApiRouter, routes};

use crate::{
    api::Service,
    auth::route_permissions,
    http::router::{self, Routes},
};
use responses::OperationKind;

/// The name of the security scheme in the document. Handlers declare their permission for `token`.
const BEARER: &str = "bearer";
/// The security scheme of the routes that devices use. Handlers declare it by this name.
const DEVICE: &str = "device";

#[derive(utoipa::OpenApi)]
#[openapi(
    info(
        title = "Bursar",
        description = "Bursar is the replicated authority of a private backup-storage fleet. Every node accepts every request. \
            Lists are paginated. Changes are idempotent with an `Idempotency-Key`, conditional with `If-Match`, and can be \
            tried with `dry_run=true`. Every error response says what failed, why, and what to do next.",
        license(name = "Apache-2.0", identifier = "Apache-2.0"),
    ),
    components(schemas(Problem, DryRun))
)]
struct Base;

/// Describes the contents of a file in the OpenAPI document.
pub(crate) enum Contents {}

impl PartialSchema for Contents {
    fn schema() -> RefOr<Schema> {
        ObjectBuilder::new().schema_type(Type::String).format(Some(SchemaFormat::KnownFormat(KnownFormat::Binary))).into()
    }
}

impl ToSchema for Contents {}

/// The OpenAPI 3.1 document of all routes. The output is deterministic.
pub fn openapi() -> OpenApi {
    let Routes { guarded, open, devices, health } = router::documented();
    let (_, mut guarded) = guarded.split_for_parts();
    let (_, mut open) = open.merge(devices).split_for_parts();
    let (_, mut health) = health.split_for_parts();
    for (_, operation) in guarded.paths.paths.values_mut().flat_map(operations) {
        require_token(operation);
        describe_timeout(operation);
    }
    for (path, item) in &mut guarded.paths.paths {
        if let Some(operation) = item.get.as_mut().filter(|_| responses::shows_object(path)) {
            describe_conditional_read(operation);
        }
    }
    for (routes, reading) in
        [(&mut guarded, OperationKind::Read), (&mut open, OperationKind::PublicRead), (&mut health, OperationKind::Health)]
    {
        for (changes, operation) in routes.paths.paths.values_mut().flat_map(operations) {
            let kind = match changes {
                true if responses::is_upload(operation) => OperationKind::Upload,
                true => OperationKind::Change,
                false => reading,
            };
            if kind == OperationKind::Change {
                describe_change(operation);
            }
            responses::describe_problems(operation, kind);
        }
    }
    let mut document = Base::openapi();
    document.info.version = env!("CARGO_PKG_VERSION").to_owned();
    document.merge(guarded);
    document.merge(open);
    document.merge(health);
    if let Some(components) = &mut document.components {
        responses::define_problems(components);
        responses::name_stream_items(components);
        let scheme = SecurityScheme::Http(Http::new(HttpAuthScheme::Bearer));
        components.security_schemes.insert(BEARER.to_owned(), RefOr::T(scheme));
        let mut device = Http::new(HttpAuthScheme::Bearer);
        device.description = Some("For devices: `<device ID>.<secret>`.".to_owned());
        components.security_schemes.insert(DEVICE.to_owned(), RefOr::T(SecurityScheme::Http(device)));
    }
    document
}

pub(crate) fn open_routes() -> OpenApiRouter<Service> {
    OpenApiRouter::new().routes(routes!(document))
}

/// Get the OpenAPI document.
#[utoipa::path(get, path = "/api/v1/openapi.json", tag = "status", operation_id = "openapi",
    responses((status = 200, description = "This document.", body = Object)))]
async fn document(State(service): State<Service>) -> Response {
    let document = service.openapi_document.get_or_init(|| {
        let mut document = openapi();
        document.info.version.clone_from(&service.program.version);
        document.to_pretty_json().expect("the document serializes to JSON").into()
    });
    ([(header::CONTENT_TYPE, HeaderValue::from_static("application/json"))], document.clone()).into_response()
}

/// The operations of a path, each with whether it is a change.
fn operations(item: &mut PathItem) -> impl Iterator<Item = (bool, &mut Operation)> {
    let PathItem { get, put, post, delete, patch, .. } = item;
    let reading = get.iter_mut().map(|operation| (false, operation));
    let changing = [put, post, delete, patch].into_iter().flatten().map(|operation| (true, operation));
    reading.chain(changing)
}

/// Requires a token with the permission that the handler declares.
fn require_token(operation: &mut Operation) {
    operation.security = Some(vec![SecurityRequirement::new(BEARER, route_permissions::declared_names(operation))]);
}

/// Describes the timeout header of all authenticated requests.
fn describe_timeout(operation: &mut Operation) {
    let description = "Timeout of the request in milliseconds. If the node needs other nodes and they do not respond in time, \
                       the request fails with an error. The default and the maximum are 10000.";
    let former = "Former name of `x-bursar-timeout-ms`. It still works.";
    let parameters = operation.parameters.get_or_insert_default();
    parameters.push(header(TIMEOUT_MS, Type::Integer, description));
    parameters.push(header(TIMEOUT_MS_FORMER, Type::Integer, former));
}

fn header(name: &str, kind: Type, description: &str) -> RefOr<Parameter> {
    let parameter = ParameterBuilder::new().name(name).parameter_in(ParameterIn::Header).description(Some(description));
    RefOr::T(parameter.schema(Some(Object::with_type(kind))).build())
}

/// Describes the conditional read of an object.
fn describe_conditional_read(operation: &mut Operation) {
    let description = "The `ETag` of a previous response. If the response has not changed, the node returns 304 without a body.";
    operation.parameters.get_or_insert_default().push(header("if-none-match", Type::String, description));
    responses::describe_conditional_read(operation);
}

/// Describes the common parameters of all changes.
fn describe_change(operation: &mut Operation) {
    responses::describe_dry_run(operation);
    let text = |name, description| header(name, Type::String, description);
    let parameters = operation.parameters.get_or_insert_default();
    parameters.extend(MutationQuery::into_params(|| Some(ParameterIn::Query)).into_iter().map(RefOr::T));
    parameters.push(text(
        IDEMPOTENCY_KEY,
        "Identifies the request, 1 to 128 visible ASCII characters. A retry with the same key within an hour returns the \
         original outcome and is not carried out again. A different request with the same key is refused.",
    ));
    parameters.push(text(
        "if-match",
        "The `ETag` of the read that the change is based on, or the object's `etag` field in double quotes. The change fails \
         with 412 if the object itself has changed since; changes of other objects shown by the read do not matter. Only one \
         strong tag is supported, no list.",
    ));
}

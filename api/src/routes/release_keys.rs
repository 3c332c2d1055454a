use axum::extract::State;
use bursar_domain::{self as domain, Permission, ReleaseKeyId, release_key::ReleaseKey, table::Table};
use bursar_releases::PublicKey;
use bursar_wire::{
    FieldError,
    page::Page,
    query::{ListQuery, ReadQuery},
    release_keys::{self, AddReleaseKey},
};
use utoipa_axum::{router::OpenApiRouter, routes};

use crate::{
    api::Service,
    http::{parameters::Id, response::HandlerResult},
    read::resource::{Field, NameOf, ReadRequest, Resource, View},
    write::mutation::{Bodiless, Mutation},
};

impl Resource for ReleaseKey {
    type Representation = release_keys::ReleaseKey;

    const COLLECTION: &'static str = "release-keys";

    const READ: Permission = Permission::ReleaseRead;

    // The machines of all sites verify releases.
    const IS_SHARED: bool = true;

    const FIELDS: &'static [Field<Self>] =
        &[Field::number("id", |key| key.id.0.to_string()), Field::text("name", |key| key.name.to_string())];

    const NAME: Option<NameOf<Self>> = Some(|key| &key.name);

    fn routes() -> OpenApiRouter<Service> {
        OpenApiRouter::new().routes(routes!(list, add)).routes(routes!(read, remove))
    }

    fn table(state: &domain::State) -> &Table<Self> {
        state.release_keys()
    }

    fn show(&self, view: &View) -> Self::Representation {
        release_keys::ReleaseKey::of(view, self)
    }
}

/// List the keys that verify the signatures of releases.
///
/// Supported `filter` fields: `id`, `name`. Supported `sort` fields: `id`, `name`.
#[utoipa::path(get, path = "/api/v1/release-keys", tag = "release keys", operation_id = "list_release_keys", params(ListQuery),
    security(("token" = ["release.read"])),
    responses((status = 200, description = "A page of release keys.", body = Page<release_keys::ReleaseKey>)))]
async fn list(read_request: ReadRequest<ListQuery>) -> HandlerResult {
    read_request.list::<ReleaseKey>().await
}

/// Trust a key: releases that are signed with it can be added.
///
/// `public_key` can also have the contents of the file `minisign.pub`.
#[utoipa::path(post, path = "/api/v1/release-keys", tag = "release keys", operation_id = "add_release_key",
    request_body = AddReleaseKey, security(("token" = ["release.key.add"])),
    responses((status = 201, description = "The new release key.", body = release_keys::ReleaseKey)))]
async fn add(State(service): State<Service>, mutation: Mutation<AddReleaseKey>) -> HandlerResult {
    let AddReleaseKey { name, public_key } = mutation.body;
    let public_key = PublicKey::parse(&public_key).map_err(|error| FieldError::new("/public_key", format!("is {error}")))?;
    service.change(mutation.call, AddReleaseKey { name, public_key: public_key.to_string() }.command()).await
}

/// Get a release key.
#[utoipa::path(get, path = "/api/v1/release-keys/{id}", tag = "release keys", operation_id = "read_release_key",
    params(("id" = u64, Path), ReadQuery), security(("token" = ["release.read"])),
    responses((status = 200, description = "The release key.", body = release_keys::ReleaseKey)))]
async fn read(Id(id): Id, read_request: ReadRequest<ReadQuery>) -> HandlerResult {
    read_request.object(ReleaseKeyId(id)).await
}

/// Remove a release key. All releases that are signed with it must be withdrawn first.
#[utoipa::path(delete, path = "/api/v1/release-keys/{id}", tag = "release keys", operation_id = "remove_release_key",
    params(("id" = u64, Path)), security(("token" = ["release.key.remove"])),
    responses((status = 204, description = "The release key was removed.")))]
async fn remove(State(service): State<Service>, Id(id): Id, Bodiless(call): Bodiless) -> HandlerResult {
    service.change(call, release_keys::remove(ReleaseKeyId(id))).await
}

use axum::extract::State;
use bursar_domain::{self as domain, Permission, SiteId, site::Site, table::Table};
use bursar_wire::{
    page::Page,
    query::{ListQuery, ReadQuery},
    sites::{self, CreateSite, EditSite},
};
use utoipa_axum::{router::OpenApiRouter, routes};

use crate::{
    api::Service,
    http::{parameters::Id, response::HandlerResult},
    read::resource::{Field, NameOf, ReadRequest, Resource, View},
    write::mutation::{Bodiless, Mutation},
};

impl Resource for Site {
    type Representation = sites::Site;

    const COLLECTION: &'static str = "sites";

    const READ: Permission = Permission::SiteRead;

    const FIELDS: &'static [Field<Self>] =
        &[Field::number("id", |site| site.id.0.to_string()), Field::text("name", |site| site.name.to_string())];

    const NAME: Option<NameOf<Self>> = Some(|site| &site.name);

    fn routes() -> OpenApiRouter<Service> {
        OpenApiRouter::new().routes(routes!(list, create)).routes(routes!(read, edit, remove))
    }

    fn table(state: &domain::State) -> &Table<Self> {
        state.sites()
    }

    fn show(&self, view: &View) -> Self::Representation {
        sites::Site::of(view, self)
    }
}

/// List sites.
///
/// Supported `filter` fields: `id`, `name`. Supported `sort` fields: `id`, `name`.
#[utoipa::path(get, path = "/api/v1/sites", tag = "sites", operation_id = "list_sites", params(ListQuery),
    security(("token" = ["site.read"])),
    responses((status = 200, description = "A page of sites.", body = Page<sites::Site>)))]
async fn list(read_request: ReadRequest<ListQuery>) -> HandlerResult {
    read_request.list::<Site>().await
}

/// Create a site.
#[utoipa::path(post, path = "/api/v1/sites", tag = "sites", operation_id = "create_site", request_body = CreateSite,
    security(("token" = ["site.add"])),
    responses((status = 201, description = "The new site.", body = sites::Site)))]
async fn create(State(service): State<Service>, mutation: Mutation<CreateSite>) -> HandlerResult {
    service.change(mutation.call, mutation.body.command()).await
}

/// Get a site.
#[utoipa::path(get, path = "/api/v1/sites/{id}", tag = "sites", operation_id = "read_site", params(("id" = u64, Path), ReadQuery),
    security(("token" = ["site.read"])),
    responses((status = 200, description = "The site.", body = sites::Site)))]
async fn read(Id(id): Id, read_request: ReadRequest<ReadQuery>) -> HandlerResult {
    read_request.object(SiteId(id)).await
}

/// Change a site.
#[utoipa::path(patch, path = "/api/v1/sites/{id}", tag = "sites", operation_id = "edit_site", params(("id" = u64, Path)),
    request_body = EditSite,
    security(("token" = ["site.edit"])),
    responses((status = 200, description = "The updated site.", body = sites::Site)))]
async fn edit(State(service): State<Service>, Id(id): Id, mutation: Mutation<EditSite>) -> HandlerResult {
    service.change(mutation.call, mutation.body.command(SiteId(id))).await
}

/// Remove an unused site.
#[utoipa::path(delete, path = "/api/v1/sites/{id}", tag = "sites", operation_id = "remove_site", params(("id" = u64, Path)),
    security(("token" = ["site.remove"])),
    responses((status = 204, description = "The site was removed.")))]
async fn remove(State(service): State<Service>, Id(id): Id, Bodiless(call): Bodiless) -> HandlerResult {
    service.change(call, sites::remove(SiteId(id))).await
}

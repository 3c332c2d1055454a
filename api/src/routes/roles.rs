use axum::extract::State;
use bursar_domain::{self as domain, Permission, RoleId, role::Role, table::Table};
use bursar_wire::{
    page::Page,
    query::{ListQuery, ReadQuery},
    roles::{self, CreateRole, EditRole, PermissionInfo},
};
use utoipa_axum::{router::OpenApiRouter, routes};

use crate::{
    api::Service,
    http::{
        parameters::Id,
        response::{self, HandlerResult},
    },
    read::resource::{Field, NameOf, ReadRequest, Resource, View},
    write::mutation::{Bodiless, Mutation},
};

impl Resource for Role {
    type Representation = roles::Role;

    const COLLECTION: &'static str = "roles";

    const READ: Permission = Permission::RoleRead;

    const FIELDS: &'static [Field<Self>] = &[
        Field::number("id", |role| role.id.0.to_string()),
        Field::text("name", |role| role.name.to_string()),
        Field::flag("built_in", |role| role.built_in.to_string()),
    ];

    const NAME: Option<NameOf<Self>> = Some(|role| &role.name);

    fn routes() -> OpenApiRouter<Service> {
        OpenApiRouter::new().routes(routes!(list, create)).routes(routes!(read, edit, remove)).routes(routes!(list_permissions))
    }

    fn table(state: &domain::State) -> &Table<Self> {
        state.roles()
    }

    fn show(&self, view: &View) -> Self::Representation {
        roles::Role::of(view, self)
    }
}

/// List roles.
///
/// Supported `filter` fields: `id`, `name`, `built_in` (`true` or `false`). Supported `sort` fields: `id`, `name`.
#[utoipa::path(get, path = "/api/v1/roles", tag = "roles", operation_id = "list_roles", params(ListQuery),
    security(("token" = ["role.read"])),
    responses((status = 200, description = "A page of roles.", body = Page<roles::Role>)))]
async fn list(read_request: ReadRequest<ListQuery>) -> HandlerResult {
    read_request.list::<Role>().await
}

/// Create a role as a copy of another one.
#[utoipa::path(post, path = "/api/v1/roles", tag = "roles", operation_id = "create_role", request_body = CreateRole,
    security(("token" = ["role.add"])),
    responses((status = 201, description = "The new role.", body = roles::Role)))]
async fn create(State(service): State<Service>, mutation: Mutation<CreateRole>) -> HandlerResult {
    service.change(mutation.call, mutation.body.command()).await
}

/// Get a role.
#[utoipa::path(get, path = "/api/v1/roles/{id}", tag = "roles", operation_id = "read_role", params(("id" = u64, Path), ReadQuery),
    security(("token" = ["role.read"])),
    responses((status = 200, description = "The role.", body = roles::Role)))]
async fn read(Id(id): Id, read_request: ReadRequest<ReadQuery>) -> HandlerResult {
    read_request.object(RoleId(id)).await
}

/// Change a role that is not built in.
#[utoipa::path(patch, path = "/api/v1/roles/{id}", tag = "roles", operation_id = "edit_role", params(("id" = u64, Path)),
    request_body = EditRole, security(("token" = ["role.edit"])),
    responses((status = 200, description = "The updated role.", body = roles::Role)))]
async fn edit(State(service): State<Service>, Id(id): Id, mutation: Mutation<EditRole>) -> HandlerResult {
    service.change(mutation.call, mutation.body.command(RoleId(id))).await
}

/// Remove an unused role that is not built in.
#[utoipa::path(delete, path = "/api/v1/roles/{id}", tag = "roles", operation_id = "remove_role", params(("id" = u64, Path)),
    security(("token" = ["role.remove"])),
    responses((status = 204, description = "The role was removed.")))]
async fn remove(State(service): State<Service>, Id(id): Id, Bodiless(call): Bodiless) -> HandlerResult {
    service.change(call, roles::remove(RoleId(id))).await
}

/// List the permissions that roles can include, ordered by name. The list has a single page.
#[utoipa::path(get, path = "/api/v1/permissions", tag = "roles", operation_id = "list_permissions",
    security(("token" = ["own"])),
    responses((status = 200, description = "All permissions.", body = Page<PermissionInfo>)))]
async fn list_permissions(State(service): State<Service>) -> HandlerResult {
    let state = service.authority.latest();
    let items: Vec<_> = Permission::ALL.iter().copied().map(PermissionInfo::from).collect();
    Ok(response::json(&state, &Page { items, next_page_token: None, revision: state.cursor().to_string() }))
}

use axum::extract::State;
use bursar_domain::{
    self as domain, OperationId, Permission,
    operation::{Operation, Task},
    table::Table,
};
use bursar_wire::{
    operations::{self, OperationStatus, OperationTask},
    page::Page,
    query::{ListQuery, ReadQuery},
};
use utoipa_axum::{router::OpenApiRouter, routes};

use crate::{
    api::Service,
    http::{parameters::Id, response::HandlerResult},
    read::resource::{Field, ReadRequest, Resource, View},
    write::mutation::Bodiless,
};

impl Resource for Operation {
    type Representation = operations::Operation;

    const COLLECTION: &'static str = "operations";

    const READ: Permission = Permission::OperationRead;

    const FIELDS: &'static [Field<Self>] = &[
        Field::number("id", |operation| operation.id.0.to_string()),
        Field::one_of("status", &["running", "succeeded", "failed", "cancelled"], |operation| {
            OperationStatus::from(operation.status).as_str().to_owned()
        }),
        Field::one_of("kind", &["add_authority_node", "remove_authority_node", "join_server"], |operation| {
            OperationTask::from(operation.task).kind
        }),
    ];

    fn routes() -> OpenApiRouter<Service> {
        OpenApiRouter::new().routes(routes!(list)).routes(routes!(read)).routes(routes!(cancel))
    }

    fn table(state: &domain::State) -> &Table<Self> {
        state.operations()
    }

    fn show(&self, view: &View) -> Self::Representation {
        operations::Operation::of(view, self)
    }
}

/// List operations.
///
/// Supported `filter` fields: `id`, `status` (`running`, `succeeded`, `failed` or `cancelled`) and `kind` (`add_authority_node`,
/// `remove_authority_node` or `join_server`). Supported `sort` field: `id`.
#[utoipa::path(get, path = "/api/v1/operations", tag = "operations", operation_id = "list_operations", params(ListQuery),
    security(("token" = ["operation.read"])),
    responses((status = 200, description = "A page of operations.", body = Page<operations::Operation>)))]
async fn list(read_request: ReadRequest<ListQuery>) -> HandlerResult {
    read_request.list::<Operation>().await
}

/// Get an operation.
#[utoipa::path(get, path = "/api/v1/operations/{id}", tag = "operations", operation_id = "read_operation",
    params(("id" = u64, Path), ReadQuery),
    security(("token" = ["operation.read"])),
    responses((status = 200, description = "The operation.", body = operations::Operation)))]
async fn read(Id(id): Id, read_request: ReadRequest<ReadQuery>) -> HandlerResult {
    read_request.object(OperationId(id)).await
}

/// Cancel an operation.
///
/// If the cancellation needs work of its own, the response is the operation that does it. A node whose removal is cancelled
/// becomes a voter again, which requires feature level 2.
#[utoipa::path(post, path = "/api/v1/operations/{id}/cancel", tag = "operations", operation_id = "cancel_operation",
    params(("id" = u64, Path)),
    security(("token" = ["operation.cancel"])),
    responses(
        (status = 200, description = "The operation, cancelled or being cancelled.", body = operations::Operation),
        (status = 202, description = "The operation that carries out the cancellation.", body = operations::Operation)))]
async fn cancel(State(service): State<Service>, Id(id): Id, Bodiless(call): Bodiless) -> HandlerResult {
    let (id, state) = (OperationId(id), service.authority.latest());
    match state.operations().get(id).map(|operation| operation.task) {
        // Cancelling removes the node, which may already be a voter.
        Some(Task::AddAuthorityNode { node }) => service.remove_node(call, operations::cancel(id), node).await,
        _ => service.change(call, operations::cancel(id)).await,
    }
}

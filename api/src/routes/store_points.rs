//! Store points.

use std::{sync::Arc, time::Duration};

use axum::{body::Body, extract::State};
use bursar_domain::{
    self as domain, FieldFault, Permission, Rejection, ServerId, StorePointId, archive,
    excerpt::LISTED_MAX,
    store_point::{Condition, Findings, Found, StorePoint},
    table::Table,
};
use bursar_protocol::{Examined, PathWarning};
use bursar_wire::{
    FieldError,
    page::{Page, Warning},
    query::{ListQuery, ObservedQuery, ReadQuery},
    servers::ServerObservations,
    store_points::{
        self, AttachStorePoint, CreateStorePoint, CreatedStorePoint, EditStorePoint, StorePointCondition, StorePointDetails,
        StorePointIntent,
    },
};
use tokio::time::Instant;
use utoipa_axum::{router::OpenApiRouter, routes};

use super::{protection::abandonment_warnings, unknown_copies::other_copies};
use crate::{
    api::Service,
    http::{
        failure::Failure,
        parameters::Id,
        response::{self, HandlerResult},
    },
    read::resource::{Field, NameOf, PRESENT, ReadRequest, Resource, View},
    routes::servers::NOT_REPORTED,
    write::{
        mutation::{Bodiless, Mutation},
        mutation_handler::OutcomeSource,
    },
};

/// Timeout for a server's inspection of a path. The rest of the request's time is for the decision.
const INSPECTION_TIMEOUT: Duration = Duration::from_secs(6);

impl Resource for StorePoint {
    type Representation = store_points::StorePoint;

    const COLLECTION: &'static str = "store-points";

    const READ: Permission = Permission::StorePointRead;

    const FIELDS: &'static [Field<Self>] = &[
        Field::number("id", |store_point| store_point.id.0.to_string()),
        Field::text("name", |store_point| store_point.name.to_string()),
        Field::number("server", |store_point| store_point.server.0.to_string()),
        Field::text("path", |store_point| store_point.path.to_string()),
        Field::one_of("condition", &["creating", "failed", "online", "offline", "unknown"], |store_point| {
            StorePointCondition::of(store_point.condition, None).as_str().to_owned()
        }),
        Field::one_of("intent", &["active", "draining", "retired"], |store_point| {
            StorePointIntent::from(store_point.intent).as_str().to_owned()
        }),
        Field::flag("accepting_data", |store_point| store_point.flags.accepting_data.to_string()),
        Field::flag(PRESENT, |store_point| store_point.is_present().to_string()),
    ];

    const NAME: Option<NameOf<Self>> = Some(|store_point| &store_point.name);

    fn is_current(&self) -> bool {
        self.is_present()
    }

    fn routes() -> OpenApiRouter<Service> {
        OpenApiRouter::new()
            .routes(routes!(list))
            .routes(routes!(create))
            .routes(routes!(read, edit, remove))
            .routes(routes!(drain))
            .routes(routes!(activate))
            .routes(routes!(abandon))
            .routes(routes!(attach))
    }

    fn table(state: &domain::State) -> &Table<Self> {
        state.store_points()
    }

    fn show(&self, view: &View) -> Self::Representation {
        store_points::StorePoint::of(view, self)
    }
}

/// List store points. Retired ones are listed only with the filter `present=false`.
///
/// Supported `filter` fields: `id`, `name`, `server` (server ID), `path`, `condition` (`creating`, `failed`, `online`,
/// `offline` or `unknown`), `intent` (`active`, `draining` or `retired`), `accepting_data` and `present` (`true` or `false`).
/// Supported `sort` fields: `id`, `name`. With `observed=true`, each store point includes its disk usage.
#[utoipa::path(get, path = "/api/v1/store-points", tag = "store points", operation_id = "list_store_points",
    params(ListQuery, ObservedQuery),
    security(("token" = ["storage.store_point.read"])),
    responses((status = 200, description = "A page of store points.", body = Page<StorePointDetails>)))]
async fn list(read_request: ReadRequest<ListQuery>) -> HandlerResult {
    read_request.list_observed(details).await
}

/// Create a store point.
///
/// The server inspects the path first. It must be an existing, writable directory outside the server's data directory. The
/// request fails if the server does not respond. The server then creates the store point's directory directly below the path,
/// once. A path in memory, on a disk that is not mounted, or on the root file system causes a warning, in a dry run as well.
#[utoipa::path(post, path = "/api/v1/servers/{id}/store-points", tag = "store points", operation_id = "create_store_point",
    params(("id" = u64, Path)), request_body = CreateStorePoint,
    security(("token" = ["storage.store_point.add"])),
    responses((status = 201, description = "The new store point.", body = store_points::CreatedStorePoint)))]
async fn create(State(service): State<Service>, Id(id): Id, mutation: Mutation<CreateStorePoint>) -> HandlerResult {
    let (Mutation { call, body }, server) = (mutation, ServerId(id));
    let best_case = body.clone().command(server, best_findings(&body.path));
    if let Some(response) = service.precheck(&call, best_case, |_| Ok(())).await? {
        return Ok(response);
    }
    let inspection_deadline = call.deadline.min(Instant::now() + INSPECTION_TIMEOUT);
    let Examined { findings, warnings } = service.fleet.examine(server, &body.path, inspection_deadline).await?;
    let path_warnings: Vec<_> = warnings.into_iter().map(|found| warning(found, &body.path)).collect::<Result<_, _>>()?;
    let path = body.path.clone();
    let mut mutation_result = service.submit_or_dry_run(call, body.command(server, findings)).await?;
    if let Err(rejection @ Rejection::InvalidField { fault: FieldFault::PathMissing, .. }) = &mutation_result.outcome {
        return Err(Failure::path_missing(rejection, &path, server, &mutation_result.state));
    }
    if let Err(rejection @ Rejection::InvalidField { fault: FieldFault::NotWritable, .. }) = &mutation_result.outcome {
        let hint = format!(
            "Give the directory to the user that runs the server. With the package, run `chown bursar-storage: {}` there; a path \
             below /usr, /boot or /etc also needs ReadWritePaths in its unit.",
            bursar_net::shell::quoted(&path)
        );
        return Err(Failure::refused(rejection, &mutation_result.state).hint(&hint));
    }
    if let OutcomeSource::Predicted { warnings, .. } = &mut mutation_result.source {
        *warnings = path_warnings;
        return service.respond(mutation_result);
    }
    let created = mutation_result.outcome.as_ref().ok().map(|reply| StorePointId(reply.object.number()));
    let state = Arc::clone(&mutation_result.state);
    let mut response = service.respond(mutation_result)?;
    if let Some(row) = created.and_then(|created| state.store_points().get(created)).filter(|_| !path_warnings.is_empty()) {
        let store_point = store_points::StorePoint::of(&state, row);
        *response.body_mut() = Body::from(response::encode(&CreatedStorePoint { store_point, warnings: path_warnings }));
    }
    Ok(response)
}

/// Attach the directory of a former store point as a new store point, with all its archives.
///
/// The directory can be that of an abandoned store point, of one that a restore of the authority has lost, or of another cluster.
/// The server replaces its identity, and reports the archives in it. Lost archives come back; those that the ledger does not have
/// become unknown copies. The permissions are needed for the whole fleet. Requires feature level 6.
#[utoipa::path(post, path = "/api/v1/servers/{id}/store-points/attach", tag = "store points", operation_id = "attach_store_point",
    params(("id" = u64, Path)), request_body = AttachStorePoint,
    security(("token" = ["storage.store_point.add"])),
    responses((status = 201, description = "The new store point.", body = store_points::StorePoint),
        (status = 403, description = "The caller lacks the permission, or `storage.archive.purge`.")))]
async fn attach(State(service): State<Service>, Id(id): Id, mutation: Mutation<AttachStorePoint>) -> HandlerResult {
    let (Mutation { call, body }, server) = (mutation, ServerId(id));
    let best_case = body.clone().command(server, Findings { foreign_identity: true, ..best_findings(&body.directory) });
    if let Some(response) = service.precheck(&call, best_case, |_| Ok(())).await? {
        return Ok(response);
    }
    let inspection_deadline = call.deadline.min(Instant::now() + INSPECTION_TIMEOUT);
    let Examined { findings, .. } = service.fleet.examine(server, &body.directory, inspection_deadline).await?;
    service.change(call, body.command(server, findings)).await
}

/// Converts a finding about the path into a warning, or into an error if a store point can never work there.
fn warning(found: PathWarning, path: &str) -> Result<Warning, FieldError> {
    let (code, detail) = match found {
        PathWarning::DataDirectory { data_directory } => {
            let why = format!("must be outside the server's data directory {data_directory}, and must not contain it");
            return Err(FieldError::new("/path", why));
        }
        PathWarning::InMemory => {
            let detail = format!("{path} is in memory: backups there are lost when the server restarts.");
            ("data_in_memory", detail)
        }
        PathWarning::Unmounted { mount_point } => {
            let detail = format!(
                "No disk is mounted on {mount_point}, although /etc/fstab lists one. The store point would be created on the \
                 file system below and be hidden once the disk is mounted. Mount the disk first."
            );
            ("disk_not_mounted", detail)
        }
        PathWarning::RootFileSystem => {
            let detail = format!(
                "{path} is on the root file system. If archives fill it, the machine may stop working. Use a separate disk."
            );
            ("on_root_file_system", detail)
        }
    };
    Ok(Warning { code: code.to_owned(), detail })
}

/// The best possible findings for a path, used by the precheck.
fn best_findings(path: &str) -> Findings {
    Findings {
        found: Found::Directory,
        canonical_path: path.to_owned(),
        writable: true,
        within: None,
        foreign_identity: false,
        free_bytes: u64::MAX,
    }
}

/// Get a store point, with the leader's observations.
///
/// Observations are included only in linearizable reads of the current state.
#[utoipa::path(get, path = "/api/v1/store-points/{id}", tag = "store points", operation_id = "read_store_point",
    params(("id" = u64, Path), ReadQuery),
    security(("token" = ["storage.store_point.read"])),
    responses((status = 200, description = "The store point.", body = StorePointDetails)))]
async fn read(Id(id): Id, read_request: ReadRequest<ReadQuery>) -> HandlerResult {
    read_request.observed(StorePointId(id), details).await
}

/// A store point with the observations of its server, or the reason why there are none.
fn details(view: &View, row: &StorePoint, observed: Result<&ServerObservations, &str>) -> StorePointDetails {
    let observed = observed.map_err(str::to_owned).and_then(|all| {
        let server = all.by_server.get(&row.server.0).ok_or(NOT_REPORTED)?;
        let observed = server.store_points.get(&row.id.0).copied().ok_or_else(|| missing_reason(row))?;
        Ok((observed, server.heard_ms_ago))
    });
    let (observed, observed_absent) = observed.map_or_else(|why| (None, Some(why)), |observed| (Some(observed), None));
    let (observed, observed_ms_ago) = observed.unzip();
    StorePointDetails { store_point: row.show(view), observed, observed_absent, observed_ms_ago }
}

/// Why there are no observations of a store point although its server reports to the leader.
fn missing_reason(store_point: &StorePoint) -> String {
    match store_point.condition {
        _ if !store_point.is_present() => "it is retired".to_owned(),
        Condition::Creating => "its directory has not been created yet".to_owned(),
        Condition::Failed(failure) => format!("its directory could not be created: {failure}"),
        Condition::Offline(reason) => format!("its server cannot access it: {reason}"),
        Condition::Online | Condition::Unknown => "its server has not reported on it yet".to_owned(),
    }
}

/// Change the name, the notes or the accepted data of a store point.
#[utoipa::path(patch, path = "/api/v1/store-points/{id}", tag = "store points", operation_id = "edit_store_point",
    params(("id" = u64, Path)), request_body = EditStorePoint,
    security(("token" = ["storage.store_point.edit"])),
    responses((status = 200, description = "The updated store point.", body = store_points::StorePoint)))]
async fn edit(State(service): State<Service>, Id(id): Id, mutation: Mutation<EditStorePoint>) -> HandlerResult {
    service.change(mutation.call, mutation.body.command(StorePointId(id))).await
}

/// Retire a store point that holds no archives. The contents of its directory stay on the disk.
#[utoipa::path(delete, path = "/api/v1/store-points/{id}", tag = "store points", operation_id = "remove_store_point",
    params(("id" = u64, Path)),
    security(("token" = ["storage.store_point.remove"])),
    responses((status = 204, description = "The store point was retired.")))]
async fn remove(State(service): State<Service>, Id(id): Id, Bodiless(call): Bodiless) -> HandlerResult {
    service.change(call, store_points::remove(StorePointId(id))).await
}

/// Drain a store point: move its archives elsewhere.
#[utoipa::path(post, path = "/api/v1/store-points/{id}/drain", tag = "store points", operation_id = "drain_store_point",
    params(("id" = u64, Path)),
    security(("token" = ["storage.store_point.drain"])),
    responses((status = 200, description = "The updated store point.", body = store_points::StorePoint)))]
async fn drain(State(service): State<Service>, Id(id): Id, Bodiless(call): Bodiless) -> HandlerResult {
    service.change(call, store_points::drain(StorePointId(id))).await
}

/// Reactivate a draining store point.
#[utoipa::path(post, path = "/api/v1/store-points/{id}/activate", tag = "store points", operation_id = "activate_store_point",
    params(("id" = u64, Path)),
    security(("token" = ["storage.store_point.activate"])),
    responses((status = 200, description = "The updated store point.", body = store_points::StorePoint)))]
async fn activate(State(service): State<Service>, Id(id): Id, Bodiless(call): Bodiless) -> HandlerResult {
    service.change(call, store_points::activate(StorePointId(id))).await
}

/// Abandon a store point whose disk is lost: retire it although it holds archives.
///
/// Its archives become lost. Those with a mirror must be promoted, and the devices of the others get new ones. It is refused while
/// the store point can be read, or its server is in maintenance. If the disk returns, attaching it brings the archives back.
///
/// A dry run names the devices in warnings: `archives_lost` if no complete copy remains, `changes_lost` if the copy that remains
/// lacks something, `promotion_needed`, and `mirrors_lost`. It names other copies of the archives with the code `other_copy`.
#[utoipa::path(post, path = "/api/v1/store-points/{id}/abandon", tag = "store points", operation_id = "abandon_store_point",
    params(("id" = u64, Path)),
    security(("token" = ["storage.store_point.remove"])),
    responses((status = 204, description = "The store point was retired."),
        (status = 403, description = "The caller lacks the permission, or `storage.archive.purge`.")))]
async fn abandon(State(service): State<Service>, Id(id): Id, Bodiless(call): Bodiless) -> HandlerResult {
    let store_point = StorePointId(id);
    let preview = |state: &domain::State, _: &[_]| {
        let copies = archive::on_store_point(state, store_point).flat_map(|archive| other_copies(state, archive.id, "is kept"));
        abandonment_warnings(state, store_point, service.authority.time()).into_iter().chain(copies.take(LISTED_MAX)).collect()
    };
    service.change_with_preview(call, store_points::abandon(store_point), preview).await
}

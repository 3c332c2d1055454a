use std::sync::Arc;

use axum::extract::State;
use bursar_domain::{
    self as domain, Actor, Cursor, DestinationId, FieldFault, Level, Permission, Rejection, Rights,
    archive::{self, Archive},
    destination::Destination,
    repository::lockout,
    site::{self, Site},
    table::Table,
    text,
};
use bursar_wire::{
    FieldError,
    archives::{ArchivePolicy, SetArchivePolicy},
    destinations::{self, CreateDestination, EditDestination},
    page::{Page, Warning},
    query::{ListQuery, ReadQuery},
    repositories::{ResticSettings, SetResticSettings, TrashLock, normalized_pem},
};
use serde::Serialize;
use utoipa_axum::{router::OpenApiRouter, routes};

use super::mirror_settings::visible_settings;
use crate::{
    api::Service,
    http::{
        failure::Failure,
        parameters::Id,
        response::{self, HandlerResult, Representation},
    },
    read::resource::{Field, NameOf, ReadRequest, Resource, View},
    write::{
        lockouts,
        mutation::{Bodiless, Call, Mutation},
        mutation_handler::Edit,
    },
};

impl Resource for Destination {
    type Representation = destinations::Destination;

    const COLLECTION: &'static str = "destinations";

    const READ: Permission = Permission::DestinationRead;

    const FIELDS: &'static [Field<Self>] = &[
        Field::number("id", |destination| destination.id.0.to_string()),
        Field::text("name", |destination| destination.name.to_string()),
        Field::number("site", |destination| destination.site.0.to_string()),
        Field::flag("offered", |destination| destination.offered.to_string()),
    ];

    const NAME: Option<NameOf<Self>> = Some(|destination| &destination.name);

    fn routes() -> OpenApiRouter<Service> {
        OpenApiRouter::new()
            .routes(routes!(list, create))
            .routes(routes!(read, edit, remove))
            .routes(routes!(read_archive_policy, set_archive_policy))
            .routes(routes!(read_restic_settings, set_restic_settings))
            .merge(super::safeguards::routes())
    }

    fn table(state: &domain::State) -> &Table<Self> {
        state.destinations()
    }

    fn show(&self, view: &View) -> Self::Representation {
        destinations::Destination { mirror: visible_settings(view, self.id), ..destinations::Destination::of(view, self) }
    }
}

/// List destinations.
///
/// Supported `filter` fields: `id`, `name`, `site` (site ID), `offered` (`true` or `false`). Supported `sort` fields: `id`,
/// `name`.
#[utoipa::path(get, path = "/api/v1/destinations", tag = "destinations", operation_id = "list_destinations", params(ListQuery),
    security(("token" = ["destination.read"])),
    responses((status = 200, description = "A page of destinations.", body = Page<destinations::Destination>)))]
async fn list(read_request: ReadRequest<ListQuery>) -> HandlerResult {
    read_request.list::<Destination>().await
}

/// Create a destination.
///
/// Without `site`, the destination is created at the only site. If there are several sites, the request fails and lists them. If
/// there is none, a site named “Default” is created as well, which requires feature level 2.
#[utoipa::path(post, path = "/api/v1/destinations", tag = "destinations", operation_id = "create_destination",
    request_body = CreateDestination,
    security(("token" = ["destination.add"])),
    responses((status = 201, description = "The new destination.", body = destinations::Destination)))]
async fn create(State(service): State<Service>, mutation: Mutation<CreateDestination>) -> HandlerResult {
    let Mutation { call, mut body } = mutation;
    if body.site.is_none() && service.authority.latest().level() < Level::SECOND {
        body.site = Some(service.only_site(&call).await?);
    }
    if body.site.is_none() {
        body.site = only_permitted_site(&service.authority.latest(), call.actor);
    }
    service.change(call, body.command()?).await
}

/// The only site where a client with limited rights may create destinations. Other clients need a site only if there are several.
fn only_permitted_site(state: &domain::State, actor: Actor) -> Option<u64> {
    let rights = Rights::of(state, actor);
    let is_permitted = |site: &&Arc<Site>| rights.allows(Permission::DestinationAdd, state.place_of(site.id.into()));
    let mut permitted = state.sites().iter().filter(is_permitted);
    match (permitted.next(), permitted.next()) {
        (Some(only), None) if !rights.is_unlimited() => Some(only.id.0),
        _ => None,
    }
}

impl Service {
    /// The number of the only site. At the first feature level, the command must name a site; from the second on, the ledger
    /// finds it.
    async fn only_site(&self, call: &Call) -> Result<u64, Failure> {
        let state = self.read_for_change(call.deadline).await?;
        let mut sites = state.sites().iter().map(|site| site.id.0);
        let first = sites.next();
        if let (Some(only), None) = (first, sites.next()) {
            return Ok(only);
        }
        let now = self.now().max(state.time());
        if state.requests().was_executed(call.actor, &call.request, call.fingerprint, now) {
            // The outcome of the original request is returned, whatever the command contains.
            return Ok(first.unwrap_or_default());
        }
        if first.is_none() {
            let fault = FieldError::new("/site", "is required, and no site exists yet");
            return Err(Failure::from(fault).hint("Create a site first, or raise the cluster to level 2."));
        }
        let fault = FieldFault::NotChosen { among: site::listed(&state) };
        Err(Failure::refused(&Rejection::InvalidField { field: "site".into(), fault }, &state))
    }
}

/// Get a destination.
#[utoipa::path(get, path = "/api/v1/destinations/{id}", tag = "destinations", operation_id = "read_destination",
    params(("id" = u64, Path), ReadQuery),
    security(("token" = ["destination.read"])),
    responses((status = 200, description = "The destination.", body = destinations::Destination)))]
async fn read(Id(id): Id, read_request: ReadRequest<ReadQuery>) -> HandlerResult {
    read_request.object(DestinationId(id)).await
}

/// Change a destination.
#[utoipa::path(patch, path = "/api/v1/destinations/{id}", tag = "destinations", operation_id = "edit_destination",
    params(("id" = u64, Path)), request_body = EditDestination,
    security(("token" = ["destination.edit"])),
    responses((status = 200, description = "The updated destination.", body = destinations::Destination)))]
async fn edit(State(service): State<Service>, Id(id): Id, mutation: Mutation<EditDestination>) -> HandlerResult {
    if let Some(site) = mutation.body.site.map(bursar_domain::SiteId).filter(|_| mutation.call.dry_run) {
        let state = service.read_for_change(mutation.call.deadline).await?;
        if let Some(current) = state.destinations().get(DestinationId(id))
            && current.site != site
            && super::mirror_settings::meets_copies(&state, current.id, site)
            && let Ok(command) = mutation.body.clone().command(current)
        {
            let warnings = |_: &_, _: &_| vec![super::mirror_settings::same_site_warning()];
            return service.change_with_preview(mutation.call, command, warnings).await;
        }
    }
    let edit = |current: &Destination| {
        let depends_on_current = mutation.body.depends_on_current();
        Ok(Edit { command: mutation.body.clone().command(current)?, depends_on_current })
    };
    service.edit(mutation.call, DestinationId(id), edit).await
}

/// Remove an unused destination.
#[utoipa::path(delete, path = "/api/v1/destinations/{id}", tag = "destinations", operation_id = "remove_destination",
    params(("id" = u64, Path)),
    security(("token" = ["destination.remove"])),
    responses((status = 204, description = "The destination was removed.")))]
async fn remove(State(service): State<Service>, Id(id): Id, Bodiless(call): Bodiless) -> HandlerResult {
    service.change(call, destinations::remove(DestinationId(id))).await
}

/// Get the archive policy of a destination.
#[utoipa::path(get, path = "/api/v1/destinations/{id}/archive-policy", tag = "destinations", operation_id = "read_archive_policy",
    params(("id" = u64, Path), ReadQuery),
    security(("token" = ["destination.read"])),
    responses((status = 200, description = "The policy.", body = ArchivePolicy)))]
async fn read_archive_policy(Id(id): Id, read_request: ReadRequest<ReadQuery>) -> HandlerResult {
    read_request.shown(|view| archive_policy(view, DestinationId(id))).await
}

/// Replace the archive policy of a destination.
///
/// It applies to periods that start afterwards.
#[utoipa::path(put, path = "/api/v1/destinations/{id}/archive-policy", tag = "destinations", operation_id = "set_archive_policy",
    params(("id" = u64, Path)), request_body = SetArchivePolicy,
    security(("token" = ["destination.edit"])),
    responses((status = 200, description = "The new policy.", body = ArchivePolicy),
        (status = 403, description = "The caller lacks the permission, or `storage.archive.purge`.")))]
async fn set_archive_policy(State(service): State<Service>, Id(id): Id, mutation: Mutation<SetArchivePolicy>) -> HandlerResult {
    let destination = DestinationId(id);
    let show = |state: &Arc<_>| archive_policy(&View::current(Arc::clone(state), &service), destination);
    service.change_settings(mutation.call, mutation.body.command(destination), show).await
}

fn archive_policy(view: &View, id: DestinationId) -> Result<Representation, Failure> {
    part(view, id, |destination| ArchivePolicy::of(view, destination))
}

/// Get the settings of a destination for restic.
#[utoipa::path(get, path = "/api/v1/destinations/{id}/restic", tag = "destinations", operation_id = "read_restic_settings",
    params(("id" = u64, Path), ReadQuery),
    security(("token" = ["destination.read"])),
    responses((status = 200, description = "The settings.", body = ResticSettings)))]
async fn read_restic_settings(Id(id): Id, read_request: ReadRequest<ReadQuery>) -> HandlerResult {
    read_request.shown(|view| restic_settings(view, DestinationId(id))).await
}

/// Replace the settings of a destination for restic. Requires feature level 6.
#[utoipa::path(put, path = "/api/v1/destinations/{id}/restic", tag = "destinations", operation_id = "set_restic_settings",
    params(("id" = u64, Path)), request_body = SetResticSettings,
    security(("token" = ["destination.edit"])),
    responses((status = 200, description = "The new settings.", body = ResticSettings),
        (status = 403, description = "The caller lacks the permission, or `storage.archive.purge`.")))]
async fn set_restic_settings(State(service): State<Service>, Id(id): Id, mutation: Mutation<SetResticSettings>) -> HandlerResult {
    let destination = DestinationId(id);
    let show = |state: &Arc<_>| restic_settings(&View::current(Arc::clone(state), &service), destination);
    let new_ca = mutation.body.ca_certificate.as_deref().map(normalized_pem);
    let address = mutation.body.address.as_deref().and_then(|address| text::Address::of_url(address.trim()));
    let trash_seconds = mutation.body.trash_seconds;
    let mut result = service.submit_or_dry_run(mutation.call, mutation.body.command(destination)?).await?;
    result.warn(|_, state| {
        let before = state.destinations().get(destination)?;
        (before.safeguards.lock.holds() && trash_seconds > before.restic.trash_seconds).then(|| TrashLock::warning(trash_seconds))
    });
    result.warn(|actor, state| own_ca_warning(actor, state, destination, &address?, &new_ca?));
    service.respond_with(result, |state| Ok(response::updated(state, show(state)?)))
}

/// `[device_certificate]` is set on the servers, without a preview. This setting precedes it.
fn own_ca_warning(
    actor: domain::Actor,
    state: &domain::State,
    destination: DestinationId,
    address: &text::Address,
    new_ca: &str,
) -> Option<Warning> {
    let settings = &state.destinations().get(destination)?.restic;
    if settings.ca_certificate.as_deref().map(normalized_pem).as_deref() == Some(new_ca) {
        return None;
    }
    let present = settings.address.as_ref();
    let lacks_ca = |archive: &&Archive| {
        let Some(repository) = &archive.repository else { return false };
        let mut files = repository.credentials.iter().map(|credential| repository.files_of(credential));
        files.any(|files| files.map(|files| &files.address).or(present).is_some_and(|it| it.host() == address.host()))
    };
    let archives =
        archive::repositories(state).filter(|archive| archive.destination == destination && lockout::is_in_use(archive));
    let cause = format!(
        "their ca.crt may lack this authority, which matters once the servers present your certificate for {}",
        address.host()
    );
    let remedy = "Get the certificate for a new name, and set that with --address: the former one keeps working.";
    lockouts::warning(actor, state, archives.filter(lacks_ca).map(|archive| archive.device), &cause, remedy)
}

fn restic_settings(view: &View, id: DestinationId) -> Result<Representation, Failure> {
    part(view, id, |destination| ResticSettings::of(view, destination))
}

/// A group of settings that has its own route, and the entity tag of its destination.
pub(super) fn part<T: Serialize>(
    view: &View,
    id: DestinationId,
    show: impl FnOnce(&Destination) -> T,
) -> Result<Representation, Failure> {
    let destination = view.existing::<Destination>(id)?;
    let changed = Cursor { epoch: view.epoch(), revision: destination.changed.revision };
    Ok(Representation { body: response::encode(&show(destination)), changed })
}

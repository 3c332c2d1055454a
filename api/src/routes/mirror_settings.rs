//! The settings with which a destination is mirrored.

use std::sync::Arc;

use axum::extract::State;
use bursar_domain::{self as domain, Cursor, DestinationId, archive::Policy, destination::Destination, mirror::Settings};
use bursar_wire::{
    mirrors::{self, MirrorSettings, SetMirror},
    objects::NamedObject,
    page::Warning,
    query::ReadQuery,
    wording::counted,
};
use utoipa_axum::{router::OpenApiRouter, routes};

use crate::{
    api::Service,
    http::{
        failure::Failure,
        parameters::Id,
        response::{self, HandlerResult, Representation},
    },
    read::resource::{ReadRequest, View},
    write::mutation::{Bodiless, Call, Mutation},
};

pub(super) fn routes() -> OpenApiRouter<Service> {
    OpenApiRouter::new().routes(routes!(read, set, remove))
}

/// Get the settings with which a destination is mirrored.
#[utoipa::path(get, path = "/api/v1/destinations/{id}/mirror", tag = "destinations", operation_id = "read_mirror_settings",
    params(("id" = u64, Path), ReadQuery),
    security(("token" = ["destination.read"])),
    responses((status = 200, description = "The settings.", body = MirrorSettings),
        (status = 404, description = "The destination does not exist, or is not mirrored.")))]
async fn read(Id(id): Id, read_request: ReadRequest<ReadQuery>) -> HandlerResult {
    read_request.shown(|view| representation(view, DestinationId(id))).await
}

/// Mirror a destination to another one, or replace the settings of its mirrors.
///
/// Each archive gets a copy in the target. The mirrors in a former target expire, which a dry run says in a warning with the code
/// `mirrors_expire`. The warning `same_site` means that both destinations are at one site, and `window_exceeds_lag_limit`
/// that a change can reach the lag limit before the window opens. Requires feature level 6.
#[utoipa::path(put, path = "/api/v1/destinations/{id}/mirror", tag = "destinations", operation_id = "set_mirror_settings",
    params(("id" = u64, Path)), request_body = SetMirror,
    security(("token" = ["destination.edit"])),
    responses((status = 200, description = "The new settings.", body = MirrorSettings),
        (status = 403, description = "The caller lacks the permission. A new target also requires it there, `cpd.restore`, and `storage.archive.purge` in the former target.")))]
async fn set(State(service): State<Service>, Id(id): Id, mutation: Mutation<SetMirror>) -> HandlerResult {
    service.change_mirroring(mutation.call, DestinationId(id), Some(mutation.body.settings()?)).await
}

/// Stop mirroring a destination.
///
/// Its mirrors expire, except those whose source is lost or damaged. Requires feature level 6.
#[utoipa::path(delete, path = "/api/v1/destinations/{id}/mirror", tag = "destinations", operation_id = "remove_mirror_settings",
    params(("id" = u64, Path)),
    security(("token" = ["destination.edit"])),
    responses((status = 204, description = "The destination is not mirrored."),
        (status = 403, description = "The caller lacks the permission, or `storage.archive.purge` in the target.")))]
async fn remove(State(service): State<Service>, Id(id): Id, Bodiless(call): Bodiless) -> HandlerResult {
    service.change_mirroring(call, DestinationId(id), None).await
}

impl Service {
    async fn change_mirroring(&self, call: Call, id: DestinationId, settings: Option<Settings>) -> HandlerResult {
        let command = mirrors::set_mirror(id, settings);
        if call.dry_run {
            return self.change_with_preview(call, command, |state, _| warnings(state, id, settings)).await;
        }
        let actor = call.actor;
        let respond = |state: &Arc<domain::State>| match settings {
            Some(_) => {
                Ok(response::updated(state, representation(&View::current(Arc::clone(state), self).after_change_by(actor), id)?))
            }
            None => Ok(response::no_content(state)),
        };
        self.change_with_response(call, command, respond).await
    }
}

fn warnings(state: &domain::State, id: DestinationId, settings: Option<Settings>) -> Vec<Warning> {
    let [former, target] = [Settings::of(state, id), settings].map(|settings| settings.map(|settings| settings.target));
    let expiry = former.filter(|_| former != target).map(|former| {
        let days = counted(Policy::of(state, former).expired_days.into(), "day");
        let detail = format!(
            "The mirrors in {} expire, and are deleted after {days} at the earliest.",
            NamedObject::of(state, former.into())
        );
        Warning { code: "mirrors_expire".to_owned(), detail }
    });
    let site = |id| state.destinations().get(id).map(|row| row.site);
    let same_site = target.filter(|target| site(*target) == site(id)).map(|_| same_site_warning());
    let is_closed_too_long = |settings: &Settings| {
        settings.schedule.window.is_some_and(|window| u32::from(window.closed_minutes()) * 60 >= settings.lag_limit_seconds)
    };
    let late = settings.filter(is_closed_too_long).map(|_| Warning {
        code: "window_exceeds_lag_limit".to_owned(),
        detail: "The window is closed for longer than the lag limit, so the alert mirror_behind can fire every day.".to_owned(),
    });
    expiry.into_iter().chain(same_site).chain(late).collect()
}

pub(super) fn same_site_warning() -> Warning {
    let detail = "Both destinations are at one site, so the mirrors do not protect against its loss.".to_owned();
    Warning { code: "same_site".to_owned(), detail }
}

/// Whether a move to another site brings a destination together with its mirrors, or with the homes of the mirrors that it has.
pub(super) fn meets_copies(state: &domain::State, id: DestinationId, site: domain::SiteId) -> bool {
    let mirrors_to = |source, target| Settings::of(state, source).is_some_and(|settings| settings.target == target);
    let mut at_site = state.destinations().iter().filter(|row| row.site == site);
    at_site.any(|other| mirrors_to(id, other.id) || mirrors_to(other.id, id))
}

/// The settings without the name of a target that the caller may not see.
pub(super) fn visible_settings(view: &View, id: DestinationId) -> Option<MirrorSettings> {
    let mut settings = MirrorSettings::of(view, id)?;
    settings.target_name.take_if(|_| !view.may_name(DestinationId(settings.target).into()));
    Some(settings)
}

fn representation(view: &View, id: DestinationId) -> Result<Representation, Failure> {
    let changed = Cursor { epoch: view.epoch(), revision: view.existing::<Destination>(id)?.changed.revision };
    let settings = visible_settings(view, id).ok_or_else(|| Failure::not_mirrored(id, view))?;
    Ok(Representation { body: response::encode(&settings), changed })
}

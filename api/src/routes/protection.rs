//! What devices would lose with a disk, a server, a destination or a site.

use axum::extract::State;
use bursar_domain::{
    self as domain, Excerpt, LedgerTime, StorePointId,
    archive::{self, Archive},
    drain::Storage,
    mirror::{self, Extent, Scope},
};
use bursar_wire::{
    objects::NamedObject,
    page::Warning,
    protection::{Loss, LossTotals, Protection, ProtectionDetails, ProtectionQuery, object_of, with_unreachable_mirror},
    sizes,
};
use utoipa_axum::{router::OpenApiRouter, routes};

use crate::{
    api::Service,
    auth::{authentication::Caller, other_end},
    http::{
        failure::Failure,
        parameters::Parameters,
        response::{self, HandlerResult},
    },
};

pub(super) fn routes() -> OpenApiRouter<Service> {
    OpenApiRouter::new().routes(routes!(read))
}

/// Show how well mirrors protect the archives, and what devices would lose.
///
/// Without a scope, the response has the totals for each site and destination. With one, it lists the devices that would lose data
/// if that store point, server, destination or site were lost now.
#[utoipa::path(get, path = "/api/v1/protection", tag = "archives", operation_id = "read_protection", params(ProtectionQuery),
    security(("token" = ["storage.store_point.read"])),
    responses((status = 200, description = "The protection.", body = ProtectionDetails),
        (status = 404, description = "The scope does not exist.")))]
async fn read(State(service): State<Service>, caller: Caller, Parameters(query): Parameters<ProtectionQuery>) -> HandlerResult {
    let scope = query.scope().map_err(Failure::malformed_part)?;
    let view = service.read(caller, &query.read()).await?;
    if let Some(hidden) = scope.map(object_of).filter(|id| view.changed_at(*id).is_none() || !view.visible().includes_object(*id))
    {
        return Err(Failure::not_found(hidden, &view));
    }
    let work = move || {
        let visible = view.visible();
        let mut protection = Protection::of(&view, scope, view.ledger_time(), |row| visible.includes::<Archive>(row));
        if let Some(exposure) = &mut protection.exposure {
            other_end::hide_in_exposure(exposure, &view, |server| visible.includes_object(server));
        }
        let is_counted = |row: &&Archive| visible.includes::<Archive>(row) && scope.is_none_or(|it| it.contains(&view, row.home));
        let unreachable_mirrors = with_unreachable_mirror(&view).filter(is_counted).count() as u64;
        Ok(response::json(&view, &ProtectionDetails { protection, unreachable_mirrors }))
    };
    service.compute(&service.protection_scans, caller.deadline, work).await
}

/// What remains at risk until a drain has emptied its source.
pub(super) fn retirement_warning(state: &domain::State, source: Storage) -> Option<Warning> {
    let scope = match source {
        Storage::StorePoint(id) => Scope::StorePoint(id),
        Storage::Server(id) => Scope::Server(id),
    };
    let losses: Vec<_> = mirror::losses(state, scope).collect();
    let (source, devices) = (NamedObject::of(state, object_of(scope)), devices(state, losses.iter().map(|loss| loss.archive)));
    let detail = format!("If {source} were lost before the drain ends, {}. Devices: {devices}.", LossTotals::of(&losses));
    (!losses.is_empty()).then(|| Warning { code: "data_at_risk".to_owned(), detail })
}

/// What becomes of the archives and mirrors on a store point that is abandoned.
pub(super) fn abandonment_warnings(state: &domain::State, store_point: StorePointId, now: LedgerTime) -> Vec<Warning> {
    let scope = Scope::StorePoint(store_point);
    let (total, partial): (Vec<_>, Vec<_>) = mirror::losses(state, scope).partition(|loss| loss.extent == Extent::All);
    let lost = (!total.is_empty()).then(|| {
        let (count, size) = (total.len(), sizes::display(LossTotals::of(&total).bytes));
        let devices = devices(state, total.iter().map(|loss| loss.archive));
        format!("The archives on the store point will be lost: {count} with {size} in total. Devices: {devices}.")
    });
    let described = |loss: &mirror::Loss<'_>| format!("{} loses {}", device_name(state, loss.archive), Loss::of(*loss, now));
    let partial: Excerpt<_> = partial.iter().map(described).collect();
    let held = || archive::on_store_point(state, store_point).filter(|row| row.status.is_stored());
    let to_promote = devices(state, held().filter(|row| mirror::all_of(state, row).any(Archive::is_complete_mirror)));
    let mirrors = devices(state, held().filter(|row| row.is_mirror()));
    let unless_empty = |list: Excerpt<String>, text: String| (!list.is_empty()).then(|| format!("{text}: {list}."));
    let promotion = format!(
        "These devices have a mirror, and cannot back up until it is promoted with `bursar store-point promote {}`",
        store_point.0
    );
    let warnings = [
        ("archives_lost", lost),
        ("changes_lost", unless_empty(partial, "The copy that remains is incomplete".to_owned())),
        ("promotion_needed", unless_empty(to_promote, promotion)),
        ("mirrors_lost", unless_empty(mirrors, "The mirrors of these devices are lost, and are copied again".to_owned())),
    ];
    warnings.into_iter().filter_map(|(code, detail)| Some(Warning { code: code.to_owned(), detail: detail? })).collect()
}

fn devices<'s>(state: &domain::State, archives: impl Iterator<Item = &'s Archive>) -> Excerpt<String> {
    archives.map(|archive| device_name(state, archive)).collect()
}

fn device_name(state: &domain::State, archive: &Archive) -> String {
    state.name_of(archive.device.into()).unwrap_or_else(|| archive.device.to_string())
}

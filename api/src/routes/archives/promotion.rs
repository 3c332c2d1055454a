//! Promotes mirrors: this node chooses the new home unless the request names one, and the ledger checks the choice.

use axum::extract::State;
use bursar_domain::{
    self as domain, ArchiveId, Rejection, StorePointId,
    mirror::{self, Target},
    plan::placement,
};
use bursar_wire::{
    archives::Archive,
    mirrors::{self, Promote, PromotionPlan},
    page::{DryRun, Warning},
};
use utoipa_axum::{router::OpenApiRouter, routes};

use super::{
    ArchiveRef,
    placing::{PLACEMENT_ATTEMPTS, rejects_store_point},
};
use crate::{
    api::Service,
    auth::authentication::Caller,
    http::{
        failure::Failure,
        response::{self, HandlerResult},
    },
    write::{
        mutation::{Call, Mutation},
        mutation_handler::{MutationResult, OutcomeSource, dry_run},
    },
};

pub(super) fn routes() -> OpenApiRouter<Service> {
    OpenApiRouter::new().routes(routes!(promote))
}

/// Replace the lost home of an archive with its mirror.
///
/// The home must not be readable. It is rebuilt in its destination, where the URL of a repository stays, or the mirror takes over
/// in place. A rebuild keeps the credentials, and suspends them while a backup from before may be running. In place, and below
/// feature level 7, those that can write are revoked. A home that returns is merged or kept, and never deleted unseen. The
/// promotion has ended when `rebuilding`, `awaits_audit` and `repository.pending` are false. A dry run has the effects in
/// `promotion`, and in warnings with the codes `data_lost`, `new_home`, `credentials_revoked` and
/// `devices_locked_out`. Requires feature level 6.
///
/// With `in_place`, it cancels a running failback although the home is readable. The warning `failback_cancelled` then replaces
/// `data_lost`.
#[utoipa::path(post, path = "/api/v1/archives/{id}/promote", tag = "archives", operation_id = "promote_archive",
    params(("id" = String, Path, description = "The ID or the GUID of the archive, or of a mirror that takes over in place.")),
    request_body = Promote, security(("token" = ["storage.archive.purge"])),
    responses((status = 200, description = "The archive of the device. After a promotion in place, this is the former mirror.", body = Archive)))]
async fn promote(
    State(service): State<Service>,
    archive: ArchiveRef,
    caller: Caller,
    mutation: Mutation<Promote>,
) -> HandlerResult {
    let Mutation { call, body } = mutation;
    let named = body.target()?;
    let id = archive.for_change(&service, caller, &call).await?;
    let result = match named {
        Some(target) => service.submit_or_dry_run(call, mirrors::promote(id, target)).await?,
        None => service.promote_to_default(&call, id, body.in_place.is_none()).await?,
    };
    let (Ok(reply), OutcomeSource::Predicted { records, .. }) = (&result.outcome, &result.source) else {
        return service.respond(result);
    };
    let state = &result.state;
    let plan = state.archives().get(id).and_then(|row| PromotionPlan::of(state, row, records, service.authority.time()));
    let mut warnings = Vec::from_iter(plan.iter().flat_map(PromotionPlan::warnings));
    if cancels_failback(state, id) {
        warnings.retain(|warning| warning.code != "data_lost");
        let detail = "The failback is cancelled. The backups that the former home has received since its start stay only there.";
        warnings.insert(0, Warning { code: "failback_cancelled".to_owned(), detail: detail.to_owned() });
    }
    let dry_run = dry_run(result.actor, state, *reply, records, warnings);
    Ok(response::json(state, &DryRun { promotion: plan, ..dry_run }))
}

/// For a promotion that the ledger accepts. It replaces a readable home in no other case.
fn cancels_failback(state: &domain::State, id: ArchiveId) -> bool {
    let Some(named) = state.archives().get(id) else { return false };
    mirror::source_of(state, named).unwrap_or(named).is_home_readable(state)
}

impl Service {
    /// A retry is recognized by its request and not by its command, so it may have another target.
    async fn promote_to_default(&self, call: &Call, id: ArchiveId, allows_in_place: bool) -> Result<MutationResult, Failure> {
        for attempt in 1.. {
            let chosen = choose(&*self.read_for_change(call.deadline).await?, id, allows_in_place);
            // Without a target, the ledger still answers retries, and checks the permission and the archive first.
            let target = *chosen.as_ref().unwrap_or(&Target::StorePoint(StorePointId(0)));
            let result = self.submit_or_dry_run(call.clone(), mirrors::promote(id, target)).await?;
            match chosen {
                _ if !rejects_store_point(&result.outcome) => return Ok(result),
                Err(rejection) => return Ok(MutationResult { outcome: Err(rejection), ..result }),
                Ok(_) if attempt == PLACEMENT_ATTEMPTS => return Ok(result),
                Ok(_) => {}
            }
        }
        unreachable!("the last attempt returns a result")
    }
}

fn choose(state: &domain::State, id: ArchiveId, allows_in_place: bool) -> Result<Target, Rejection> {
    let archive = state.archives().get(id).ok_or(Rejection::NotFound { object: id.into() })?;
    match mirror::default_target(state, archive)? {
        Target::InPlace if !allows_in_place => {
            placement::choose(state, archive.destination).map(|chosen| Target::StorePoint(chosen.store_point))
        }
        target => Ok(target),
    }
}

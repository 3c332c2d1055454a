//! Planning and starting upgrades.

use axum::extract::State;
use bursar_domain::{
    self as domain, ObjectRef, Rejection, ReleaseId, ServerId,
    release::Release,
    upgrade::{self, Check, Observed},
};
use bursar_wire::{
    page::DryRun,
    upgrades::{self, Plan, PlanBasis, PlanUpgrade, StartUpgrade},
};
use tokio::time::Instant;
use tracing::warn;
use utoipa_axum::{router::OpenApiRouter, routes};

use crate::{
    api::Service,
    auth::authentication::Caller,
    http::{
        failure::Failure,
        parameters,
        response::{self, HandlerResult},
    },
    routes::{devices::incompatible_apps, releases::find_release},
    write::mutation::{Call, Mutation},
};

/// The number of incompatible apps that a start command contains. One suffices to refuse it.
const INCOMPATIBLE_APPS_MAX: usize = 100;

pub(super) fn routes() -> OpenApiRouter<Service> {
    OpenApiRouter::new().routes(routes!(plan)).routes(routes!(start))
}

/// Plan an upgrade: show the failed checks, the order of the machines and the consequences. This changes nothing.
///
/// A plan shows all machines, so it requires the permission for the whole fleet.
#[utoipa::path(post, path = "/api/v1/upgrades/plan", tag = "upgrades", operation_id = "plan_upgrade", request_body = PlanUpgrade,
    security(("token" = ["upgrade.read"])),
    responses((status = 200, description = "The plan.", body = Plan)))]
async fn plan(State(service): State<Service>, caller: Caller, mutation: Mutation<PlanUpgrade>) -> HandlerResult {
    let Mutation { call, body } = mutation;
    if call.if_match.is_some() {
        return Err(Failure::malformed("If-Match is not supported: this request changes no existing object."));
    }
    // No command is decided here, which would validate the token and the permission again.
    let state = service.read_for_change(call.deadline).await?;
    caller.check(&state, service.now())?;
    caller.check_for_fleet(&state)?;
    if call.dry_run {
        let outcome = domain::Reply::unchanged(ObjectRef::Cluster);
        return Ok(response::json(&state, &DryRun::of(&state, outcome, &[], Vec::new())));
    }
    let release = find_release(&body.release, &state)?;
    let excluded: Vec<_> = body.exclude.into_iter().map(ServerId).collect();
    let is_present = |server: ServerId| state.servers().get(server).is_some_and(|row| row.is_present());
    if let Some(unknown) = excluded.iter().copied().find(|server| !is_present(*server)) {
        return Err(Failure::not_found(unknown.into(), &state));
    }
    let observed = service.observe_for_upgrade(&state, release, call.deadline).await?;
    let basis = PlanBasis { observed: &observed, leader: service.authority.leader(), excluded: &excluded, now: service.now() };
    Ok(response::json(&state, &Plan::of(&state, release, &basis)))
}

/// Start an upgrade by a plan.
///
/// The checks of the plan run again. Fails with `upgrade_blocked` if a check fails that is not accepted, and with `plan_stale` if
/// the release or a machine has changed since the plan. A start that is refused within the waiting period is recorded as the
/// event `release.upgrade_refused`.
#[utoipa::path(post, path = "/api/v1/upgrades", tag = "upgrades", operation_id = "start_upgrade", request_body = StartUpgrade,
    security(("token" = ["upgrade.start"])),
    responses((status = 201, description = "The new upgrade.", body = upgrades::Upgrade)))]
async fn start(State(service): State<Service>, caller: Caller, mutation: Mutation<StartUpgrade>) -> HandlerResult {
    let Mutation { call, body } = mutation;
    let state = service.read_for_change(call.deadline).await?;
    caller.check_for_fleet(&state)?;
    let release = find_release(&body.release, &state)?;
    let planned_on = parameters::cursor("/plan_revision", &body.plan_revision, &state)?;
    // A later revision would hide every change since the plan.
    if planned_on.revision > state.revision() {
        return Err(Failure::cursor_beyond_end(planned_on, &state));
    }
    let mut observed = if service.is_retry(&call, &state) {
        // The ledger returns the outcome of the original request, whatever the observations are now.
        Observed::default()
    } else {
        service.observe_for_upgrade(&state, release, call.deadline).await?
    };
    observed.incompatible_apps.truncate(INCOMPATIBLE_APPS_MAX);
    let overrides_waiting_period = body.accept.iter().any(|accepted| accepted.check == Check::WaitingPeriod.code());
    let command = body.command(release.id, planned_on.revision, observed)?;
    let result = service.submit_or_dry_run(call.clone(), command).await?;
    if matches!(result.outcome, Err(Rejection::UpgradeBlocked { .. })) && !overrides_waiting_period && !call.dry_run {
        service.record_early_start(call, release.id).await;
    }
    service.respond(result)
}

impl Service {
    /// Collects the facts outside the ledger that an upgrade to a release depends on.
    async fn observe_for_upgrade(
        &self,
        state: &domain::State,
        release: &Release,
        deadline: Instant,
    ) -> Result<Observed, Failure> {
        let responding = self.authority.responding_nodes(deadline).await.map_err(Failure::undecided)?;
        let mut missing_files = Vec::new();
        for file in &release.terms.files {
            let stored_bytes = self.release_files.stored_bytes(file).await;
            if stored_bytes.map_err(|error| Failure::release_file(error, file))? < file.bytes {
                missing_files.push(file.sha256);
            }
        }
        let free_bytes = self.fleet.node_disks().into_iter().map(|(node, disk)| (node, disk.free_bytes));
        Ok(Observed {
            responding: responding.into_iter().collect(),
            free_bytes: free_bytes.collect(),
            missing_files,
            incompatible_apps: incompatible_apps(state, release),
        })
    }

    /// Adds a refused start to the history, if the waiting period was a cause.
    async fn record_early_start(&self, call: Call, release: ReleaseId) {
        let command = upgrade::Command::RecordRefusal { release }.into();
        if !domain::would_change_at(&self.authority.latest(), self.now(), call.actor, &command) {
            return;
        }
        // The caller must get the refusal in any case.
        if self.submit_or_dry_run(Call { request: self.request_ids.next(), ..call }, command).await.is_err() {
            warn!(%release, "cannot record a refused upgrade");
        }
    }

    /// Whether the request was carried out before.
    fn is_retry(&self, call: &Call, state: &domain::State) -> bool {
        !call.dry_run && state.requests().was_executed(call.actor, &call.request, call.fingerprint, self.now())
    }
}

//! Upgrades.

mod start;

use axum::extract::State;
use bursar_domain::{self as domain, Permission, UpgradeId, table::Table, upgrade::Upgrade};
use bursar_wire::{
    page::Page,
    query::{ListQuery, ReadQuery},
    upgrades::{self, AcceptCheck, ExcludeServer, UpgradeContext, UpgradePhase, UpgradeSummary},
};
use utoipa_axum::{router::OpenApiRouter, routes};

use crate::{
    api::Service,
    http::{parameters::Id, response::HandlerResult},
    read::resource::{Field, ReadRequest, Resource, View},
    write::mutation::{Bodiless, Mutation},
};

impl Resource for Upgrade {
    type Representation = upgrades::Upgrade;

    const COLLECTION: &'static str = "upgrades";

    const READ: Permission = Permission::UpgradeRead;

    // An upgrade applies to the machines of all sites.
    const IS_SHARED: bool = true;

    const FIELDS: &'static [Field<Self>] = &[
        Field::number("id", |upgrade| upgrade.id.0.to_string()),
        Field::number("release", |upgrade| upgrade.release.0.to_string()),
        Field::text("version", |upgrade| upgrade.to.to_string()),
        Field::one_of("phase", &["installing", "installed", "finalized", "reverting", "reverted"], |upgrade| {
            UpgradePhase::from(upgrade.phase).as_str().to_owned()
        }),
        Field::flag("paused", |upgrade| upgrade.paused.is_some().to_string()),
    ];

    fn routes() -> OpenApiRouter<Service> {
        OpenApiRouter::new()
            .routes(routes!(list))
            .routes(routes!(read))
            .routes(routes!(pause))
            .routes(routes!(resume))
            .routes(routes!(abort))
            .routes(routes!(finalize))
            .routes(routes!(exclude))
            .routes(routes!(accept))
            .merge(start::routes())
    }

    fn table(state: &domain::State) -> &Table<Self> {
        state.upgrades()
    }

    fn show(&self, view: &View) -> Self::Representation {
        in_context(view, |context| upgrades::Upgrade::of(view, self, context))
    }
}

fn in_context<S>(view: &View, show: impl FnOnce(&UpgradeContext<'_>) -> S) -> S {
    let visible = view.visible();
    let is_visible = |object| visible.includes_object(object);
    let nodes = view.observed().and_then(|status| status.observed_nodes());
    show(&UpgradeContext { nodes, time: view.ledger_time(), is_visible: &is_visible })
}

/// List upgrades, without their machines.
///
/// Supported `filter` fields: `id`, `release` (release ID), `version`, `phase` (`installing`, `installed`, `finalized`,
/// `reverting` or `reverted`) and `paused` (`true` or `false`). Supported `sort` field: `id`.
#[utoipa::path(get, path = "/api/v1/upgrades", tag = "upgrades", operation_id = "list_upgrades", params(ListQuery),
    security(("token" = ["upgrade.read"])),
    responses((status = 200, description = "A page of upgrades.", body = Page<UpgradeSummary>)))]
async fn list(read_request: ReadRequest<ListQuery>) -> HandlerResult {
    read_request.list_as(summary).await
}

fn summary(view: &View, upgrade: &Upgrade) -> UpgradeSummary {
    in_context(view, |context| UpgradeSummary::of(view, upgrade, context))
}

/// Get an upgrade with its machines, and what it waits for.
///
/// Only the leader knows whether the upgrade waits for authority nodes that do not respond.
#[utoipa::path(get, path = "/api/v1/upgrades/{id}", tag = "upgrades", operation_id = "read_upgrade",
    params(("id" = u64, Path), ReadQuery), security(("token" = ["upgrade.read"])),
    responses((status = 200, description = "The upgrade.", body = upgrades::Upgrade)))]
async fn read(Id(id): Id, read_request: ReadRequest<ReadQuery>) -> HandlerResult {
    read_request.object(UpgradeId(id)).await
}

/// Pause an upgrade: no further machine switches to the other version.
#[utoipa::path(post, path = "/api/v1/upgrades/{id}/pause", tag = "upgrades", operation_id = "pause_upgrade",
    params(("id" = u64, Path)), security(("token" = ["upgrade.control"])),
    responses((status = 200, description = "The paused upgrade.", body = upgrades::Upgrade)))]
async fn pause(State(service): State<Service>, Id(id): Id, Bodiless(call): Bodiless) -> HandlerResult {
    service.change(call, upgrades::pause(UpgradeId(id))).await
}

/// Resume a paused upgrade. Machines that have failed try again.
#[utoipa::path(post, path = "/api/v1/upgrades/{id}/resume", tag = "upgrades", operation_id = "resume_upgrade",
    params(("id" = u64, Path)), security(("token" = ["upgrade.control"])),
    responses((status = 200, description = "The resumed upgrade.", body = upgrades::Upgrade)))]
async fn resume(State(service): State<Service>, Id(id): Id, Bodiless(call): Bodiless) -> HandlerResult {
    service.change(call, upgrades::resume(UpgradeId(id))).await
}

/// Abort an upgrade: the machines return to the former version.
///
/// An upgrade that was finalized cannot be aborted.
#[utoipa::path(post, path = "/api/v1/upgrades/{id}/abort", tag = "upgrades", operation_id = "abort_upgrade",
    params(("id" = u64, Path)), security(("token" = ["upgrade.control"])),
    responses((status = 200, description = "The aborted upgrade.", body = upgrades::Upgrade)))]
async fn abort(State(service): State<Service>, Id(id): Id, Bodiless(call): Bodiless) -> HandlerResult {
    service.change(call, upgrades::abort(UpgradeId(id))).await
}

/// Finalize an upgrade that is installed on all machines.
///
/// This raises the feature level and runs the migrations of the release. After that, the former version cannot be restored. A
/// dry run shows the events of the request.
///
/// From feature level 5 on, it needs a verified backup, unless the check `backup` was accepted. With scheduled backups, the
/// leader takes one first. Otherwise the request fails with `upgrade_blocked` until a backup from after the installation is
/// verified.
#[utoipa::path(post, path = "/api/v1/upgrades/{id}/finalize", tag = "upgrades", operation_id = "finalize_upgrade",
    params(("id" = u64, Path)), security(("token" = ["upgrade.finalize"])),
    responses(
        (status = 200, description = "The finalized upgrade.", body = upgrades::Upgrade),
        (status = 202, description = "The upgrade, which is finalized after a backup.", body = upgrades::Upgrade)))]
async fn finalize(State(service): State<Service>, Id(id): Id, Bodiless(call): Bodiless) -> HandlerResult {
    service.change(call, upgrades::finalize(UpgradeId(id))).await
}

/// Exclude a storage server from an upgrade: it keeps its version.
///
/// If the upgrade is paused because this server could not switch, it continues.
#[utoipa::path(post, path = "/api/v1/upgrades/{id}/exclude", tag = "upgrades", operation_id = "exclude_from_upgrade",
    params(("id" = u64, Path)), request_body = ExcludeServer, security(("token" = ["upgrade.control"])),
    responses((status = 200, description = "The updated upgrade.", body = upgrades::Upgrade)))]
async fn exclude(State(service): State<Service>, Id(id): Id, mutation: Mutation<ExcludeServer>) -> HandlerResult {
    service.change(mutation.call, mutation.body.command(UpgradeId(id))).await
}

/// Accept a failed check: the upgrade continues although the check fails.
#[utoipa::path(post, path = "/api/v1/upgrades/{id}/accept", tag = "upgrades", operation_id = "accept_upgrade_check",
    params(("id" = u64, Path)), request_body = AcceptCheck, security(("token" = ["upgrade.override"])),
    responses((status = 200, description = "The updated upgrade.", body = upgrades::Upgrade)))]
async fn accept(State(service): State<Service>, Id(id): Id, mutation: Mutation<AcceptCheck>) -> HandlerResult {
    service.change(mutation.call, mutation.body.command(UpgradeId(id))?).await
}

//! Releases.

mod download;
mod files;
mod ranges;
mod reference;
mod upload;
mod verification;

use axum::extract::State;
use bursar_domain::{self as domain, Level, Permission, Rejection, ReleaseId, release::Release, table::Table};
use bursar_wire::{
    FieldError,
    page::Page,
    query::{ListQuery, ReadQuery},
    releases::{self, SignedManifest, WithdrawRelease},
};
use utoipa_axum::{router::OpenApiRouter, routes};

use crate::{
    api::Service,
    auth::authentication::Caller,
    http::{
        failure::Failure,
        parsing::abridged,
        response::{self, HandlerResult},
    },
    read::resource::{Field, ReadRequest, Resource, View},
    write::mutation::Mutation,
};

pub(crate) use download::{Client, respond as respond_with_file};
pub(super) use reference::ReleaseRef;

/// The maximum size of a part of a file that is held in memory.
const PART_BYTES: usize = 1 << 20;

/// The description of the path parameter.
const ID: &str = "The ID of the release, or its version, for example `4.3.5`. Version 12 is written `12.0`.";

impl Resource for Release {
    type Representation = releases::Release;

    const COLLECTION: &'static str = "releases";

    const READ: Permission = Permission::ReleaseRead;

    // The machines of all sites install releases.
    const IS_SHARED: bool = true;

    const FIELDS: &'static [Field<Self>] = &[
        Field::number("id", |release| release.id.0.to_string()),
        Field::text("version", |release| release.version.to_string()),
        Field::number("release_key", |release| release.key.0.to_string()),
        Field::flag("withdrawn", |release| release.withdrawn.is_some().to_string()),
    ];

    fn id_in_path(name: &str, state: &domain::State) -> Option<ReleaseId> {
        ReleaseRef::parse(name)?.look_up(state).map(|release| release.id)
    }

    fn routes() -> OpenApiRouter<Service> {
        OpenApiRouter::new()
            .routes(routes!(list, add))
            .routes(routes!(read))
            .routes(routes!(read_manifest))
            .routes(routes!(withdraw))
            .merge(files::routes())
    }

    fn table(state: &domain::State) -> &Table<Self> {
        state.releases()
    }

    fn show(&self, view: &View) -> Self::Representation {
        releases::Release::of(view, self)
    }
}

/// Checks that the cluster can have releases. Below that feature level, other errors would give misleading reasons.
fn check_level(state: &domain::State) -> Result<(), Failure> {
    let (needed, current) = (Level::THIRD, state.level());
    if current >= needed { Ok(()) } else { Err(Failure::refused(&Rejection::LevelRequired { needed, current }, state)) }
}

/// The release that a request names by its number or version.
pub(super) fn find_release<'s>(text: &str, state: &'s domain::State) -> Result<&'s Release, Failure> {
    check_level(state)?;
    let release = ReleaseRef::parse(text).ok_or_else(|| {
        let reason = format!("is “{}”; it must be a number or a version, for example 7 or 4.3.5", abridged(text));
        FieldError::new("/release", reason)
    })?;
    release.find(state)
}

/// List releases.
///
/// Supported `filter` fields: `id`, `version`, `release_key` (release key ID) and `withdrawn` (`true` or `false`). Supported
/// `sort` field: `id`.
#[utoipa::path(get, path = "/api/v1/releases", tag = "releases", operation_id = "list_releases", params(ListQuery),
    security(("token" = ["release.read"])),
    responses((status = 200, description = "A page of releases.", body = Page<releases::Release>)))]
async fn list(read_request: ReadRequest<ListQuery>) -> HandlerResult {
    read_request.list::<Release>().await
}

/// Add a release by its signed manifest.
///
/// The signature must have been made with one of the release keys. Then upload the files.
#[utoipa::path(post, path = "/api/v1/releases", tag = "releases", operation_id = "add_release", request_body = SignedManifest,
    security(("token" = ["release.add"])),
    responses((status = 201, description = "The new release.", body = releases::Release)))]
async fn add(State(service): State<Service>, caller: Caller, mutation: Mutation<SignedManifest>) -> HandlerResult {
    let Mutation { call, body } = mutation;
    // The key may have just been added at another node.
    let state = service.read_for_change(call.deadline).await?;
    caller.check_for_fleet(&state)?;
    service.change(call, verification::command(body, &state)?).await
}

/// Get a release.
#[utoipa::path(get, path = "/api/v1/releases/{id}", tag = "releases", operation_id = "read_release",
    params(("id" = String, Path, description = ID), ReadQuery), security(("token" = ["release.read"])),
    responses((status = 200, description = "The release.", body = releases::Release)))]
async fn read(release: ReleaseRef, read_request: ReadRequest<ReadQuery>) -> HandlerResult {
    read_request.found(|view| release.find(view).map(|release| release.id.into())).await
}

/// Get the signed manifest of a release, to verify it again.
#[utoipa::path(get, path = "/api/v1/releases/{id}/manifest", tag = "releases", operation_id = "read_release_manifest",
    params(("id" = String, Path, description = ID), ReadQuery), security(("token" = ["release.read"])),
    responses((status = 200, description = "The manifest and its signature.", body = SignedManifest)))]
async fn read_manifest(release: ReleaseRef, read_request: ReadRequest<ReadQuery>) -> HandlerResult {
    let view = read_request.view().await?;
    let release = release.find(&view)?;
    let signed = SignedManifest { manifest: release.manifest.clone(), signature: release.signature.clone() };
    Ok(response::json(&view, &signed))
}

/// Withdraw a release: it cannot be installed any more.
#[utoipa::path(post, path = "/api/v1/releases/{id}/withdraw", tag = "releases", operation_id = "withdraw_release",
    params(("id" = String, Path, description = ID)), request_body = WithdrawRelease,
    security(("token" = ["release.withdraw"])),
    responses((status = 200, description = "The withdrawn release.", body = releases::Release)))]
async fn withdraw(State(service): State<Service>, release: ReleaseRef, mutation: Mutation<WithdrawRelease>) -> HandlerResult {
    let Mutation { call, body } = mutation;
    let state = service.read_for_change(call.deadline).await?;
    let id = release.find(&state)?.id;
    service.change(call, body.command(id)).await
}

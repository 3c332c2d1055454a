//! The files of releases: their upload and download.

use axum::{
    extract::{Request, State},
    http::HeaderMap,
};
use bursar_domain::release::File;
use bursar_wire::{
    page::Page,
    query::{CurrentQuery, ReadQuery},
    releases::StoredFile,
};
use utoipa_axum::{router::OpenApiRouter, routes};

use super::{
    ID, download,
    reference::{FileRef, ReleaseRef},
    upload,
};
use crate::{
    api::Service,
    auth::authentication::Caller,
    http::{
        failure::Failure,
        parameters::Parameters,
        response::{self, HandlerResult},
    },
    limits::transfers::Direction,
    openapi::Contents,
    read::resource::ReadRequest,
};

pub(super) fn routes() -> OpenApiRouter<Service> {
    OpenApiRouter::new().routes(routes!(list_files)).routes(routes!(download_file, upload_file))
}

fn stored(file: &File, stored_bytes: u64) -> StoredFile {
    StoredFile { name: file.name.to_string(), bytes: file.bytes, stored_bytes }
}

/// List the files of a release, with the number of bytes that the responding node has. The list has a single page.
#[utoipa::path(get, path = "/api/v1/releases/{id}/files", tag = "releases", operation_id = "list_release_files",
    params(("id" = String, Path, description = ID), ReadQuery), security(("token" = ["release.read"])),
    responses((status = 200, description = "All files of the release.", body = Page<StoredFile>)))]
async fn list_files(State(service): State<Service>, release: ReleaseRef, read_request: ReadRequest<ReadQuery>) -> HandlerResult {
    let view = read_request.view().await?;
    let mut items = Vec::new();
    for file in &release.find(&view)?.terms.files {
        let stored_bytes = service.release_files.stored_bytes(file).await;
        items.push(stored(file, stored_bytes.map_err(|error| Failure::release_file(error, file))?));
    }
    Ok(response::json(&view, &Page { items, next_page_token: None, revision: view.cursor().to_string() }))
}

/// Download a file of a release.
///
/// If the responding node lacks bytes, it fetches them from another authority node. The `ETag` is the SHA-256 of the file. If the
/// connection ends early, continue with `Range`.
#[utoipa::path(get, path = "/api/v1/releases/{id}/files/{name}", tag = "releases", operation_id = "download_release_file",
    params(("id" = String, Path, description = ID), ("name" = String, Path, description = "The name of the file."),
        ("Range" = Option<String>, Header, description = "A single range of bytes, for example `bytes=1048576-`."),
        ("If-Range" = Option<String>, Header, description = "The `ETag` of the part that the client has. If the file has \
            another one, `Range` is ignored."),
        ("If-None-Match" = Option<String>, Header, description = "The `ETag` of the file that the client has."),
        ReadQuery),
    security(("token" = ["release.read"])),
    responses(
        (status = 200, description = "The file.", body = inline(Contents), content_type = "application/octet-stream"),
        (status = 206, description = "The requested range.", body = inline(Contents), content_type = "application/octet-stream"),
        (status = 304, description = "The client has the file."),
        (status = 416, description = "The file has no byte in the requested range."),
        (status = 503, description = "No reachable authority node has the file, or this node cannot serve the request.")))]
async fn download_file(
    State(service): State<Service>,
    caller: Caller,
    file: FileRef,
    headers: HeaderMap,
    read_request: ReadRequest<ReadQuery>,
) -> HandlerResult {
    let view = read_request.view().await?;
    download::respond(&service, download::Client::Caller(caller), file.find(&view)?, &headers).await
}

/// Upload a file of a release to the responding node. The other authority nodes fetch it from there.
///
/// The body is the whole file, or with `Content-Range` the part that follows the bytes that the node has. After the last part,
/// the node verifies the file, and deletes it if it is not the one in the release.
///
/// If an upload is interrupted, the node keeps the bytes that it has received. Continue after the `stored_bytes` of the error or
/// of the list, or send the whole file again. Each MiB must arrive within a minute. With `Expect: 100-continue`, a client learns
/// of most errors before it sends the body.
#[utoipa::path(put, path = "/api/v1/releases/{id}/files/{name}", tag = "releases", operation_id = "upload_release_file",
    params(("id" = String, Path, description = ID), ("name" = String, Path, description = "The name of the file."),
        ("Content-Range" = Option<String>, Header, description = "The part of the file in the body, with the size of the file, \
            for example `bytes 1048576-40999999/41000000`. Without it, the body is the whole file."),
        CurrentQuery),
    request_body(content = inline(Contents), content_type = "application/octet-stream"),
    security(("token" = ["release.add"])),
    responses(
        (status = 200, description = "The number of bytes that the node has now.", body = StoredFile),
        (status = 409, description = "The part does not follow the bytes that the node has, or another upload is in progress."),
        (status = 413, description = "The body is longer than the file or the announced part."),
        (status = 422, description = "The contents are not those of the release. They were deleted.")))]
async fn upload_file(
    State(service): State<Service>,
    caller: Caller,
    file: FileRef,
    Parameters(query): Parameters<CurrentQuery>,
    request: Request,
) -> HandlerResult {
    let state = service.read_current(caller, &query).await?;
    caller.check_for_fleet(&state)?;
    let file = file.find(&state)?;
    let _permit = service.transfers.permit(caller.owner(), Direction::Upload)?;
    let stored_bytes = upload::receive(&service, caller, file, request).await?;
    Ok(response::json(&state, &stored(file, stored_bytes)))
}

//! Streams a backup.
//!
//! A task per download reads the journal page by page, and stays one part ahead of the connection. If it ends early, the body
//! fails, so that the client cannot take a part of a backup for a complete one.

use std::io;

use axum::{
    body::{Body, Bytes},
    http::{HeaderValue, header},
    response::Response,
};
use bursar_backup::{BackupWriter, Header, Recipient, WriteError};
use bursar_domain::State;
use bursar_wire::header::REVISION;
use futures_util::stream::try_unfold;
use tokio::sync::mpsc;
use tracing::{info, warn};

use crate::{
    api::Service,
    auth::authentication::Caller,
    http::{
        failure::Failure,
        response::{HandlerResult, header_value},
    },
    limits::transfers::Direction,
};

/// The next part of the body, or `None` after the last one.
type Part = Option<Bytes>;

/// Why a download ends early.
#[derive(Debug, thiserror::Error)]
enum Interruption {
    #[error("the client has disconnected, or does not read")]
    NotRead,
    #[error("the token is no longer valid, or the permission was withdrawn")]
    Refused,
    #[error("the node is shutting down")]
    Shutdown,
    #[error(transparent)]
    Write(#[from] WriteError),
}

/// Responds with a backup of `state`.
pub(super) fn respond(service: &Service, caller: Caller, state: &State, recipients: &[Recipient]) -> HandlerResult {
    let description = Header::of(state, &service.program.version, service.now()).ok_or_else(|| Failure::not_founded(state))?;
    let permit = service.transfers.permit(caller.owner(), Direction::Download)?;
    let keys = bursar_protocol::all_cluster_keys_at(&service.cluster_key, state).map_err(Failure::missing_key)?;
    let writer = BackupWriter::new(&description, service.authority.backup_source(), &keys, recipients);
    let (parts, receiver) = mpsc::channel(1);
    let (service, cursor) = (service.clone(), description.cursor);
    let recipients = recipients.iter().map(ToString::to_string).collect::<Vec<_>>().join(",");
    bursar_net::tasks::spawn(async move {
        let sent = tokio::select! {
            sent = send(&service, caller, writer, &parts) => sent,
            () = service.shutdown.requested() => Err(Interruption::Shutdown),
        };
        match sent {
            Ok(()) => info!(client = %caller.owner(), %cursor, recipients, "backup sent"),
            Err(error) => warn!(client = %caller.owner(), %cursor, recipients, %error, "download of a backup ended early"),
        }
        drop(permit);
    });

    let mut response = Response::new(body(receiver));
    let headers = response.headers_mut();
    headers.insert(header::CONTENT_TYPE, HeaderValue::from_static("application/octet-stream"));
    headers.insert(header::CACHE_CONTROL, HeaderValue::from_static("no-store"));
    let disposition = format!("attachment; filename=\"{}\"", description.file_name());
    headers.insert(header::CONTENT_DISPOSITION, HeaderValue::try_from(disposition).expect("the name is visible ASCII"));
    headers.insert(REVISION, header_value(cursor));
    Ok(response)
}

fn body(parts: mpsc::Receiver<Part>) -> Body {
    Body::from_stream(try_unfold(parts, |mut parts| async {
        let part = parts.recv().await.ok_or(io::Error::from(io::ErrorKind::UnexpectedEof))?;
        Ok::<_, io::Error>(part.map(|part| (part, parts)))
    }))
}

async fn send(
    service: &Service,
    caller: Caller,
    mut writer: BackupWriter,
    parts: &mpsc::Sender<Part>,
) -> Result<(), Interruption> {
    let timeout = service.config.transfer_part_timeout;
    while let Some((part, rest)) = writer.next_part(&*service.blocking).await? {
        writer = rest;
        service.check_again(caller).map_err(|_| Interruption::Refused)?;
        parts.send_timeout(Some(part.into()), timeout).await.map_err(|_| Interruption::NotRead)?;
    }
    parts.send_timeout(None, timeout).await.map_err(|_| Interruption::NotRead)
}

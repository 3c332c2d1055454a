//! Downloads of release files.
//!
//! A task per download reads the file part by part, and sends a part only when the connection asks for it. So a download uses the
//! memory of one or two parts however slow its client is. If a part fails, the connection ends before the body is complete.

use std::{io, ops::Range};

use axum::{
    body::{Body, Bytes},
    http::{HeaderMap, HeaderValue, StatusCode, header},
    response::Response,
};
use bursar_domain::{ObjectRef, hash::hex, release::File};
use futures_util::stream::unfold;
use tokio::{
    sync::{mpsc, oneshot},
    time::{Instant, timeout},
};
use tracing::{debug, warn};

use super::{PART_BYTES, ranges::Requested};
use crate::{
    api::Service,
    auth::authentication::Caller,
    backends::release_files::ReleaseFileError,
    http::{etag, failure::Failure, response::HandlerResult},
    limits::transfers::{Direction, TransferPermit},
    routes::devices::DeviceClient,
};

/// The client of a download.
#[derive(Clone, Copy)]
pub(crate) enum Client {
    Caller(Caller),
    Device(DeviceClient),
}

impl Client {
    const fn deadline(self) -> Instant {
        match self {
            Self::Caller(caller) => caller.deadline,
            Self::Device(device) => device.deadline,
        }
    }

    /// Whose transfers the download is counted with.
    fn owner(self) -> ObjectRef {
        match self {
            Self::Caller(caller) => caller.owner(),
            Self::Device(client) => client.device.into(),
        }
    }

    /// Checks that the client may still download the file.
    fn check(self, service: &Service) -> Result<(), Failure> {
        match self {
            Self::Caller(caller) => service.check_again(caller),
            Self::Device(device) => device.find(&service.authority.latest()).map(drop),
        }
    }
}

/// Responds with a file, or with the part of it that the client requests.
pub(crate) async fn respond(service: &Service, client: Client, file: &File, headers: &HeaderMap) -> HandlerResult {
    let tag = HeaderValue::try_from(format!("\"{}\"", hex::encode(&file.sha256.0))).expect("a hash is visible ASCII");
    if etag::none_match(headers, &tag) {
        let mut response = Response::new(Body::empty());
        *response.status_mut() = StatusCode::NOT_MODIFIED;
        response.headers_mut().insert(header::ETAG, tag);
        return Ok(response);
    }
    let (status, range) = match Requested::of(headers, &tag, file.bytes) {
        Requested::Whole => (StatusCode::OK, 0..file.bytes),
        Requested::Part(range) => (StatusCode::PARTIAL_CONTENT, range),
        Requested::Nothing => return Err(Failure::range_not_satisfiable(file)),
    };
    let permit = service.transfers.permit(client.owner(), Direction::Download)?;
    let length = range.end - range.start;
    let content_range = format!("bytes {}-{}/{}", range.start, range.end.saturating_sub(1), file.bytes);
    let mut download = Download { service: service.clone(), client, file: file.clone(), remaining: range };
    // The first part is read before the response begins, so that an error has a status.
    let first = download.read(client.deadline()).await.map_err(|error| Failure::release_file(error, file))?;
    let (requests, receiver) = mpsc::channel(1);
    bursar_net::tasks::spawn(download.run(first, receiver, permit));

    let mut response = Response::new(body(requests, length));
    *response.status_mut() = status;
    let headers = response.headers_mut();
    headers.insert(header::CONTENT_TYPE, HeaderValue::from_static("application/octet-stream"));
    headers.insert(header::CONTENT_LENGTH, length.into());
    headers.insert(header::ACCEPT_RANGES, HeaderValue::from_static("bytes"));
    headers.insert(header::ETAG, tag);
    let disposition = format!("attachment; filename=\"{}\"", file.name);
    headers.insert(header::CONTENT_DISPOSITION, HeaderValue::try_from(disposition).expect("a name has no control characters"));
    if status == StatusCode::PARTIAL_CONTENT {
        headers.insert(header::CONTENT_RANGE, HeaderValue::try_from(content_range).expect("a range is visible ASCII"));
    }
    Ok(response)
}

/// A request of the connection for the next part.
type PartRequest = oneshot::Sender<Bytes>;

/// The body of a response, which requests its parts one by one. It fails if they end early.
fn body(requests: mpsc::Sender<PartRequest>, length: u64) -> Body {
    Body::from_stream(unfold((requests, length), |(requests, missing)| async move {
        if missing == 0 {
            return None;
        }
        let (request, part) = oneshot::channel();
        // If the task has ended, the request is dropped here.
        let _ = requests.send(request).await;
        let Ok(part) = part.await else {
            return Some((Err(io::Error::from(io::ErrorKind::UnexpectedEof)), (requests, 0)));
        };
        let missing = missing.saturating_sub(part.len() as u64);
        Some((Ok(part), (requests, missing)))
    }))
}

struct Download {
    service: Service,
    client: Client,
    file: File,
    /// The bytes that were not read yet.
    remaining: Range<u64>,
}

/// Why a download ends early.
#[derive(Debug, thiserror::Error)]
enum Interruption {
    #[error("the client has disconnected")]
    Disconnected,
    #[error("write timeout")]
    WriteTimeout,
    #[error("the token is no longer valid, or the permission was withdrawn")]
    Refused,
    #[error(transparent)]
    File(#[from] ReleaseFileError),
}

impl Download {
    /// Sends the first part and reads the others. The permit is released at the end.
    async fn run(mut self, first: Bytes, requests: mpsc::Receiver<PartRequest>, _permit: TransferPermit) {
        let shutdown = self.service.shutdown.clone();
        let sent = tokio::select! {
            sent = self.send(first, requests) => sent,
            // Shutdown does not wait for a slow client: it continues at another node.
            () = shutdown.requested() => return,
        };
        let (client, file) = (self.client.owner(), &self.file.name);
        match sent {
            Ok(()) => {}
            Err(Interruption::File(error)) => warn!(%client, %file, %error, "download failed"),
            Err(interruption) => debug!(%client, %file, %interruption, "download ended early"),
        }
    }

    async fn send(&mut self, first: Bytes, mut requests: mpsc::Receiver<PartRequest>) -> Result<(), Interruption> {
        let mut part = first;
        loop {
            let request = timeout(self.service.config.transfer_part_timeout, requests.recv()).await;
            let request = request.map_err(|_elapsed| Interruption::WriteTimeout)?.ok_or(Interruption::Disconnected)?;
            request.send(part).map_err(|_| Interruption::Disconnected)?;
            if self.remaining.is_empty() {
                return Ok(());
            }
            self.client.check(&self.service).map_err(|_| Interruption::Refused)?;
            part = self.read(self.service.deadline()).await?;
        }
    }

    /// Reads the next part.
    async fn read(&mut self, deadline: Instant) -> Result<Bytes, ReleaseFileError> {
        let Range { start, end } = self.remaining;
        let bytes_max = (end - start).min(PART_BYTES as u64) as usize;
        let part = self.service.release_files.read(&self.file, start, bytes_max, deadline).await?;
        self.remaining.start += part.len() as u64;
        Ok(part)
    }
}

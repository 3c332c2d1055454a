//! Uploads of release files.
//!
//! A body is written to the disk part by part. If it ends early, the bytes received so far are kept, so that the client can
//! continue after them.

use axum::{
    body::{Body, Bytes, HttpBody},
    extract::Request,
};
use bursar_domain::release::File;
use bytes::BytesMut;
use http_body_util::BodyExt;
use tokio::time::{Instant, timeout_at};

use super::{PART_BYTES, ranges};
use crate::{api::Service, auth::authentication::Caller, backends::release_files::ReleaseFileError, http::failure::Failure};

/// What to do after an interruption.
const CONTINUE: &str = "Continue the upload after the stored bytes.";

/// Writes the body of a request to a file. Returns the number of stored bytes.
pub(super) async fn receive(service: &Service, caller: Caller, file: &File, request: Request) -> Result<u64, Failure> {
    let failed = |error| Failure::release_file(error, file);
    let (head, body) = request.into_parts();
    let mut stored_bytes = service.release_files.stored_bytes(file).await.map_err(failed)?;
    let sent = match ranges::sent(&head.headers, file)? {
        Some(sent) if sent.start != stored_bytes => return Err(failed(ReleaseFileError::WrongOffset { stored_bytes })),
        Some(sent) => sent,
        None => 0..file.bytes,
    };
    let expected = sent.end - sent.start;
    check_declared_length(&body, file, expected)?;

    let mut body = Parts { service, body, received: BytesMut::new(), end: None };
    let mut position = sent.start;
    while let Some(part) = body.next().await {
        let length = part.len() as u64;
        if length > sent.end - position {
            return Err(Failure::upload_too_long(file, expected));
        }
        service.check_again(caller)?;
        // A repeated upload of the whole file contains bytes that this node already has.
        let known = stored_bytes.saturating_sub(position).min(length);
        if known < length {
            let new = part.slice(known as usize..);
            stored_bytes = service.release_files.write(file, position + known, new).await.map_err(failed)?;
        }
        position += length;
    }
    if let Some(End::Failed(failure)) = body.end {
        return Err(failure.stored_bytes(stored_bytes));
    }
    if position < sent.end {
        return Err(Failure::upload_too_short(file, expected, position - sent.start).stored_bytes(stored_bytes));
    }
    Ok(stored_bytes)
}

/// Rejects a body whose declared length is wrong before it is read.
fn check_declared_length(body: &Body, file: &File, expected: u64) -> Result<(), Failure> {
    let declared = body.size_hint();
    if declared.lower() > expected {
        return Err(Failure::upload_too_long(file, expected));
    }
    match declared.upper() {
        Some(length) if length < expected => Err(Failure::upload_too_short(file, expected, length)),
        _ => Ok(()),
    }
}

/// A request body, divided into parts.
struct Parts<'s> {
    service: &'s Service,
    body: Body,
    /// The received bytes of the next part.
    received: BytesMut,
    end: Option<End>,
}

/// Why no more bytes arrive.
enum End {
    Complete,
    Failed(Failure),
}

impl Parts<'_> {
    /// The next part. Only the last one is shorter than [`PART_BYTES`].
    async fn next(&mut self) -> Option<Bytes> {
        let deadline = Instant::now() + self.service.config.transfer_part_timeout;
        while self.received.len() < PART_BYTES && self.end.is_none() {
            let frame = tokio::select! {
                frame = timeout_at(deadline, self.body.frame()) => frame,
                () = self.service.shutdown.requested() => {
                    self.end = Some(End::Failed(Failure::stopping()));
                    break;
                }
            };
            match frame {
                Ok(Some(Ok(frame))) => {
                    if let Some(data) = frame.data_ref() {
                        self.received.extend_from_slice(data);
                    }
                }
                Ok(Some(Err(error))) => {
                    let failure = Failure::malformed(format!("Cannot read the request body: {error}."));
                    self.end = Some(End::Failed(failure.hint(CONTINUE)));
                }
                Ok(None) => self.end = Some(End::Complete),
                Err(_elapsed) => self.end = Some(End::Failed(Failure::too_slow().hint(CONTINUE))),
            }
        }
        let part = self.received.split_to(self.received.len().min(PART_BYTES)).freeze();
        (!part.is_empty()).then_some(part)
    }
}

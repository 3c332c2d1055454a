//! Limits the memory for the request bodies and the unread responses of authenticated callers.
//!
//! Event streams and release files are sent in parts, and have limits of their own.

use std::sync::Arc;

use axum::{
    body::{Body, HttpBody},
    extract::Request,
    middleware::Next,
    response::Response,
};
use bursar_domain::ObjectRef;
use bursar_wire::limits::{QuotaPermit, Reached, hold_until_read};
use http_body_util::BodyExt;

use crate::{api::Service, auth::authentication::Caller, http::failure::Failure};

/// What a request counts besides its body and its response. This limits the number of small unread responses.
const OVERHEAD_BYTES: usize = 4 << 10;

/// The memory of one request. Handlers find it in the request's extensions.
#[derive(Clone)]
pub(crate) struct Buffer(Arc<QuotaPermit<ObjectRef>>);

impl Buffer {
    pub(crate) fn grow(&self, bytes: usize) -> Result<(), Failure> {
        self.0.grow(bytes).map_err(refusal)
    }
}

impl Service {
    /// Runs the handler of a request within the caller's limit of memory.
    pub(crate) async fn run_buffered(&self, caller: Caller, mut request: Request, next: Next) -> Result<Response, Failure> {
        let buffer = Buffer(Arc::new(self.buffers.acquire(caller.owner(), OVERHEAD_BYTES).map_err(refusal)?));
        request.extensions_mut().insert(buffer.clone());
        let is_read = request.method().is_safe();
        let response = next.run(request).await;
        if response.body().size_hint().exact().is_none_or(|bytes| bytes == 0) {
            return Ok(response);
        }
        let (parts, body) = response.into_parts();
        let bytes = body.collect().await.expect("a body of known size is in memory").to_bytes();
        if is_read {
            // Checked again: many reads may have been admitted before the first response existed.
            buffer.grow(bytes.len())?;
        } else {
            // The change is made, so its response must be sent.
            buffer.0.set(OVERHEAD_BYTES + bytes.len());
        }
        Ok(Response::from_parts(parts, Body::from(hold_until_read(bytes, buffer))))
    }
}

fn refusal(reached: Reached) -> Failure {
    match reached {
        Reached::Caller(bytes) => Failure::overloaded(&format!(
            "This user or service has reached the limit of {bytes} bytes of request bodies and unread responses at this node."
        ))
        .hint("Nothing was changed. Read or cancel the open requests, or request smaller pages, then retry."),
        Reached::Node(bytes) => Failure::overloaded(&format!(
            "This node has reached its limit of {bytes} bytes of request bodies and unread responses."
        )),
    }
}

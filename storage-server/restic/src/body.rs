//! The bodies of requests and responses. None is held in memory as a whole.

use std::{fmt::Write, time::Duration};

use async_trait::async_trait;
use bursar_archives::{Chunks, Entry};
use bursar_net::Work;
use bursar_protocol::{ArchiveRefusal, ArchiveRefusalCode as Code};
use bytes::Bytes;
use futures_util::stream;
use http_body_util::{BodyExt, Full, StreamBody, combinators::UnsyncBoxBody};
use hyper::body::{Body, Frame, Incoming};
use tokio::{task::yield_now, time::timeout};

/// How long a client may pause within an upload. With `--limit-upload`, the connections of restic take turns.
const READ_TIMEOUT: Duration = Duration::from_secs(300);

/// An error ends the connection, so that the client cannot take a part for the whole.
pub(crate) type ResponseBody = UnsyncBoxBody<Bytes, ArchiveRefusal>;

pub(crate) fn text(text: String) -> ResponseBody {
    Full::from(text).map_err(|never| never).boxed_unsync()
}

pub(crate) fn stream(chunks: Box<dyn Chunks>, work: Work) -> ResponseBody {
    let frames = stream::try_unfold((chunks, work), |(mut chunks, work)| async move {
        Ok(chunks.next().await?.map(|bytes| (Frame::data(bytes), (chunks, work))))
    });
    StreamBody::new(frames).boxed_unsync()
}

pub(crate) struct RequestBody {
    incoming: Incoming,
    /// hyper ends a body after an error, which must not look like its end.
    failure: Option<ArchiveRefusal>,
}

impl RequestBody {
    pub(crate) const fn new(incoming: Incoming) -> Self {
        Self { incoming, failure: None }
    }

    /// `None` for an upload without `Content-Length`, as rustic sends them.
    pub(crate) fn size(&self) -> Option<u64> {
        self.incoming.size_hint().exact()
    }

    pub(crate) async fn discard(&mut self, mut bytes_max: u64) {
        while bytes_max > 0
            && !self.incoming.is_end_stream()
            && let Ok(Some(bytes)) = self.next().await
        {
            bytes_max = bytes_max.saturating_sub(bytes.len() as u64);
        }
    }
}

#[async_trait]
impl Chunks for RequestBody {
    async fn next(&mut self) -> Result<Option<Bytes>, ArchiveRefusal> {
        loop {
            if let Some(failure) = &self.failure {
                return Err(failure.clone());
            }
            let cause = match timeout(READ_TIMEOUT, self.incoming.frame()).await {
                Ok(Some(Ok(frame))) => match frame.into_data() {
                    Ok(bytes) if !bytes.is_empty() => return Ok(Some(bytes)),
                    _ => continue,
                },
                Ok(None) => {
                    // The connection gets a turn, and drops this request if its client has gone.
                    yield_now().await;
                    return Ok(None);
                }
                Ok(Some(Err(error))) => error.to_string(),
                Err(_elapsed) => format!("no data for {} s", READ_TIMEOUT.as_secs()),
            };
            self.failure = Some(Code::InvalidRequest.because(format!("the upload was interrupted: {cause}")));
        }
    }
}

/// A listing as a JSON array.
pub(crate) struct JsonListing {
    /// `None` after the end.
    entries: Option<Box<dyn Chunks>>,
    has_sizes: bool,
    is_open: bool,
}

impl JsonListing {
    pub(crate) fn new(entries: Box<dyn Chunks>, has_sizes: bool) -> Self {
        Self { entries: Some(entries), has_sizes, is_open: false }
    }
}

#[async_trait]
impl Chunks for JsonListing {
    async fn next(&mut self) -> Result<Option<Bytes>, ArchiveRefusal> {
        let Some(entries) = &mut self.entries else { return Ok(None) };
        let Some(chunk) = entries.next().await? else {
            self.entries = None;
            return Ok(Some(Bytes::from_static(if self.is_open { b"]" } else { b"[]" })));
        };
        let mut json = String::with_capacity(chunk.len() * 5 / 2);
        for Entry { id, size } in Entry::all_in(&chunk)? {
            json.push(if std::mem::replace(&mut self.is_open, true) { ',' } else { '[' });
            let written =
                if self.has_sizes { write!(json, r#"{{"name":"{id}","size":{size}}}"#) } else { write!(json, r#""{id}""#) };
            written.expect("a string takes any text");
        }
        Ok(Some(json.into()))
    }
}

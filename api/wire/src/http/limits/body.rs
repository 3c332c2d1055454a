//! The memory of request bodies and of unread responses.

use std::{fmt::Display, time::Duration};

use bytes::Bytes;
use http_body_util::BodyExt;
use hyper::body::Body;
use tokio::time::timeout;

/// Why a request body was not read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum BodyError<E> {
    TooLarge,
    TimedOut,
    /// The connection failed, or the body is malformed.
    Unreadable(String),
    /// The memory for a part of the body could not be reserved.
    Refused(E),
}

/// Reads a request body of at most `bytes_max` bytes within `time_max`. Calls `reserve` with the size of each part before it
/// keeps the part.
pub async fn collect<B, E>(
    mut body: B,
    bytes_max: usize,
    time_max: Duration,
    mut reserve: impl FnMut(usize) -> Result<(), E>,
) -> Result<Bytes, BodyError<E>>
where
    B: Body<Data = Bytes, Error: Display> + Unpin,
{
    let read = async {
        // Frames are copied, because a small one can keep a whole read buffer of the connection in memory.
        let mut bytes = Vec::new();
        while let Some(frame) = body.frame().await {
            let frame = frame.map_err(|error| BodyError::Unreadable(error.to_string()))?;
            let Some(data) = frame.data_ref() else { continue };
            if bytes.len() + data.len() > bytes_max {
                return Err(BodyError::TooLarge);
            }
            reserve(data.len()).map_err(BodyError::Refused)?;
            bytes.extend_from_slice(data);
        }
        Ok(Bytes::from(bytes))
    };
    timeout(time_max, read).await.unwrap_or(Err(BodyError::TimedOut))
}

/// A response body that keeps `permit` until the listener has written its last byte, or the connection has ended.
pub fn hold_until_read(bytes: Bytes, permit: impl Send + 'static) -> Bytes {
    Bytes::from_owner(Unread { bytes, _permit: permit })
}

struct Unread<P> {
    bytes: Bytes,
    _permit: P,
}

impl<P> AsRef<[u8]> for Unread<P> {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

//! The answering side of a connection.

use bytes::Bytes;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::task::JoinError;

use super::{BATCH_BYTES, split_number};
use crate::TaskSet;
use crate::frame::{FrameError, FrameReader, FrameWriter};

/// Why answering ended, other than by the peer closing the connection.
#[derive(Debug, thiserror::Error)]
pub enum AnswerError {
    /// The connection failed, the peer sent an invalid request, or an answer was too large.
    #[error(transparent)]
    Frame(FrameError),
    /// The handler panicked. The connection closes, so the peer's calls fail.
    #[error("the request handler panicked")]
    HandlerPanicked,
}

/// Answers requests until the peer closes the connection. Each runs in its own task, and answers are sent in order of completion.
/// While `in_flight_max` requests are in progress, no further one is read. All tasks end with the future.
pub async fn answer<R, W, H, F>(
    mut reader: FrameReader<R>,
    mut writer: FrameWriter<W>,
    in_flight_max: usize,
    handler: H,
) -> Result<(), AnswerError>
where
    R: AsyncRead + Unpin,
    W: AsyncWrite + Unpin,
    H: Fn(Bytes) -> F,
    F: Future<Output = Bytes> + Send + 'static,
{
    let mut in_progress = TaskSet::new();
    loop {
        tokio::select! {
            request = reader.receive_raw(), if in_progress.len() < in_flight_max => {
                let (number, body) = match request.and_then(split_number) {
                    Ok(request) => request,
                    Err(FrameError::Closed) => return Ok(()),
                    Err(error) => return Err(AnswerError::Frame(error)),
                };
                let answer = handler(body);
                in_progress.spawn(async move { (number, answer.await) });
            }
            Some(done) = in_progress.join_next() => {
                if !in_progress.is_empty() {
                    // Lets the other tasks that are ready finish, so that their answers share the write.
                    tokio::task::yield_now().await;
                }
                let mut next = Some(done);
                while let Some(done) = next {
                    feed_answer(&mut writer, done)?;
                    let has_room = writer.queued_bytes() < BATCH_BYTES;
                    next = if has_room { in_progress.try_join_next() } else { None };
                }
                match writer.flush().await {
                    Ok(()) => {}
                    Err(FrameError::Closed) => return Ok(()),
                    Err(error) => return Err(AnswerError::Frame(error)),
                }
            }
        }
    }
}

fn feed_answer<W: AsyncWrite + Unpin>(
    writer: &mut FrameWriter<W>,
    done: Result<(u64, Bytes), JoinError>,
) -> Result<(), AnswerError> {
    let (number, body) = done.map_err(|_| AnswerError::HandlerPanicked)?;
    writer.feed_prefixed(&number.to_be_bytes(), body).map_err(AnswerError::Frame)
}

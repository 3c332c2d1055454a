//! Transfer of artifacts between machines, over connections with [`Lane::Files`](bursar_net::Lane::Files).
//!
//! The next part is read from the disk only after the last one was received. A slow receiver therefore costs at most one part of
//! memory.

use std::time::Duration;

use bursar_macros::boxed;
use bursar_net::{FrameError, FrameReader, FrameWriter, Link, Member, frame};
use bursar_protocol::{FILE_PART_BYTES_MAX, FileRequest, FileResponse};
use bytes::{Bytes, BytesMut};
use serde_bytes::ByteBuf;
use tokio::time::timeout;

use crate::{Artifact, error::TransferError, send_permits::MemberPermits, store::ArtifactStore};

/// The largest frame accepted by the sender of artifacts.
const REQUEST_BYTES_MAX: usize = 1 << 10;
/// The largest frame accepted by the receiver of artifacts.
const RESPONSE_BYTES_MAX: usize = FILE_PART_BYTES_MAX + (1 << 10);
/// How long the receiver may take until its next request. Before that it verifies the last artifact.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(60);
/// How long the receiver may leave a part unread.
const SEND_TIMEOUT: Duration = Duration::from_secs(30);
/// How long the receiver waits for the next part. The sender may have to wait for the parts of slow receivers.
const RECEIVE_TIMEOUT: Duration = Duration::from_secs(60);

/// Sends the artifacts that a member of the cluster requests, until it disconnects. All its connections share a few permits.
#[boxed]
pub async fn serve(store: &ArtifactStore, member: Member, reader: FrameReader, writer: FrameWriter) {
    match serve_requests(&store.send_permits.of(member), store, reader, writer).await {
        Ok(()) | Err(TransferError::Connection(FrameError::Closed)) => {}
        Err(error) => tracing::debug!(%error, "transfer of files ended"),
    }
}

async fn serve_requests(
    permits: &MemberPermits<'_>,
    store: &ArtifactStore,
    mut reader: FrameReader,
    mut writer: FrameWriter,
) -> Result<(), TransferError> {
    reader.set_bytes_max(REQUEST_BYTES_MAX);
    while let Ok(request) = timeout(REQUEST_TIMEOUT, reader.receive::<FileRequest>()).await {
        let FileRequest { sha256, mut offset } = request?;
        loop {
            let _permits = permits.acquire().await;
            let part = store.read_part(sha256, offset, FILE_PART_BYTES_MAX).await?;
            let length = part.len() as u64;
            let response = if part.is_empty() { FileResponse::End } else { FileResponse::Part(ByteBuf::from(part)) };
            let frame = frame::encode(&response)?;
            // Only the encoded part stays in memory until it is received.
            drop(response);
            within(SEND_TIMEOUT, writer.send_raw(frame)).await?;
            if length == 0 {
                break;
            }
            offset += length;
        }
    }
    Ok(())
}

/// Fetches an artifact, or the rest of it, from the peer and stores it. Returns whether it is complete now; otherwise the peer
/// does not have it. The connection can then be used for the next artifact.
///
/// # Errors
/// The connection or the disk failed, or the contents were wrong. What was stored until then remains, unless it was wrong.
#[boxed]
pub async fn fetch(store: &ArtifactStore, artifact: &Artifact, link: &mut Link) -> Result<bool, TransferError> {
    let mut stored_bytes = store.stored_bytes(artifact).await?;
    if stored_bytes < artifact.bytes {
        request(link, artifact, stored_bytes).await?;
        while let Some(part) = receive_part(link).await? {
            stored_bytes = store.write(artifact, stored_bytes, part).await?;
        }
    }
    Ok(stored_bytes == artifact.bytes)
}

/// Reads at most `bytes_max` bytes of an artifact from the peer, without storing them. Returns no bytes if the peer does not have
/// the artifact. The contents are not verified.
///
/// # Errors
/// The connection failed.
pub async fn read_remote(mut link: Link, artifact: &Artifact, offset: u64, bytes_max: usize) -> Result<Bytes, TransferError> {
    request(&mut link, artifact, offset).await?;
    let mut bytes = BytesMut::new();
    while bytes.len() < bytes_max
        && let Some(part) = receive_part(&mut link).await?
    {
        bytes.extend_from_slice(&part[..part.len().min(bytes_max - bytes.len())]);
    }
    Ok(bytes.freeze())
}

async fn request(link: &mut Link, artifact: &Artifact, offset: u64) -> Result<(), TransferError> {
    link.reader.set_bytes_max(RESPONSE_BYTES_MAX);
    within(SEND_TIMEOUT, link.writer.send(&FileRequest { sha256: artifact.sha256, offset })).await
}

/// The next part of the response. `None` at its end.
async fn receive_part(link: &mut Link) -> Result<Option<Bytes>, TransferError> {
    match within(RECEIVE_TIMEOUT, link.reader.receive::<FileResponse>()).await? {
        FileResponse::End => Ok(None),
        // A peer that sends such parts could keep the receiver busy forever.
        FileResponse::Part(part) if part.is_empty() => Err(FrameError::Malformed { reason: "a part is empty".to_owned() }.into()),
        FileResponse::Part(part) => Ok(Some(part.into_vec().into())),
    }
}

async fn within<T>(limit: Duration, step: impl Future<Output = Result<T, FrameError>>) -> Result<T, TransferError> {
    let done = timeout(limit, step).await.map_err(|_elapsed| TransferError::Timeout(limit))?;
    Ok(done?)
}

//! The requests of devices. Each has a ticket, which must be valid when the request begins.

use std::time::Duration;

use bursar_domain::{
    Actor, Timestamp,
    archive::{AccessSummary, CopyId, ObjectSummary},
};
use bursar_net::{Activity, FrameError};
use bursar_protocol::{
    Access, ArchiveOperation, ArchiveRefusal, ArchiveRefusalCode as Code, ArchiveResponse, ByteRange, DATA_BYTES_MAX,
    DeviceRequest, ObjectInfo, ObjectName, Ticket,
};
use bytes::Bytes;
use tokio::time::timeout;
use tracing::debug;

use super::{ArchiveService, End, HostedStorePoint};
use crate::{
    ArchiveStore, CHUNK_BYTES, Repositories,
    channel::{Channel, FRAME_BYTES_MAX, FRAME_TIMEOUT, Frame, Receiver, Request, Sender, malformed},
    object::ObjectReader,
    repository::{Snapshots, SnapshotsRequest},
    store::{Author, Limits},
};

/// The largest frame of a client that has not shown a ticket for it.
const REQUEST_BYTES_MAX: usize = 4 << 10;
/// How long a client may take to receive a listing, for which other clients may wait.
const LISTING_TIMEOUT: Duration = Duration::from_secs(300);

impl ArchiveService {
    pub(super) async fn answer_device(&self, channel: &mut Channel, activity: &Activity) -> Result<(), End> {
        channel.receiver.set_bytes_max(REQUEST_BYTES_MAX);
        let request: DeviceRequest = match channel.receiver.any_request(FRAME_TIMEOUT).await? {
            Request::Released(request) => request,
            Request::Extension(request) => return self.send_snapshots(request, &mut channel.sender, activity).await,
        };
        let (ticket, by) = self.authorize(&request)?;
        let (hosted, copy) = (self.store_point(ticket.home)?, ticket.home.copy);
        let is_write = matches!(request.operation, ArchiveOperation::Put(_) | ArchiveOperation::Delete(_));
        if is_write && self.is_repository(copy).await? {
            return Err(Code::AccessDenied.because("the archive is a restic repository, which only restic can change").into());
        }
        if is_write && self.host.may_lack_seal(copy, ticket.fence) {
            let detail = format!("the ticket is older than this server's data, so archive {} may have moved", copy.guid);
            return Err(Code::ArchiveMoving.because(detail).into());
        }
        if is_write && !hosted.accepts_backups {
            return Err(Code::InboundBackupOff.because(format!("inbound backup is off on {}", ticket.home.store_point)).into());
        }
        let (store, sender, _in_use) = (&hosted.store, &mut channel.sender, activity.work());
        let _permit = sender.during(self.permits.for_request(copy.guid)).await??;
        store.note_client();
        // A full disk must still take deletions, so the request goes on with the inventory.
        if is_write
            && self.host.allows_journals()
            && let Err(error) = sender.during(store.convert_objects(copy, ticket.fence)).await?
        {
            debug!(%copy, %error, "cannot give an archive its journal");
        }
        let record = |read, deleted| self.host.record_access(copy.guid, AccessSummary { by, credential: None, read, deleted });
        let only = |name: &ObjectName| Some(ObjectSummary { count: 1, first: name.to_string() });
        match request.operation {
            ArchiveOperation::Put(object) => {
                let stored = put(&hosted, &ticket, object, channel).await;
                store.sweep().await;
                stored?;
            }
            ArchiveOperation::Get { name, range } => {
                let reader = sender.during(async { store.open_object(copy, &store.file_of(copy, &name).await?).await }).await??;
                record(only(&name), None);
                get(store, copy, name, reader, range, sender).await?;
            }
            ArchiveOperation::List => {
                let _permit = sender.during(self.permits.for_listing()).await?;
                let listing = sender.during(store.list_for_device(copy)).await??;
                timeout(LISTING_TIMEOUT, sender.send_pages(listing)).await.map_err(|_| slow_listing())??;
            }
            ArchiveOperation::Delete(name) => {
                let delete =
                    async { store.delete_object(copy, ticket.fence, name.clone()).await.map(|()| record(None, only(&name))) };
                sender.during(delete).await??;
            }
            ArchiveOperation::Verify(name) => {
                let object = sender.during(async { store.verify(copy, &store.file_of(copy, &name).await?).await }).await??;
                sender.feed(&ArchiveResponse::Object(ObjectInfo { name, ..object }))?;
            }
        }
        Ok(channel.sender.send(&ArchiveResponse::Done).await?)
    }

    async fn send_snapshots(&self, request: SnapshotsRequest, sender: &mut Sender, activity: &Activity) -> Result<(), End> {
        let (ticket, _) = self.authorize(&DeviceRequest { ticket: request.ticket, operation: ArchiveOperation::List })?;
        let store = self.store_point(ticket.home)?.store;
        let _in_use = activity.work();
        let _permit = sender.during(self.permits.for_repository_listing(ticket.home.copy.guid)).await??;
        let text = sender.during(store.in_copy(ticket.home.copy, |copy| Ok(Snapshots::encode(copy.catalogue())))).await??;
        timeout(LISTING_TIMEOUT, sender.send_data(text.into())).await.map_err(|_| slow_listing())??;
        Ok(sender.send(&ArchiveResponse::Done).await?)
    }

    /// A deletion with a ticket would bypass the trash.
    async fn is_repository(&self, copy: CopyId) -> Result<bool, ArchiveRefusal> {
        let Some(terms) = self.repositories.as_ref().map(Repositories::terms) else { return Ok(false) };
        terms
            .load()
            .await
            .map_err(|error| Code::ServerBusy.because(format!("cannot read the terms of repositories: {error}")))?;
        Ok(terms.of_copy(copy).is_some())
    }

    fn authorize(&self, request: &DeviceRequest) -> Result<(Ticket, Option<Actor>), ArchiveRefusal> {
        let key = self.host.ticket_key().ok_or_else(|| Code::ServerBusy.because("the server has no key for tickets yet"))?;
        let (ticket, holder) = request.ticket.verify_with_holder(key, Timestamp(self.clock.now_unix_ms()))?;
        let needed = match request.operation {
            ArchiveOperation::Put(_) if ticket.access == Access::Append => Access::Append,
            ArchiveOperation::Delete(_) if ticket.access == Access::Append => {
                return Err(Code::AccessDenied.because("the ticket was issued without a quorum, and allows no deletion"));
            }
            ArchiveOperation::Put(_) | ArchiveOperation::Delete(_) => Access::Backup,
            ArchiveOperation::Verify(_) if ticket.access == Access::Verify => Access::Verify,
            ArchiveOperation::Get { .. } | ArchiveOperation::Verify(_) => Access::Restore,
            ArchiveOperation::List => ticket.access,
        };
        if ticket.access != needed {
            return Err(Code::AccessDenied.because(format!("a {} ticket does not allow this request", ticket.access.name())));
        }
        Ok((ticket, holder))
    }
}

fn slow_listing() -> ArchiveRefusal {
    Code::ServerBusy.because(format!("the listing took more than {} s", LISTING_TIMEOUT.as_secs()))
}

async fn put(hosted: &HostedStorePoint, ticket: &Ticket, object: ObjectInfo, channel: &mut Channel) -> Result<(), End> {
    let (store, Channel { receiver, sender }) = (&hosted.store, channel);
    let limits = Limits::of_transfer(hosted.quota, ticket.reserve_percent);
    let mut remaining = object.size;
    let mut upload =
        sender.during(store.begin_upload(ticket.home.copy, Author::Device { fence: ticket.fence }, object, limits)).await??;
    receiver.set_bytes_max(FRAME_BYTES_MAX);
    sender.send(&ArchiveResponse::Ready).await?;
    let mut chunk = receive_chunk(receiver, &mut remaining).await?;
    while remaining > 0 {
        let (written, received) = tokio::join!(store.write(upload, chunk), receive_chunk(receiver, &mut remaining));
        (upload, chunk) = (written?, received?);
    }
    Ok(sender.during(async { store.commit(store.write(upload, chunk).await?).await }).await??)
}

/// Frames must be full, so that their timeout enforces a minimum rate.
async fn receive_chunk(receiver: &mut Receiver, remaining: &mut u64) -> Result<Vec<Bytes>, FrameError> {
    let mut chunk = Vec::new();
    while *remaining > 0 && chunk.len() < CHUNK_BYTES / DATA_BYTES_MAX {
        let expected = (*remaining).min(DATA_BYTES_MAX as u64);
        match receiver.frame::<()>().await? {
            Frame::Data(bytes) if bytes.len() as u64 == expected => chunk.push(bytes),
            _ => return Err(malformed(&format!("expected {expected} bytes of data"))),
        }
        *remaining -= expected;
    }
    Ok(chunk)
}

async fn get(
    store: &ArchiveStore,
    copy: CopyId,
    name: ObjectName,
    mut reader: ObjectReader,
    range: ByteRange,
    sender: &mut Sender,
) -> Result<(), End> {
    let size = reader.info.size;
    let beyond = || Code::InvalidRange.because(format!("offset {} is beyond the {size} bytes of object {name}", range.offset));
    let length = range.length_within(size).ok_or_else(beyond)?;
    if length < size {
        store.note_range(copy, &reader.info.name, range.offset..range.offset + length);
        reader.select(range.offset, length);
    }
    sender.feed(&ArchiveResponse::Object(ObjectInfo { name, ..reader.info.clone() }))?;
    while reader.remaining() > 0 {
        let bytes;
        (reader, bytes) = sender.during(store.read(copy, reader, CHUNK_BYTES)).await??;
        sender.feed_data(bytes)?;
    }
    Ok(())
}

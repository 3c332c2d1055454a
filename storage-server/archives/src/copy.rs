//! The target of a move.
//!
//! Each pass is a [sync](crate::sync) that makes the incoming copy equal to the source. Passes repeat while the archive accepts writes,
//! until what remains takes only a few seconds. The last pass follows the seal, which also blocks the reads of restic.

mod batch;
mod journal;
mod outgoing;
mod settling;
mod source;

use bursar_domain::{
    Hash, MoveId,
    archive::Size,
    archive_move::{Failure, Route},
    store_point::Quota,
};
use bursar_net::Folder;
use bursar_protocol::{ArchiveRefusal, ArchiveRefusalCode as Code, ObjectName};

use crate::{
    ArchiveStore, ClientError,
    layout::{PART, file_name},
    legacy,
    object::{Checksum, ObjectReader},
    pacer::Pacer,
    state::Head,
    store::{Filling, Limits},
};
pub(crate) use batch::{Batch, Parts, Rejected, discard};
pub(crate) use outgoing::{Outgoing, Piece};
pub(crate) use settling::Settling;
pub use source::Source;
pub(crate) use source::{Download, SourceClient};

/// A batch ends with the object that reaches this size. After a crash, the batch is read again for its hashes.
pub(crate) const BATCH_BYTES: u64 = 1 << 30;

/// What a move does when its source has damaged objects.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OnDamage {
    Fail,
    /// It copies the intact objects. The others are in the inventory of the new copy, so they are damaged there too.
    Carry,
}

/// A complete and durable copy.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Copied {
    pub digest: Hash,
    pub size: Size,
}

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{detail}")]
pub struct CopyError {
    /// The report if the move is given up.
    pub failure: Failure,
    /// Whether another call may succeed. It resumes the copy.
    pub is_retryable: bool,
    pub detail: String,
}

/// An error of the source.
impl From<ClientError> for CopyError {
    fn from(error: ClientError) -> Self {
        let is_damaged = matches!(error.code(), Some(Code::ObjectDamaged | Code::ArchiveNotHere));
        let failure = if is_damaged { Failure::SourceDamaged } else { Failure::SourceUnavailable };
        Self { failure, is_retryable: !is_damaged, detail: format!("cannot read the source: {error}") }
    }
}

/// An error of the target.
impl From<ArchiveRefusal> for CopyError {
    fn from(refusal: ArchiveRefusal) -> Self {
        let is_full = matches!(refusal.code, Code::QuotaReached | Code::FreeSpaceLimit);
        Self {
            failure: if is_full { Failure::TargetFull } else { Failure::TargetUnavailable },
            is_retryable: matches!(refusal.code, Code::StorePointOffline | Code::ServerBusy),
            detail: format!("cannot write the target: {}", refusal.detail),
        }
    }
}

pub(crate) fn inconsistent(detail: String) -> CopyError {
    CopyError { failure: Failure::SourceUnavailable, is_retryable: true, detail }
}

/// Copies the archive of a move to `target` and seals the source. `progress` receives the bytes of the new copy.
///
/// A later call resumes an interrupted one, and never changes a complete copy. Only one call per move may run at a time.
pub async fn copy(
    id: MoveId,
    route: Route,
    source: Source,
    target: &ArchiveStore,
    quota: Quota,
    progress: impl Fn(u64) + Send + Sync,
) -> Result<Copied, CopyError> {
    copy_with(OnDamage::Fail, id, route, source, target, quota, progress).await
}

/// Like [`copy`], which fails at the first damaged object.
pub async fn copy_with(
    on_damage: OnDamage,
    id: MoveId,
    route: Route,
    source: Source,
    target: &ArchiveStore,
    quota: Quota,
    progress: impl Fn(u64) + Send + Sync,
) -> Result<Copied, CopyError> {
    let copy = route.to.copy;
    if target.locked(copy, |lock| lock.begin_incoming()).await? == Filling::Complete {
        if let Some(copied) = journal::copied(target, copy).await? {
            return Ok(copied);
        }
        return legacy::copy::copied(on_damage, target, copy).await;
    }
    target.prepare_for(quota).await?;
    let mut source = SourceClient::new(source, id, route);
    let limits = Limits::of_transfer(quota, route.reserve_percent);
    let has_journal = target.locked(copy, |lock| lock.incoming_has_journal()).await? == Some(true);
    let format = if has_journal {
        target.incoming(copy).format(copy).await?
    } else {
        source.peer.compare(Head::UNKNOWN, true).await?.map(|summary| summary.format)
    };
    match format {
        Some(format) => journal::copy(on_damage, source, target, copy, format, limits, &progress).await,
        None => legacy::copy::copy(on_damage, source, target, copy, limits, &progress).await,
    }
}

/// The beginning of an object that an earlier attempt has left, unless it is empty or unreadable. It blocks.
pub(crate) fn open_part(folder: &dyn Folder, name: &ObjectName) -> Option<ObjectReader> {
    let reader = ObjectReader::open_part(folder.open_file(&file_name(PART, name)).ok()?, name).ok()?;
    (reader.remaining() > 0).then_some(reader)
}

impl ArchiveStore {
    pub(crate) async fn hash_part(&self, part: Option<ObjectReader>) -> Result<Option<Checksum>, ArchiveRefusal> {
        let Some(reader) = part else { return Ok(None) };
        Ok(self.read_to_end(reader, &mut Pacer::new(None)).await?.ok().map(ObjectReader::into_checksum))
    }
}

//! The copy that a move has left behind, and the home of its archive. Each protects the other.
//!
//! The ledger knows where the home should be, but only its disk knows what it holds. So before a leftover is deleted, the home
//! reads the same objects back. If the home is damaged, it fetches the objects from the leftover, which stays until then.

use bursar_domain::{
    MoveId,
    archive::{CopyId, Location},
    store_point::Quota,
};
use bursar_macros::boxed;
use bursar_net::Folder;
use bursar_protocol::ArchiveRefusal;

use crate::{
    ArchiveStore, ClientError, Source,
    copy::SourceClient,
    layout::{if_found, incoming_name},
    legacy,
    state::Head,
    store::{Limits, SectionReader},
    sync::Replica,
};

/// A leftover copy, and the home of its archive.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Pair {
    /// The move that has left the copy behind.
    pub id: MoveId,
    pub leftover: Location,
    pub home: Location,
}

impl ArchiveStore {
    pub(crate) async fn is_complete(&self, copy: CopyId) -> Result<bool, ArchiveRefusal> {
        self.locked(copy, |lock| lock.is_complete()).await
    }

    /// The leftover of a failed move can be incomplete.
    pub(crate) async fn open_leftover(&self, copy: CopyId) -> Result<Option<Box<dyn Folder>>, ArchiveRefusal> {
        self.locked(copy, move |lock| {
            let root = lock.store.root()?;
            match if_found(root.open(&copy.to_string()))? {
                None => Ok(if_found(root.open(&incoming_name(copy)))?),
                complete => Ok(complete),
            }
        })
        .await
    }
}

/// Succeeds if the home has no damage, and has just read each object of the leftover from its disk, unless the device has deleted it.
#[boxed]
pub async fn read_back(pair: Pair, home: Source, leftover: &ArchiveStore) -> Result<(), ClientError> {
    let Some(folder) = leftover.open_leftover(pair.leftover.copy).await? else { return Ok(()) };
    let mut home = SourceClient::of_pair(home, pair, pair.home);
    let mut reader = SectionReader::begin(leftover, folder).await?;
    let mut has_objects = false;
    while let Some((mut section, rest)) = reader.next(leftover).await? {
        reader = rest;
        if section.lacks_shard {
            // The error can pass, and the deletion would then take files that the home has not read back.
            section = leftover.in_copy(pair.leftover.copy, |copy| Ok(section.with_recorded_names(copy.state()))).await?;
        }
        for page in section.names.chunks(leftover.batching().objects) {
            home.read_back(page).await?;
            has_objects = true;
        }
    }
    // Objects can have vanished since they were read.
    if has_objects { home.read_back(&[]).await } else { Ok(()) }
}

/// Replaces the damaged and missing objects of the home that the leftover has intact, and returns their number. An object is
/// accepted only with the hash that the home's records have for it, under whichever name the leftover has it.
#[boxed]
pub async fn repair(pair: Pair, leftover: Source, home: &ArchiveStore) -> Result<u64, ClientError> {
    let mut leftover = SourceClient::of_pair(leftover, pair, pair.leftover);
    let copy = pair.home.copy;
    // The objects already count for the quota.
    let limits = Limits::of_transfer(Quota::Unlimited, 0);
    if let Some(summary) = leftover.peer.compare(Head::UNKNOWN, false).await? {
        home.prepare_merge(copy).await?;
        if !home.is_complete(copy).await? {
            return Ok(0);
        }
        let replica = Replica::begin(home, copy, summary.format, limits).await;
        return Ok(replica.repair(&mut leftover.peer).await?.repaired.len() as u64);
    }
    legacy::leftover::repair(&mut leftover, home, copy, limits).await
}

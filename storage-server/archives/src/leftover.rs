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
use bursar_protocol::{ArchiveRefusal, ArchiveRefusalCode as Code, Listing, ObjectInfo};

use crate::{
    ArchiveStore, ClientError, Source,
    channel::malformed,
    copy::{Piece, SourceClient},
    layout::{if_found, incoming_name},
    replacement::replacements,
    state::{Entry, Head, State},
    store::{Arrival, Author, CopyListing, Limits, SectionReader},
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
    /// The listing also offers the damaged objects whose hash is known. If their read fails, the home records exactly what is lost.
    pub(crate) async fn list_leftover(&self, copy: CopyId) -> Result<Listing, ArchiveRefusal> {
        if self.is_complete(copy).await? {
            let listing = self.list(copy).await?;
            return self.in_copy(copy, |copy| Ok(with_known_hashes(listing, copy.state()))).await;
        }
        let Some(folder) = self.open_leftover(copy).await? else { return self.list_vanished(copy).await };
        self.list_folder(folder).await
    }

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

fn with_known_hashes(Listing { mut objects, unreadable }: Listing, state: &State) -> Listing {
    let mut without_hash = Vec::new();
    for name in unreadable {
        match state.get(&name) {
            Some(Entry { size, hash: Some(hash) }) => objects.push(ObjectInfo { name, size, hash }),
            _ => without_hash.push(name),
        }
    }
    objects.sort_by(|one, other| one.name.cmp(&other.name));
    Listing { objects, unreadable: without_hash }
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
/// accepted only with the hash that the home's inventory has for it, under whichever name the leftover has it.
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
    let available = CopyListing { intact: leftover.list_leftover().await?.objects, ..CopyListing::default() };
    let own = home.prepare_repair(copy, available.intact.clone()).await?;
    let mut repaired = 0;
    for (index, arrival) in replacements(&own, &available, false).into_values().flatten() {
        let Arrival::Repair(name) = arrival else { continue };
        let object = available.intact[index].clone();
        let stored = ObjectInfo { name, ..object };
        match fetch(&mut leftover, object, (home, copy), stored, Author::Repair, limits).await {
            Ok(()) => repaired += 1,
            // The leftover has lost the object too, or the device has put or deleted it meanwhile.
            Err(error)
                if matches!(
                    error.code(),
                    Some(Code::ObjectDamaged | Code::ObjectNotFound | Code::HashMismatch | Code::ObjectExists)
                ) => {}
            Err(error) => return Err(error),
        }
    }
    Ok(repaired)
}

/// Copies an object of the leftover into the home, where it is `stored`.
pub(crate) async fn fetch(
    leftover: &mut SourceClient,
    object: ObjectInfo,
    (home, copy): (&ArchiveStore, CopyId),
    stored: ObjectInfo,
    author: Author,
    limits: Limits,
) -> Result<(), ClientError> {
    let transfer = async {
        let mut remaining = object.size;
        let mut upload = home.begin_upload(copy, author, stored, limits).await?;
        let mut download = leftover.read_leftover(object).await?;
        while let Some(pieces) = download.next().await? {
            let data: Vec<_> = pieces.into_iter().filter_map(Piece::into_data).collect();
            let bytes = data.iter().map(|bytes| bytes.len() as u64).sum();
            remaining = remaining.checked_sub(bytes).ok_or_else(|| malformed("more data than requested"))?;
            upload = home.write(upload, data).await?;
        }
        Ok(home.commit(upload).await?)
    };
    let result = transfer.await;
    home.sweep().await;
    result
}

//! Lists a leftover without a journal, and repairs the home from it, one object at a time.

use bursar_domain::archive::CopyId;
use bursar_protocol::{ArchiveRefusal, ArchiveRefusalCode as Code, Listing, ObjectInfo};

use super::replacement::replacements;
use crate::{
    ArchiveStore, ClientError,
    channel::malformed,
    copy::{Piece, SourceClient},
    state::{Entry, State},
    store::{Arrival, Author, CopyListing, Limits},
};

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

/// Returns the number of repaired objects.
pub(crate) async fn repair(
    leftover: &mut SourceClient,
    home: &ArchiveStore,
    copy: CopyId,
    limits: Limits,
) -> Result<u64, ClientError> {
    let available = CopyListing { intact: leftover.list_leftover().await?.objects, ..CopyListing::default() };
    let own = home.prepare_repair(copy, available.intact.clone()).await?;
    let mut repaired = 0;
    for (index, arrival) in replacements(&own, &available, false).into_values().flatten() {
        let Arrival::Repair(name) = arrival else { continue };
        let object = available.intact[index].clone();
        let stored = ObjectInfo { name, ..object };
        match fetch(leftover, object, (home, copy), stored, Author::Repair, limits).await {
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
pub(super) async fn fetch(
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

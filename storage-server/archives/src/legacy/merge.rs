//! The home's part of a merge without a journal. It cannot tell an object that it never had from one that the device has deleted
//! there, so such objects come back.

use bursar_domain::archive::{CopyId, Generation};
use bursar_protocol::{ArchiveRefusalCode as Code, Listing, ObjectInfo, ObjectName};
use tracing::warn;

use super::leftover::fetch;
use crate::{
    ArchiveStore, ClientError,
    copy::SourceClient,
    merge::{check_same_repository, conflict_name},
    state::{Entry, Stored},
    store::{Author, Limits},
};

pub(crate) async fn take_over(
    leftover: &mut SourceClient,
    home: &ArchiveStore,
    copy: CopyId,
    fence: Generation,
    limits: Limits,
) -> Result<(), ClientError> {
    let (own, offered) = (home.list(copy).await?, leftover.list_leftover().await?);
    check_same_repository(&own.objects, &offered.objects)?;
    let damaged = home.in_copy(copy, |copy| Ok(copy.damaged_entries())).await?;
    let author = Author::Device { fence };
    let unreadable = offered.unreadable.into_iter().filter(|name| !has_name(&own, name));
    let mut lost: Vec<_> = unreadable.map(|name| (name, Entry::without_hash(0))).collect();
    for object in offered.objects {
        // The repair replaces what is damaged.
        let damaged = damaged.get(&object.name);
        if find(&own, &object.name) == Some(&object) || damaged == Some(&Entry::from(&object)) {
            continue;
        }
        // Any contents are better than those of a damaged object whose hash is unknown.
        let conflicts = has_name(&own, &object.name) && damaged.is_none_or(|entry| entry.hash.is_some());
        let stored = ObjectInfo { name: if conflicts { conflict_name(&object) } else { object.name.clone() }, ..object.clone() };
        match fetch(leftover, object, (home, copy), stored.clone(), author, limits).await {
            Err(error) if matches!(error.code(), Some(Code::ObjectDamaged | Code::ObjectNotFound | Code::HashMismatch)) => {
                lost.push((stored.name.clone(), Entry::from(&stored)));
            }
            // The read-back before the cleanup knows only the names of the leftover.
            Ok(()) if conflicts => {
                warn!(%copy, kept_as = %stored.name, "merged copies differ in an object, keeping both");
                home.verify(copy, &stored.name).await?;
            }
            fetched => fetched?,
        }
    }
    lost.retain(|(name, _)| *name != Stored::MERGE_MARKER.name());
    home.record_lost(copy, fence, lost).await?;
    // Last, because the lost objects can include locks and snapshots.
    Ok(home.note_merge(copy, fence).await?)
}

fn find<'l>(listing: &'l Listing, name: &ObjectName) -> Option<&'l ObjectInfo> {
    listing.objects.binary_search_by(|object| object.name.cmp(name)).ok().map(|index| &listing.objects[index])
}

fn has_name(listing: &Listing, name: &ObjectName) -> bool {
    find(listing, name).is_some() || listing.unreadable.binary_search(name).is_ok()
}

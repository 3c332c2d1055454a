//! Merges a copy that has diverged from the home of its archive, as after a restore of the authority.
//!
//! The home ends up with the objects of both. A journal tells whether the other copy has anything new, and then a [sync](crate::sync)
//! takes that. Without one, the home cannot tell an object that it never had from one that the device has deleted
//! there, so such objects come back. If the two have other contents under one name, it keeps both.

use std::{collections::BTreeSet, sync::Arc};

use bursar_domain::{
    Hash,
    archive::{CopyId, Generation},
    store_point::Quota,
};
use bursar_macros::boxed;
use bursar_protocol::{
    ArchiveRefusal, ArchiveRefusalCode as Code, Listing, MergeTerms, OBJECT_NAME_BYTES_MAX, ObjectInfo, ObjectKey, ObjectName,
};
use tracing::warn;

use crate::{
    ArchiveStore, ClientError, Pair, Source,
    copy::SourceClient,
    leftover::fetch,
    state::{Entry, Stored},
    store::{Author, Limits},
    sync::{PeerRole, Replica},
};

/// Seals the leftover, and has the home take over its objects. It can be repeated.
#[boxed]
pub async fn merge(pair: Pair, terms: MergeTerms, home: Source, leftover: &ArchiveStore) -> Result<(), ClientError> {
    leftover.seal_leftover(pair.leftover.copy, terms.fence).await?;
    match home {
        Source::Local(home) => take_over(pair, terms, Source::Local(leftover.clone()), &home).await,
        remote => SourceClient::of_pair(remote, pair, pair.home).merge(terms).await,
    }
}

impl ArchiveStore {
    /// The leftover may have been the home until now, and devices may still have tickets for it.
    async fn seal_leftover(&self, copy: CopyId, fence: Generation) -> Result<(), ArchiveRefusal> {
        if self.is_complete(copy).await? { self.seal(copy, fence).await } else { Ok(()) }
    }
}

/// The home's part of a merge. Objects that the leftover has lost become damage of the home, so that their loss is noticed.
pub(crate) async fn take_over(pair: Pair, terms: MergeTerms, leftover: Source, home: &ArchiveStore) -> Result<(), ClientError> {
    let (mut leftover, copy) = (SourceClient::of_pair(leftover, pair, pair.leftover), pair.home.copy);
    home.prepare_merge(copy).await?;
    // The objects are in the fleet already, so a quota must not keep them from their archive.
    let limits = Limits::of_transfer(Quota::Unlimited, terms.reserve_percent);
    let own = home.head(copy).await?;
    let other = leftover.peer.compare(own.unwrap_or_default(), true).await?;
    if let Some(format) = home.format(copy).await?.or(other.map(|other| other.format)) {
        let store = home.clone();
        let guard = Arc::new(move || store.check_seal(copy, terms.fence));
        let replica = Replica { guard, peer_role: PeerRole::FormerHome, ..Replica::begin(home, copy, format, limits).await };
        return Ok(replica.take_from(&mut leftover.peer, other, terms.fence).await?);
    }
    let (own, offered) = (home.list(copy).await?, leftover.list_leftover().await?);
    check_same_repository(&own.objects, &offered.objects)?;
    let damaged = home.in_copy(copy, |copy| Ok(copy.damaged_entries())).await?;
    let author = Author::Device { fence: terms.fence };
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
        match fetch(&mut leftover, object, (home, copy), stored.clone(), author, limits).await {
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
    home.record_lost(copy, terms.fence, lost).await?;
    // Last, because the lost objects can include locks and snapshots.
    Ok(home.note_merge(copy, terms.fence).await?)
}

/// Two repositories have different keys, and restic opens none that has the index of another.
pub(crate) fn check_same_repository(own: &[ObjectInfo], offered: &[ObjectInfo]) -> Result<(), ArchiveRefusal> {
    let configurations = |objects: &[ObjectInfo]| -> BTreeSet<Hash> {
        let is_configuration = |name| Stored::parse(name).is_some_and(|stored| stored.key == ObjectKey::CONFIG);
        objects.iter().filter(|object| is_configuration(&object.name)).map(|object| object.hash).collect()
    };
    let (own, offered) = (configurations(own), configurations(offered));
    if own.is_empty() || offered.is_empty() || !own.is_disjoint(&offered) {
        return Ok(());
    }
    let detail = "the copies are different restic repositories. Cancel a failback with `bursar archive promote --in-place`. For a merge, save \
                  the older copy with `bursar archive export`, then remove its directory";
    Err(Code::ObjectExists.because(detail))
}

fn find<'l>(listing: &'l Listing, name: &ObjectName) -> Option<&'l ObjectInfo> {
    listing.objects.binary_search_by(|object| object.name.cmp(name)).ok().map(|index| &listing.objects[index])
}

fn has_name(listing: &Listing, name: &ObjectName) -> bool {
    find(listing, name).is_some() || listing.unreadable.binary_search(name).is_ok()
}

/// For instance `notes.txt.conflict-9b1e40c2d7aa`. It depends only on the object, so a repeated merge adds nothing.
pub(crate) fn conflict_name(object: &ObjectInfo) -> ObjectName {
    let suffix = format!(".conflict-{:.12}", object.hash.to_string());
    let (name, room) = (object.name.as_str(), OBJECT_NAME_BYTES_MAX - suffix.len());
    ObjectName::parse(&format!("{name:.room$}{suffix}")).expect("a name with hexadecimal digits appended is valid")
}

//! Merges a copy that has diverged from the home of its archive, as after a restore of the authority.
//!
//! The home ends up with the objects of both. A journal tells whether the other copy has anything new, and then a [sync](crate::sync)
//! takes that. If the two have other contents under one name, the home keeps both.

use std::{collections::BTreeSet, sync::Arc};

use bursar_domain::{
    Hash, Timestamp,
    archive::{CopyId, Generation},
    store_point::Quota,
};
use bursar_macros::boxed;
use bursar_net::{SystemClock, WallClock};
use bursar_protocol::{
    ArchiveRefusal, ArchiveRefusalCode as Code, MergeTerms, OBJECT_NAME_BYTES_MAX, ObjectInfo, ObjectKey, ObjectName,
};

use crate::{
    ArchiveStore, ClientError, Pair, Source,
    copy::SourceClient,
    legacy,
    state::Stored,
    store::Limits,
    sync::{PeerRole, Replica, Retention},
};

/// Like [`merge_at`], with the clock of the system. It is part of the released API.
#[boxed]
pub async fn merge(pair: Pair, terms: MergeTerms, home: Source, leftover: &ArchiveStore) -> Result<(), ClientError> {
    merge_at(pair, terms, home, leftover, Timestamp(SystemClock.now_unix_ms())).await
}

/// Seals the leftover, and has the home take over its objects. It can be repeated. A local home judges the age of locks by `now`.
#[boxed]
pub async fn merge_at(
    pair: Pair,
    terms: MergeTerms,
    home: Source,
    leftover: &ArchiveStore,
    now: Timestamp,
) -> Result<(), ClientError> {
    leftover.seal_leftover(pair.leftover.copy, terms.fence).await?;
    match home {
        Source::Local(home) => take_over(pair, terms, Source::Local(leftover.clone()), &home, now).await,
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
pub(crate) async fn take_over(
    pair: Pair,
    terms: MergeTerms,
    leftover: Source,
    home: &ArchiveStore,
    now: Timestamp,
) -> Result<(), ClientError> {
    let (mut leftover, copy) = (SourceClient::of_pair(leftover, pair, pair.leftover), pair.home.copy);
    home.prepare_merge(copy).await?;
    // The objects are in the fleet already, so a quota must not keep them from their archive.
    let limits = Limits::of_transfer(Quota::Unlimited, terms.reserve_percent);
    let own = home.head(copy).await?;
    let other = leftover.peer.compare(own.unwrap_or_default(), true).await?;
    if own.is_some() || other.is_some() {
        let of_other = other.map(|other| other.format).unwrap_or_default();
        let format = home.in_copy(copy, move |copy| Ok(copy.state().format_beside(of_other))).await?;
        let store = home.clone();
        let guard = Arc::new(move || store.check_seal(copy, terms.fence));
        let retention = Retention { now, ..Retention::default() };
        let replica =
            Replica { guard, retention, peer_role: PeerRole::FormerHome, ..Replica::begin(home, copy, format, limits).await };
        return Ok(replica.take_from(&mut leftover.peer, other, terms.fence).await?);
    }
    legacy::merge::take_over(&mut leftover, home, copy, terms.fence, limits).await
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

/// For instance `notes.txt.conflict-9b1e40c2d7aa`. It depends only on the object, so a repeated merge adds nothing.
pub(crate) fn conflict_name(object: &ObjectInfo) -> ObjectName {
    let suffix = format!(".conflict-{:.12}", object.hash.to_string());
    let (name, room) = (object.name.as_str(), OBJECT_NAME_BYTES_MAX - suffix.len());
    ObjectName::parse(&format!("{name:.room$}{suffix}")).expect("a name with hexadecimal digits appended is valid")
}

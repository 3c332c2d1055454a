//! Decides which objects of another copy may replace damaged ones, and takes over the losses of that copy.

use std::{collections::BTreeSet, io, time::Duration};

use bursar_domain::archive::{CopyId, Generation};
use bursar_protocol::{ArchiveRefusal, Listing, ObjectInfo, ObjectName};
use tokio::time::Instant;

use super::{ArchiveStore, CopyListing, LockedCopy, commit::Edit, inventories::Found};
use crate::{
    object::read_entry,
    state::{Entry, Stored},
};

/// How long the reads of a damaged object wait for a repair. A server holds a request a little longer.
const REPAIR_WAIT: Duration = Duration::from_secs(100);
/// How long they still wait after an attempt has failed. The other server may be restarting.
const RETRY_WAIT: Duration = Duration::from_secs(5);

impl ArchiveStore {
    /// Whether the read of a damaged object should wait, because the other copy may yet replace it.
    pub(crate) fn awaits_repair(&self, copy: CopyId, name: &ObjectName) -> bool {
        let mut deadline = Instant::now() + REPAIR_WAIT;
        self.account(|accounts| {
            accounts.change(copy, |account| {
                if account.damaged.contains(name) {
                    deadline = *account.repair_deadlines.entry(name.clone()).or_insert(deadline);
                }
            });
        });
        Instant::now() < deadline
    }

    /// Like [`awaits_repair`](Self::awaits_repair), but it does not start the time that reads wait.
    pub(crate) fn is_repair_pending(&self, copy: CopyId, name: &ObjectName) -> bool {
        let deadline = self.account(|accounts| accounts.get(copy)?.repair_deadlines.get(name).copied());
        deadline.is_none_or(|deadline| Instant::now() < deadline)
    }

    /// `damaged` are the objects at the start of the attempt.
    pub(crate) fn note_repair_attempt(&self, copy: CopyId, damaged: BTreeSet<ObjectName>, is_complete: bool) {
        let latest = Instant::now() + if is_complete { Duration::ZERO } else { RETRY_WAIT };
        self.account(|accounts| {
            accounts.change(copy, |account| {
                for name in damaged.into_iter().filter(|name| account.damaged.contains(name)) {
                    let deadline = account.repair_deadlines.entry(name).or_insert(latest);
                    *deadline = latest.min(*deadline);
                }
            });
        });
    }

    /// Lists a copy for a repair with the `available` objects. If its directory is missing, and the duplicate of its inventory has
    /// one of these objects, the directory is created again.
    pub(crate) async fn prepare_repair(&self, copy: CopyId, available: Vec<ObjectInfo>) -> Result<CopyListing, ArchiveRefusal> {
        self.locked(copy, move |lock| {
            if !lock.is_complete()? {
                let duplicated = lock.read_duplicate()?.newest;
                if !available.iter().any(|object| duplicated.get(&object.name) == Some(Entry::from(object))) {
                    return Ok(CopyListing::default());
                }
            }
            lock.create()?;
            let mut copy = lock.open()?;
            copy.learn_hashes(&available)?;
            Ok(copy.listing(false)?)
        })
        .await
    }

    /// Creates a missing directory again, so that a merge can fill it. That needs the duplicate of its inventory, which names what is lost.
    pub(crate) async fn prepare_merge(&self, copy: CopyId) -> Result<(), ArchiveRefusal> {
        self.locked(copy, |lock| {
            if lock.is_complete()? {
                return Ok(());
            }
            let Found { newest, tails: [_, duplicate], .. } = lock.read_duplicate()?;
            if duplicate.is_some() || newest.len() > 0 {
                lock.create()?;
            }
            Ok(())
        })
        .await
    }

    /// The objects of a copy without a directory, as the duplicate of its inventory has them.
    pub(crate) async fn list_vanished(&self, copy: CopyId) -> Result<Listing, ArchiveRefusal> {
        let duplicated = self.locked(copy, |lock| Ok(lock.read_duplicate()?.newest)).await?;
        let names: BTreeSet<_> = duplicated.objects().map(|(name, _)| name).collect();
        Ok(Listing { objects: Vec::new(), unreadable: names.into_iter().collect() })
    }

    /// Adds objects to the inventory that a merged copy should have had. They are then damaged, until they are put or deleted.
    pub(crate) async fn record_lost(
        &self,
        copy: CopyId,
        fence: Generation,
        mut lost: Vec<(ObjectName, Entry)>,
    ) -> Result<(), ArchiveRefusal> {
        if lost.is_empty() {
            return Ok(());
        }
        self.in_copy(copy, move |copy| {
            copy.check_seal(fence)?;
            copy.compare_files()?;
            lost.retain(|(name, _)| copy.state.get(name).is_none());
            Ok(copy.commit(lost.into_iter().map(|(name, entry)| Edit::Expect(name, entry, None)).collect())?)
        })
        .await
    }
}

impl LockedCopy<'_> {
    /// A merge records an object without a hash if the leftover does not send it. In a repository, a name never gets other
    /// contents, so a later listing can supply the hash.
    fn learn_hashes(&mut self, available: &[ObjectInfo]) -> io::Result<()> {
        let known = available.iter().filter(|object| self.lacks_hash(&object.name) && Stored::is_of_repository(&object.name));
        self.commit(known.map(|object| Edit::Expect(object.name.clone(), Entry::from(object), None)).collect())
    }

    /// A file with other contents may be their only copy. If it can be a newer version of the object, only a person replaces it.
    /// Otherwise the repair [keeps](Self::keep_as_lost) it.
    pub(super) fn may_repair(&self, object: &ObjectInfo) -> io::Result<bool> {
        if !self.is_lacking(object) || self.state.has_restic_journal() {
            return Ok(self.is_lacking(object));
        }
        let is_older = |found| self.state.has_object_journal() && self.state.has_removed(&object.name, found);
        let found = read_entry(&*self.folder, &object.name)?;
        Ok(found.is_none_or(|found| !found.contradicts(Entry::from(object)) || is_older(found)))
    }

    pub(super) fn has_other_contents(&self, object: &ObjectInfo) -> io::Result<bool> {
        Ok(read_entry(&*self.folder, &object.name)?.is_some_and(|found| found.contradicts(Entry::from(object))))
    }
}

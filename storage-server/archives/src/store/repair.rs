//! Decides which objects of another copy may replace damaged ones, and takes over the losses of that copy.

use std::{collections::BTreeSet, io, time::Duration};

use bursar_domain::archive::{CopyId, Generation};
use bursar_net::Folder;
use bursar_protocol::{ArchiveRefusal, Listing, ObjectInfo, ObjectName};
use tokio::time::Instant;

use super::{
    ArchiveStore,
    inventories::{Durability, Found, Inventories},
};
use crate::{
    inventory::{Change, Entry},
    layout::{self, if_found},
    object::read_entry,
    repository::Stored,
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
                if account.damaged.contains_key(name) {
                    deadline = *account.repair_deadlines.entry(name.clone()).or_insert(deadline);
                }
            });
        });
        Instant::now() < deadline
    }

    /// `damaged` are the objects at the start of the attempt.
    pub(crate) fn note_repair_attempt(&self, copy: CopyId, damaged: BTreeSet<ObjectName>, is_complete: bool) {
        let latest = Instant::now() + if is_complete { Duration::ZERO } else { RETRY_WAIT };
        self.account(|accounts| {
            accounts.change(copy, |account| {
                for name in damaged.into_iter().filter(|name| account.damaged.contains_key(name)) {
                    let deadline = account.repair_deadlines.entry(name).or_insert(latest);
                    *deadline = latest.min(*deadline);
                }
            });
        });
    }

    /// Those of the `available` objects that are damaged in this copy. If its directory is missing, and the duplicate of its inventory
    /// has one of these objects, the directory is created again.
    pub(crate) async fn prepare_repair(
        &self,
        copy: CopyId,
        mut available: Vec<ObjectInfo>,
    ) -> Result<Vec<ObjectInfo>, ArchiveRefusal> {
        self.locked(copy, move |store| {
            let root = store.root()?;
            if if_found(root.open(&copy.to_string()))?.is_none() {
                let duplicated = Inventories::of(store, copy, None).read()?.newest.objects;
                if !available.iter().any(|object| duplicated.get(&object.name) == Some(&Entry::from(object))) {
                    return Ok(Vec::new());
                }
            }
            layout::create_durably(&*root, &copy.to_string())?;
            let folder = store.open_copy(copy)?;
            store.audit(copy, &*folder)?;
            store.learn_hashes(copy, &*folder, &available)?;
            available.retain(|object| store.is_lacking(copy, object));
            Ok(available)
        })
        .await
    }

    /// A merge records an object without a hash if it cannot read its file. In a repository, a name never gets other contents, so
    /// a later listing can supply the hash. It blocks, and needs the lock of the copy.
    fn learn_hashes(&self, copy: CopyId, folder: &dyn Folder, available: &[ObjectInfo]) -> io::Result<()> {
        let has_missing_hash =
            |object: &&ObjectInfo| self.lacks_any(copy, &object.name) && Stored::is_of_repository(&object.name);
        let learned: Vec<_> = available.iter().filter(has_missing_hash).collect();
        for object in &learned {
            self.record(copy, folder, Change::Put(object.name.clone(), Entry::from(*object)), Durability::Immediate)?;
        }
        if !learned.is_empty() {
            self.audit(copy, folder)?;
        }
        Ok(())
    }

    /// Creates a missing directory again, so that a merge can fill it. That needs the duplicate of its inventory, which names what is lost.
    pub(crate) async fn prepare_merge(&self, copy: CopyId) -> Result<(), ArchiveRefusal> {
        self.locked(copy, move |store| {
            let root = store.root()?;
            if if_found(root.open(&copy.to_string()))?.is_some() {
                return Ok(());
            }
            let Found { newest, tails: [_, duplicate], .. } = Inventories::of(store, copy, None).read()?;
            if duplicate.is_some() || !newest.objects.is_empty() {
                layout::create_durably(&*root, &copy.to_string())?;
                store.audit(copy, &*store.open_copy(copy)?)?;
            }
            Ok(())
        })
        .await
    }

    /// The objects of a copy without a directory, as the duplicate of its inventory has them. A deleted copy has no duplicate.
    pub(crate) async fn list_vanished(&self, copy: CopyId) -> Result<Listing, ArchiveRefusal> {
        let duplicated = self.locked(copy, move |store| Ok(Inventories::of(store, copy, None).read()?.newest)).await?;
        Ok(Listing { objects: Vec::new(), unreadable: duplicated.objects.into_keys().collect() })
    }

    /// Whether an object is damaged, and its hash unknown. Any contents are then better than none.
    pub(crate) fn lacks_any(&self, copy: CopyId, name: &ObjectName) -> bool {
        self.entry_of_damaged(copy, name).is_some_and(|entry| entry.hash.is_none())
    }

    /// Adds objects to the inventory that a merged copy should have had. They are then damaged, until they are put or deleted.
    pub(crate) async fn record_lost(
        &self,
        copy: CopyId,
        fence: Generation,
        lost: Vec<(ObjectName, Entry)>,
    ) -> Result<(), ArchiveRefusal> {
        if lost.is_empty() {
            return Ok(());
        }
        self.in_copy(copy, move |store, folder| {
            store.check_seal(copy, fence)?;
            let inventory = store.audit(copy, &*folder)?;
            for (name, entry) in lost.into_iter().filter(|(name, _)| !inventory.objects.contains_key(name)) {
                store.record(copy, &*folder, Change::Put(name, entry), Durability::Immediate)?;
            }
            Ok(store.audit(copy, &*folder).map(drop)?)
        })
        .await
    }

    /// Whether the inventory has exactly this object, and it is damaged.
    pub(crate) fn is_lacking(&self, copy: CopyId, object: &ObjectInfo) -> bool {
        self.entry_of_damaged(copy, &object.name) == Some(Entry::from(object))
    }

    /// A file with other contents may be their only copy, so only a person replaces it. It blocks, and needs the lock of the copy.
    pub(super) fn may_repair(&self, copy: CopyId, folder: &dyn Folder, object: &ObjectInfo) -> io::Result<bool> {
        Ok(self.is_lacking(copy, object)
            && !read_entry(folder, &object.name)?.is_some_and(|found| found.contradicts(Entry::from(object))))
    }
}

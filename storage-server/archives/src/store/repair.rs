//! Decides which objects of another copy may replace damaged ones, and how long reads wait for that.

use std::{collections::BTreeSet, io, time::Duration};

use bursar_domain::archive::CopyId;
use bursar_protocol::{ArchiveRefusal, ObjectInfo, ObjectName};
use tokio::time::Instant;

use super::{ArchiveStore, LockedCopy, inventories::Found};
use crate::{object::read_entry, state::Entry};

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
}

impl LockedCopy<'_> {
    /// A file with other contents may be their only copy. If it can be a newer version of the object, only a person replaces it.
    /// Otherwise the repair [keeps](Self::keep_as_lost) it.
    pub(super) fn may_repair(&self, object: &ObjectInfo) -> io::Result<bool> {
        if !self.is_lacking(object) || self.state.has_final_names() {
            return Ok(self.is_lacking(object));
        }
        let is_older = |found| self.state.keeps_removals() && self.state.has_removed(&object.name, found);
        let found = read_entry(&*self.folder, &object.name)?;
        Ok(found.is_none_or(|found| !found.contradicts(Entry::from(object)) || is_older(found)))
    }

    pub(super) fn has_other_contents(&self, object: &ObjectInfo) -> io::Result<bool> {
        Ok(read_entry(&*self.folder, &object.name)?.is_some_and(|found| found.contradicts(Entry::from(object))))
    }
}

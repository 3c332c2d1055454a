//! What a store keeps in memory about its copies, and the room that it has left.

use std::{
    collections::{BTreeMap, BTreeSet},
    mem,
};

use bursar_domain::{
    archive::{CopyId, Damage, Generation, Report, Size},
    store_point::Quota,
    wording,
};
use bursar_net::Space;
use bursar_protocol::{ArchiveRefusal, ArchiveRefusalCode as Code, ObjectName};
use tokio::time::Instant;

use super::{ArchiveStore, ChangedCopies, Priority, inventories::Writer, states::States, unchecked::UncheckedReads};
use crate::{repository::Session, state::State};

/// What is known of a complete copy, also without its lock and its state.
#[derive(Default)]
pub(crate) struct Account {
    /// Includes the objects that are damaged or missing.
    pub(super) size: Size,
    pub(super) seal: Option<Generation>,
    pub(super) has_journal: bool,
    /// Each of them is in the state.
    pub(super) damaged: BTreeSet<ObjectName>,
    /// Until when the reads of these damaged objects wait for a repair.
    pub(super) repair_deadlines: BTreeMap<ObjectName, Instant>,
    /// Whether an audit has run since the store point came online, and since the last failed change.
    pub(super) is_audited: bool,
    /// When its files were last compared with its state.
    pub(super) compared_at: Option<Instant>,
    /// How often objects were replaced or deleted. A reader sees by it that its file may be outdated.
    pub(super) replacements: u64,
    /// Whether the home is taking objects back from its mirror.
    pub(super) is_merging: bool,
    /// The holder of the lock borrows these two.
    pub(super) writer: Writer,
    pub(super) session: Session,
}

impl Account {
    /// Returns whether the object was damaged.
    pub(super) fn forget_damage(&mut self, name: &ObjectName) -> bool {
        self.repair_deadlines.remove(name);
        self.damaged.remove(name)
    }

    pub(super) fn damage(&self) -> Option<Damage> {
        self.damaged.first().map(|first| Damage::Objects { count: self.damaged.len() as u64, first: first.to_string() })
    }
}

#[derive(Default)]
pub(crate) struct Accounts {
    /// Whether the sums include all copies on the disk.
    pub(super) is_scanned: bool,
    /// Whether the ballast file is known to exist.
    pub(super) has_ballast: bool,
    /// The number of the last temporary file.
    pub(super) last_upload: u64,
    /// The temporary files of uploads that have ended without a commit.
    pub(super) abandoned: Vec<(CopyId, String)>,
    pub(super) states: States,
    /// The repositories whose usage is to be reported.
    pub(super) changed_usage: BTreeSet<CopyId>,
    /// The large copies whose files are to be compared in the background.
    pub(super) uncompared: BTreeSet<CopyId>,
    /// The repositories whose packs are to be measured in the background.
    pub(super) unmeasured: BTreeMap<CopyId, super::PackCheck>,
    pub(super) changed_copies: ChangedCopies,
    pub(super) unchecked: UncheckedReads,
    /// When a client last used the store point.
    pub(super) used_at: Option<Instant>,
    /// The room that the last object needed which was checked against the quota, if it did not fit.
    pub(super) refused_bytes: Option<u64>,
    copies: BTreeMap<CopyId, Account>,
    /// With whether the duplicate of the inventory exists. It does not if the copy was deleted here, or never created.
    missing: BTreeMap<CopyId, bool>,
    incoming: BTreeMap<CopyId, u64>,
    /// The sum of `copies`.
    stored_bytes: u64,
    /// The sums of all [`Reservation`]s.
    reserved_bytes: u64,
    unwritten_bytes: u64,
    changed_sizes: BTreeMap<CopyId, Size>,
    changed_damage: BTreeMap<CopyId, Option<Damage>>,
}

impl Accounts {
    pub(super) fn get(&self, copy: CopyId) -> Option<&Account> {
        self.copies.get(&copy)
    }

    /// Only [`change`](Self::change) reports a new size or new damage.
    pub(super) fn get_mut(&mut self, copy: CopyId) -> Option<&mut Account> {
        self.copies.get_mut(&copy)
    }

    pub(super) fn seal(&self, copy: CopyId) -> Option<Generation> {
        self.get(copy)?.seal
    }

    pub(super) fn sizes(&self) -> BTreeMap<CopyId, Size> {
        self.copies.iter().map(|(copy, account)| (*copy, account.size)).collect()
    }

    /// Those whose next attempt is due. It misses a copy whose lock is held.
    pub(super) fn with_unrecorded_deletions(&self) -> Vec<CopyId> {
        let is_due = |writer: &Writer| !writer.unrecorded_deletions.is_empty() && writer.next_retry <= Some(Instant::now());
        let accounts = self.copies.iter().filter(|(_, account)| is_due(&account.writer));
        accounts.map(|(copy, _)| *copy).collect()
    }

    pub(super) fn used_bytes(&self) -> u64 {
        self.stored_bytes + self.reserved_bytes + self.incoming.values().sum::<u64>()
    }

    /// The copies that have damaged objects, or are missing although they were not deleted.
    pub(super) fn damage(&self) -> BTreeMap<CopyId, Damage> {
        let damaged = self.copies.iter().filter_map(|(copy, account)| Some((*copy, account.damage()?)));
        damaged
            .chain(self.missing.iter().filter(|(_, has_duplicate)| **has_duplicate).map(|(copy, _)| (*copy, Damage::Missing)))
            .collect()
    }

    /// Like [`damage`](Self::damage), for one copy.
    pub(super) fn has_damage(&self, copy: CopyId) -> bool {
        self.get(copy).is_some_and(|account| !account.damaged.is_empty()) || self.missing.get(&copy) == Some(&true)
    }

    pub(super) fn forget_audits(&mut self) {
        self.copies.values_mut().for_each(|account| account.is_audited = false);
    }

    /// For a copy that has no account yet.
    pub(super) fn add(&mut self, copy: CopyId, account: Account) {
        if self.missing.remove(&copy).is_some() || !account.damaged.is_empty() {
            self.changed_damage.insert(copy, account.damage());
        }
        self.stored_bytes += account.size.bytes;
        self.copies.insert(copy, account);
    }

    /// For a copy that was incoming. If it replaces a missing one, that damage ends.
    pub(super) fn complete(&mut self, copy: CopyId, account: Account) {
        let was_missing = self.missing.contains_key(&copy);
        self.remove(copy);
        if was_missing {
            self.changed_damage.insert(copy, account.damage());
            self.changed_sizes.insert(copy, account.size);
        }
        self.add(copy, account);
    }

    pub(super) fn change(&mut self, copy: CopyId, change: impl FnOnce(&mut Account)) {
        let Some(account) = self.copies.get_mut(&copy) else { return };
        let (size, damage) = (account.size, account.damage());
        change(account);
        if account.size != size {
            self.stored_bytes = self.stored_bytes - size.bytes + account.size.bytes;
            self.changed_sizes.insert(copy, account.size);
        }
        if account.damage() != damage {
            self.changed_damage.insert(copy, account.damage());
        }
    }

    pub(super) fn remove(&mut self, copy: CopyId) {
        self.stored_bytes -= self.copies.remove(&copy).map_or(0, |account| account.size.bytes);
        self.states.take(copy);
        self.incoming.remove(&copy);
        self.missing.remove(&copy);
        self.uncompared.remove(&copy);
        self.unmeasured.remove(&copy);
        self.changed_sizes.remove(&copy);
        self.changed_damage.remove(&copy);
    }

    /// For a store that is not used afterwards.
    pub(super) fn take(&mut self, copy: CopyId) -> (Option<Account>, Option<State>) {
        (self.copies.remove(&copy), self.states.take(copy))
    }

    /// The directory of a copy was expected, but does not exist. The ledger ignores the report unless the copy is the home.
    /// Returns whether that is new.
    pub(super) fn lose(&mut self, copy: CopyId, has_duplicate: bool) -> bool {
        let is_new = !self.missing.contains_key(&copy);
        if is_new {
            self.remove(copy);
        }
        self.missing.insert(copy, has_duplicate);
        self.changed_damage.insert(copy, Some(Damage::Missing));
        is_new
    }

    pub(crate) fn incoming(&self, copy: CopyId) -> Option<u64> {
        self.incoming.get(&copy).copied()
    }

    pub(crate) fn set_incoming(&mut self, copy: CopyId, bytes: Option<u64>) {
        match bytes {
            Some(bytes) => self.incoming.insert(copy, bytes),
            None => self.incoming.remove(&copy),
        };
    }

    pub(super) fn has_changes(&self) -> bool {
        !self.changed_sizes.is_empty() || !self.changed_damage.is_empty()
    }

    pub(super) fn take_changes(&mut self) -> Vec<Report> {
        let damage = mem::take(&mut self.changed_damage).into_iter().map(|(copy, damage)| Report::Integrity { copy, damage });
        damage.chain(mem::take(&mut self.changed_sizes).into_iter().map(|(copy, size)| Report::Size { copy, size })).collect()
    }

    fn check_quota(&self, bytes: u64, quota: Quota, reserve: u64) -> Result<(), ArchiveRefusal> {
        let used = self.used_bytes();
        if let Quota::Bytes(quota) = quota
            && used.saturating_add(bytes) > quota - reserve
        {
            let [bytes, used, quota] = [bytes, used, quota].map(wording::size);
            let mut detail = format!("cannot store {bytes}: {used} of {quota} are used, including leftover copies of moves");
            if reserve > 0 {
                detail.push_str(&format!(", and {} must stay free for prunes", wording::size(reserve)));
            }
            return Err(Code::QuotaReached.because(detail));
        }
        Ok(())
    }

    pub(crate) fn check_room(&self, bytes: u64, limits: Limits, space: Space) -> Result<(), ArchiveRefusal> {
        self.check_quota(bytes, limits.quota, limits.reserve_of_quota())?;
        let reserve = limits.reserve(space);
        if space.free < reserve.saturating_add(self.unwritten_bytes).saturating_add(bytes) {
            let [bytes, free, reserve] = [bytes, space.free.saturating_sub(self.unwritten_bytes), reserve].map(wording::size);
            let detail = format!("cannot store {bytes}: {free} are free, and {reserve} must stay free");
            return Err(Code::FreeSpaceLimit.because(detail));
        }
        Ok(())
    }
}

#[derive(Clone, Copy)]
pub(crate) struct Limits {
    pub(crate) quota: Quota,
    pub(crate) reserve_percent: u8,
    pub(crate) priority: Priority,
}

impl Limits {
    pub(crate) const fn of_transfer(quota: Quota, reserve_percent: u8) -> Self {
        Self { quota, reserve_percent, priority: Priority::Transfer }
    }
}

/// Room for a transfer, so that concurrent ones do not exceed the limits together.
pub(crate) struct Reservation {
    store: ArchiveStore,
    /// They count for the quota.
    bytes: u64,
    /// They count for the free space.
    unwritten: u64,
}

impl Reservation {
    pub(crate) fn new(store: &ArchiveStore, bytes: u64, limits: Limits, space: Space) -> Result<Self, ArchiveRefusal> {
        let mut reservation = Self { store: store.clone(), bytes: 0, unwritten: 0 };
        reservation.grow(bytes, limits, space).map(|()| reservation)
    }

    pub(super) fn grow(&mut self, bytes: u64, limits: Limits, space: Space) -> Result<(), ArchiveRefusal> {
        self.store.account(|accounts| {
            accounts.check_room(bytes, limits, space)?;
            accounts.reserved_bytes += bytes;
            accounts.unwritten_bytes += bytes;
            (self.bytes, self.unwritten) = (self.bytes + bytes, self.unwritten + bytes);
            Ok(())
        })
    }

    /// Gives back the room beyond these bytes. Nothing must have been written.
    pub(super) fn shrink_to(&mut self, bytes: u64) {
        let excess = self.bytes.saturating_sub(bytes);
        self.store.account(|accounts| {
            accounts.reserved_bytes -= excess;
            accounts.unwritten_bytes -= excess;
        });
        self.bytes -= excess;
        self.unwritten -= excess;
    }

    /// Adds the bytes of an interrupted transfer, which are on the disk but in no account.
    pub(crate) fn add_written(&mut self, bytes: u64, quota: Quota) -> Result<(), ArchiveRefusal> {
        self.store.account(|accounts| accounts.check_quota(bytes, quota, 0).map(|()| accounts.reserved_bytes += bytes))?;
        self.bytes += bytes;
        Ok(())
    }

    /// Takes the room of objects that are written, to keep it until an account has them.
    pub(crate) fn split_off(&mut self, bytes: u64) -> Self {
        // An incoming copy has counted them already.
        let bytes = bytes.min(self.bytes.saturating_sub(self.unwritten));
        self.bytes -= bytes;
        Self { store: self.store.clone(), bytes, unwritten: 0 }
    }

    /// How much it must grow before these bytes can be written.
    pub(super) const fn shortfall(&self, bytes: u64) -> u64 {
        bytes.saturating_sub(self.unwritten)
    }

    /// The file system counts these bytes from now on.
    pub(super) fn count_written(&mut self, bytes: u64) {
        self.unwritten -= bytes;
        self.store.account(|accounts| accounts.unwritten_bytes -= bytes);
    }

    /// The file system counts these bytes from now on, and so does `copy` if it is incoming. A mirror is not: its objects stay
    /// reserved until they are installed.
    pub(crate) fn count_incoming(&mut self, copy: CopyId, bytes: u64) {
        self.count_written(bytes);
        self.store.account(|accounts| {
            if let Some(incoming) = accounts.incoming.get_mut(&copy) {
                *incoming += bytes;
                accounts.reserved_bytes -= bytes;
                self.bytes -= bytes;
            }
        });
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        self.store.account(|accounts| {
            accounts.reserved_bytes -= self.bytes;
            accounts.unwritten_bytes -= self.unwritten;
        });
    }
}

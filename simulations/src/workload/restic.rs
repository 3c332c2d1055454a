//! A model of restic: its locks, its order of writes and deletions, and its retries. Two clients share each repository.
//!
//! Like restic, a command decides by what the servers list. So a wrong listing makes a prune delete data that is in use.

mod acknowledged;
mod backend;
mod bounds;
mod credential;
mod operator;
mod transport;
mod trials;

use std::collections::BTreeSet;
use std::time::Duration;

use bursar_protocol::{ObjectKey, ObjectKind};
use tokio::time::sleep;

use super::{OperationOutcome, Worker};
use crate::plan::Action;
use crate::runtime::random::RandomStreams;
use backend::{Backend, Request};

pub use acknowledged::{Repository, Snapshot};
pub(crate) use credential::Credential;
pub(crate) use operator::{TRASH_SECONDS, device_name};

/// The clients take turns between them.
pub const REPOSITORIES: u32 = 2;
/// restic waits this long between storing its lock and listing the others.
const LOCK_DELAY: Duration = Duration::from_millis(200);
const SMALL_PACK_BYTES_MAX: u64 = 2 << 10;
/// A pack of this size has several chunks, and a server cannot send its upload again.
const LARGE_PACK_BYTES: u64 = 34 << 10;

type Attempt<T = ()> = Result<T, OperationOutcome>;

/// What a device tries.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Trial {
    BackupAndRestore,
    /// It changes nothing, so a sequel can continue as without it.
    Restore,
}

impl Worker {
    /// Starts a command.
    fn restic(&mut self, repository: usize, choice: u32) -> Attempt<Backend<'_>> {
        let rng = RandomStreams::of_seed(choice.into()).stream(&self.next_key());
        self.writes_sent += 1;
        Backend::open(self, repository, rng).ok_or(OperationOutcome::Skipped)
    }

    /// Runs a command of restic on the repository of this client, with its lock. `choice` decides all that is random. A check with the
    /// choice 0 reads all packs.
    pub(super) async fn run_restic(&mut self, action: Action, choice: u32) -> Attempt {
        self.restic((self.number % REPOSITORIES) as usize, choice)?.run(action, choice).await
    }

    /// Finds out within minutes whether a device can do something. No prune may run meanwhile.
    pub(crate) async fn try_device(&mut self, repository: usize, trial: Trial, choice: u32) -> OperationOutcome {
        let tried = async {
            let mut restic = self.restic(repository, choice)?.impatient();
            if trial == Trial::BackupAndRestore {
                restic.run(Action::BackUp, choice).await?;
            }
            restic.restore_last_backup().await
        };
        OperationOutcome::of_result(tried.await)
    }
}

impl Backend<'_> {
    async fn run(&mut self, action: Action, choice: u32) -> Attempt {
        self.open_repository(action).await?;
        let is_exclusive = action == Action::Prune;
        let lock = self.create(ObjectKind::Locks, BTreeSet::new(), 0);
        self.model(|model| model.request_lock(lock, is_exclusive));
        let result = async {
            self.lock(lock).await?;
            match action {
                Action::Prune => self.forget_and_prune().await,
                Action::CheckRepository => self.check(choice == 0).await,
                _ => self.back_up().await,
            }
        };
        let result = result.await;
        self.model(|model| model.release_lock(lock));
        let _stale_if_it_stays = self.delete(lock).await;
        result
    }

    /// The first backup creates the repository, and some later commands read its key or its configuration. Unlike restic, a command
    /// continues without them, for instance after a rollback to the very beginning.
    async fn open_repository(&mut self, action: Action) -> Attempt {
        if action == Action::BackUp && self.model(|model| model.begin_creation()) {
            let config = self.create(ObjectKind::Config, BTreeSet::new(), 0);
            let created = async {
                self.store(ObjectKind::Keys, BTreeSet::new(), 0).await?;
                self.put(config).await
            };
            let created = created.await;
            self.model(|model| model.is_being_created = false);
            return created;
        }
        let read = match self.rng.below(4) {
            0 if self.model(|model| model.objects.contains_key(&ObjectKey::CONFIG)) => BTreeSet::from([ObjectKey::CONFIG]),
            1 => self.list(ObjectKind::Keys).await?,
            _ => BTreeSet::new(),
        };
        for key in read {
            self.inspect(key).await?;
        }
        Ok(())
    }

    async fn lock(&mut self, lock: ObjectKey) -> Attempt {
        self.check_locks(lock).await?;
        self.put(lock).await?;
        sleep(LOCK_DELAY).await;
        self.check_locks(lock).await?;
        let era = self.era;
        if let Some(other) = self.model(|model| model.hold_lock(lock, era)) {
            self.report_unless_rolled_back(format!("two clients hold the conflicting {lock} and {other}"));
        }
        Ok(())
    }

    /// Reads the other locks, and gives up if one conflicts. Removes stale locks, like `restic unlock`.
    async fn check_locks(&mut self, own: ObjectKey) -> Attempt {
        for other in self.list(ObjectKind::Locks).await?.into_iter().filter(|other| *other != own) {
            self.read(other, None).await?;
            match self.model(|model| model.conflicts(own, other)) {
                Some(true) => return Err(OperationOutcome::Skipped),
                Some(false) => {}
                None => self.delete(other).await?,
            }
        }
        Ok(())
    }

    /// Stores packs, then an index, then a snapshot. It reuses packs of the newest snapshot if an index has them.
    async fn back_up(&mut self) -> Attempt {
        let parent = self.snapshots().await?.pop();
        let indexes = self.list(ObjectKind::Index).await?;
        let mut packs = &self.packs_of(&parent) & &self.packs_of(&indexes);
        packs.retain(|_| self.rng.below(3) > 0);
        let mut new = BTreeSet::new();
        for _ in 0..self.rng.within(1..=3) {
            let bytes = if self.rng.below(16) == 0 { LARGE_PACK_BYTES } else { self.rng.below(SMALL_PACK_BYTES_MAX) };
            new.insert(self.create(ObjectKind::Data, BTreeSet::new(), bytes));
        }
        self.in_parallel(Request::Put, &new).await?;
        packs.extend(&new);
        self.store(ObjectKind::Index, new, 0).await?;
        self.store(ObjectKind::Snapshots, packs, 0).await.map(drop)
    }

    /// Deletes snapshots, replaces the indexes, and then deletes the packs that no listed snapshot uses.
    async fn forget_and_prune(&mut self) -> Attempt {
        let kept = self.rng.index(4);
        for snapshot in self.snapshots().await?.into_iter().rev().skip(kept) {
            self.delete(snapshot).await?;
        }
        let snapshots = self.snapshots().await?;
        let (indexes, packs) = (self.list(ObjectKind::Index).await?, self.list(ObjectKind::Data).await?);
        let used = self.packs_of(&snapshots);
        self.store(ObjectKind::Index, &(&used & &packs) & &self.packs_of(&indexes), 0).await?;
        self.in_parallel(Request::Delete, &indexes).await?;
        self.in_parallel(Request::Delete, &(&packs - &used)).await
    }

    /// Checks that the indexes have the packs of all snapshots, and inspects those of one, or reads all.
    async fn check(&mut self, reads_all: bool) -> Attempt {
        let (mut snapshots, era) = (self.snapshots().await?, self.era);
        snapshots.retain(|snapshot| self.model(|model| model.must_have_data(*snapshot, era)));
        let indexes = self.list(ObjectKind::Index).await?;
        if let Some(pack) = (&self.packs_of(&snapshots) - &self.packs_of(&indexes)).first() {
            self.report_unless_rolled_back(format!("a snapshot uses {pack}, which no index has"));
        }
        self.rng.shuffle(&mut snapshots);
        if !reads_all {
            snapshots.truncate(1);
        }
        for pack in self.packs_of(&snapshots) {
            let exists = if reads_all { self.read(pack, None).await? } else { self.inspect(pack).await? };
            if !exists {
                self.report_unless_rolled_back(format!("a snapshot uses {pack}, which is not found"));
            }
        }
        Ok(())
    }

    /// Like `restic restore latest --no-lock`: reads the newest snapshot, the indexes, and the packs of the snapshot.
    async fn restore_last_backup(&mut self) -> Attempt {
        let refused = |code: &str| OperationOutcome::Refused(code.to_owned());
        let snapshot = self.snapshots().await?.pop().ok_or_else(|| refused("no_snapshot"))?;
        let indexes = self.list(ObjectKind::Index).await?;
        let packs = self.packs_of([&snapshot]);
        if !packs.is_subset(&self.packs_of(&indexes)) {
            return Err(refused("not_indexed"));
        }
        for key in [snapshot].into_iter().chain(indexes).chain(packs) {
            if !self.read(key, None).await? {
                return Err(refused("object_not_found"));
            }
        }
        Ok(())
    }

    /// Oldest first.
    async fn snapshots(&mut self) -> Attempt<Vec<ObjectKey>> {
        let mut snapshots = Vec::from_iter(self.list(ObjectKind::Snapshots).await?);
        self.model(|model| snapshots.sort_by_key(|snapshot| model.objects[snapshot].number));
        Ok(snapshots)
    }

    /// The packs that snapshots or indexes name. Like restic, the client has their contents in a cache.
    fn packs_of<'k>(&self, keys: impl IntoIterator<Item = &'k ObjectKey>) -> BTreeSet<ObjectKey> {
        self.model(|model| keys.into_iter().flat_map(|key| &model.objects[key].packs).copied().collect())
    }

    async fn store(&mut self, kind: ObjectKind, packs: BTreeSet<ObjectKey>, bytes: u64) -> Attempt<ObjectKey> {
        let key = self.create(kind, packs, bytes);
        self.put(key).await.map(|()| key)
    }
}

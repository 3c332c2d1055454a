//! What a home reports about a repository. It cannot decrypt anything, so all of it follows from the sizes and times of objects.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::{
    alert::{self, Kind, Reason},
    archive::{Archive, CopyId},
    cursor::Epoch,
    draft::Draft,
    level::Level,
    nouns::ArchiveId,
    state::State,
    time::Timestamp,
};

use super::{Batch, Event, Repository, correction, emit, find, review::update_overdue};

/// Its times are those of the home.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Usage {
    /// Without the trash and the locks. They count for the quota.
    pub bytes: u64,
    /// Without what only restore points keep.
    pub trash_bytes: u64,
    pub snapshots: u64,
    /// When the newest snapshot arrived that is not in the trash.
    pub last_snapshot: Option<Timestamp>,
    /// The bytes that arrived for that snapshot, since the one before it. With a [`doubt`](Self::doubt), those of the last backup.
    pub received_bytes: u64,
    /// The latest deletion in the trash.
    pub last_deletion: Option<Timestamp>,
    /// When most of the data or of the history, or the last key, was last deleted within one day.
    pub mass_deletion: Option<Timestamp>,
    /// The quota that would have had room for the last refused upload. `None` after the next backup or deletion.
    pub needed_quota: Option<u64>,
    /// When the first configuration arrived, also if it is in the trash. restic finds no repository before that time.
    pub initialized: Option<Timestamp>,
    /// `None` unless the copy has an intact journal. From feature level 7 on, like the fields below.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub head: Option<JournalHead>,
    /// The first deletion of the earliest [mass deletion](Self::mass_deletion).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub deletions_began: Option<Timestamp>,
    /// The snapshots that only the trash has. `None` if there are none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub trash_snapshots: Option<u64>,
    /// Objects that were deleted up to this time can have expired in another copy before this one got them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub gap_until: Option<Timestamp>,
    /// Set if the last snapshot does not count as a backup.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub doubt: Option<Doubt>,
    /// The ID of the credential that has made the last backup, if that is known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub backup_credential: Option<u32>,
    /// The latest rollback that a join of two copies has undone. An earlier one can stay undone, as an operator has decided.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub undone_rollback: Option<PastRollback>,
}

/// A rollback that a home has carried out. A later one is greater.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct PastRollback {
    /// When it was carried out.
    pub at: Timestamp,
    pub to: Timestamp,
}

/// `restic tag` and `restic rewrite --forget` store a snapshot, and then delete the one that it replaces. So a snapshot counts as a
/// backup only when its run has ended without that.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Doubt {
    /// The arrival of the last snapshot that the home takes for a backup.
    pub last_backup: Option<Timestamp>,
    /// `false` while the run has neither deleted a snapshot nor ended.
    pub is_rewrite: bool,
}

impl Doubt {
    /// restic deletes the former snapshot with its next request. After this time, the new one counts as a backup.
    pub const DELETION_TIMEOUT: Duration = Duration::from_secs(60);
}

/// How far the journal of a copy has come. A *run* is a series of changes by one process, and its numbers continue those of the
/// run before it.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct JournalHead {
    pub run: u32,
    /// The last number of that run.
    pub number: u64,
    /// The highest number of all other runs.
    pub earlier_number: u64,
}

impl JournalHead {
    /// A journal never loses a run or a number, so it has then returned to an older state.
    const fn lacks(self, former: Self) -> bool {
        former.number > if self.run == former.run { self.number } else { self.earlier_number }
    }
}

/// The copy that a report of the usage is about, and the epoch in which the ledger has got it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Reporter {
    pub copy: CopyId,
    pub epoch: Epoch,
}

impl Usage {
    pub const EMPTY: Self = Self {
        bytes: 0,
        trash_bytes: 0,
        snapshots: 0,
        last_snapshot: None,
        received_bytes: 0,
        last_deletion: None,
        mass_deletion: None,
        needed_quota: None,
        initialized: None,
        head: None,
        deletions_began: None,
        trash_snapshots: None,
        gap_until: None,
        doubt: None,
        backup_credential: None,
        undone_rollback: None,
    };

    /// What a ledger below feature level 7 can take.
    #[doc(hidden)]
    #[must_use]
    pub const fn at_sixth_level(self) -> Self {
        Self {
            head: None,
            deletions_began: None,
            trash_snapshots: None,
            gap_until: None,
            doubt: None,
            backup_credential: None,
            undone_rollback: None,
            ..self
        }
    }

    pub(crate) const fn needs_seventh_level(&self) -> bool {
        self.head.is_some()
            || self.deletions_began.is_some()
            || self.trash_snapshots.is_some()
            || self.gap_until.is_some()
            || self.doubt.is_some()
            || self.backup_credential.is_some()
            || self.undone_rollback.is_some()
    }

    pub(super) fn last_backup(&self) -> Option<Timestamp> {
        self.doubt.map_or(self.last_snapshot, |doubt| doubt.last_backup)
    }

    /// A home forgets a rewrite when it restarts, and does not pass it on in a move.
    pub(super) fn has_other_backup_than(&self, former: &Self) -> bool {
        let is_known_rewrite = former.doubt.is_some_and(|doubt| doubt.is_rewrite) && self.last_backup() == former.last_snapshot;
        self.last_backup() != former.last_backup() && !is_known_rewrite
    }
}

/// The caller updates the alerts.
pub(crate) fn record_usage(draft: &mut Draft<'_>, id: ArchiveId, mut usage: Usage) {
    if !correction::check(draft, id, usage) {
        return;
    }
    let now = draft.now();
    let state = draft.state();
    let Some((archive, repository)) = find(state, id) else { return };
    let (former, trash, overdue) = (repository.usage, &repository.trash, repository.overdue);
    // A home forgets a refusal and the credential of a backup when it restarts, and does not pass them on in a move.
    if usage.last_snapshot == former.last_snapshot && usage.bytes >= former.bytes {
        usage.needed_quota = usage.needed_quota.or(former.needed_quota);
    }
    if !usage.has_other_backup_than(&former) {
        usage.backup_credential = usage.backup_credential.or(former.backup_credential);
    }
    // Its source has the alert. After a promotion in place, the next report raises it here.
    if archive.is_mirror() {
        usage.undone_rollback = None;
    }
    // A rollback can have undone a mass deletion before its report. An acceptance must cover it all the same.
    let new_deletion = usage.last_deletion.max(usage.mass_deletion).filter(|time| *time > trash.last_deletion());
    let batch = new_deletion.map(|time| Batch::new(state, archive, time, now));
    // One during a hold is recorded, too, so that an acceptance with the former revision of the archive fails.
    let is_new = !trash.is_held || usage.mass_deletion > former.mass_deletion;
    // The hold of its source covers a mirror.
    let must_hold = is_new && !archive.is_mirror() && usage.mass_deletion > Some(trash.accepted_until);
    let loss = unexplained_loss(state, archive, repository, usage, now);
    if usage != former || batch.is_some() {
        emit(draft, id, Event::Measured { usage, batch });
        // Only the leader says that a backup is late: the ledger time can be ahead of all clocks.
        update_overdue(draft, id, now, overdue);
    }
    if must_hold {
        emit(draft, id, Event::TrashHeld);
    }
    if let Some(detail) = loss {
        alert::raise_incident(draft, Kind::SnapshotsVanished, id.into(), Reason::NotDeleted, &detail);
    }
    // After a rollback is repeated, the home reports an earlier one again.
    if let Some(rollback) = usage.undone_rollback.filter(|rollback| Some(*rollback) > former.undone_rollback) {
        let detail = format!("it had returned the repository to {:#}", rollback.to);
        alert::raise_incident(draft, Kind::RollbackUndone, id.into(), Reason::CopiesJoined, &detail);
    }
}

/// Whether a join has undone a rollback, and no operator has acknowledged that yet.
pub(crate) fn has_undone_rollback(state: &State, archive: &Archive) -> bool {
    alert::is_firing(state, Kind::RollbackUndone, archive.id.into())
}

/// Whether the home has lost changes that it had reported, and no operator has acknowledged that yet.
pub(crate) fn has_lost_changes(state: &State, archive: &Archive) -> bool {
    alert::is_firing(state, Kind::SnapshotsVanished, archive.id.into())
}

/// Describes what the home lacks since its last report. A machine that returns to an older state as a whole has no record of its
/// loss, so only the ledger can notice it.
fn unexplained_loss(state: &State, archive: &Archive, repository: &Repository, usage: Usage, now: Timestamp) -> Option<String> {
    let former = repository.usage;
    if archive.is_mirror() || repository.measured_by != Some(Reporter { copy: archive.home.copy, epoch: state.epoch() }) {
        return None;
    }
    if have_snapshots_vanished(state, repository, usage, now) {
        return Some(format!("the number of snapshots has gone from {} to {}", former.snapshots, usage.snapshots));
    }
    usage.head?.lacks(former.head?).then(|| "its server has returned to an older state".to_owned())
}

/// Whether snapshots are gone that were neither deleted nor given up. The heads miss that if the copy had no journal yet, or if a
/// resumed virtual machine has repeated its numbers.
fn have_snapshots_vanished(state: &State, repository: &Repository, usage: Usage, now: Timestamp) -> bool {
    let former = repository.usage;
    let may_be_given_up =
        repository.acceptance.is_some() || repository.loss.is_some_and(|loss| former.last_snapshot <= Some(loss.until));
    // A deletion is never earlier than the arrival of its object.
    let latest_change = usage.last_snapshot.max(usage.last_deletion);
    let has_deleted = usage.last_deletion > former.last_deletion || usage.trash_bytes > former.trash_bytes;
    let was_corrected = state.level() >= Level::SEVENTH && former.last_snapshot > Some(now);
    let are_fewer =
        (latest_change < former.last_snapshot && !was_corrected) || (usage.snapshots < former.snapshots && !has_deleted);
    are_fewer && !may_be_given_up
}

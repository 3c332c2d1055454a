//! A repository: an [archive](crate::archive) that a device writes with restic. From feature level 6 on.
//!
//! restic cannot renew a ticket, so the home of a repository stores [`Terms`]: its credentials, its quota and its fencing token.
//! The home enforces them without the authority, and reports its [`Usage`]. Deleted objects wait in a [`Trash`].
//!
//! ```text
//! credentials, quota, moves, trash ──> terms ──> home ──> usage ──> last backup, trash, alerts
//! ```
//!
//! From feature level 7 on, the ledger also knows the [files on devices](DeviceFiles), and which of them are [locked out](lockout).
//! [Restore points](RestorePoint) outlast the trash, and a [`TrashLock`] keeps users from ending either early.

pub mod addresses;
mod alerts;
mod consequences;
mod correction;
mod credentials;
mod deletion;
mod display;
mod files;
mod growth;
mod lock;
pub mod lockout;
mod loss;
pub(crate) mod mirrored;
mod reports;
mod restore_points;
mod restriction;
mod review;
mod set_aside;
mod settings;
mod terms;
mod trash;
mod usage;

use std::{collections::BTreeMap, ops::Not};

use serde::{Deserialize, Serialize};

use crate::{
    alert::{self, Severity},
    archive::{self, Archive},
    cursor::Cursor,
    decision::{Outcome, Reply},
    device::Device,
    draft::Draft,
    hash::Hash,
    ids::RepositoryName,
    level::Level,
    nouns::ArchiveId,
    rejection::{Rejection, check_range},
    state::{Stamp, State},
    store_point::Quota,
    time::Timestamp,
};

pub(crate) use alerts::{is_full, mass_deletion_status, overdue_status, quota_status};
pub(crate) use consequences::record_consequences;
pub use correction::Correction;
pub use credentials::{Access, CREDENTIALS_MAX, Credential, Holder, Issuance, NewArchive};
pub(crate) use credentials::{
    await_credential, await_use, continue_from, issue, required_to_revoke, revoke_after, revoke_all, revoke_credentials,
};
pub(crate) use deletion::{DeletionCause, DeletionPlan, end_of_needed_points, must_outlast_its_period, protected_until};
pub(crate) use files::forget_cas;
pub use files::{DeviceFiles, Presented, Use};
pub use growth::Baseline;
pub(crate) use growth::{describe_growth, note_size};
#[doc(hidden)]
pub use lock::TrashLock;
pub(crate) use lock::{end_lock, ending_locks, lock_status, set_lock};
pub use loss::{Acceptance, Healing, Loss};
pub use reports::ClientReport;
pub(crate) use reports::record_client_report;
#[doc(hidden)]
pub use restore_points::{
    KeptPoint, KeptPoints, LatePoint, RESTORE_POINTS_MAX, RestorePoint, RestorePoints, RestorePolicy, points_shortened_by,
    restorable_points,
};
pub(crate) use restore_points::{record_restore_points, remaining_points, set_restore_policy};
pub(crate) use restriction::fence_runs;
pub use restriction::{REPORTED_LOCKS_MAX, Restriction};
pub use review::due_for_review;
pub(crate) use review::review;
#[doc(hidden)]
pub use set_aside::SetAside;
pub(crate) use set_aside::{reinstate_credentials, set_credentials_aside};
#[doc(hidden)]
pub use settings::Safeguards;
pub use settings::{BackupPolicy, DestinationSettings, SettingsChanges};
#[doc(hidden)]
pub use terms::{ExpiryRules, NewExpiry};
pub use terms::{Receipt, Terms, is_pending};
pub(crate) use terms::{record_lost_terms, record_receipt, refresh_terms, reissue_terms};
pub(crate) use trash::set_restic_settings;
pub use trash::{Batch, Rollback, Trash};
#[doc(hidden)]
pub use usage::{Doubt, JournalHead, PastRollback};
pub use usage::{Reporter, Usage};
pub(crate) use usage::{has_lost_changes, has_undone_rollback, record_usage};

/// The maximum number of locks. So much of the [limit of objects](OBJECTS_MAX) is reserved for locks and indexes.
pub const LOCKS_MAX: u64 = 1_000;
/// The maximum number of objects, including the trash. Below level 7, it is [that of other archives](archive::OBJECTS_MAX).
pub const OBJECTS_MAX: u64 = 5_000_000 + LOCKS_MAX;

/// What an archive has in addition if its format is `restic`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Repository {
    pub name: RepositoryName,
    /// Those that are not revoked.
    pub credentials: Vec<Credential>,
    /// The highest ID that a credential has had.
    pub last_credential: u32,
    /// `None` if the quota of the device's group applies.
    pub quota: Option<Quota>,
    /// The latest that were issued to the present home.
    pub terms: Option<Terms>,
    /// Whether the home has yet to report that it has stored `terms`.
    pub awaits_receipt: bool,
    /// Set until the home has carried it out.
    pub rollback: Option<Rollback>,
    pub usage: Usage,
    /// The arrival of the last snapshot that is a [backup](Usage::doubt), but never later than its report. The clock of a server can be ahead.
    pub last_backup_at: Option<Timestamp>,
    /// Set while the last backup is older than the device's group allows.
    pub overdue: Option<Severity>,
    pub trash: Trash,
    /// By the ID of their credential. From feature level 7 on, like the fields below.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub files: BTreeMap<u32, DeviceFiles>,
    /// See [`lockout::Cause::NeedsCredential`].
    #[serde(default, skip_serializing_if = "Not::not")]
    pub awaits_credential: bool,
    /// The locks of the runs of restic, as the home has last reported.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub locks: Vec<Hash>,
    /// Those at a former home, while the credentials are suspended.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub earlier_locks: Vec<Hash>,
    /// The position of the last revocation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_revocation: Option<Cursor>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub baseline: Option<Baseline>,
    /// Set until the home has carried it out.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub acceptance: Option<Acceptance>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub loss: Option<Loss>,
    /// The origin of `usage`. `None` if the next report cannot be compared with it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub measured_by: Option<Reporter>,
    /// The revoked credentials that a failback makes valid again.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub set_aside: Vec<SetAside>,
    /// See [`lockout::Cause::NeedsFormerFiles`].
    #[serde(default, skip_serializing_if = "Not::not")]
    pub awaits_former_files: bool,
    #[serde(default, skip_serializing_if = "RestorePoints::is_default")]
    pub restore_points: RestorePoints,
    /// See [`lockout::Cause::NeedsBackup`].
    #[serde(default, skip_serializing_if = "Not::not")]
    pub awaits_backup: bool,
}

/// A command of an operator on one repository.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Command {
    RevokeCredential {
        credential: u32,
    },
    /// See [`Repository::quota`].
    SetQuota {
        quota: Option<Quota>,
    },
    /// Returns the repository to its state at a time, and revokes the credentials that can change it.
    RollBack {
        to: Timestamp,
    },
    /// Lets the trash expire again after a mass deletion.
    AcceptDeletions,
    /// Overrides the delay of the trash.
    EmptyTrash,
    /// Like [`archive::Command::Purge`], and overrides the delay of the trash.
    PurgeWithoutDelay,
    /// Ends the suspension of its credentials. From feature level 7 on, like the command below.
    ResumeCredentials,
    /// Gives up its damaged objects.
    AcceptLoss {
        /// Also if the other copy may have them.
        without_other_copy: bool,
    },
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Event {
    /// The archive has the format `restic` from now on.
    Opened {
        name: RepositoryName,
    },
    CredentialIssued {
        credential: Credential,
    },
    CredentialsRevoked {
        credentials: Vec<u32>,
    },
    QuotaSet {
        quota: Option<Quota>,
    },
    /// The home must store them.
    TermsIssued {
        terms: Box<Terms>,
    },
    TermsStored {
        server: crate::ServerId,
        trash_horizon: Timestamp,
    },
    /// `batch` has the deletions that are new in this report.
    Measured {
        usage: Usage,
        batch: Option<Batch>,
    },
    OverdueChanged {
        overdue: Option<Severity>,
    },
    /// There was a [mass deletion](Usage::mass_deletion). The trash does not expire until an operator has decided.
    TrashHeld,
    DeletionsAccepted,
    /// The home removes what was deleted up to `horizon`.
    TrashExpired {
        horizon: Timestamp,
    },
    /// An operator has ended the delay for all that was deleted so far.
    TrashEmptied,
    /// An operator has ended the delay for the whole archive.
    DelayOverridden,
    RollbackRequested {
        rollback: Rollback,
    },
    /// The delay of the trash starts again, so that a second rollback can return to a later time.
    RolledBack {
        to: Timestamp,
        /// Ends with the objects that the rollback has moved to the trash.
        batch: Batch,
    },
    /// The files of a credential were issued or used. From feature level 7 on, like the events below.
    FilesRecorded {
        credential: u32,
        files: DeviceFiles,
    },
    /// See [`Repository::awaits_credential`].
    CredentialNeeded,
    CredentialsRestricted {
        credentials: Vec<u32>,
        restriction: Restriction,
    },
    CredentialsResumed {
        credentials: Vec<u32>,
        /// The position of this event.
        at: Cursor,
    },
    /// See [`Repository::locks`].
    LocksReported {
        locks: Vec<Hash>,
    },
    LossAccepted {
        acceptance: Acceptance,
    },
    /// The home has dropped lost objects, or restic has repaired the index since.
    LossRecorded {
        loss: Loss,
    },
    /// See [`Repository::set_aside`].
    CredentialsSetAside {
        credentials: Vec<SetAside>,
    },
    /// Any others that were set aside stay revoked.
    CredentialsReinstated {
        credentials: Vec<Credential>,
    },
    RestorePointsReported {
        kept: KeptPoints,
    },
    /// The home ends the restore points whose period was over `at` this time.
    RestorePointsDue {
        at: Timestamp,
    },
    /// By the clock of the home, the delay has ended only for the deletions up to `horizon`. The others are in the trash again.
    ExpiryDeferred {
        horizon: Timestamp,
        batch: Batch,
    },
}

impl RepositoryName {
    /// It depends only on the device, so the URL survives the loss of an archive.
    pub fn of(device_guid: &crate::Name) -> Self {
        let hash = Hash::of(format!("bursar repository 1 {}", device_guid.comparison_key()).as_bytes());
        Self(*hash.0.first_chunk().expect("32 bytes"))
    }

    /// A device can have mirrors and an archive of its own in one destination, so each mirror has its own name.
    fn of_mirror(mirror: crate::ArchiveGuid) -> Self {
        Self(mirror.0)
    }
}

impl Repository {
    const fn new(name: RepositoryName) -> Self {
        Self {
            name,
            credentials: Vec::new(),
            last_credential: 0,
            quota: None,
            terms: None,
            awaits_receipt: false,
            rollback: None,
            usage: Usage::EMPTY,
            last_backup_at: None,
            overdue: None,
            trash: Trash::EMPTY,
            files: BTreeMap::new(),
            awaits_credential: false,
            locks: Vec::new(),
            earlier_locks: Vec::new(),
            last_revocation: None,
            baseline: None,
            acceptance: None,
            loss: None,
            measured_by: None,
            set_aside: Vec::new(),
            awaits_former_files: false,
            awaits_backup: false,
            restore_points: RestorePoints::NONE,
        }
    }

    /// Its own quota, or that of the device's group. A mirror has none.
    pub fn effective_quota(&self, state: &State, archive: &Archive) -> Quota {
        if archive.is_mirror() {
            return Quota::Unlimited;
        }
        self.quota.unwrap_or_else(|| BackupPolicy::of(state, archive.device).quota)
    }

    /// The credentials that can back up.
    pub(crate) fn writers(&self) -> impl Iterator<Item = &Credential> {
        self.credentials.iter().filter(|credential| credential.access.can_add())
    }

    pub(crate) fn has_writer(&self) -> bool {
        self.writers().next().is_some()
    }

    /// The earliest time for a rollback.
    pub fn earliest_time(&self) -> Timestamp {
        self.trash.earliest_time().max(self.usage.initialized.unwrap_or_default())
    }

    /// The archive has another home, or is deleted.
    pub(crate) fn forget_terms(&mut self) {
        (self.terms, self.awaits_receipt) = (None, false);
    }
}

/// The archive with this ID, if it is a repository.
pub fn find(state: &State, id: ArchiveId) -> Option<(&Archive, &Repository)> {
    let archive = state.archives().get(id)?;
    Some((archive, archive.repository.as_deref()?))
}

fn existing(state: &State, id: ArchiveId) -> Result<(&Archive, &Repository), Rejection> {
    archive::existing(state, id)?;
    find(state, id).ok_or(Rejection::WrongFormat { archive: id })
}

fn emit(draft: &mut Draft<'_>, archive: ArchiveId, event: Event) {
    draft.emit(archive::Event::Repository { archive, event }.into());
}

/// Gives a new archive the format `restic`.
pub(crate) fn open(draft: &mut Draft<'_>, id: ArchiveId) {
    let state = draft.state();
    let Some(archive) = state.archives().get(id) else { return };
    if let Some(Device { guid, .. }) = state.devices().get(archive.device).map(|device| &**device) {
        let name = if archive.is_mirror() { RepositoryName::of_mirror(archive.guid) } else { RepositoryName::of(guid) };
        emit(draft, id, Event::Opened { name });
    }
}

/// The position of the next event.
fn next_cursor(state: &State) -> Cursor {
    archive::next_generation(state)
}

pub(crate) fn decide(draft: &mut Draft<'_>, id: ArchiveId, command: Command) -> Outcome {
    let (archive, repository) = existing(draft.state(), id)?;
    match command {
        Command::SetQuota { .. } | Command::RollBack { .. } if archive.is_mirror() => {
            return Err(Rejection::IsMirror { archive: id });
        }
        Command::RevokeCredential { credential } => {
            check_range("credential", credential.into(), 1, repository.last_credential.into())?;
            if repository.credentials.iter().any(|issued| issued.id == credential && issued.access.can_add()) {
                set_aside::discard_all(draft, id);
            }
            set_aside::discard(draft, id, |kept| kept == credential);
            credentials::revoke(draft, id, |issued| issued.id == credential);
        }
        Command::SetQuota { quota } if quota == repository.quota => {}
        Command::SetQuota { quota } => {
            quota.map_or(Ok(()), settings::check_quota)?;
            emit(draft, id, Event::QuotaSet { quota });
        }
        Command::RollBack { to } => trash::roll_back(draft, id, to)?,
        Command::AcceptDeletions if repository.trash.is_held => emit(draft, id, Event::DeletionsAccepted),
        Command::AcceptDeletions => {}
        Command::EmptyTrash => trash::empty(draft, id)?,
        Command::PurgeWithoutDelay => return deletion::purge_without_delay(draft, id),
        Command::ResumeCredentials => restriction::resume(draft, id, |_| true),
        Command::AcceptLoss { without_other_copy } => loss::accept(draft, id, without_other_copy)?,
    }
    if !draft.is_empty() {
        refresh_terms(draft, id);
        alert::archive_changed(draft, id);
    }
    Ok(Reply::of(draft, id))
}

pub(crate) fn evolve(state: &mut State, id: ArchiveId, event: &Event, stamp: Stamp) {
    let epoch = state.epoch();
    let is_seventh = state.level() >= Level::SEVENTH;
    state.tables.change_archive(id, |archive| {
        if let Event::Opened { name } = event {
            archive.repository = Some(Box::new(Repository::new(*name)));
        }
        if let Some(repository) = &mut archive.repository {
            if is_seventh && matches!(event, Event::TrashExpired { .. }) {
                repository.trash.confirmed_horizon.get_or_insert(repository.trash.horizon);
            }
            apply(repository, event, stamp.at);
            match event {
                Event::CredentialsRevoked { .. } if is_seventh => {
                    repository.last_revocation = Some(Cursor { epoch, revision: stamp.revision });
                }
                Event::Measured { .. } if is_seventh => {
                    repository.measured_by = Some(Reporter { copy: archive.home.copy, epoch })
                }
                _ => {}
            }
        }
        // The routine work of a server and of the leader must not make `If-Match` fail.
        if !event.is_routine_work() {
            archive.changed = stamp;
        }
    });
}

impl Event {
    /// Whether a server or the leader causes it while all is well.
    pub(crate) const fn is_routine_work(&self) -> bool {
        matches!(
            self,
            Self::TermsIssued { .. }
                | Self::TermsStored { .. }
                | Self::Measured { .. }
                | Self::TrashExpired { .. }
                | Self::FilesRecorded { .. }
                | Self::LocksReported { .. }
                | Self::RestorePointsReported { .. }
                | Self::RestorePointsDue { .. }
        )
    }
}

fn apply(repository: &mut Repository, event: &Event, now: Timestamp) {
    let trash = &mut repository.trash;
    match event {
        Event::Opened { .. } => {}
        Event::CredentialIssued { credential } => {
            repository.credentials.push(*credential);
            repository.last_credential = repository.last_credential.max(credential.id);
        }
        Event::CredentialsRevoked { credentials } => {
            repository.credentials.retain(|issued| !credentials.contains(&issued.id));
            repository.files.retain(|id, _| !credentials.contains(id));
            repository.set_aside.retain(|kept| !credentials.contains(&kept.credential.id));
            repository.awaits_former_files &= repository.credentials.iter().any(|issued| issued.access.can_add());
        }
        Event::FilesRecorded { credential, files } => {
            let can_add = repository.credentials.iter().any(|issued| issued.id == *credential && issued.access.can_add());
            if can_add && files.last_used_at.is_some() {
                repository.awaits_credential = false;
                repository.awaits_former_files = false;
            }
            repository.files.insert(*credential, files.clone());
        }
        Event::CredentialNeeded => {
            repository.awaits_credential = true;
            repository.awaits_backup = true;
        }
        Event::CredentialsSetAside { credentials } => repository.set_aside.extend_from_slice(credentials),
        Event::CredentialsReinstated { credentials } => repository.reinstate(credentials),
        Event::CredentialsRestricted { credentials, restriction } => {
            for credential in repository.credentials.iter_mut().filter(|issued| credentials.contains(&issued.id)) {
                credential.restriction = Some(*restriction);
            }
            if matches!(restriction, Restriction::EarlierRuns | Restriction::UnknownRuns) {
                repository.earlier_locks.append(&mut repository.locks);
            }
        }
        Event::CredentialsResumed { credentials, at } => {
            for credential in repository.credentials.iter_mut().filter(|issued| credentials.contains(&issued.id)) {
                credential.restriction = credential.restriction_after_resuming();
                credential.resumed = Some(*at);
            }
            repository.earlier_locks.clear();
        }
        Event::LocksReported { locks } => {
            // A new run shows that the device is back. Its server reports no use if it has seen the same files within the hour.
            if locks.iter().any(|lock| !repository.locks.contains(lock)) {
                repository.awaits_former_files = false;
            }
            repository.locks.clone_from(locks);
        }
        Event::LossAccepted { acceptance } => repository.acceptance = Some(*acceptance),
        Event::LossRecorded { loss } => repository.loss = Some(*loss),
        Event::QuotaSet { quota } => repository.quota = *quota,
        Event::TermsIssued { terms } => {
            if let Some(correction) = terms.new_correction() {
                trash.correct(correction.at);
            }
            repository.terms = Some(Terms::clone(terms));
            repository.awaits_receipt = true;
        }
        Event::TermsStored { trash_horizon, .. } => {
            repository.awaits_receipt = false;
            let carried_out = repository.terms.as_ref().and_then(|terms| terms.acceptance);
            repository.acceptance.take_if(|pending| Some(*pending) == carried_out);
            repository.restore_points.are_ending = false;
            trash.confirmed_horizon = None;
            trash.expire(*trash_horizon);
        }
        Event::ExpiryDeferred { horizon, batch } => trash.defer(*horizon, *batch),
        Event::RestorePointsReported { kept } => repository.restore_points.kept = kept.clone(),
        Event::RestorePointsDue { at } => repository.restore_points.order_end(*at),
        Event::Measured { usage, batch } => {
            if usage.gap_until != repository.usage.gap_until {
                trash.complete_from = trash.complete_from.max(usage.gap_until.min(Some(now)));
            }
            batch.iter().for_each(|batch| trash.add(*batch));
            if usage.has_other_backup_than(&repository.usage) {
                repository.last_backup_at = usage.last_backup().map(|arrival| arrival.min(now));
                if lockout::is_backup_of_valid_credential(repository, usage) {
                    repository.awaits_backup = false;
                    // A server reports the same use of a credential only once an hour.
                    repository.awaits_credential = false;
                }
            }
            repository.usage = *usage;
        }
        Event::OverdueChanged { overdue } => repository.overdue = *overdue,
        Event::TrashHeld => trash.is_held = true,
        Event::DeletionsAccepted => trash.accept(),
        Event::TrashExpired { horizon } => trash.expire(*horizon),
        Event::TrashEmptied => {
            trash.accept();
            trash.confirmed_horizon = None;
            trash.expire(trash.last_deletion());
        }
        Event::DelayOverridden => trash.protected_until = None,
        Event::RollbackRequested { rollback } => repository.rollback = Some(*rollback),
        // A hold stays: only a client with the password can tell whether the rollback went back far enough.
        Event::RolledBack { to, batch } => {
            repository.rollback = None;
            repository.measured_by = None;
            if let Some(loss) = &mut repository.loss {
                loss.roll_back(*to);
            }
            trash.restart(*batch);
        }
    }
}

//! Keeps a credential valid although its repository has returned to an earlier state.
//!
//! A run of restic that began before a promotion relies on packs that the mirror never got, so it must never complete. The home
//! cannot tell the requests of two runs apart. So the ledger suspends the credentials if such a run may exist, until the home has
//! seen its end. From then on the home accepts writes only from a client that holds a lock: an earlier run has none there.

use serde::{Deserialize, Serialize};

use crate::{archive::Status, draft::Draft, hash::Hash, level::Level, nouns::ArchiveId, server::Condition};

use super::{Credential, Event, credentials, emit, find, refresh_terms};

/// A report with so many locks may lack further ones.
pub const REPORTED_LOCKS_MAX: usize = 16;

/// What a credential may not do. Later variants are stricter, and all but the first suspend it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Restriction {
    /// It writes only while the repository has a lock that a new run has stored.
    NeedsLock,
    /// Its client takes no locks, so its runs cannot be fenced.
    ClientWithoutLocks,
    /// Runs held a lock at the former home.
    EarlierRuns,
    /// The ledger may not know all locks of the former home.
    UnknownRuns,
    /// A restored ledger may lack its revocation. It allows nothing.
    Unconfirmed,
}

impl Restriction {
    pub const fn suspends(self) -> bool {
        !matches!(self, Self::NeedsLock)
    }
}

impl Credential {
    pub fn is_suspended(&self) -> bool {
        self.restriction.is_some_and(Restriction::suspends)
    }

    /// What remains of its restriction when it is resumed.
    pub(super) fn restriction_after_resuming(&self) -> Option<Restriction> {
        let can_be_fenced = self.access.can_add() && self.restriction != Some(Restriction::ClientWithoutLocks);
        can_be_fenced.then_some(Restriction::NeedsLock)
    }
}

/// Keeps the runs that began at the present home from completing at another one.
pub(crate) fn fence_runs(draft: &mut Draft<'_>, id: ArchiveId) {
    let state = draft.state();
    if state.level() < Level::SEVENTH {
        return credentials::end_backups(draft, id);
    }
    let Some((archive, repository)) = find(state, id) else { return };
    let is_online = state.servers().get(archive.home.server).is_some_and(|server| server.condition == Condition::Online);
    let is_reported = state.store_points().get(archive.home.store_point).is_some_and(|row| !row.inventory.has_unknown_locks);
    let restriction = match repository.locks.len() {
        locks if !is_online || !is_reported || locks + repository.earlier_locks.len() >= REPORTED_LOCKS_MAX => {
            Restriction::UnknownRuns
        }
        0 => Restriction::NeedsLock,
        _ => Restriction::EarlierRuns,
    };
    let is_lost = matches!(archive.status, Status::Lost { .. });
    restrict(draft, id, restriction, |credential| credential.access.can_add());
    if is_lost {
        credentials::suspend_if_missed_by_revocation(draft, id);
    }
    record_locks(draft, id, &[]);
}

/// Leaves the credentials alone that have a stricter restriction.
pub(super) fn restrict(draft: &mut Draft<'_>, id: ArchiveId, restriction: Restriction, selects: impl Fn(&Credential) -> bool) {
    let credentials = credentials::ids(draft.state(), id, |it| it.restriction < Some(restriction) && selects(it));
    if !credentials.is_empty() {
        emit(draft, id, Event::CredentialsRestricted { credentials, restriction });
    }
}

pub(super) fn resume(draft: &mut Draft<'_>, id: ArchiveId, selects: impl Fn(Restriction) -> bool) {
    let credentials = credentials::ids(draft.state(), id, |it| it.is_suspended() && it.restriction.is_some_and(&selects));
    if !credentials.is_empty() {
        let at = super::next_cursor(draft.state());
        emit(draft, id, Event::CredentialsResumed { credentials, at });
    }
}

pub(super) fn record_end_of_earlier_runs(draft: &mut Draft<'_>, id: ArchiveId) {
    resume(draft, id, |restriction| restriction == Restriction::EarlierRuns);
    refresh_terms(draft, id);
}

/// A promotion can overtake the report that a run has ended. That run never reaches the new home, so only the former one can tell.
pub(super) fn record_release(draft: &mut Draft<'_>, id: ArchiveId, released: &[Hash]) {
    let Some((_, repository)) = find(draft.state(), id) else { return };
    let earlier = &repository.earlier_locks;
    if !earlier.is_empty() && earlier.iter().all(|lock| released.contains(lock)) {
        record_end_of_earlier_runs(draft, id);
    }
}

pub(super) fn record_locks(draft: &mut Draft<'_>, id: ArchiveId, locks: &[Hash]) {
    let locks = &locks[..locks.len().min(REPORTED_LOCKS_MAX)];
    if find(draft.state(), id).is_some_and(|(_, repository)| repository.locks != locks) {
        emit(draft, id, Event::LocksReported { locks: locks.to_vec() });
    }
}

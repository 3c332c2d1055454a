//! The credentials that a promotion in place has revoked, and that a [failback](crate::mirror::failback) makes valid again.
//!
//! They are in no terms and no list meanwhile. Their files are on the same device as those for the successor, so an operator who
//! revokes the access to one archive gives up these credentials, too.

use serde::{Deserialize, Serialize};

use crate::{cursor::Epoch, draft::Draft, level::Level, mirror::failback, nouns::ArchiveId};

use super::{
    CREDENTIALS_MAX, Credential, DeviceFiles, Event, Repository, Restriction, credentials, emit, find, next_cursor, restriction,
};

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct SetAside {
    pub credential: Credential,
    pub files: Option<DeviceFiles>,
    /// The epoch of the promotion.
    pub epoch: Epoch,
}

/// Revokes the credentials that can add objects. From feature level 7 on, the ledger remembers them.
pub(crate) fn set_credentials_aside(draft: &mut Draft<'_>, id: ArchiveId) {
    let state = draft.state();
    let Some((_, repository)) = find(state, id) else { return };
    let room = (CREDENTIALS_MAX as usize).saturating_sub(repository.set_aside.len());
    let mut kept = Vec::new();
    for credential in repository.credentials.iter().filter(|credential| credential.access.can_add()).take(room) {
        kept.push(SetAside { credential: *credential, files: repository.files_of(credential).cloned(), epoch: state.epoch() });
    }
    credentials::end_backups(draft, id);
    if draft.state().level() >= Level::SEVENTH && !kept.is_empty() {
        emit(draft, id, Event::CredentialsSetAside { credentials: kept });
    }
}

/// The device counts as locked out until it has used this archive again.
pub(crate) fn reinstate_credentials(draft: &mut Draft<'_>, id: ArchiveId) {
    let state = draft.state();
    let Some((_, repository)) = find(state, id) else { return };
    let room = (CREDENTIALS_MAX as usize).saturating_sub(repository.credentials.len());
    // A restored ledger can have recovered one from the home.
    let is_missing = |kept: &&SetAside| repository.credentials.iter().all(|valid| valid.secret != kept.credential.secret);
    let has_earlier_runs = !repository.locks.is_empty();
    let mut credentials = Vec::new();
    for kept in repository.set_aside.iter().filter(is_missing).take(room) {
        // A run from before the promotion can rely on packs that were pruned at the successor.
        let needed = if kept.epoch == state.epoch() { Restriction::NeedsLock } else { Restriction::Unconfirmed };
        let restriction = kept.credential.restriction.max(Some(needed));
        // The home takes a credential that it has dropped only with a new position.
        credentials.push(Credential { issued: next_cursor(state), restriction, ..kept.credential });
    }
    if credentials.is_empty() {
        discard(draft, id, |_| true);
        emit(draft, id, Event::CredentialNeeded);
    } else {
        emit(draft, id, Event::CredentialsReinstated { credentials });
    }
    if has_earlier_runs {
        restriction::restrict(draft, id, Restriction::EarlierRuns, |credential| credential.access.can_add());
    }
}

/// Revokes some of them for good.
pub(super) fn discard(draft: &mut Draft<'_>, id: ArchiveId, selects: impl Fn(u32) -> bool) {
    let Some((_, repository)) = find(draft.state(), id) else { return };
    let credentials = Vec::from_iter(repository.set_aside.iter().map(|kept| kept.credential.id).filter(|id| selects(*id)));
    if !credentials.is_empty() {
        emit(draft, id, Event::CredentialsRevoked { credentials });
    }
}

/// Revokes those of an archive for good, and those of the archives from which it has taken over.
pub(super) fn discard_all(draft: &mut Draft<'_>, id: ArchiveId) {
    let state = draft.state();
    let Some((archive, _)) = find(state, id) else { return };
    for id in Vec::from_iter(failback::predecessors(state, archive).map(|row| row.id).chain([id])) {
        discard(draft, id, |_| true);
    }
}

impl Repository {
    pub(super) fn reinstate(&mut self, credentials: &[Credential]) {
        for kept in std::mem::take(&mut self.set_aside) {
            if let Some(credential) = credentials.iter().find(|credential| credential.id == kept.credential.id) {
                self.credentials.push(*credential);
                self.files.extend(kept.files.map(|files| (credential.id, files)));
            }
        }
        self.credentials.sort_by_key(|credential| credential.id);
        self.awaits_credential = false;
        self.awaits_former_files = true;
        self.awaits_backup = true;
    }
}

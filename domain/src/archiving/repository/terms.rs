//! The terms of a repository: all that its home must know to serve it without the authority.
//!
//! They follow from the state. When they change, an event issues them again, and they are a task of the home until its receipt.

use serde::{Deserialize, Serialize};

use crate::{
    alert,
    archive::{self, Archive, CopyId, Generation, Location, Status, TASKS_MAX},
    cursor::Cursor,
    draft::Draft,
    hash::Hash,
    ids::RepositoryName,
    level::Level,
    mirror::failback,
    nouns::{ArchiveId, ServerId},
    state::State,
    store_point::Quota,
    time::Timestamp,
    unknown_copy,
};

use super::{
    Acceptance, Batch, Correction, Credential, DestinationSettings, Event, KeptPoints, LatePoint, Loss, Repository, RestorePoint,
    RestorePolicy, Restriction, Rollback, correction, credentials, emit, find, loss, next_cursor, record_restore_points,
    restriction,
};

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Terms {
    pub repository: RepositoryName,
    pub home: Location,
    /// The position of their event. A server ignores the terms of an earlier epoch than its own.
    pub issued: Cursor,
    /// See [`Archive::fence`].
    pub fence: Generation,
    /// `false` while the device is deactivated, and for a mirror.
    pub accepts_backups: bool,
    /// `true` while another copy may have snapshots that the home lacks. A prune would take their packs for garbage.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub refuses_deletions: bool,
    pub credentials: Vec<Credential>,
    pub quota: Quota,
    /// The share of the file system that must stay free.
    pub reserve_percent: u8,
    /// See [`Trash::horizon`](super::Trash::horizon).
    pub trash_horizon: Timestamp,
    /// The latest deletion that the ledger knows. New ones must get a later time, or they would expire with it.
    pub last_deletion: Timestamp,
    /// See [`Trash::accepted_until`](super::Trash::accepted_until).
    pub accepted_until: Timestamp,
    pub rollback: Option<Rollback>,
    /// See [`Repository::earlier_locks`]. From feature level 7 on, like the fields below.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub earlier_locks: Vec<Hash>,
    /// Only the home sets it: see [`Receipt::lost`].
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub lost: Vec<Credential>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub acceptance: Option<Acceptance>,
    /// The home updates it when it carries out an acceptance.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub loss: Option<Loss>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub correction: Option<Correction>,
    #[serde(default, skip_serializing_if = "ExpiryRules::is_default")]
    pub expiry: ExpiryRules,
    /// Their periods count from their reports.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub late_points: Vec<LatePoint>,
}

/// What a home keeps although it lies before the horizon of the trash.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ExpiryRules {
    pub restore_policy: RestorePolicy,
    /// The restore points whose period was over at this time have ended. The ledger sends it once, and the home remembers it.
    pub points_due_at: Timestamp,
    /// The newest point that the ledger had at that time. The period of a later one has not begun, however old its time is.
    #[serde(default)]
    pub last_known_point: Timestamp,
    /// Set if time alone has moved the horizon, and the home has not confirmed that.
    pub new_expiry: Option<NewExpiry>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct NewExpiry {
    /// See [`Trash::confirmed_horizon`](super::Trash::confirmed_horizon).
    pub former_horizon: Timestamp,
    pub delay_ms: u64,
}

impl ExpiryRules {
    pub const NONE: Self = Self {
        restore_policy: RestorePolicy::NONE,
        points_due_at: Timestamp(0),
        last_known_point: Timestamp(0),
        new_expiry: None,
    };

    /// For a point that is not [late](Terms::late_points).
    pub fn keeps(self, point: RestorePoint) -> bool {
        self.restore_policy.keeps(point, if point.at <= self.last_known_point { self.points_due_at } else { point.at })
    }

    fn is_default(&self) -> bool {
        *self == Self::NONE
    }
}

/// A home has stored terms, and has carried them out.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Receipt {
    pub copy: CopyId,
    /// [`Terms::issued`].
    pub issued: Cursor,
    /// The IDs of the credentials that the home accepts. See [`Terms::after`].
    pub credentials: Vec<u32>,
    pub trash_horizon: Timestamp,
    /// The time of the latest deletion in the trash.
    pub last_deletion: Timestamp,
    /// The restrictions that the home enforces, by the ID of their credential. From feature level 7 on, like the fields below.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub restrictions: Vec<(u32, Restriction)>,
    /// The credentials that the home had in an earlier epoch, and that these terms lack.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub lost: Vec<Credential>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub loss: Option<Loss>,
    #[serde(default, skip_serializing_if = "KeptPoints::is_default")]
    pub restore_points: KeptPoints,
}

impl Terms {
    /// Whether the period of a restore point lasts.
    pub fn keeps(&self, point: RestorePoint) -> bool {
        let late = self.late_points.iter().find(|late| late.at == point.at);
        let start = late.map_or(point.at, |late| late.reported);
        self.expiry.keeps(point)
            || self.expiry.restore_policy.keeps(RestorePoint { at: start, ..point }, self.expiry.points_due_at)
    }

    /// The terms that a home accepts `now` by its own clock. The clocks of the authority can be ahead, so it lets nothing expire
    /// whose time has not passed by both. Its receipt tells the ledger.
    #[doc(hidden)]
    #[must_use]
    pub fn by_own_clock(mut self, now: Timestamp) -> Self {
        let latest = now.plus_ms(correction::TOLERANCE_MS);
        if let Some(NewExpiry { former_horizon, delay_ms }) = self.expiry.new_expiry {
            let own_horizon = Timestamp(latest.0.saturating_sub(delay_ms));
            self.trash_horizon = self.trash_horizon.min(own_horizon.max(former_horizon));
        }
        self.expiry.points_due_at = self.expiry.points_due_at.min(latest);
        self
    }

    /// The terms that a home stores if it had `former` until now.
    ///
    /// A restored ledger can lack what `former` already reflects: a revocation, a restriction, a finished rollback, a
    /// loss, the expiry of the trash.
    #[must_use]
    pub fn after(mut self, former: &Self) -> Self {
        let is_valid = |credential: &Credential| {
            credential.issued > former.issued || former.credentials.iter().any(|known| known.secret == credential.secret)
        };
        self.credentials.retain(is_valid);
        for credential in self.credentials.iter_mut().filter(|credential| credential.resumed <= Some(former.issued)) {
            let known = former.credentials.iter().find(|known| known.secret == credential.secret);
            credential.restriction = credential.restriction.max(known.and_then(|known| known.restriction));
        }
        self.rollback = self.rollback.filter(|rollback| rollback.requested > former.issued || former.rollback == Some(*rollback));
        self.acceptance = self.acceptance.filter(|it| it.requested > former.issued || former.acceptance == Some(*it));
        self.correction = self.correction.filter(|it| it.requested > former.issued || former.correction == Some(*it));
        if self.home.copy.guid == former.home.copy.guid {
            self.loss = self.loss.max(former.loss);
            let former_horizon = self.correction.map_or(former.trash_horizon, |it| former.trash_horizon.min(it.at));
            self.trash_horizon = self.trash_horizon.max(former_horizon);
            // The home can have missed a correction. Its new deletions must still lie after its horizon.
            self.last_deletion = self.last_deletion.max(former_horizon);
        }
        self
    }

    /// The correction that these terms are the first to order.
    pub(super) fn new_correction(&self) -> Option<Correction> {
        self.correction.filter(|correction| correction.requested == self.issued)
    }

    fn of(state: &State, archive: &Archive, repository: &Repository) -> Self {
        let delay_ms = DestinationSettings::of(state, archive.destination).trash_ms();
        let expiry = ExpiryRules {
            points_due_at: repository.restore_points.ordered_end(),
            new_expiry: repository.trash.confirmed_horizon.map(|former_horizon| NewExpiry { former_horizon, delay_ms }),
            ..repository.restore_points.rules(RestorePolicy::of(state, archive.destination))
        };
        Self {
            repository: repository.name,
            home: archive.home,
            issued: next_cursor(state),
            fence: archive.fence(state),
            accepts_backups: archive.status == Status::Active && !archive.is_mirror(),
            refuses_deletions: unknown_copy::may_have_unmerged(state, archive)
                || failback::running_from(state, archive).is_some(),
            credentials: repository.credentials.clone(),
            quota: repository.effective_quota(state, archive),
            reserve_percent: state.destinations().get(archive.destination).map_or(0, |row| row.free_space.critical_percent),
            trash_horizon: repository.trash.horizon,
            last_deletion: repository.trash.last_deletion(),
            accepted_until: repository.trash.accepted_until,
            rollback: repository.rollback,
            earlier_locks: repository.earlier_locks.clone(),
            lost: Vec::new(),
            acceptance: repository.acceptance,
            loss: repository.loss,
            correction: None,
            expiry,
            late_points: repository.restore_points.late_points(),
        }
    }
}

/// A home that is being rebuilt gets no terms, so it serves no client.
pub(super) fn can_have_terms(archive: &Archive) -> bool {
    archive.status.is_stored() && archive.rebuilds_from().is_none()
}

/// Whether the archive needs other terms than those that were issued last.
pub(super) fn are_outdated(state: &State, archive: &Archive, repository: &Repository) -> bool {
    let is_current = |terms: &Terms| {
        let Terms { issued, fence, last_deletion, correction, .. } = *terms;
        let mut required = Terms { issued, fence, last_deletion, correction, ..Terms::of(state, archive, repository) };
        required.expiry = ExpiryRules { restore_policy: required.expiry.restore_policy, ..terms.expiry };
        required.late_points.clone_from(&terms.late_points);
        issued.epoch == state.epoch() && *terms == required
    };
    can_have_terms(archive) && !repository.terms.as_ref().is_some_and(is_current)
}

/// Whether a change has not reached the home yet.
pub fn is_pending(state: &State, archive: &Archive, repository: &Repository) -> bool {
    archive.status == Status::Creating
        || archive.rebuilds_from().is_some()
        || repository.awaits_receipt
        || are_outdated(state, archive, repository)
}

/// Terms are part of the home's projection, whose size is bounded. The leader's review issues those that had to wait.
pub(super) fn has_room(state: &State, server: ServerId) -> bool {
    archive::awaiting_receipt(state, server).nth(TASKS_MAX - 1).is_none()
}

/// Whether new terms with an order can be issued now.
pub(super) fn can_order(state: &State, archive: &Archive, repository: &Repository) -> bool {
    can_have_terms(archive) && !repository.awaits_receipt && has_room(state, archive.home.server)
}

/// Issues new terms if the archive is a repository, and needs them.
pub(crate) fn refresh_terms(draft: &mut Draft<'_>, id: ArchiveId) {
    let state = draft.state();
    let is_due = |(archive, repository): (&Archive, &Repository)| {
        are_outdated(state, archive, repository) && (repository.awaits_receipt || has_room(state, archive.home.server))
    };
    if find(state, id).is_some_and(is_due) {
        reissue_terms(draft, id);
    }
}

/// Issues new terms even if only their fencing token changes.
pub(crate) fn reissue_terms(draft: &mut Draft<'_>, id: ArchiveId) {
    let unconfirmed = find(draft.state(), id).filter(|(_, repository)| repository.awaits_receipt);
    let correction = unconfirmed.and_then(|(_, repository)| repository.terms.as_ref()?.correction);
    issue(draft, id, correction);
}

pub(super) fn issue(draft: &mut Draft<'_>, id: ArchiveId, correction: Option<Correction>) {
    let state = draft.state();
    if let Some((archive, repository)) = find(state, id).filter(|(archive, _)| can_have_terms(archive)) {
        let mut terms = Box::new(Terms { correction, ..Terms::of(state, archive, repository) });
        if let Some(correction) = terms.new_correction() {
            let mut trash = repository.trash.clone();
            trash.correct(correction.at);
            terms.trash_horizon = trash.horizon;
            terms.last_deletion = trash.last_deletion();
            terms.accepted_until = trash.accepted_until;
        }
        let changes_quota = repository.terms.as_ref().is_none_or(|former| former.quota != terms.quota);
        emit(draft, id, Event::TermsIssued { terms });
        if changes_quota {
            alert::archive_changed(draft, id);
        }
    }
}

/// The home does not have the terms that it has confirmed, for instance because its machine was replaced.
pub(crate) fn record_lost_terms(draft: &mut Draft<'_>, id: ArchiveId) {
    let state = draft.state();
    if find(state, id).is_some_and(|(_, repository)| !repository.awaits_receipt) {
        reissue_terms(draft, id);
    }
}

/// Ignores the receipt for terms that were replaced.
pub(crate) fn record_receipt(draft: &mut Draft<'_>, id: ArchiveId, receipt: &Receipt) {
    let now = draft.now();
    let state = draft.state();
    let Some((archive, repository)) = find(state, id).filter(|(_, repository)| repository.awaits_receipt) else { return };
    let Some(terms) = repository.terms.as_ref().filter(|terms| terms.issued == receipt.issued) else { return };
    let (server, rollback) = (archive.home.server, terms.rollback.filter(|done| repository.rollback == Some(*done)));
    let batch = Batch::new(state, archive, correction::checked_deletion(state, repository, receipt.last_deletion, now), now);
    let is_deferred = terms.expiry.new_expiry.is_some() && receipt.trash_horizon < terms.trash_horizon;
    let deferred = is_deferred.then(|| Batch::retried(state, archive, terms.trash_horizon, now));
    if state.level() >= Level::SEVENTH {
        record_restore_points(draft, id, receipt.issued, &receipt.restore_points);
    }
    // Before the acceptance ends, so that the alert does not end in between.
    if let Some(loss) = receipt.loss {
        loss::record(draft, id, loss);
    }
    emit(draft, id, Event::TermsStored { server, trash_horizon: receipt.trash_horizon });
    if let Some(batch) = deferred {
        emit(draft, id, Event::ExpiryDeferred { horizon: receipt.trash_horizon, batch });
    }
    if let Some(Rollback { to, .. }) = rollback {
        emit(draft, id, Event::RolledBack { to, batch });
    }
    let is_dropped =
        |credential: &Credential| credential.issued < receipt.issued && !receipt.credentials.contains(&credential.id);
    let loses_writer = !credentials::ids(draft.state(), id, |it| is_dropped(it) && it.access.can_add()).is_empty();
    if draft.state().level() >= Level::SEVENTH {
        for &(credential, restriction) in &receipt.restrictions {
            restriction::restrict(draft, id, restriction, |it| it.id == credential && it.resumed < Some(receipt.issued));
        }
        // Before the revocation, because these can have replaced the dropped ones.
        for lost in &receipt.lost {
            credentials::recover(draft, id, lost);
        }
    }
    credentials::revoke(draft, id, is_dropped);
    if loses_writer {
        credentials::await_credential(draft, id);
    }
    refresh_terms(draft, id);
}

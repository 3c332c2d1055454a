//! Checks the times that a home reports against the ledger time.
//!
//! The times of a repository's changes never fall. After one change under a clock that is ahead, all later ones would therefore lie
//! in the future, and a rollback would take them for changes after its target. So the ledger takes no report with such a time, and
//! has the home correct its journal. The report follows the change within a minute, which tells when it really was.
//!
//! The trash in the ledger can still have such times from before feature level 7. The same order corrects them.

use serde::{Deserialize, Serialize};

use crate::{archive::Archive, cursor::Cursor, draft::Draft, level::Level, nouns::ArchiveId, state::State, time::Timestamp};

use super::{Batch, Repository, Trash, Usage, find, next_cursor, terms};

/// A smaller difference between two clocks justifies neither a rewrite of the times, nor the deferral of an expiry.
pub(super) const TOLERANCE_MS: u64 = 60_000;

/// An order to move back the times that are later than `at`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Correction {
    /// The latest time that the home has reported.
    pub reported: Timestamp,
    /// The ledger time of that report.
    pub at: Timestamp,
    /// The position of its event.
    pub requested: Cursor,
}

pub(super) const fn is_ahead(time: Timestamp, now: Timestamp) -> bool {
    time.0 > now.0.saturating_add(TOLERANCE_MS)
}

/// Returns `false` if the report has a time in the future. The home then reports again after its correction, and a mirror after it
/// has followed that.
pub(super) fn check(draft: &mut Draft<'_>, id: ArchiveId, usage: Usage) -> bool {
    let now = draft.now();
    let state = draft.state();
    let Some((archive, repository)) = find(state, id).filter(|_| state.level() >= Level::SEVENTH) else { return true };
    // A mirror takes no correction. If its trash has a time in the future, later deletions must get a still later one.
    let needs_later_deletions = archive.is_mirror() && is_ahead(repository.trash.last_deletion(), now);
    let latest = if needs_later_deletions { usage.last_snapshot } else { usage.last_snapshot.max(usage.last_deletion) };
    let Some(reported) = latest.filter(|time| is_ahead(*time, now)) else { return true };
    // The home reports its usage after each receipt, so nothing is lost if these terms are not issued.
    if can_request(state, archive, repository) {
        request(draft, id, reported);
    }
    false
}

fn can_request(state: &State, archive: &Archive, repository: &Repository) -> bool {
    !archive.is_mirror() && terms::can_order(state, archive, repository)
}

fn request(draft: &mut Draft<'_>, id: ArchiveId, reported: Timestamp) {
    let correction = Correction { reported, at: draft.now(), requested: next_cursor(draft.state()) };
    terms::issue(draft, id, Some(correction));
}

/// Whether the leader must correct the trash. An idle home reports nothing, and a late correction limits rollbacks to its own time.
pub(super) fn is_due(state: &State, archive: &Archive, repository: &Repository, now: Timestamp) -> bool {
    state.level() >= Level::SEVENTH
        && is_ahead(repository.trash.latest_time(), now.max(state.time()))
        && can_request(state, archive, repository)
}

pub(super) fn review(draft: &mut Draft<'_>, id: ArchiveId) {
    let now = draft.now();
    let state = draft.state();
    let Some((archive, repository)) = find(state, id) else { return };
    if is_due(state, archive, repository, now) {
        let reported = repository.trash.latest_time().max(repository.usage.last_snapshot.unwrap_or_default());
        request(draft, id, reported);
    }
}

/// The time that the ledger takes for the latest deletion in a receipt. The report after the correction has the right one.
pub(super) fn checked_deletion(state: &State, repository: &Repository, reported: Timestamp, now: Timestamp) -> Timestamp {
    if state.level() >= Level::SEVENTH && is_ahead(reported, now) { repository.trash.last_deletion() } else { reported }
}

impl Trash {
    fn latest_time(&self) -> Timestamp {
        self.last_deletion().max(self.accepted_until).max(self.earliest_time())
    }

    /// Moves its times in the future back to `at`. No deletion expires earlier: the batches keep their expiry, and the home keeps
    /// the objects that it corrects beyond the last batch.
    pub(super) fn correct(&mut self, at: Timestamp) {
        if !is_ahead(self.latest_time(), at) {
            return;
        }
        self.horizon = self.horizon.min(at);
        self.accepted_until = self.accepted_until.min(at);
        self.complete_from = self.complete_from.min(Some(at));
        if let Some(&last) = self.batches.last().filter(|batch| batch.last_deletion > at) {
            self.batches.retain(|batch| batch.last_deletion <= at);
            // A batch lies after the horizon.
            self.batches.push(Batch { last_deletion: at.plus_ms(1), ..last });
        }
    }
}

//! Checks the times that a home reports against the ledger time.
//!
//! The times of a repository's changes never fall. After one change under a clock that is ahead, all later ones would therefore lie
//! in the future, and a rollback would take them for changes after its target. So the ledger takes no report with such a time, and
//! has the home correct its journal. The report follows the change within a minute, which tells when it really was.

use serde::{Deserialize, Serialize};

use crate::{cursor::Cursor, draft::Draft, level::Level, nouns::ArchiveId, time::Timestamp};

use super::{Repository, Usage, find, next_cursor, terms};

/// A smaller error does not justify a rewrite of the times.
const TOLERANCE_MS: u64 = 60_000;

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

const fn is_ahead(time: Timestamp, now: Timestamp) -> bool {
    time.0 > now.0.saturating_add(TOLERANCE_MS)
}

/// Returns `false` if the report has a time in the future. The home then reports again after its correction, and a mirror after it
/// has followed that.
pub(super) fn check(draft: &mut Draft<'_>, id: ArchiveId, usage: Usage) -> bool {
    let now = draft.now();
    let state = draft.state();
    let Some((archive, repository)) = find(state, id).filter(|_| state.level() >= Level::SEVENTH) else { return true };
    let Some(reported) = latest_time(repository, usage, now).filter(|time| is_ahead(*time, now)) else { return true };
    // The home reports its usage after each receipt, so nothing is lost if these terms are not issued.
    if !archive.is_mirror() && !repository.awaits_receipt && terms::has_room(state, archive.home.server) {
        let correction = Correction { reported, at: now, requested: next_cursor(state) };
        terms::issue(draft, id, Some(correction));
    }
    false
}

/// If the ledger has taken a deletion in the future before level 7, later ones must get a still later time.
fn latest_time(repository: &Repository, usage: Usage, now: Timestamp) -> Option<Timestamp> {
    let deletion = usage.last_deletion.filter(|_| !is_ahead(repository.trash.last_deletion(), now));
    usage.last_snapshot.max(deletion)
}

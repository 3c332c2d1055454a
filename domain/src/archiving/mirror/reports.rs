//! What the servers of a source and of its mirror report.

use serde::{Deserialize, Serialize};

use crate::{
    alert,
    archive::{Archive, CopyId, Generation, ObjectSummary},
    cursor::Cursor,
    draft::Draft,
    nouns::ArchiveId,
    store_point,
    text::Text,
    time::Timestamp,
};

use super::{Event, Mirror, current, emit, failback, link, partner, promotion};

/// How long the alert about damage waits for a repair that makes no progress.
const REPAIR_MS: u64 = 2 * 60 * 1_000;
const ERROR_CHARACTERS_MAX: usize = 500;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Report {
    LinkStored {
        issued: Cursor,
    },
    /// The server lacks the link that it has confirmed.
    LinkLost,
    /// From the source.
    Progress(Progress),
    /// An attempt to repair the copy has ended. `is_stuck` if damage remains that the other copy did not deliver.
    Repair {
        repaired: Option<ObjectSummary>,
        is_stuck: bool,
    },
    /// A new home has all objects of the mirror.
    Rebuilt,
}

/// What the server of a source knows about the mirror.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Progress {
    /// The copy that the server has seen catch up since it started. Without one, it cannot know of earlier changes.
    pub caught_up: Option<CopyId>,
    /// By the clock of the server.
    pub behind_since: Option<Timestamp>,
    pub error: Option<String>,
    /// The [seal](Mirror::hands_back) of the mirror whose objects the source has taken back. From feature level 7 on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub taken_back: Option<Generation>,
}

/// The report comes from the home of `archive`.
pub(crate) fn record(draft: &mut Draft<'_>, archive: &Archive, report: &Report) {
    let (id, issued_link) = (archive.id, archive.link.as_deref());
    match report {
        Report::LinkStored { issued } => {
            if issued_link.is_some_and(|last| last.awaits_receipt && last.link.issued == *issued) {
                emit(draft, id, Event::LinkStored { server: archive.home.server });
            }
        }
        Report::LinkLost if issued_link.is_some_and(|last| !last.awaits_receipt) => link::issue(draft, id),
        Report::Progress(progress) => record_progress(draft, archive, progress),
        Report::Repair { repaired, is_stuck } => record_repair(draft, archive, repaired.as_ref(), *is_stuck),
        Report::Rebuilt if archive.rebuilds_from().is_some() => promotion::end_rebuild(draft, archive),
        Report::LinkLost | Report::Rebuilt => {}
    }
}

fn record_progress(draft: &mut Draft<'_>, source: &Archive, progress: &Progress) {
    let now = draft.now();
    let Some(row) = current(draft.state(), source) else { return };
    let Some(former) = row.as_mirror.as_deref() else { return };
    if former.hands_back.is_some() && progress.taken_back == former.hands_back {
        let mirror = row.id;
        return failback::end(draft, source.id, mirror);
    }
    // The clock of a server can be ahead.
    let reported = progress.behind_since.map(|since| since.min(now));
    // During a failback, that can only be a report from before the promotion.
    let has_caught_up = progress.caught_up == Some(row.home.copy) && former.hands_back.is_none();
    let behind_since = if has_caught_up { reported } else { former.behind_since.into_iter().chain(reported).min() };
    let is_complete = former.is_complete || has_caught_up;
    let error = progress.error.as_deref().map(|error| Text::of_output(error, ERROR_CHARACTERS_MAX));
    if *former != (Mirror { is_complete, behind_since, error: error.clone(), ..*former }) {
        let id = row.id;
        emit(draft, id, Event::Progressed { is_complete, behind_since, error });
    }
}

fn record_repair(draft: &mut Draft<'_>, archive: &Archive, repaired: Option<&ObjectSummary>, is_stuck: bool) {
    let (id, until) = (archive.id, draft.now().plus_ms(REPAIR_MS));
    let from = partner(draft.state(), archive).map(|partner| partner.home.store_point);
    if let Some((objects, from)) = repaired.zip(from) {
        emit(draft, id, Event::Repaired { objects: objects.sanitized(), from });
    }
    match archive.repair_until {
        Some(_) if is_stuck => end_repair(draft, id),
        Some(_) if repaired.is_some() => emit(draft, id, Event::RepairAwaited { until }),
        _ => {}
    }
}

pub(super) fn end_repair(draft: &mut Draft<'_>, id: ArchiveId) {
    emit(draft, id, Event::RepairFailed);
    alert::archive_changed(draft, id);
}

/// An intact archive was found damaged. Its alert waits if the other copy can repair it.
pub(crate) fn damage_found(draft: &mut Draft<'_>, id: ArchiveId) {
    let until = draft.now().plus_ms(REPAIR_MS);
    let state = draft.state();
    let other = state.archives().get(id).and_then(|archive| partner(state, archive));
    if other.is_some_and(|other| store_point::is_readable(state, other.home.store_point)) {
        emit(draft, id, Event::RepairAwaited { until });
    }
}

//! The way back after a promotion in place. From feature level 7 on.
//!
//! When the lost home returns, its device has two archives: the former one, and its *successor*, the mirror that has taken over. Each
//! can have backups that the other lacks. A failback makes the successor a mirror again, and its source takes back what it lacks.
//!
//! ```text
//! command ──> successor is sealed ──> home takes its history ──> report ──> successor follows the home
//!             └─ the home refuses deletions, and no trash expires ─┘
//! ```
//!
//! The server of the successor seals it before it stores the link that lets the home read it. So the home gets every write that
//! was acknowledged there, whatever terms or tickets were still in force.
//!
//! Another promotion in place cancels a failback that cannot end, for example because the home has no room.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::{
    access::{Place, Required, check_required},
    alert,
    archive::{self, ARCHIVES_PER_DEVICE_MAX, Archive, Generation, Status},
    decision::{Outcome, Reply},
    draft::Draft,
    ids::ArchiveGuid,
    level::Level,
    nouns::ArchiveId,
    permission::Permission,
    rejection::Rejection,
    repository::{self, mirrored},
    state::{Stamp, State},
    unknown_copy,
};

use super::{Event, Mirror, all_of, emit, is_intact, review, source_of};

/// A mirror skips a GUID only while an earlier mirror of its source still has it, so it has one of the first few.
const GUIDS_MAX: usize = 8;

/// What a mirror was when it took over.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Takeover {
    pub source: ArchiveGuid,
    /// The credentials up to this ID are signed for the name of the mirror.
    pub last_credential: u32,
    /// The archives from which the source had taken over in its turn, the latest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub earlier_sources: Vec<ArchiveGuid>,
}

impl Takeover {
    /// The latest of its sources that is neither lost nor deleted.
    fn remaining_source(&self, state: &State) -> Option<ArchiveGuid> {
        let mut sources = std::iter::once(&self.source).chain(&self.earlier_sources).copied();
        sources.find(|guid| archive::with_guid(state, *guid).is_some_and(|row| row.status.is_stored()))
    }
}

/// Why an archive cannot fail back.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Obstacle {
    NoSuccessor,
    HomeUnavailable,
    SuccessorUnavailable,
    /// The mirror of the successor has taken over in its turn.
    SuccessorSuperseded,
    Busy,
}

impl Archive {
    /// See [`Mirror::hands_back`].
    pub(crate) fn hands_back(&self) -> Option<Generation> {
        self.as_mirror.as_ref()?.hands_back
    }

    /// A promotion below feature level 7 has left no record, but the GUID of a mirror follows from that of its source.
    fn succeeds(&self, state: &State, former: &Self) -> bool {
        let is_comparable = self.destination != former.destination && self.repository.is_some() == former.repository.is_some();
        if !is_comparable || !self.may_have_taken_over() || former.is_mirror() || !former.status.is_stored() {
            return false;
        }
        match &self.takeover {
            Some(takeover) => takeover.remaining_source(state) == Some(former.guid),
            None => review::guids(former.guid, self.destination).take(GUIDS_MAX).any(|guid| guid == self.guid),
        }
    }

    /// Only mirrors and adopted copies have no reasons for their placement.
    pub(crate) fn may_have_taken_over(&self) -> bool {
        !self.is_mirror() && self.placement.is_empty()
    }
}

/// The former mirror of an archive that has taken over from it.
pub fn successor<'s>(state: &'s State, former: &Archive) -> Option<&'s Archive> {
    archive::of_device(state, former.device).find(|row| row.status.is_stored() && row.succeeds(state, former))
}

fn predecessor<'s>(state: &'s State, successor: &Archive) -> Option<&'s Archive> {
    archive::of_device(state, successor.device).find(|row| successor.succeeds(state, row))
}

/// The archives from which one has taken over, directly or through others. The latest is first.
pub(crate) fn predecessors<'s>(state: &'s State, successor: &Archive) -> impl Iterator<Item = &'s Archive> + use<'s> {
    std::iter::successors(predecessor(state, successor), |row| predecessor(state, row)).take(ARCHIVES_PER_DEVICE_MAX as usize)
}

/// Whether an operator can purge an active archive instead of failing back: its device uses an intact successor.
pub(crate) fn is_replaced(state: &State, former: &Archive) -> bool {
    state.level() >= Level::SEVENTH && used_instead(state, former).is_some_and(|live| is_intact(state, live))
}

/// The successor of a former home, unless the device can write to the former home too.
pub(crate) fn used_instead<'s>(state: &'s State, former: &Archive) -> Option<&'s Archive> {
    let has_writer = former.repository.as_ref().is_some_and(|repository| repository.has_writer());
    if has_writer { None } else { successor(state, former) }
}

/// The mirror whose history an archive is taking back.
pub fn running_from<'s>(state: &'s State, source: &Archive) -> Option<&'s Archive> {
    all_of(state, source).find(|row| row.hands_back().is_some())
}

/// The archives in use that are readable, and may lack the backups of a successor.
pub(crate) fn awaited(state: &State) -> impl Iterator<Item = &Archive> {
    let needed = archive::possible_successors(state).filter_map(|row| predecessor(state, row));
    let handing_back = archive::with_mirroring(state).filter(|row| row.hands_back().is_some());
    let running = handing_back.filter_map(|row| source_of(state, row));
    needed.chain(running).filter(|row| state.level() >= Level::SEVENTH && row.status == Status::Active && row.is_available(state))
}

fn has_order(archive: &Archive) -> bool {
    archive.rebuilds_from().is_some()
        || archive.repository.as_ref().is_some_and(|it| it.rollback.is_some() || it.acceptance.is_some())
}

fn obstacle(state: &State, former: &Archive, live: &Archive) -> Option<Obstacle> {
    let may_lack_objects = live.repair_until.is_some() || unknown_copy::may_have_unmerged(state, live);
    // With its link from before the promotion, its server would let the home read it before the seal.
    let may_have_former_link = live.link.as_ref().is_some_and(|issued| issued.awaits_receipt);
    if !former.is_available(state) {
        Some(Obstacle::HomeUnavailable)
    } else if !live.is_available(state) {
        Some(Obstacle::SuccessorUnavailable)
    } else if successor(state, live).is_some() || running_from(state, live).is_some() {
        Some(Obstacle::SuccessorSuperseded)
    } else if has_order(former) || has_order(live) || may_lack_objects || may_have_former_link {
        Some(Obstacle::Busy)
    } else {
        None
    }
}

pub(super) fn start(draft: &mut Draft<'_>, id: ArchiveId) -> Outcome {
    let actor = draft.actor();
    let state = draft.state();
    let former = archive::existing(state, id)?.clone();
    if running_from(state, &former).is_some() {
        return Ok(Reply::unchanged(id));
    }
    let refusal = |obstacle| Rejection::CannotFailBack { archive: id, obstacle };
    let live = successor(state, &former).ok_or(refusal(Obstacle::NoSuccessor))?.clone();
    // Its backups become readable in the other destination.
    for permission in [Permission::ArchivePurge, Permission::DeviceRestore] {
        check_required(state, actor, &Required::permission(permission, Place::of_destination(state, live.destination)))?;
    }
    // They expire afterwards.
    archive::check_may_purge_mirrors(state, actor, &former)?;
    archive::check_may_purge_mirrors(state, actor, &live)?;
    // A mirror is deleted with its source, whose period can be the shorter one.
    if former.status != Status::Active {
        return Err(Rejection::DeviceDeactivated { device: former.device });
    }
    if let Some(obstacle) = obstacle(state, &former, &live) {
        return Err(refusal(obstacle));
    }

    if former.was_replaced(former.home.copy) {
        emit(draft, id, Event::Returned);
    }
    // The fence of a moving archive would lie below the seal.
    unknown_copy::end_move_of_former_home(draft, &live);
    repository::revoke_after(draft, live.id, live.takeover.as_ref().map_or(0, |takeover| takeover.last_credential));
    let seal = archive::next_generation(draft.state());
    emit(draft, id, Event::FailbackStarted { mirror: live.id, seal });
    repository::reinstate_credentials(draft, id);
    // The leader issues the terms and the link of the successor. In this decision, their fence would not lie above the seal.
    repository::refresh_terms(draft, id);
    for changed in [live.id, id] {
        alert::archive_changed(draft, changed);
    }
    Ok(Reply::changed(id))
}

pub(super) fn end(draft: &mut Draft<'_>, id: ArchiveId, mirror: ArchiveId) {
    emit(draft, id, Event::FailedBack { mirror });
    repository::refresh_terms(draft, id);
}

/// Call it while the archive is still a mirror.
pub(super) fn note_takeover(state: &mut State, id: ArchiveId) {
    let Some(row) = state.archives().get(id).filter(|_| state.level() >= Level::SEVENTH) else { return };
    let Some(source) = row.as_mirror.as_ref().map(|mirror| mirror.source) else { return };
    let last_credential = row.repository.as_ref().map_or(0, |repository| repository.last_credential);
    let earlier = source_of(state, row).into_iter().flat_map(|source| predecessors(state, source));
    let takeover = Takeover { source, last_credential, earlier_sources: earlier.map(|row| row.guid).collect() };
    state.tables.change_archive(id, |row| row.takeover = Some(Box::new(takeover)));
}

pub(super) fn started(state: &mut State, id: ArchiveId, mirror: ArchiveId, seal: Generation, stamp: Stamp) {
    let Some(source) = state.archives().get(id).map(|row| row.guid) else { return };
    archive::change(state, id, stamp, |_| {});
    archive::change(state, mirror, stamp, |row| {
        // It counts as complete, so that another promotion prefers it to a mirror of the stale home.
        let as_mirror = Mirror {
            source,
            is_complete: true,
            behind_since: Some(stamp.at),
            error: None,
            hands_back: Some(seal),
            is_source_deleted: false,
        };
        row.as_mirror = Some(Box::new(as_mirror));
        row.takeover = None;
        row.promotion = None;
    });
    mirrored::hand_back(state, mirror, id);
}

pub(super) fn ended(state: &mut State, id: ArchiveId, mirror: ArchiveId, stamp: Stamp) {
    let Some(home) = state.archives().get(id) else { return };
    let Some(row) = state.archives().get(mirror) else { return };
    let source = home.guid;
    let of_stale_home = Vec::from_iter(all_of(state, home).map(|row| row.id).filter(|other| *other != mirror));
    let of_successor = Vec::from_iter(all_of(state, row).map(|row| row.id));
    // They lack all backups of the outage, so they must neither win a promotion nor let the successor expire.
    for changed in of_stale_home {
        archive::change(state, changed, stamp, |row| {
            if let Some(mirror) = &mut row.as_mirror {
                mirror.is_complete = false;
                mirror.behind_since.get_or_insert(stamp.at);
            }
        });
    }
    // They were kept without a source. Now that the home has their objects, they expire as its former mirrors.
    for changed in of_successor.into_iter().chain([mirror]) {
        archive::change(state, changed, stamp, |row| {
            if let Some(mirror) = &mut row.as_mirror {
                mirror.source = source;
                mirror.hands_back = None;
                mirror.error = None;
            }
        });
    }
    archive::change(state, id, stamp, |_| {});
}

impl Obstacle {
    pub(crate) const fn remedy(self) -> &'static str {
        match self {
            Self::NoSuccessor => {
                "Name the archive in the former destination: `bursar archive list --filter awaits_failback=true`."
            }
            Self::HomeUnavailable => "Bring its store point online first.",
            Self::SuccessorUnavailable => "Bring the store point of that archive online first.",
            Self::SuccessorSuperseded => "Complete the failback of that archive first.",
            Self::Busy => {
                "Check both with `bursar archive show`, and try again. A merge waits for the copies in `bursar archive copies`."
            }
        }
    }
}

impl fmt::Display for Obstacle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::NoSuccessor => "no mirror has taken over from it",
            Self::HomeUnavailable => "its home is offline or missing",
            Self::SuccessorUnavailable => "the archive that has taken over is offline or missing",
            Self::SuccessorSuperseded => "the archive that has taken over was itself replaced by its mirror",
            Self::Busy => "a server has yet to finish a promotion, survey, repair, merge or rollback for one of the two archives",
        })
    }
}

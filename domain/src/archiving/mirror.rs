//! A mirror: the second copy of an [archive](crate::archive), in another destination. From feature level 6 on.
//!
//! A mirror is an archive of its own, so it is placed, moved, drained and scrubbed like any other. It differs in who writes it:
//! not a device, but the server of its *source*. Both servers store a [`Link`] that names the other copy, and need no authority
//! after that. The ledger records how far the mirror is behind.
//!
//! ```text
//! settings ──> mirror is placed ──> links ──> servers copy and repair ──> progress ──> health, exposure, alerts
//!                                     ^
//! home is lost ──> operator promotes ─┘
//! ```

mod display;
mod exposure;
#[doc(hidden)]
pub mod failback;
mod health;
mod link;
mod promotion;
mod reports;
mod review;
mod settings;

use serde::{Deserialize, Serialize};

use crate::{
    archive::{self, Archive, CopyId, Generation, Location, ObjectSummary, Status},
    decision::Outcome,
    draft::Draft,
    ids::{ArchiveGuid, RepositoryName},
    level::Level,
    nouns::{ArchiveId, DestinationId, DeviceId, ServerId, StorePointId},
    repository::{has_lost_changes, mirrored},
    state::{Stamp, State},
    text::Text,
    time::Timestamp,
};

pub use exposure::{Extent, Loss, Scope, loss_of_home, losses};
pub use health::{Health, Phase, health};
pub(crate) use link::reissue_link;
pub use link::{IssuedLink, Link, Pairing, Role};
pub use promotion::{Obstacle, Promotion, Target, awaits_promotion, default_target, promotable};
pub use reports::{Progress, Report};
pub(crate) use reports::{damage_found, record};
pub use review::{is_due_for_review, needs_mirror};
pub use settings::{Findings, Mirroring, Schedule, Settings};
pub(crate) use settings::{alert_status, configure};

/// What an archive has in addition if it is a mirror.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Mirror {
    /// Unlike the ID, the GUID stays if a lost source is found again.
    pub source: ArchiveGuid,
    /// Whether the first copy has finished.
    pub is_complete: bool,
    /// The time of the earliest change of the source that the mirror may lack.
    pub behind_since: Option<Timestamp>,
    /// Why the copying keeps failing.
    pub error: Option<Text>,
    /// Set during a [failback], until the source has all its objects: the generation with which its server seals it. From feature
    /// level 7 on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub hands_back: Option<Generation>,
    /// See [`Event::SourceDeleted`].
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_source_deleted: bool,
}

/// The lists of the leader's commands have at most [`archive::ADVANCED_MAX`] entries. Entries that no longer fit the state are
/// skipped.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Command {
    /// The leader places the mirrors of these sources.
    Place { mirrors: Vec<(ArchiveId, StorePointId)> },
    /// The leader reviews the archives that are [due](is_due_for_review) `at` its time.
    Review { archives: Vec<ArchiveId>, at: Timestamp },
    /// The leader records what it has found in all archives of a destination.
    Record { destination: DestinationId, findings: Findings },
    /// An operator replaces the home of an archive with the contents of its mirror. `archive` can also be a mirror, which then
    /// takes over in place.
    Promote { archive: ArchiveId, target: Target },
    /// An operator undoes the promotion in place of an archive whose home has returned. From feature level 7 on.
    FailBack { archive: ArchiveId },
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Event {
    /// The archive is a new mirror. Its server has yet to create the directory.
    Placed {
        source: ArchiveGuid,
        device: DeviceId,
        destination: DestinationId,
        home: Location,
    },
    /// The server must store it.
    LinkIssued {
        link: Box<Link>,
    },
    LinkStored {
        server: ServerId,
    },
    Progressed {
        is_complete: bool,
        behind_since: Option<Timestamp>,
        error: Option<Text>,
    },
    /// See [`Archive::repair_until`].
    RepairAwaited {
        until: Timestamp,
    },
    Repaired {
        objects: ObjectSummary,
        from: StorePointId,
    },
    /// The other copy lacks the damaged objects too, or has not delivered them in time.
    RepairFailed,
    /// The archive has a new and empty home, which its server fills from `mirror`.
    Promoted {
        destination: DestinationId,
        home: Location,
        mirror: ArchiveId,
    },
    /// The new home has all that remains. Its server has yet to audit it.
    Rebuilt {
        home: Location,
    },
    /// The mirror is an archive of its device from now on. A repository gets the `name` of its source.
    TookOver {
        name: Option<RepositoryName>,
    },
    /// The mirror of this archive has taken over in place.
    Superseded,
    /// The home of a superseded archive is readable again.
    Returned,
    /// The archive that took over is its mirror again. From feature level 7 on, like the events below.
    FailbackStarted {
        mirror: ArchiveId,
        /// The position of this decision. See [`Mirror::hands_back`].
        seal: Generation,
    },
    /// The archive has all objects of that mirror.
    FailedBack {
        mirror: ArchiveId,
    },
    /// The mirror of a repository stays until its own delay and its restore points have ended.
    SourceDeleted {
        until: Timestamp,
    },
}

impl Archive {
    pub const fn is_mirror(&self) -> bool {
        self.as_mirror.is_some()
    }

    /// See [`Mirror::is_complete`].
    pub fn is_complete_mirror(&self) -> bool {
        self.as_mirror.as_ref().is_some_and(|mirror| mirror.is_complete)
    }

    /// The mirror from which its home is being rebuilt. The archive serves no client meanwhile.
    pub fn rebuilds_from(&self) -> Option<ArchiveId> {
        self.promotion.as_ref()?.rebuilds_from
    }

    /// Whether an operator has accepted the loss of this copy, by promoting the mirror.
    pub fn was_replaced(&self, copy: CopyId) -> bool {
        self.promotion.as_ref().is_some_and(|promotion| promotion.former == copy)
    }
}

/// `None` if the archive is no mirror, if the record of its source is gone, or if a failback has made that a mirror.
pub fn source_of<'s>(state: &'s State, mirror: &Archive) -> Option<&'s Archive> {
    archive::with_guid(state, mirror.as_mirror.as_ref()?.source).filter(|source| !source.is_mirror())
}

/// All mirrors of an archive, including those in a former target.
pub fn all_of<'s>(state: &'s State, source: &Archive) -> impl Iterator<Item = &'s Archive> + use<'s> {
    let guid = source.guid;
    archive::mirrors_of_device(state, source.device).filter(move |row| row.as_mirror.as_ref().is_some_and(|it| it.source == guid))
}

/// The mirror that follows an archive.
pub fn current<'s>(state: &'s State, source: &Archive) -> Option<&'s Archive> {
    let target = Settings::of(state, source.destination).map(|settings| settings.target);
    let needed = source.rebuilds_from().or_else(|| Some(failback::running_from(state, source)?.id));
    all_of(state, source).find(|row| needed.map_or(Some(row.destination) == target, |id| id == row.id))
}

/// The other copy of a source or a mirror, while the two follow each other.
pub fn partner<'s>(state: &'s State, archive: &Archive) -> Option<&'s Archive> {
    let follows = |source: &&Archive| current(state, source).is_some_and(|mirror| mirror.id == archive.id);
    let partner = if archive.is_mirror() { source_of(state, archive).filter(follows) } else { current(state, archive) };
    partner.filter(|partner| archive.status.is_stored() && partner.status.is_stored())
}

/// The [`partner`] of an archive, if it cannot be read now.
pub(crate) fn unreadable_partner<'s>(state: &'s State, archive: &Archive) -> Option<&'s Archive> {
    partner(state, archive).filter(|other| !other.is_home_readable(state))
}

/// Whether an archive can be restored, with all its objects.
fn is_intact(state: &State, archive: &Archive) -> bool {
    let may_lack_objects = archive.awaits_audit || is_being_filled(state, archive) || has_lost_changes(state, archive);
    archive.is_available(state) && archive.damage.is_none() && !may_lack_objects
}

/// Whether a rebuild or a failback has yet to bring objects from the mirror.
fn is_being_filled(state: &State, archive: &Archive) -> bool {
    archive.rebuilds_from().is_some() || failback::running_from(state, archive).is_some()
}

/// Whether the archive is a mirror that may have objects which its source cannot deliver.
pub(crate) fn may_be_last_copy(state: &State, archive: &Archive) -> bool {
    let is_source_intact = source_of(state, archive).is_some_and(|source| is_intact(state, source));
    archive.is_mirror() && !is_source_intact && !outlives_source(state, archive)
}

/// Whether the archive is a mirror whose source was deleted on purpose, and was not adopted again.
pub(crate) fn outlives_source(state: &State, archive: &Archive) -> bool {
    archive.as_mirror.as_ref().is_some_and(|mirror| mirror.is_source_deleted)
        && source_of(state, archive).is_none_or(|source| source.status == Status::Deleting)
}

/// Whether a mirror can expire: its source is deleted, or is intact, and has a complete mirror elsewhere or needs none.
pub(crate) fn is_spare(state: &State, mirror: &Archive) -> bool {
    if outlives_source(state, mirror) {
        return true;
    }
    source_of(state, mirror).filter(|source| is_intact(state, source)).is_some_and(|source| match current(state, source) {
        Some(successor) => successor.id != mirror.id && successor.is_complete_mirror(),
        None => Settings::of(state, source.destination).is_none(),
    })
}

/// Whether an expired mirror can go. From feature level 7 on, the scrub must have read the home since the mirror has expired.
pub(crate) fn can_be_deleted(state: &State, mirror: &Archive) -> bool {
    let is_verified = source_of(state, mirror).is_some_and(|source| source.verified_at >= Some(mirror.changed.at));
    is_spare(state, mirror) && (is_verified || outlives_source(state, mirror) || state.level() < Level::SEVENTH)
}

fn emit(draft: &mut Draft<'_>, archive: ArchiveId, event: Event) {
    draft.emit(archive::Event::Mirror { archive, event }.into());
}

pub(crate) fn decide(draft: &mut Draft<'_>, command: &Command) -> Outcome {
    match command {
        Command::Place { mirrors } => review::place(draft, mirrors),
        Command::Review { archives, at } => review::review(draft, archives, *at),
        Command::Record { destination, findings } => settings::record_findings(draft, *destination, *findings),
        Command::Promote { archive, target } => promotion::promote(draft, *archive, *target),
        Command::FailBack { archive } => failback::start(draft, *archive),
    }
}

pub(crate) fn evolve(state: &mut State, id: ArchiveId, event: &Event, stamp: Stamp) {
    match *event {
        Event::Placed { source, device, destination, home } => {
            // The placement copies nothing, so it must not end the alert about the lag.
            let unprotected_since = archive::with_guid(state, source).and_then(|source| health(state, source)?.behind_since);
            let mirror = Mirror {
                source,
                is_complete: false,
                behind_since: unprotected_since.or(Some(stamp.at)),
                error: None,
                hands_back: None,
                is_source_deleted: false,
            };
            archive::insert(
                state,
                Archive { as_mirror: Some(Box::new(mirror)), ..Archive::new(id, device, destination, home, stamp) },
            );
        }
        // The routine work of servers and of the leader must not make `If-Match` fail.
        Event::LinkIssued { ref link } => state.tables.change_archive(id, |row| {
            row.link = Some(Box::new(IssuedLink { link: Link::clone(link), awaits_receipt: true }));
        }),
        Event::LinkStored { .. } => state.tables.change_archive(id, |row| {
            row.link.take_if(|issued| issued.link.pairing.is_none());
            row.link.iter_mut().for_each(|issued| issued.awaits_receipt = false);
        }),
        Event::Progressed { is_complete, behind_since, ref error } => {
            mirrored::note_gap(state, id);
            state.tables.change_archive(id, |row| {
                if let Some(mirror) = &mut row.as_mirror {
                    (mirror.is_complete, mirror.behind_since, mirror.error) = (is_complete, behind_since, error.clone());
                }
            });
        }
        Event::RepairAwaited { until } => state.tables.change_archive(id, |row| row.repair_until = Some(until)),
        Event::Repaired { .. } => {}
        Event::RepairFailed => state.tables.change_archive(id, |row| row.repair_until = None),
        Event::Promoted { home, mirror, .. } => {
            archive::change(state, id, stamp, |row| {
                row.promotion = Some(Box::new(Promotion { former: row.home.copy, rebuilds_from: Some(mirror) }));
                (row.home, row.damage, row.awaits_audit, row.job_error) = (home, None, false, None);
                row.forget_issued();
                if matches!(row.status, Status::Lost { .. }) {
                    row.status = Status::Active;
                }
            });
            crate::archive_move::home_adopted(state, id, stamp);
            mirrored::rebuild_from(state, id, mirror);
        }
        Event::Rebuilt { .. } => archive::change(state, id, stamp, |row| {
            row.promotion.iter_mut().for_each(|promotion| promotion.rebuilds_from = None);
            (row.awaits_audit, row.job_error) = (true, None);
        }),
        Event::TookOver { name } => {
            mirrored::take_over(state, id, stamp.at);
            failback::note_takeover(state, id);
            archive::change(state, id, stamp, |row| {
                (row.as_mirror, row.status) = (None, Status::Active);
                row.repository.iter_mut().zip(name).for_each(|(repository, name)| repository.name = name);
            });
        }
        Event::Superseded => archive::change(state, id, stamp, |row| {
            row.promotion = Some(Box::new(Promotion { former: row.home.copy, rebuilds_from: None }));
        }),
        Event::Returned => archive::change(state, id, stamp, |row| row.promotion = None),
        Event::FailbackStarted { mirror, seal } => failback::started(state, id, mirror, seal, stamp),
        Event::FailedBack { mirror } => failback::ended(state, id, mirror, stamp),
        Event::SourceDeleted { until } => archive::change(state, id, stamp, |row| {
            row.status = Status::Expired { until };
            row.as_mirror.iter_mut().for_each(|mirror| mirror.is_source_deleted = true);
            row.repository.iter_mut().for_each(|repository| repository.trash.protected_until = Some(until));
        }),
    }
}

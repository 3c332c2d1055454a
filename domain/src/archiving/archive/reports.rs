//! The reports of storage servers, and their rules.
//!
//! A server derives its reports from a projection that can be old, and repeats them if it gets no answer. A report that does not
//! fit the state is therefore ignored, and does not reject the others.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::{
    alert, archive_move,
    cluster::own_certificates::{self, OwnCertificate},
    cursor::Cursor,
    decision::{EVENTS_MAX, Outcome, Reply},
    draft::Draft,
    ids::ArchiveGuid,
    level::Level,
    mirror,
    nouns::{ArchiveId, MoveId, ServerId, StorePointId},
    rejection::check_count,
    repository::{self, ClientReport, KeptPoints, Receipt, Usage},
    server,
    state::State,
    store_point::{self, Space, WriteObstacle},
    text::{Address, Text},
    unknown_copy,
    upgrade::Machine,
};

use super::{AccessSummary, Archive, CopyId, Damage, Event, Generation, Size, Status, device_changed, lifecycle, with_guid};

/// The maximum number of reports in a command. Each can cause a few events.
pub const REPORTS_MAX: u32 = 200;
const ERROR_CHARACTERS_MAX: usize = 500;
/// A scrub with a short interval must not fill the journal.
const VERIFICATIONS_APART_MS: u64 = 60 * 60_000;

/// What a storage server has done or found.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Report {
    /// The result of [`Action::Create`](super::Action::Create).
    Created {
        copy: CopyId,
    },
    /// The result of [`Action::Delete`](super::Action::Delete).
    Deleted {
        copy: CopyId,
    },
    Size {
        copy: CopyId,
        size: Size,
    },
    /// `None` if all objects match their hashes.
    Integrity {
        copy: CopyId,
        damage: Option<Damage>,
    },
    /// The file system of a store point.
    Space {
        store_point: StorePointId,
        space: Space,
    },
    /// The address of its device port, not validated yet. Without one, devices use the transfer port.
    DeviceAddress(Option<String>),
    /// `generation` is that of the new copy, because a restore of the authority can reuse the id.
    Move {
        id: MoveId,
        generation: Generation,
        progress: archive_move::Progress,
    },
    /// The result of [`Action::Audit`](super::Action::Audit), after its findings. From feature level 6 on, like the variants below.
    Audited {
        copy: CopyId,
    },
    /// The work on a copy keeps failing. Without a move, the copy is a home.
    JobFailed {
        copy: CopyId,
        of_move: Option<MoveId>,
        detail: String,
    },
    Accessed {
        guid: ArchiveGuid,
        summary: AccessSummary,
    },
    /// `None` if the store point takes writes.
    WriteObstacle {
        store_point: StorePointId,
        obstacle: Option<WriteObstacle>,
    },
    /// The store points that a new epoch has taken from the server, with the paths of their directories.
    DroppedStorePoints(Vec<(StorePointId, String)>),
    /// The result of a task in [`Tasks::terms`](super::Tasks::terms).
    TermsStored(Receipt),
    /// The server lacks the terms of a repository that it has confirmed.
    TermsLost {
        copy: CopyId,
    },
    Usage {
        copy: CopyId,
        usage: Usage,
    },
    Mirror {
        copy: CopyId,
        report: mirror::Report,
    },
    /// From feature level 7 on, like the variants below.
    Client(ClientReport),
    /// The certificate in `[device_certificate]`.
    OwnCertificate(Option<OwnCertificate>),
    /// The scrub has read all objects, and has reported the damaged ones.
    Verified {
        copy: CopyId,
    },
    /// Whether the scrub has completed no round for two of its intervals.
    ScrubOverdue {
        store_point: StorePointId,
        is_overdue: bool,
    },
    /// `terms` is the position of the terms that say which points the copy keeps.
    RestorePoints {
        copy: CopyId,
        terms: Cursor,
        kept: KeptPoints,
    },
}

impl Report {
    /// The feature level that introduced the report.
    pub const fn level(&self) -> Level {
        match self {
            Self::Created { .. } | Self::Deleted { .. } | Self::Size { .. } | Self::Integrity { .. } => Level::FIFTH,
            Self::Move { progress: archive_move::Progress::Merged, .. } => Level::SIXTH,
            Self::Move { progress: archive_move::Progress::Failed(archive_move::Failure::SourceBusy), .. } => Level::SEVENTH,
            Self::Space { .. } | Self::DeviceAddress(_) | Self::Move { .. } => Level::FIFTH,
            Self::Audited { .. } | Self::JobFailed { .. } | Self::Accessed { .. } => Level::SIXTH,
            Self::WriteObstacle { .. } | Self::DroppedStorePoints(_) => Level::SIXTH,
            Self::Mirror { report: mirror::Report::Progress(mirror::Progress { taken_back: Some(_), .. }), .. } => Level::SEVENTH,
            Self::Usage { usage, .. } if usage.needs_seventh_level() => Level::SEVENTH,
            Self::RestorePoints { .. } => Level::SEVENTH,
            Self::TermsStored(_) | Self::TermsLost { .. } | Self::Usage { .. } | Self::Mirror { .. } => Level::SIXTH,
            Self::Client(_) | Self::OwnCertificate(_) | Self::Verified { .. } | Self::ScrubOverdue { .. } => Level::SEVENTH,
        }
    }
}

pub(super) fn record(draft: &mut Draft<'_>, server: ServerId, reports: &[Report]) -> Outcome {
    check_count("reports", reports.len(), REPORTS_MAX)?;
    let mut sizes = BTreeMap::new();
    // Their alerts are updated together, with few events.
    let mut repositories = BTreeSet::new();
    for report in reports {
        match report {
            Report::Created { copy } => created(draft, server, *copy),
            Report::Deleted { copy } => {
                if let Some(archive) = at_home(draft.state(), server, *copy).filter(|row| row.status == Status::Deleting).cloned()
                {
                    lifecycle::remove(draft, &archive);
                }
            }
            Report::Size { copy, size } => {
                if let Some(archive) = at_home(draft.state(), server, *copy).filter(|row| is_filled(row)) {
                    sizes.insert(archive.id, (*copy, *size));
                }
            }
            Report::Integrity { copy, damage } => checked(draft, server, *copy, damage.as_ref().map(Damage::sanitized)),
            Report::Space { store_point, space } => store_point::record_space(draft, server, *store_point, *space),
            Report::DeviceAddress(address) => {
                // The server has validated its settings by the same rule.
                if let Ok(address) = address.as_deref().map(|text| Address::parse("device_address", text)).transpose() {
                    server::record_device_address(draft, server, address);
                }
            }
            Report::Move { id, generation, progress } => {
                archive_move::record_progress(draft, server, *id, *generation, *progress)
            }
            Report::Audited { copy } => {
                let audited =
                    at_home(draft.state(), server, *copy).filter(|row| row.awaits_audit && row.status != Status::Deleting);
                if let Some(archive) = audited.map(|row| row.id) {
                    draft.emit(Event::Audited { archive, server }.into());
                }
            }
            Report::JobFailed { copy, of_move, detail } => {
                let detail = Text::of_output(detail, ERROR_CHARACTERS_MAX);
                match of_move {
                    Some(id) => archive_move::record_error(draft, server, *id, *copy, detail),
                    None => job_failed(draft, server, *copy, detail),
                }
            }
            Report::Accessed { guid, summary } => accessed(draft, server, *guid, summary),
            Report::WriteObstacle { store_point, obstacle } => {
                store_point::record_write_obstacle(draft, server, *store_point, *obstacle);
            }
            Report::DroppedStorePoints(dropped) => store_point::record_dropped(draft, server, dropped),
            Report::TermsStored(receipt) => {
                if let Some(archive) = repository_at_home(draft.state(), server, receipt.copy) {
                    repository::record_receipt(draft, archive, receipt);
                    repositories.insert(archive);
                }
            }
            Report::TermsLost { copy } => {
                if let Some(archive) = repository_at_home(draft.state(), server, *copy) {
                    repository::record_lost_terms(draft, archive);
                    repositories.insert(archive);
                }
            }
            Report::Usage { copy, usage } => {
                if let Some(archive) = repository_at_home(draft.state(), server, *copy) {
                    repository::record_usage(draft, archive, *usage);
                    repositories.insert(archive);
                }
            }
            Report::RestorePoints { copy, terms, kept } => {
                if let Some(archive) = repository_at_home(draft.state(), server, *copy) {
                    repository::record_restore_points(draft, archive, *terms, kept);
                }
            }
            Report::Client(report) => repository::record_client_report(draft, server, report),
            Report::OwnCertificate(certificate) => own_certificates::record(draft, Machine::Server(server), certificate.as_ref()),
            Report::Verified { copy } => verified(draft, server, *copy),
            Report::ScrubOverdue { store_point, is_overdue } => {
                store_point::record_scrub_overdue(draft, server, *store_point, *is_overdue);
            }
            Report::Mirror { copy, report } => {
                if let Some(archive) = at_home(draft.state(), server, *copy).filter(|row| row.status.is_stored()).cloned() {
                    mirror::record(draft, &archive, report);
                }
            }
        }
    }
    // A later report of the same command can have switched the home.
    let state = draft.state();
    sizes.retain(|_, (copy, size)| at_home(state, server, *copy).is_some_and(|archive| archive.size != *size));
    repositories.extend(sizes.keys().filter(|id| repository::find(state, **id).is_some()));
    if !sizes.is_empty() {
        draft.emit(Event::Measured { sizes: sizes.into_iter().map(|(archive, (_, size))| (archive, size)).collect() }.into());
    }
    alert::archives_changed(draft, repositories);
    Ok(Reply::of(draft, server))
}

/// The size and the damage of a home mean nothing while it is being rebuilt. An audit reports both afterwards.
fn is_filled(archive: &Archive) -> bool {
    archive.status.is_stored() && archive.rebuilds_from().is_none()
}

pub(crate) fn repository_at_home(state: &State, server: ServerId, copy: CopyId) -> Option<ArchiveId> {
    at_home(state, server, copy).filter(|row| row.status.is_stored() && row.repository.is_some()).map(|row| row.id)
}

/// The archive whose home is this copy on this server.
fn at_home(state: &State, server: ServerId, copy: CopyId) -> Option<&Archive> {
    with_guid(state, copy.guid).filter(|archive| archive.home.server == server && archive.home.copy == copy)
}

fn created(draft: &mut Draft<'_>, server: ServerId, copy: CopyId) {
    let Some(archive) = at_home(draft.state(), server, copy).filter(|archive| archive.status == Status::Creating) else { return };
    let (archive, device, is_mirror) = (archive.id, archive.device, archive.is_mirror());
    draft.emit(Event::Created { archive, server }.into());
    device_changed(draft, device);
    // After a restore, a survey can find other copies first. A mirror takes them with its first link. Near the limit of events
    // they stay unknown, with their alert, because all reports would otherwise be refused.
    if !is_mirror && draft.event_count() <= EVENTS_MAX / 2 {
        unknown_copy::reconcile_siblings(draft, archive, copy);
    }
}

fn job_failed(draft: &mut Draft<'_>, server: ServerId, copy: CopyId, detail: Text) {
    let has_task = |row: &&Archive| row.awaits_audit || matches!(row.status, Status::Creating | Status::Deleting);
    let failing = at_home(draft.state(), server, copy).filter(has_task).filter(|row| row.job_error.as_ref() != Some(&detail));
    if let Some(archive) = failing.map(|row| row.id) {
        draft.emit(Event::JobFailed { archive, detail }.into());
    }
}

/// The archive can have moved since, but only within its destination.
fn accessed(draft: &mut Draft<'_>, server: ServerId, guid: ArchiveGuid, summary: &AccessSummary) {
    let state = draft.state();
    let destination = state.servers().get(server).map(|server| server.destination);
    if let Some(archive) = with_guid(state, guid).filter(|row| Some(row.destination) == destination).map(|row| row.id) {
        draft.emit(Event::Accessed { archive, summary: summary.sanitized() }.into());
    }
}

fn verified(draft: &mut Draft<'_>, server: ServerId, copy: CopyId) {
    let now = draft.now();
    let is_due = |row: &&Archive| is_filled(row) && row.verified_at.is_none_or(|at| now.since_ms(at) >= VERIFICATIONS_APART_MS);
    if let Some(archive) = at_home(draft.state(), server, copy).filter(is_due).map(|row| row.id) {
        draft.emit(Event::Verified { archive }.into());
    }
}

fn checked(draft: &mut Draft<'_>, server: ServerId, copy: CopyId, damage: Option<Damage>) {
    let changed = at_home(draft.state(), server, copy).filter(|archive| is_filled(archive) && archive.damage != damage);
    if let Some((archive, was_intact)) = changed.map(|archive| (archive.id, archive.damage.is_none())) {
        draft.emit(Event::Checked { archive, damage }.into());
        if was_intact {
            mirror::damage_found(draft, archive);
        }
        alert::archive_changed(draft, archive);
    }
}

//! Specimens of archives, moves and drains: one value for every variant.

use bursar_domain::{
    ArchiveGuid, ArchiveId, DrainId, MoveId, Projection, ServerId, StorePointId,
    archive::{
        self, Action, Archive, ArchiveTask, CleanupTask, CopyId, Damage, Location, MoveTask, PlacementReason, Policy, Report,
        Size, Status, Tasks, TicketKey,
    },
    archive_move::{Cleanup, End, Failure, Move, Progress, Proposed, Reason, Route, Stage},
    drain::{self, Drain, Options, Storage},
    encoding::{DecodeError, decode, encode},
    mirror::{self, Role},
    rejection::RejectedStorePoint,
    store_point::{Inventory, Sample, Space, Unsuitable, WriteObstacle},
};

use super::{
    Command, DESTINATION, DEVICE, Hash, LATER, NOW, Reading, Rejection, SERVER, STAMP, STORE_POINT, Specimen, StoredRequest,
    Submission, address, cursor, fleet, mirrors, refusal, refused, repositories, submission,
};

pub(super) const ARCHIVE: ArchiveId = ArchiveId(70_000);
pub(super) const MOVE: MoveId = MoveId(300);
pub(super) const DRAIN: DrainId = DrainId(2);
pub(super) const KEY: TicketKey = TicketKey([0x5a; 32]);
pub(super) const DIGEST: Hash = Hash([9; 32]);
pub(super) const SIZE: Size = Size { bytes: 1 << 40, objects: 70_000 };
pub(super) const HOME: Location = Location { server: SERVER, store_point: STORE_POINT, copy: COPY };
pub(super) const ROUTE: Route =
    Route { from: HOME, to: TARGET, bytes: 1 << 40, rate_bytes_per_second: Some(1 << 20), reserve_percent: 5 };
pub(super) const PROPOSED: Proposed =
    Proposed { archive: ARCHIVE, from: STORE_POINT, to: TARGET.store_point, reason: Reason::Balance };
pub(super) const POLICY: Policy =
    Policy { cold_days: 300, expired_days: 7, cleanup_delay_seconds: 70_000, move_timeout_seconds: 60 };
pub(super) const SOURCE: Storage = Storage::StorePoint(STORE_POINT);
pub(super) const OPTIONS: Options = Options { successor: Some(Storage::Server(TARGET.server)), retire: true };
pub(super) const SPACE: Space = Space { total_bytes: 1 << 42, free_bytes: 1 << 30, file_system: 2_049 };
pub(super) const SAMPLE: Sample =
    Sample { at: NOW, archives: 300, archive_bytes: 1 << 41, free_bytes: 1 << 30, total_bytes: 1 << 42 };
pub(super) const REJECTED: RejectedStorePoint = RejectedStorePoint { store_point: STORE_POINT, reason: Unsuitable::QuotaReached };
const COPY: CopyId = CopyId { guid: ArchiveGuid([0xc7; 16]), generation: cursor(42) };
const TARGET: Location =
    Location { server: ServerId(301), store_point: StorePointId(9), copy: CopyId { generation: cursor(300), ..COPY } };

pub(super) fn archives() -> Vec<Specimen> {
    let rows = family! { "archive": Archive => Archive, |row| row, |row| row;
        "adopted": Archive { awaits_audit: true, .. } =>
            Archive { awaits_audit: true, ..archive() },
        "failing": Archive { job_error: Some(_), .. } => Archive { job_error: Some(super::text("I/O error")), ..archive() },
        "moving": Archive { moving: Some(_), .. } => Archive { moving: Some(MOVE), move_failed_at: Some(NOW), ..archive() },
        "taken_over": Archive { takeover: Some(_), .. } => Archive {
            takeover: Some(Box::new(mirror::failback::Takeover { source: mirrors::PARTNER.copy.guid, last_credential: 300, earlier_sources: Vec::new() })),
            ..archive()
        },
        "repository": Archive { repository: Some(_), .. } =>
            Archive { repository: Some(Box::new(repositories::repository())), ..archive() },
        "mirror": Archive { as_mirror: Some(_), .. } => Archive {
            as_mirror: Some(mirrors::mirror()),
            link: Some(mirrors::issued_link(Role::Mirror)),
            damage: Some(Damage::Missing),
            repair_until: Some(LATER),
            ..archive()
        },
        "promoted": Archive { promotion: Some(_), .. } => Archive { promotion: Some(Box::new(mirrors::PROMOTION)), ..archive() },
        "plain": Archive { .. } => archive(),
    };
    let statuses = family! { "archive_status": Status => Archive, |status| Archive { status, ..archive() }, |row| &row.status;
        "creating": Status::Creating => Status::Creating,
        "active": Status::Active => Status::Active,
        "cold": Status::Cold { .. } => Status::Cold { until: LATER },
        "expired": Status::Expired { .. } => Status::Expired { until: LATER },
        "deleting": Status::Deleting => Status::Deleting,
        "lost": Status::Lost { .. } => Status::Lost { until: LATER },
    };
    let damaged = |damage| Archive { damage: Some(damage), ..archive() };
    let damages = family! { "archive_damage": Damage => Archive, damaged, |row| row.damage.as_ref().expect("damage");
        "missing": Damage::Missing => Damage::Missing,
        "objects": Damage::Objects { .. } => Damage::Objects { count: 300, first: "block-7".into() },
    };
    let placed = |reason| Archive { placement: vec![reason], ..archive() };
    let reasons = family! { "placement_reason": PlacementReason => Archive, placed, |row| &row.placement[0];
        "candidates": PlacementReason::Candidates(_) => PlacementReason::Candidates(300),
        "used_percent": PlacementReason::UsedPercent(_) => PlacementReason::UsedPercent(40),
        "capacity_unknown": PlacementReason::CapacityUnknown => PlacementReason::CapacityUnknown,
        "archives": PlacementReason::Archives(_) => PlacementReason::Archives(70_000),
        "low_space": PlacementReason::LowSpace => PlacementReason::LowSpace,
    };
    let reports = family! { "archive_report": Report => Submission, reporting, report;
        "created": Report::Created { .. } => Report::Created { copy: COPY },
        "deleted": Report::Deleted { .. } => Report::Deleted { copy: COPY },
        "size": Report::Size { .. } => Report::Size { copy: COPY, size: SIZE },
        "integrity": Report::Integrity { .. } => Report::Integrity { copy: COPY, damage: None },
        "space": Report::Space { .. } => Report::Space { store_point: STORE_POINT, space: SPACE },
        "audited": Report::Audited { .. } => Report::Audited { copy: COPY },
        "job_failed": Report::JobFailed { .. } => Report::JobFailed { copy: COPY, of_move: Some(MOVE), detail: "timeout".into() },
        "accessed": Report::Accessed { .. } => Report::Accessed { guid: COPY.guid, summary: super::unknown_copies::access() },
        "write_obstacle": Report::WriteObstacle { .. } =>
            Report::WriteObstacle { store_point: STORE_POINT, obstacle: Some(WriteObstacle::Quota) },
        "dropped_store_points": Report::DroppedStorePoints(_) => Report::DroppedStorePoints(vec![(STORE_POINT, "/srv/a".into())]),
        "device_address": Report::DeviceAddress(_) => Report::DeviceAddress(Some("ark.example:4287".into())),
        "terms_stored": Report::TermsStored(_) => Report::TermsStored(repositories::receipt()),
        "terms_lost": Report::TermsLost { .. } => Report::TermsLost { copy: COPY },
        "client": Report::Client(_) => Report::Client(bursar_domain::repository::ClientReport::EarlierRunsEnded { copy: COPY }),
        "own_certificate": Report::OwnCertificate(_) => Report::OwnCertificate(Some(super::certificates::own())),
        "verified": Report::Verified { .. } => Report::Verified { copy: COPY },
        "restore_points": Report::RestorePoints { .. } =>
            Report::RestorePoints { copy: COPY, terms: cursor(301), kept: repositories::kept_points() },
        "scrub_overdue": Report::ScrubOverdue { .. } => Report::ScrubOverdue { store_point: HOME.store_point, is_overdue: true },
        "usage": Report::Usage { .. } => Report::Usage { copy: COPY, usage: repositories::USAGE },
        "mirror": Report::Mirror { .. } => Report::Mirror { copy: COPY, report: mirror::Report::LinkLost },
        "move": Report::Move { .. } => Report::Move { id: MOVE, generation: cursor(300), progress: Progress::Cleaned },
    };
    fn with_action(action: Action) -> Projection {
        let archives = [(ARCHIVE, ArchiveTask { action, home: HOME })].into();
        Projection { tasks: Tasks { archives, ..tasks() }, ..fleet::projection() }
    }
    let actions = family! { "archive_action": Action => Projection, with_action, |known| &known.tasks.archives[&ARCHIVE].action;
        "create": Action::Create => Action::Create,
        "audit": Action::Audit => Action::Audit,
        "delete": Action::Delete => Action::Delete,
    };
    fn obstacle(stored: &StoredRequest) -> &Unsuitable {
        let Rejection::StorePointUnsuitable { reason, .. } = refusal(stored) else {
            panic!("expected an unsuitable store point")
        };
        reason
    }
    let refused_for = |reason| refused(Rejection::StorePointUnsuitable { store_point: STORE_POINT, reason });
    let obstacles = family! { "unsuitable": Unsuitable => StoredRequest, refused_for, obstacle;
        "same_store_point": Unsuitable::SameStorePoint => Unsuitable::SameStorePoint,
        "other_destination": Unsuitable::OtherDestination => Unsuitable::OtherDestination,
        "offline": Unsuitable::Offline => Unsuitable::Offline,
        "maintenance": Unsuitable::Maintenance => Unsuitable::Maintenance,
        "draining": Unsuitable::Draining => Unsuitable::Draining,
        "inbound_backup_off": Unsuitable::InboundBackupOff => Unsuitable::InboundBackupOff,
        "new_archives_off": Unsuitable::NewArchivesOff => Unsuitable::NewArchivesOff,
        "quota_reached": Unsuitable::QuotaReached => Unsuitable::QuotaReached,
        "free_space_limit": Unsuitable::FreeSpaceLimit => Unsuitable::FreeSpaceLimit,
        "unwritable": Unsuitable::Unwritable => Unsuitable::Unwritable,
        "server_busy": Unsuitable::ServerBusy => Unsuitable::ServerBusy,
    };
    [rows, statuses, damages, reasons, reports, actions, obstacles].into_iter().flatten().collect()
}

pub(super) fn moves() -> Vec<Specimen> {
    let reasons = family! { "move_reason": Reason => Move, |reason| Move { reason, ..planned() }, |row| &row.reason;
        "balance": Reason::Balance => Reason::Balance,
        "drain": Reason::Drain => Reason::Drain,
        "recovery": Reason::Recovery => Reason::Recovery,
        "manual": Reason::Manual => Reason::Manual,
    };
    let stages = family! { "move_stage": Stage => Move, |stage| Move { stage, ..planned() }, |row| &row.stage;
        "planned": Stage::Planned => Stage::Planned,
        "copying": Stage::Copying => Stage::Copying,
        "verified": Stage::Verified { .. } => Stage::Verified { digest: DIGEST },
        "switched": Stage::Switched => Stage::Switched,
        "cleaned": Stage::Cleaned => Stage::Cleaned,
        "ended": Stage::Ended(_) => Stage::Ended(End::Cancelled),
    };
    fn ended(end: End) -> Move {
        Move { stage: Stage::Ended(end), ..planned() }
    }
    fn end(row: &Move) -> &End {
        let Stage::Ended(end) = &row.stage else { panic!("expected an end") };
        end
    }
    let ends = family! { "move_end": End => Move, ended, end;
        "cancelled": End::Cancelled => End::Cancelled,
        "obsolete": End::Obsolete => End::Obsolete,
        "failed": End::Failed(_) => End::Failed(Failure::TargetFull),
    };
    fn failure(row: &Move) -> &Failure {
        let End::Failed(failure) = end(row) else { panic!("expected a failure") };
        failure
    }
    let failures = family! { "move_failure": Failure => Move, |failure| ended(End::Failed(failure)), failure;
        "target_full": Failure::TargetFull => Failure::TargetFull,
        "target_unavailable": Failure::TargetUnavailable => Failure::TargetUnavailable,
        "source_unavailable": Failure::SourceUnavailable => Failure::SourceUnavailable,
        "source_damaged": Failure::SourceDamaged => Failure::SourceDamaged,
        "digest_mismatch": Failure::DigestMismatch => Failure::DigestMismatch,
        "restored": Failure::Restored => Failure::Restored,
        "source_busy": Failure::SourceBusy => Failure::SourceBusy,
    };
    let switched = |cleanup| Move { stage: Stage::Switched, cleanup: Some(cleanup), ..planned() };
    let cleanups = family! { "move_cleanup": Cleanup => Move, switched, |row| row.cleanup.as_ref().expect("a cleanup");
        "scheduled": Cleanup::Scheduled { .. } => Cleanup::Scheduled { at: LATER },
        "requested": Cleanup::Requested => Cleanup::Requested,
    };
    fn progress(submission: &Submission) -> &Progress {
        let Report::Move { progress, .. } = report(submission) else { panic!("expected progress") };
        progress
    }
    let progressing = |progress| reporting(Report::Move { id: MOVE, generation: cursor(300), progress });
    let reports = family! { "move_progress": Progress => Submission, progressing, progress;
        "copied": Progress::Copied { .. } => Progress::Copied { bytes: 1 << 33 },
        "verified": Progress::Verified { .. } => Progress::Verified { digest: DIGEST, size: SIZE },
        "confirmed": Progress::Confirmed { .. } => Progress::Confirmed { digest: DIGEST },
        "failed": Progress::Failed(_) => Progress::Failed(Failure::SourceDamaged),
        "merged": Progress::Merged => Progress::Merged,
        "cleaned": Progress::Cleaned => Progress::Cleaned,
    };
    [reasons, stages, ends, failures, cleanups, reports].into_iter().flatten().collect()
}

pub(super) fn drains() -> Vec<Specimen> {
    let sources = family! { "drain_source": Storage => Drain, |source| Drain { source, ..running() }, |row| &row.source;
        "store_point": Storage::StorePoint(_) => Storage::StorePoint(STORE_POINT),
        "server": Storage::Server(_) => Storage::Server(SERVER),
    };
    let statuses = family! { "drain_status": drain::Status => Drain, |status| Drain { status, ..running() }, |row| &row.status;
        "running": drain::Status::Running => drain::Status::Running,
        "finished": drain::Status::Finished => drain::Status::Finished,
        "cancelled": drain::Status::Cancelled => drain::Status::Cancelled,
    };
    [sources, statuses].into_iter().flatten().collect()
}

pub(super) fn reasons() -> Vec<PlacementReason> {
    vec![PlacementReason::Candidates(3), PlacementReason::UsedPercent(40)]
}

pub(super) fn inventory() -> Inventory {
    Inventory { space: Some(SPACE), samples: vec![SAMPLE], move_failed_at: Some(LATER), ..Inventory::default() }
}

pub(super) fn tasks() -> Tasks {
    Tasks {
        ticket_key: Some(KEY),
        device_address: Some(address("ark.example:4287")),
        archives: [(ARCHIVE, ArchiveTask { action: Action::Create, home: HOME })].into(),
        moves: [(MOVE, MoveTask { route: ROUTE, verified: Some(DIGEST) })].into(),
        cleanups: [(MoveId(7), CleanupTask { leftover: HOME, generation: cursor(112) })].into(),
        ..Tasks::default()
    }
}

pub(super) fn reporting(report: Report) -> Submission {
    submission(archive::Command::Report { server: SERVER, reports: vec![report] }.into())
}

pub(super) fn report(submission: &Submission) -> &Report {
    let Command::Archive(archive::Command::Report { reports, .. }) = &submission.command else { panic!("expected a report") };
    &reports[0]
}

fn archive() -> Archive {
    Archive {
        id: ARCHIVE,
        guid: COPY.guid,
        device: DEVICE,
        destination: DESTINATION,
        home: HOME,
        status: Status::Active,
        placement: reasons(),
        size: SIZE,
        damage: None,
        moving: None,
        move_failed_at: None,
        awaits_audit: false,
        repository: None,
        job_error: None,
        as_mirror: None,
        link: None,
        repair_until: None,
        verified_at: None,
        takeover: None,
        promotion: None,
        created: STAMP,
        changed: STAMP,
    }
}

fn planned() -> Move {
    Move {
        id: MOVE,
        archive: ARCHIVE,
        destination: DESTINATION,
        route: ROUTE,
        reason: Reason::Manual,
        stage: Stage::Planned,
        copied_bytes: 1 << 33,
        cleanup: None,
        awaits_merge: false,
        job_error: None,
        created: STAMP,
        changed: STAMP,
    }
}

fn running() -> Drain {
    Drain {
        id: DRAIN,
        source: SOURCE,
        destination: DESTINATION,
        options: OPTIONS,
        status: drain::Status::Running,
        moved_archives: 300,
        moved_bytes: 1 << 41,
        created: STAMP,
        changed: STAMP,
    }
}

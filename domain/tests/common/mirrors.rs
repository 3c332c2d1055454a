//! Specimens of mirrors: one value for every variant.

use bursar_domain::{
    ArchiveGuid, ArchiveId, DestinationId, Event, Projection, Record, ServerId, StorePointId,
    archive::{self, CopyId, Location, ObjectSummary, Tasks},
    destination::DailyWindow,
    encoding::{DecodeError, decode, encode},
    mirror::{
        self, Findings, IssuedLink, Link, Mirror, Mirroring, Obstacle, Pairing, Progress, Promotion, Report, Role, Schedule,
        Settings, Target, failback,
    },
};

use super::{
    Command, DESTINATION, NOW, Reading, Rejection, STORE_POINT, Specimen, StoredRequest, Submission,
    archives::{ARCHIVE, HOME, report, reporting},
    cursor, fleet, record, refusal, refused, submission, text,
};

pub(super) const MIRROR: ArchiveId = ArchiveId(70_001);
pub(super) const FINDINGS: Findings = Findings { is_late: true, awaits_promotion: true, awaits_failback: false };
pub(super) const SETTINGS: Settings = Settings { target: DestinationId(131), schedule: SCHEDULE, lag_limit_seconds: 70_000 };
pub(super) const MIRRORING: Mirroring = Mirroring { settings: Some(SETTINGS), since: NOW, findings: FINDINGS };
pub(super) const PROMOTION: Promotion = Promotion { former: HOME.copy, rebuilds_from: Some(MIRROR) };
pub(super) const PARTNER: Location = Location {
    server: ServerId(302),
    store_point: StorePointId(10),
    copy: CopyId { guid: ArchiveGuid([0xd8; 16]), generation: cursor(112) },
};
const SCHEDULE: Schedule =
    Schedule { rate_bytes_per_second: Some(5_000_000_000), window: Some(DailyWindow { from_minute: 1_320, to_minute: 360 }) };

pub(super) fn variants() -> Vec<Specimen> {
    use mirror::Command::{FailBack, Place, Promote, Record as RecordFindings, Review};
    fn submitted(command: mirror::Command) -> Submission {
        submission(archive::Command::Mirror(command).into())
    }
    fn command(submission: &Submission) -> &mirror::Command {
        let Command::Archive(archive::Command::Mirror(command)) = &submission.command else { panic!("another command") };
        command
    }
    let commands = family! { "mirror_command": mirror::Command => Submission, submitted, command;
        "place": Place { .. } => Place { mirrors: vec![(ARCHIVE, STORE_POINT)] },
        "review": Review { .. } => Review { archives: vec![ARCHIVE], at: NOW },
        "fail_back": FailBack { .. } => FailBack { archive: ARCHIVE },
        "record_failback": RecordFindings { findings: Findings { awaits_failback: true, .. }, .. } =>
            RecordFindings { destination: DESTINATION, findings: Findings { awaits_failback: true, ..FINDINGS } },
        "record": RecordFindings { .. } => RecordFindings { destination: DESTINATION, findings: FINDINGS },
        "rebuild": Promote { target: Target::StorePoint(_), .. } =>
            Promote { archive: ARCHIVE, target: Target::StorePoint(STORE_POINT) },
        "promote_in_place": Promote { target: Target::InPlace, .. } => Promote { archive: ARCHIVE, target: Target::InPlace },
    };
    fn mirror_report(submission: &Submission) -> &Report {
        let archive::Report::Mirror { report, .. } = report(submission) else { panic!("another report") };
        report
    }
    let reported = |report| reporting(archive::Report::Mirror { copy: HOME.copy, report });
    let reports = family! { "mirror_report": Report => Submission, reported, mirror_report;
        "link_stored": Report::LinkStored { .. } => Report::LinkStored { issued: cursor(301) },
        "link_lost": Report::LinkLost => Report::LinkLost,
        "taken_back": Report::Progress(Progress { taken_back: Some(_), .. }) =>
            Report::Progress(Progress { caught_up: None, behind_since: Some(NOW), error: None, taken_back: Some(cursor(301)) }),
        "progress": Report::Progress(_) =>
            Report::Progress(Progress {
                caught_up: Some(PARTNER.copy), behind_since: Some(NOW), error: Some("timeout".into()), taken_back: None,
            }),
        "repair": Report::Repair { .. } => Report::Repair { repaired: Some(objects()), is_stuck: true },
        "rebuilt": Report::Rebuilt => Report::Rebuilt,
    };
    fn role(record: &Record) -> &Role {
        let Event::Archive(archive::Event::Mirror { event, .. }) = &record.event else { panic!("another event") };
        let mirror::Event::LinkIssued { link } = event else { panic!("another event") };
        &link.pairing.as_ref().expect("a pairing").role
    }
    let issued = |role| record(event(mirror::Event::LinkIssued { link: Box::new(link(role)) }));
    let roles = family! { "mirror_role": Role => Record, issued, role;
        "source": Role::Source => Role::Source,
        "rebuilding": Role::Rebuilding => Role::Rebuilding,
        "mirror": Role::Mirror => Role::Mirror,
        "taking_back": Role::TakingBack => Role::TakingBack,
        "handing_back": Role::HandingBack => Role::HandingBack,
    };
    fn obstacle(stored: &StoredRequest) -> &Obstacle {
        let Rejection::CannotPromote { obstacle, .. } = refusal(stored) else { panic!("another rejection") };
        obstacle
    }
    let refused_for = |obstacle| refused(Rejection::CannotPromote { archive: ARCHIVE, obstacle });
    let obstacles = family! { "promotion_obstacle": Obstacle => StoredRequest, refused_for, obstacle;
        "home_readable": Obstacle::HomeReadable => Obstacle::HomeReadable,
        "no_mirror": Obstacle::NoMirror => Obstacle::NoMirror,
        "mirror_unavailable": Obstacle::MirrorUnavailable => Obstacle::MirrorUnavailable,
        "other_archive": Obstacle::OtherArchive => Obstacle::OtherArchive,
        "only_in_place": Obstacle::OnlyInPlace => Obstacle::OnlyInPlace,
    };
    let projected = |tasks| Projection { tasks, ..fleet::projection() };
    let tasks = family! { "mirror_tasks": Tasks => Projection, projected, |projection| &projection.tasks;
        "linked": Tasks { .. } =>
            Tasks { links: [(ARCHIVE, link(Role::Source))].into(), mirror_schedule: SCHEDULE, ..Tasks::default() },
    };
    [commands, reports, roles, obstacles, failback_obstacles(), tasks].into_iter().flatten().collect()
}

fn failback_obstacles() -> Vec<Specimen> {
    use failback::Obstacle;
    fn obstacle(stored: &StoredRequest) -> &Obstacle {
        let Rejection::CannotFailBack { obstacle, .. } = refusal(stored) else { panic!("another rejection") };
        obstacle
    }
    let refused_for = |obstacle| refused(Rejection::CannotFailBack { archive: ARCHIVE, obstacle });
    family! { "failback_obstacle": Obstacle => StoredRequest, refused_for, obstacle;
        "no_successor": Obstacle::NoSuccessor => Obstacle::NoSuccessor,
        "home_unavailable": Obstacle::HomeUnavailable => Obstacle::HomeUnavailable,
        "successor_unavailable": Obstacle::SuccessorUnavailable => Obstacle::SuccessorUnavailable,
        "successor_superseded": Obstacle::SuccessorSuperseded => Obstacle::SuccessorSuperseded,
        "busy": Obstacle::Busy => Obstacle::Busy,
    }
}

pub(super) const fn event(event: mirror::Event) -> Event {
    Event::Archive(archive::Event::Mirror { archive: ARCHIVE, event })
}

pub(super) fn objects() -> ObjectSummary {
    ObjectSummary { count: 300, first: "block-7".into() }
}

pub(super) fn link(role: Role) -> Link {
    let addresses = fleet::checked_facts().addresses;
    let seal = matches!(role, Role::TakingBack | Role::HandingBack).then(|| cursor(111));
    let pairing =
        Pairing { role, partner: PARTNER, addresses, is_repository: true, reserve_percent: 5, defers_deletions: true, seal };
    Link { own: HOME, issued: cursor(301), fence: cursor(112), pairing: Some(pairing) }
}

pub(super) fn issued_link(role: Role) -> Box<IssuedLink> {
    Box::new(IssuedLink { link: link(role), awaits_receipt: true })
}

pub(super) fn mirror() -> Box<Mirror> {
    Box::new(Mirror {
        source: PARTNER.copy.guid,
        is_complete: true,
        behind_since: Some(NOW),
        error: Some(text("timeout")),
        hands_back: None,
        is_source_deleted: false,
    })
}

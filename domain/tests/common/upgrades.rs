//! Specimens of upgrades: one value for every variant.

use bursar_domain::{
    Cursor, Epoch, Event, Hash, Record, Rejection, Submission, UpgradeId,
    encoding::{DecodeError, decode, encode},
    requests::StoredRequest,
    upgrade::{
        self, Accepted, Check, Failure, Finding, Limit, Machine, MachineStatus, Observed, Options, Pause, Phase, Report, Step,
        Upgrade,
    },
};

use super::{
    Command, LATER, NODE, NOW, RELEASE, Reading, Revision, SERVER, STAMP, Specimen, name, record, refusal, refused, submission,
    text, version,
};

pub(super) const UPGRADE: UpgradeId = UpgradeId(300);

pub(super) fn rows() -> Vec<Specimen> {
    let rows = family! { "upgrade": Upgrade => Upgrade, |upgrade| upgrade, |upgrade| upgrade;
        "stalled": Upgrade { stalled: true, .. } => Upgrade { stalled: true, ..upgrade() },
        "finalizing": Upgrade { finalization_requested: Some(_), .. } => Upgrade {
            installed_revision: Some(Revision(300)),
            finalization_requested: Some(Cursor { epoch: Epoch::FIRST, revision: Revision(70_000) }),
            ..upgrade()
        },
        "installed": Upgrade { installed_at: Some(_), .. } => Upgrade { installed_at: Some(LATER), ..upgrade() },
        "paused": Upgrade { paused: Some(_), .. } => Upgrade { paused: Some(Pause::Requested), ..upgrade() },
        "switched": Upgrade { last_switch: Some(_), .. } => Upgrade { last_switch: Some(LATER), ..upgrade() },
        "running": Upgrade { .. } => upgrade(),
    };
    let phases = family! { "upgrade_phase": Phase => Upgrade, |phase| Upgrade { phase, ..upgrade() }, |upgrade| &upgrade.phase;
        "installing": Phase::Installing => Phase::Installing,
        "installed": Phase::Installed => Phase::Installed,
        "finalized": Phase::Finalized => Phase::Finalized,
        "reverting": Phase::Reverting => Phase::Reverting,
        "reverted": Phase::Reverted => Phase::Reverted,
    };
    fn paused(pause: Pause) -> Upgrade {
        Upgrade { paused: Some(pause), ..upgrade() }
    }
    let pauses = family! { "upgrade_pause": Pause => Upgrade, paused, |upgrade| upgrade.paused.as_ref().expect("a pause");
        "requested": Pause::Requested => Pause::Requested,
        "failed": Pause::Failed(_) => Pause::Failed(Machine::Server(SERVER)),
        "not_finalized": Pause::NotFinalized => Pause::NotFinalized,
    };
    fn with_machine(machine: Machine) -> Upgrade {
        Upgrade { machines: vec![MachineStatus { machine, step: Step::Done, since: NOW }], ..upgrade() }
    }
    let machines = family! { "machine": Machine => Upgrade, with_machine, |upgrade| &upgrade.machines[0].machine;
        "authority_node": Machine::AuthorityNode(_) => Machine::AuthorityNode(NODE),
        "server": Machine::Server(_) => Machine::Server(SERVER),
    };
    fn at_step(step: Step) -> Upgrade {
        Upgrade { machines: vec![MachineStatus { machine: Machine::Server(SERVER), step, since: NOW }], ..upgrade() }
    }
    let steps = family! { "upgrade_step": Step => Upgrade, at_step, |upgrade| &upgrade.machines[0].step;
        "prepared": Step::Prepared => Step::Prepared,
        "ordered": Step::Ordered => Step::Ordered,
        "recalled": Step::Recalled => Step::Recalled,
        "done": Step::Done => Step::Done,
        "failed": Step::Failed { .. } => Step::Failed { failure: Failure::Disk, detail: text("no space left on device") },
        "excluded": Step::Excluded { .. } => Step::Excluded { reason: text("two\nlines") },
    };
    [rows, phases, pauses, machines, steps].into_iter().flatten().collect()
}

pub(super) fn reports() -> Vec<Specimen> {
    fn reporting(report: Report) -> Submission {
        submission(report_by_node(report))
    }
    fn report(submission: &Submission) -> &Report {
        let Command::Upgrade(upgrade::Command::Report { report, .. }) = &submission.command else { panic!("expected a report") };
        report
    }
    fn failing(failure: Failure) -> Submission {
        reporting(Report::Failed { failure, detail: String::new() })
    }
    fn failure(submission: &Submission) -> &Failure {
        let Report::Failed { failure, .. } = report(submission) else { panic!("expected a failure") };
        failure
    }
    let reports = family! { "upgrade_report": Report => Submission, reporting, report;
        "prepared": Report::Prepared => Report::Prepared,
        "recalled": Report::Recalled => Report::Recalled,
        "failed": Report::Failed { .. } => Report::Failed { failure: Failure::Start, detail: "exit status 101".into() },
    };
    let failures = family! { "upgrade_failure": Failure => Submission, failing, failure;
        "download": Failure::Download => Failure::Download,
        "verification": Failure::Verification => Failure::Verification,
        "disk": Failure::Disk => Failure::Disk,
        "self_test": Failure::SelfTest => Failure::SelfTest,
        "start": Failure::Start => Failure::Start,
        "health": Failure::Health => Failure::Health,
        "timed_out": Failure::TimedOut => Failure::TimedOut,
    };
    [reports, failures].into_iter().flatten().collect()
}

pub(super) fn findings() -> Vec<Specimen> {
    fn found(finding: Finding) -> StoredRequest {
        refused(Rejection::UpgradeBlocked { findings: [finding].into_iter().collect() })
    }
    fn finding(stored: &StoredRequest) -> &Finding {
        let Rejection::UpgradeBlocked { findings } = refusal(stored) else { panic!("expected findings") };
        &findings.listed()[0]
    }
    fn limited(limit: Limit) -> StoredRequest {
        found(Finding { check: Check::DiskSpace, object: Some(NODE.into()), limit: Some(limit) })
    }
    fn failing(check: Check) -> StoredRequest {
        found(Finding { check, object: None, limit: None })
    }
    let checks = family! { "upgrade_check": Check => StoredRequest, failing, |stored| &finding(stored).check;
        "release_valid": Check::ReleaseValid => Check::ReleaseValid,
        "upgrade_needed": Check::UpgradeNeeded => Check::UpgradeNeeded,
        "level_supported": Check::LevelSupported => Check::LevelSupported,
        "same_version": Check::SameVersion => Check::SameVersion,
        "version_path": Check::VersionPath => Check::VersionPath,
        "platform": Check::Platform => Check::Platform,
        "files_present": Check::FilesPresent => Check::FilesPresent,
        "self_upgrade": Check::SelfUpgrade => Check::SelfUpgrade,
        "nodes_respond": Check::NodesRespond => Check::NodesRespond,
        "fault_tolerance": Check::FaultTolerance => Check::FaultTolerance,
        "waiting_period": Check::WaitingPeriod => Check::WaitingPeriod,
        "no_critical_alert": Check::NoCriticalAlert => Check::NoCriticalAlert,
        "disk_space": Check::DiskSpace => Check::DiskSpace,
        "server_online": Check::ServerOnline => Check::ServerOnline,
        "self_managed": Check::SelfManaged => Check::SelfManaged,
        "ok_to_stop": Check::OkToStop => Check::OkToStop,
        "device_compatible": Check::DeviceCompatible => Check::DeviceCompatible,
        "backup": Check::Backup => Check::Backup,
    };
    fn limit(stored: &StoredRequest) -> &Limit {
        finding(stored).limit.as_ref().expect("a limit")
    }
    let limits = family! { "upgrade_limit": Limit => StoredRequest, limited, limit;
        "too_old": Limit::TooOld { .. } => Limit::TooOld { running: name("4.1.0-rc1"), minimum: version("4.2.0") },
        "too_new": Limit::TooNew { .. } => Limit::TooNew { running: name("4.4.0-rc1"), release: version("4.3.5") },
        "withdrawn": Limit::Withdrawn(_) => Limit::Withdrawn(text("two\nlines")),
        "expired": Limit::Expired(_) => Limit::Expired(LATER),
        "time": Limit::Time(_) => Limit::Time(LATER),
        "bytes": Limit::Bytes(_) => Limit::Bytes(1 << 40),
        "name": Limit::Name(_) => Limit::Name(name("x86_64-linux")),
        "provider": Limit::Provider(_) => Limit::Provider(text("Example Hosting, +1 555 0100")),
        "app": Limit::App(_) => Limit::App(super::devices::apps().remove(0)),
    };
    [checks, limits].into_iter().flatten().collect()
}

pub(super) fn start() -> Command {
    Command::Upgrade(upgrade::Command::Start {
        release: RELEASE,
        options: options(),
        accept: vec![(Check::FaultTolerance, "a test cluster".into())],
        exclude: vec![(SERVER, "new disks".into())],
        observed: Observed {
            responding: vec![NODE],
            free_bytes: vec![(NODE, 1 << 40)],
            missing_files: vec![Hash([0x5a; 32])],
            incompatible_apps: vec![(super::devices::DEVICE, super::devices::apps().remove(0))],
        },
        plan: Revision(70_000),
    })
}

pub(super) fn report_by_node(report: Report) -> Command {
    Command::Upgrade(upgrade::Command::Report { upgrade: UPGRADE, machine: Machine::AuthorityNode(NODE), report })
}

pub(super) fn started() -> Event {
    Event::Upgrade(upgrade::Event::Started {
        upgrade: UPGRADE,
        release: RELEASE,
        from: version("4.2.0"),
        to: version("4.3.5"),
        options: options(),
        accepted: vec![accepted()],
    })
}

pub(super) fn accepted() -> Accepted {
    Accepted { check: Check::WaitingPeriod, reason: text("two\nlines") }
}

/// The options of an upgrade, which are optional in part.
pub(super) fn all_options() -> Vec<Specimen> {
    fn with(options: Options) -> Record {
        let Event::Upgrade(upgrade::Event::Started { upgrade, release, from, to, accepted, .. }) = started() else {
            panic!("expected a start")
        };
        record(Event::Upgrade(upgrade::Event::Started { upgrade, release, from, to, options, accepted }))
    }
    fn find(record: &Record) -> &Options {
        let Event::Upgrade(upgrade::Event::Started { options, .. }) = &record.event else { panic!("expected a start") };
        options
    }
    family! { "upgrade_options": Options => Record, with, find;
        "finalizing": Options { finalize_after_ms: Some(_), .. } => options(),
        "default": Options { finalize_after_ms: None, .. } => Options::default(),
    }
}

fn options() -> Options {
    Options { parallel: 300, pause_ms: 60_000, finalize_after_ms: Some(86_400_000) }
}

fn upgrade() -> Upgrade {
    let machine = |machine, step| MachineStatus { machine, step, since: NOW };
    Upgrade {
        id: UPGRADE,
        release: RELEASE,
        from: version("4.2.0"),
        to: version("4.3.5"),
        phase: Phase::Installing,
        paused: None,
        options: options(),
        accepted: vec![accepted()],
        machines: vec![machine(Machine::AuthorityNode(NODE), Step::Done), machine(Machine::Server(SERVER), Step::Ordered)],
        last_switch: None,
        installed_at: None,
        installed_revision: None,
        finalization_requested: None,
        stalled: false,
        created: STAMP,
        changed: STAMP,
    }
}

//! The settings of backups, their records and their alerts.

use bursar_domain::{
    AbsolutePath, Actor, AlertId, Command, Cursor, Duty, Effect, Epoch, Event, FieldFault, Level, ObjectRef, Revision,
    alert::{self, Extent, Kind, Raised, Reason},
    cluster::{
        self,
        backups::{Change, Overdue, Settings},
    },
};

use super::notation::*;

const SCHEDULE: Actor = Actor::Duty(Duty::Backup);
const CLUSTER: ObjectRef = ObjectRef::Cluster;
const CURSOR: Cursor = Cursor { epoch: Epoch::FIRST, revision: Revision(4) };
const DAY_MS: u64 = 24 * 60 * MINUTE_MS;

fn settings() -> Settings {
    let directory = AbsolutePath::parse("directory", "/mnt/backups").ok();
    Settings { recipients: vec![name("age1key")], directory, ..Settings::default() }
}

fn configured() -> Given {
    a_cluster().at_level(Level::FIFTH).and([cluster::Event::BackupsConfigured { settings: settings() }.into()])
}

fn configure(change: Change) -> Command {
    cluster::Command::ConfigureBackups { change }.into()
}

fn record(verified: bool) -> Command {
    cluster::Command::RecordBackup { cursor: CURSOR, location: "a file".into(), verified }.into()
}

fn stored() -> Event {
    cluster::Event::BackupStored { cursor: CURSOR, location: description("a file") }.into()
}

fn checked(backup: bool, verification: bool) -> Event {
    cluster::Event::BackupsChecked { overdue: Overdue { backup, verification } }.into()
}

fn raised(alert: u64, kind: Kind, text: &str) -> Event {
    let (alert, severity, text) = (AlertId(alert), kind.severity(), text.to_owned());
    let (reason, extent) = (Reason::Overdue, Extent::Whole);
    let raised = Raised { alert, kind, severity, subject: CLUSTER, text, reason, extent, inhibited_by: None };
    alert::Event::Raised { alerts: vec![raised] }.into()
}

fn resolved(alert: u64) -> Event {
    alert::Event::Resolved { alerts: vec![AlertId(alert)] }.into()
}

/// Two days have passed without a backup.
fn overdue() -> Given {
    let events = [checked(true, false), raised(1, Kind::BackupOverdue, "Backup of the authority is overdue")];
    let check = configured().later(2 * DAY_MS).when(SCHEDULE, cluster::Command::CheckBackups.into());
    check.with_key("check").then(events).returns(Effect::Changed, CLUSTER)
}

rules! {
    fn backups_need_the_fifth_level() {
        a_cluster().at_level(Level::FOURTH).when(ADMINISTRATOR, record(false)).refused("level_required");
    }

    fn schedule_needs_a_recipient() {
        let cluster = || a_cluster().at_level(Level::FIFTH);
        let scheduled = || Change { directory: Some("/mnt/backups".into()), ..Change::default() };
        cluster().when(ADMINISTRATOR, configure(scheduled())).refused("invalid_field").for_field("recipients", FieldFault::Empty);
        let complete = Change { recipients: Some(vec!["age1key".into()]), ..scheduled() };
        cluster().when(ADMINISTRATOR, configure(complete)).then([cluster::Event::BackupsConfigured { settings: settings() }.into()]);
        configured().when(ADMINISTRATOR, configure(scheduled())).then([]).returns(Effect::Unchanged, CLUSTER);
    }

    fn schedule_keeps_at_least_one_backup() {
        let refused = configured().when(ADMINISTRATOR, configure(Change { keep: Some(0), ..Change::default() }));
        refused.refused("invalid_field").for_field("keep", FieldFault::OutOfRange { min: 1, max: 10_000 });
    }

    fn backup_is_overdue_after_two_intervals() {
        configured().later(2 * DAY_MS - 1).when(SCHEDULE, cluster::Command::CheckBackups.into()).then([]);
        overdue().when(ADMINISTRATOR, record(false)).then([stored(), checked(false, false), resolved(1)]);
    }

    fn without_recipients_nothing_is_overdue() {
        let off = Change { recipients: Some(Vec::new()), directory: Some(String::new()), ..Change::default() };
        let configured = cluster::Event::BackupsConfigured { settings: Settings::default() };
        overdue().when(ADMINISTRATOR, configure(off)).then([configured.into(), checked(false, false), resolved(1)]);
    }

    fn backups_do_not_replace_a_verification() {
        let unverified = raised(1, Kind::BackupUnverified, "Verification of a backup of the authority is overdue");
        let given = configured().later(30 * DAY_MS).when(SCHEDULE, record(false)).then([stored(), checked(false, true), unverified]);
        let verified = cluster::Event::BackupVerified { cursor: CURSOR, location: description("a file") };
        let given = given.returns(Effect::Changed, CLUSTER);
        given.when(ADMINISTRATOR, record(true)).then([verified.into(), checked(false, false), resolved(1)]);
    }

    fn only_scheduled_backups_postpone_the_next_one() {
        let is_due = |actor, after_ms| {
            let state = configured().when(actor, record(false)).then([stored()]).returns(Effect::Changed, CLUSTER).into_state();
            state.cluster().expect("a cluster").backups.due_directory(START.plus_ms(after_ms)).is_some()
        };
        assert_eq!([is_due(ADMINISTRATOR, 0), is_due(SCHEDULE, DAY_MS - 1), is_due(SCHEDULE, DAY_MS)], [true, false, true]);
    }

    fn same_failure_is_recorded_once() {
        let report = || Command::from(cluster::Command::ReportBackupFailure { detail: "disk\nfull".into() });
        let given = configured().when(SCHEDULE, report()).then([cluster::Event::BackupFailed { detail: description("disk full") }.into()]);
        given.returns(Effect::Changed, CLUSTER).when(SCHEDULE, report()).with_key("again").then([]);
    }
}

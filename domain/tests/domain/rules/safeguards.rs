//! Restore points, the lock of the trash, and early deletions.

use bursar_domain::{
    ArchiveId, DestinationId, Level, Rejection, ServerId, StorePointId, Timestamp,
    alert::Kind,
    archive::{self, DAY_MS, Policy, Report, Status},
    archive_move::Stage,
    cluster, destination, device, invariants,
    mirror::Target,
    repository::{
        self, Command, DestinationSettings, KeptPoint, KeptPoints, Receipt, RestorePoint, RestorePolicy, TrashLock, Usage,
    },
    store_point,
};
use bursar_testing::{ADMINISTRATOR, Dice, Fleet, scaled};

use super::{
    archives::{when, when_reported},
    notation::rules,
};

const ARCHIVE: ArchiveId = ArchiveId(1);
const MIRROR: ArchiveId = ArchiveId(2);
const MAIN: DestinationId = Fleet::DESTINATION;

/// A mirrored repository with a monthly restore point and a deletion. The clocks of its servers are right.
struct Vault {
    fleet: Fleet,
    point: RestorePoint,
    /// That of the servers. The authority's is `fleet.now`.
    time: Timestamp,
    ended: Vec<ArchiveId>,
}

impl Vault {
    fn new() -> Self {
        let mut fleet = Fleet::new(1, 1);
        fleet.add_offsite(1);
        fleet.add_repository(StorePointId(1));
        fleet.run(ADMINISTRATOR, Fleet::mirroring(MAIN, Some(Fleet::OFFSITE)));
        fleet.settle();
        fleet.catch_up(ARCHIVE, None);
        let time = fleet.now;
        let mut vault = Self {
            fleet,
            point: RestorePoint { at: time, is_weekly: true, is_monthly: true, clock: None },
            time,
            ended: Vec::new(),
        };
        for id in [ARCHIVE, MIRROR] {
            vault.fleet.report_usage(id, Usage { last_deletion: Some(time), trash_bytes: 1, ..Usage::EMPTY });
            vault.report_point(id);
        }
        vault
    }

    fn kept(&self, id: ArchiveId) -> KeptPoints {
        let point = KeptPoint { point: self.point, snapshots: 1, reported_late: None };
        KeptPoints { points: Vec::from_iter((!self.ended.contains(&id)).then_some(point)), bytes: 0 }
    }

    fn report_of(&self, id: ArchiveId) -> Report {
        let terms = self.fleet.repository(id).terms.as_ref().expect("terms");
        Report::RestorePoints { copy: terms.home.copy, terms: terms.issued, kept: self.kept(id) }
    }

    fn report_point(&mut self, id: ArchiveId) {
        let report = self.report_of(id);
        self.fleet.report(self.fleet.archive(id).home.server, report);
    }

    fn run(&mut self, command: impl Into<bursar_domain::Command>) {
        self.fleet.run(ADMINISTRATOR, command);
    }

    fn rejection(&mut self, command: impl Into<bursar_domain::Command>) -> Rejection {
        self.fleet.submit(ADMINISTRATOR, command).outcome.expect_err("a rejection")
    }

    fn pass_days(&mut self, days: u64) {
        self.time = self.time.plus_ms(days * DAY_MS);
        self.jump_days(days);
    }

    /// Only the clocks of the authority advance. The leader and the servers then do what is due.
    fn jump_days(&mut self, days: u64) {
        self.fleet.wait_ms(days * DAY_MS);
        for _ in 0..4 {
            self.fleet.lead();
            for id in [ARCHIVE, MIRROR] {
                self.carry_out_terms(id);
            }
        }
        assert_eq!(invariants::violations(self.fleet.state()), []);
    }

    fn carry_out_terms(&mut self, id: ArchiveId) {
        let pending = repository::find(self.fleet.state(), id).filter(|(_, repository)| repository.awaits_receipt);
        let Some(terms) = pending.and_then(|(_, repository)| repository.terms.clone()) else { return };
        let terms = terms.by_own_clock(self.time);
        if !terms.keeps(self.point) {
            self.ended.push(id);
        }
        let receipt = Receipt {
            copy: terms.home.copy,
            issued: terms.issued,
            credentials: terms.credentials.iter().map(|credential| credential.id).collect(),
            trash_horizon: terms.trash_horizon,
            last_deletion: terms.last_deletion,
            restrictions: Vec::new(),
            lost: Vec::new(),
            loss: None,
            restore_points: self.kept(id),
        };
        self.fleet.report(terms.home.server, Report::TermsStored(receipt));
    }

    fn deactivate(&mut self) {
        self.run(device::Command::Deactivate { device: self.fleet.archive(ARCHIVE).device });
    }

    fn has_point(&self, id: ArchiveId) -> bool {
        let state = self.fleet.state();
        state
            .archives()
            .get(id)
            .is_some_and(|row| row.status.is_stored() && !repository::restorable_points(state, row).is_empty())
    }

    fn alert(&self, kind: Kind, destination: DestinationId) -> Option<&str> {
        let alert = self.fleet.state().alerts().find(&(kind, destination.into()));
        alert.filter(|alert| alert.is_firing()).map(|alert| alert.text.as_str())
    }
}

fn set_trash(destination: DestinationId, days: u32) -> destination::Command {
    let settings = DestinationSettings { trash_seconds: days * 86_400, ..DestinationSettings::default() };
    destination::Command::SetResticSettings { destination, settings }
}

const fn set_points(destination: DestinationId, weeks: u16, months: u16) -> destination::Command {
    destination::Command::SetRestorePolicy { destination, policy: RestorePolicy { weeks, months } }
}

const fn lock(destination: DestinationId, is_on: bool) -> destination::Command {
    destination::Command::SetTrashLock { destination, is_on }
}

fn no_cold_storage(destination: DestinationId) -> destination::Command {
    destination::Command::SetArchivePolicy { destination, policy: Policy { cold_days: 0, expired_days: 0, ..Policy::default() } }
}

#[test]
fn only_new_destinations_keep_restore_points() {
    let mut fleet = Fleet::at_level(Level::SIXTH, 1, 1);
    fleet.run(ADMINISTRATOR, cluster::Command::RaiseLevel { level: Level::SEVENTH });
    let new = fleet.add_destination();
    assert_eq!([MAIN, new].map(|id| RestorePolicy::of(fleet.state(), id).to_string()), ["none", "8w,6m"]);
}

#[test]
fn new_destination_keeps_its_trash_for_30_days() {
    let mut fleet = Fleet::at_level(Level::SEVENTH, 1, 1);
    let new = fleet.add_destination();
    assert_eq!(DestinationSettings::of(fleet.state(), new).trash_ms(), 30 * DAY_MS);
}

#[test]
fn first_snapshot_of_a_week_or_a_month_is_a_point() {
    // Thursday, 28 January 2027.
    let day = |days: u64| Timestamp((20_846 + days) * DAY_MS);
    let mut points = Vec::new();
    for days in 0..36 {
        points.extend(RestorePoint::of_snapshot(day(days), day(days), &points));
    }
    let shown = Vec::from_iter(points.iter().map(|it| format!("{:.10} {} {}", it.at.to_string(), it.is_weekly, it.is_monthly)));
    assert_eq!(shown[..3], ["2027-01-28 true true", "2027-02-01 true true", "2027-02-08 true false"]);
    assert_eq!(shown.len(), 6);
}

#[test]
fn week_that_a_wrong_clock_has_shown_gets_its_point() {
    let week = |weeks: u64| Timestamp((20_846 + 7 * weeks) * DAY_MS);
    let mut points = Vec::from_iter(RestorePoint::of_snapshot(week(3), week(3), &[]));
    for weeks in 0..5 {
        points.extend(RestorePoint::of_snapshot(week(weeks.max(3)).plus_ms(1 + weeks), week(weeks), &points));
    }
    assert_eq!(points.iter().filter(|point| point.is_weekly).count(), 1 + 5);
}

#[test]
fn alert_fires_whenever_points_have_no_room() {
    let mut fleet = Fleet::at_level(Level::SEVENTH, 2, 1);
    fleet.add_repository(StorePointId(1));
    let home = fleet.state().archives().get(ARCHIVE).expect("the archive").home;
    for (objects, has_room) in [(4_000_000, true), (4_001_000, false), (5_000_000, false)] {
        fleet.report(home.server, Report::Size { copy: home.copy, size: archive::Size { bytes: 1, objects } });
        assert_eq!(RestorePoint::has_room(objects), has_room);
        assert_eq!(fleet.state().alerts().iter().any(|alert| alert.is_firing()), !has_room);
    }
}

#[test]
fn point_outlasts_the_trash_and_ends_by_age() {
    let mut vault = Vault::new();
    vault.fleet.report_usage(ARCHIVE, Usage { last_deletion: Some(vault.time.plus_ms(10)), ..Usage::EMPTY });
    vault.pass_days(185);
    let roll_back = |to| Fleet::on_repository(ARCHIVE, Command::RollBack { to });
    when(&vault.fleet, ADMINISTRATOR, roll_back(vault.point.at.plus_ms(1))).refused("outside_trash");
    vault.run(roll_back(vault.point.at));

    vault.pass_days(2);

    assert_eq!([ARCHIVE, MIRROR].map(|id| vault.has_point(id)), [false; 2]);
    when(&vault.fleet, ADMINISTRATOR, roll_back(vault.point.at)).refused("outside_trash");
}

#[test]
fn past_of_a_mirror_begins_after_its_gap() {
    let mut vault = Vault::new();
    vault.pass_days(10);
    let gap_until = vault.point.at.plus_ms(3 * DAY_MS);

    vault.fleet.report_usage(MIRROR, Usage { gap_until: Some(gap_until), ..vault.fleet.repository(MIRROR).usage });

    assert_eq!(vault.fleet.repository(MIRROR).earliest_time(), gap_until);
}

#[test]
fn point_from_a_clock_that_is_behind_lasts_its_whole_period() {
    let mut vault = Vault::new();
    vault.point.at = Timestamp(vault.time.0 - 100 * DAY_MS);
    vault.report_point(ARCHIVE);
    // The mirror takes the age from its source.
    vault.pass_days(10);
    vault.report_point(MIRROR);

    vault.pass_days(175);
    assert_eq!([ARCHIVE, MIRROR].map(|id| vault.has_point(id)), [true; 2]);
    vault.pass_days(2);
    assert_eq!([ARCHIVE, MIRROR].map(|id| vault.has_point(id)), [false; 2]);
}

#[test]
fn late_point_keeps_no_other_one() {
    let mut vault = Vault::new();
    let other = vault.point;
    vault.pass_days(100);
    vault.point.at = Timestamp(other.at.0 - DAY_MS);
    let Report::RestorePoints { copy, terms, mut kept } = vault.report_of(ARCHIVE) else { panic!("another report") };
    kept.points.push(KeptPoint { point: other, snapshots: 1, reported_late: None });
    vault.fleet.report(ServerId(1), Report::RestorePoints { copy, terms, kept });
    vault.fleet.wait_ms(90 * DAY_MS);

    vault.fleet.lead();

    let terms = vault.fleet.repository(ARCHIVE).terms.as_ref().expect("terms");
    assert_eq!([vault.point, other].map(|point| terms.keeps(point)), [true, false]);
}

#[test]
fn authority_that_is_ahead_does_not_end_a_late_point() {
    let mut vault = Vault::new();
    vault.point.at = Timestamp(vault.time.0 - 100 * DAY_MS);
    vault.report_point(ARCHIVE);
    vault.pass_days(100);

    vault.jump_days(400);

    assert!(vault.has_point(ARCHIVE));
}

#[test]
fn point_from_a_clock_that_is_behind_by_its_whole_period_lasts() {
    let mut vault = Vault::new();
    vault.pass_days(400);
    vault.ended.clear();
    vault.point.at = vault.point.at.plus_ms(DAY_MS);
    let terms = vault.fleet.repository(ARCHIVE).terms.as_ref().expect("terms");
    assert!(terms.keeps(vault.point), "the home ends it before its first report");
    vault.report_point(ARCHIVE);

    vault.pass_days(185);
    assert!(vault.has_point(ARCHIVE));
    vault.pass_days(2);
    assert!(!vault.has_point(ARCHIVE));
}

#[test]
fn point_that_is_reported_again_after_its_end_is_not_late() {
    let mut vault = Vault::new();
    vault.pass_days(187);
    vault.ended.clear();
    vault.report_point(ARCHIVE);

    vault.pass_days(1);

    assert!(!vault.has_point(ARCHIVE));
}

#[test]
fn ledger_time_that_is_ahead_does_not_prolong_a_point() {
    let mut vault = Vault::new();
    vault.jump_days(400);
    vault.point = RestorePoint { at: vault.time.plus_ms(DAY_MS), clock: Some(vault.time), ..vault.point };
    vault.report_point(ARCHIVE);
    let now = vault.point.at;

    vault.fleet.run(Fleet::LEADER, archive::Command::Review { archives: vec![ARCHIVE], at: now });

    let [kept] = vault.fleet.repository(ARCHIVE).restore_points.kept.points[..] else { panic!("expected one point") };
    assert_eq!(kept.end(RestorePolicy::INITIAL), Some(now.plus_ms(186 * DAY_MS)));
}

#[test]
fn authority_that_is_ahead_ends_neither_trash_nor_points() {
    let mut vault = Vault::new();
    vault.jump_days(400);
    for id in [ARCHIVE, MIRROR] {
        assert!(vault.has_point(id) && vault.fleet.repository(id).trash.horizon < vault.point.at);
    }

    vault.pass_days(31);

    assert_eq!([ARCHIVE, MIRROR].map(|id| vault.fleet.repository(id).trash.horizon), [vault.point.at; 2]);
}

#[test]
fn mirror_obeys_its_own_destination_after_a_purge() {
    let mut vault = Vault::new();
    vault.run(set_trash(MAIN, 0));
    assert!(vault.alert(Kind::EarlyDeletion, MAIN).is_some_and(|text| text.contains("the delay of its trash was shortened")));
    vault.run(Fleet::on_repository(ARCHIVE, Command::EmptyTrash));
    vault.deactivate();

    vault.run(archive::Command::Purge { archive: ARCHIVE });

    assert_eq!(vault.fleet.archive(ARCHIVE).status, Status::Deleting);
    assert!(
        vault
            .alert(Kind::EarlyDeletion, MAIN)
            .is_some_and(|text| text.contains("was shortened") && text.ends_with("was deleted with a restore point"))
    );
    assert!(matches!(vault.rejection(archive::Command::Purge { archive: MIRROR }), Rejection::TrashDelay { .. }));
    vault.pass_days(185);
    assert!(vault.has_point(MIRROR));
    vault.pass_days(2);
    assert_eq!(vault.fleet.archive(MIRROR).status, Status::Deleting);
    assert_eq!(vault.alert(Kind::EarlyDeletion, Fleet::OFFSITE), None);
}

#[test]
fn override_takes_the_mirror_unless_that_is_locked() {
    for is_locked in [false, true] {
        let mut vault = Vault::new();
        vault.run(lock(Fleet::OFFSITE, is_locked));
        vault.deactivate();

        vault.run(Fleet::on_repository(ARCHIVE, Command::PurgeWithoutDelay));

        assert_eq!(vault.has_point(MIRROR), is_locked);
        assert_eq!([MAIN, Fleet::OFFSITE].map(|id| vault.alert(Kind::EarlyDeletion, id).is_some()), [true, !is_locked]);
    }
}

#[test]
fn cold_storage_lasts_as_long_as_the_points() {
    let mut vault = Vault::new();
    vault.run(no_cold_storage(MAIN));
    vault.deactivate();
    vault.pass_days(185);
    assert!(vault.has_point(ARCHIVE));

    vault.pass_days(2);

    assert_eq!([ARCHIVE, MIRROR].map(|id| vault.fleet.archive(id).status), [Status::Deleting; 2]);
    assert_eq!([MAIN, Fleet::OFFSITE].map(|id| vault.alert(Kind::EarlyDeletion, id)), [None; 2]);
}

#[test]
fn lock_keeps_an_expired_archive_while_a_leftover_may_have_points() {
    for is_locked in [false, true] {
        let mut fleet = Fleet::new(1, 2);
        fleet.add_repository(StorePointId(1));
        fleet.run(ADMINISTRATOR, no_cold_storage(MAIN));
        fleet.run(ADMINISTRATOR, lock(MAIN, is_locked));
        let id = fleet.start_move(ARCHIVE, StorePointId(2));
        fleet.advance_move(id, Stage::Switched);
        fleet.run(ADMINISTRATOR, device::Command::Deactivate { device: fleet.archive(ARCHIVE).device });
        fleet.wait_ms(31 * DAY_MS);

        for _ in 0..2 {
            fleet.run(Fleet::LEADER, archive::Command::Advance { archives: vec![ARCHIVE] });
        }

        assert_eq!(fleet.archive(ARCHIVE).status.is_stored(), is_locked);
    }
}

#[test]
fn lock_ends_after_the_delay_unless_it_is_turned_on() {
    let mut vault = Vault::new();
    for is_on in [true, false, true] {
        vault.run(lock(MAIN, is_on));
        assert_eq!(vault.alert(Kind::TrashUnlocking, MAIN).is_some(), !is_on);
    }
    vault.pass_days(40);
    vault.run(lock(MAIN, false));
    let until = vault.fleet.now.plus_ms(30 * DAY_MS);
    vault.pass_days(29);
    vault.run(lock(MAIN, false));
    assert_eq!(vault.rejection(set_trash(MAIN, 29)), Rejection::TrashLocked { destination: MAIN, until });

    vault.pass_days(1);

    assert_eq!(TrashLock::of(vault.fleet.state(), MAIN), TrashLock::Off);
    assert_eq!(vault.alert(Kind::TrashUnlocking, MAIN), None);
}

fn any_command(dice: &mut Dice, vault: &Vault) -> bursar_domain::Command {
    let destination = dice.pick(&[MAIN, Fleet::OFFSITE]);
    let archive = dice.pick(&[ARCHIVE, MIRROR]);
    let device = bursar_domain::DeviceId(1);
    let of_repository =
        [Command::EmptyTrash, Command::PurgeWithoutDelay, Command::AcceptDeletions, Command::RollBack { to: vault.point.at }];
    match dice.below(10) {
        0 => set_trash(destination, dice.pick(&[0, 30, 31])).into(),
        1 => set_points(destination, dice.pick(&[0, 9]), dice.pick(&[0, 6])).into(),
        2 => no_cold_storage(destination).into(),
        3 => Fleet::mirroring(MAIN, dice.chance(30).then_some(Fleet::OFFSITE)).into(),
        4 => device::Command::Deactivate { device }.into(),
        5 if dice.chance(30) => device::Command::Reactivate { device }.into(),
        5 | 6 => archive::Command::Purge { archive }.into(),
        _ => Fleet::on_repository(archive, dice.pick(&of_repository)).into(),
    }
}

#[test]
fn no_command_ends_a_point_under_the_lock() {
    for seed in 0..scaled(30, 1_000) {
        let dice = &mut Dice::new(seed);
        let mut vault = Vault::new();
        let locked = dice.pick(&[&[ARCHIVE][..], &[MIRROR], &[ARCHIVE, MIRROR]]);
        for id in locked {
            vault.run(lock(vault.fleet.archive(*id).destination, true));
        }
        for step in 0..30 {
            let command = any_command(dice, &vault);
            vault.fleet.submit(ADMINISTRATOR, command);
            vault.pass_days(dice.pick(&[0, 0, 6]));
            vault.jump_days(dice.pick(&[0, 0, 0, 40, 400]));
            assert!(locked.iter().all(|id| vault.has_point(*id)), "seed {seed}, step {step}");
        }
    }
}

rules! {
    fn shorter_policy_raises_an_alert() {
        let vault = Vault::new();
        when(&vault.fleet, ADMINISTRATOR, set_points(MAIN, 0, 7)).then_kinds(&["destination.restore_policy_set"]);
        when(&vault.fleet, ADMINISTRATOR, set_points(MAIN, 105, 0)).refused("invalid_field");
        let mut vault = vault;
        vault.run(set_points(MAIN, 8, 5));
        assert!(vault.alert(Kind::EarlyDeletion, MAIN).is_some_and(|text| text.ends_with("shortened from 8w,6m to 8w,5m")));
    }

    fn shorter_policy_raises_an_alert_after_a_clock_that_was_ahead() {
        let mut vault = Vault::new();
        vault.jump_days(400);
        vault.run(set_points(MAIN, 0, 0));
        assert!(vault.alert(Kind::EarlyDeletion, MAIN).is_some());
    }

    fn lock_refuses_what_would_delete_early() {
        let mut vault = Vault::new();
        when(&vault.fleet, ADMINISTRATOR, lock(MAIN, true)).then_kinds(&["destination.trash_lock_set"]);
        vault.run(lock(MAIN, true));
        vault.deactivate();
        vault.pass_days(40);
        for command in [set_trash(MAIN, 29), set_points(MAIN, 7, 7)] {
            when(&vault.fleet, ADMINISTRATOR, command).refused("trash_locked");
        }
        for command in [Command::EmptyTrash, Command::PurgeWithoutDelay] {
            when(&vault.fleet, ADMINISTRATOR, Fleet::on_repository(ARCHIVE, command)).refused("trash_locked");
        }
        when(&vault.fleet, ADMINISTRATOR, archive::Command::Purge { archive: ARCHIVE }).refused("trash_locked");
        when(&vault.fleet, ADMINISTRATOR, set_trash(MAIN, 31)).then_kinds(&["destination.restic_settings_set"]);
    }

    fn rollback_to_a_point_waits_for_the_home() {
        let mut vault = Vault::new();
        vault.fleet.report_usage(ARCHIVE, Usage { last_deletion: Some(vault.time.plus_ms(10)), ..Usage::EMPTY });
        vault.pass_days(40);
        vault.run(set_points(MAIN, 0, 1));
        vault.run(set_points(MAIN, 0, 7));
        when(&vault.fleet, ADMINISTRATOR, Fleet::on_repository(ARCHIVE, Command::RollBack { to: vault.point.at })).refused("change_pending");
    }

    fn lock_covers_a_former_home_that_awaits_its_merge() {
        let mut vault = Vault::new();
        let spare = vault.fleet.add_store_point(ServerId(1));
        vault.run(set_points(Fleet::OFFSITE, 0, 0));
        vault.run(lock(MAIN, true));
        vault.deactivate();
        vault.pass_days(40);
        vault.fleet.set_condition(StorePointId(1), store_point::Report::Offline(store_point::OfflineReason::Missing));
        vault.run(Fleet::promotion(ARCHIVE, Target::StorePoint(spare)));
        assert!(!vault.has_point(ARCHIVE));
        when(&vault.fleet, ADMINISTRATOR, archive::Command::Purge { archive: ARCHIVE }).refused("trash_locked");
    }

    fn home_reports_its_points_under_the_latest_terms() {
        let mut vault = Vault::new();
        vault.ended.push(ARCHIVE);
        let report = vault.report_of(ARCHIVE);
        when_reported(&vault.fleet, ServerId(1), [report.clone()]).then_kinds(&["archive.restore_points_reported"]);
        vault.deactivate();
        when_reported(&vault.fleet, ServerId(1), [report]).then([]);
    }

    fn leader_orders_the_end_of_points() {
        let mut vault = Vault::new();
        vault.pass_days(185);
        vault.fleet.wait_ms(DAY_MS);
        when(&vault.fleet, Fleet::LEADER, archive::Command::Review { archives: vec![ARCHIVE], at: vault.fleet.now })
            .then_kinds(&["archive.restore_points_due", "archive.terms_issued"]);
    }

    fn ledger_takes_back_an_expiry_that_the_home_defers() {
        let mut vault = Vault::new();
        vault.fleet.wait_ms(40 * DAY_MS);
        vault.fleet.lead();
        let terms = vault.fleet.repository(ARCHIVE).terms.clone().expect("terms");
        let receipt = Receipt {
            copy: terms.home.copy,
            issued: terms.issued,
            credentials: vec![1],
            trash_horizon: Timestamp(0),
            last_deletion: terms.last_deletion,
            restrictions: Vec::new(),
            lost: Vec::new(),
            loss: None,
            restore_points: vault.kept(ARCHIVE),
        };
        when_reported(&vault.fleet, ServerId(1), [Report::TermsStored(receipt)])
            .then_kinds(&["archive.terms_stored", "archive.expiry_deferred", "archive.terms_issued"]);
    }

    fn mirror_outlives_its_source() {
        let mut vault = Vault::new();
        vault.run(set_trash(Fleet::OFFSITE, 60));
        vault.deactivate();
        vault.pass_days(31);
        when(&vault.fleet, ADMINISTRATOR, archive::Command::Purge { archive: ARCHIVE })
            .then_kinds(&["archive.deletion_requested", "archive.source_deleted"]);
    }
}

//! Credentials, the trash and the alerts of restic repositories.

use bursar_domain::{
    Actor, ArchiveId, Cursor, DeviceGroupId, DeviceId, Epoch, Level, MoveId, Rejection, Revision, ServerId, StorePointId,
    Timestamp,
    alert::{Kind, Reason, Severity},
    archive::{self, CopyId, DAY_MS, Damage, Policy, Report, Status},
    archive_move::{self, Progress, Stage},
    cluster, destination, device, device_group, invariants,
    repository::{self, Access, BackupPolicy, Command, DestinationSettings, Holder, Receipt, Terms, Usage},
    store_point::{self, Quota},
};
use bursar_testing::{ADMINISTRATOR, Fleet};

use super::{
    archives::{an_archive, restore, when, when_reported},
    fleet::MISSING,
    notation::{When, rules},
};

const ARCHIVE: ArchiveId = ArchiveId(1);
const HOME: StorePointId = StorePointId(1);

fn a_repository() -> Fleet {
    let mut fleet = Fleet::new(2, 1);
    assert_eq!(fleet.add_repository(HOME), ARCHIVE);
    fleet
}

/// Time passes, and the leader does what is due.
fn after_days(fleet: &mut Fleet, days: u64) {
    fleet.wait_ms(days * DAY_MS);
    let archives: Vec<_> = repository::due_for_review(fleet.state(), fleet.now).collect();
    fleet.run(Fleet::LEADER, archive::Command::Review { archives, at: fleet.now });
    assert_eq!(repository::due_for_review(fleet.state(), fleet.now).count(), 0);
    assert_eq!(invariants::violations(fleet.state()), []);
}

/// The home reports a deletion, with the time of its own clock.
fn delete(fleet: &mut Fleet, at: Timestamp, is_mass: bool) {
    fleet.report_usage(ARCHIVE, Usage { last_deletion: Some(at), mass_deletion: is_mass.then_some(at), ..Usage::EMPTY });
}

fn horizon(fleet: &Fleet) -> Timestamp {
    fleet.repository(ARCHIVE).terms.as_ref().expect("terms").trash_horizon
}

fn rejection(fleet: &mut Fleet, command: archive::Command) -> Rejection {
    fleet.submit(ADMINISTRATOR, command).outcome.expect_err("a rejection")
}

#[test]
fn seventh_level_raises_the_limit_of_objects() {
    let mut fleet = Fleet::at_level(Level::SIXTH, 2, 1);
    fleet.add_repository(HOME);
    let home = fleet.state().archives().get(ARCHIVE).expect("the archive").home;
    let is_full =
        |fleet: &Fleet| fleet.state().alerts().iter().any(|alert| alert.is_firing() && alert.reason == Reason::ObjectLimit);
    let size = |objects| Report::Size { copy: home.copy, size: archive::Size { bytes: 1, objects } };
    fleet.report(home.server, size(249_000));
    assert!(is_full(&fleet));

    fleet.run(ADMINISTRATOR, cluster::Command::RaiseLevel { level: Level::SEVENTH });

    assert!(!is_full(&fleet));
    fleet.report(home.server, size(4_999_999));
    assert!(!is_full(&fleet));
    fleet.report(home.server, size(5_000_000));
    assert!(is_full(&fleet));
}

fn quota_alert(fleet: &Fleet) -> Option<Reason> {
    fleet.state().alerts().iter().find(|alert| alert.is_firing() && alert.kind == Kind::ArchiveQuota).map(|alert| alert.reason)
}

fn with_quota(bytes: u64) -> Fleet {
    let mut fleet = a_repository();
    fleet.run(ADMINISTRATOR, Fleet::on_repository(ARCHIVE, Command::SetQuota { quota: Some(Quota::Bytes(bytes)) }));
    fleet
}

#[test]
fn quota_warns_from_four_fifths_on() {
    let mut fleet = with_quota(1_000);
    for (bytes, expected) in [(799, None), (800, Some(Reason::QuotaNear)), (1_000, Some(Reason::ArchiveFull)), (0, None)] {
        fleet.report_usage(ARCHIVE, Usage { bytes, ..Usage::EMPTY });
        assert_eq!(quota_alert(&fleet), expected, "{bytes}");
    }
}

#[test]
fn refused_backup_counts_until_a_prune_or_a_backup() {
    let usage = Usage { bytes: 500, ..Usage::EMPTY };
    let after_a_prune = Usage { bytes: 499, ..usage };
    let after_a_backup = Usage { last_snapshot: Some(Timestamp(1)), ..usage };
    for (later, expected) in [(usage, Some(Reason::ArchiveFull)), (after_a_prune, None), (after_a_backup, None)] {
        let mut fleet = with_quota(1_000);
        fleet.report_usage(ARCHIVE, Usage { needed_quota: Some(1_001), ..usage });

        fleet.report_usage(ARCHIVE, later);

        assert_eq!(quota_alert(&fleet), expected, "{later:?}");
    }
}

#[test]
fn hourly_deletions_share_a_batch_for_each_day() {
    let mut fleet = a_repository();
    for _ in 0..72 {
        fleet.wait_ms(DAY_MS / 24);
        let now = fleet.now;
        delete(&mut fleet, now, false);
    }
    let trash = &fleet.repository(ARCHIVE).trash;
    assert!((3..=4).contains(&trash.batches.len()), "{trash:?}");
}

#[test]
fn audit_that_was_not_ordered_records_nothing() {
    let fleet = a_repository();
    when_reported(&fleet, ServerId(1), [Report::Audited { copy: fleet.archive(ARCHIVE).home.copy }]).then([]);
}

#[test]
fn home_must_correct_a_time_in_the_future() {
    let mut fleet = a_repository();
    let ahead = fleet.now.plus_ms(20 * DAY_MS);

    fleet.report_usage(ARCHIVE, Usage { snapshots: 1, last_snapshot: Some(ahead), last_deletion: Some(ahead), ..Usage::EMPTY });

    let repository = fleet.repository(ARCHIVE);
    assert_eq!(repository.usage, Usage::EMPTY);
    assert_eq!(repository.trash.batches, []);
    let correction = repository.terms.as_ref().and_then(|terms| terms.correction).expect("a correction");
    assert_eq!(correction.reported, ahead);
    assert!(correction.at <= fleet.now);
}

/// At level 6, the ledger has taken a mass deletion a year ahead, and an operator has accepted it.
fn a_deletion_in_the_future() -> Fleet {
    let mut fleet = Fleet::at_level(Level::SIXTH, 2, 1);
    fleet.add_repository(HOME);
    let ahead = fleet.now.plus_ms(365 * DAY_MS);
    delete(&mut fleet, ahead, true);
    fleet.run(ADMINISTRATOR, Fleet::on_repository(ARCHIVE, Command::AcceptDeletions));
    fleet.settle();
    assert_eq!(fleet.repository(ARCHIVE).trash.last_deletion(), ahead);
    fleet
}

fn issued_terms(fleet: &Fleet) -> Terms {
    fleet.repository(ARCHIVE).terms.clone().expect("terms")
}

#[test]
fn horizon_in_the_future_is_corrected_after_the_upgrade() {
    let mut fleet = a_deletion_in_the_future();
    after_days(&mut fleet, 32);
    fleet.settle();
    let former = issued_terms(&fleet);
    assert!(former.trash_horizon > fleet.now);

    fleet.run(ADMINISTRATOR, cluster::Command::RaiseLevel { level: Level::SEVENTH });
    fleet.settle();

    let stored = issued_terms(&fleet).after(&former);
    assert_eq!([stored.trash_horizon, stored.last_deletion, stored.accepted_until], [fleet.now; 3]);
    let uncorrected = Terms { correction: None, ..issued_terms(&fleet) }.after(&former);
    assert_eq!([uncorrected.trash_horizon, uncorrected.last_deletion], [former.trash_horizon; 2]);
    fleet.run(ADMINISTRATOR, Fleet::on_repository(ARCHIVE, Command::RollBack { to: fleet.now }));
}

#[test]
fn corrected_deletions_expire_no_earlier() {
    let mut fleet = a_deletion_in_the_future();
    let settings = DestinationSettings { trash_seconds: 0, ..DestinationSettings::default() };
    fleet.run(ADMINISTRATOR, destination::Command::SetResticSettings { destination: Fleet::DESTINATION, settings });
    fleet.run(ADMINISTRATOR, cluster::Command::RaiseLevel { level: Level::SEVENTH });
    fleet.settle();
    let corrected = issued_terms(&fleet).last_deletion.plus_ms(1);
    delete(&mut fleet, corrected, false);
    after_days(&mut fleet, 29);
    assert_eq!(horizon(&fleet), Timestamp(0));
    after_days(&mut fleet, 3);
    assert_eq!(horizon(&fleet), corrected);
    assert!(corrected < fleet.now);
}

#[test]
fn receipt_brings_no_deletion_in_the_future() {
    let mut fleet = a_repository();
    fleet.run(ADMINISTRATOR, Fleet::on_repository(ARCHIVE, Command::RollBack { to: fleet.now }));
    let terms = issued_terms(&fleet);
    let receipt = Receipt {
        copy: terms.home.copy,
        issued: terms.issued,
        credentials: Vec::new(),
        trash_horizon: terms.trash_horizon,
        last_deletion: fleet.now.plus_ms(365 * DAY_MS),
        restrictions: Vec::new(),
        lost: Vec::new(),
        loss: None,
        restore_points: Default::default(),
    };
    fleet.report(terms.home.server, Report::TermsStored(receipt));
    assert_eq!(fleet.repository(ARCHIVE).rollback, None);
    assert!(fleet.repository(ARCHIVE).trash.last_deletion() <= fleet.now);
}

#[test]
fn clock_of_the_home_does_not_shorten_the_delay() {
    let mut fleet = a_repository();
    let long_ago = Timestamp(1_000);
    delete(&mut fleet, long_ago, false);
    after_days(&mut fleet, 29);
    assert_eq!(horizon(&fleet), Timestamp(0));
    after_days(&mut fleet, 2);
    assert_eq!(horizon(&fleet), long_ago);
    let too_early = Fleet::on_repository(ARCHIVE, Command::RollBack { to: Timestamp(999) });
    assert!(matches!(rejection(&mut fleet, too_early), Rejection::OutsideTrash { .. }));
}

#[test]
fn shorter_delay_applies_only_to_later_deletions() {
    let mut fleet = a_repository();
    delete(&mut fleet, Timestamp(1_000), false);
    let settings = DestinationSettings { trash_seconds: 0, ..DestinationSettings::default() };
    fleet.run(ADMINISTRATOR, destination::Command::SetResticSettings { destination: Fleet::DESTINATION, settings });
    delete(&mut fleet, Timestamp(2_000), false);
    after_days(&mut fleet, 29);
    assert_eq!(horizon(&fleet), Timestamp(0));
}

#[test]
fn mass_deletion_holds_the_trash_until_an_operator_accepts_it() {
    let mut fleet = a_repository();
    let deleted = fleet.now;
    delete(&mut fleet, deleted, true);
    after_days(&mut fleet, 400);
    assert_eq!(horizon(&fleet), Timestamp(0));
    fleet.run(ADMINISTRATOR, Fleet::on_repository(ARCHIVE, Command::AcceptDeletions));
    after_days(&mut fleet, 0);
    assert_eq!(horizon(&fleet), deleted);
}

#[test]
fn acceptance_covers_a_mass_deletion_that_was_undone() {
    let mut fleet = a_repository();
    let undone = Usage { mass_deletion: Some(fleet.now), ..Usage::EMPTY };
    fleet.report_usage(ARCHIVE, undone);
    fleet.run(ADMINISTRATOR, Fleet::on_repository(ARCHIVE, Command::AcceptDeletions));
    fleet.report_usage(ARCHIVE, Usage { bytes: 1, ..undone });
    assert!(!fleet.repository(ARCHIVE).trash.is_held);
}

#[test]
fn rollback_does_not_end_the_hold() {
    let mut fleet = a_repository();
    let (first, between) = (fleet.now, fleet.now.plus_ms(DAY_MS));
    delete(&mut fleet, first, true);
    fleet.wait_ms(2 * DAY_MS);
    delete(&mut fleet, first.plus_ms(2 * DAY_MS), true);
    fleet.run(ADMINISTRATOR, Fleet::on_repository(ARCHIVE, Command::RollBack { to: between }));
    fleet.store_terms(ARCHIVE);
    assert!(fleet.repository(ARCHIVE).trash.is_held);
}

#[test]
fn mass_deletion_that_is_reported_during_a_rollback_is_held() {
    let mut fleet = a_repository();
    let deleted = fleet.now;
    fleet.run(ADMINISTRATOR, Fleet::on_repository(ARCHIVE, Command::RollBack { to: deleted }));
    delete(&mut fleet, deleted, true);
    fleet.store_terms(ARCHIVE);
    assert!(fleet.repository(ARCHIVE).trash.is_held);
}

#[test]
fn purge_of_a_missing_repository_keeps_its_last_copy() {
    let mut fleet = a_repository();
    let id = fleet.start_move(ARCHIVE, StorePointId(2));
    fleet.advance_move(id, Stage::Switched);
    fleet.set_damage(ARCHIVE, Some(Damage::Missing));
    assert!(matches!(rejection(&mut fleet, archive::Command::Purge { archive: ARCHIVE }), Rejection::TrashDelay { .. }));
    fleet.run(ADMINISTRATOR, Fleet::on_repository(ARCHIVE, Command::PurgeWithoutDelay));
    assert_eq!(fleet.archive(ARCHIVE).status, Status::Deleting);
}

#[test]
fn purge_of_a_lost_repository_keeps_its_last_copy() {
    let (mut fleet, target) = (a_repository(), StorePointId(2));
    let id = fleet.start_move(ARCHIVE, target);
    fleet.advance_move(id, Stage::Switched);
    fleet.set_condition(target, MISSING);
    fleet.run(ADMINISTRATOR, store_point::Command::Abandon { store_point: target });
    fleet.run(Fleet::LEADER, archive::Command::Advance { archives: vec![ARCHIVE] });
    let Status::Lost { until } = fleet.archive(ARCHIVE).status else { panic!("{:?}", fleet.archive(ARCHIVE)) };

    let refusal = rejection(&mut fleet, archive::Command::Purge { archive: ARCHIVE });
    assert_eq!(refusal, Rejection::TrashDelay { archive: ARCHIVE, until });
}

#[test]
fn purge_and_short_cold_period_keep_the_delay() {
    let mut fleet = a_repository();
    let policy = Policy { cold_days: 0, expired_days: 0, ..Policy::default() };
    fleet.run(ADMINISTRATOR, destination::Command::SetArchivePolicy { destination: Fleet::DESTINATION, policy });
    fleet.run(ADMINISTRATOR, device::Command::Deactivate { device: fleet.archive(ARCHIVE).device });
    let until = fleet.now.plus_ms(30 * DAY_MS);
    assert_eq!(fleet.archive(ARCHIVE).status, Status::Cold { until });
    assert_eq!(
        rejection(&mut fleet, archive::Command::Purge { archive: ARCHIVE }),
        Rejection::TrashDelay { archive: ARCHIVE, until }
    );
    fleet.run(ADMINISTRATOR, Fleet::on_repository(ARCHIVE, Command::PurgeWithoutDelay));
    assert_eq!(fleet.archive(ARCHIVE).status, Status::Deleting);
}

#[test]
fn no_credential_can_write_during_a_rollback() {
    let mut fleet = a_repository();
    let device = fleet.archive(ARCHIVE).device;
    fleet.run(ADMINISTRATOR, fleet.issuance(Holder::Device(device), HOME, Access::Restore));
    fleet.run(ADMINISTRATOR, Fleet::on_repository(ARCHIVE, Command::RollBack { to: fleet.now }));
    let terms = fleet.repository(ARCHIVE).terms.clone().expect("terms");
    assert_eq!(terms.credentials.iter().map(|credential| credential.access).collect::<Vec<_>>(), [Access::Restore]);
    let for_backups = fleet.issuance(Holder::Device(device), HOME, Access::Backup);
    assert_eq!(rejection(&mut fleet, for_backups.clone()), Rejection::RollbackRunning { archive: ARCHIVE });
    fleet.store_terms(ARCHIVE);
    fleet.run(ADMINISTRATOR, for_backups);
}

#[test]
fn new_home_gets_terms_with_a_higher_fencing_token() {
    let mut fleet = a_repository();
    let former = fleet.repository(ARCHIVE).terms.clone().expect("terms");
    let id = fleet.start_move(ARCHIVE, StorePointId(2));
    fleet.advance_move(id, Stage::Switched);
    let terms = fleet.repository(ARCHIVE).terms.clone().expect("terms");
    assert_eq!((terms.home.store_point, &terms.credentials), (StorePointId(2), &former.credentials));
    assert!(terms.fence > former.fence);
}

#[test]
fn deletions_wait_for_all_surveys_and_merges() {
    let refuses_deletions = |fleet: &mut Fleet| {
        after_days(fleet, 0);
        fleet.repository(ARCHIVE).terms.as_ref().expect("terms").refuses_deletions
    };
    let mut restored = a_repository();
    assert!(!refuses_deletions(&mut restored));
    restore(&mut restored);
    restored.survey(HOME, []);
    assert!(refuses_deletions(&mut restored), "one store point is not surveyed");

    let home = restored.archive(ARCHIVE).home.copy;
    let surveyed = |generation: Option<Cursor>| {
        let mut fleet = restored.clone();
        fleet.survey(StorePointId(2), generation.map(|generation| (CopyId { generation, ..home }, Fleet::contents("laptop-1"))));
        fleet
    };
    assert!(!refuses_deletions(&mut surveyed(None)));
    assert!(refuses_deletions(&mut surveyed(Some(Cursor { epoch: Epoch(9), ..home.generation }))), "a copy needs an adoption");
    let mut fleet = surveyed(Some(Cursor { revision: Revision(2), ..home.generation }));
    assert!(refuses_deletions(&mut fleet), "a copy is not merged");

    let (id, generation) = (MoveId(1), fleet.archive_move(MoveId(1)).route.to.copy.generation);
    fleet.run(Fleet::LEADER, archive_move::Command::Clean { moves: vec![id] });
    fleet.report(ServerId(2), Report::Move { id, generation, progress: Progress::Merged });
    assert!(!refuses_deletions(&mut fleet));
}

#[test]
fn revocation_survives_a_restore_of_the_authority() {
    let mut restored = a_repository();
    let mut lost = restored.clone();
    lost.run(ADMINISTRATOR, Fleet::on_repository(ARCHIVE, Command::RevokeCredential { credential: 1 }));
    let on_the_disk = lost.repository(ARCHIVE).terms.clone().expect("terms");
    restore(&mut restored);
    after_days(&mut restored, 0);
    let reissued = restored.repository(ARCHIVE).terms.clone().expect("terms");
    assert_eq!((reissued.issued.epoch, reissued.credentials.len()), (restored.state().epoch(), 1));
    assert_eq!(reissued.after(&on_the_disk).credentials, []);
}

#[test]
fn device_without_any_backup_becomes_overdue() {
    let mut fleet = a_repository();
    for (days, expected) in [(2, None), (1, Some(Severity::Warning)), (4, Some(Severity::Critical))] {
        after_days(&mut fleet, days);
        assert_eq!(fleet.repository(ARCHIVE).overdue, expected);
    }
    fleet.report_usage(ARCHIVE, Usage { snapshots: 1, last_snapshot: Some(fleet.now), ..Usage::EMPTY });
    assert_eq!(fleet.repository(ARCHIVE).overdue, None);
}

#[test]
fn replaced_repository_leaves_no_alert_behind() {
    let mut fleet = Fleet::new(2, 1);
    let holder = Holder::NewDevice { guid: "5f0c".into(), name: "ann".into(), group: Some(DeviceGroupId(1)) };
    fleet.run(ADMINISTRATOR, fleet.issuance(holder, HOME, Access::Backup));
    after_days(&mut fleet, 3);
    assert!(fleet.repository(ARCHIVE).overdue.is_some(), "its server has never created it");

    fleet.run(Actor::Server(ServerId(1)), store_point::Command::Report { store_point: HOME, report: MISSING });
    fleet.run(ADMINISTRATOR, fleet.issuance(Holder::Device(DeviceId(1)), StorePointId(2), Access::Backup));
    assert!(fleet.state().archives().get(ARCHIVE).is_none());
    assert_eq!(invariants::violations(fleet.state()), []);
}

fn when_ordered(fleet: &Fleet, command: Command) -> When {
    when(fleet, ADMINISTRATOR, Fleet::on_repository(ARCHIVE, command))
}

rules! {
    fn first_credential_adds_the_device_and_its_repository() {
        let fleet = Fleet::new(1, 1);
        let holder = Holder::NewDevice { guid: "5f0c".into(), name: "ann".into(), group: Some(DeviceGroupId(1)) };
        when(&fleet, ADMINISTRATOR, fleet.issuance(holder.clone(), HOME, Access::Restore)).refused("no_repository");
        when(&fleet, ADMINISTRATOR, fleet.issuance(holder, HOME, Access::Backup)).then_kinds(&[
            "device.added",
            "cluster.ticket_key_set",
            "archive.placed",
            "archive.repository_opened",
            "archive.credential_issued",
            "archive.files_recorded",
        ]);
    }

    fn other_archives_have_no_trash() {
        when_ordered(&an_archive(), Command::EmptyTrash).refused("wrong_format");
    }

    fn settings_are_recorded() {
        let fleet = a_repository();
        when_ordered(&fleet, Command::SetQuota { quota: Some(Quota::Bytes(1)) })
            .then_kinds(&["archive.quota_set", "archive.terms_issued"]);
        let policy = BackupPolicy { warning_seconds: 1, ..BackupPolicy::default() };
        when(&fleet, ADMINISTRATOR, device_group::Command::SetBackupPolicy { group: DeviceGroupId(1), policy })
            .then_kinds(&["device_group.backup_policy_set"]);
        let settings = DestinationSettings { trash_seconds: 1, ..DestinationSettings::default() };
        when(&fleet, ADMINISTRATOR, destination::Command::SetResticSettings { destination: Fleet::DESTINATION, settings })
            .then_kinds(&["destination.restic_settings_set"]);
    }

    fn rollback_ends_with_the_receipt_of_the_home() {
        let mut fleet = a_repository();
        when_ordered(&fleet, Command::RollBack { to: fleet.now.plus_ms(1) }).refused("outside_trash");
        let rollback = Command::RollBack { to: fleet.now };
        when_ordered(&fleet, rollback).then_kinds(&[
            "archive.credentials_revoked",
            "archive.credential_needed",
            "archive.rollback_requested",
            "archive.terms_issued",
        ]);
        fleet.run(ADMINISTRATOR, Fleet::on_repository(ARCHIVE, rollback));
        when_ordered(&fleet, Command::EmptyTrash).refused("rollback_running");
        let terms = fleet.repository(ARCHIVE).terms.clone().expect("terms");
        let (copy, issued, trash_horizon) = (terms.home.copy, terms.issued, terms.trash_horizon);
        let receipt = Receipt {
            copy,
            issued,
            credentials: Vec::new(),
            trash_horizon,
            last_deletion: fleet.now,
            restrictions: Vec::new(),
            loss: None,
            lost: Vec::new(),
            restore_points: Default::default(),
        };
        when_reported(&fleet, ServerId(1), [Report::TermsStored(receipt)])
            .then_kinds(&["archive.terms_stored", "archive.rolled_back", "archive.terms_issued"]);
    }

    fn rollback_cannot_precede_the_repository() {
        let mut fleet = a_repository();
        fleet.report_usage(ARCHIVE, Usage { initialized: Some(fleet.now), ..Usage::EMPTY });
        when_ordered(&fleet, Command::RollBack { to: Timestamp(fleet.now.0 - 1) }).refused("outside_trash");
    }

    fn operator_decides_on_a_held_trash() {
        let mut fleet = a_repository();
        let usage = Usage { last_deletion: Some(fleet.now), mass_deletion: Some(fleet.now), ..Usage::EMPTY };
        when_reported(&fleet, ServerId(1), [Report::Usage { copy: fleet.archive(ARCHIVE).home.copy, usage }])
            .then_kinds(&["archive.usage_measured", "archive.trash_held"]);
        fleet.report_usage(ARCHIVE, usage);
        when_ordered(&fleet, Command::AcceptDeletions).then_kinds(&["archive.deletions_accepted", "archive.terms_issued"]);
        when_ordered(&fleet, Command::EmptyTrash).then_kinds(&["archive.trash_emptied", "archive.terms_issued"]);
    }

    fn mass_deletion_during_a_hold_is_recorded() {
        let mut fleet = a_repository();
        let (first, second) = (fleet.now, Some(fleet.now.plus_ms(DAY_MS)));
        delete(&mut fleet, first, true);
        fleet.wait_ms(DAY_MS);
        let copy = fleet.archive(ARCHIVE).home.copy;
        let usage = Usage { last_deletion: second, mass_deletion: Some(first), ..Usage::EMPTY };
        when_reported(&fleet, ServerId(1), [Report::Usage { copy, usage }]).then_kinds(&["archive.usage_measured"]);
        when_reported(&fleet, ServerId(1), [Report::Usage { copy, usage: Usage { mass_deletion: second, ..usage } }])
            .then_kinds(&["archive.usage_measured", "archive.trash_held"]);
    }

    fn review_records_what_time_has_caused() {
        let mut fleet = a_repository();
        delete(&mut fleet, Timestamp(1_000), false);
        fleet.wait_ms(31 * DAY_MS);
        when(&fleet, Fleet::LEADER, archive::Command::Review { archives: vec![ARCHIVE], at: fleet.now })
            .then_kinds(&["archive.trash_expired", "archive.overdue_changed", "archive.terms_issued"]);
    }

    fn override_of_the_delay_is_recorded() {
        let mut fleet = a_repository();
        fleet.run(ADMINISTRATOR, device::Command::Deactivate { device: fleet.archive(ARCHIVE).device });
        when(&fleet, ADMINISTRATOR, archive::Command::Purge { archive: ARCHIVE }).refused("trash_delay");
        when_ordered(&fleet, Command::PurgeWithoutDelay).then_kinds(&["archive.delay_overridden", "archive.deletion_requested"]);
    }
}

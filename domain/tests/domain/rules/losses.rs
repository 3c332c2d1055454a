//! A loss keeps its alert until the repository has healed, and no loss goes unnoticed.

use bursar_domain::{
    Actor, ArchiveId, Duty, ObjectRef, ServerId, StorePointId, Timestamp,
    alert::{self, Kind, Reason},
    alert_settings,
    archive::{DAY_MS, Damage, Report},
    channel::{self, Medium},
    device, invariants,
    mirror::Target,
    notification,
    repository::{self, ClientReport, Healing, JournalHead, Loss, PastRollback, Terms, Usage},
};
use bursar_testing::{ADMINISTRATOR, Fleet};

use super::{
    archives::{when, when_reported},
    fleet::MISSING,
    notation::rules,
};

const ARCHIVE: ArchiveId = ArchiveId(1);
const SERVER: ServerId = ServerId(1);
const DISK: StorePointId = StorePointId(1);
const ACCEPT_LOSS: repository::Command = repository::Command::AcceptLoss { without_other_copy: false };
const ACCEPT_LOSS_AT_ONCE: repository::Command = repository::Command::AcceptLoss { without_other_copy: true };
const LOST_PACK: Loss = Loss { until: Timestamp(3_000), needs_index_repair: true };

const fn usage(snapshots: u64, last_snapshot: u64) -> Usage {
    Usage { snapshots, last_snapshot: Some(Timestamp(last_snapshot)), initialized: Some(Timestamp(1)), ..Usage::EMPTY }
}

/// The last one has arrived at 3,000.
fn three_snapshots() -> Fleet {
    let mut fleet = Fleet::new(1, 2);
    fleet.add_repository(DISK);
    fleet.report_usage(ARCHIVE, usage(3, 3_000));
    fleet
}

fn with_mirror(mut fleet: Fleet) -> Fleet {
    fleet.add_offsite(1);
    fleet.run(ADMINISTRATOR, Fleet::mirroring(Fleet::DESTINATION, Some(Fleet::OFFSITE)));
    fleet.settle();
    fleet.catch_up(ARCHIVE, None);
    fleet
}

fn damaged() -> Fleet {
    let mut fleet = three_snapshots();
    fleet.set_damage(ARCHIVE, Some(Damage::Objects { count: 2, first: "data".into() }));
    fleet
}

fn with_lost_pack() -> Fleet {
    let mut fleet = damaged();
    fleet.run(ADMINISTRATOR, Fleet::on_repository(ARCHIVE, ACCEPT_LOSS));
    fleet.drop_lost_objects(ARCHIVE, Some(LOST_PACK));
    fleet
}

fn repair_index(fleet: &mut Fleet, at: u64) {
    let copy = fleet.archive(ARCHIVE).home.copy;
    fleet.report(SERVER, Report::Client(ClientReport::IndexRepaired { copy, at: Timestamp(at) }));
}

fn healed() -> Fleet {
    let mut fleet = with_lost_pack();
    repair_index(&mut fleet, 5_000);
    fleet.report_usage(ARCHIVE, usage(4, 6_000));
    fleet
}

fn firing(fleet: &Fleet, kind: Kind, subject: impl Into<ObjectRef>) -> Option<Reason> {
    assert_eq!(invariants::violations(fleet.state()), []);
    fleet.state().alerts().find(&(kind, subject.into())).filter(|alert| alert.is_firing()).map(|alert| alert.reason)
}

fn commands(fleet: &Fleet, kind: Kind, subject: impl Into<ObjectRef>) -> Vec<&'static str> {
    kind.steps_for(fleet.state(), subject.into()).filter_map(|step| step.command).collect()
}

#[test]
fn only_a_backup_after_the_repair_of_the_index_ends_the_alert() {
    let mut fleet = with_lost_pack();
    fleet.report_usage(ARCHIVE, usage(4, 4_000));
    assert_eq!(fleet.archive(ARCHIVE).healing(), Some(Healing::IndexRepair));
    repair_index(&mut fleet, 5_000);
    assert_eq!(fleet.archive(ARCHIVE).healing(), Some(Healing::Backup));
    assert_eq!(firing(&fleet, Kind::ArchiveDamaged, ARCHIVE), Some(Reason::NotHealed));

    fleet.report_usage(ARCHIVE, usage(5, 6_000));
    assert!(!fleet.archive(ARCHIVE).is_unsound());
    assert_eq!(firing(&fleet, Kind::ArchiveDamaged, ARCHIVE), None);
    assert_eq!(fleet.ledger.journal.iter().filter(|sealed| sealed.record.event.kind() == "alert.resolved").count(), 1);
}

#[test]
fn repository_is_unsound_from_its_damage_until_it_has_healed() {
    let is_unsound = |fleet: Fleet| fleet.archive(ARCHIVE).is_unsound();
    assert_eq!([three_snapshots(), damaged(), with_lost_pack()].map(is_unsound), [false, true, true]);
}

#[test]
fn deactivated_device_has_nothing_to_heal() {
    let mut fleet = with_lost_pack();
    fleet.run(ADMINISTRATOR, device::Command::Deactivate { device: fleet.archive(ARCHIVE).device });
    assert_eq!(fleet.archive(ARCHIVE).healing(), None);
}

#[test]
fn loss_of_a_foreign_file_needs_nothing_from_the_device() {
    let mut fleet = damaged();
    fleet.run(ADMINISTRATOR, Fleet::on_repository(ARCHIVE, ACCEPT_LOSS));
    fleet.drop_lost_objects(ARCHIVE, None);
    assert_eq!(firing(&fleet, Kind::ArchiveDamaged, ARCHIVE), None);
}

#[test]
fn rollback_to_before_the_repair_needs_another_one() {
    for (to, healing) in [(4_000, Some(Healing::IndexRepair)), (6_000, None)] {
        let mut fleet = healed();
        fleet.run(ADMINISTRATOR, Fleet::on_repository(ARCHIVE, repository::Command::RollBack { to: Timestamp(to) }));
        fleet.store_terms(ARCHIVE);
        assert_eq!(fleet.archive(ARCHIVE).healing(), healing);
        assert_eq!(firing(&fleet, Kind::ArchiveDamaged, ARCHIVE).is_some(), healing.is_some());
    }
}

#[test]
fn mirror_that_takes_over_inherits_the_loss() {
    let mut fleet = with_mirror(with_lost_pack());
    let mirror = fleet.mirror_of(ARCHIVE);
    fleet.set_condition(DISK, MISSING);
    fleet.run(ADMINISTRATOR, Fleet::promotion(ARCHIVE, Target::InPlace));
    assert_eq!(firing(&fleet, Kind::ArchiveDamaged, mirror), Some(Reason::NotHealed));
}

/// The mirror was in sync when it lost a pack.
fn with_lost_pack_in_the_mirror() -> Fleet {
    let mut fleet = with_mirror(three_snapshots());
    let mirror = fleet.mirror_of(ARCHIVE);
    fleet.set_damage(mirror, Some(Damage::Objects { count: 1, first: "data".into() }));
    fleet.run(ADMINISTRATOR, Fleet::on_repository(mirror, ACCEPT_LOSS_AT_ONCE));
    fleet.drop_lost_objects(mirror, Some(LOST_PACK));
    fleet
}

fn healing_after_promotion(mut fleet: Fleet) -> Option<Healing> {
    let mirror = fleet.mirror_of(ARCHIVE);
    fleet.set_condition(DISK, MISSING);
    fleet.run(ADMINISTRATOR, Fleet::promotion(ARCHIVE, Target::InPlace));
    fleet.archive(mirror).healing()
}

#[test]
fn mirror_that_has_caught_up_since_its_own_loss_needs_no_repair() {
    let mut fleet = with_lost_pack_in_the_mirror();
    fleet.report_usage(fleet.mirror_of(ARCHIVE), usage(4, 6_000));
    fleet.catch_up(ARCHIVE, None);
    assert_eq!(healing_after_promotion(fleet), None);
}

#[test]
fn mirror_whose_source_is_silent_since_its_loss_needs_a_repair() {
    assert_eq!(healing_after_promotion(with_lost_pack_in_the_mirror()), Some(Healing::IndexRepair));
}

#[test]
fn alert_does_not_wait_for_a_mirror_that_is_offline() {
    let mut fleet = with_mirror(three_snapshots());
    fleet.set_damage(ARCHIVE, Some(Damage::Objects { count: 1, first: "data".into() }));
    assert_eq!(firing(&fleet, Kind::ArchiveDamaged, ARCHIVE), None);

    fleet.set_condition(fleet.archive(fleet.mirror_of(ARCHIVE)).home.store_point, MISSING);
    fleet.settle();

    assert!(firing(&fleet, Kind::ArchiveDamaged, ARCHIVE).is_some());
    assert_eq!(commands(&fleet, Kind::ArchiveDamaged, ARCHIVE)[0], "bursar store-point list");
}

#[test]
fn home_keeps_a_loss_that_a_restored_ledger_lacks() {
    let mut fleet = damaged();
    fleet.run(ADMINISTRATOR, Fleet::on_repository(ARCHIVE, ACCEPT_LOSS));
    let issued = fleet.repository(ARCHIVE).terms.clone().expect("terms");
    let carried_out = Terms { acceptance: None, loss: Some(LOST_PACK), ..issued.clone() };
    assert_eq!(issued.after(&carried_out), carried_out);
}

#[test]
fn snapshots_vanish_unless_they_are_deleted() {
    let deleted = |usage| Usage { last_deletion: Some(Timestamp(3_500)), ..usage };
    for (reported, have_vanished) in [
        (usage(1, 1_000), true),
        // The device has backed up once more before the report.
        (usage(2, 4_000), true),
        (deleted(usage(1, 1_000)), false),
        (deleted(usage(1, 3_000)), false),
        (usage(4, 4_000), false),
    ] {
        let mut fleet = three_snapshots();
        fleet.report_usage(ARCHIVE, reported);
        assert_eq!(firing(&fleet, Kind::SnapshotsVanished, ARCHIVE).is_some(), have_vanished, "{reported:?}");
    }
}

const fn at_head(run: u32, number: u64, earlier_number: u64) -> Usage {
    Usage { head: Some(JournalHead { run, number, earlier_number }), ..usage(3, 3_000) }
}

#[test]
fn home_behind_its_reported_head_has_lost_changes() {
    for (reported, is_behind) in [
        (at_head(2, 20, 10), false),
        (at_head(2, 21, 10), false),
        (at_head(3, 21, 20), false),
        // It has taken the history of a copy that has joined its own.
        (at_head(3, 15, 20), false),
        (usage(3, 3_000), false),
        (at_head(2, 19, 10), true),
        (at_head(1, 10, 0), true),
        // The device has backed up since the machine has returned.
        (at_head(3, 30, 19), true),
    ] {
        let mut fleet = three_snapshots();
        fleet.report_usage(ARCHIVE, at_head(2, 20, 10));
        fleet.report_usage(ARCHIVE, reported);
        assert_eq!(firing(&fleet, Kind::SnapshotsVanished, ARCHIVE).is_some(), is_behind, "{reported:?}");
    }
}

#[test]
fn no_trash_expires_until_lost_changes_are_acknowledged() {
    let mut fleet = with_mirror(three_snapshots());
    let copies = [ARCHIVE, fleet.mirror_of(ARCHIVE)];
    let deleted = Timestamp(3_500);
    for id in copies {
        fleet.report_usage(id, Usage { last_deletion: Some(deleted), ..at_head(1, 20, 0) });
    }
    fleet.report_usage(ARCHIVE, Usage { last_deletion: Some(deleted), ..at_head(1, 19, 0) });
    fleet.wait_ms(400 * DAY_MS);
    fleet.settle();
    assert_eq!(copies.map(|id| fleet.repository(id).trash.horizon), [Timestamp(0); 2]);

    let alerts = vec![fleet.state().alerts().find(&(Kind::SnapshotsVanished, ARCHIVE.into())).expect("the alert").id];
    fleet.run(ADMINISTRATOR, alert::Command::Acknowledge { alerts, note: String::new(), unnoted_only: false });
    fleet.settle();
    assert_eq!(copies.map(|id| fleet.repository(id).trash.horizon), [deleted; 2]);
}

#[test]
fn undone_rollback_is_reported_once_and_holds_the_trash() {
    let mut fleet = with_mirror(three_snapshots());
    let mirror = fleet.mirror_of(ARCHIVE);
    let deleted = Timestamp(3_500);
    let rollback_to = |to| Some(PastRollback { at: Timestamp(to + 100), to: Timestamp(to) });
    let joined = Usage { last_deletion: Some(deleted), undone_rollback: rollback_to(2_000), ..usage(3, 3_000) };
    fleet.report_usage(ARCHIVE, joined);
    fleet.report_usage(mirror, joined);
    fleet.wait_ms(400 * DAY_MS);
    fleet.settle();
    assert_eq!([ARCHIVE, mirror].map(|id| firing(&fleet, Kind::RollbackUndone, id)), [Some(Reason::CopiesJoined), None]);
    assert_eq!([ARCHIVE, mirror].map(|id| fleet.repository(id).trash.horizon), [Timestamp(0); 2]);

    let alerts = vec![fleet.state().alerts().find(&(Kind::RollbackUndone, ARCHIVE.into())).expect("the alert").id];
    fleet.run(ADMINISTRATOR, alert::Command::Acknowledge { alerts, note: String::new(), unnoted_only: false });
    fleet.report_usage(ARCHIVE, Usage { snapshots: 4, last_snapshot: Some(Timestamp(4_000)), ..joined });
    fleet.settle();
    assert_eq!(firing(&fleet, Kind::RollbackUndone, ARCHIVE), None);
    assert_eq!([ARCHIVE, mirror].map(|id| fleet.repository(id).trash.horizon), [deleted; 2]);

    // The operator repeats it. An earlier rollback stays undone.
    fleet.report_usage(ARCHIVE, Usage { undone_rollback: rollback_to(1_000), ..fleet.repository(ARCHIVE).usage });
    assert_eq!(firing(&fleet, Kind::RollbackUndone, ARCHIVE), None);
}

#[test]
fn newest_snapshot_vanishes_after_the_trash_was_emptied() {
    let mut fleet = three_snapshots();
    fleet.report_usage(ARCHIVE, Usage { last_deletion: Some(Timestamp(3_500)), trash_bytes: 10, ..usage(3, 3_000) });
    fleet.run(ADMINISTRATOR, Fleet::on_repository(ARCHIVE, repository::Command::EmptyTrash));
    fleet.store_terms(ARCHIVE);
    fleet.report_usage(ARCHIVE, usage(3, 3_000));
    assert_eq!(firing(&fleet, Kind::SnapshotsVanished, ARCHIVE), None);

    fleet.report_usage(ARCHIVE, usage(3, 2_000));
    assert_eq!(firing(&fleet, Kind::SnapshotsVanished, ARCHIVE), Some(Reason::NotDeleted));
}

#[test]
fn snapshot_that_was_given_up_has_not_vanished() {
    let mut fleet = with_lost_pack();
    fleet.report_usage(ARCHIVE, usage(2, 2_000));
    assert_eq!(firing(&fleet, Kind::SnapshotsVanished, ARCHIVE), None);
}

#[test]
fn remedy_has_only_steps_that_can_work() {
    let mut fleet = damaged();
    assert!(commands(&fleet, Kind::ArchiveDamaged, ARCHIVE).contains(&"bursar archive accept-loss ARCHIVE"));
    fleet.set_damage(ARCHIVE, Some(Damage::Missing));
    let without_mirror = ["bursar store-point show STORE_POINT", "bursar archive copies ARCHIVE", "bursar archive show ARCHIVE"];
    assert_eq!(commands(&fleet, Kind::ArchiveDamaged, ARCHIVE), without_mirror);
    let promotion = "bursar store-point promote STORE_POINT";
    assert!(!commands(&fleet, Kind::StorePointOffline, DISK).contains(&promotion));

    fleet.set_damage(ARCHIVE, None);
    assert!(commands(&with_mirror(fleet), Kind::StorePointOffline, DISK).contains(&promotion));
}

#[test]
fn message_keeps_the_remedy_of_its_time() {
    let mut fleet = three_snapshots();
    let values = channel::Change {
        name: Some("mail".into()),
        host: Some("smtp.example".into()),
        from: Some("bursar@example.com".into()),
        addresses: Some(vec!["ops@example.com".into()]),
        ..channel::Change::default()
    };
    fleet.run(ADMINISTRATOR, channel::Command::Create { medium: Medium::Mail, values: Box::new(values) });
    let change = alert_settings::Change { delay_ms: Some(0), ..alert_settings::Change::default() };
    fleet.run(ADMINISTRATOR, alert_settings::Command::Configure { kind: Kind::ArchiveDamaged, change });
    fleet.set_damage(ARCHIVE, Some(Damage::Objects { count: 2, first: "data".into() }));
    let at_first = commands(&fleet, Kind::ArchiveDamaged, ARCHIVE);
    fleet.run(Actor::Duty(Duty::Notification), notification::Command::Enqueue);

    fleet.set_damage(ARCHIVE, Some(Damage::Missing));

    let message =
        fleet.state().notifications().iter().find(|row| row.content.cause.kind == Kind::ArchiveDamaged).expect("a message");
    assert_eq!(Vec::from_iter(message.content.steps().filter_map(|step| step.command)), at_first);
    assert_ne!(commands(&fleet, Kind::ArchiveDamaged, ARCHIVE), at_first);
}

rules! {
    fn only_damaged_objects_can_be_given_up() {
        let accept = Fleet::on_repository(ARCHIVE, ACCEPT_LOSS);
        when(&three_snapshots(), ADMINISTRATOR, accept.clone()).then([]);
        let mut fleet = damaged();
        when(&fleet, ADMINISTRATOR, accept.clone()).then_kinds(&["archive.loss_accepted", "archive.terms_issued"]);
        fleet.set_damage(ARCHIVE, Some(Damage::Missing));
        when(&fleet, ADMINISTRATOR, accept).refused("archive_unavailable");
    }

    fn loss_waits_for_the_other_copy() {
        let accept = Fleet::on_repository(ARCHIVE, ACCEPT_LOSS);
        let accepted = ["archive.loss_accepted", "archive.terms_issued"];
        let mut fleet = with_mirror(three_snapshots());
        fleet.set_damage(ARCHIVE, Some(Damage::Objects { count: 1, first: "data".into() }));
        when(&fleet, ADMINISTRATOR, accept.clone()).refused("repair_possible");

        fleet.wait_ms(DAY_MS);
        fleet.settle();
        when(&fleet, ADMINISTRATOR, accept.clone()).then_kinds(&accepted);

        fleet.set_condition(fleet.archive(fleet.mirror_of(ARCHIVE)).home.store_point, MISSING);
        when(&fleet, ADMINISTRATOR, accept).refused("repair_possible");
        when(&fleet, ADMINISTRATOR, Fleet::on_repository(ARCHIVE, ACCEPT_LOSS_AT_ONCE)).then_kinds(&accepted);
    }

    fn late_report_of_an_index_repair_is_ignored() {
        let fleet = with_lost_pack();
        let copy = fleet.archive(ARCHIVE).home.copy;
        let repaired = |at| [Report::Client(ClientReport::IndexRepaired { copy, at: Timestamp(at) })];
        when_reported(&fleet, SERVER, repaired(3_000)).then([]);
        when_reported(&fleet, SERVER, repaired(3_001)).then_kinds(&["archive.loss_recorded", "archive.terms_issued"]);
    }

    fn verification_is_recorded_once_an_hour() {
        let mut fleet = three_snapshots();
        let verified = Report::Verified { copy: fleet.archive(ARCHIVE).home.copy };
        fleet.report(SERVER, verified.clone());
        when_reported(&fleet, SERVER, [verified.clone()]).then([]);
        fleet.wait_ms(DAY_MS);
        when_reported(&fleet, SERVER, [verified]).then_kinds(&["archive.verified"]);
    }

    fn overdue_scrub_has_an_alert() {
        let mut fleet = three_snapshots();
        let overdue = |is_overdue| Report::ScrubOverdue { store_point: DISK, is_overdue };
        when_reported(&fleet, SERVER, [overdue(false)]).then([]);
        when_reported(&fleet, SERVER, [overdue(true)]).then_kinds(&["store_point.scrub_overdue_changed"]);
        fleet.report(SERVER, overdue(true));
        assert_eq!(firing(&fleet, Kind::ScrubOverdue, DISK), Some(Reason::NoCompleteRound));
        fleet.report(SERVER, overdue(false));
        assert_eq!(firing(&fleet, Kind::ScrubOverdue, DISK), None);
    }
}

//! The settings, placement, links, progress and expiry of mirrors.

mod exposure;
pub mod failbacks;
pub mod promotions;

use bursar_domain::{
    ArchiveId, DestinationId, FieldFault, Level, ObjectRef, ServerId, StorePointId, Timestamp,
    alert::{self, AlertStatus, Kind},
    archive::{self, DAY_MS, Damage, ObjectSummary, Status},
    archive_move::{self, Stage},
    destination::{self, DailyWindow},
    device,
    mirror::{self, Link, Pairing, Phase, Progress, Report, Role, Schedule, Settings, Target},
    repository::{self, Access, Holder, Usage},
    server,
    store_point::{self, Quota},
};
use bursar_testing::Fleet;

use super::{
    archives::{ARCHIVE, DEVICE, SOURCE, TARGET, restore, when, when_reported},
    fleet::MISSING,
    notation::{ADMINISTRATOR, MINUTE_MS, When, a_cluster, rules},
};

const MIRROR: ArchiveId = ArchiveId(2);
/// The store points of [`Fleet::OFFSITE`]. The mirror is on the first.
const REMOTE: [StorePointId; 2] = [StorePointId(3), StorePointId(4)];

/// Two destinations, each with two servers that have one store point.
fn two_sites() -> Fleet {
    let mut fleet = Fleet::new(2, 1);
    fleet.add_offsite(2);
    fleet
}

fn set_target(fleet: &mut Fleet, target: Option<DestinationId>) {
    fleet.run(ADMINISTRATOR, Fleet::mirroring(Fleet::DESTINATION, target));
}

fn in_sync(mut fleet: Fleet) -> Fleet {
    set_target(&mut fleet, Some(Fleet::OFFSITE));
    fleet.settle();
    fleet.catch_up(ARCHIVE, None);
    fleet.set_size(MIRROR, fleet.archive(ARCHIVE).size.bytes);
    assert_eq!(fleet.archive(MIRROR).home.store_point, REMOTE[0]);
    fleet
}

fn a_mirrored_archive() -> Fleet {
    let mut fleet = two_sites();
    fleet.add_archive(SOURCE, 100);
    in_sync(fleet)
}

fn a_mirrored_repository() -> Fleet {
    let mut fleet = two_sites();
    fleet.add_repository(SOURCE);
    in_sync(fleet)
}

fn after_days(fleet: &mut Fleet, days: u64) {
    fleet.wait_ms(days * DAY_MS);
    fleet.settle();
}

fn scrub(fleet: &mut Fleet, id: ArchiveId) {
    let home = fleet.archive(id).home;
    fleet.report(home.server, archive::Report::Verified { copy: home.copy });
}

fn abandon(fleet: &mut Fleet, store_point: StorePointId) {
    fleet.set_condition(store_point, MISSING);
    fleet.run(ADMINISTRATOR, store_point::Command::Abandon { store_point });
}

fn damage(count: u64) -> Option<Damage> {
    Some(Damage::Objects { count, first: "block-7".into() })
}

fn link(fleet: &Fleet, id: ArchiveId) -> &Link {
    &fleet.archive(id).link.as_ref().expect("a link").link
}

fn pairing(fleet: &Fleet, id: ArchiveId) -> &Pairing {
    link(fleet, id).pairing.as_ref().expect("a pairing")
}

fn health(fleet: &Fleet) -> (Phase, Option<Timestamp>) {
    let health = mirror::health(fleet.state(), fleet.archive(ARCHIVE)).expect("a mirrored archive");
    (health.phase, health.behind_since)
}

fn fires(fleet: &Fleet, kind: Kind, subject: impl Into<ObjectRef>) -> bool {
    matches!(alert::alert_status(fleet.state(), kind, subject.into()), AlertStatus::Fires { .. })
}

fn exists(fleet: &Fleet, id: ArchiveId) -> bool {
    fleet.state().archives().get(id).is_some()
}

/// The only command of the leader's plan.
fn when_planned(fleet: &Fleet) -> When {
    let [command] = <[_; 1]>::try_from(fleet.archive_plan()).expect("one command");
    when(fleet, Fleet::LEADER, command)
}

fn when_copy_reports(fleet: &Fleet, id: ArchiveId, report: Report) -> When {
    let home = fleet.archive(id).home;
    when_reported(fleet, home.server, [archive::Report::Mirror { copy: home.copy, report }])
}

fn when_purged(fleet: &Fleet, archive: ArchiveId) -> When {
    when(fleet, ADMINISTRATOR, archive::Command::Purge { archive })
}

fn mirror_credential(fleet: &Fleet, access: Access) -> archive::Command {
    let mut command = fleet.issuance(Holder::Mirror(MIRROR), REMOTE[0], access);
    if let archive::Command::IssueCredential(issuance) = &mut command {
        issuance.destination = Fleet::OFFSITE;
    }
    command
}

rules! {
    fn mirrors_need_the_sixth_level() {
        let fifth = || a_cluster().at_level(Level::FIFTH);
        fifth().when(ADMINISTRATOR, Fleet::mirroring(Fleet::DESTINATION, None).into()).refused("level_required");
        fifth().when(ADMINISTRATOR, Fleet::promotion(ARCHIVE, Target::InPlace).into()).refused("level_required");
    }

    fn settings_are_checked() {
        let (fleet, valid) = (two_sites(), Settings::new(Fleet::OFFSITE));
        let set = |settings| when(&fleet, ADMINISTRATOR, destination::Command::SetMirroring { destination: Fleet::DESTINATION, settings });
        set(None).then([]);
        set(Some(valid)).then_kinds(&["destination.mirroring_set"]);
        set(Some(Settings::new(Fleet::DESTINATION))).refused("invalid_field").for_field("target", FieldFault::SameDestination);
        let unknown = FieldFault::Unknown { object: DestinationId(9).into() };
        set(Some(Settings::new(DestinationId(9)))).refused("invalid_field").for_field("target", unknown);
        set(Some(Settings { lag_limit_seconds: 0, ..valid })).refused("invalid_field");
        let window = Some(DailyWindow { from_minute: 1_440, to_minute: 1 });
        for schedule in [Schedule { rate_bytes_per_second: Some(0), window: None }, Schedule { rate_bytes_per_second: None, window }] {
            set(Some(Settings { schedule, ..valid })).refused("invalid_field");
        }
    }

    fn target_cannot_be_removed() {
        let mut fleet = Fleet::new(1, 1);
        let destination = fleet.add_destination();
        set_target(&mut fleet, Some(destination));
        when(&fleet, ADMINISTRATOR, destination::Command::Remove { destination }).refused("in_use");
        set_target(&mut fleet, None);
        when(&fleet, ADMINISTRATOR, destination::Command::Remove { destination }).then_kinds(&["destination.removed"]);
    }

    fn mirror_is_placed_and_then_linked() {
        let mut fleet = two_sites();
        fleet.add_archive(SOURCE, 100);
        set_target(&mut fleet, Some(Fleet::OFFSITE));
        when_planned(&fleet).then_kinds(&["archive.mirror_placed"]);
        fleet.lead();
        assert_eq!((fleet.archive_plan(), health(&fleet).0), (Vec::new(), Phase::Copying));
        let home = fleet.archive(MIRROR).home;
        fleet.report(home.server, archive::Report::Created { copy: home.copy });
        when_planned(&fleet).then_kinds(&["archive.link_issued"; 2]);
        fleet.lead();
        assert_eq!((pairing(&fleet, ARCHIVE).role, pairing(&fleet, ARCHIVE).partner), (Role::Source, home));
        assert_eq!((pairing(&fleet, MIRROR).role, pairing(&fleet, MIRROR).partner), (Role::Mirror, fleet.archive(ARCHIVE).home));
        let stored = |issued| Report::LinkStored { issued };
        when_copy_reports(&fleet, ARCHIVE, stored(home.copy.generation)).then([]);
        when_copy_reports(&fleet, ARCHIVE, stored(link(&fleet, ARCHIVE).issued)).then_kinds(&["archive.link_stored"]);
    }

    fn archive_without_room_in_the_target_raises_the_alert() {
        let mut fleet = two_sites();
        fleet.add_archive(SOURCE, 100);
        let set_quota = |fleet: &mut Fleet, store_point, bytes| {
            let change = store_point::Change { quota: Some(Quota::Bytes(bytes)), ..Default::default() };
            fleet.run(ADMINISTRATOR, store_point::Command::Edit { store_point, change });
        };
        REMOTE.into_iter().for_each(|id| set_quota(&mut fleet, id, 99));
        set_target(&mut fleet, Some(Fleet::OFFSITE));
        assert_eq!(fleet.archive_plan(), []);
        after_days(&mut fleet, 1);
        assert!(fires(&fleet, Kind::MirrorBehind, Fleet::DESTINATION));
        set_quota(&mut fleet, REMOTE[1], 1_000);
        fleet.settle();
        assert_eq!(fleet.archive(MIRROR).home.store_point, REMOTE[1]);
        assert!(fires(&fleet, Kind::MirrorBehind, Fleet::DESTINATION), "nothing is copied yet");
        fleet.catch_up(ARCHIVE, None);
        fleet.settle();
        assert!(!fires(&fleet, Kind::MirrorBehind, Fleet::DESTINATION));
    }

    fn first_copies_that_are_running_take_room() {
        let mut fleet = two_sites();
        let sources = [600; 3].map(|bytes| fleet.add_archive(SOURCE, bytes));
        for store_point in REMOTE {
            let change = store_point::Change { quota: Some(Quota::Bytes(1_000)), ..Default::default() };
            fleet.run(ADMINISTRATOR, store_point::Command::Edit { store_point, change });
        }
        set_target(&mut fleet, Some(Fleet::OFFSITE));
        fleet.settle();
        assert_eq!(fleet.state().archives().len(), sources.len() + REMOTE.len(), "each store point has room for one");
    }

    fn destinations_mirror_each_other_but_no_mirrors() {
        let mut fleet = a_mirrored_archive();
        let own = fleet.place(DEVICE, REMOTE[0]);
        fleet.run(ADMINISTRATOR, Fleet::mirroring(Fleet::OFFSITE, Some(Fleet::DESTINATION)));
        fleet.settle();
        assert_eq!(fleet.state().archives().len(), 4);
        assert_eq!((fleet.mirror_of(ARCHIVE), fleet.archive(fleet.mirror_of(own)).destination), (MIRROR, Fleet::DESTINATION));
        assert_eq!(Vec::from_iter(archive::of_device(fleet.state(), DEVICE).map(|row| row.id)), [ARCHIVE, own]);
    }

    fn mirror_that_cannot_be_created_is_placed_elsewhere() {
        let mut fleet = two_sites();
        fleet.add_archive(SOURCE, 100);
        set_target(&mut fleet, Some(Fleet::OFFSITE));
        fleet.lead();
        fleet.set_condition(REMOTE[0], MISSING);
        fleet.settle();
        assert!(!exists(&fleet, MIRROR));
        assert_eq!(fleet.archive(fleet.mirror_of(ARCHIVE)).home.store_point, REMOTE[1]);
    }

    fn links_follow_the_move_of_either_copy() {
        for (moved, other, to) in [(ARCHIVE, MIRROR, TARGET), (MIRROR, ARCHIVE, REMOTE[1])] {
            let mut fleet = a_mirrored_archive();
            let id = fleet.start_move(moved, to);
            fleet.advance_move(id, Stage::Switched);
            fleet.settle();
            let home = fleet.archive(moved).home;
            assert_eq!((home.store_point, link(&fleet, moved).own, pairing(&fleet, other).partner), (to, home, home));
            assert_eq!(health(&fleet).0, Phase::Behind, "until the source has compared the copies");
        }
    }

    fn link_after_a_cancelled_move_overrides_its_seal() {
        let mut fleet = a_mirrored_archive();
        let id = fleet.start_move(MIRROR, REMOTE[1]);
        let seal = fleet.archive_move(id).generation();
        fleet.report_on_mirror(MIRROR, Report::LinkLost);
        assert!(link(&fleet, MIRROR).fence <= seal);
        fleet.run(ADMINISTRATOR, archive_move::Command::Cancel { id });
        assert!(link(&fleet, MIRROR).fence > seal);
    }

    fn link_has_the_current_address_of_the_partner() {
        let mut fleet = a_mirrored_archive();
        let change = server::Change { name: None, primary_address: Some("new.example:4288".into()), secondary_address: None };
        fleet.run(ADMINISTRATOR, server::Command::Edit { server: ServerId(3), change });
        when_planned(&fleet).then_kinds(&["archive.link_issued", "archive.mirror_progressed"]);
        fleet.settle();
        assert_eq!(pairing(&fleet, ARCHIVE).addresses.primary.to_string(), "new.example:4288");
    }

    fn new_epoch_gets_new_links_that_defer_deletions() {
        let mut fleet = a_mirrored_archive();
        restore(&mut fleet);
        fleet.settle();
        assert_eq!([ARCHIVE, MIRROR].map(|id| link(&fleet, id).issued.epoch), [fleet.state().epoch(); 2]);
        assert!(pairing(&fleet, MIRROR).defers_deletions);
        for id in REMOTE {
            fleet.survey(id, []);
        }
        fleet.settle();
        assert!(!pairing(&fleet, MIRROR).defers_deletions);
    }

    fn lag_at_the_limit_raises_the_alert() {
        let mut fleet = a_mirrored_archive();
        let since = fleet.now;
        let progress = |behind_since| Report::Progress(Progress { caught_up: None, behind_since, error: None, taken_back: None });
        when_copy_reports(&fleet, ARCHIVE, progress(Some(since))).then_kinds(&["archive.mirror_progressed"]);
        when_copy_reports(&fleet, MIRROR, progress(Some(since))).then([]);
        // The clock of the server is ahead.
        fleet.report_on_mirror(ARCHIVE, progress(Some(since.plus_ms(DAY_MS))));
        // A server that has restarted does not know of the earlier change.
        when_copy_reports(&fleet, ARCHIVE, progress(None)).then([]);
        fleet.wait_ms(DAY_MS - 1);
        assert_eq!((health(&fleet), fleet.archive_plan()), ((Phase::Behind, Some(since)), Vec::new()));
        fleet.wait_ms(1);
        when_planned(&fleet).then_kinds(&["destination.mirrors_checked"]);
        fleet.settle();
        assert!(fires(&fleet, Kind::MirrorBehind, Fleet::DESTINATION));
        set_target(&mut fleet, None);
        fleet.settle();
        assert!(!fires(&fleet, Kind::MirrorBehind, Fleet::DESTINATION));
    }

    fn repaired_damage_raises_no_alert() {
        for id in [ARCHIVE, MIRROR] {
            let mut fleet = a_mirrored_archive();
            let home = fleet.archive(id).home;
            when_reported(&fleet, home.server, [archive::Report::Integrity { copy: home.copy, damage: damage(2) }])
                .then_kinds(&["archive.checked", "archive.repair_awaited"]);
            fleet.set_damage(id, damage(2));
            let repair = Report::Repair { repaired: Some(ObjectSummary { count: 1, first: "block-7".into() }), is_stuck: false };
            when_copy_reports(&fleet, id, repair.clone()).then_kinds(&["archive.repaired", "archive.repair_awaited"]);
            // Each progress extends the wait.
            for _ in 0..3 {
                fleet.wait_ms(MINUTE_MS);
                fleet.settle();
                fleet.report_on_mirror(id, repair.clone());
            }
            fleet.set_damage(id, None);
            after_days(&mut fleet, 1);
            assert!(fleet.state().alerts().is_empty());
        }
    }

    fn repair_that_is_stuck_or_late_raises_the_alert() {
        let mut fleet = a_mirrored_archive();
        fleet.set_damage(ARCHIVE, damage(2));
        assert!(!fires(&fleet, Kind::ArchiveDamaged, ARCHIVE));
        let (mut stuck, report) = (fleet.clone(), Report::Repair { repaired: None, is_stuck: true });
        when_copy_reports(&stuck, ARCHIVE, report.clone()).then_kinds(&["archive.repair_failed"]);
        stuck.report_on_mirror(ARCHIVE, report);
        fleet.wait_ms(2 * MINUTE_MS);
        fleet.settle();
        assert!(fires(&stuck, Kind::ArchiveDamaged, ARCHIVE) && fires(&fleet, Kind::ArchiveDamaged, ARCHIVE));
    }

    fn damage_with_an_offline_mirror_raises_the_alert_at_once() {
        let mut fleet = a_mirrored_archive();
        fleet.set_condition(REMOTE[0], MISSING);
        fleet.set_damage(ARCHIVE, damage(2));
        assert!(fires(&fleet, Kind::ArchiveDamaged, ARCHIVE));
        assert_eq!(health(&fleet).0, Phase::Behind);
    }

    fn mirror_of_a_repository_can_only_be_restored() {
        let fleet = a_mirrored_repository();
        assert_ne!(fleet.repository(MIRROR).name, fleet.repository(ARCHIVE).name);
        assert!(!fleet.repository(MIRROR).terms.as_ref().expect("terms").accepts_backups);
        when(&fleet, ADMINISTRATOR, mirror_credential(&fleet, Access::Restore))
            .then_kinds(&["archive.credential_issued", "archive.files_recorded", "archive.terms_issued"]);
        when(&fleet, ADMINISTRATOR, mirror_credential(&fleet, Access::Append)).refused("is_mirror");
        for command in [repository::Command::SetQuota { quota: None }, repository::Command::RollBack { to: fleet.now }] {
            when(&fleet, ADMINISTRATOR, Fleet::on_repository(MIRROR, command)).refused("is_mirror");
        }
    }

    fn trash_of_a_mirror_waits_while_its_source_may_need_it() {
        let mut fleet = a_mirrored_repository();
        let deleted = fleet.now;
        let usage = Usage { last_deletion: Some(deleted), mass_deletion: Some(deleted), ..Usage::EMPTY };
        let horizon = |fleet: &Fleet| fleet.repository(MIRROR).trash.horizon;
        [ARCHIVE, MIRROR].into_iter().for_each(|id| fleet.report_usage(id, usage));
        after_days(&mut fleet, 40);
        assert_eq!((horizon(&fleet), fleet.repository(MIRROR).trash.is_held), (Timestamp(0), false));
        fleet.set_condition(SOURCE, MISSING);
        fleet.run(ADMINISTRATOR, Fleet::on_repository(ARCHIVE, repository::Command::AcceptDeletions));
        fleet.settle();
        assert_eq!(horizon(&fleet), Timestamp(0));
        fleet.set_condition(SOURCE, store_point::Report::Online);
        fleet.settle();
        assert_eq!(horizon(&fleet), deleted);
    }

    fn unwanted_mirror_expires_only_beside_an_intact_source() {
        let mut fleet = a_mirrored_archive();
        set_target(&mut fleet, None);
        fleet.settle();
        assert!(matches!(fleet.archive(MIRROR).status, Status::Expired { .. }));
        assert!(fleet.archive(ARCHIVE).link.is_none() && fleet.archive(MIRROR).link.is_none());
        fleet.set_damage(ARCHIVE, damage(1));
        after_days(&mut fleet, 400);
        assert_eq!(fleet.archive(MIRROR).status, Status::Active);
        fleet.set_damage(ARCHIVE, None);
        after_days(&mut fleet, 400);
        assert!(exists(&fleet, MIRROR), "the period starts again");
        scrub(&mut fleet, ARCHIVE);
        after_days(&mut fleet, 21);
        assert!(!exists(&fleet, MIRROR));
    }

    fn expired_mirror_stays_until_the_home_is_read_back() {
        let mut fleet = a_mirrored_archive();
        scrub(&mut fleet, ARCHIVE);
        after_days(&mut fleet, 1);
        set_target(&mut fleet, None);
        fleet.settle();
        after_days(&mut fleet, 400);
        assert!(exists(&fleet, MIRROR));
        scrub(&mut fleet, ARCHIVE);
        fleet.settle();
        assert!(!exists(&fleet, MIRROR));
    }

    fn former_mirror_is_kept_until_its_successor_is_complete() {
        let mut fleet = a_mirrored_archive();
        let third = fleet.add_destination();
        let server = fleet.add_server(third);
        fleet.add_store_point(server);
        set_target(&mut fleet, Some(third));
        after_days(&mut fleet, 400);
        assert_eq!(fleet.archive(MIRROR).status, Status::Active);
        fleet.catch_up(ARCHIVE, None);
        fleet.settle();
        assert!(matches!(fleet.archive(MIRROR).status, Status::Expired { .. }));
    }

    fn mirror_that_is_wanted_again_is_behind() {
        let mut fleet = a_mirrored_archive();
        let left = fleet.now;
        set_target(&mut fleet, None);
        fleet.settle();
        after_days(&mut fleet, 10);
        set_target(&mut fleet, Some(Fleet::OFFSITE));
        fleet.settle();
        assert_eq!((fleet.mirror_of(ARCHIVE), fleet.archive(MIRROR).status), (MIRROR, Status::Active));
        assert_eq!(health(&fleet), (Phase::Behind, Some(left)));
    }

    fn mirror_is_purged_only_with_its_source_or_if_damaged() {
        let mut fleet = a_mirrored_archive();
        when_purged(&fleet, MIRROR).refused("is_mirror");
        fleet.set_damage(MIRROR, damage(1));
        when_purged(&fleet, MIRROR).then_kinds(&["archive.deletion_requested"]);
        fleet.set_condition(SOURCE, MISSING);
        when_purged(&fleet, MIRROR).refused("is_mirror");
        fleet.run(ADMINISTRATOR, device::Command::Deactivate { device: DEVICE });
        when_purged(&fleet, ARCHIVE).then_kinds(&["archive.deletion_requested"; 2]);
    }

    fn missing_home_is_purged_after_its_mirror() {
        let mut fleet = a_mirrored_archive();
        fleet.set_damage(ARCHIVE, Some(Damage::Missing));
        when_purged(&fleet, ARCHIVE).refused("mirror_remains");
        fleet.run(ADMINISTRATOR, archive::Command::Purge { archive: MIRROR });
        fleet.settle();
        when_purged(&fleet, ARCHIVE).then_kinds(&["archive.deletion_requested"]);
    }

    fn last_copy_of_a_repository_has_the_delay_of_the_trash() {
        let mut fleet = a_mirrored_repository();
        abandon(&mut fleet, SOURCE);
        fleet.settle();
        when_purged(&fleet, MIRROR).refused("trash_delay");
    }

    fn abandoned_mirror_is_replaced_and_loses_no_backups() {
        let mut fleet = a_mirrored_archive();
        abandon(&mut fleet, REMOTE[0]);
        fleet.settle();
        let successor = fleet.archive(fleet.mirror_of(ARCHIVE)).home;
        assert_eq!((successor.store_point, pairing(&fleet, ARCHIVE).partner), (REMOTE[1], successor));
        assert_eq!((exists(&fleet, MIRROR), health(&fleet).0), (false, Phase::Copying));
        assert!(fleet.state().alerts().iter().all(|alert| alert.kind != Kind::BackupsLost));
    }
}

//! An operator replaces a lost home with its mirror.

use bursar_domain::{Rejection, RepositoryName, mirror::Obstacle};

use super::*;

const REBUILD: Target = Target::StorePoint(TARGET);

fn when_promoted(fleet: &Fleet, archive: ArchiveId, target: Target) -> When {
    when(fleet, ADMINISTRATOR, Fleet::promotion(archive, target))
}

#[track_caller]
fn assert_obstacle(fleet: &Fleet, archive: ArchiveId, target: Target, obstacle: Obstacle) {
    when_promoted(fleet, archive, target).refused("cannot_promote").because(Rejection::CannotPromote { archive, obstacle });
}

fn promote(fleet: &mut Fleet, target: Target) {
    fleet.run(ADMINISTRATOR, Fleet::promotion(ARCHIVE, target));
    fleet.settle();
}

fn name(fleet: &Fleet, id: ArchiveId) -> RepositoryName {
    fleet.repository(id).name
}

rules! {
    fn promotion_names_its_obstacle() {
        let mut fleet = a_mirrored_archive();
        assert_obstacle(&fleet, ARCHIVE, REBUILD, Obstacle::HomeReadable);
        assert_obstacle(&fleet, MIRROR, Target::InPlace, Obstacle::HomeReadable);
        let unmirrored = fleet.add_archive(SOURCE, 1);
        fleet.set_condition(SOURCE, MISSING);
        assert_obstacle(&fleet, unmirrored, REBUILD, Obstacle::NoMirror);
        assert_obstacle(&fleet, MIRROR, REBUILD, Obstacle::OnlyInPlace);
        when_promoted(&fleet, ARCHIVE, Target::StorePoint(REMOTE[1])).refused("store_point_unsuitable");
        fleet.place(DEVICE, REMOTE[1]);
        assert_obstacle(&fleet, ARCHIVE, Target::InPlace, Obstacle::OtherArchive);
        fleet.set_condition(REMOTE[0], MISSING);
        assert_obstacle(&fleet, ARCHIVE, REBUILD, Obstacle::MirrorUnavailable);
    }

    fn rebuild_ends_backups_and_keeps_the_name() {
        let mut fleet = a_mirrored_repository();
        let former_name = name(&fleet, ARCHIVE);
        fleet.set_damage(ARCHIVE, Some(Damage::Missing));
        when_promoted(&fleet, ARCHIVE, REBUILD).then_kinds(&["archive.credentials_restricted", "archive.promoted", "move.recovered"]);
        promote(&mut fleet, REBUILD);
        assert_eq!((pairing(&fleet, ARCHIVE).role, pairing(&fleet, MIRROR).partner.store_point), (Role::Rebuilding, TARGET));
        assert_eq!(fleet.repository(ARCHIVE).terms, None, "it serves no client yet");
        when(&fleet, ADMINISTRATOR, archive_move::Command::Create { archive: ARCHIVE, to: SOURCE }).refused("archive_unavailable");

        when_copy_reports(&fleet, ARCHIVE, Report::Rebuilt)
            .then_kinds(&["archive.rebuilt", "archive.link_issued", "archive.terms_issued"]);
        fleet.report_on_mirror(ARCHIVE, Report::Rebuilt);
        when_copy_reports(&fleet, ARCHIVE, Report::Rebuilt).then([]);
        fleet.settle();
        assert_eq!((pairing(&fleet, ARCHIVE).role, name(&fleet, ARCHIVE)), (Role::Source, former_name));
    }

    fn former_home_is_merged_if_it_returns() {
        let mut fleet = a_mirrored_archive();
        let former = fleet.archive(ARCHIVE).home;
        fleet.set_condition(SOURCE, MISSING);
        promote(&mut fleet, REBUILD);
        fleet.set_condition(SOURCE, store_point::Report::Online);
        let merge = |fleet: &Fleet| archive_move::Move::clone(fleet.state().moves().first().expect("a merge"));
        assert_eq!((merge(&fleet).leftover(), merge(&fleet).awaits_merge), (former, true));
        assert!(!archive_move::can_clean(fleet.state(), &merge(&fleet), fleet.now));
        fleet.report_on_mirror(ARCHIVE, Report::Rebuilt);
        fleet.settle();
        assert!(archive_move::can_clean(fleet.state(), &merge(&fleet), fleet.now));
    }

    fn abandoned_archive_waits_for_its_promotion() {
        let mut fleet = a_mirrored_archive();
        abandon(&mut fleet, SOURCE);
        when(&fleet, Fleet::NODE, fleet.placement(DEVICE, TARGET)).refused("mirror_remains");
        fleet.settle();
        after_days(&mut fleet, 400);
        assert!(matches!(fleet.archive(ARCHIVE).status, Status::Lost { .. }));
        assert!(fires(&fleet, Kind::PromotionNeeded, Fleet::DESTINATION));
        assert!(fleet.state().alerts().iter().all(|alert| alert.kind != Kind::BackupsLost));
        when_purged(&fleet, ARCHIVE).refused("mirror_remains");
        assert_eq!(mirror::default_target(fleet.state(), fleet.archive(ARCHIVE)), Ok(REBUILD));
        promote(&mut fleet, REBUILD);
        assert_eq!((fleet.archive(ARCHIVE).status, fleet.archive(ARCHIVE).rebuilds_from()), (Status::Active, Some(MIRROR)));
        assert!(!fires(&fleet, Kind::PromotionNeeded, Fleet::DESTINATION));
    }

    fn loss_of_the_mirror_ends_a_rebuild_with_an_alert() {
        let mut fleet = a_mirrored_archive();
        fleet.set_condition(SOURCE, MISSING);
        promote(&mut fleet, REBUILD);
        abandon(&mut fleet, REMOTE[0]);
        fleet.settle();
        assert_eq!(fleet.archive(ARCHIVE).rebuilds_from(), None);
        assert!(fleet.state().alerts().iter().any(|alert| alert.kind == Kind::BackupsLost));
    }

    fn mirror_takes_over_after_the_loss_of_a_site() {
        let mut fleet = a_mirrored_repository();
        fleet.run(ADMINISTRATOR, mirror_credential(&fleet, Access::Restore));
        let quota = Some(Quota::Bytes(5));
        fleet.run(ADMINISTRATOR, Fleet::on_repository(ARCHIVE, repository::Command::SetQuota { quota }));
        let detection = bursar_domain::Actor::Duty(bursar_domain::Duty::FailureDetection);
        for server in [ServerId(1), ServerId(2)] {
            fleet.run(detection, server::Command::WentOffline { server });
        }
        assert_eq!(mirror::default_target(fleet.state(), fleet.archive(ARCHIVE)), Ok(Target::InPlace));
        when_promoted(&fleet, ARCHIVE, Target::InPlace).then_kinds(&[
            "archive.took_over",
            "archive.credential_needed",
            "archive.credentials_revoked",
            "archive.credentials_set_aside",
            "archive.superseded",
            "archive.link_issued",
            "archive.terms_issued",
            "archive.terms_issued",
        ]);
        promote(&mut fleet, Target::InPlace);
        let terms = fleet.repository(MIRROR).terms.as_ref().expect("terms");
        assert_eq!((terms.repository, terms.accepts_backups, Some(terms.quota)), (name(&fleet, ARCHIVE), true, quota));
        assert!(!fleet.archive(MIRROR).is_mirror() && fleet.archive(MIRROR).link.is_none());
    }

    fn no_rollback_precedes_what_the_mirror_has_of_the_trash() {
        for (target, successor) in [(REBUILD, ARCHIVE), (Target::InPlace, MIRROR)] {
            let mut fleet = two_sites();
            fleet.add_repository(SOURCE);
            let deleted = fleet.now;
            fleet.report_usage(ARCHIVE, Usage { last_deletion: Some(deleted), ..Usage::EMPTY });
            after_days(&mut fleet, 40);
            let mut fleet = in_sync(fleet);
            fleet.set_condition(SOURCE, MISSING);
            promote(&mut fleet, target);
            assert_eq!(fleet.repository(successor).earliest_time(), deleted);
        }
    }

    fn mirror_that_takes_over_keeps_the_hold_of_the_trash() {
        let mut fleet = a_mirrored_repository();
        let usage = Usage { last_deletion: Some(fleet.now), mass_deletion: Some(fleet.now), ..Usage::EMPTY };
        [ARCHIVE, MIRROR].into_iter().for_each(|id| fleet.report_usage(id, usage));
        fleet.set_condition(SOURCE, MISSING);
        promote(&mut fleet, Target::InPlace);
        after_days(&mut fleet, 400);
        assert_eq!(fleet.repository(MIRROR).trash.horizon, Timestamp(0));
        assert!(fires(&fleet, Kind::MassDeletion, MIRROR));
    }

    fn superseded_home_that_returns_is_kept_and_mirrored() {
        let mut fleet = a_mirrored_archive();
        fleet.set_condition(SOURCE, MISSING);
        promote(&mut fleet, Target::InPlace);
        fleet.set_condition(SOURCE, store_point::Report::Online);
        let review = mirror::Command::Review { archives: vec![ARCHIVE], at: fleet.now };
        when(&fleet, Fleet::LEADER, archive::Command::Mirror(review)).then_kinds(&["archive.returned"]);
        fleet.settle();
        after_days(&mut fleet, 400);
        assert_eq!([ARCHIVE, MIRROR].map(|id| fleet.archive(id).status), [Status::Active; 2]);
        assert_eq!(fleet.mirror_of(ARCHIVE), ArchiveId(3));
    }

    fn superseded_home_that_is_missing_has_not_returned() {
        let mut fleet = a_mirrored_archive();
        fleet.set_damage(ARCHIVE, Some(Damage::Missing));
        promote(&mut fleet, Target::InPlace);
        assert!(fleet.archive(ARCHIVE).was_replaced(fleet.archive(ARCHIVE).home.copy));
        when_purged(&fleet, ARCHIVE).then_kinds(&["archive.deletion_requested"]);
    }

    fn new_mirror_is_not_the_source_of_a_remaining_one() {
        let mut fleet = a_mirrored_archive();
        fleet.run(ADMINISTRATOR, Fleet::mirroring(Fleet::OFFSITE, Some(Fleet::DESTINATION)));
        fleet.set_condition(SOURCE, MISSING);
        promote(&mut fleet, Target::InPlace);
        let remaining = fleet.mirror_of(MIRROR);
        abandon(&mut fleet, REMOTE[0]);
        fleet.settle();
        after_days(&mut fleet, 400);
        assert!(!exists(&fleet, MIRROR));
        fleet.set_condition(SOURCE, store_point::Report::Online);
        fleet.settle();
        assert_eq!(fleet.archive(fleet.mirror_of(ARCHIVE)).home.store_point, REMOTE[1]);
        assert_eq!(mirror::source_of(fleet.state(), fleet.archive(remaining)), None);
    }
}

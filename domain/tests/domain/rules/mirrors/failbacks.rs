//! An operator undoes a promotion in place.

use bursar_domain::{
    Hash, Rejection, cluster, invariants,
    mirror::failback::Obstacle,
    repository::{ClientReport, Presented, Restriction, Terms, lockout},
};

use super::*;

/// The mirror that the stale home gets when it returns.
const REDUNDANT: ArchiveId = ArchiveId(3);

fn a_returned_repository() -> Fleet {
    let mut fleet = a_mirrored_repository();
    fleet.promote_and_return(ARCHIVE);
    issue_at_successor(&mut fleet, Access::Backup);
    fleet
}

fn issue_at_successor(fleet: &mut Fleet, access: Access) {
    let mut command = fleet.issuance(Holder::Device(DEVICE), REMOTE[0], access);
    if let archive::Command::IssueCredential(issuance) = &mut command {
        issuance.destination = Fleet::OFFSITE;
    }
    fleet.run(ADMINISTRATOR, command);
}

fn start(fleet: &mut Fleet) {
    fleet.settle();
    fleet.run(ADMINISTRATOR, Fleet::failback(ARCHIVE));
    assert_eq!(invariants::violations(fleet.state()), []);
    fleet.settle();
}

fn finish(fleet: &mut Fleet) {
    fleet.take_back(ARCHIVE);
    fleet.settle();
    assert_eq!(invariants::violations(fleet.state()), []);
}

fn terms(fleet: &Fleet, id: ArchiveId) -> Terms {
    fleet.repository(id).terms.clone().expect("terms")
}

fn secrets(terms: &Terms) -> Vec<Hash> {
    terms.credentials.iter().map(|credential| credential.secret).collect()
}

fn lockouts(fleet: &Fleet) -> Vec<&'static str> {
    lockout::all(fleet.state()).map(|lockout| lockout.cause.code()).collect()
}

fn is_alerted(fleet: &Fleet) -> bool {
    fires(fleet, Kind::FailbackNeeded, Fleet::DESTINATION)
}

#[track_caller]
fn assert_obstacle(fleet: &Fleet, archive: ArchiveId, obstacle: Obstacle) {
    let refused = when(fleet, ADMINISTRATOR, Fleet::failback(archive)).refused("cannot_fail_back");
    refused.because(Rejection::CannotFailBack { archive, obstacle });
}

rules! {
    fn failback_names_its_obstacle() {
        let mut fleet = a_returned_repository();
        assert_obstacle(&fleet, MIRROR, Obstacle::NoSuccessor);
        fleet.run(ADMINISTRATOR, Fleet::on_repository(MIRROR, repository::Command::RollBack { to: fleet.now }));
        assert_obstacle(&fleet, ARCHIVE, Obstacle::Busy);
        fleet.set_condition(REMOTE[0], MISSING);
        assert_obstacle(&fleet, ARCHIVE, Obstacle::SuccessorUnavailable);
        fleet.set_condition(SOURCE, MISSING);
        assert_obstacle(&fleet, ARCHIVE, Obstacle::HomeUnavailable);
    }

    fn own_archive_in_the_target_is_no_successor() {
        let mut fleet = a_mirrored_archive();
        fleet.place(DEVICE, REMOTE[1]);
        fleet.settle();
        assert!(!is_alerted(&fleet));
        assert_obstacle(&fleet, ARCHIVE, Obstacle::NoSuccessor);
    }

    /// Like a mirror that has taken over, it has no reasons for its placement.
    fn adopted_copy_in_the_target_is_no_successor() {
        let mut fleet = two_sites();
        fleet.add_archive(SOURCE, 100);
        let copy = archive::CopyId { guid: bursar_domain::ArchiveGuid([9; 16]), ..fleet.archive(ARCHIVE).home.copy };
        fleet.survey(REMOTE[0], [(copy, Fleet::contents("1"))]);
        fleet.run(ADMINISTRATOR, Fleet::adoption(REMOTE[0], copy));
        assert_eq!(fleet.archive(ArchiveId(2)).device, DEVICE);
        assert_obstacle(&fleet, ARCHIVE, Obstacle::NoSuccessor);
    }

    fn failback_ends_only_with_the_report_for_its_seal() {
        let mut fleet = a_returned_repository();
        assert!(is_alerted(&fleet));
        let former_fence = fleet.archive(MIRROR).fence(fleet.state());
        when(&fleet, ADMINISTRATOR, Fleet::failback(ARCHIVE)).then_kinds(&[
            "archive.credentials_revoked",
            "archive.failback_started",
            "archive.credentials_reinstated",
            "archive.terms_issued",
        ]);
        start(&mut fleet);
        when(&fleet, ADMINISTRATOR, Fleet::failback(ARCHIVE)).then([]);
        assert_eq!([ARCHIVE, MIRROR].map(|id| pairing(&fleet, id).role), [Role::TakingBack, Role::HandingBack]);
        let seal = pairing(&fleet, MIRROR).seal.expect("a seal");
        assert!(former_fence <= seal && seal < terms(&fleet, MIRROR).fence);
        assert_eq!(pairing(&fleet, ARCHIVE).seal, Some(seal));

        fleet.catch_up(ARCHIVE, None);
        assert_eq!(health(&fleet).0, Phase::Behind);
        assert!(is_alerted(&fleet) && terms(&fleet, ARCHIVE).refuses_deletions);
        let report = Fleet::taken_back(fleet.state(), fleet.archive(ARCHIVE));
        when_copy_reports(&fleet, ARCHIVE, report.clone()).then_kinds(&["archive.failed_back", "archive.terms_issued"]);
        finish(&mut fleet);
        assert!(!is_alerted(&fleet) && !terms(&fleet, ARCHIVE).refuses_deletions);
        assert_eq!([ARCHIVE, MIRROR].map(|id| pairing(&fleet, id).role), [Role::Source, Role::Mirror]);

        fleet.promote_and_return(ARCHIVE);
        start(&mut fleet);
        when_copy_reports(&fleet, ARCHIVE, report).then([]);
    }

    fn files_from_before_the_promotion_work_again() {
        let mut fleet = a_mirrored_repository();
        fleet.run(ADMINISTRATOR, mirror_credential(&fleet, Access::Restore));
        let of_home = terms(&fleet, ARCHIVE);
        let of_mirror = terms(&fleet, MIRROR);
        fleet.promote_and_return(ARCHIVE);
        issue_at_successor(&mut fleet, Access::Backup);
        issue_at_successor(&mut fleet, Access::Restore);
        let stale = terms(&fleet, ARCHIVE);
        assert_eq!(secrets(&stale), []);
        start(&mut fleet);
        assert_eq!(secrets(&terms(&fleet, ARCHIVE).after(&stale)), secrets(&of_home));
        assert_eq!(secrets(&terms(&fleet, MIRROR)), secrets(&of_mirror));
        assert_eq!(terms(&fleet, MIRROR).repository, of_mirror.repository);
        assert_eq!(lockouts(&fleet), ["needs_former_files"]);
        fleet.use_credential(ARCHIVE, 1, Presented::Unknown);
        assert_eq!(lockouts(&fleet), ["needs_backup"]);
        fleet.report_backup_with(ARCHIVE, Some(1));
        assert!(lockouts(&fleet).is_empty());
    }

    fn revocation_since_the_promotion_is_final() {
        let revoke = repository::Command::RevokeCredential { credential: 1 };
        let commands: [bursar_domain::Command; 4] = [
            Fleet::on_repository(ARCHIVE, revoke).into(),
            Fleet::on_repository(MIRROR, revoke).into(),
            Fleet::on_repository(MIRROR, repository::Command::RollBack { to: Timestamp(1) }).into(),
            device::Command::RevokeSecret { device: DEVICE, revocation: device::Revocation::Final }.into(),
        ];
        for command in commands {
            let mut fleet = a_returned_repository();
            fleet.run(ADMINISTRATOR, command);
            start(&mut fleet);
            assert_eq!(secrets(&terms(&fleet, ARCHIVE)), []);
            assert_eq!(lockouts(&fleet), ["needs_credential"]);
        }
    }

    fn restored_ledger_suspends_what_it_reinstates() {
        let mut fleet = a_returned_repository();
        restore(&mut fleet);
        for store_point in REMOTE {
            fleet.survey(store_point, []);
        }
        start(&mut fleet);
        assert_eq!(terms(&fleet, ARCHIVE).credentials[0].restriction, Some(Restriction::Unconfirmed));
    }

    fn nothing_expires_until_the_home_has_all() {
        let mut fleet = a_returned_repository();
        fleet.run(ADMINISTRATOR, Fleet::mirroring(Fleet::OFFSITE, Some(Fleet::DESTINATION)));
        fleet.settle();
        let further = [REDUNDANT, fleet.mirror_of(MIRROR)];
        let deleted = fleet.now;
        for id in [ARCHIVE, MIRROR] {
            fleet.report_usage(id, Usage { last_deletion: Some(deleted), ..Usage::EMPTY });
        }
        start(&mut fleet);
        after_days(&mut fleet, 400);
        assert_eq!([ARCHIVE, MIRROR].map(|id| terms(&fleet, id).trash_horizon), [Timestamp(0); 2]);
        assert_eq!(further.map(|id| fleet.archive(id).status), [Status::Active; 2]);
        finish(&mut fleet);
        scrub(&mut fleet, ARCHIVE);
        after_days(&mut fleet, 400);
        assert_eq!([ARCHIVE, MIRROR].map(|id| terms(&fleet, id).trash_horizon), [deleted; 2]);
        assert_eq!(Vec::from_iter(fleet.state().archives().iter().map(|row| row.id)), [ARCHIVE, MIRROR]);
    }

    fn hold_of_the_trash_returns_to_the_home() {
        let mut fleet = a_returned_repository();
        fleet.report_usage(MIRROR, Usage { last_deletion: Some(fleet.now), mass_deletion: Some(fleet.now), ..Usage::EMPTY });
        start(&mut fleet);
        assert_eq!([ARCHIVE, MIRROR].map(|id| fires(&fleet, Kind::MassDeletion, id)), [true, false]);
    }

    fn successor_takes_over_again_if_the_home_fails() {
        let mut fleet = a_returned_repository();
        fleet.catch_up(ARCHIVE, None);
        start(&mut fleet);
        fleet.promote_and_return(ARCHIVE);
        assert!(terms(&fleet, MIRROR).accepts_backups && is_alerted(&fleet));
    }

    fn promotion_in_place_cancels_a_failback() {
        let mut fleet = a_returned_repository();
        start(&mut fleet);
        when(&fleet, ADMINISTRATOR, Fleet::promotion(ARCHIVE, Target::StorePoint(TARGET))).refused("cannot_promote");
        assert!(mirror::default_target(fleet.state(), fleet.archive(ARCHIVE)).is_err());
        fleet.run(ADMINISTRATOR, Fleet::promotion(ARCHIVE, Target::InPlace));
        fleet.settle();
        assert_eq!(invariants::violations(fleet.state()), []);
        assert!(terms(&fleet, MIRROR).accepts_backups && !terms(&fleet, ARCHIVE).refuses_deletions && is_alerted(&fleet));
    }

    fn mirror_of_the_stale_home_wins_no_promotion() {
        let mut fleet = a_returned_repository();
        fleet.catch_up(ARCHIVE, None);
        set_target(&mut fleet, None);
        start(&mut fleet);
        finish(&mut fleet);
        assert!(exists(&fleet, REDUNDANT));
        assert_eq!(mirror::promotable(fleet.state(), fleet.archive(ARCHIVE)).map(|row| row.id), Some(MIRROR));
    }

    fn rollback_waits_for_the_end_of_the_failback() {
        let mut fleet = a_returned_repository();
        start(&mut fleet);
        let rollback = Fleet::on_repository(ARCHIVE, repository::Command::RollBack { to: fleet.now });
        when(&fleet, ADMINISTRATOR, rollback.clone()).refused("failback_running");
        finish(&mut fleet);
        fleet.run(ADMINISTRATOR, rollback);
    }

    fn run_from_before_the_outage_suspends_the_credentials() {
        let mut fleet = a_returned_repository();
        let home = fleet.archive(ARCHIVE).home;
        fleet.report(home.server, archive::Report::Client(ClientReport::Locks { copy: home.copy, locks: vec![Hash::ZERO] }));
        start(&mut fleet);
        let terms = terms(&fleet, ARCHIVE);
        assert_eq!(terms.credentials[0].restriction, Some(Restriction::EarlierRuns));
        assert_eq!(terms.earlier_locks, [Hash::ZERO]);
    }

    fn operator_can_purge_the_former_home_instead() {
        let mut fleet = a_returned_repository();
        let purge = Fleet::on_repository(ARCHIVE, repository::Command::PurgeWithoutDelay);
        when(&fleet, ADMINISTRATOR, archive::Command::Purge { archive: ARCHIVE }).refused("trash_delay");
        fleet.set_damage(MIRROR, damage(1));
        when(&fleet, ADMINISTRATOR, purge.clone()).refused("archive_in_use");
        fleet.set_damage(MIRROR, None);
        let mut issue = fleet.issuance(Holder::Device(DEVICE), SOURCE, Access::Backup);
        if let archive::Command::IssueCredential(issuance) = &mut issue {
            issuance.destination = Fleet::DESTINATION;
        }
        fleet.run(ADMINISTRATOR, issue);
        when(&fleet, ADMINISTRATOR, purge.clone()).refused("archive_in_use");
        fleet.run(ADMINISTRATOR, Fleet::on_repository(ARCHIVE, repository::Command::RevokeCredential { credential: 2 }));
        fleet.run(ADMINISTRATOR, purge);
        fleet.settle();
        assert!(!is_alerted(&fleet));
        assert_eq!(Vec::from_iter(fleet.state().archives().iter().map(|row| row.id)), [MIRROR]);
    }

    fn home_fails_back_from_the_successor_of_a_lost_successor() {
        let mut fleet = a_returned_repository();
        let third = fleet.add_destination();
        let server = fleet.add_server(third);
        fleet.add_store_point(server);
        fleet.run(ADMINISTRATOR, Fleet::mirroring(Fleet::OFFSITE, Some(third)));
        fleet.settle();
        fleet.catch_up(MIRROR, None);
        let last = fleet.mirror_of(MIRROR);
        abandon(&mut fleet, REMOTE[0]);
        fleet.settle();
        fleet.run(ADMINISTRATOR, Fleet::promotion(MIRROR, Target::InPlace));
        fleet.settle();
        assert!(is_alerted(&fleet));
        start(&mut fleet);
        assert_eq!(fleet.mirror_of(ARCHIVE), last);
        finish(&mut fleet);
        assert!(!is_alerted(&fleet));
    }

    fn loss_of_the_successor_raises_an_alert() {
        let mut fleet = a_returned_repository();
        start(&mut fleet);
        abandon(&mut fleet, REMOTE[0]);
        fleet.settle();
        assert!(fleet.state().alerts().iter().any(|alert| alert.kind == Kind::BackupsLost));
        assert!(!terms(&fleet, ARCHIVE).refuses_deletions);
    }

    fn promotion_at_level_6_fails_back_after_the_upgrade() {
        let mut fleet = Fleet::at_level(Level::SIXTH, 2, 1);
        fleet.add_offsite(2);
        fleet.add_repository(SOURCE);
        let mut fleet = in_sync(fleet);
        fleet.promote_and_return(ARCHIVE);
        set_target(&mut fleet, None);
        assert!(!is_alerted(&fleet));
        when(&fleet, ADMINISTRATOR, Fleet::failback(ARCHIVE)).refused("level_required");
        fleet.run(ADMINISTRATOR, cluster::Command::RaiseLevel { level: Level::SEVENTH });
        fleet.settle();
        assert!(is_alerted(&fleet));
        start(&mut fleet);
        finish(&mut fleet);
        assert!(!is_alerted(&fleet));
        assert_eq!(lockouts(&fleet), ["needs_credential"]);
    }
}

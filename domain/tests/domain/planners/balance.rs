use std::collections::BTreeSet;

use bursar_domain::{
    Actor, ArchiveId, Duty, ServerId,
    archive::{Damage, Report},
    archive_move::{End, Failure},
    plan::{balance::Idle, drain::WaitReason},
    server::{self, MaintenancePeriod},
    store_point::{Space, Unsuitable},
};

use super::*;

#[test]
fn archive_closest_to_an_even_split_moves() {
    let plan = dry_run(&fleet_with(&[&[10, 20, 70, 380, 420], &[100]]));
    assert_eq!(routes(&plan), [(380, A, B)]);
    assert_eq!((plan.spread_before_ppm, plan.spread_after_ppm, plan.idle), (800_000, 40_000, None));
    let bytes: Vec<_> = plan.store_points.iter().map(|row| (row.before.bytes, row.after.bytes)).collect();
    assert_eq!(bytes, [(900, 520), (100, 480)]);
}

#[test]
fn spread_of_exactly_the_variance_is_balanced() {
    assert_eq!(dry_run(&fleet_with(&[&[100, 100], &[]])).idle, Some(Idle::Balanced));
    assert_eq!(routes(&dry_run(&fleet_with(&[&[100, 101], &[]]))), [(100, A, B)]);
}

#[test]
fn archive_that_would_only_swap_the_usage_stays() {
    let plan = dry_run(&fleet_with(&[&[900], &[], &[50, 50, 50]]));
    assert_eq!(plan.idle, Some(Idle::NoPossibleMove), "the other two are within the variance of each other");
    assert_rejected(&plan, A, Obstacle::ArchivesTooLarge);
}

/// A disk of 1,000 bytes with these archives and 10 free bytes, and another one with 150 bytes of archives.
fn full_disk(sizes: &[u64], free_elsewhere: u64) -> Fleet {
    let mut fleet = fleet_with(&[sizes, &[150]]);
    fleet.set_space(A, 1_000, 10);
    fleet.set_space(B, 1_000, free_elsewhere);
    let full = store_point::Command::ReportSpace { store_point: A, others: Vec::new(), free_bytes: 10, total_bytes: 1_000 };
    fleet.run(Actor::Duty(Duty::FailureDetection), full);
    fleet
}

#[test]
fn full_disk_is_freed_up_to_the_warning_threshold() {
    assert_eq!(routes(&dry_run(&full_disk(&[20, 95, 120], 850))), [(95, A, B)]);
    assert_eq!(routes(&dry_run(&full_disk(&[10, 30, 40, 60], 850))), [(60, A, B), (30, A, B)]);
}

#[test]
fn full_disk_counts_the_copies_that_are_leaving_it() {
    let mut fleet = full_disk(&[20, 95, 120], 850);
    lead(&mut fleet);
    let id = active_moves(&fleet)[0];
    for stage in [Stage::Planned, Stage::Switched, Stage::Cleaned] {
        fleet.advance_move(id, stage);
        assert_eq!(dry_run(&fleet).idle, Some(Idle::LowSpace), "{stage:?}");
    }
    fleet.wait_ms(60_000);
    assert_eq!(routes(&dry_run(&fleet)), [(120, A, B)], "the disk is still full");
}

#[test]
fn full_disk_does_not_count_on_a_copy_that_is_kept() {
    let mut fleet = full_disk(&[20, 95, 120], 850);
    lead(&mut fleet);
    let id = active_moves(&fleet)[0];
    fleet.advance_move(id, Stage::Switched);
    fleet.set_damage(fleet.archive_move(id).archive, Some(Damage::Missing));
    assert_eq!(routes(&dry_run(&fleet)), [(120, A, B)]);
}

#[test]
fn full_disk_does_not_fill_another_one() {
    let plan = dry_run(&full_disk(&[95, 120], 100));
    assert_eq!(plan.idle, Some(Idle::LowSpace));
    assert_rejected(&plan, A, Obstacle::NoTarget);
}

#[test]
fn dry_run_shows_moves_that_cannot_start_now() {
    let mut fleet = fleet_with(&[&[100; 9], &[]]);
    let starting = |fleet: &Fleet| {
        let plan = dry_run(fleet);
        (plan.moves.iter().filter(|planned| planned.starts_now).count(), plan.moves.len(), plan.idle)
    };
    assert_eq!(starting(&fleet), (2, 4, None));
    set_balancing(&mut fleet, Balancing { enabled: false, ..Balancing::default() });
    assert_eq!((starting(&fleet), commands(&fleet)), ((0, 4, Some(Idle::BalancingOff)), vec![]));
    let opens_at = close_window(&mut fleet);
    assert_eq!((starting(&fleet), commands(&fleet)), ((0, 4, Some(Idle::OutsideWindow)), vec![]));
    fleet.now = opens_at;
    lead(&mut fleet);
    assert_eq!((starting(&fleet), commands(&fleet)), ((0, 2, Some(Idle::ConcurrencyLimit)), vec![]));
}

#[test]
fn flag_and_maintenance_keep_archives_in_place() {
    let mut fleet = fleet_with(&[&[400, 400], &[400, 400], &[]]);
    edit(&mut fleet, A, store_point::Change { balancing: Some(false), ..Default::default() });
    let lasting = MaintenancePeriod::For(HOUR_MS);
    fleet.run(ADMINISTRATOR, server::Command::Maintain { server: ServerId(2), lasting, reason: "fans".into() });
    let plan = dry_run(&fleet);
    assert_eq!(plan.moves, []);
    assert_rejected(&plan, A, Obstacle::BalancingOff);
    assert_rejected(&plan, B, Obstacle::Unsuitable(Unsuitable::Maintenance));
}

#[test]
fn damaged_and_recently_failed_archives_are_skipped() {
    let mut fleet = fleet_with(&[&[400, 400], &[]]);
    fleet.set_damage(ArchiveId(1), Some(Damage::Missing));
    let id = fleet.start_move(ArchiveId(2), B);
    fleet.advance_move(id, Stage::Ended(End::Failed(Failure::DigestMismatch)));
    fleet.wait_ms(timeout_ms() - 1);
    let plan = dry_run(&fleet);
    assert_rejected(&plan, ArchiveId(1), Obstacle::Damaged);
    assert_rejected(&plan, ArchiveId(2), Obstacle::RecentFailure);
    assert_rejected(&plan, A, Obstacle::NoMovableArchive);
    fleet.wait_ms(1);
    assert_eq!(dry_run(&fleet).moves.iter().map(|planned| planned.archive).collect::<Vec<_>>(), [ArchiveId(2)]);
}

#[test]
fn target_pauses_after_a_failure() {
    let mut fleet = fleet_with(&[&[400, 400], &[]]);
    let id = fleet.start_move(ArchiveId(1), B);
    fleet.advance_move(id, Stage::Ended(End::Failed(Failure::TargetFull)));
    assert_rejected(&dry_run(&fleet), B, Obstacle::RecentFailure);
    fleet.wait_ms(timeout_ms());
    assert_eq!(routes(&dry_run(&fleet)), [(400, A, B)]);
}

#[test]
fn shared_file_system_keeps_its_reserve() {
    let mut fleet = fleet_with(&[&[50; 16], &[]]);
    fleet.add_store_point(ServerId(2));
    for store_point in [B, C] {
        let space = Space { total_bytes: 2_000, free_bytes: 400, file_system: 7 };
        fleet.report(ServerId(2), Report::Space { store_point, space });
    }
    let bytes = |fleet: &Fleet| dry_run(fleet).moves.iter().map(|planned| planned.bytes).sum::<u64>();
    assert_eq!(bytes(&fleet), 200, "balancing keeps 10 % free");
    start_drain(&mut fleet, A, None);
    assert_eq!(bytes(&fleet), 300, "a drain keeps 5 % free");
}

#[test]
fn largest_sizes_do_not_overflow() {
    let mut fleet = fleet_with(&[&[], &[]]);
    for id in [A, B] {
        set_quota(&mut fleet, id, u64::MAX);
    }
    for _ in 0..2 {
        fleet.add_archive(A, u64::MAX / 2);
    }
    assert_eq!(routes(&dry_run(&fleet)), [(u64::MAX / 2, A, B)]);
}

#[test]
fn codes_of_reasons_are_unique() {
    let lists: [Vec<_>; 3] = [
        Obstacle::ALL.iter().map(|reason| reason.code()).collect(),
        Idle::ALL.iter().map(|reason| reason.code()).collect(),
        WaitReason::ALL.iter().map(|reason| reason.code()).collect(),
    ];
    for codes in lists {
        assert_eq!(codes.iter().collect::<BTreeSet<_>>().len(), codes.len(), "{codes:?}");
    }
}

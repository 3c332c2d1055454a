//! Capacity, the estimate of when it is reached, and placement.

use bursar_domain::{
    Actor, Duty, Rejection, ServerId,
    archive::{DAY_MS, PlacementReason, Report},
    plan::{capacity, placement},
    store_point::{Space, Unsuitable},
};

use super::*;

fn usage(fleet: &Fleet, id: StorePointId) -> capacity::Usage {
    capacity::of(fleet.state(), fleet.state().store_points().get(id).unwrap())
}

fn full_at(fleet: &Fleet) -> Option<Timestamp> {
    capacity::full_at(fleet.state(), fleet.state().store_points().get(A).unwrap(), fleet.now)
}

#[test]
fn capacity_is_quota_or_share_of_file_system() {
    let mut fleet = Fleet::new(1, 3);
    fleet.add_archive(A, 100);
    assert_eq!(usage(&fleet, A).capacity, None);
    for store_point in [A, B] {
        let space = Space { total_bytes: 1_000, free_bytes: 900, file_system: 7 };
        fleet.report(ServerId(1), Report::Space { store_point, space });
    }
    set_quota(&mut fleet, A, 800);
    set_quota(&mut fleet, B, 300);
    set_quota(&mut fleet, C, 900);
    assert_eq!([A, B, C].map(|id| usage(&fleet, id).capacity), [500, 300, 900].map(Some));
}

#[test]
fn usage_counts_a_moving_archive_at_its_target() {
    let mut fleet = fleet_with(&[&[], &[]]);
    let archive = fleet.add_archive(A, 250);
    let id = fleet.start_move(archive, B);
    for stage in [Stage::Planned, Stage::Switched, Stage::Cleaned] {
        fleet.advance_move(id, stage);
        assert_eq!([A, B].map(|id| usage(&fleet, id).percent()), [Some(0), Some(25)], "{stage:?}");
    }
}

#[test]
fn full_date_follows_growth_to_the_nearer_limit() {
    let mut fleet = fleet_with(&[&[]]);
    let archive = fleet.add_archive(A, 0);
    let mut sample = |wait_ms, bytes, free_bytes| {
        fleet.wait_ms(wait_ms);
        fleet.set_size(archive, bytes);
        fleet.set_space(A, 10_000, free_bytes);
        lead(&mut fleet);
        full_at(&fleet).map(|at| at.since_ms(fleet.now) / DAY_MS)
    };
    assert_eq!(sample(0, 100, 9_000), None);
    assert_eq!(sample(HOUR_MS, 150, 8_950), None, "too little history");
    assert_eq!(sample(23 * HOUR_MS, 200, 8_900), Some(8), "100 bytes a day, 800 to the quota");
    assert_eq!(sample(DAY_MS, 300, 5_000), Some(2), "2,000 bytes a day, 4,500 to the critical threshold");
    assert_eq!(sample(29 * DAY_MS + HOUR_MS, 300, 5_000), None, "the growth was more than 30 days ago");
}

#[test]
fn placement_prefers_low_usage_and_records_why() {
    let fleet = fleet_with(&[&[500], &[100, 100], &[300]]);
    let placed = placement::choose(fleet.state(), Fleet::DESTINATION).unwrap();
    let reasons = vec![PlacementReason::Candidates(3), PlacementReason::UsedPercent(20), PlacementReason::Archives(2)];
    assert_eq!(placed, placement::Placement { store_point: B, reasons });
}

#[test]
fn placement_takes_low_space_last() {
    let mut fleet = fleet_with(&[&[], &[900]]);
    let low = store_point::Command::ReportSpace { store_point: A, others: Vec::new(), free_bytes: 70, total_bytes: 1_000 };
    fleet.run(Actor::Duty(Duty::FailureDetection), low);
    assert_eq!(placement::choose(fleet.state(), Fleet::DESTINATION).unwrap().store_point, B);
    fleet.set_condition(B, OFFLINE);
    assert!(placement::choose(fleet.state(), Fleet::DESTINATION).unwrap().reasons.contains(&PlacementReason::LowSpace));
}

#[test]
fn burst_of_empty_archives_spreads() {
    let mut fleet = fleet_with(&[&[101], &[102], &[103]]);
    for _ in 0..9 {
        let (device, placed) = (fleet.add_device(), placement::choose(fleet.state(), Fleet::DESTINATION).unwrap());
        fleet.place(device, placed.store_point);
    }
    assert_eq!([A, B, C].map(|id| usage(&fleet, id).archives), [4, 4, 4]);
}

#[test]
fn failed_placement_has_a_reason_for_each_store_point() {
    let mut fleet = fleet_with(&[&[1_000], &[]]);
    fleet.set_condition(B, OFFLINE);
    let Err(Rejection::NoStorePoint { rejected, .. }) = placement::choose(fleet.state(), Fleet::DESTINATION) else {
        panic!("no store point is suitable");
    };
    let reasons: Vec<_> = rejected.listed().iter().map(|row| (row.store_point, row.reason)).collect();
    assert_eq!(reasons, [(A, Unsuitable::QuotaReached), (B, Unsuitable::Offline)]);
}

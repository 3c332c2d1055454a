use bursar_domain::{
    ArchiveId,
    archive::{Amount, Damage},
    archive_move::{End, Failure},
    plan::drain::{Progress, WaitReason},
};

use super::*;

fn progress(fleet: &Fleet, drain: DrainId) -> Progress {
    plan::drain::progress(fleet.state(), fleet.state().drains().get(drain).unwrap(), fleet.now)
}

fn waits(fleet: &Fleet, drain: DrainId) -> Vec<(WaitReason, ObjectRef, Option<Timestamp>)> {
    progress(fleet, drain).waiting_on.iter().map(|wait| (wait.reason, wait.object, wait.until)).collect()
}

#[test]
fn drain_ignores_balancing_settings_and_fills_the_emptiest() {
    let mut fleet = fleet_with(&[&[100, 300], &[200], &[100]]);
    set_balancing(&mut fleet, Balancing { enabled: false, ..Balancing::default() });
    for id in [A, B, C] {
        edit(&mut fleet, id, store_point::Change { balancing: Some(false), ..Default::default() });
    }
    let drain = start_drain(&mut fleet, A, None);
    assert_eq!(routes(&dry_run(&fleet)), [(300, A, C), (100, A, B)]);
    settle(&mut fleet);
    assert_eq!(fleet.state().drains().get(drain).unwrap().status, drain::Status::Finished);
    assert_eq!(progress(&fleet, drain), Progress::default());
}

#[test]
fn drain_uses_only_its_successor() {
    let mut fleet = fleet_with(&[&[100, 300], &[800], &[]]);
    let drain = start_drain(&mut fleet, A, Some(B));
    let plan = dry_run(&fleet);
    assert_eq!(routes(&plan)[0], (100, A, B));
    assert_rejected(&plan, ArchiveId(2), Obstacle::NoRoom);
    fleet.set_condition(B, OFFLINE);
    assert_eq!(waits(&fleet, drain), [(WaitReason::NoTarget, A.into(), None)]);
}

#[test]
fn balancing_leaves_the_room_of_a_successor() {
    let mut fleet = fleet_with(&[&[900], &[], &[400, 400]]);
    start_drain(&mut fleet, A, Some(B));
    fleet.set_condition(A, OFFLINE);
    let plan = dry_run(&fleet);
    assert_eq!(plan.moves, []);
    assert_rejected(&plan, B, Obstacle::Successor);
}

#[test]
fn stuck_archives_do_not_block_the_others() {
    let mut fleet = fleet_with(&[&[600, 200, 100, 0], &[500]]);
    fleet.set_damage(ArchiveId(2), Some(Damage::Missing));
    let drain = start_drain(&mut fleet, A, None);
    settle(&mut fleet);
    let stuck = [(WaitReason::ArchiveDamaged, ArchiveId(2).into(), None), (WaitReason::NoRoom, ArchiveId(1).into(), None)];
    assert_eq!(waits(&fleet, drain), stuck);
    let Progress { remaining, estimated_end, .. } = progress(&fleet, drain);
    assert_eq!((remaining, estimated_end), (Amount { archives: 2, bytes: 800 }, None));
}

#[test]
fn drain_waits_for_window_slots_and_retries() {
    let mut fleet = fleet_with(&[&[100], &[100], &[]]);
    let drain = start_drain(&mut fleet, A, Some(C));
    let opens_at = close_window(&mut fleet);
    assert_eq!(waits(&fleet, drain), [(WaitReason::OutsideWindow, Fleet::DESTINATION.into(), Some(opens_at))]);
    set_balancing(&mut fleet, Balancing { concurrency: 1, ..Balancing::default() });
    let other = fleet.start_move(ArchiveId(2), C);
    assert_eq!(waits(&fleet, drain), [(WaitReason::ConcurrencyLimit, Fleet::DESTINATION.into(), None)]);
    fleet.advance_move(other, Stage::Ended(End::Failed(Failure::TargetFull)));
    assert_eq!(waits(&fleet, drain), [(WaitReason::RecentFailure, C.into(), Some(fleet.now.plus_ms(timeout_ms())))]);
}

#[test]
fn estimate_follows_the_rate_and_adds_the_cleanup() {
    let mut fleet = fleet_with(&[&[100; 4], &[]]);
    let drain = start_drain(&mut fleet, A, None);
    let (start, delay_ms) = (fleet.now, Policy::default().cleanup_delay_ms());
    assert_eq!(progress(&fleet, drain).estimated_end, None);
    for _ in 0..2 {
        lead(&mut fleet);
        assert_eq!(waits(&fleet, drain), []);
        fleet.wait_ms(1_000);
        active_moves(&fleet).into_iter().for_each(|id| fleet.advance_move(id, Stage::Switched));
        assert_eq!(progress(&fleet, drain).estimated_end, Some(start.plus_ms(2_000 + delay_ms)));
    }
    assert_eq!(waits(&fleet, drain), [(WaitReason::CleanupDelay, MoveId(3).into(), Some(fleet.now.plus_ms(delay_ms)))]);
}

#[test]
fn move_names_what_it_waits_for() {
    let mut fleet = fleet_with(&[&[100], &[]]);
    let id = fleet.start_move(ArchiveId(1), B);
    let wait = |fleet: &Fleet| {
        plan::drain::move_waiting_on(fleet.state(), fleet.archive_move(id)).map(|wait| (wait.reason, wait.object))
    };
    assert_eq!(wait(&fleet), None);
    fleet.set_condition(B, OFFLINE);
    assert_eq!(wait(&fleet), Some((WaitReason::TargetOffline, B.into())));
    fleet.set_condition(B, store_point::Report::Online);
    fleet.advance_move(id, Stage::Switched);
    assert_eq!(wait(&fleet), Some((WaitReason::CleanupDelay, id.into())));
    fleet.set_damage(ArchiveId(1), Some(Damage::Missing));
    assert_eq!(wait(&fleet), Some((WaitReason::CopyNeeded, ArchiveId(1).into())));
    fleet.set_damage(ArchiveId(1), None);
    fleet.advance_move(id, Stage::Cleaned);
    assert_eq!(wait(&fleet), None);
}

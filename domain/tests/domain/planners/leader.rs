use bursar_domain::{
    Actor, ArchiveId, AuthorityNodeId, DeviceId, Epoch, LedgerTime, ServerId, State,
    archive::{DAY_MS, Status},
    archive_move::{self, End, Failure, Move},
    cluster, device,
    encoding::encode,
    plan::archives::{FINISHED_MOVES_MAX, FINISHED_MS_MAX, plan, plan_with_heartbeats, without_unsafe_cleanups},
};

use super::*;

const ARCHIVE: ArchiveId = ArchiveId(1);
const MOVE: MoveId = MoveId(1);

fn moving() -> Fleet {
    let mut fleet = fleet_with(&[&[100], &[]]);
    fleet.start_move(ARCHIVE, B);
    fleet
}

fn next_stage(fleet: &mut Fleet) -> Stage {
    lead(fleet);
    fleet.archive_move(MOVE).stage
}

#[test]
fn only_destinations_with_archives_are_sampled() {
    let mut fleet = fleet_with(&[&[], &[]]);
    let other = fleet.add_destination();
    let server = fleet.add_server(other);
    fleet.add_store_point(server);
    for id in [A, B, C] {
        fleet.set_space(id, 1_000, 900);
    }
    assert_eq!(commands(&fleet), []);
    fleet.add_archive(A, 100);
    for _ in 0..2 {
        assert_eq!(commands(&fleet), [store_point::Command::Sample { store_points: vec![A, B] }.into()]);
        lead(&mut fleet);
        assert_eq!(commands(&fleet), []);
        fleet.wait_ms(HOUR_MS);
    }
}

#[test]
fn verified_move_fails_if_its_source_never_confirms() {
    let (mut fleet, verified) = (moving(), Stage::Verified { digest: Fleet::DIGEST });
    fleet.advance_move(MOVE, verified);
    fleet.wait_ms(timeout_ms() - 1);
    assert_eq!(next_stage(&mut fleet), verified);
    fleet.wait_ms(1);
    assert_eq!(next_stage(&mut fleet), Stage::Ended(End::Failed(Failure::SourceUnavailable)));
}

#[test]
fn cleanup_waits_until_the_home_has_answered_the_leader() {
    let mut fleet = moving();
    fleet.advance_move(MOVE, Stage::Switched);
    let (state, home) = (fleet.state(), fleet.archive(ARCHIVE).home.server);
    let now = state.time().plus_ms(HOUR_MS);
    let cleanup = archive_move::Command::Clean { moves: vec![MOVE] }.into();
    let planned = || plan(state, LedgerTime { clock: now, ledger: now });
    assert!(without_unsafe_cleanups(state, planned(), |server| server.id == home).contains(&cleanup));
    assert!(!without_unsafe_cleanups(state, planned(), |server| server.id != home).contains(&cleanup));
    let time = LedgerTime { clock: now, ledger: now };
    assert!(plan_with_heartbeats(state, time, |server| server.id == home).contains(&cleanup));
    assert!(!plan_with_heartbeats(state, time, |server| server.id != home).contains(&cleanup));
}

#[test]
fn move_fails_after_the_timeout_or_an_abandonment() {
    for (store_point, failure) in [(A, Failure::SourceUnavailable), (B, Failure::TargetUnavailable)] {
        let mut fleet = moving();
        fleet.wait_ms(HOUR_MS);
        fleet.set_condition(store_point, OFFLINE);
        let mut abandoned = fleet.clone();
        fleet.wait_ms(timeout_ms() - 1);
        assert_eq!(next_stage(&mut fleet), Stage::Planned);
        fleet.wait_ms(1);
        assert_eq!(next_stage(&mut fleet), Stage::Ended(End::Failed(failure)));

        abandoned.run(ADMINISTRATOR, store_point::Command::Abandon { store_point });
        assert_eq!(next_stage(&mut abandoned), Stage::Ended(End::Failed(failure)));
        assert_eq!(matches!(abandoned.archive(ARCHIVE).status, Status::Lost { .. }), store_point == A);
    }
}

#[test]
fn move_of_a_former_epoch_fails() {
    let mut fleet = moving();
    fleet.run(Actor::Founder, cluster::Command::Recover { epoch: Epoch(2), survivor: AuthorityNodeId(1), setup_secret: None });
    assert_eq!(next_stage(&mut fleet), Stage::Ended(End::Failed(Failure::Restored)));
}

#[test]
fn move_to_a_draining_target_is_obsolete() {
    let mut fleet = moving();
    start_drain(&mut fleet, B, None);
    assert_eq!(next_stage(&mut fleet), Stage::Ended(End::Obsolete));
}

#[test]
fn move_of_a_cancelled_drain_is_obsolete() {
    let mut fleet = fleet_with(&[&[100], &[]]);
    let drain = start_drain(&mut fleet, A, None);
    assert_eq!(next_stage(&mut fleet), Stage::Planned);
    fleet.run(ADMINISTRATOR, drain::Command::Cancel { drain });
    assert_eq!(next_stage(&mut fleet), Stage::Ended(End::Obsolete));
}

#[test]
fn move_that_waits_for_a_machine_takes_no_slot() {
    let mut fleet = fleet_with(&[&[100, 100], &[], &[]]);
    set_balancing(&mut fleet, Balancing { concurrency: 1, ..Balancing::default() });
    start_drain(&mut fleet, A, None);
    lead(&mut fleet);
    assert_eq!(commands(&fleet), []);
    fleet.set_condition(fleet.archive_move(MOVE).route.to.store_point, OFFLINE);
    lead(&mut fleet);
    assert_eq!(active_moves(&fleet).len(), 2);
}

#[test]
fn empty_server_retires_without_any_archive() {
    let (mut fleet, server) = (Fleet::new(1, 2), ServerId(1));
    let options = Options { successor: None, retire: true };
    fleet.run(ADMINISTRATOR, drain::Command::Start { source: Storage::Server(server), options });
    settle(&mut fleet);
    assert!(!fleet.state().servers().get(server).unwrap().is_present());
}

#[test]
fn leftover_is_cleaned_and_its_move_forgotten_in_time() {
    let mut fleet = moving();
    fleet.advance_move(MOVE, Stage::Switched);
    fleet.wait_ms(Policy::default().cleanup_delay_ms() - 1);
    assert_eq!(commands(&fleet), []);
    fleet.wait_ms(1);
    assert_eq!(commands(&fleet), [archive_move::Command::Clean { moves: vec![MOVE] }.into()]);
    fleet.advance_move(MOVE, Stage::Cleaned);
    fleet.wait_ms(FINISHED_MS_MAX);
    assert_eq!(commands(&fleet), []);
    fleet.wait_ms(1);
    assert_eq!(commands(&fleet), [archive_move::Command::Forget { moves: vec![MOVE] }.into()]);
}

#[test]
fn oldest_finished_moves_beyond_the_limit_are_forgotten() {
    let mut fleet = moving();
    fleet.advance_move(MOVE, Stage::Cleaned);
    let copies =
        (2..=FINISHED_MOVES_MAX as u64 + 1).map(|id| encode(&Move { id: MoveId(id), ..fleet.archive_move(MOVE).clone() }));
    fleet.ledger.state = State::import(fleet.state().export().chain(copies)).unwrap();
    assert_eq!(commands(&fleet), [archive_move::Command::Forget { moves: vec![MOVE] }.into()]);
}

#[test]
fn archive_is_deleted_only_when_clock_and_ledger_agree() {
    let mut fleet = fleet_with(&[&[100]]);
    fleet.run(ADMINISTRATOR, device::Command::Deactivate { device: DeviceId(1) });
    for days in [365, 20] {
        let time = LedgerTime { clock: fleet.now.plus_ms(days * DAY_MS - 1), ledger: fleet.now.plus_ms(1_000 * DAY_MS) };
        assert_eq!(plan::archives::plan(fleet.state(), time), []);
        fleet.wait_ms(days * DAY_MS);
        assert!(lead(&mut fleet));
    }
    assert_eq!(fleet.archive(ARCHIVE).status, Status::Deleting);
}

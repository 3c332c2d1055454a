//! The planners for archives. Their commands pass through `decide`, and the tests report as the servers would.

#![allow(clippy::unwrap_used, reason = "a failed unwrap fails the test")]

mod balance;
mod capacity;
mod drains;
mod leader;
mod mirrors;
mod properties;
mod scale;

use bursar_domain::{
    Command, DrainId, LedgerTime, MoveId, ObjectRef, StorePointId, Timestamp,
    archive::{self, Policy},
    archive_move::{self, Stage},
    destination::{self, Balancing, DailyWindow},
    drain::{self, Options, Storage},
    plan::{
        self,
        balance::{Obstacle, Plan},
    },
    store_point::{self, OfflineReason, Quota},
};
use bursar_testing::{ADMINISTRATOR, Fleet};

const A: StorePointId = StorePointId(1);
const B: StorePointId = StorePointId(2);
const C: StorePointId = StorePointId(3);
const OFFLINE: store_point::Report = store_point::Report::Offline(OfflineReason::Missing);
const HOUR_MS: u64 = archive::DAY_MS / 24;

/// Store points with a quota of 1,000 bytes, each on its own server, and archives of these sizes.
fn fleet_with(sizes: &[&[u64]]) -> Fleet {
    let mut fleet = Fleet::new(sizes.len() as u64, 1);
    for (id, sizes) in (1..).map(StorePointId).zip(sizes) {
        set_quota(&mut fleet, id, 1_000);
        for bytes in *sizes {
            fleet.add_archive(id, *bytes);
        }
    }
    fleet
}

fn edit(fleet: &mut Fleet, store_point: StorePointId, change: store_point::Change) {
    fleet.run(ADMINISTRATOR, store_point::Command::Edit { store_point, change });
}

fn set_quota(fleet: &mut Fleet, store_point: StorePointId, bytes: u64) {
    edit(fleet, store_point, store_point::Change { quota: Some(Quota::Bytes(bytes)), ..Default::default() });
}

fn set_balancing(fleet: &mut Fleet, balancing: Balancing) {
    let change = destination::Change { balancing: Some(balancing), ..Default::default() };
    fleet.run(ADMINISTRATOR, destination::Command::Edit { destination: Fleet::DESTINATION, change });
}

/// Sets a window that opens in about two hours, and returns that time.
fn close_window(fleet: &mut Fleet) -> Timestamp {
    let hour = fleet.now.0 / HOUR_MS + 2;
    let minute = |hour: u64| u16::try_from(hour % 24 * 60).unwrap();
    let window = Some(DailyWindow { from_minute: minute(hour), to_minute: minute(hour + 1) });
    set_balancing(fleet, Balancing { window, ..Balancing::default() });
    Timestamp(hour * HOUR_MS)
}

fn start_drain(fleet: &mut Fleet, source: StorePointId, successor: Option<StorePointId>) -> DrainId {
    let id = DrainId(fleet.state().next().drain);
    let options = Options { successor: successor.map(Storage::StorePoint), retire: false };
    fleet.run(ADMINISTRATOR, drain::Command::Start { source: Storage::StorePoint(source), options });
    id
}

fn dry_run(fleet: &Fleet) -> Plan {
    plan::balance::plan(fleet.state(), Fleet::DESTINATION, fleet.now, 100).unwrap()
}

fn routes(plan: &Plan) -> Vec<(u64, StorePointId, StorePointId)> {
    plan.moves.iter().map(|planned| (planned.bytes, planned.from, planned.to)).collect()
}

#[track_caller]
fn assert_rejected(plan: &Plan, object: impl Into<ObjectRef>, reason: Obstacle) {
    let expected = plan::balance::Rejected { object: object.into(), reason };
    assert!(plan.rejected.listed().contains(&expected), "{expected:?} is not in {:?}", plan.rejected);
}

fn commands(fleet: &Fleet) -> Vec<Command> {
    plan::archives::plan(fleet.state(), LedgerTime { clock: fleet.now, ledger: fleet.now })
}

/// Applies the leader's commands, and checks that each changes the state. Returns whether there were any.
fn lead(fleet: &mut Fleet) -> bool {
    let (commands, planned_on) = (commands(fleet), fleet.state().clone());
    for command in &commands {
        assert!(bursar_domain::would_change_at(&planned_on, fleet.now, Fleet::LEADER, command), "{command} changes nothing");
        fleet.run(Fleet::LEADER, command.clone());
    }
    !commands.is_empty()
}

fn active_moves(fleet: &Fleet) -> Vec<MoveId> {
    archive_move::active(fleet.state(), Fleet::DESTINATION).map(|row| row.id).collect()
}

/// Completes the moves that the leader plans until it plans nothing.
fn settle(fleet: &mut Fleet) {
    for _ in 0..100 {
        if !lead(fleet) {
            return;
        }
        for id in active_moves(fleet) {
            fleet.advance_move(id, Stage::Cleaned);
        }
    }
    panic!("the leader still plans {:?}", commands(fleet));
}

fn timeout_ms() -> u64 {
    Policy::default().move_timeout_ms()
}

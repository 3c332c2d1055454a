#![allow(clippy::disallowed_types, reason = "the test measures time")]

use std::time::{Duration, Instant};

use bursar_domain::{
    ArchiveGuid, ArchiveId, DestinationId, DeviceId, Name, ServerGuid, ServerId, State,
    archive::{Archive, CopyId, Location, Size},
    destination::Destination,
    encoding::encode,
    store_point::StorePoint,
};
use bursar_testing::Dice;

use super::*;

const STORE_POINTS: u64 = 10_000;
const ARCHIVES_EACH: u64 = 100;
const PER_SERVER: u64 = 10;
const GIB: u64 = 1 << 30;

/// Copies the rows of a small fleet, because commands would take much longer. Usage is between 0 and 80 %.
fn large_state(fleet: &Fleet, destinations: u64) -> State {
    let state = fleet.state();
    let name = |id: u64| Name::parse("name", &format!("copy-{id}")).unwrap();
    let server_of = |store_point: u64| ServerId((store_point - 1) / PER_SERVER + 1);
    let destination_of = |server: ServerId| DestinationId((server.0 - 1) % destinations + 1);
    let destinations = (1..=destinations).map(|id| {
        let row = Destination::clone(state.destinations().first().unwrap());
        encode(&Destination { id: DestinationId(id), name: name(id), ..row })
    });
    let servers = (1..=STORE_POINTS / PER_SERVER).map(|id| {
        let mut row = (**state.servers().first().unwrap()).clone();
        (row.id, row.name, row.destination) = (ServerId(id), name(id), destination_of(ServerId(id)));
        row.facts.guid = ServerGuid(u128::from(id).to_be_bytes());
        encode(&row)
    });
    let store_points = (1..=STORE_POINTS).map(|id| {
        let mut row = StorePoint::clone(state.store_points().first().unwrap());
        (row.id, row.name, row.server) = (StorePointId(id), name(id), server_of(id));
        row.inventory.space.as_mut().unwrap().file_system = id;
        encode(&row)
    });
    let mut dice = Dice::new(1);
    let archives = (1..=STORE_POINTS * ARCHIVES_EACH).map(|id| {
        let (row, store_point) = (fleet.archive(ArchiveId(1)).clone(), (id - 1) / ARCHIVES_EACH + 1);
        let (server, guid) = (server_of(store_point), ArchiveGuid(u128::from(id).to_be_bytes()));
        let home = Location { server, store_point: StorePointId(store_point), copy: CopyId { guid, ..row.home.copy } };
        let size = Size { bytes: dice.below((store_point * 37 % 80 + 1) * 20 * GIB / ARCHIVES_EACH), objects: 1 };
        encode(&Archive { id: ArchiveId(id), guid, device: DeviceId(id), destination: destination_of(server), home, size, ..row })
    });
    State::import(state.export().chain(destinations).chain(servers).chain(store_points).chain(archives)).unwrap()
}

/// Every tenth store point drains.
fn with_drains(fleet: &Fleet, state: &State) -> State {
    let mut fleet = fleet.clone();
    fleet.ledger.state = state.clone();
    for id in (1..=STORE_POINTS).step_by(10) {
        start_drain(&mut fleet, StorePointId(id), None);
    }
    fleet.ledger.state
}

#[track_caller]
fn timed<T>(what: &str, work: impl FnOnce() -> T) -> T {
    let start = Instant::now();
    let (result, time) = (work(), start.elapsed());
    println!("  {what}: {time:.1?}");
    assert!(time < Duration::from_secs(2), "{what} took {time:?}");
    result
}

#[test]
#[ignore = "slow: runs in make test-full"]
fn million_archives_are_planned_in_two_seconds() {
    let mut fleet = Fleet::new(1, 1);
    fleet.add_archive(A, 0);
    fleet.set_space(A, 1_000 * GIB, 200 * GIB);
    set_balancing(&mut fleet, Balancing { concurrency: 64, ..Balancing::default() });
    let time = LedgerTime { clock: fleet.now, ledger: fleet.now };
    for destinations in [1, 100] {
        let start = Instant::now();
        let state = large_state(&fleet, destinations);
        println!("{destinations} destinations, {} archives, built in {:.1?}", state.archives().len(), start.elapsed());
        for (kind, state) in [("drains", with_drains(&fleet, &state)), ("balancing", state)] {
            let commands = timed(&format!("leader, {kind}"), || plan::archives::plan(&state, time));
            assert!(matches!(commands[0], Command::Move(archive_move::Command::Plan { .. })));
            let plan = timed(&format!("dry run, {kind}"), || plan::balance::plan(&state, Fleet::DESTINATION, fleet.now, 100));
            assert!(!plan.unwrap().moves.is_empty());
            timed("placement", || plan::placement::choose(&state, Fleet::DESTINATION)).unwrap();
        }
    }
}

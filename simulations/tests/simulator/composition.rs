//! The production programs get their whole environment through interfaces: a fleet runs on one thread in virtual time, without
//! sockets, other threads or RocksDB. Dropping the future of a machine ends everything that it has started.

mod fleet;

use fleet::{Fleet, wait_for_all_tasks};

#[tokio::test(start_paused = true)]
async fn fleet_runs_and_restarts_in_a_simulated_environment() {
    let (fleet, running) = Fleet::found().await;
    for machine in running {
        machine.end().await;
    }
    wait_for_all_tasks().await;

    let _running = fleet.run();
    fleet.wait_until_ready().await;
}

#[tokio::test(start_paused = true)]
async fn dropping_a_machine_ends_all_its_tasks() {
    let (fleet, running) = Fleet::found().await;
    let readers = fleet.read_past_and_events().await;
    drop(running);
    drop(readers);
    wait_for_all_tasks().await;

    // It also releases everything that the next start needs: locks, ports and engines.
    let mut running = fleet.run();
    fleet.wait_until_ready().await;
    // The other two nodes are a majority.
    running.remove(0);
    fleet.create_site("Cork").await;
}

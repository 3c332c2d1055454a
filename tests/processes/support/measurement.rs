//! The settings and the node of long measurements.

use super::Fleet;

/// The number in an environment variable.
pub fn setting(name: &str, default: u64) -> u64 {
    std::env::var(name)
        .map_or(default, |value| value.parse().unwrap_or_else(|_| panic!("{name} must be a whole number: {value}")))
}

/// Starts a cluster of one node with the program in `SOAK_PROGRAM`, or else the one under test.
pub async fn start_node() -> Fleet {
    let mut fleet = Fleet::single_node_never_started();
    if let Some(program) = std::env::var_os("SOAK_PROGRAM") {
        fleet.node_mut(1).program = program.into();
    }
    fleet.restart(1);
    fleet.create_administrator().await;
    fleet
}

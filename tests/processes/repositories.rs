//! Backups with real restic.

pub mod device_life;
mod import;
mod kit;
mod large_repositories;
pub mod restic;
mod restic_damage;
pub mod restic_faults;
mod restic_history;
mod restic_neighbours;
mod restic_traps;
mod restore_points;

//! Archives, their mirrors, and their moves between store points.

pub mod archives;
pub mod backup_days;
pub mod balance;
pub mod drains;
pub mod last_backups;
pub mod mirrors;
pub mod moves;
pub mod protection;
pub mod repositories;
pub mod unknown_copies;

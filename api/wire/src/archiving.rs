//! Archives, their mirrors, and their moves between store points.

pub mod archives;
pub mod backup_days;
pub mod balance;
#[doc(hidden)]
pub mod device_protection;
pub mod drains;
pub mod last_backups;
pub mod mirrors;
pub mod moves;
pub mod protection;
#[doc(hidden)]
pub mod report;
pub mod repositories;
pub mod unknown_copies;

//! Archives, and their moves between store points.

pub mod archives;
pub mod balance;
pub mod drains;
pub mod moves;
pub mod repositories;
pub mod unknown_copies;

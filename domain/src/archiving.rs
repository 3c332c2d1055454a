//! Archives, their moves between store points, and their mirrors in other destinations.

pub mod archive;
pub mod archive_move;
#[doc(hidden)]
pub mod device_protection;
pub mod drain;
pub mod mirror;
pub mod repository;
pub mod unknown_copy;

//! Archives, and their moves between store points.

pub mod archive;
pub mod archive_move;
pub mod drain;
pub mod repository;
pub mod unknown_copy;

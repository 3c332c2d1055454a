//! The Raft log: storage for openraft, purging, and repairs at startup.

pub(crate) mod repair;
pub(crate) mod retention;
pub(crate) mod startup_repair;
pub(crate) mod store;

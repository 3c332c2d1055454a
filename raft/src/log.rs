//! The Raft log: storage for openraft, purging, and the repair of a damaged end.

pub(crate) mod repair;
pub(crate) mod retention;
pub(crate) mod store;

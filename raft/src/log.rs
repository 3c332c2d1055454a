//! The Raft log: storage for openraft, reads for the state machine, purging, and the repair of a damaged end.

pub(crate) mod committed;
pub(crate) mod repair;
pub(crate) mod retention;
pub(crate) mod store;

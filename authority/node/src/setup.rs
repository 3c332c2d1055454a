//! Prepares the data directory of a node that does not run.

pub(crate) mod init;
pub(crate) mod join;
pub(crate) mod set_peers;

//! Limits on the resources that clients can fill: memory, cores, transfers and objects.

pub(crate) mod buffers;
pub(crate) mod computations;
mod objects;
pub(crate) mod transfers;

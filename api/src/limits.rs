//! Limits on the resources that clients can fill: memory, transfers and objects.

pub(crate) mod buffers;
mod objects;
pub(crate) mod transfers;

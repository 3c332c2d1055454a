//! The conventions that all routes share.

pub mod cookie;
pub(crate) mod decoders;
pub mod limits;
pub mod page;
pub mod problem;
pub mod query;

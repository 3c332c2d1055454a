//! The conventions that all routes share.

pub mod cookie;
pub mod limits;
pub mod page;
pub mod problem;
pub mod query;

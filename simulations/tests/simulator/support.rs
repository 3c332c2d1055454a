//! What several modules of tests share.

pub mod callers;
pub mod plan_items;
pub mod program;

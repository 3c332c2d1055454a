//! The authority itself: the cluster, its nodes, and its long-running operations.

pub mod authority_node;
pub mod cluster;
pub mod join_token;
pub mod operation;

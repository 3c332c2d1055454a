//! The cluster of authority nodes: its nodes, status, certificates, backups and operations.

pub mod activity;
pub mod backups;
pub mod certificates;
pub mod cluster;
pub mod license;
pub mod operations;
pub mod retention;
pub mod status;
pub mod support_bundle;

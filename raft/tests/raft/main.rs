//! Clusters of nodes in one process, with real sockets and TLS and in-memory engines.

#![allow(clippy::unwrap_used, reason = "a failed unwrap fails the test")]

mod addresses;
mod catching_up;
mod checkpoints;
mod clocks;
mod disturbance;
mod failover;
mod failures;
mod founding;
mod impersonation;
mod leader_requests;
mod leadership;
mod levels;
mod partitions;
mod readiness;
mod removal;
mod support;
mod upgrades;

//! Clusters of nodes in one process, with TLS over an in-memory network, and in-memory engines. Time is paused, so a busy
//! machine causes no election.

#![allow(clippy::unwrap_used, reason = "a failed unwrap fails the test")]

mod addresses;
mod catching_up;
mod checkpoints;
mod clocks;
mod failover;
mod failures;
mod founding;
mod gate;
mod impersonation;
mod leader_requests;
mod leadership;
mod levels;
mod openraft_suite;
mod partitions;
mod readiness;
mod removal;
mod restarts;
mod support;
mod upgrades;

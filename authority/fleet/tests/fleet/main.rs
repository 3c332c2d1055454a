//! The control port of authority nodes: real authority nodes over in-memory storage, network and disks, with a paused clock.
//! The storage servers are test doubles that speak the protocol.

#![allow(clippy::unwrap_used, reason = "a test may panic")]

mod admission;
mod archives;
mod cluster;
mod failure_detection;
mod feed;
mod feed_catch_up;
mod health;
mod joining;
mod machine;
mod renewal;
mod requests;
mod upgrades;

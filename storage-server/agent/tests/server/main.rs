//! A storage server from the authority's side: real TLS, with an in-memory network and paused time.

#![allow(clippy::unwrap_used, reason = "a panic shows the failing line")]

mod addresses;
mod adoption;
mod archives;
mod event_feed;
mod failover;
mod heartbeats;
mod ports;
mod store_points;
mod support;
mod upgrades;

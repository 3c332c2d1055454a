//! The data path on temporary directories and an in-memory network, with paused time.

#![allow(clippy::unwrap_used, reason = "a failed unwrap fails the test")]

mod devices;
mod faults;
mod inventory;
mod leftovers;
mod merges;
mod mirrors;
mod moves;
mod store;
mod support;

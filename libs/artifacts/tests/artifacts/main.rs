//! Storing artifacts in parts, and their transfer between machines on an in-memory network.

#![allow(clippy::unwrap_used, reason = "a failed unwrap fails the test")]

mod store;
mod support;
mod transfer;

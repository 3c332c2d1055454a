//! The commands against a scripted API server.

#![allow(clippy::unwrap_used, reason = "a test fails on unexpected values")]

mod archive_objects;
mod archives;
mod commands;
mod completion;
mod export;
mod fleet;
mod harness;
mod levels;
mod mirrors;
mod releases;
mod upgrades;
mod users;

//! The `bursar` program.
//!
//! The two kinds of machine are in [`bursar_node`] and [`bursar_storage_server`], and the commands for operators in
//! [`bursar_cli`]. This crate has the command line, the commands that work on a data directory, the demo, the doctor, and the
//! code that continues with another version of the program.

pub mod arguments;
pub mod authority;
// The demo starts this executable, which exists only with RocksDB.
#[cfg(feature = "rocksdb")]
pub mod demo;
pub mod directory_owner;
pub mod doctor;
#[doc(hidden)]
pub mod joining;
pub mod logging;
pub mod man_pages;
pub mod program;
pub mod readiness;
mod service;
#[doc(hidden)]
pub mod setup;
pub mod signals;
pub mod storage_server;

pub use bursar_host::{World, advice, clones, license};

//! The `bursar` program.
//!
//! Most of the work is done in the other crates. This one has the composition roots (authority node, storage server, demo), the
//! files that an authority node keeps about itself, the commands of storage servers, the doctor, and the code that continues with
//! another version of the program.

pub mod advice;
pub mod arguments;
pub mod authority;
pub mod clones;
// The demo starts this executable, which exists only with RocksDB.
#[cfg(feature = "rocksdb")]
pub mod demo;
pub mod directory_owner;
pub mod doctor;
pub mod license;
pub mod logging;
pub mod man_pages;
pub mod program;
pub mod readiness;
pub mod signals;
pub mod storage_server;
mod world;

pub use world::World;

//! Fixtures for the tests of all crates. Use them only in integration tests of the crates that this one depends on: their unit
//! tests would see two copies of each type.
//!
//! | feature | contents |
//! |---|---|
//! | | [`Dice`], [`Ledger`], random histories ([`History`]), a [`Fleet`] with archives, and commands with default values such as [`Founding`] |
//! | `net` | [`TestClock`], [`MemoryNetwork`], [`TaskBlocking`], certificates ([`ClusterCa`]), [`until`] |
//! | `raft` | authority nodes with in-memory stores ([`Disk`]) |
//!
//! ```
//! use bursar_testing::{History, Ledger};
//!
//! let (mut history, mut ledger) = (History::new(7), Ledger::default());
//! for _ in 0..100 {
//!     let proposal = history.next(&ledger.state);
//!     ledger.put(&proposal);
//! }
//! assert_eq!(ledger.state.revision().0, ledger.journal.len() as u64);
//! ```

#![allow(clippy::unwrap_used, reason = "a failed unwrap fails the test")]

#[cfg(feature = "net")]
mod blocking;
#[cfg(feature = "net")]
mod certificates;
#[cfg(feature = "net")]
mod clock;
mod commands;
mod dice;
mod history;
mod ledger;
#[cfg(feature = "net")]
mod network;
#[cfg(feature = "raft")]
mod node;
#[cfg(feature = "net")]
mod wait;

#[cfg(feature = "net")]
pub use blocking::TaskBlocking;
#[cfg(feature = "net")]
pub use certificates::ClusterCa;
#[cfg(feature = "net")]
pub use clock::TestClock;
pub use commands::{
    ADMINISTRATOR, CLUSTER, Founding, LICENSE_KEY, admission, create_site, findings, first_token, node_facts, server_program,
    submission,
};
pub use dice::Dice;
pub use history::{Fleet, History, SETUP_SECRET};
pub use ledger::Ledger;
#[cfg(feature = "net")]
pub use network::MemoryNetwork;
#[cfg(feature = "raft")]
pub use node::{Disk, admit, found, init_logging, submit, until_state, until_voting};
#[cfg(feature = "net")]
pub use wait::{TIMEOUT, until, until_with_backoff};

//! A storage server, composed from the parts in [`bursar_agent`] and the environment in [`bursar_host::World`].
//!
//! [`make`] initialises a data directory, [`issue`] replaces its connection string, and [`run()`] runs the server. Nothing here
//! prints: the commands are in the `bursar` program.

mod advice;
mod run;
mod setup;

pub use run::{RunError, run, run_command};
#[doc(hidden)]
pub use setup::join;
pub use setup::{StorageServerError, issue, make};

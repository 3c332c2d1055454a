//! This program: its version, and how a machine continues with another one.
//!
//! | module | purpose |
//! |---|---|
//! | `owner` | lets root act as the owner of a data directory |
//! | `predecessor` | waits for the lock and the ports of the process that ran the machine before |
//! | `select` | `bursar select-version`: chooses the version that runs a machine |
//! | `self_test` | `bursar self-test`: shows that this version works on a machine |
//! | `start` | selects the version that runs a machine, and replaces this process with it |
//! | `trial` | runs a new version as a child process until it has proved to work, and returns to this one if it does not |
//! | `output` | passes on the standard error of that process, and keeps its last lines |

mod output;
mod owner;
mod predecessor;
mod select;
mod self_test;
mod start;
mod trial;

use std::{ffi::OsString, path::PathBuf, sync::LazyLock};

use bursar_host::program::{INSTALLED_VERSION, installed_version, version_number};

pub use bursar_host::program::{Ended, facts, version, was_started_by_another};
pub use predecessor::with_bind_retries;
pub use select::{SelectError, select_command};
pub use self_test::{SelfTestFailure, self_test_command};
pub use start::{Start, continue_offline_command, continue_with_selected, start};

/// Set in a process that another version has started on trial: the pid of that process.
const SUPERVISOR: &str = "BURSAR_SUPERVISOR";

/// Read at the start, before a package manager can replace the file.
static INSTALLED_PROGRAM: LazyLock<Option<PathBuf>> = LazyLock::new(bursar_installer::installed_program);

/// The environment that tells another version about the installed program.
fn installed_variables() -> Vec<(&'static str, OsString)> {
    let program = INSTALLED_PROGRAM.clone().map(|path| (bursar_installer::INSTALLED_PROGRAM, path.into()));
    [(INSTALLED_VERSION, installed_version().to_string().into())].into_iter().chain(program).collect()
}

//! This program: its version, and how a machine continues with another one.
//!
//! | module | purpose |
//! |---|---|
//! | `predecessor` | waits for the lock and the ports of the process that ran the machine before |
//! | `self_test` | `bursar self-test`: shows that this version works on a machine |
//! | `start` | selects the version that runs a machine, and replaces this process with it |
//! | `trial` | runs a new version as a child process until it has proved to work, and returns to this one if it does not |
//! | `output` | passes on the standard error of that process, and keeps its last lines |

mod output;
mod predecessor;
mod self_test;
mod start;
mod trial;

use std::{env, ffi::OsStr};

use bursar_domain::{Version, server::ProgramFacts};
use bursar_releases::ProgramMark;

pub use predecessor::with_bind_retries;
pub use self_test::{SelfTestFailure, self_test_command};
pub use start::{Start, continue_offline_command, continue_with_selected, start};

/// Set in a process that the installed program was replaced with: the version of the installed program.
const INSTALLED_VERSION: &str = "BURSAR_INSTALLED_VERSION";
/// Set in a process that another version has started on trial: the pid of that process.
const SUPERVISOR: &str = "BURSAR_SUPERVISOR";

/// How a machine has ended without an error.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Ended {
    /// A signal requested it.
    Shutdown,
    /// It was ordered to switch to another version, and must be started again.
    Switch,
}

/// Version, platform and highest supported feature level of this program.
pub fn facts() -> ProgramFacts {
    ProgramFacts {
        version: version().to_owned(),
        platform: format!("{}-{}", env::consts::ARCH, env::consts::OS),
        supported: ProgramMark::of_this_program().level,
    }
}

/// The version of this program.
pub fn version() -> &'static str {
    ProgramMark::of_this_program().version
}

/// The version as numbers.
pub(crate) fn version_number() -> Version {
    Version::of_program(version()).expect("the version of a program starts with numbers")
}

/// Whether another version of the program has started this one: it was replaced with this one, or supervises it.
pub fn was_started_by_another() -> bool {
    env::var_os(INSTALLED_VERSION).is_some()
}

/// The version of the program that an administrator has installed: this one, unless it was replaced with another one.
pub(crate) fn installed_version() -> Version {
    let installed = env::var_os(INSTALLED_VERSION);
    installed.as_deref().and_then(OsStr::to_str).and_then(|version| version.parse().ok()).unwrap_or_else(version_number)
}

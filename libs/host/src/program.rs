//! The running program: its version, and why a machine stops running it.
//!
//! The version comes from the [`ProgramMark`] in the program's file, never from a constant, so that a copy with another mark
//! reports another version.

use std::{env, ffi::OsStr};

use bursar_domain::{Version, server::ProgramFacts};
use bursar_releases::ProgramMark;

/// Set in a process that the installed program was replaced with: the version of the installed program.
pub const INSTALLED_VERSION: &str = "BURSAR_INSTALLED_VERSION";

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
pub fn version_number() -> Version {
    Version::of_program(version()).expect("the version of a program starts with numbers")
}

/// Whether another version of the program has started this one: it was replaced with this one, or supervises it.
pub fn was_started_by_another() -> bool {
    env::var_os(INSTALLED_VERSION).is_some()
}

/// The version of the program that an administrator has installed: this one, unless it was replaced with another one.
pub fn installed_version() -> Version {
    let installed = env::var_os(INSTALLED_VERSION);
    installed.as_deref().and_then(OsStr::to_str).and_then(|version| version.parse().ok()).unwrap_or_else(version_number)
}

//! The program with the injected bugs, which `scripts/injected-bugs` builds.

use std::env;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Command, Stdio};

use super::CommandError;
use super::output::warn;
use crate::injected_bugs::INJECT;

/// Continues in the program with the injected bugs, with the same arguments, and builds it before if necessary. Returns only if
/// this is that program, or on an error.
pub(super) fn enter() -> Result<(), CommandError> {
    if INJECT.is_some() {
        return Ok(());
    }
    warn(format_args!("building the program with the injected bugs, unless it is up to date\n"));
    let script = Path::new(env!("CARGO_MANIFEST_DIR")).with_file_name("scripts").join("injected-bugs");
    let built = Command::new(&script).arg("build").stdin(Stdio::null()).stderr(Stdio::inherit()).output();
    let built = built.map_err(|source| CommandError::MissingSource { script, source })?;
    if !built.status.success() {
        return Err(CommandError::BuildFailed);
    }
    let program = String::from_utf8_lossy(&built.stdout);
    Err(CommandError::Process(Command::new(program.trim_end()).args(env::args_os().skip(1)).exec()))
}

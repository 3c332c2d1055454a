//! Advice printed after the error of a failed command, in the format of the API commands.

use std::{fmt, path::Path};

use bursar_net::shell::quoted_path;

/// Hint for certificate errors.
pub const CLOCK: &str = "Check that this machine's clock is right, then run the command again.";

/// The next step after an error.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Advice {
    /// A remedy, if the error does not contain one.
    hint: Option<&'static str>,
    next: String,
}

impl Advice {
    /// Advises to run a command.
    pub fn next(command: impl Into<String>) -> Self {
        Self { hint: None, next: command.into() }
    }

    /// Advises to check a data directory with the doctor, which shows related problems too.
    pub fn run_doctor(directory: &Path) -> Self {
        Self::next(format!("bursar doctor --dir {}", quoted_path(directory)))
    }

    /// Adds a remedy.
    #[must_use]
    pub fn with_hint(self, hint: &'static str) -> Self {
        Self { hint: Some(hint), ..self }
    }
}

impl fmt::Display for Advice {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(hint) = self.hint {
            writeln!(f, "hint: {hint}")?;
        }
        write!(f, "next: {}", self.next)
    }
}

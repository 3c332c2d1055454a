//! The progress of an upload or download.

use std::fmt;

use bursar_releases::ReleaseFile;
use bursar_wire::sizes;

use crate::{
    Console,
    failure::{Exit, Failure},
};

/// The size of a part. At one megabit per second, it still arrives before an attempt of the client times out.
pub(super) const PART_BYTES: u64 = 1 << 20;
/// A longer line may wrap, and could not be replaced.
const LINE_CHARACTERS_MAX: usize = 79;

/// Shows how much of a file was transferred, on a line that is removed at the end. Without a terminal, it shows nothing.
pub(super) struct Transfer<'c> {
    console: &'c mut Console,
    /// What was done, for instance `uploaded`.
    done: &'static str,
    file: &'c ReleaseFile,
    bytes: u64,
}

impl<'c> Transfer<'c> {
    pub fn new(console: &'c mut Console, done: &'static str, file: &'c ReleaseFile) -> Self {
        Self { console, done, file, bytes: 0 }
    }

    /// Shows that this number of bytes was transferred.
    pub fn show(&mut self, bytes: u64) -> Result<(), Failure> {
        self.bytes = bytes;
        if !self.console.interactive {
            return Ok(());
        }
        let line: String = self.to_string().chars().take(LINE_CHARACTERS_MAX).collect();
        self.console.replace_line(&line)
    }

    /// Adds to a failure how to continue, unless the transfer was refused.
    pub fn interrupted(&self, failure: Failure) -> Failure {
        match failure.exit {
            Exit::Failed | Exit::NoQuorum | Exit::Unreachable => {
                failure.with_detail(format!("{self}; run the command again to continue"))
            }
            _ => failure,
        }
    }
}

impl fmt::Display for Transfer<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { done, file, bytes, .. } = self;
        let percent = u128::from(*bytes) * 100 / u128::from(file.size.max(1));
        write!(f, "{percent} % of {} {done}: {}", sizes::display(file.size), file.name)
    }
}

impl Drop for Transfer<'_> {
    fn drop(&mut self) {
        if self.console.interactive {
            // If standard error is closed, there is nothing to remove.
            let _ = self.console.replace_line("");
        }
    }
}

//! The marker file of a data directory that was refused as a clone.
//!
//! Such a directory does not start again by itself. If it retried, it would take over at the next restart of the original, with
//! outdated data.

use std::path::{Path, PathBuf};

use bursar_net::{Cloned, Files};
use tracing::warn;

const MARKER_FILE: &str = "cloned";
const MARKER_BYTES_MAX: usize = 4 * 1024;

/// The exit code of a refused process. The systemd services do not restart after it.
pub const EXIT_CODE: u8 = 5;
/// The command that shows the alert.
pub const LIST_ALERTS: &str = "bursar alert list --filter kind=cloned_directory";

/// A data directory was refused as a clone, now or earlier.
#[derive(Debug, thiserror::Error)]
#[error(
    "{reason}. Delete this directory, and add the machine as a new one. Only a storage server can take over instead: stop the \
     other process permanently, and delete {}",
    marker.display()
)]
pub struct ClonedDirectory {
    reason: String,
    marker: PathBuf,
}

/// Records the refusal in the data directory.
pub fn record(files: &dyn Files, root: &Path, cloned: &Cloned) -> ClonedDirectory {
    let (reason, marker) = (cloned.to_string(), root.join(MARKER_FILE));
    if let Err(error) = files.write_atomic(&marker, format!("{reason}\n").as_bytes()) {
        warn!(%error, "cannot record that this data directory is a clone");
    }
    ClonedDirectory { reason, marker }
}

/// Fails if the data directory was refused earlier.
pub fn require_unmarked(files: &dyn Files, root: &Path) -> Result<(), ClonedDirectory> {
    let marker = root.join(MARKER_FILE);
    // The other files of a directory that cannot be read give the better error.
    if !files.exists(&marker).unwrap_or(false) {
        return Ok(());
    }
    let recorded = files.read_text(&marker, MARKER_BYTES_MAX).unwrap_or_else(|error| error.to_string());
    Err(ClonedDirectory { reason: format!("an earlier start was refused as a clone ({})", recorded.trim()), marker })
}

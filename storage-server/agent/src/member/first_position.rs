//! The journal position of the server's first projection: `first-position.toml` in the data directory.
//!
//! The server may have taken over the store points of another machine. That machine kept the seals that a full or read-only disk
//! refused in its own data directory. None of these seals is above this position.

use std::{path::PathBuf, sync::Arc};

use bursar_domain::Cursor;
use bursar_net::{Blocking, FileError, Files, read_versioned_toml, to_versioned_toml};
use serde::{Deserialize, Serialize};
use tracing::warn;

use crate::directory::DirectoryError;

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Contents {
    position: Cursor,
}

#[derive(Clone)]
pub(crate) struct FirstPositionFile {
    pub files: Arc<dyn Files>,
    pub path: PathBuf,
    pub blocking: Arc<dyn Blocking>,
}

impl FirstPositionFile {
    /// `None` if a version without this file has saved the first projection. If the file cannot be read, the result is `current`:
    /// a later position only makes devices ask for new tickets.
    pub(crate) async fn load(&self, current: Cursor) -> Option<Cursor> {
        let Self { files, path, .. } = self.clone();
        let read = move || {
            if files.exists(&path).is_ok_and(|exists| !exists) {
                return None;
            }
            let contents = read_versioned_toml::<Contents, DirectoryError>(&*files, &path, "the server works without it");
            let contents = contents.inspect_err(|error| warn!(%error, "cannot read the first position, refusing older tickets"));
            Some(contents.map_or(current, |contents| contents.position))
        };
        self.blocking.run(read).await.expect("reading a file does not panic")
    }

    pub(crate) async fn save(&self, position: Cursor) -> Result<(), FileError> {
        let Self { files, path, .. } = self.clone();
        let write = move || files.write_atomic(&path, to_versioned_toml(&Contents { position }).as_bytes());
        self.blocking.run(write).await.expect("writing a file does not panic")
    }
}

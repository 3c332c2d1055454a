//! Uploads the files of a release.

use std::{fs::File, io, os::unix::fs::FileExt, path::Path};

use bursar_releases::ReleaseFile;
use bursar_wire::{
    Client, ClientError,
    query::ReadQuery,
    releases::{Release, StoredFile},
};
use serde::Deserialize;

use super::transfer::{PART_BYTES, Transfer};
use crate::{failure::Failure, object::ApiObject, session::Session};

/// How often an upload may continue at another position, because another node answers than before.
const NODE_CHANGES_MAX: u32 = 8;

/// How much of each file of a release a node has.
#[derive(Deserialize)]
pub(super) struct StoredFiles {
    items: Vec<StoredFile>,
}

impl StoredFiles {
    /// Reads the list from the node that answers next.
    pub async fn read(client: &Client, release: &Release) -> Result<Self, ClientError> {
        client.get(&format!("{}/files", release.api_path()), &ReadQuery::default()).await?.json()
    }

    /// The stored bytes, from the start of the file.
    pub fn bytes_of(&self, file: &ReleaseFile) -> u64 {
        self.items.iter().find(|stored| stored.name == file.name).map_or(0, |stored| stored.stored_bytes)
    }
}

/// Uploads a file from `folder`, after the first `stored` bytes, which the node has already.
pub(super) async fn upload(
    session: &mut Session<'_>,
    release: &Release,
    folder: &Path,
    file: &ReleaseFile,
    mut stored: u64,
) -> Result<(), Failure> {
    let path = folder.join(&file.name);
    let unreadable = |error: io::Error| Failure::file("read", &path, &error);
    let content = File::open(&path).map_err(unreadable)?;
    let target = format!("{}/files/{}", release.api_path(), file.name);
    let client = session.client.clone();
    let mut transfer = Transfer::new(session.console, "uploaded", file);
    let mut node_changes = 0;
    while stored < file.size {
        transfer.show(stored)?;
        let mut part = vec![0; (file.size - stored).min(PART_BYTES) as usize];
        content.read_exact_at(&mut part, stored).map_err(unreadable)?;
        let sent = match client.put_part(&target, part, stored, file.size).await {
            Ok(now) => Ok(now.stored_bytes),
            Err(ClientError::Problem { problem, .. }) if problem.status == 409 && node_changes < NODE_CHANGES_MAX => {
                node_changes += 1;
                StoredFiles::read(&client, release).await.map(|files| files.bytes_of(file))
            }
            Err(error) => Err(error),
        };
        stored = sent.map_err(|error| transfer.interrupted(error.into()))?;
    }
    Ok(())
}

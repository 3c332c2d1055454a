//! Verifies a scheduled backup on the node that writes it.
//!
//! The node has none of the recipients' secret keys. So the backup gets one more recipient, whose secret key exists only in memory
//! and only until the file was read back.

use std::{
    io::{self, BufReader, Read},
    path::Path,
};

use bursar_backup::{BackupReader, PAGE_BYTES, ReadError, Recipient, SecretKeys};
use bursar_domain::Level;
use bursar_net::Files;

pub(super) struct BackupVerifier {
    keys: SecretKeys,
    supported: Level,
}

impl BackupVerifier {
    /// Adds a new key to the recipients of a backup. `supported` is the feature level of this program.
    pub(super) fn add_to(recipients: &mut Vec<Recipient>, supported: Level) -> Self {
        let (recipient, key_file) = SecretKeys::generate();
        recipients.push(recipient);
        Self { keys: key_file.parse().expect("a generated key is valid"), supported }
    }

    /// Rebuilds the ledger from the file in memory, like a restore. This blocks.
    pub(super) fn verify(self, files: &dyn Files, path: &Path) -> Result<(), ReadError> {
        let file = BufReader::with_capacity(PAGE_BYTES, FileReader { files, path, offset: 0 });
        BackupReader::open(file, &self.keys, self.supported)?.finish().map(drop)
    }
}

struct FileReader<'f> {
    files: &'f dyn Files,
    path: &'f Path,
    offset: u64,
}

impl Read for FileReader<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let part = self.files.read_at(self.path, self.offset, buffer.len()).map_err(io::Error::other)?;
        buffer[..part.len()].copy_from_slice(&part);
        self.offset += part.len() as u64;
        Ok(part.len())
    }
}

//! Reads a complete artifact from its start to its end.

use std::{
    io::{self, Cursor, Read},
    sync::Arc,
};

use bursar_domain::Hash;

use crate::directory::{BLOCK_BYTES, Directory};

/// A complete artifact as a stream. Reading blocks, so do it within [`Blocking`](bursar_net::Blocking) work.
pub struct ArtifactReader {
    directory: Arc<Directory>,
    sha256: Hash,
    /// Number of bytes that were read from the disk.
    offset: u64,
    block: Cursor<Vec<u8>>,
}

impl ArtifactReader {
    pub(crate) fn new(directory: Arc<Directory>, sha256: Hash) -> Self {
        Self { directory, sha256, offset: 0, block: Cursor::default() }
    }
}

impl Read for ArtifactReader {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if self.block.position() == self.block.get_ref().len() as u64 {
            let block = self.directory.read(self.sha256, self.offset, BLOCK_BYTES).map_err(io::Error::other)?;
            self.offset += block.len() as u64;
            self.block = Cursor::new(block);
        }
        self.block.read(buffer)
    }
}

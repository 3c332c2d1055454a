//! Writes a backup part by part, so that it needs the memory of one page of the journal.

use std::{
    io::{self, Write},
    mem,
    sync::{Arc, Mutex, PoisonError},
};

use age::{Encryptor, stream::StreamWriter};
use bursar_domain::Revision;
use bursar_net::ClusterKey;
use flate2::{Compression, write::GzEncoder};

use crate::{Header, MAGIC, Recipient};

/// A suitable size for the records of one call of [`BackupWriter::write`].
pub const PAGE_BYTES: usize = 512 << 10;

const IN_MEMORY: &str = "writing to memory cannot fail";

/// Converts the records of a journal into the bytes of a backup.
pub struct BackupWriter {
    /// `None` once the backup is complete.
    encoder: Option<GzEncoder<StreamWriter<Output>>>,
    output: Output,
    written: Revision,
    last: Revision,
}

/// The journal does not have the next records.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the journal of this node lacks the records after revision {0}")]
pub struct MissingRecords(Revision);

impl BackupWriter {
    /// Starts a backup that each of the recipients can open.
    ///
    /// # Panics
    /// If there is no recipient.
    pub fn new(header: &Header, cluster_key: &ClusterKey, recipients: &[Recipient]) -> Self {
        let encryptor = Encryptor::with_recipients(recipients.iter().map(|recipient| &recipient.0 as &dyn age::Recipient));
        let output = Output::default();
        let encrypted = encryptor.expect("there is a recipient").wrap_output(output.clone()).expect(IN_MEMORY);
        let mut encoder = GzEncoder::new(encrypted, Compression::fast());
        encoder.write_all(MAGIC).expect(IN_MEMORY);
        write_frame(&mut encoder, &serde_json::to_vec(header).expect("a header has text keys"));
        write_frame(&mut encoder, cluster_key.as_bytes());
        Self { encoder: Some(encoder), output, written: Revision::ZERO, last: header.cursor.revision }
    }

    /// The records that are still needed: those after the first revision, up to and including the second. `None` once the backup
    /// is complete.
    pub fn missing(&self) -> Option<(Revision, Revision)> {
        self.encoder.is_some().then_some((self.written, self.last))
    }

    /// Adds the next encoded records, and returns the next part of the file, which may be empty. This takes some milliseconds.
    ///
    /// # Errors
    /// If `records` is empty.
    ///
    /// # Panics
    /// If there are more records than are missing.
    pub fn write(&mut self, records: &[impl AsRef<[u8]>]) -> Result<Vec<u8>, MissingRecords> {
        if records.is_empty() {
            return Err(MissingRecords(self.written));
        }
        self.written = self.written.plus(records.len() as u64);
        let encoder = self.encoder.as_mut().filter(|_| self.written <= self.last).expect("the records are missing");
        for record in records {
            write_frame(encoder, record.as_ref());
        }
        if let Some(encoder) = self.encoder.take_if(|_| self.written == self.last) {
            encoder.finish().and_then(StreamWriter::finish).expect(IN_MEMORY);
        }
        Ok(self.output.take())
    }
}

fn write_frame(to: &mut impl Write, bytes: &[u8]) {
    let length = u32::try_from(bytes.len()).expect("records are far smaller than 4 GiB");
    to.write_all(&length.to_be_bytes()).and_then(|()| to.write_all(bytes)).expect(IN_MEMORY);
}

/// The bytes that were not returned yet. Clones share them, because the encryption gives no access to its output.
#[derive(Clone, Default)]
struct Output(Arc<Mutex<Vec<u8>>>);

impl Output {
    fn take(&self) -> Vec<u8> {
        mem::take(&mut self.0.lock().unwrap_or_else(PoisonError::into_inner))
    }
}

impl Write for Output {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).extend_from_slice(bytes);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

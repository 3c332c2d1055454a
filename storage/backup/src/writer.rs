//! Writes a backup part by part, so that it needs the memory of one page of the journal.

use std::{
    io::{self, Write},
    mem,
    sync::{Arc, Mutex, PoisonError},
};

use age::{Encryptor, stream::StreamWriter};
use bursar_domain::Revision;
use bursar_net::{Blocking, ClusterKey, JobLost};
use flate2::{Compression, write::GzEncoder};

use crate::{Header, MAGIC, PAGE_BYTES, Recipient};

const IN_MEMORY: &str = "writing to memory cannot fail";

/// The retained history of a node. It must stay readable while the floor of the node is raised. Its reads may block.
pub trait Source: Send + 'static {
    /// The revision of the base, after which the records begin. 0 if there is no base.
    fn floor(&self) -> Revision;

    /// One page of the items of the base, as `State::export` encodes them. Empty after the last page.
    fn base_items(&self, page: u32) -> Result<Vec<Vec<u8>>, WriteError>;

    /// The encoded records after `after` up to and including `upto`: at least one, and about `bytes_max` bytes at most.
    fn records(&self, after: Revision, upto: Revision, bytes_max: usize) -> Result<Vec<Vec<u8>>, WriteError>;
}

/// Why a backup cannot be completed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum WriteError {
    #[error("cannot read the journal: {0}")]
    Journal(String),
    #[error("the journal of this node does not have the records after revision {after} up to {upto}")]
    MissingRecords { after: Revision, upto: Revision },
    #[error(transparent)]
    Lost(#[from] JobLost),
}

/// Converts the history of a node into the parts of a backup file. Each part takes some milliseconds, and may be empty.
pub struct BackupWriter {
    source: Box<dyn Source>,
    /// `None` once the backup is complete or has failed.
    encoder: Option<Encoder>,
    output: Output,
    /// The next page of the base. `None` once the base is written, or if there is none.
    base_page: Option<u32>,
    written: Revision,
    last: Revision,
}

type Encoder = GzEncoder<StreamWriter<Output>>;

impl BackupWriter {
    /// Starts a backup of the state in `header`, which each of the recipients can open.
    ///
    /// # Panics
    /// If there is no recipient.
    pub fn new(header: &Header, source: Box<dyn Source>, cluster_key: &ClusterKey, recipients: &[Recipient]) -> Self {
        let header = header.clone().with_floor(source.floor());
        let encryptor = Encryptor::with_recipients(recipients.iter().map(|recipient| &recipient.0 as &dyn age::Recipient));
        let output = Output::default();
        let encrypted = encryptor.expect("there is a recipient").wrap_output(output.clone()).expect(IN_MEMORY);
        let mut encoder = GzEncoder::new(encrypted, Compression::fast());
        encoder.write_all(MAGIC).expect(IN_MEMORY);
        write_frame(&mut encoder, &serde_json::to_vec(&header).expect("a header has text keys"));
        write_frame(&mut encoder, cluster_key.all_bytes());
        let base_page = (header.floor > Revision::ZERO).then_some(0);
        Self { source, encoder: Some(encoder), output, base_page, written: header.floor, last: header.cursor.revision }
    }

    /// Creates the next part on the blocking pool, and returns it with the writer. `None` once the backup is complete.
    pub async fn next_part(mut self, blocking: &dyn Blocking) -> Result<Option<(Vec<u8>, Self)>, WriteError> {
        let (part, writer) = blocking.run(move || (self.next(), self)).await?;
        Ok(part.transpose()?.map(|part| (part, writer)))
    }

    fn write_page(&mut self, mut encoder: Encoder) -> Result<Vec<u8>, WriteError> {
        match self.base_page {
            Some(page) => self.write_base(&mut encoder, page)?,
            None => self.write_records(&mut encoder)?,
        }
        if self.base_page.is_none() && self.written == self.last {
            encoder.finish().and_then(StreamWriter::finish).expect(IN_MEMORY);
        } else {
            self.encoder = Some(encoder);
        }
        Ok(self.output.take())
    }

    fn write_base(&mut self, encoder: &mut Encoder, page: u32) -> Result<(), WriteError> {
        let items = self.source.base_items(page)?;
        items.iter().for_each(|item| write_frame(encoder, item));
        self.base_page = (!items.is_empty()).then_some(page + 1);
        if items.is_empty() {
            write_frame(encoder, &[]);
        }
        Ok(())
    }

    fn write_records(&mut self, encoder: &mut Encoder) -> Result<(), WriteError> {
        let (after, upto) = (self.written, self.last);
        let records = self.source.records(after, upto, PAGE_BYTES)?;
        if records.is_empty() {
            return Err(WriteError::MissingRecords { after, upto });
        }
        records.iter().for_each(|record| write_frame(encoder, record));
        self.written = after.plus(records.len() as u64);
        Ok(())
    }
}

impl Iterator for BackupWriter {
    type Item = Result<Vec<u8>, WriteError>;

    /// Blocks while it reads the source.
    fn next(&mut self) -> Option<Self::Item> {
        let encoder = self.encoder.take()?;
        Some(self.write_page(encoder))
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

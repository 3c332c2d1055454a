//! Backups of the ledger: all records up to one revision, and the cluster key.
//!
//! ```text
//! file     = age(gzip(contents))
//! contents = "bursar-backup\n" | frame(header as JSON) | frame(cluster key) | frame(record 1) | frame(record 2) | …
//! frame    = length: u32, big-endian | bytes
//! ```
//!
//! The header has the hash of the last record and the digest of the state on the running node. A reader rebuilds the state from the
//! records and compares both, so every read of a backup also verifies it.
//!
//! Both directions are streamed. This crate opens no files.

mod header;
mod keys;
mod reader;
mod writer;

pub use header::Header;
pub use keys::{KeyError, Recipient, SecretKeys};
pub use reader::{BackupReader, Contents, ReadError};
pub use writer::{BackupWriter, MissingRecords, PAGE_BYTES};

/// The start of the decrypted and decompressed contents.
const MAGIC: &[u8] = b"bursar-backup\n";
/// The maximum size of a frame, and of the records of one decision. The events of one decision have at most a quarter of it.
const FRAME_BYTES_MAX: usize = 4 << 20;

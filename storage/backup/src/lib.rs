//! Backups of the ledger: the retained history up to one revision, and the cluster key.
//!
//! ```text
//! file     = age(gzip(contents))
//! contents = "bursar-backup\n" | frame(header as JSON) | frame(cluster key) | base | frame(record) | frame(record) | …
//! base     = frame(item) | frame(item) | … | empty frame        the state at the floor; only in format 2
//! frame    = length: u32, big-endian | bytes
//! ```
//!
//! The header has the hash of the last record and the digest of the state on the running node. A reader rebuilds the state from the
//! base and the records, and compares both, so every read of a backup also verifies it.
//!
//! Both directions are streamed. This crate opens no backup files.

mod header;
mod key_file;
mod keys;
mod reader;
mod writer;

pub use header::Header;
pub use key_file::mistaken_key_file;
pub use keys::{KeyError, Recipient, SecretKeys, key_proof};
pub use reader::{BackupReader, Contents, ReadError};
pub use writer::{BackupWriter, Source, WriteError};

/// The start of the decrypted and decompressed contents.
const MAGIC: &[u8] = b"bursar-backup\n";
/// The maximum size of a frame, and of the records of one decision. The events of one decision have at most a quarter of it.
const FRAME_BYTES_MAX: usize = 4 << 20;
/// The maximum size of an item of the base. An upgrade, for instance, grows with the fleet.
const ITEM_BYTES_MAX: usize = 256 << 20;
/// The approximate size of the records that are written or read at a time.
pub const PAGE_BYTES: usize = 512 << 10;

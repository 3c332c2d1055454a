//! Checks RocksDB's write-ahead log before RocksDB opens it, because RocksDB tolerates too much damage.
//!
//! A power failure can tear the end of the last log file. That is not damage, because those bytes were never reported as
//! durable. A flipped bit further up is damage. RocksDB's recovery modes cannot distinguish the two: some silently drop
//! everything after the error, and even the strictest usable mode mistakes a flipped length for a torn end. This module
//! therefore reads the files itself, in order:
//!
//! - The log ends with a complete record, or in zeros: **clean**.
//! - An invalid record follows, and there is no valid record at *any* later byte, in this file or a later one: a **torn tail**.
//!   It is truncated durably before RocksDB opens the database, so that it is never found again with newer files after it.
//! - An invalid record follows, and there is a valid record after it: **damage**. The node stops; see
//!   [`crate::REBUILD_FROM_QUORUM`].
//!
//! The last record is ambiguous. If its checksum is valid, it is complete. If not, it may be a write that a power failure
//! interrupted, or a synced record with a flipped bit. It is truncated in both cases. Unless its end is missing, as after an
//! [interrupted write](TornTail::is_interrupted_write), the node then gets it back from the other nodes before it votes.
//! Conversely, a disk that stores a later part of an interrupted write before an earlier part leaves a valid record after a gap.
//! This is reported as damage, although no durable data was lost. Given the choice between losing acknowledged data and refusing
//! to start, this module refuses to start.
//!
//! The manifest, RocksDB's list of its files, has the same format, and RocksDB also mistakes a flipped length in it for a torn
//! end. It would then forget files with acknowledged data, and delete them. The engine therefore makes RocksDB write every
//! change of the manifest as a new file, which is synced before `CURRENT` refers to it. A manifest that does not end with a
//! complete record is always **damaged**.
//!
//! `db/log_format.h` defines the format: blocks of 32 KiB with records that do not cross block boundaries. Each record has a
//! masked CRC-32C of everything after it, a length of two bytes, a type, and in recycled files the lower half of the file
//! number. If there is no room for another header at the end of a block, the rest is zeros.

use std::fs;
use std::path::{Path, PathBuf};

use super::crc32c::Registers;
use crate::{Location, StorageError};

const BLOCK_BYTES: usize = 32 * 1024;
const SECTOR_BYTES: usize = 512;
const HEADER_BYTES: usize = 7;
const RECYCLABLE_HEADER_BYTES: usize = 11;

/// The torn end of a log file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TornTail {
    pub file: PathBuf,
    /// The end of the last complete record.
    pub offset: u64,
    /// The number of bytes after `offset`.
    pub bytes: u64,
}

impl TornTail {
    /// Whether the end of the last record has never reached the disk, so that it cannot have been synced.
    ///
    /// # Errors
    /// If the file cannot be read.
    pub fn is_interrupted_write(&self) -> Result<bool, StorageError> {
        let bytes = fs::read(&self.file).map_err(|error| StorageError::io(format!("read {}", self.file.display()), error))?;
        Ok(match walk(&bytes, log_number(&self.file).unwrap_or(0)) {
            End::Clean { .. } => true,
            End::Stopped { at, .. } => lacks_its_end(&bytes, at),
        })
    }

    /// Truncates the file durably.
    ///
    /// # Errors
    /// If the file cannot be changed or synced.
    pub fn truncate(&self) -> Result<(), StorageError> {
        let truncate = || {
            let file = fs::File::options().write(true).open(&self.file)?;
            file.set_len(self.offset)?;
            file.sync_all()
        };
        truncate()
            .map_err(|error: std::io::Error| StorageError::io(format!("truncate the torn end of {}", self.file.display()), error))
    }
}

/// Checks the log files of a RocksDB directory, which must not be in use. Returns the torn ends to truncate: usually none, or
/// one in the last file. A directory that does not exist is clean.
///
/// # Errors
/// If a file cannot be read, or is damaged; the error names the file and the offset.
pub fn audit(directory: &Path) -> Result<Vec<TornTail>, StorageError> {
    let mut torn: Vec<TornTail> = Vec::new();
    let mut stopped_at = 0;
    for (number, file) in log_files(directory)? {
        let bytes = fs::read(&file).map_err(|error| StorageError::io(format!("read the log file {}", file.display()), error))?;
        let (search_from, whole) = match torn.is_empty() {
            // After a torn end there must be no valid record, so the file is only searched.
            false => (0, 0),
            true => match walk(&bytes, number) {
                End::Clean { .. } => continue,
                End::Stopped { at, whole } => {
                    stopped_at = at;
                    (at, whole)
                }
            },
        };
        let damaged = torn.first().map_or(&file, |first| &first.file);
        if let Some(behind) = find_record(&bytes, search_from, number) {
            return Err(StorageError::damaged(
                damaged.display().to_string(),
                Location::Offset(stopped_at as u64),
                format!("the record there is invalid, but a valid one follows at byte {behind} of {}", file.display()),
            ));
        }
        if whole < bytes.len() {
            torn.push(TornTail { file, offset: whole as u64, bytes: (bytes.len() - whole) as u64 });
        }
    }
    Ok(torn)
}

/// Checks the current manifest in a RocksDB directory. A directory without one contains no database yet.
///
/// # Errors
/// If a file cannot be read, or is damaged; the error names the file and the offset.
pub fn audit_manifest(directory: &Path) -> Result<(), StorageError> {
    let current = directory.join("CURRENT");
    let Some(name) = read_if_present(&current)? else { return Ok(()) };
    let manifest = manifest_named(&name).map(|(name, number)| (directory.join(name), number));
    let read = manifest.map(|(path, number)| Ok((read_if_present(&path)?, path, number))).transpose()?;
    let Some((Some(bytes), path, number)) = read else {
        let detail = format!("it refers to {:?}, which is not a manifest", String::from_utf8_lossy(&name));
        return Err(StorageError::damaged(current.display().to_string(), Location::Offset(0), detail));
    };
    match walk(&bytes, number) {
        End::Clean { whole } if whole == bytes.len() => Ok(()),
        End::Clean { whole: at } | End::Stopped { at, .. } => {
            let detail = format!("the record there is invalid, and the manifest has {} bytes", bytes.len());
            Err(StorageError::damaged(path.display().to_string(), Location::Offset(at as u64), detail))
        }
    }
}

/// The name and number of the manifest in the contents of `CURRENT`.
fn manifest_named(current: &[u8]) -> Option<(&str, u64)> {
    let name = std::str::from_utf8(current).ok()?.strip_suffix('\n')?;
    let number = name.strip_prefix("MANIFEST-").filter(|number| number.bytes().all(|byte| byte.is_ascii_digit()))?;
    Some((name, number.parse().ok()?))
}

fn read_if_present(file: &Path) -> Result<Option<Vec<u8>>, StorageError> {
    match fs::read(file) {
        Ok(bytes) => Ok(Some(bytes)),
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(StorageError::io(format!("read {}", file.display()), error)),
    }
}

/// The log files of a directory with their numbers, oldest first.
fn log_files(directory: &Path) -> Result<Vec<(u64, PathBuf)>, StorageError> {
    let failed = |error| StorageError::io(format!("list {}", directory.display()), error);
    let listing = match fs::read_dir(directory) {
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(Vec::new()),
        listing => listing.map_err(failed)?,
    };
    let mut files = Vec::new();
    for entry in listing {
        let path = entry.map_err(failed)?.path();
        if let Some(number) = log_number(&path)
            && path.extension().is_some_and(|extension| extension == "log")
        {
            files.push((number, path));
        }
    }
    files.sort();
    Ok(files)
}

fn log_number(path: &Path) -> Option<u64> {
    path.file_stem()?.to_str()?.parse().ok()
}

/// Whether the file ends within the invalid record at `at`, or has zeros in place of its last sector.
fn lacks_its_end(bytes: &[u8], at: usize) -> bool {
    let Some((header, _)) = bytes[at..].split_first_chunk::<HEADER_BYTES>() else { return true };
    let [crc @ .., length_low, length_high, _] = *header;
    let end = at + HEADER_BYTES + usize::from(u16::from_le_bytes([length_low, length_high]));
    if end > bytes.len() {
        // If only the length is wrong, the checksum matches the rest of the file.
        let block = Block::around(bytes, at);
        return masked(block.registers.checksum(at - block.start + 6, block.bytes.len())) != u32::from_le_bytes(crc);
    }
    let unwritten = &bytes[at.max((end - 1) / SECTOR_BYTES * SECTOR_BYTES)..];
    unwritten.len() > HEADER_BYTES && is_zero(unwritten)
}

/// The result of reading a log file.
#[derive(Debug, PartialEq, Eq)]
enum End {
    /// It ends with a complete record, or in zeros.
    Clean {
        /// The end of the last record.
        whole: usize,
    },
    /// It contains an invalid record.
    Stopped {
        /// The first byte that is not part of a valid record.
        at: usize,
        /// The end of the last record with all fragments. Never after `at`.
        whole: usize,
    },
}

/// Reads the records of a log file from its first byte.
fn walk(bytes: &[u8], log_number: u64) -> End {
    let mut at = 0;
    let mut whole = 0;
    // How much room at the end of a block is too small for a header depends on the type of headers in the file.
    let mut header_bytes = HEADER_BYTES;
    let mut block = Block::around(bytes, at);
    while at < bytes.len() {
        if at == block.end() {
            block = Block::around(bytes, at);
        }
        let in_fragments = whole < at;
        let room = BLOCK_BYTES - at % BLOCK_BYTES;
        if room < header_bytes && is_zero(&bytes[at..block.end()]) {
            at = block.end();
            whole = if in_fragments { whole } else { at };
            continue;
        }
        match block.record_at(at, log_number) {
            Some(record) if record.continues() == in_fragments => {
                header_bytes = record.header_bytes;
                at = record.end;
                whole = if record.is_last() { at } else { whole };
            }
            None if !in_fragments && is_zero(&bytes[at..]) => return End::Clean { whole },
            _ => return End::Stopped { at, whole },
        }
    }
    match whole == at {
        true => End::Clean { whole },
        false => End::Stopped { at, whole },
    }
}

/// The first byte from `from` on with a valid record of a known type, independent of the preceding bytes.
fn find_record(bytes: &[u8], from: usize, log_number: u64) -> Option<usize> {
    let known = |at: usize| bytes.get(at + 6).is_some_and(|kind| matches!(kind, 1..=11 | 130 | 131));
    let mut next = from;
    while next < bytes.len() {
        let block = Block::around(bytes, next);
        let found = (next..block.end()).find(|at| known(*at) && block.record_at(*at, log_number).is_some());
        if found.is_some() {
            return found;
        }
        next = block.end();
    }
    None
}

/// A block of a file. The last one may be shorter. All positions are relative to the beginning of the file.
struct Block<'a> {
    bytes: &'a [u8],
    start: usize,
    registers: Registers,
}

impl<'a> Block<'a> {
    /// The block that contains a byte of the file.
    fn around(file: &'a [u8], at: usize) -> Self {
        let start = at - at % BLOCK_BYTES;
        let bytes = &file[start..file.len().min(start + BLOCK_BYTES)];
        Block { bytes, start, registers: Registers::of(bytes) }
    }

    fn end(&self) -> usize {
        self.start + self.bytes.len()
    }

    /// The valid record at a position, if there is one.
    fn record_at(&self, at: usize, log_number: u64) -> Option<Record> {
        let begin = at - self.start;
        let rest = self.bytes.get(begin..)?;
        let (header, _) = rest.split_first_chunk::<HEADER_BYTES>()?;
        let [crc @ .., length_low, length_high, kind] = *header;
        let recyclable = matches!(kind, 5..=8 | 11 | 131);
        let header_bytes = if recyclable { RECYCLABLE_HEADER_BYTES } else { HEADER_BYTES };
        let length = header_bytes + usize::from(u16::from_le_bytes([length_low, length_high]));
        let record = rest.get(..length)?;
        if recyclable && record[HEADER_BYTES..RECYCLABLE_HEADER_BYTES] != log_number.to_le_bytes()[..4] {
            return None;
        }
        let checksum = masked(self.registers.checksum(begin + 6, begin + length));
        let valid = kind != 0 && checksum == u32::from_le_bytes(crc);
        valid.then_some(Record { kind, header_bytes, end: at + length })
    }
}

/// A valid record or fragment.
struct Record {
    kind: u8,
    header_bytes: usize,
    end: usize,
}

impl Record {
    /// Whether it continues the previous fragment.
    fn continues(&self) -> bool {
        matches!(self.kind, 3 | 4 | 7 | 8)
    }

    /// Whether it is the last fragment of its record.
    fn is_last(&self) -> bool {
        !matches!(self.kind, 2 | 3 | 6 | 7)
    }
}

fn is_zero(bytes: &[u8]) -> bool {
    bytes.iter().all(|byte| *byte == 0)
}

/// RocksDB stores checksums masked, because a checksum of bytes that contain their own checksum is weak.
fn masked(crc: u32) -> u32 {
    crc.rotate_right(15).wrapping_add(0xa282_ead8)
}

#[cfg(test)]
mod tests {
    use super::*;

    const LOG_NUMBER: u64 = 7;

    /// Creates a log file like RocksDB's writer.
    #[derive(Default)]
    struct LogFile {
        bytes: Vec<u8>,
        recyclable: bool,
    }

    impl LogFile {
        fn record(mut self, payload: &[u8]) -> Self {
            let header_bytes = if self.recyclable { RECYCLABLE_HEADER_BYTES } else { HEADER_BYTES };
            let mut left = payload;
            let mut begin = true;
            loop {
                let room = BLOCK_BYTES - self.bytes.len() % BLOCK_BYTES;
                if room < header_bytes {
                    self.bytes.resize(self.bytes.len() + room, 0);
                    continue;
                }
                let (fragment, rest) = left.split_at(left.len().min(room - header_bytes));
                let kind = match (begin, rest.is_empty()) {
                    (true, true) => 1,
                    (true, false) => 2,
                    (false, false) => 3,
                    (false, true) => 4,
                };
                self.fragment(kind, fragment);
                (left, begin) = (rest, false);
                if left.is_empty() {
                    return self;
                }
            }
        }

        fn fragment(&mut self, kind: u8, payload: &[u8]) {
            let kind = if self.recyclable { kind + 4 } else { kind };
            let mut checked = vec![kind];
            if self.recyclable {
                checked.extend_from_slice(&(LOG_NUMBER as u32).to_le_bytes());
            }
            checked.extend_from_slice(payload);
            self.bytes.extend_from_slice(&masked(Registers::of(&checked).checksum(0, checked.len())).to_le_bytes());
            self.bytes.extend_from_slice(&(payload.len() as u16).to_le_bytes());
            self.bytes.extend_from_slice(&checked);
        }
    }

    fn clean(whole: usize) -> End {
        End::Clean { whole }
    }

    fn stopped(at: usize, whole: usize) -> End {
        End::Stopped { at, whole }
    }

    #[test]
    fn whole_files_are_clean() {
        for recyclable in [false, true] {
            // Vary the length of the first record to leave every possible amount of room at the end of the block.
            for length in BLOCK_BYTES - 40..BLOCK_BYTES + 5 {
                let file = LogFile { recyclable, ..LogFile::default() };
                let file = file.record(&vec![1; length]).record(&vec![2; 40_000]).record(b"end");
                assert_eq!(walk(&file.bytes, LOG_NUMBER), clean(file.bytes.len()), "{length} bytes, {recyclable}");
            }
        }
        assert_eq!(walk(&[], LOG_NUMBER), clean(0));
    }

    #[test]
    fn only_a_tail_of_zeros_is_clean() {
        let file = LogFile::default().record(b"one").record(b"two");
        let end = file.bytes.len();
        for zeros in [1, 6, 7, 100, 40_000] {
            let mut bytes = file.bytes.clone();
            bytes.resize(end + zeros, 0);
            assert_eq!(walk(&bytes, LOG_NUMBER), clean(end), "{zeros} zeros");
            bytes.push(1);
            assert_eq!(walk(&bytes, LOG_NUMBER), stopped(end, end), "{zeros} zeros and a one");
        }
    }

    #[test]
    fn truncated_record_keeps_the_records_before_it() {
        let whole = LogFile::default().record(b"one").bytes.len();
        let file = LogFile::default().record(b"one").record(&vec![0xa5; 80_000]);
        for length in (whole + 1..file.bytes.len()).step_by(1_009) {
            let bytes = &file.bytes[..length];
            let End::Stopped { at, whole: kept } = walk(bytes, LOG_NUMBER) else {
                panic!("the second record is truncated at {length}");
            };
            assert_eq!(kept, whole);
            assert_eq!(find_record(bytes, at, LOG_NUMBER), None);
        }
    }

    #[test]
    fn misplaced_fragment_is_detected() {
        let mut file = LogFile::default().record(b"one");
        let at = file.bytes.len();
        file.fragment(4, b"a last fragment without a first");
        assert_eq!(walk(&file.bytes, LOG_NUMBER), stopped(at, at));
        assert_eq!(find_record(&file.bytes, at, LOG_NUMBER), Some(at));

        let mut file = LogFile::default().record(b"one");
        let whole = file.bytes.len();
        file.fragment(2, b"a first fragment without a last");
        let at = file.bytes.len();
        let file = file.record(b"two");
        assert_eq!(walk(&file.bytes, LOG_NUMBER), stopped(at, whole));
        assert_eq!(find_record(&file.bytes, at, LOG_NUMBER), Some(at));
    }

    #[test]
    fn old_records_of_a_recycled_file_are_ignored() {
        let file = LogFile { recyclable: true, ..LogFile::default() };
        let file = file.record(b"one").record(b"two");
        assert_eq!(walk(&file.bytes, LOG_NUMBER + 1), stopped(0, 0));
        assert_eq!(find_record(&file.bytes, 0, LOG_NUMBER + 1), None);
    }

    #[test]
    fn manifest_names_are_validated() {
        assert_eq!(manifest_named(b"MANIFEST-000012\n"), Some(("MANIFEST-000012", 12)));
        for other in ["MANIFEST-000012", "MANIFEST-\n", "MANIFEST-+12\n", "MANIFEST-12 \n", "../MANIFEST-12\n", "\n", ""] {
            assert_eq!(manifest_named(other.as_bytes()), None, "{other:?}");
        }
        assert_eq!(manifest_named(b"MANIFEST-\xff\n"), None);
    }

    #[test]
    fn valid_record_is_found_at_any_byte() {
        let record = LogFile::default().record(b"hidden").bytes;
        for offset in [0, 1, 31, 5_000] {
            let mut bytes = vec![0xa5; offset];
            bytes.extend_from_slice(&record);
            assert_eq!(find_record(&bytes, 0, LOG_NUMBER), Some(offset));
        }
    }
}

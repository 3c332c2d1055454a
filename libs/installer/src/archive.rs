//! Takes the program out of a release file: a `.tar.gz` archive with one program, or the program itself.
//!
//! Nothing else is unpacked, and the memory that an archive can use does not depend on its contents.

use std::{
    io::{self, Read, Write},
    path::{Component, Path},
};

use flate2::read::MultiGzDecoder;
use tar::{Archive, EntryType};

/// The file name of the program in an archive, and of each installed version.
pub const PROGRAM: &str = "bursar";
/// The first bytes of every gzip file.
const GZIP: [u8; 2] = [0x1f, 0x8b];
const ENTRIES_MAX: usize = 1_000;
/// The largest archive without its compression.
const ARCHIVE_BYTES_MAX: u64 = 4 << 30;
/// The number of bytes that are copied at once.
const BLOCK_BYTES: usize = 64 * 1024;

/// Why a release file cannot be unpacked.
#[derive(Debug, thiserror::Error)]
pub enum UnpackError {
    /// The disk has failed.
    #[error("the file cannot be read: {0}")]
    File(io::Error),
    /// The archive is damaged.
    #[error("it cannot be read: {0}")]
    Read(io::Error),
    #[error("the program cannot be written: {0}")]
    Write(io::Error),
    #[error("the program has more than {0} bytes")]
    TooLarge(u64),
    #[error("it has more than {ENTRIES_MAX} entries")]
    TooManyEntries,
    #[error("{0:?} is a link or a special file")]
    Special(String),
    #[error("{0:?} is a path outside the archive")]
    Outside(String),
    #[error("it has no executable file named {PROGRAM}")]
    NoProgram,
    #[error("it has several executable files named {PROGRAM}")]
    SeveralPrograms,
}

/// A file that remembers whether reading it has failed.
struct ReleaseFile<R> {
    file: R,
    has_failed: bool,
}

impl<R: Read> Read for ReleaseFile<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.file.read(buffer).inspect_err(|error| self.has_failed |= error.kind() != io::ErrorKind::Interrupted)
    }
}

/// Writes the program in a release file to `program`.
pub(crate) fn unpack(file: impl Read, program: &mut impl Write, bytes_max: u64) -> Result<(), UnpackError> {
    let mut file = ReleaseFile { file, has_failed: false };
    match unpack_file(&mut file, program, bytes_max) {
        Err(UnpackError::Read(error)) if file.has_failed => Err(UnpackError::File(error)),
        unpacked => unpacked,
    }
}

fn unpack_file(mut file: impl Read, program: &mut impl Write, bytes_max: u64) -> Result<(), UnpackError> {
    let mut start = Vec::new();
    file.by_ref().take(GZIP.len() as u64).read_to_end(&mut start).map_err(UnpackError::Read)?;
    let is_archive = start == GZIP;
    let file = start.as_slice().chain(file);
    if is_archive { unpack_archive(file, program, bytes_max) } else { copy(file, program, bytes_max) }
}

fn unpack_archive(file: impl Read, program: &mut impl Write, bytes_max: u64) -> Result<(), UnpackError> {
    let mut archive = Archive::new(MultiGzDecoder::new(file).take(ARCHIVE_BYTES_MAX));
    // Raw entries, because the archive could have a long name of any length, which would be kept in memory.
    let entries = archive.entries().map_err(UnpackError::Read)?.raw(true);
    let mut has_program = false;
    for (index, entry) in entries.enumerate() {
        let mut entry = entry.map_err(UnpackError::Read)?;
        if index == ENTRIES_MAX {
            return Err(UnpackError::TooManyEntries);
        }
        let path = entry.path().map_err(UnpackError::Read)?.into_owned();
        let name = || path.display().to_string();
        match entry.header().entry_type() {
            EntryType::Regular => {}
            EntryType::Directory
            | EntryType::XHeader
            | EntryType::XGlobalHeader
            | EntryType::GNULongName
            | EntryType::GNULongLink => continue,
            _ => return Err(UnpackError::Special(name())),
        }
        if !is_inside(&path) {
            return Err(UnpackError::Outside(name()));
        }
        let is_executable = entry.header().mode().map_err(UnpackError::Read)? & 0o100 != 0;
        if !is_executable || path.file_name().is_none_or(|name| name != PROGRAM) {
            continue;
        }
        if has_program {
            return Err(UnpackError::SeveralPrograms);
        }
        copy(&mut entry, program, bytes_max)?;
        has_program = true;
    }
    if has_program { Ok(()) } else { Err(UnpackError::NoProgram) }
}

fn is_inside(path: &Path) -> bool {
    path.components().all(|component| matches!(component, Component::Normal(_) | Component::CurDir))
}

/// Copies at most `bytes_max` bytes.
pub(crate) fn copy(mut from: impl Read, to: &mut impl Write, bytes_max: u64) -> Result<(), UnpackError> {
    let (mut block, mut copied) = (vec![0; BLOCK_BYTES], 0);
    loop {
        let count = match from.read(&mut block) {
            Err(error) if error.kind() == io::ErrorKind::Interrupted => continue,
            read => read.map_err(UnpackError::Read)?,
        };
        copied += count as u64;
        if copied > bytes_max {
            return Err(UnpackError::TooLarge(bytes_max));
        }
        if count == 0 {
            return Ok(());
        }
        to.write_all(&block[..count]).map_err(UnpackError::Write)?;
    }
}

#[cfg(test)]
mod tests {
    use flate2::{Compression, write::GzEncoder};
    use tar::{Builder, Header};

    use super::*;

    const CONTENTS: &[u8] = b"\x7fELF and so on";

    /// An archive with these entries: path, kind, mode and contents.
    fn archive(entries: &[(&str, EntryType, u32, &[u8])]) -> Vec<u8> {
        let mut archive = Builder::new(GzEncoder::new(Vec::new(), Compression::fast()));
        for (path, kind, mode, contents) in entries {
            let mut header = Header::new_gnu();
            // `set_path` would refuse paths outside the archive.
            header.as_old_mut().name[..path.len()].copy_from_slice(path.as_bytes());
            header.set_entry_type(*kind);
            header.set_mode(*mode);
            header.set_size(contents.len() as u64);
            header.set_cksum();
            archive.append(&header, *contents).unwrap();
        }
        archive.into_inner().unwrap().finish().unwrap()
    }

    fn unpacked(file: &[u8]) -> Result<Vec<u8>, String> {
        let mut program = Vec::new();
        unpack(file, &mut program, 1_000).map(|()| program).map_err(|error| error.to_string())
    }

    #[test]
    fn program_is_found_in_an_archive_or_is_the_file_itself() {
        assert_eq!(unpacked(CONTENTS).unwrap(), CONTENTS);
        for path in ["bursar", "./bursar", "bursar-0.2.0/bin/bursar"] {
            let file = archive(&[
                ("bursar-0.2.0/", EntryType::Directory, 0o755, b""),
                ("bursar-0.2.0/completions/bursar", EntryType::Regular, 0o644, b"complete"),
                (path, EntryType::Regular, 0o755, CONTENTS),
                ("bursar-0.2.0/LICENSE", EntryType::Regular, 0o644, b"Apache"),
            ]);
            assert_eq!(unpacked(&file).unwrap(), CONTENTS, "{path}");
        }
    }

    #[test]
    fn unsafe_archives_are_refused() {
        let program = ("bursar", EntryType::Regular, 0o755, CONTENTS);
        let refused = |entries: &[(&str, EntryType, u32, &[u8])]| unpacked(&archive(entries)).unwrap_err();
        for outside in ["../bursar", "/usr/bin/bursar", "a/../../b"] {
            let error = refused(&[(outside, EntryType::Regular, 0o755, CONTENTS)]);
            assert_eq!(error, format!("{outside:?} is a path outside the archive"));
        }
        for special in [EntryType::Symlink, EntryType::Link, EntryType::Char, EntryType::Block, EntryType::Fifo] {
            assert_eq!(refused(&[("bursar", special, 0o755, b"")]), "\"bursar\" is a link or a special file");
        }
        assert_eq!(
            refused(&[program, ("other/bursar", EntryType::Regular, 0o755, b"")]),
            "it has several executable files named bursar"
        );
        assert_eq!(refused(&[("bursar", EntryType::Regular, 0o644, CONTENTS)]), "it has no executable file named bursar");
        let large = [7; 1_001];
        assert_eq!(refused(&[("bursar", EntryType::Regular, 0o755, &large)]), "the program has more than 1000 bytes");
        let file = ("file", EntryType::Regular, 0o644, &b""[..]);
        assert_eq!(refused(&[file; ENTRIES_MAX + 1]), "it has more than 1000 entries");
    }

    /// A file whose disk fails after these bytes.
    struct FailingFile<'f>(&'f [u8]);

    impl Read for FailingFile<'_> {
        fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
            if self.0.is_empty() { Err(io::Error::other("a bad sector")) } else { self.0.read(buffer) }
        }
    }

    #[test]
    fn failed_disk_is_not_blamed_on_the_archive() {
        let file = archive(&[("bursar", EntryType::Regular, 0o755, CONTENTS)]);
        for readable in [&b""[..], CONTENTS, &file[..3], &file[..file.len() / 2]] {
            let error = unpack(FailingFile(readable), &mut Vec::new(), 1_000).unwrap_err();
            assert!(matches!(error, UnpackError::File(_)), "{error}");
        }
    }

    #[test]
    fn truncated_archive_is_refused() {
        let file = archive(&[("bursar", EntryType::Regular, 0o755, CONTENTS)]);
        for length in [3, file.len() / 2] {
            let error = unpacked(&file[..length]).unwrap_err();
            assert!(error.starts_with("it cannot be read: "), "{error}");
        }
    }
}

//! The mark of a program: its version and feature level, at a place in its file that can be found and rewritten.
//!
//! To rehearse an upgrade, a second version of the program is needed. With another mark, a copy is one.

use std::{
    hint::black_box,
    io::{self, Read, Seek, SeekFrom},
    str::from_utf8,
};

use bursar_domain::Level;

use crate::Version;

/// The size of a mark. Also its alignment, so that only a few places of a file must be examined to find it.
const MARK_BYTES: usize = 128;
/// The size of the text that identifies a mark.
const LABEL_BYTES: usize = 24;
/// The number of bytes that are read at once: a multiple of the size of a mark.
const BLOCK_BYTES: u64 = 1 << 20;

/// The label, the level in two bytes, the length of the version in one, and the version.
#[repr(C, align(128))]
struct Mark([u8; MARK_BYTES]);

/// The mark of this program. The label must occur nowhere else in the file, so other code takes it from here.
static MARK: Mark = {
    let (label, version) = (b"\x1bbursar program version\x1b", env!("CARGO_PKG_VERSION").as_bytes());
    let mut bytes = [0; MARK_BYTES];
    let mut index = 0;
    while index < LABEL_BYTES {
        bytes[index] = label[index];
        index += 1;
    }
    [bytes[LABEL_BYTES], bytes[LABEL_BYTES + 1]] = Level::SUPPORTED.0.to_le_bytes();
    bytes[LABEL_BYTES + 2] = version.len() as u8;
    index = 0;
    while index < version.len() {
        bytes[LABEL_BYTES + 3 + index] = version[index];
        index += 1;
    }
    Mark(bytes)
};

/// The version and the highest feature level that a program states about itself.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ProgramMark<'m> {
    pub version: &'m str,
    pub level: Level,
}

/// Why a program cannot get another mark.
#[derive(Debug, thiserror::Error)]
pub enum MarkError {
    #[error("cannot be read: {0}")]
    Io(#[from] io::Error),
    #[error("is not a bursar program, or is too old")]
    Missing,
    #[error("has several marks")]
    Ambiguous,
    #[error("level {level} is not supported: choose a level from {} to {}", Level::FIRST.0, Level::SUPPORTED.0)]
    Level { level: u16 },
}

/// The bytes of this program's mark, as they are in its file.
fn own_bytes() -> &'static [u8; MARK_BYTES] {
    // Without the black box, the compiler would use the values that it knows instead of those in the file.
    &black_box(&MARK).0
}

impl ProgramMark<'static> {
    pub fn of_this_program() -> Self {
        ProgramMark::parse(own_bytes()).expect("every mark is valid")
    }
}

impl<'m> ProgramMark<'m> {
    fn parse(mark: &'m [u8]) -> Option<Self> {
        let [low, high, length, version @ ..] = mark.strip_prefix(&own_bytes()[..LABEL_BYTES])? else { return None };
        let version = from_utf8(version.get(..usize::from(*length))?).ok()?;
        Version::of_program(version)?;
        Some(Self { version, level: Level(u16::from_le_bytes([*low, *high])) })
    }
}

/// Finds the mark in a program file, and returns its offset.
pub fn find_mark(mut program: impl Read) -> Result<u64, MarkError> {
    let (mut found, mut offset, mut block) = (None, 0, Vec::new());
    loop {
        block.clear();
        program.by_ref().take(BLOCK_BYTES).read_to_end(&mut block)?;
        if block.is_empty() {
            return found.ok_or(MarkError::Missing);
        }
        for candidate in block.as_chunks::<MARK_BYTES>().0 {
            if ProgramMark::parse(candidate).is_some() && found.replace(offset).is_some() {
                return Err(MarkError::Ambiguous);
            }
            offset += MARK_BYTES as u64;
        }
    }
}

/// Reads the version that a program file states, without a suffix such as `-rc1`.
pub fn program_version(mut program: impl Read + Seek) -> Result<Version, MarkError> {
    let offset = find_mark(&mut program)?;
    program.seek(SeekFrom::Start(offset))?;
    let mut mark = [0; MARK_BYTES];
    program.read_exact(&mut mark)?;
    ProgramMark::parse(&mark).and_then(|mark| Version::of_program(mark.version)).ok_or(MarkError::Missing)
}

/// Creates a mark, which replaces the one of a program.
pub fn new_mark(version: &Version, level: Level) -> Result<[u8; MARK_BYTES], MarkError> {
    if !(Level::FIRST..=Level::SUPPORTED).contains(&level) {
        return Err(MarkError::Level { level: level.0 });
    }
    let version = version.to_string();
    let mut mark = *own_bytes();
    let fields = &mut mark[LABEL_BYTES..];
    fields.fill(0);
    fields[..2].copy_from_slice(&level.0.to_le_bytes());
    fields[2] = u8::try_from(version.len()).expect("a version has at most 87 characters");
    fields[3..3 + version.len()].copy_from_slice(version.as_bytes());
    Ok(mark)
}

#[cfg(test)]
mod tests {
    use std::io::Cursor;

    use super::*;

    /// A program file with these marks.
    fn program(marks: &[[u8; MARK_BYTES]]) -> Vec<u8> {
        let mut file = vec![7; 3 * MARK_BYTES];
        for mark in marks {
            file.extend_from_slice(mark);
            file.extend_from_slice(&[8; BLOCK_BYTES as usize]);
        }
        file
    }

    #[test]
    fn program_states_the_version_of_its_build() {
        let own = ProgramMark::of_this_program();
        assert_eq!(own, ProgramMark { version: env!("CARGO_PKG_VERSION"), level: Level::SUPPORTED });
    }

    #[test]
    fn mark_is_found_and_replaced() {
        let longest = "4294967295.4294967295.4294967295.4294967295.4294967295.4294967295.4294967295.4294967295";
        for (version, level) in [("0.2.0", Level::SECOND), (longest, Level::SUPPORTED)] {
            let mark = new_mark(&version.parse().unwrap(), level).unwrap();
            assert_eq!(ProgramMark::parse(&mark), Some(ProgramMark { version, level }));
            assert_eq!(find_mark(&program(&[mark])[..]).unwrap(), 3 * MARK_BYTES as u64);
            assert_eq!(program_version(Cursor::new(program(&[mark]))).unwrap().to_string(), version);
            assert!(matches!(find_mark(&program(&[mark, mark])[..]), Err(MarkError::Ambiguous)));
        }
        assert!(matches!(find_mark(&program(&[])[..]), Err(MarkError::Missing)));
    }

    #[test]
    fn unsupported_level_is_refused() {
        for level in [0, Level::SUPPORTED.0 + 1] {
            let refused = new_mark(&"1.0".parse().unwrap(), Level(level)).unwrap_err().to_string();
            assert!(refused.starts_with(&format!("level {level} is not supported: choose a level from 1 to ")), "{refused}");
        }
    }

    #[test]
    fn executable_has_one_mark() {
        let executable = std::fs::File::open(std::env::current_exe().unwrap()).unwrap();
        find_mark(executable).unwrap();
    }
}

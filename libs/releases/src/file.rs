//! The files of a release.

use std::io::{self, Read};

use data_encoding::HEXLOWER;
use ring::digest::{Context, SHA256};
use serde::{Deserialize, Serialize};

use crate::manifest::{Manifest, is_hex};

/// The number of bytes that are read at once.
const BLOCK_BYTES: usize = 64 * 1024;

/// A file that upgrades one component on one platform.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ReleaseFile {
    pub component: String,
    pub platform: String,
    pub name: String,
    /// The size in bytes. Templates do not have it.
    #[serde(default)]
    pub size: u64,
    /// Lower-case hexadecimal. Templates do not have it.
    #[serde(default)]
    pub sha256: String,
    /// For display only, because MD5 does not protect against altered files.
    #[serde(default)]
    pub md5: String,
}

/// Why a file is not the one in the manifest.
#[derive(Debug, thiserror::Error)]
pub enum FileError {
    #[error("cannot be read: {0}")]
    Io(#[from] io::Error),
    #[error("is truncated: it has {actual} of {expected} bytes; download it again")]
    Truncated { actual: u64, expected: u64 },
    #[error("is too long: it has more than {expected} bytes")]
    TooLong { expected: u64 },
    #[error("was changed: its SHA-256 is {actual} instead of {expected}")]
    Changed { actual: String, expected: String },
    #[error("is for the wrong platform: its content is that of {name}, for {component} on {platform}")]
    WrongPlatform { name: String, component: String, platform: String },
}

impl ReleaseFile {
    /// Sets size and hashes to those of the content.
    pub fn measure(&mut self, content: impl Read) -> io::Result<()> {
        let mut sha256 = Context::new(&SHA256);
        let mut md5 = md5::Context::new();
        self.size = read_blocks(content, |block| {
            sha256.update(block);
            md5.consume(block);
        })?;
        self.sha256 = HEXLOWER.encode(sha256.finish().as_ref());
        self.md5 = format!("{:x}", md5.finalize());
        Ok(())
    }

    /// Checks size and hashes, which only complete manifests have.
    pub(crate) fn check_measured(&self) -> Result<(), String> {
        let name = &self.name;
        if self.size == 0 {
            return Err(format!("file “{name}” has no size, or is empty"));
        }
        if !is_hex(&self.sha256, 32) {
            return Err(format!("file “{name}”: sha256 must have 64 lower-case hexadecimal digits"));
        }
        if !is_hex(&self.md5, 16) {
            return Err(format!("file “{name}”: md5 must have 32 lower-case hexadecimal digits"));
        }
        Ok(())
    }
}

impl Manifest {
    /// Checks a downloaded file against its entry in this manifest. Reads at most one byte more than the declared size.
    pub fn verify_file(&self, file: &ReleaseFile, content: impl Read) -> Result<(), FileError> {
        let mut sha256 = Context::new(&SHA256);
        let size = read_blocks(content.take(file.size.saturating_add(1)), |block| sha256.update(block))?;
        let expected = file.size;
        if size > expected {
            return Err(FileError::TooLong { expected });
        }
        let sha256 = HEXLOWER.encode(sha256.finish().as_ref());
        if size == expected && sha256 == file.sha256 {
            return Ok(());
        }
        let other = self.files.iter().find(|other| other.size == size && other.sha256 == sha256).cloned();
        Err(match other {
            Some(ReleaseFile { name, component, platform, .. }) => FileError::WrongPlatform { name, component, platform },
            None if size < expected => FileError::Truncated { actual: size, expected },
            None => FileError::Changed { actual: sha256, expected: file.sha256.clone() },
        })
    }
}

/// Passes the content to `consume` in blocks. Returns its size.
fn read_blocks(mut content: impl Read, mut consume: impl FnMut(&[u8])) -> io::Result<u64> {
    let mut block = vec![0; BLOCK_BYTES];
    let mut size = 0;
    loop {
        match content.read(&mut block) {
            Ok(0) => return Ok(size),
            Ok(count) => {
                consume(&block[..count]);
                size += count as u64;
            }
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            Err(error) => return Err(error),
        }
    }
}

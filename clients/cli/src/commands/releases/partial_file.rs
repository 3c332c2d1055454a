//! A file that is being downloaded.

use std::{
    fs::{self, File, TryLockError},
    io::{self, Seek},
    os::unix::fs::FileExt,
    path::{Path, PathBuf},
};

use bursar_net::shell::quoted_path;
use bursar_releases::{FileError, Manifest, ReleaseFile};

use crate::failure::{Exit, Failure, Next};

/// The beginning of a file, under a temporary name. It stays after an interruption, so that the next download continues there.
pub(super) struct PartialFile {
    path: PathBuf,
    content: File,
    bytes: u64,
}

impl PartialFile {
    /// Opens or creates the temporary file beside `target`.
    pub fn open(target: &Path, file: &ReleaseFile) -> Result<Self, Failure> {
        // With a part of the hash in its name, it is never continued with a file of another release.
        let path = target.with_file_name(format!("{}.{}.part", file.name, &file.sha256[..8]));
        let failed = |error: io::Error| Failure::file("create", &path, &error);
        let content = fs::OpenOptions::new().read(true).write(true).create(true).truncate(false).open(&path).map_err(failed)?;
        if matches!(content.try_lock(), Err(TryLockError::WouldBlock)) {
            let message = format!("Another command is downloading {}.", path.display());
            return Err(Failure::new(Exit::Conflict, message, format!("ls -l {}", quoted_path(&path))));
        }
        let bytes = content.metadata().map_err(failed)?.len();
        Ok(Self { path, content, bytes })
    }

    /// The number of bytes that were downloaded already.
    pub const fn bytes(&self) -> u64 {
        self.bytes
    }

    pub fn append(&mut self, part: &[u8]) -> Result<(), Failure> {
        let written = self.content.write_all_at(part, self.bytes);
        written.map_err(|error| Failure::file("write", &self.path, &error))?;
        self.bytes += part.len() as u64;
        Ok(())
    }

    /// Gives the file its final name if it has the right contents. Otherwise deletes it.
    pub fn finish(mut self, manifest: &Manifest, file: &ReleaseFile, target: &Path) -> Result<(), Failure> {
        let rewound = self.content.rewind().map_err(FileError::from);
        match rewound.and_then(|()| manifest.verify_file(file, &self.content)) {
            Ok(()) => {
                let named = self.content.sync_all().and_then(|()| fs::rename(&self.path, target));
                named.map_err(|error| Failure::file("write", target, &error))
            }
            Err(FileError::Io(error)) => Err(Failure::file("read", &self.path, &error)),
            Err(fault) => {
                fs::remove_file(&self.path).map_err(|error| Failure::file("delete", &self.path, &error))?;
                let message = format!("The download of {} was deleted: it {fault}.", file.name);
                Err(Failure::new(Exit::Failed, message, Next::Help).with_hint("Run the command again."))
            }
        }
    }
}

//! The files of a release in a directory of this machine.

use std::{fs::File, io, path::Path};

use bursar_net::shell::quoted_path;
use bursar_releases::{FileError, Manifest, ReleaseFile};

use super::files::check_directory;
use crate::failure::{Exit, Failure, Next};

/// Which files of a release a directory contains.
pub(super) struct LocalFiles<'m> {
    pub verified: Vec<&'m ReleaseFile>,
    pub missing: Vec<&'m ReleaseFile>,
}

impl<'m> LocalFiles<'m> {
    /// Verifies the files in a directory. Fails if one has other contents than in the manifest.
    pub fn verify(manifest: &'m Manifest, folder: &Path) -> Result<Self, Failure> {
        let (mut verified, mut missing, mut faults) = (Vec::new(), Vec::new(), Vec::new());
        for file in &manifest.files {
            let content = File::open(folder.join(&file.name)).map_err(FileError::from);
            match content.and_then(|content| manifest.verify_file(file, content)) {
                Ok(()) => verified.push(file),
                Err(FileError::Io(error)) if error.kind() == io::ErrorKind::NotFound => missing.push(file),
                Err(fault) => faults.push(format!("{} {fault}", file.name)),
            }
        }
        if faults.is_empty() {
            return Ok(Self { verified, missing });
        }
        let message = format!("Files in {} are not those of release {}.", folder.display(), manifest.version);
        Err(faults.into_iter().fold(Failure::new(Exit::Failed, message, Next::Help), Failure::with_detail))
    }

    /// Like [`verify`](Self::verify), for a directory from the command line. Fails if it contains no file of the release.
    pub fn verify_given(manifest: &'m Manifest, folder: &Path) -> Result<Self, Failure> {
        check_directory(folder, Next::Help)?;
        let files = Self::verify(manifest, folder)?;
        if files.verified.is_empty() {
            let message = format!("{} contains no file of release {}.", folder.display(), manifest.version);
            return Err(Failure::usage(message, format!("ls -l {}", quoted_path(folder))));
        }
        Ok(files)
    }
}

pub(super) fn names(files: &[&ReleaseFile]) -> Vec<String> {
    files.iter().map(|file| file.name.clone()).collect()
}

/// The names in a line of a table.
pub(super) fn listed(names: &[String]) -> String {
    if names.is_empty() { "-".to_owned() } else { names.join(", ") }
}

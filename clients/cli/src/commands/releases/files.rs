//! Reads and writes manifests, signatures and public keys.

use std::{
    fmt::Display,
    fs::{self, File},
    io::{self, Read, Write},
    path::{Path, PathBuf},
};

use bursar_releases::{MANIFEST_BYTES_MAX, ManifestError, PublicKey};
use bursar_wire::text;

use crate::{
    failure::{Exit, Failure, Next},
    new_file::exists_already,
};

/// Parses a public key, or reads it from a file.
pub(in crate::commands) fn public_key(text: &str) -> Result<PublicKey, Failure> {
    if let Ok(key) = PublicKey::parse(text) {
        return Ok(key);
    }
    let hint = "Set --public-key to the key itself, which starts with RW and has 56 characters, or to its file.";
    let contents = read_text(Path::new(text)).map_err(|failure| failure.with_hint(hint))?;
    PublicKey::parse(&contents).map_err(|error| Failure::usage(format!("{text}: {error}."), Next::Help))
}

pub(super) fn signature_path(manifest: &Path) -> PathBuf {
    let mut path = manifest.as_os_str().to_owned();
    path.push(".minisig");
    path.into()
}

pub(super) fn read_signature(manifest: &Path) -> Result<String, Failure> {
    let hint = "Get the signature from the publisher, or create it with `bursar release sign`.";
    read_text(&signature_path(manifest)).map_err(|failure| failure.with_hint(hint))
}

pub(super) fn invalid(path: &Path, error: &ManifestError) -> Failure {
    Failure::usage(format!("{} is not a valid manifest: {error}.", path.display()), Next::Help)
}

/// The failure for a signed manifest that must not be used.
pub(super) fn untrusted(path: &Path, reason: impl Display) -> Failure {
    Failure::new(Exit::Failed, format!("Do not use {}: {reason}.", path.display()), Next::Help)
}

/// Reads a file that is at most as large as a manifest.
pub(super) fn read(path: &Path) -> Result<Vec<u8>, Failure> {
    let mut bytes = Vec::new();
    // With one more byte, a file that is too large is refused instead of truncated.
    let limit = MANIFEST_BYTES_MAX as u64 + 1;
    match File::open(path).and_then(|file| file.take(limit).read_to_end(&mut bytes)) {
        Ok(_) => Ok(bytes),
        Err(error) => Err(Failure { exit: Exit::Usage, ..Failure::file("read", path, &error) }),
    }
}

/// Reads a text file in any encoding that editors use.
pub(super) fn read_text(path: &Path) -> Result<String, Failure> {
    let bytes = read(path)?;
    let text = text::decode(&bytes);
    let text = text.map_err(|error| Failure::usage(format!("{} cannot be read: {error}.", path.display()), Next::Help))?;
    Ok(text.into_owned())
}

/// Fails if a directory from the command line does not exist. `next` is the command to try then.
pub(super) fn check_directory(folder: &Path, next: impl Into<Next>) -> Result<(), Failure> {
    match fs::metadata(folder) {
        Ok(metadata) if metadata.is_dir() => Ok(()),
        Ok(_) => Err(Failure::usage(format!("{} is not a directory.", folder.display()), Next::Help)),
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            Err(Failure::usage(format!("The directory {} does not exist.", folder.display()), next))
        }
        Err(error) => Err(Failure::file("read", folder, &error)),
    }
}

/// Writes a text file. An existing file is replaced only with `replaces`.
pub(in crate::commands) fn write(path: &Path, text: &str, replaces: bool) -> Result<(), Failure> {
    let file = fs::OpenOptions::new().write(true).create(true).truncate(true).create_new(!replaces).open(path);
    let written = file.and_then(|mut file| {
        file.write_all(text.as_bytes()).inspect_err(|_| {
            if !replaces {
                // An incomplete file would block the next attempt.
                let _ = fs::remove_file(path);
            }
        })
    });
    match written {
        Err(error) if error.kind() == io::ErrorKind::AlreadyExists => Err(exists_already(path)),
        result => result.map_err(|error| Failure::file("write", path, &error)),
    }
}

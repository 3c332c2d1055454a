//! Recognises files that are given as a key file by mistake.

use std::path::Path;

use bursar_net::{Files, text::decode_lossy};
use zeroize::Zeroizing;

use crate::{KeyError, SecretKeys, reader::AGE_MAGIC};

const START_BYTES: usize = 4_096;

/// The error for a key file that cannot be used, if it is a backup or a public key. Its mode, size or encoding is then not the
/// cause.
pub fn mistaken_key_file(files: &dyn Files, path: &Path) -> Option<KeyError> {
    // A pipe has no size, and cannot be read again.
    files.size(path).ok()?.filter(|bytes| *bytes > 0)?;
    let start = Zeroizing::new(files.read_at(path, 0, START_BYTES).ok()?);
    if start.starts_with(AGE_MAGIC) {
        return Some(KeyError::BackupInsteadOfSecret);
    }
    decode_lossy(&start).parse::<SecretKeys>().err().filter(|error| *error == KeyError::PublicInsteadOfSecret)
}

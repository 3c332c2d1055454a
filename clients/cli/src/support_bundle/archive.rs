//! Writes text files as a tar.gz archive.

use bursar_domain::Timestamp;
use flate2::{Compression, write::GzEncoder};
use tar::{Builder, EntryType, Header};

/// Packs files, each a path and a text, into one directory. Only their owner can read them after they are unpacked.
pub(super) fn pack(directory: &str, time: Timestamp, files: &[(&str, &str)]) -> Vec<u8> {
    let mut archive = Builder::new(GzEncoder::new(Vec::new(), Compression::default()));
    for (path, text) in files {
        let mut header = Header::new_ustar();
        header.set_entry_type(EntryType::Regular);
        header.set_mode(0o600);
        header.set_uid(0);
        header.set_gid(0);
        header.set_size(text.len() as u64);
        header.set_mtime(time.0 / 1_000);
        archive.append_data(&mut header, format!("{directory}/{path}"), text.as_bytes()).expect("the paths are relative");
    }
    archive.into_inner().and_then(GzEncoder::finish).expect("writing to memory cannot fail")
}

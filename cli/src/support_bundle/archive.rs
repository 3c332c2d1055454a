//! Writes text files as a tar.gz archive, in the ustar format of POSIX.

use std::io::Write;

use bursar_domain::Timestamp;
use flate2::{Compression, write::GzEncoder};

const BLOCK_BYTES: usize = 512;
const NAME_BYTES_MAX: usize = 100;
const IN_MEMORY: &str = "writing to memory cannot fail";

/// Packs files, each a path and a text, into one directory. Only their owner can read them after they are unpacked.
pub(super) fn pack(directory: &str, time: Timestamp, files: &[(&str, &str)]) -> Vec<u8> {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::default());
    let mut write = |bytes: &[u8]| encoder.write_all(bytes).expect(IN_MEMORY);
    for (path, text) in files {
        write(&header(&format!("{directory}/{path}"), text.len(), time));
        write(text.as_bytes());
        write(&[0; BLOCK_BYTES][..text.len().next_multiple_of(BLOCK_BYTES) - text.len()]);
    }
    write(&[0; 2 * BLOCK_BYTES]);
    encoder.finish().expect(IN_MEMORY)
}

fn header(name: &str, bytes: usize, time: Timestamp) -> [u8; BLOCK_BYTES] {
    assert!(name.len() <= NAME_BYTES_MAX, "the names in a bundle are short");
    let mut header = [0; BLOCK_BYTES];
    let (size, modified) = (format!("{bytes:011o}"), format!("{:011o}", time.0 / 1_000));
    for (offset, field) in [
        (0, name),
        // The mode, the user and the group.
        (100, "0000600"),
        (108, "0000000"),
        (116, "0000000"),
        (124, size.as_str()),
        (136, modified.as_str()),
        // The checksum counts as spaces in its own sum.
        (148, "        "),
        // A regular file.
        (156, "0"),
        (257, "ustar"),
        (263, "00"),
    ] {
        header[offset..offset + field.len()].copy_from_slice(field.as_bytes());
    }
    let checksum: u32 = header.iter().copied().map(u32::from).sum();
    header[148..155].copy_from_slice(format!("{checksum:06o}\0").as_bytes());
    header
}

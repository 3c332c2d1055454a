//! The file of an object: a header, then the contents. All functions block.
//!
//! The header has the format's name and version (8 bytes), the size (8, big-endian), the hash (32), and the first 8 bytes of the
//! hash of these fields.

use std::io;

use blake3::Hasher;
use bursar_domain::Hash;
use bursar_net::{Folder, OpenFile};
use bursar_protocol::{Listing, ObjectInfo, ObjectName};
use bytes::Bytes;

use crate::{
    layout::{OBJECT, file_name, if_found},
    pacer::BLOCK_BYTES,
    shards::{Shard, with_file},
    state::{Entry, Stored},
};

const FORMAT: &[u8; 8] = b"bursar\0\x01";
const HEADER_BYTES: u64 = 56;
/// The errors for a bad sector (`EIO`), and for metadata with a wrong checksum (`EBADMSG`) or structure (`EUCLEAN`). They have no
/// [`io::ErrorKind`].
const MEDIUM_ERRORS: [i32; 3] = [5, 74, 117];
/// The causes of damage that leave no byte to read.
pub(crate) const FILE_MISSING: &str = "its file is missing";
pub(crate) const FILE_UNREADABLE: &str = "cannot open its file";

pub(crate) fn header(size: u64, hash: Hash) -> Vec<u8> {
    let fields = [FORMAT.as_slice(), &size.to_be_bytes(), &hash.0].concat();
    [fields.as_slice(), &Hash::of(&fields).0[..8]].concat()
}

pub(crate) fn damage(reason: &str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, reason)
}

/// Whether an error is that of the file, and not of the process or the machine.
pub(crate) fn is_damage(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::InvalidData | io::ErrorKind::UnexpectedEof | io::ErrorKind::IsADirectory)
        || error.raw_os_error().is_some_and(|code| MEDIUM_ERRORS.contains(&code))
}

fn open_file(folder: &dyn Folder, name: &ObjectName) -> io::Result<Box<dyn OpenFile>> {
    with_file(folder, name, |directory, file| directory.open_file(file)).map_err(explain_failed_open)
}

/// A file or a directory with wrong permissions is damaged too, and so is a symbolic link.
pub(crate) fn is_unreadable(error: &io::Error) -> bool {
    is_damage(error) || matches!(error.kind(), io::ErrorKind::PermissionDenied | io::ErrorKind::NotADirectory)
}

fn explain_failed_open(error: io::Error) -> io::Error {
    if is_unreadable(&error) { damage(&format!("{FILE_UNREADABLE}: {error}")) } else { error }
}

/// Whether a file has contents behind a header that is invalid.
pub(crate) fn has_invalid_header(folder: &dyn Folder, name: &ObjectName) -> io::Result<bool> {
    let Ok(file) = open_file(folder, name) else { return Ok(false) };
    Ok(file.size()? >= HEADER_BYTES && ObjectReader::open_part(file, name).is_err_and(|error| is_damage(&error)))
}

/// Durably gives a file the header of its contents. Returns `false` if it has another length.
pub(crate) fn rewrite_header(folder: &dyn Folder, object: &ObjectInfo) -> io::Result<bool> {
    if stored_bytes(folder, &object.name)? != Some(object.size) {
        return Ok(false);
    }
    with_file(folder, &object.name, |directory, file| directory.overwrite(file, &header(object.size, object.hash)))?;
    open_file(folder, &object.name)?.sync().map(|()| true)
}

/// The bytes after the header of an object's file, even if it is damaged. `None` if it is absent.
pub(crate) fn stored_bytes(folder: &dyn Folder, name: &ObjectName) -> io::Result<Option<u64>> {
    bytes_after_header(open_file(folder, name))
}

/// The objects whose files are absent, or do not have these sizes. If they are sorted, each shard is opened once.
pub(crate) fn with_other_sizes(folder: &dyn Folder, objects: &[(Stored, u64)]) -> Vec<ObjectName> {
    let mut names = Vec::new();
    for neighbours in objects.chunk_by(|(one, _), (next, _)| Shard::of_file(*one) == Shard::of_file(*next)) {
        let shard = Shard::of_file(neighbours[0].0).and_then(|shard| shard.open(folder).ok());
        for (file, size) in neighbours {
            let name = file.name();
            let file = file_name(OBJECT, &name);
            let is_in = |directory: &dyn Folder| directory.size_of(&file).is_ok_and(|found| found == HEADER_BYTES + size);
            let is_whole = shard.as_deref().is_some_and(is_in) || is_in(folder);
            if !is_whole && stored_bytes(folder, &name).is_ok_and(|found| found != Some(*size)) {
                names.push(name);
            }
        }
    }
    names
}

/// Like [`stored_bytes`], for any file.
pub(crate) fn bytes_after_header(opened: io::Result<Box<dyn OpenFile>>) -> io::Result<Option<u64>> {
    match if_found(opened.map_err(explain_failed_open).and_then(|file| file.size())) {
        Err(error) if is_damage(&error) => Ok(Some(0)),
        size => Ok(size?.map(|size| size.saturating_sub(HEADER_BYTES))),
    }
}

/// What the file of an object says about it, even if it is damaged. `None` if it is absent.
pub(crate) fn read_entry(folder: &dyn Folder, name: &ObjectName) -> io::Result<Option<Entry>> {
    match if_found(open_file(folder, name).and_then(|file| ObjectReader::open_part(file, name))) {
        Err(error) if is_damage(&error) => Ok(stored_bytes(folder, name)?.map(|size| Entry { size, hash: None })),
        opened => Ok(opened?.map(|reader| Entry::from(&reader.info))),
    }
}

/// Adds the objects with these names to a listing, unless they were deleted.
pub(crate) fn list(folder: &dyn Folder, names: impl Iterator<Item = ObjectName>, listing: &mut Listing) -> io::Result<()> {
    for name in names {
        match if_found(ObjectReader::open(folder, &name)) {
            Err(error) if is_damage(&error) => listing.unreadable.push(name),
            opened => listing.objects.extend(opened?.map(|reader| reader.info)),
        }
    }
    Ok(())
}

/// The digest of a copy, from its objects in the order of their names.
pub(crate) fn digest(objects: &[ObjectInfo]) -> Hash {
    let mut hasher = Hasher::new_derive_key("bursar archive digest 1");
    for ObjectInfo { name, size, hash } in objects {
        hasher.update(name.as_str().as_bytes()).update(&[0]).update(&size.to_be_bytes()).update(&hash.0);
    }
    Hash(hasher.finalize().into())
}

pub(crate) struct ObjectReader {
    pub(crate) info: ObjectInfo,
    file: Box<dyn OpenFile>,
    offset: u64,
    end: u64,
    /// `None` if the contents are not checked.
    hasher: Option<Box<Hasher>>,
    /// Whether bytes that cannot be read are returned as zeros.
    fills_gaps: bool,
}

impl ObjectReader {
    /// Opens an object to read and check all of it.
    pub(crate) fn open(folder: &dyn Folder, name: &ObjectName) -> io::Result<Self> {
        let reader = Self::open_part(open_file(folder, name)?, name)?;
        if reader.end == reader.info.size { Ok(reader) } else { Err(damage("its file is truncated")) }
    }

    /// Like [`open`](Self::open), without the page cache, which can hide what the disk has lost.
    pub(crate) fn open_uncached(folder: &dyn Folder, name: &ObjectName) -> io::Result<Self> {
        open_file(folder, name)?.drop_cache();
        Self::open(folder, name)
    }

    /// Reads the beginning of an object.
    pub(crate) fn open_part(file: Box<dyn OpenFile>, name: &ObjectName) -> io::Result<Self> {
        let found = file.read_at(0, HEADER_BYTES as usize)?;
        let size = u64::from_be_bytes(found[8..16].try_into().expect("8 bytes"));
        let hash = Hash(found[16..48].try_into().expect("32 bytes"));
        let end = file.size()?.saturating_sub(HEADER_BYTES);
        if found != header(size, hash) || end > size {
            return Err(damage("its header is invalid"));
        }
        Ok(Self { end, ..Self::of(file, ObjectInfo { name: name.clone(), size, hash }) })
    }

    /// Ignores the header, and checks the contents against what the inventory has.
    pub(crate) fn open_as(folder: &dyn Folder, info: ObjectInfo) -> io::Result<Self> {
        Ok(Self::of(open_file(folder, &info.name)?, info))
    }

    fn of(file: Box<dyn OpenFile>, info: ObjectInfo) -> Self {
        Self { end: info.size, info, file, offset: 0, hasher: Some(Box::default()), fills_gaps: false }
    }

    pub(crate) fn rewound(self) -> Self {
        Self::of(self.file, self.info)
    }

    /// Reads what is left of a damaged file, for a client that can tell which bytes are right.
    pub(crate) fn salvaging(self) -> Self {
        Self { hasher: None, fills_gaps: true, ..self }
    }

    /// Reads only this range, which must be within the object, and does not check it.
    pub(crate) fn select(&mut self, offset: u64, length: u64) {
        (self.offset, self.end, self.hasher) = (offset, offset + length, None);
    }

    pub(crate) const fn remaining(&self) -> u64 {
        self.end - self.offset
    }

    /// The read of the last bytes fails if the contents do not match the hash.
    pub(crate) fn read(&mut self, bytes_max: usize) -> io::Result<Bytes> {
        let length = self.remaining().min(bytes_max as u64);
        let bytes = match self.file.read_at(HEADER_BYTES + self.offset, length as usize) {
            Err(error) if self.fills_gaps && is_damage(&error) => self.read_blocks(length)?,
            read => read?,
        };
        self.offset += length;
        if let Some(hasher) = &mut self.hasher {
            hasher.update(&bytes);
            if self.offset == self.info.size && hasher.finalize() != self.info.hash.0 {
                return Err(damage("its contents do not match its hash"));
            }
        }
        Ok(bytes.into())
    }

    fn read_blocks(&self, length: u64) -> io::Result<Vec<u8>> {
        let start = HEADER_BYTES + self.offset;
        let end = (start + length).min(self.file.size()?);
        let mut bytes = Vec::with_capacity(length as usize);
        let mut offset = start;
        while offset < end {
            let block = ((offset + 1).next_multiple_of(BLOCK_BYTES as u64).min(end) - offset) as usize;
            match self.file.read_at(offset, block) {
                Err(error) if is_damage(&error) => bytes.resize(bytes.len() + block, 0),
                read => bytes.extend(read?),
            }
            offset += block as u64;
        }
        bytes.resize(length as usize, 0);
        Ok(bytes)
    }

    /// Continues after the bytes that were read and hashed.
    pub(crate) fn into_checksum(self) -> Checksum {
        Checksum { info: self.info, hasher: self.hasher.unwrap_or_default() }
    }
}

/// Compares bytes with the description of an object.
pub(crate) struct Checksum {
    pub(crate) info: ObjectInfo,
    hasher: Box<Hasher>,
}

impl Checksum {
    pub(crate) fn new(info: ObjectInfo) -> Self {
        Self { info, hasher: Box::default() }
    }

    pub(crate) fn update(&mut self, bytes: &[u8]) {
        self.hasher.update(bytes);
    }

    pub(crate) fn bytes(&self) -> u64 {
        self.hasher.count()
    }

    pub(crate) fn remaining(&self) -> u64 {
        self.info.size.saturating_sub(self.bytes())
    }

    pub(crate) fn matches(&self) -> bool {
        self.bytes() == self.info.size && self.hasher.finalize() == self.info.hash.0
    }
}

pub(crate) struct ObjectWriter {
    pub(crate) checksum: Checksum,
    pub(crate) file: Box<dyn OpenFile>,
}

impl ObjectWriter {
    /// Continues a file that has the bytes of `checksum`. If these are none, the file must not exist.
    pub(crate) fn open(folder: &dyn Folder, file: &str, checksum: Checksum) -> io::Result<Self> {
        let mut file = folder.append_file(file)?;
        if checksum.bytes() == 0 {
            file.append(&header(checksum.info.size, checksum.info.hash))?;
        } else if file.size()? != HEADER_BYTES + checksum.bytes() {
            return Err(io::Error::other("the beginning of the object was removed since it was hashed"));
        }
        Ok(Self { checksum, file })
    }

    pub(crate) fn write(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.checksum.update(bytes);
        self.file.append(bytes)
    }
}

/// `None` unless the file opens, and has the header of this object.
pub(crate) fn open_if_unchanged(
    folder: &dyn Folder,
    object: &ObjectInfo,
    open: fn(&dyn Folder, &ObjectName) -> io::Result<ObjectReader>,
) -> Option<ObjectReader> {
    open(folder, &object.name).ok().filter(|reader| reader.info == *object)
}

#[cfg(test)]
mod tests {
    use bursar_net::{DiskVolumes, Volumes};

    use super::*;

    #[test]
    fn part_that_was_removed_is_not_continued() {
        let directory = tempfile::tempdir().expect("a directory");
        let folder = DiskVolumes.open(directory.path()).expect("it exists");
        let object = ObjectInfo::of(ObjectName::parse("a").expect("a name"), b"contents");
        let mut writer = ObjectWriter::open(&*folder, "part.a", Checksum::new(object)).expect("a new file");
        writer.write(b"con").expect("room");
        let resumed = ObjectWriter::open(&*folder, "part.a", writer.checksum).expect("the part is unchanged");

        folder.remove("part.a").expect("it exists");

        assert!(ObjectWriter::open(&*folder, "part.a", resumed.checksum).is_err());
    }
}

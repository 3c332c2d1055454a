//! Directories of the operating system.

use std::fs::{self, File};
use std::io::{self, Read, Seek, Write};
use std::num::NonZeroU64;
use std::os::fd::OwnedFd;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::LazyLock;

use rustix::fs::{
    Advice, AtFlags, CWD, Dir, FileType, Mode, OFlags, RenameFlags, fadvise, fstat, fstatfs, fstatvfs, fsync, mkdirat, openat,
    renameat, renameat_with, statat, syncfs, unlinkat,
};
use rustix::io::Errno;
use rustix::process::geteuid;

use super::{Folder, OpenFile, Space, Volumes};

const FILE_MODE: Mode = Mode::from_raw_mode(0o600);
const DIRECTORY_MODE: Mode = Mode::from_raw_mode(0o700);
const DIRECTORY: OFlags = OFlags::RDONLY.union(OFlags::DIRECTORY).union(OFlags::NOFOLLOW).union(OFlags::CLOEXEC);
/// `NONBLOCK`: opening a named pipe must not wait for its other end.
const FILE: OFlags = OFlags::RDONLY.union(OFlags::NOFOLLOW).union(OFlags::NONBLOCK).union(OFlags::CLOEXEC);
const NEW_FILE: OFlags = OFlags::WRONLY.union(OFlags::CREATE).union(OFlags::EXCL).union(OFlags::NOFOLLOW).union(OFlags::CLOEXEC);
const APPENDED_FILE: OFlags = FILE.union(OFlags::RDWR).union(OFlags::APPEND).union(OFlags::CREATE);
/// Appended data is handed to the disk in aligned ranges of this size.
const WRITEBACK_BYTES: u64 = 4 << 20;
/// Most files that are read as a whole are smaller.
const FIRST_READ_BYTES: usize = 4 << 10;
/// Unit of `st_blocks`.
const BLOCK_BYTES: u64 = 512;
/// File system types in memory: tmpfs and ramfs.
const IN_MEMORY: [i128; 2] = [0x0102_1994, 0x8584_58f6];
/// File system types that implement `syncfs`: ext2 to ext4, XFS, btrfs and F2FS. On others, such as FUSE, it can succeed without
/// syncing anything.
const WITH_SYNCFS: [i128; 4] = [0xef53, 0x5846_5342, BTRFS, 0xf2f5_2010];
const BTRFS: i128 = 0x9123_683e;

#[derive(Clone, Copy, Debug, Default)]
pub struct DiskVolumes;

impl Volumes for DiskVolumes {
    fn open(&self, path: &Path) -> io::Result<Box<dyn Folder>> {
        Ok(Box::new(DiskFolder(openat(CWD, path, DIRECTORY, Mode::empty()).map_err(to_io_error)?)))
    }

    fn canonical(&self, path: &Path) -> io::Result<PathBuf> {
        fs::canonicalize(path)
    }
}

struct DiskFolder(OwnedFd);

impl DiskFolder {
    fn open(&self, name: &str) -> io::Result<Self> {
        Ok(Self(openat(&self.0, entry(name)?, DIRECTORY, Mode::empty()).map_err(to_io_error)?))
    }

    /// Calls `work` with the directory and the name of a file that can be in a subdirectory.
    fn at_path(&self, path: &str, work: impl FnOnce(&OwnedFd, &str) -> io::Result<()>) -> io::Result<()> {
        match path.split_once('/') {
            Some((directory, name)) => work(&self.open(directory)?.0, entry(name)?),
            None => work(&self.0, entry(path)?),
        }
    }

    fn file_system_type(&self) -> io::Result<i128> {
        Ok(i128::from(fstatfs(&self.0).map_err(to_io_error)?.f_type))
    }

    /// Calls `visit` with the name of each entry.
    fn visit_entries(&self, mut visit: impl FnMut(&str) -> io::Result<()>) -> io::Result<()> {
        for found in Dir::read_from(&self.0)? {
            let found = found?;
            match found.file_name().to_string_lossy() {
                name if name == "." || name == ".." => {}
                name => visit(&name)?,
            }
        }
        Ok(())
    }
}

impl Folder for DiskFolder {
    fn open(&self, name: &str) -> io::Result<Box<dyn Folder>> {
        Ok(Box::new(self.open(name)?))
    }

    fn create(&self, name: &str) -> io::Result<()> {
        mkdirat(&self.0, entry(name)?, DIRECTORY_MODE).map_err(to_io_error)
    }

    fn read(&self, name: &str, bytes_max: usize) -> io::Result<Vec<u8>> {
        let file = File::from(openat(&self.0, entry(name)?, FILE, Mode::empty()).map_err(to_io_error)?);
        let mut contents = Vec::with_capacity(bytes_max.min(FIRST_READ_BYTES));
        // Read one byte more than allowed to detect a file that is too large.
        file.take(bytes_max as u64 + 1).read_to_end(&mut contents)?;
        if contents.len() > bytes_max { Err(io::ErrorKind::FileTooLarge.into()) } else { Ok(contents) }
    }

    fn write_new(&self, name: &str, contents: &[u8]) -> io::Result<()> {
        let mut file = File::from(openat(&self.0, entry(name)?, NEW_FILE, FILE_MODE).map_err(to_io_error)?);
        file.write_all(contents)?;
        file.sync_all()
    }

    fn open_file(&self, name: &str) -> io::Result<Box<dyn OpenFile>> {
        Ok(DiskFile::boxed(openat(&self.0, entry(name)?, FILE, Mode::empty()).map_err(to_io_error)?))
    }

    fn size_of(&self, name: &str) -> io::Result<u64> {
        static USER: LazyLock<u32> = LazyLock::new(|| geteuid().as_raw());
        let found = statat(&self.0, entry(name)?, AtFlags::SYMLINK_NOFOLLOW).map_err(to_io_error)?;
        let is_readable = found.st_uid == *USER && Mode::from_raw_mode(found.st_mode).contains(Mode::RUSR);
        if is_readable && FileType::from_raw_mode(found.st_mode) == FileType::RegularFile {
            return Ok(found.st_size.cast_unsigned());
        }
        self.open_file(name)?.size()
    }

    fn append_file(&self, name: &str) -> io::Result<Box<dyn OpenFile>> {
        Ok(DiskFile::boxed(openat(&self.0, entry(name)?, APPENDED_FILE, FILE_MODE).map_err(to_io_error)?))
    }

    fn overwrite(&self, name: &str, bytes: &[u8]) -> io::Result<()> {
        let flags = APPENDED_FILE.difference(OFlags::APPEND | OFlags::CREATE);
        File::from(openat(&self.0, entry(name)?, flags, Mode::empty()).map_err(to_io_error)?).write_all(bytes)
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        unlinkat(&self.0, entry(name)?, AtFlags::empty()).map_err(to_io_error)
    }

    fn remove_empty(&self, name: &str) -> io::Result<()> {
        unlinkat(&self.0, entry(name)?, AtFlags::REMOVEDIR).map_err(to_io_error)
    }

    fn rename_new(&self, from: &str, to: &str) -> io::Result<()> {
        let (from, to) = (entry(from)?, entry(to)?);
        match renameat_with(&self.0, from, &self.0, to, RenameFlags::NOREPLACE) {
            // Some file systems do not support `NOREPLACE`. Between the check and the rename, other writers must be excluded by
            // the caller.
            Err(Errno::INVAL | Errno::NOSYS) => match statat(&self.0, to, AtFlags::SYMLINK_NOFOLLOW) {
                Ok(_) => Err(io::ErrorKind::AlreadyExists.into()),
                Err(Errno::NOENT) => renameat(&self.0, from, &self.0, to).map_err(to_io_error),
                Err(error) => Err(to_io_error(error)),
            },
            renamed => renamed.map_err(to_io_error),
        }
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        renameat(&self.0, entry(from)?, &self.0, entry(to)?).map_err(to_io_error)
    }

    fn move_file(&self, from: &str, to: &str) -> io::Result<()> {
        self.at_path(from, |source, from| self.at_path(to, |target, to| renameat(source, from, target, to).map_err(to_io_error)))
    }

    fn sync(&self) -> io::Result<()> {
        fsync(&self.0).map_err(to_io_error)
    }

    fn sync_file_system(&self) -> io::Result<()> {
        if !WITH_SYNCFS.contains(&self.file_system_type()?) {
            return Err(io::ErrorKind::Unsupported.into());
        }
        syncfs(&self.0).map_err(to_io_error)
    }

    fn names(&self, prefix: &str) -> io::Result<Vec<String>> {
        let mut names = Vec::new();
        self.visit_entries(|name| {
            if name.starts_with(prefix) {
                names.push(name.to_owned());
            }
            Ok(())
        })?;
        names.sort();
        Ok(names)
    }

    fn space(&self) -> io::Result<Space> {
        let found = fstatfs(&self.0).map_err(to_io_error)?;
        let bytes = |blocks: u64| blocks.saturating_mul(u64::try_from(found.f_frsize).unwrap_or(0));
        let device = fstat(&self.0).map_err(to_io_error)?.st_dev;
        let in_memory = IN_MEMORY.contains(&i128::from(found.f_type));
        Ok(Space { total: bytes(found.f_blocks), free: bytes(found.f_bavail), device, in_memory })
    }

    fn shared_device(&self) -> Option<u64> {
        self.file_system_type().ok().filter(|kind| *kind == BTRFS)?;
        // Only the upper half of the ID depends on the subvolume. The added bit sets it apart from the numbers of devices.
        Some((1 << 32) | (fstatvfs(&self.0).ok()?.f_fsid & u64::from(u32::MAX)))
    }

    fn used_bytes(&self) -> io::Result<u64> {
        let mut used = 0_u64;
        self.visit_entries(|name| {
            let found = match statat(&self.0, name, AtFlags::SYMLINK_NOFOLLOW) {
                // The entry was removed during the scan.
                Err(Errno::NOENT) => return Ok(()),
                found => found.map_err(to_io_error)?,
            };
            used = used.saturating_add(u64::try_from(found.st_blocks).unwrap_or(0).saturating_mul(BLOCK_BYTES));
            if FileType::from_raw_mode(found.st_mode) == FileType::Directory {
                used = used.saturating_add(self.open(name)?.used_bytes()?);
            }
            Ok(())
        })?;
        Ok(used)
    }
}

struct DiskFile {
    file: File,
    /// What was appended since the last writeback began.
    dirty_bytes: u64,
}

impl DiskFile {
    fn boxed(file: OwnedFd) -> Box<dyn OpenFile> {
        Box::new(Self { file: file.into(), dirty_bytes: 0 })
    }

    /// Does not wait, so the disk works during a transfer and not only in the sync that ends it.
    fn start_writeback(&mut self) -> io::Result<()> {
        let end = self.file.stream_position()?;
        let from = end.saturating_sub(self.dirty_bytes) / WRITEBACK_BYTES * WRITEBACK_BYTES;
        self.dirty_bytes = end % WRITEBACK_BYTES;
        if let Some(length) = NonZeroU64::new(end - self.dirty_bytes - from) {
            let _only_a_hint = fadvise(&self.file, from, Some(length), Advice::DontNeed);
        }
        Ok(())
    }
}

impl OpenFile for DiskFile {
    fn size(&self) -> io::Result<u64> {
        Ok(self.file.metadata()?.len())
    }

    fn read_at(&self, offset: u64, bytes: usize) -> io::Result<Vec<u8>> {
        let mut contents = vec![0; bytes];
        self.file.read_exact_at(&mut contents, offset)?;
        Ok(contents)
    }

    fn append(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.file.write_all(bytes)?;
        self.dirty_bytes += bytes.len() as u64;
        if self.dirty_bytes >= WRITEBACK_BYTES {
            self.start_writeback()?;
        }
        Ok(())
    }

    fn sync(&self) -> io::Result<()> {
        self.file.sync_all()
    }

    fn drop_cache(&self) {
        let _only_a_hint = fadvise(&self.file, 0, None, Advice::DontNeed);
    }
}

/// Checks that `name` is a plain entry name, not a path.
fn entry(name: &str) -> io::Result<&str> {
    if name.is_empty() || name == "." || name == ".." || name.contains('/') {
        return Err(io::Error::new(io::ErrorKind::InvalidInput, format!("{name:?} is not the name of a directory entry")));
    }
    Ok(name)
}

/// With `NOFOLLOW`, a link in place of a directory fails with `LOOP` or `NOTDIR`, depending on the system. Report both as
/// `NotADirectory`.
fn to_io_error(error: Errno) -> io::Error {
    if error == Errno::LOOP { io::ErrorKind::NotADirectory.into() } else { error.into() }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "a panic shows the failing line")]

    use std::os::unix::fs::{PermissionsExt, symlink};

    use tempfile::TempDir;

    use super::*;

    fn folder() -> (TempDir, Box<dyn Folder>) {
        let path = TempDir::new().unwrap();
        let opened = DiskVolumes.open(path.path()).unwrap();
        (path, opened)
    }

    fn refusal<T>(result: io::Result<T>) -> io::ErrorKind {
        result.err().unwrap().kind()
    }

    #[test]
    fn file_moves_only_between_a_directory_and_its_children() {
        let (path, folder) = folder();
        folder.create("child").unwrap();
        folder.write_new("a", b"contents").unwrap();
        symlink("child", path.path().join("link")).unwrap();

        folder.move_file("a", "child/b").unwrap();

        assert_eq!(fs::read(path.path().join("child/b")).unwrap(), b"contents");
        assert_eq!(refusal(folder.move_file("link/b", "c")), io::ErrorKind::NotADirectory);
        for outside in ["../c", "/c", "child/../c"] {
            assert_eq!(refusal(folder.move_file("child/b", outside)), io::ErrorKind::InvalidInput);
        }
    }

    #[test]
    fn created_entries_are_private_and_never_overwrite() {
        let (path, folder) = folder();
        folder.create("inner").unwrap();
        folder.write_new("file", b"contents").unwrap();
        folder.sync().unwrap();
        let mode = |name: &str| fs::metadata(path.path().join(name)).unwrap().permissions().mode() & 0o777;
        assert_eq!((mode("inner"), mode("file")), (0o700, 0o600));
        assert_eq!(folder.read("file", 8).unwrap(), b"contents");
        assert_eq!(refusal(folder.read("file", 7)), io::ErrorKind::FileTooLarge);
        assert_eq!(refusal(folder.create("inner")), io::ErrorKind::AlreadyExists);
        assert_eq!(refusal(folder.write_new("file", b"other")), io::ErrorKind::AlreadyExists);
        assert_eq!(folder.names("in").unwrap(), ["inner"]);
        folder.remove("file").unwrap();
        folder.remove_empty("inner").unwrap();
        assert_eq!(folder.names("").unwrap(), [""; 0]);
    }

    #[test]
    fn rename_new_never_replaces_an_entry() {
        let (path, folder) = folder();
        folder.create("new").unwrap();
        folder.create("taken").unwrap();
        assert_eq!(
            refusal(folder.rename_new("new", "taken")),
            io::ErrorKind::AlreadyExists,
            "an empty directory is not replaced either"
        );
        folder.rename_new("new", "free").unwrap();
        assert!(path.path().join("free").is_dir() && !path.path().join("new").exists());
        folder.open("free").unwrap().write_new("file", b"").unwrap();
        assert_eq!(refusal(folder.remove_empty("free")), io::ErrorKind::DirectoryNotEmpty);
    }

    #[test]
    fn open_file_keeps_its_contents_when_it_is_replaced() {
        let (_path, folder) = folder();
        folder.append_file("file").unwrap().append(b"con").unwrap();
        folder.append_file("file").unwrap().append(b"tents").unwrap();
        let file = folder.open_file("file").unwrap();
        folder.write_new("other", b"new").unwrap();
        folder.rename("other", "file").unwrap();
        assert_eq!((file.size().unwrap(), file.read_at(3, 4).unwrap()), (8, b"tent".to_vec()));
        assert_eq!(refusal(file.read_at(3, 6)), io::ErrorKind::UnexpectedEof);
        assert_eq!(folder.read("file", 8).unwrap(), b"new");
        assert_eq!(refusal(folder.open_file("other")), io::ErrorKind::NotFound);
    }

    #[test]
    fn links_and_paths_are_refused() {
        let (path, folder) = folder();
        folder.create("inner").unwrap();
        folder.write_new("file", b"contents").unwrap();
        symlink(path.path().join("inner"), path.path().join("link")).unwrap();
        symlink(path.path().join("file"), path.path().join("file-link")).unwrap();
        assert_eq!(refusal(folder.open("link")), io::ErrorKind::NotADirectory);
        assert_eq!(refusal(folder.open("file")), io::ErrorKind::NotADirectory);
        assert_eq!(refusal(DiskVolumes.open(&path.path().join("link"))), io::ErrorKind::NotADirectory);
        assert!(folder.read("file-link", 100).is_err());
        assert!(folder.open_file("file-link").is_err() && folder.append_file("file-link").is_err());
        assert_eq!([folder.size_of("file").ok(), folder.size_of("file-link").ok()], [Some(8), None]);
        assert_eq!(DiskVolumes.canonical(&path.path().join("link")).unwrap(), path.path().join("inner").canonicalize().unwrap());
        for name in ["", ".", "..", "inner/..", "/etc"] {
            assert_eq!(refusal(folder.open(name)), io::ErrorKind::InvalidInput, "{name:?}");
        }
        assert_eq!(refusal(folder.open("none")), io::ErrorKind::NotFound);
    }

    #[test]
    fn open_folder_stays_valid_after_a_rename() {
        let (path, folder) = folder();
        folder.create("inner").unwrap();
        let inner = folder.open("inner").unwrap();
        folder.rename_new("inner", "moved").unwrap();
        folder.create("inner").unwrap();
        inner.write_new("file", b"contents").unwrap();
        assert!(path.path().join("moved/file").exists() && !path.path().join("inner/file").exists());
    }

    #[test]
    fn unknown_file_system_is_not_synced_as_a_whole() {
        assert_eq!(refusal(DiskVolumes.open(Path::new("/proc")).unwrap().sync_file_system()), io::ErrorKind::Unsupported);
    }

    #[test]
    fn space_and_usage_are_measured() {
        let (_path, folder) = folder();
        let Space { total, free, device, .. } = folder.space().unwrap();
        assert!(total >= free && total > 0);
        let empty = folder.used_bytes().unwrap();
        folder.create("inner").unwrap();
        assert_eq!(folder.open("inner").unwrap().space().unwrap().device, device, "it is on the same file system");
        folder.open("inner").unwrap().write_new("file", &[1; 100_000]).unwrap();
        let used = folder.used_bytes().unwrap();
        assert!((empty + 100_000..empty + 200_000).contains(&used), "{used} bytes");
    }
}

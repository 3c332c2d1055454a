//! Files on the operating system's disk.

use std::ffi::{OsStr, OsString};
use std::fs::{self, DirBuilder, File, OpenOptions, TryLockError};
use std::io::{self, Read, Seek, SeekFrom, Write};
use std::os::unix::fs::{DirBuilderExt, FileExt, OpenOptionsExt, PermissionsExt};
use std::path::{Path, PathBuf};

use rustix::{io::Errno, process::Pid};

use super::{FileError, FileLock, Files, ownership};

/// Read and write for the owner only.
const FILE_MODE: u32 = 0o600;

/// Read, write and search for the owner only.
const DIRECTORY_MODE: u32 = 0o700;

#[derive(Clone, Copy, Debug, Default)]
pub struct DiskFiles;

impl Files for DiskFiles {
    fn read(&self, path: &Path, bytes_max: usize) -> Result<Vec<u8>, FileError> {
        let file = File::open(path).map_err(failed("open", path))?;
        read_bounded(file, path, bytes_max)
    }

    fn read_private(&self, path: &Path, bytes_max: usize) -> Result<Vec<u8>, FileError> {
        let file = File::open(path).map_err(failed("open", path))?;
        // Check the mode of the opened file: the path may point to another file by now.
        check_mode(&file, path, FILE_MODE)?;
        read_bounded(file, path, bytes_max)
    }

    fn write_atomic(&self, path: &Path, contents: &[u8]) -> Result<(), FileError> {
        let temporary = temporary_path_of(path);
        remove_if_present(&temporary)?;
        let written =
            write_new(&temporary, contents).and_then(|()| fs::rename(&temporary, path).map_err(failed("replace", path)));
        if written.is_err() {
            // Report the first failure. The next write removes the leftover temporary file.
            let _ = fs::remove_file(&temporary);
        }
        written?;
        sync_directory_of(path)
    }

    fn exists(&self, path: &Path) -> Result<bool, FileError> {
        path.try_exists().map_err(failed("examine", path))
    }

    fn list(&self, directory: &Path) -> Result<Vec<OsString>, FileError> {
        let mut names = fs::read_dir(directory)
            .and_then(|entries| entries.map(|entry| Ok(entry?.file_name())).collect::<io::Result<Vec<_>>>())
            .map_err(failed("list", directory))?;
        names.sort();
        Ok(names)
    }

    fn create_directory(&self, directory: &Path) -> Result<(), FileError> {
        if directory.is_dir() {
            return Ok(());
        }
        if let Some(parent) = parent_of(directory) {
            self.create_directory(parent)?;
        }
        DirBuilder::new().mode(DIRECTORY_MODE).create(directory).map_err(failed("create", directory))?;
        ownership::chown_directory(directory);
        sync_directory_of(directory).inspect_err(|_| {
            // Best effort: the disk is failing.
            let _ = fs::remove_dir(directory);
        })
    }

    fn require_private(&self, directory: &Path) -> Result<(), FileError> {
        let opened = File::open(directory).map_err(failed("open", directory))?;
        check_mode(&opened, directory, DIRECTORY_MODE)
    }

    fn remove(&self, path: &Path) -> Result<(), FileError> {
        fs::remove_file(path).map_err(failed("remove", path))?;
        sync_directory_of(path)
    }

    fn size(&self, path: &Path) -> Result<Option<u64>, FileError> {
        match fs::metadata(path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            metadata => Ok(Some(metadata.map_err(failed("examine", path))?.len())),
        }
    }

    fn read_at(&self, path: &Path, offset: u64, bytes_max: usize) -> Result<Vec<u8>, FileError> {
        let mut file = File::open(path).map_err(failed("open", path))?;
        file.seek(SeekFrom::Start(offset)).map_err(failed("read", path))?;
        let mut contents = Vec::new();
        file.take(bytes_max as u64).read_to_end(&mut contents).map_err(failed("read", path))?;
        Ok(contents)
    }

    fn append(&self, path: &Path, offset: u64, contents: &[u8]) -> Result<(), FileError> {
        if offset == 0 {
            remove_if_present(path)?;
            let written = write_new(path, contents).and_then(|()| sync_directory_of(path));
            if written.is_err() {
                // Report the first failure. The next call with offset 0 removes the file, too.
                let _ = fs::remove_file(path);
            }
            return written;
        }
        let file = OpenOptions::new().write(true).open(path).map_err(failed("open", path))?;
        let length = file.metadata().map_err(failed("examine", path))?.len();
        if length < offset {
            let detail = format!("it has {length} bytes, but the write starts at byte {offset}");
            return Err(failed("append to", path)(io::Error::new(io::ErrorKind::UnexpectedEof, detail)));
        }
        let written = file.set_len(offset).and_then(|()| file.write_all_at(contents, offset)).and_then(|()| file.sync_all());
        if written.is_err() {
            // After a failed sync the new bytes can be read, but may not be on the disk. If they cannot be removed, the disk takes
            // no further writes either.
            let _ = file.set_len(offset);
        }
        written.map_err(failed("append to", path))
    }

    fn rename(&self, path: &Path, name: &str) -> Result<(), FileError> {
        fs::rename(path, path.with_file_name(name)).map_err(failed("rename", path))?;
        sync_directory_of(path)
    }

    fn lock(&self, path: &Path) -> Result<FileLock, FileError> {
        let mut file = OpenOptions::new()
            .read(true)
            .write(true)
            .create(true)
            .truncate(false)
            .mode(FILE_MODE)
            .open(path)
            .map_err(failed("open", path))?;
        ownership::chown_file(&file, path);
        try_lock(&file, path)?;
        file.set_len(0).and_then(|()| writeln!(file, "{}", std::process::id())).map_err(failed("write", path))?;
        Ok(FileLock::new(file))
    }

    fn lock_unchanged(&self, path: &Path) -> Result<Option<FileLock>, FileError> {
        let file = match File::open(path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            opened => opened.map_err(failed("open", path))?,
        };
        try_lock(&file, path)?;
        Ok(Some(FileLock::new(file)))
    }

    fn inherit_owner(&self, path: &Path) {
        ownership::chown_tree(path);
    }

    fn require_trusted(&self, path: &Path) -> Result<(), FileError> {
        ownership::require_trusted(path)
    }

    fn find_root_owned(&self, directory: &Path) -> Option<FileError> {
        ownership::find_root_owned(directory)
    }

    fn find_denied(&self, directory: &Path) -> Option<FileError> {
        ownership::find_obstacle(directory)
    }
}

fn try_lock(file: &File, path: &Path) -> Result<(), FileError> {
    match file.try_lock() {
        Ok(()) => Ok(()),
        Err(TryLockError::WouldBlock) => Err(FileError::Locked { path: path.to_owned(), pid: read_pid(file) }),
        Err(TryLockError::Error(source)) => Err(failed("lock", path)(source)),
    }
}

fn failed(action: &'static str, path: &Path) -> impl FnOnce(io::Error) -> FileError {
    move |source| match source.kind() {
        io::ErrorKind::NotFound => FileError::NotFound { path: path.to_owned() },
        io::ErrorKind::PermissionDenied if let Some(denied) = ownership::obstacle(action, path) => denied,
        _ => FileError::Io { action, path: path.to_owned(), source },
    }
}

/// Fails if the mode has permission bits outside `bound`.
fn check_mode(file: &File, path: &Path, bound: u32) -> Result<(), FileError> {
    let mode = file.metadata().map_err(failed("examine", path))?.permissions().mode() & 0o7777;
    if mode & !bound != 0 { Err(FileError::LooseMode { path: path.to_owned(), mode, bound }) } else { Ok(()) }
}

fn read_bounded(file: File, path: &Path, bytes_max: usize) -> Result<Vec<u8>, FileError> {
    let mut contents = Vec::new();
    // Read one byte more than allowed to detect a file that is too large.
    let mut bounded = file.take(bytes_max as u64 + 1);
    bounded.read_to_end(&mut contents).map_err(failed("read", path))?;
    if contents.len() > bytes_max {
        return Err(FileError::TooLarge { path: path.to_owned(), bytes_max });
    }
    Ok(contents)
}

/// Creates the file with `O_EXCL`, so that a planted link or a looser mode cannot survive.
fn write_new(path: &Path, contents: &[u8]) -> Result<(), FileError> {
    let mut file = OpenOptions::new().write(true).create_new(true).mode(FILE_MODE).open(path).map_err(failed("create", path))?;
    ownership::chown_file(&file, path);
    file.write_all(contents).map_err(failed("write", path))?;
    file.sync_all().map_err(failed("sync", path))
}

fn remove_if_present(path: &Path) -> Result<(), FileError> {
    match fs::remove_file(path) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(failed("remove", path)(error)),
        _ => Ok(()),
    }
}

/// A directory entry is durable only after an fsync of the directory.
fn sync_directory_of(path: &Path) -> Result<(), FileError> {
    let directory = parent_of(path).unwrap_or(Path::new("."));
    File::open(directory).and_then(|opened| opened.sync_all()).map_err(failed("sync", directory))
}

pub(super) fn parent_of(path: &Path) -> Option<&Path> {
    path.parent().filter(|parent| !parent.as_os_str().is_empty())
}

fn temporary_path_of(path: &Path) -> PathBuf {
    let mut name = OsString::from(".");
    name.push(path.file_name().unwrap_or(OsStr::new("file")));
    name.push(".aside");
    path.with_file_name(name)
}

fn read_pid(file: &File) -> Option<u32> {
    let mut text = String::new();
    file.take(16).read_to_string(&mut text).ok()?;
    let pid = text.trim().parse().ok()?;
    // A process that locks with `lock_unchanged` does not write its pid, so the file may name an earlier holder.
    let is_gone = rustix::process::test_kill_process(Pid::from_raw(pid)?) == Err(Errno::SRCH);
    (!is_gone).then(|| pid.unsigned_abs())
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicBool, Ordering};

    use tempfile::TempDir;

    use super::*;

    fn mode_of(path: &Path) -> u32 {
        fs::metadata(path).unwrap().permissions().mode() & 0o777
    }

    #[test]
    fn created_files_are_private_to_the_owner() {
        let directory = TempDir::new().unwrap();
        let nested = directory.path().join("a/b");
        DiskFiles.create_directory(&nested).unwrap();
        DiskFiles.write_atomic(&nested.join("key"), b"secret").unwrap();
        assert_eq!(mode_of(&nested), 0o700);
        assert_eq!(mode_of(&directory.path().join("a")), 0o700);
        assert_eq!(mode_of(&nested.join("key")), 0o600);
        assert_eq!(DiskFiles.read_private(&nested.join("key"), 6).unwrap(), b"secret");
    }

    #[test]
    fn loose_secret_file_is_refused_with_chmod_remedy() {
        let directory = TempDir::new().unwrap();
        let path = directory.path().join("key");
        DiskFiles.write_atomic(&path, b"secret").unwrap();
        for mode in [0o640, 0o604, 0o620, 0o700, 0o666] {
            fs::set_permissions(&path, fs::Permissions::from_mode(mode)).unwrap();
            let refused = DiskFiles.read_private(&path, 100).unwrap_err();
            assert!(matches!(refused, FileError::LooseMode { mode: found, .. } if found == mode));
            assert!(refused.to_string().ends_with(&format!("run `chmod 600 {}`", path.display())), "{refused}");
        }
        assert_eq!(DiskFiles.read(&path, 100).unwrap(), b"secret");
        fs::set_permissions(&path, fs::Permissions::from_mode(0o400)).unwrap();
        assert_eq!(DiskFiles.read_private(&path, 100).unwrap(), b"secret");
    }

    #[test]
    fn loose_directory_is_refused_with_chmod_remedy() {
        let directory = TempDir::new().unwrap();
        let path = directory.path().join("my node");
        DiskFiles.create_directory(&path).unwrap();
        DiskFiles.require_private(&path).unwrap();
        for mode in [0o750, 0o701, 0o755, 0o1700] {
            fs::set_permissions(&path, fs::Permissions::from_mode(mode)).unwrap();
            let refused = DiskFiles.require_private(&path).unwrap_err();
            assert!(matches!(refused, FileError::LooseMode { mode: found, .. } if found == mode));
            assert!(refused.to_string().ends_with(&format!("run `chmod 700 '{}'`", path.display())), "{refused}");
        }
        fs::set_permissions(&path, fs::Permissions::from_mode(0o700)).unwrap();
        DiskFiles.require_private(&path).unwrap();
    }

    #[test]
    fn read_is_bounded_by_the_size_limit() {
        let directory = TempDir::new().unwrap();
        let path = directory.path().join("file");
        DiskFiles.write_atomic(&path, b"12345").unwrap();
        assert_eq!(DiskFiles.read(&path, 5).unwrap(), b"12345");
        assert!(matches!(DiskFiles.read(&path, 4), Err(FileError::TooLarge { bytes_max: 4, .. })));
        assert!(matches!(DiskFiles.read(&directory.path().join("none"), 4), Err(FileError::NotFound { .. })));
    }

    #[test]
    fn second_lock_is_refused_and_names_the_holder() {
        let directory = TempDir::new().unwrap();
        let path = directory.path().join("lock");
        let first = DiskFiles.lock(&path).unwrap();
        let Err(refused) = DiskFiles.lock(&path) else { panic!("the second lock was granted") };
        assert!(matches!(refused, FileError::Locked { pid: Some(pid), .. } if pid == std::process::id()));
        drop(first);
        let _second = DiskFiles.lock(&path).unwrap();
    }

    #[test]
    fn concurrent_reader_sees_the_old_or_the_new_file() {
        let directory = TempDir::new().unwrap();
        let path = directory.path().join("file");
        let versions = [vec![b'a'; 100_000], vec![b'b'; 200_000]];
        DiskFiles.write_atomic(&path, &versions[0]).unwrap();
        let done = AtomicBool::new(false);
        std::thread::scope(|scope| {
            scope.spawn(|| {
                for round in 0..40 {
                    DiskFiles.write_atomic(&path, &versions[round % 2]).unwrap();
                }
                done.store(true, Ordering::Release);
            });
            while !done.load(Ordering::Acquire) {
                let contents = DiskFiles.read(&path, 200_000).unwrap();
                assert!(versions.contains(&contents), "read {} bytes that match neither version", contents.len());
            }
        });
    }

    #[test]
    fn failed_write_keeps_the_old_file_and_no_temporary_file() {
        let directory = TempDir::new().unwrap();
        let occupied = directory.path().join("occupied");
        DiskFiles.create_directory(&occupied.join("inside")).unwrap();
        assert!(matches!(DiskFiles.write_atomic(&occupied, b"new"), Err(FileError::Io { action: "replace", .. })));
        assert_eq!(DiskFiles.list(directory.path()).unwrap(), ["occupied"]);
        assert_eq!(DiskFiles.list(&occupied).unwrap(), ["inside"]);
    }

    #[test]
    fn file_grows_in_parts_and_is_renamed() {
        let directory = TempDir::new().unwrap();
        let path = directory.path().join("part");
        assert_eq!(DiskFiles.size(&path).unwrap(), None);
        // The mode and contents of an existing file do not survive.
        fs::write(&path, "something else").unwrap();
        fs::set_permissions(&path, fs::Permissions::from_mode(0o644)).unwrap();
        DiskFiles.append(&path, 0, b"abc").unwrap();
        assert_eq!(mode_of(&path), 0o600);
        DiskFiles.append(&path, 3, b"defg").unwrap();
        // A repeated part replaces what a failed attempt may have left.
        DiskFiles.append(&path, 3, b"de").unwrap();
        assert_eq!(DiskFiles.size(&path).unwrap(), Some(5));
        let beyond = DiskFiles.append(&path, 6, b"g").unwrap_err().to_string();
        assert!(beyond.contains("it has 5 bytes, but the write starts at byte 6"), "{beyond}");
        for (offset, bytes_max, read) in [(0, 9, "abcde"), (1, 3, "bcd"), (5, 3, ""), (9, 3, "")] {
            assert_eq!(DiskFiles.read_at(&path, offset, bytes_max).unwrap(), read.as_bytes());
        }
        DiskFiles.write_atomic(&directory.path().join("whole"), b"old").unwrap();
        DiskFiles.rename(&path, "whole").unwrap();
        assert_eq!(DiskFiles.list(directory.path()).unwrap(), ["whole"]);
        assert_eq!(DiskFiles.read(&directory.path().join("whole"), 9).unwrap(), b"abcde");
    }

    #[test]
    fn leftover_temporary_file_is_ignored_and_replaced() {
        let directory = TempDir::new().unwrap();
        let path = directory.path().join("file");
        DiskFiles.write_atomic(&path, b"old").unwrap();
        fs::write(directory.path().join(".file.aside"), b"ne").unwrap();
        assert_eq!(DiskFiles.read(&path, 100).unwrap(), b"old");
        DiskFiles.write_atomic(&path, b"new").unwrap();
        assert_eq!(DiskFiles.read(&path, 100).unwrap(), b"new");
        assert_eq!(DiskFiles.list(directory.path()).unwrap(), ["file"]);
        DiskFiles.remove(&path).unwrap();
        assert!(!DiskFiles.exists(&path).unwrap());
    }
}

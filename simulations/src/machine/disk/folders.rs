//! Open directories on simulated disks, which contain the store points.

use std::ffi::OsStr;
use std::io;
use std::path::{Path, PathBuf};

use bursar_net::{Folder, OpenFile, Space, Volumes};
use bytes::Bytes;

use super::volume::{Inode, Volume};
use super::{DiskOperation, Disks, FileId, normalize};

/// [`Volumes`] of a machine, until the machine loses power.
#[derive(Clone, Debug)]
pub struct HostVolumes {
    disks: Disks,
    boot: u32,
}

impl HostVolumes {
    pub(super) fn new(disks: Disks, boot: u32) -> Self {
        Self { disks, boot }
    }
}

impl Volumes for HostVolumes {
    fn open(&self, path: &Path) -> io::Result<Box<dyn Folder>> {
        let directory = self.disks.act(self.boot, |machine| {
            let directory = machine.resolve(path)?;
            match machine.volume(directory.volume).is_directory(directory.inode) {
                true => Ok(directory),
                false => Err(io::ErrorKind::NotADirectory.into()),
            }
        })?;
        Ok(Box::new(OpenFolder { disks: self.disks.clone(), boot: self.boot, directory }))
    }

    fn canonical(&self, path: &Path) -> io::Result<PathBuf> {
        self.disks.act(self.boot, |machine| machine.resolve(path))?;
        Ok(normalize(path))
    }
}

/// An open directory of a disk, independent of where the disk is mounted now.
struct OpenFolder {
    disks: Disks,
    boot: u32,
    directory: FileId,
}

impl OpenFolder {
    fn act<T>(&self, act: impl FnOnce(&mut Volume) -> io::Result<T>) -> io::Result<T> {
        self.disks.act(self.boot, |machine| act(machine.volume(self.directory.volume)))
    }

    /// The directory and the name of a file that can be in a subdirectory.
    fn resolve<'p>(&self, volume: &Volume, path: &'p str) -> io::Result<(Inode, &'p OsStr)> {
        match path.split_once('/') {
            Some((directory, name)) => Ok((volume.lookup(self.directory.inode, entry(directory)?)?, entry(name)?)),
            None => Ok((self.directory.inode, entry(path)?)),
        }
    }

    fn handle_of(&self, inode: Inode) -> io::Result<Box<dyn OpenFile>> {
        self.act(|volume| volume.open_file(inode))?;
        Ok(Box::new(FileHandle { disks: self.disks.clone(), boot: self.boot, file: FileId { inode, ..self.directory } }))
    }
}

impl Folder for OpenFolder {
    fn open(&self, name: &str) -> io::Result<Box<dyn Folder>> {
        let inode = self.act(|volume| {
            let found = volume.lookup(self.directory.inode, entry(name)?)?;
            if volume.is_directory(found) { Ok(found) } else { Err(io::ErrorKind::NotADirectory.into()) }
        })?;
        Ok(Box::new(Self { disks: self.disks.clone(), boot: self.boot, directory: FileId { inode, ..self.directory } }))
    }

    fn create(&self, name: &str) -> io::Result<()> {
        self.act(|volume| volume.create_directory(self.directory.inode, entry(name)?)).map(|_| ())
    }

    fn read(&self, name: &str, bytes_max: usize) -> io::Result<Vec<u8>> {
        let contents = self.act(|volume| volume.read(volume.lookup(self.directory.inode, entry(name)?)?))?;
        if contents.len() > bytes_max { Err(io::ErrorKind::FileTooLarge.into()) } else { Ok(contents.into()) }
    }

    fn write_new(&self, name: &str, contents: &[u8]) -> io::Result<()> {
        let inode = self.act(|volume| {
            let inode = volume.create_file(self.directory.inode, entry(name)?)?;
            volume.write(inode, Bytes::copy_from_slice(contents))?;
            Ok(inode)
        })?;
        self.disks.act(self.boot, |machine| machine.sync(FileId { inode, ..self.directory }))
    }

    fn open_file(&self, name: &str) -> io::Result<Box<dyn OpenFile>> {
        self.handle_of(self.act(|volume| volume.lookup(self.directory.inode, entry(name)?))?)
    }

    fn append_file(&self, name: &str) -> io::Result<Box<dyn OpenFile>> {
        let inode = self.act(|volume| match volume.lookup(self.directory.inode, entry(name)?) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => volume.create_file(self.directory.inode, entry(name)?),
            found => volume.check(DiskOperation::Write).and(found),
        })?;
        self.handle_of(inode)
    }

    fn overwrite(&self, name: &str, bytes: &[u8]) -> io::Result<()> {
        self.act(|volume| {
            let file = volume.lookup(self.directory.inode, entry(name)?)?;
            let contents = volume.read(file)?;
            volume.write(file, [bytes, contents.get(bytes.len()..).unwrap_or_default()].concat().into())
        })
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        self.act(|volume| volume.remove_file(self.directory.inode, entry(name)?))
    }

    fn remove_empty(&self, name: &str) -> io::Result<()> {
        self.act(|volume| volume.remove_directory(self.directory.inode, entry(name)?))
    }

    fn rename_new(&self, from: &str, to: &str) -> io::Result<()> {
        self.act(|volume| {
            let (from, to) = (entry(from)?, entry(to)?);
            match volume.lookup(self.directory.inode, to) {
                Ok(_) => Err(io::ErrorKind::AlreadyExists.into()),
                Err(error) if error.kind() == io::ErrorKind::NotFound => volume.rename(self.directory.inode, from, to),
                Err(error) => Err(error),
            }
        })
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        self.act(|volume| volume.rename(self.directory.inode, entry(from)?, entry(to)?))
    }

    fn move_file(&self, from: &str, to: &str) -> io::Result<()> {
        self.act(|volume| {
            let (source, from) = self.resolve(volume, from)?;
            let (target, to) = self.resolve(volume, to)?;
            volume.move_file(source, from, target, to)
        })
    }

    fn sync_file_system(&self) -> io::Result<()> {
        self.disks.act(self.boot, |machine| {
            machine.count_sync()?;
            machine.volume(self.directory.volume).sync_all()
        })
    }

    fn sync(&self) -> io::Result<()> {
        self.disks.act(self.boot, |machine| machine.sync(self.directory))
    }

    fn names(&self, prefix: &str) -> io::Result<Vec<String>> {
        let names = self.act(|volume| volume.names(self.directory.inode))?;
        let names = names.into_iter().map(|name| name.to_string_lossy().into_owned());
        Ok(names.filter(|name| name.starts_with(prefix)).collect())
    }

    fn space(&self) -> io::Result<Space> {
        let (total, free) = self.act(|volume| volume.space())?;
        Ok(Space { total, free, device: self.directory.volume.0.into(), in_memory: false })
    }

    fn used_bytes(&self) -> io::Result<u64> {
        self.act(|volume| volume.used_within(self.directory.inode))
    }
}

/// An open file, independent of its name.
struct FileHandle {
    disks: Disks,
    boot: u32,
    file: FileId,
}

impl FileHandle {
    fn act<T>(&self, act: impl FnOnce(&mut Volume, Inode) -> io::Result<T>) -> io::Result<T> {
        self.disks.act(self.boot, |machine| act(machine.volume(self.file.volume), self.file.inode))
    }
}

impl OpenFile for FileHandle {
    fn size(&self) -> io::Result<u64> {
        self.act(|volume, file| Ok(volume.read(file)?.len() as u64))
    }

    fn read_at(&self, offset: u64, bytes: usize) -> io::Result<Vec<u8>> {
        let contents = self.act(|volume, file| volume.read(file))?;
        let start = usize::try_from(offset).unwrap_or(usize::MAX);
        let found = contents.get(start..start.saturating_add(bytes));
        found.map(<[u8]>::to_vec).ok_or_else(|| io::ErrorKind::UnexpectedEof.into())
    }

    fn append(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.act(|volume, file| volume.replace_tail(file, volume.read(file)?.len() as u64, Bytes::copy_from_slice(bytes)))
    }

    fn sync(&self) -> io::Result<()> {
        self.disks.act(self.boot, |machine| machine.sync(self.file))
    }
}

impl Drop for FileHandle {
    fn drop(&mut self) {
        let mut machine = self.disks.machine();
        // A power loss has closed all files.
        if machine.boot == self.boot {
            machine.volume(self.file.volume).close_file(self.file.inode);
        }
    }
}

/// Validates the name of a directory entry.
fn entry(name: &str) -> io::Result<&OsStr> {
    if name.is_empty() || name == "." || name == ".." || name.contains('/') {
        return Err(io::Error::new(io::ErrorKind::InvalidInput, format!("{name:?} is not a valid entry name")));
    }
    Ok(OsStr::new(name))
}

//! The programs in the data directory of a machine. These functions block.
//!
//! ```text
//! program.toml              which version runs, see `Selection`
//! programs/VERSION/bursar   an installed version
//! programs/VERSION.part/    a version that is not complete or not tested yet
//! ```

use std::{
    fs::{self, File, OpenOptions},
    io,
    os::unix::fs::OpenOptionsExt,
    path::{Path, PathBuf},
    sync::Arc,
};

use bursar_artifacts::RESERVED_BYTES;
use bursar_domain::Version;
use bursar_net::{FileError, Files, Folder, Volumes, read_versioned_toml, to_versioned_toml};

use crate::{
    InstallError, Selection,
    archive::{PROGRAM, UnpackError},
};

const SELECTION_FILE: &str = "program.toml";
const PROGRAMS_DIRECTORY: &str = "programs";
const INCOMPLETE_SUFFIX: &str = ".part";
/// Read, write and execute for the owner only.
const PROGRAM_MODE: u32 = 0o700;
/// The largest program.
const PROGRAM_BYTES_MAX: u64 = 2 << 30;
/// Remedy for a damaged record.
const REMOVE: &str = "remove it: the installed program runs without it";

/// The programs in a data directory.
#[derive(Clone)]
pub struct ProgramDirectory {
    root: PathBuf,
    files: Arc<dyn Files>,
    volumes: Arc<dyn Volumes>,
}

impl ProgramDirectory {
    /// The programs in the data directory `root`.
    pub fn new(root: PathBuf, files: Arc<dyn Files>, volumes: Arc<dyn Volumes>) -> Self {
        Self { root, files, volumes }
    }

    /// The data directory.
    pub fn root(&self) -> &Path {
        &self.root
    }

    /// Fails if this process runs as root and another user could choose the program that it runs.
    pub fn require_trusted(&self) -> Result<(), FileError> {
        let versions = self.names()?.into_iter().map(|name| self.programs().join(name));
        let programs = versions.flat_map(|version| [version.join(PROGRAM), version]);
        let mut paths = [self.root.clone(), self.root.join(SELECTION_FILE), self.programs()].into_iter().chain(programs);
        paths.try_for_each(|path| self.files.require_trusted(&path))
    }

    /// Reads which version runs. `None` if the machine has never switched.
    pub fn selection(&self) -> Result<Option<Selection>, InstallError> {
        let path = self.root.join(SELECTION_FILE);
        self.files.exists(&path)?.then(|| read_versioned_toml(&*self.files, &path, REMOVE)).transpose()
    }

    /// Records which version runs.
    pub fn select(&self, selection: &Selection) -> Result<(), FileError> {
        self.files.write_atomic(&self.root.join(SELECTION_FILE), to_versioned_toml(selection).as_bytes())
    }

    /// Makes the version `running` permanent. Returns the new record if it was on trial.
    pub fn confirm(&self, running: &Version) -> Result<Option<Selection>, InstallError> {
        let Some(mut selection) = self.selection()? else { return Ok(None) };
        if selection.confirm(running) {
            self.select(&selection)?;
            return Ok(Some(selection));
        }
        // An earlier attempt may have replaced the record, and failed or ended before it was durable.
        self.folder(&self.root).and_then(|root| root.sync()).map_err(failed("sync", &self.root))?;
        Ok(None)
    }

    /// The program of an installed version.
    pub fn find(&self, version: &Version) -> Result<Option<PathBuf>, FileError> {
        for name in self.names()? {
            if name.parse().is_ok_and(|installed: Version| installed == *version) {
                let program = self.programs().join(name).join(PROGRAM);
                return Ok(self.files.exists(&program)?.then_some(program));
            }
        }
        Ok(None)
    }

    /// Writes the program of a new version. It can be tested, but does not count as installed before it is
    /// [completed](Self::complete).
    pub(crate) fn write_incomplete(
        &self,
        version: &Version,
        write: impl FnOnce(&mut File, u64) -> Result<(), UnpackError>,
    ) -> Result<PathBuf, InstallError> {
        let directory = self.incomplete(version);
        remove_directory(&directory)?;
        self.files.create_directory(&directory)?;
        let free_bytes = self.free_bytes()?;
        let program = directory.join(PROGRAM);
        let mut file = OpenOptions::new()
            .write(true)
            .create_new(true)
            .mode(PROGRAM_MODE)
            .open(&program)
            .map_err(failed("create", &program))?;
        let version = version.clone();
        write(&mut file, free_bytes.min(PROGRAM_BYTES_MAX)).map_err(|source| match source {
            UnpackError::TooLarge(limit) if limit == free_bytes => {
                InstallError::NoSpace { version, directory: self.programs(), free_bytes, reserved_bytes: RESERVED_BYTES }
            }
            UnpackError::Write(_) => InstallError::Write { version, directory: self.programs(), source },
            UnpackError::File(source) => InstallError::Read { version, source },
            source => InstallError::Unpack { version, source },
        })?;
        file.sync_all().map_err(failed("sync", &program))?;
        sync_directory(&directory)?;
        Ok(program)
    }

    /// Makes a written version an installed one.
    pub(crate) fn complete(&self, version: &Version) -> Result<(), FileError> {
        self.files.rename(&self.incomplete(version), &version.to_string())?;
        self.files.inherit_owner(&self.programs());
        Ok(())
    }

    /// Like [`Self::complete`], but replaces the program in one step if the version is installed, for example as a preview.
    pub(crate) fn complete_or_replace(&self, version: &Version) -> Result<(), FileError> {
        let Some(installed) = self.find(version)? else { return self.complete(version) };
        fs::rename(self.incomplete(version).join(PROGRAM), &installed).map_err(failed("replace", &installed))?;
        installed.parent().map_or(Ok(()), sync_directory)
    }

    /// Deletes all versions but these, and what interrupted installations have left. Other files stay.
    pub(crate) fn retain(&self, retained: &[&Version]) -> Result<(), FileError> {
        for name in self.names()? {
            let version = name.strip_suffix(INCOMPLETE_SUFFIX);
            let is_incomplete = version.is_some();
            let Ok(version) = version.unwrap_or(&name).parse::<Version>() else { continue };
            if is_incomplete || !retained.contains(&&version) {
                remove_directory(&self.programs().join(&name))?;
            }
        }
        Ok(())
    }

    fn programs(&self) -> PathBuf {
        self.root.join(PROGRAMS_DIRECTORY)
    }

    fn incomplete(&self, version: &Version) -> PathBuf {
        self.programs().join(format!("{version}{INCOMPLETE_SUFFIX}"))
    }

    /// The names in the directory of programs, which is created with the first one.
    fn names(&self) -> Result<Vec<String>, FileError> {
        match self.files.list(&self.programs()) {
            Err(FileError::NotFound { .. }) => Ok(Vec::new()),
            names => Ok(names?.into_iter().filter_map(|name| name.into_string().ok()).collect()),
        }
    }

    /// The space that programs may use. The disk may also have the ledger, which needs space to continue.
    fn free_bytes(&self) -> Result<u64, FileError> {
        let path = self.programs();
        let space = self.folder(&path).and_then(|folder| folder.space()).map_err(failed("examine", &path))?;
        Ok(space.free.saturating_sub(RESERVED_BYTES))
    }

    /// The directory may be a symbolic link.
    fn folder(&self, path: &Path) -> io::Result<Box<dyn Folder>> {
        self.volumes.open(&self.volumes.canonical(path)?)
    }
}

fn sync_directory(directory: &Path) -> Result<(), FileError> {
    File::open(directory).and_then(|directory| directory.sync_all()).map_err(failed("sync", directory))
}

fn remove_directory(directory: &Path) -> Result<(), FileError> {
    match fs::remove_dir_all(directory) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(failed("remove", directory)(error)),
        _ => Ok(()),
    }
}

fn failed(action: &'static str, path: &Path) -> impl FnOnce(io::Error) -> FileError {
    let path = path.to_owned();
    move |source| FileError::Io { action, path, source }
}

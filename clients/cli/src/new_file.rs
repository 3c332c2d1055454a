//! A new private file that has a temporary name until it is complete.

use std::{
    fs::{self, File},
    io::{self, BufWriter, Write},
    os::unix::fs::OpenOptionsExt,
    path::{Path, PathBuf},
};

use bursar_net::shell::quoted_path;

use crate::failure::{Exit, Failure, Next};

/// Dropping it before [`finish`](Self::finish) deletes it.
pub(crate) struct NewFile {
    path: PathBuf,
    temporary: PathBuf,
    file: BufWriter<File>,
    replaces: bool,
    is_complete: bool,
}

impl NewFile {
    /// `replaces` is whether an existing file may be replaced.
    pub fn create(path: &Path, replaces: bool) -> Result<Self, Failure> {
        check_target(path, replaces)?;
        let Some(name) = path.file_name() else {
            return Err(Failure::usage(format!("{} is not the name of a file.", path.display()), Next::Help));
        };
        let mut temporary = name.to_owned();
        temporary.push(format!(".{}.part", std::process::id()));
        let temporary = path.with_file_name(temporary);
        let file = fs::OpenOptions::new().write(true).create_new(true).mode(0o600).open(&temporary);
        let not_created = |error| {
            let message = format!("Cannot create {}: {error}.", path.display());
            Failure::new(Exit::Failed, message, format!("ls -ld {}", quoted_path(&path.with_file_name("."))))
                .with_hint("Check that its directory exists, and that you may write to it.")
        };
        let file = BufWriter::new(file.map_err(not_created)?);
        Ok(Self { path: path.to_owned(), temporary, file, replaces, is_complete: false })
    }

    /// Like [`create`](Self::create), for a command that has no `--force`.
    pub fn create_new(path: &Path) -> Result<Self, Failure> {
        check_free(path, false).map_err(|failure| failure.with_hint("Choose another file."))?;
        Self::create(path, false)
    }

    pub fn write(&mut self, bytes: &[u8]) -> Result<(), Failure> {
        self.file.write_all(bytes).map_err(|error| Failure::file("write", &self.temporary, &error))
    }

    /// Gives the file its name, durably.
    pub fn finish(mut self) -> Result<(), Failure> {
        // Another program may have created the file meanwhile.
        check_target(&self.path, self.replaces)?;
        let mut complete = || -> io::Result<()> {
            self.file.flush()?;
            self.file.get_ref().sync_all()?;
            fs::rename(&self.temporary, &self.path)?;
            // A directory that only accepts files cannot be opened.
            File::open(self.path.with_file_name(".")).map_or(Ok(()), |directory| directory.sync_all())
        };
        complete().map_err(|error| Failure::file("write", &self.path, &error))?;
        self.is_complete = true;
        Ok(())
    }
}

/// Fails if the path exists, unless it may be replaced.
pub(crate) fn check_free(path: &Path, replaces: bool) -> Result<(), Failure> {
    if !replaces && path.symlink_metadata().is_ok() { Err(exists_already(path)) } else { Ok(()) }
}

/// The failure for a file that only `--force` replaces.
pub(crate) fn exists_already(path: &Path) -> Failure {
    Failure::usage(format!("{} already exists.", path.display()), format!("ls -l {}", quoted_path(path)))
        .with_hint("Choose another file, or replace it with --force.")
}

/// Like [`check_free`]. A rename must never replace a device, a directory or a link.
fn check_target(path: &Path, replaces: bool) -> Result<(), Failure> {
    if path.symlink_metadata().is_ok_and(|metadata| !metadata.is_file()) {
        let message = format!("{} exists and is not a regular file.", path.display());
        return Err(Failure::usage(message, format!("ls -ld {}", quoted_path(path))));
    }
    check_free(path, replaces)
}

impl Drop for NewFile {
    fn drop(&mut self) {
        if !self.is_complete {
            // A file that cannot be removed is only left over.
            let _ = fs::remove_file(&self.temporary);
        }
    }
}

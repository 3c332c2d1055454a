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
        check_free(path, replaces)?;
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

    pub fn write(&mut self, bytes: &[u8]) -> Result<(), Failure> {
        self.file.write_all(bytes).map_err(|error| Failure::file("write", &self.temporary, &error))
    }

    /// Gives the file its name, durably.
    pub fn finish(mut self) -> Result<(), Failure> {
        // Another program may have created the file meanwhile.
        check_free(&self.path, self.replaces)?;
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

/// Fails if the path exists, unless it is a regular file that may be replaced.
fn check_free(path: &Path, replaces: bool) -> Result<(), Failure> {
    let (shown, quoted) = (path.display(), quoted_path(path));
    match fs::symlink_metadata(path) {
        Ok(metadata) if !metadata.is_file() => {
            Err(Failure::usage(format!("{shown} exists and is not a regular file."), format!("ls -ld {quoted}")))
        }
        Ok(_) if !replaces => {
            Err(Failure::usage(format!("{shown} already exists."), format!("ls -l {quoted}"))
                .with_hint("Set --force to replace it."))
        }
        _ => Ok(()),
    }
}

impl Drop for NewFile {
    fn drop(&mut self) {
        if !self.is_complete {
            // A file that cannot be removed is only left over.
            let _ = fs::remove_file(&self.temporary);
        }
    }
}

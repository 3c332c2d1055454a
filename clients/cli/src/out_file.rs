//! The target of `--out`: a new private file, or standard output for `-`.

use std::{
    borrow::Cow,
    fs::File,
    io::{self, Write},
    mem,
    path::{Path, PathBuf},
};

use crate::{
    Console,
    console::OutputTarget,
    failure::{Failure, Next},
    new_file::NewFile,
};

pub(crate) enum OutFile {
    New(NewFile),
    Standard {
        out: Box<dyn Write + Send>,
        /// The file to which the shell has redirected it.
        file: Option<File>,
    },
}

impl OutFile {
    /// `create` opens a file. If the path is `-`, all other output of the command goes to standard error from now on.
    pub fn open(
        path: &Path,
        console: &mut Console,
        create: impl FnOnce(&Path) -> Result<NewFile, Failure>,
    ) -> Result<Self, Failure> {
        if !is_standard(path) {
            return create(path).map(Self::New);
        }
        console.make_private()?;
        let file = match &console.output_target {
            OutputTarget::File(file) => Some(file.try_clone().map_err(Failure::output)?),
            OutputTarget::Terminal | OutputTarget::Program => None,
        };
        Ok(Self::Standard { out: mem::replace(&mut console.out, Box::new(io::stderr())), file })
    }

    pub fn write(&mut self, bytes: &[u8]) -> Result<(), Failure> {
        match self {
            Self::New(file) => file.write(bytes),
            Self::Standard { out, .. } => out.write_all(bytes).map_err(Failure::output),
        }
    }

    /// Whether the data ends up in a file, and not in a pipe or on a terminal.
    pub const fn is_file(&self) -> bool {
        matches!(self, Self::New(_) | Self::Standard { file: Some(_), .. })
    }

    pub fn finish(self) -> Result<(), Failure> {
        match self {
            Self::New(file) => file.finish(),
            Self::Standard { mut out, file } => {
                out.flush().and_then(|()| file.map_or(Ok(()), |file| file.sync_all())).map_err(Failure::output)
            }
        }
    }
}

pub(crate) fn is_standard(path: &Path) -> bool {
    path == Path::new("-")
}

/// The target in a message.
pub(crate) fn shown(path: &Path) -> Cow<'_, str> {
    if is_standard(path) { "standard output".into() } else { path.to_string_lossy() }
}

/// Refuses to write binary data to a terminal.
pub(crate) fn check_binary(path: &Path, console: &Console) -> Result<(), Failure> {
    if is_standard(path) && matches!(console.output_target, OutputTarget::Terminal) {
        let failure = Failure::usage("Cannot write binary data to a terminal.", Next::Help);
        return Err(failure.with_hint("Redirect standard output, or set --out to a file."));
    }
    Ok(())
}

/// Parses an option that names a directory for several files.
pub(crate) fn parse_directory(text: &str) -> Result<PathBuf, &'static str> {
    if text == "-" { Err("must be a directory: several files cannot go to standard output") } else { Ok(text.into()) }
}

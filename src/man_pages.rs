//! `bursar man-pages`

use std::{
    fs, io,
    path::{Path, PathBuf},
};

use clap::{Args, Command};

/// `bursar man-pages`
#[derive(Args, Debug)]
pub struct ManPages {
    /// Directory for the pages; it is created if it is missing
    #[arg(long, value_name = "DIRECTORY")]
    out: PathBuf,
}

/// Why the man pages could not be written.
#[derive(Debug, thiserror::Error)]
#[error("cannot write man pages to {}: {source}. Set --out to a writable directory", directory.display())]
pub struct ManPagesError {
    directory: PathBuf,
    source: io::Error,
}

impl ManPages {
    /// Writes a page for the program, and one for each command that its help shows.
    pub fn write(&self, mut program: Command) -> Result<(), ManPagesError> {
        // Gives the subcommands their full names and the global options.
        program.build();
        let footer = format!("{} {}", program.get_name(), program.get_version().unwrap_or_default());
        let written = fs::create_dir_all(&self.out).and_then(|()| write_pages(&program, &footer, &self.out));
        written.map_err(|source| ManPagesError { directory: self.out.clone(), source })
    }
}

fn write_pages(command: &Command, footer: &str, directory: &Path) -> io::Result<()> {
    clap_mangen::Man::new(command.clone()).source(footer).manual("Bursar manual").generate_to(directory)?;
    command.get_subcommands().filter(|inner| !inner.is_hide_set()).try_for_each(|inner| write_pages(inner, footer, directory))
}

//! `bursar release stamp`

use std::{
    fs::{self, File, OpenOptions},
    io,
    os::unix::fs::{FileExt, OpenOptionsExt, PermissionsExt},
    path::PathBuf,
};

use bursar_domain::Level;
use bursar_releases::{ProgramMark, Version, find_mark, new_mark};
use clap::Args;

use crate::{
    Console,
    failure::{Failure, Next},
    options::Format,
    out_file, output,
};

/// `bursar release stamp`
#[derive(Args, Clone, Debug)]
pub struct Stamp {
    /// Program to copy
    #[arg(long, value_name = "FILE")]
    program: PathBuf,
    /// Version of the copy
    #[arg(long, value_name = "VERSION")]
    version: Version,
    /// Highest feature level that the copy supports [default: that of this program]
    #[arg(long, value_name = "LEVEL")]
    level: Option<u16>,
    /// File for the copy, which must not exist; - for standard output
    #[arg(long, value_name = "FILE")]
    out: PathBuf,
}

impl Stamp {
    pub(super) fn run(&self, format: Format, console: &mut Console) -> Result<(), Failure> {
        let level = self.level.map_or_else(|| ProgramMark::of_this_program().level, Level);
        let mark = new_mark(&self.version, level).map_err(|error| Failure::usage(format!("{error}."), Next::Help))?;
        let program = File::open(&self.program).map_err(|error| Failure::file("read", &self.program, &error))?;
        let offset =
            find_mark(&program).map_err(|error| Failure::usage(format!("{} {error}.", self.program.display()), Next::Help))?;
        if out_file::is_standard(&self.out) {
            out_file::check_binary(&self.out, console)?;
            let mut program = fs::read(&self.program).map_err(|error| Failure::file("read", &self.program, &error))?;
            program[offset as usize..][..mark.len()].copy_from_slice(&mark);
            return console.write(&program);
        }
        self.copy(&mark, offset).map_err(|error| Failure::file("write", &self.out, &error))?;
        let (program, version) = (self.out.display().to_string(), self.version.to_string());
        match format {
            Format::Json => {
                let shown = serde_json::json!({ "program": program, "version": version, "level": level.0 });
                console.line(&output::json(&shown))
            }
            Format::Table => {
                let details = [("program", program), ("version", version), ("feature level", level.0.to_string())];
                console.text(&output::details(details))
            }
        }
    }

    /// Copies the program with another mark at `offset`.
    fn copy(&self, mark: &[u8], offset: u64) -> io::Result<()> {
        let mut program = File::open(&self.program)?;
        let mode = program.metadata()?.permissions().mode();
        let mut copy = OpenOptions::new().write(true).create_new(true).mode(mode).open(&self.out)?;
        let copied = io::copy(&mut program, &mut copy).and_then(|_bytes| copy.write_all_at(mark, offset));
        copied.inspect_err(|_| {
            // An incomplete file would block the next attempt.
            let _ = fs::remove_file(&self.out);
        })
    }
}

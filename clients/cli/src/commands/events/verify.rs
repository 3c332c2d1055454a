//! `bursar event verify`

use std::{
    fs::File,
    io::{self, BufReader},
    path::PathBuf,
};

use bursar_domain::Hash;
use bursar_releases::ProgramMark;
use bursar_wire::export::{Verified, VerifyError, verify};
use clap::Args;

use crate::{
    Console,
    failure::{Exit, Failure},
    options::Format,
    output,
};

/// `bursar event verify`
#[derive(Args, Clone, Debug)]
pub struct Verify {
    /// Export to verify
    file: PathBuf,
    /// Expected BLAKE3 hash of the last event, noted earlier from `head` in `bursar status -o json` or from an export; only this detects
    /// a file that was rewritten completely
    #[arg(long, value_name = "HASH")]
    head: Option<Hash>,
}

impl Verify {
    /// Exit code 1 means only that the file was altered.
    pub(crate) fn run(&self, format: Format, console: &mut Console) -> Result<(), Failure> {
        let unreadable = |error: io::Error| Failure { exit: Exit::Usage, ..Failure::file("read", &self.file, &error) };
        let file = File::open(&self.file).map_err(unreadable)?;
        let path = self.file.display();
        match verify(BufReader::new(file), self.head, ProgramMark::of_this_program().version) {
            Ok(verified) => {
                match format {
                    Format::Json => console.line(&output::json(&verified))?,
                    Format::Table => console.text(&format!("unaltered\n{}", output::details(details(&verified))))?,
                }
                if self.head.is_some() {
                    return Ok(());
                }
                console.eprintln("without --head, a completely rewritten file is not detected")
            }
            Err(VerifyError::Io(error)) => Err(unreadable(error)),
            Err(VerifyError::NotAnExport(reason)) => {
                Err(Failure::usage(format!("{path} is not an export of events: {reason}."), "bursar event export --help"))
            }
            Err(VerifyError::Altered(altered)) => {
                let message = format!("{path} was altered. First difference: {altered}.");
                Err(Failure::new(Exit::Failed, message, "bursar event export --help"))
            }
        }
    }
}

fn details(verified: &Verified) -> Vec<(&'static str, String)> {
    vec![
        ("cluster", verified.cluster.clone()),
        ("events", verified.events.to_string()),
        ("after", verified.from.clone()),
        ("up to", verified.to.clone()),
        ("last hash", verified.head.to_string()),
    ]
}

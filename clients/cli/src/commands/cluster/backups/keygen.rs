//! `bursar cluster backup keygen`

use std::path::PathBuf;

use bursar_backup::SecretKeys;
use bursar_net::shell::quoted_path;
use clap::Args;
use serde_json::json;

use crate::{
    Console,
    failure::Failure,
    new_file::NewFile,
    options::Format,
    out_file::{self, OutFile},
    output,
};

/// `bursar cluster backup keygen`
#[derive(Args, Clone, Debug)]
pub(super) struct Keygen {
    /// New file for the secret key, readable only by its owner; - for standard output
    #[arg(long, value_name = "FILE")]
    out: PathBuf,
}

impl Keygen {
    pub(super) fn run(&self, format: Format, console: &mut Console) -> Result<(), Failure> {
        let shown = out_file::shown(&self.out);
        if !out_file::is_standard(&self.out) && self.out.symlink_metadata().is_ok() {
            let message = format!("{shown} already exists, and may contain the only key of your backups.");
            return Err(Failure::usage(message, format!("ls -l {}", quoted_path(&self.out))).with_hint("Choose another file."));
        }
        let (recipient, key_file) = SecretKeys::generate();
        let mut file = OutFile::open(&self.out, console, |path| NewFile::create(path, false))?;
        file.write(key_file.as_bytes())?;
        file.finish()?;
        console.eprintln(&format!(
            "secret key saved in {shown}. Store it outside the cluster: backups cannot be restored without it"
        ))?;
        match format {
            Format::Json => {
                console.line(&output::json(&json!({ "recipient": recipient.to_string(), "file": shown.to_string() })))
            }
            Format::Table => console.line(&recipient.to_string()),
        }
    }
}

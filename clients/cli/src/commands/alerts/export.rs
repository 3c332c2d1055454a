//! `bursar alert export`

use std::path::PathBuf;

use bursar_wire::{
    alerts::{Alert, csv},
    wording::counted,
};
use clap::Args;

use crate::{
    failure::Failure,
    new_file::NewFile,
    options::ListOptions,
    out_file::{self, OutFile},
    session::Session,
};

/// `bursar alert export`
#[derive(Args, Clone, Debug)]
pub struct Export {
    /// File for the export, readable only by its owner; - for standard output
    #[arg(long, value_name = "FILE", default_value = "-")]
    out: PathBuf,
    /// Replace an existing file
    #[arg(long)]
    force: bool,
    #[command(flatten)]
    list: ListOptions,
}

impl Export {
    /// Reads the list page by page, because the API's export is limited to one response.
    pub(super) async fn run(self, session: &mut Session<'_>) -> Result<(), Failure> {
        let mut file = OutFile::open(&self.out, session.console, |path| NewFile::create(path, self.force))?;
        let (alerts, has_more) = session.list::<Alert>(&self.list).await?;
        let count = alerts.len() as u64;
        // Spreadsheets need the byte-order mark to read UTF-8. Programs in a pipe would take it for a part of the first heading.
        let mark = if file.is_file() { "\u{feff}" } else { "" };
        file.write(format!("{mark}{}", csv(&mut alerts.into_iter())).as_bytes())?;
        file.finish()?;
        if !out_file::is_standard(&self.out) {
            session.console.eprintln(&format!("exported {} to {}", counted(count, "alert"), self.out.display()))?;
        }
        if has_more {
            session.console.eprintln(&format!("export truncated at --limit {count}, there are more alerts"))?;
        }
        session.show_version(&self.list.version)
    }
}

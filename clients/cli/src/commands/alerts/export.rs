//! `bursar alert export`

use std::path::{Path, PathBuf};

use bursar_wire::{
    alerts::{Alert, csv},
    wording::counted,
};
use clap::Args;

use crate::{failure::Failure, new_file::NewFile, options::ListOptions, session::Session};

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
        let file = (self.out != Path::new("-")).then(|| NewFile::create(&self.out, self.force)).transpose()?;
        let (alerts, has_more) = session.list::<Alert>(&self.list).await?;
        let count = alerts.len() as u64;
        let text = csv(&mut alerts.into_iter());
        match file {
            Some(mut file) => {
                file.write(text.as_bytes())?;
                file.finish()?;
                session.console.eprintln(&format!("exported {} to {}", counted(count, "alert"), self.out.display()))?;
            }
            None => session.console.write(text.as_bytes())?,
        }
        if has_more {
            session.console.eprintln(&format!("export truncated at --limit {count}, there are more alerts"))?;
        }
        session.show_version(&self.list.version)
    }
}

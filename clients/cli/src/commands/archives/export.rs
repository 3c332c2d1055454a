//! `bursar archive export`

use std::{
    fs::{self, DirBuilder},
    os::unix::fs::DirBuilderExt,
    path::{Path, PathBuf},
};

use bursar_archives::{CheckedExport, ExportError, Exported, export_checked};
use bursar_net::{DiskVolumes, Folder, Volumes, shell::quoted_path};
use bursar_wire::{
    sizes,
    times::{rfc3339, timestamp},
    wording::counted,
};
use clap::Args;
use serde_json::json;

use super::repositories::parse_time;
use crate::{
    Console,
    failure::{Exit, Failure},
    options::Format,
    output,
};

/// `bursar archive export`
#[derive(Args, Clone, Debug)]
#[command(
    after_help = "It reads only the disk, and needs neither a server nor the authority. Exit code 1 if any object is damaged, or can have expired."
)]
pub struct Export {
    /// Directory of the archive on its store point; its file `label` names the device
    #[arg(value_name = "DIRECTORY")]
    copy: PathBuf,
    /// New or empty directory for the repository
    #[arg(long, value_name = "DIRECTORY", value_parser = crate::out_file::parse_directory)]
    out: PathBuf,
    /// Earlier time to export, within the trash or of a restore point: RFC 3339, or an age such as 2h
    #[arg(long, value_name = "TIME", value_parser = parse_time)]
    at: Option<String>,
}

impl Export {
    pub(crate) fn run(self, format: Format, console: &mut Console) -> Result<(), Failure> {
        let list = |path| format!("ls -l {}", quoted_path(path));
        let (copy, is_new) = (open(&self.copy)?, !self.out.exists());
        DirBuilder::new()
            .recursive(true)
            .mode(0o700)
            .create(&self.out)
            .map_err(|error| Failure::file("create", &self.out, &error))?;
        if fs::read_dir(&self.out).is_ok_and(|mut entries| entries.next().is_some()) {
            return Err(Failure::usage(format!("{} is not empty.", self.out.display()), list(&self.out)));
        }
        let at = self.at.and_then(|time| timestamp("", &time).ok());
        let checked = export_checked(&*copy, at, &*open(&self.out)?).map_err(|error| {
            let _stays_unless_empty = is_new.then(|| fs::remove_dir(&self.out));
            let concerned = if matches!(error, ExportError::Write(_)) { &self.out } else { &self.copy };
            Failure::new(Exit::Failed, format!("Cannot export {}: {error}.", self.copy.display()), list(concerned))
        })?;
        let CheckedExport { exported: Exported { objects, bytes, damaged }, snapshots, has_damaged_journal, has_expired } =
            checked;
        let last_backup_at = snapshots.iter().max().copied().map(rfc3339);
        let (damaged, check): (Vec<_>, _) =
            (damaged.iter().map(ToString::to_string).collect(), format!("restic -r {} check", quoted_path(&self.out)));
        console.line(&match format {
            Format::Json => output::json(&json!({
                "objects": objects, "bytes": bytes, "damaged": damaged, "snapshots": snapshots.len(), "last_backup_at": last_backup_at,
            })),
            Format::Table => format!(
                "exported {} ({}) with {}{}; next: {check}",
                counted(objects, "object"),
                sizes::display(bytes),
                counted(snapshots.len() as u64, "snapshot"),
                last_backup_at.map(|time| format!(", last backup {time}")).unwrap_or_default()
            ),
        })?;
        if has_damaged_journal {
            let message = "The journal of the copy is damaged, so the export can lack objects, and can have deleted ones.";
            return Err(Failure { details: damaged, ..Failure::new(Exit::Failed, message, check) });
        }
        if let Some(at) = at.filter(|_| has_expired) {
            let message = format!(
                "The export can lack objects: {at} is no restore point, and the trash of this copy or of its source has expired since."
            );
            // `check` does not notice a snapshot that is missing.
            let snapshots = format!("restic -r {} snapshots", quoted_path(&self.out));
            return Err(Failure { details: damaged, ..Failure::new(Exit::Failed, message, snapshots) });
        }
        if damaged.is_empty() {
            return Ok(());
        }
        let message = format!("The export lacks {}.", counted(damaged.len() as u64, "damaged object"));
        Err(Failure { details: damaged, ..Failure::new(Exit::Failed, message, check) })
    }
}

fn open(path: &Path) -> Result<Box<dyn Folder>, Failure> {
    fs::canonicalize(path).and_then(|path| DiskVolumes.open(&path)).map_err(|error| Failure::file("open", path, &error))
}

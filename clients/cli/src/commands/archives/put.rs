//! `bursar archive put`

use std::{
    collections::BTreeSet,
    fs,
    path::{Path, PathBuf},
};

use bursar_archives::{ArchiveClient, ClientError, describe};
use bursar_protocol::{ObjectInfo, ObjectName};
use bursar_wire::{archives::TicketAccess, sizes, wording::sentence};
use clap::Args;
use tokio::fs::File;

use super::{
    CommandContext,
    connection::{ArchiveAccess, refused},
    objects,
};
use crate::{
    Console,
    failure::{Failure, Next},
};

/// `bursar archive put`
#[derive(Args, Clone, Debug)]
#[command(after_help = "Objects are immutable. Uploading the same contents again succeeds, and repairs a damaged object.")]
pub struct Put {
    #[command(flatten)]
    access: ArchiveAccess,
    /// Files to upload
    #[arg(value_name = "FILE")]
    files: Vec<String>,
    /// Name of the object, for a single file [default: the name of the file]
    #[arg(long)]
    name: Option<String>,
    /// Dry run: show the names, sizes and hashes of the objects, upload nothing
    #[arg(long)]
    dry_run: bool,
}

impl Put {
    pub(super) async fn run(mut self, context: CommandContext<'_>) -> Result<(), Failure> {
        let uploads = uploads(self.access.operands(self.files), self.name.as_deref())?;
        let mut connection = self.access.open(TicketAccess::Backup, context).await?;
        let mut stored = Vec::new();
        for (path, name) in uploads {
            let described = async { describe(name, File::open(&path).await?).await };
            let object = described.await.map_err(|error| Failure::file("read", &path, &error))?;
            if !self.dry_run {
                let put = async |client: &mut ArchiveClient, _: &mut Console| {
                    client.put(&object, File::open(&path).await.map_err(ClientError::Local)?).await
                };
                connection.request(&format!("upload {}", path.display()), put).await?;
                let ObjectInfo { name, size, .. } = &object;
                connection.console.eprintln(&format!("uploaded {name} ({})", sizes::display(*size)))?;
            }
            stored.push(object);
        }
        if self.dry_run {
            connection.console.eprintln("dry run, nothing was uploaded")?;
        }
        connection.show(&stored, || objects::table(&stored, &[]))
    }
}

/// Checks all files and names before the first upload.
fn uploads(files: Vec<String>, name: Option<&str>) -> Result<Vec<(PathBuf, ObjectName)>, Failure> {
    if files.is_empty() {
        return Err(Failure::usage("Nothing to upload: name at least one file.", Next::Help));
    }
    if name.is_some() && files.len() > 1 {
        return Err(Failure::usage(format!("--name needs a single file, but {} were given.", files.len()), Next::Help));
    }
    let mut names = BTreeSet::new();
    let upload = |file: String| {
        let path = PathBuf::from(file);
        if !fs::metadata(&path).map_err(|error| Failure::file("read", &path, &error))?.is_file() {
            let failure = Failure::usage(format!("Cannot upload {}: it is not a regular file.", path.display()), Next::Help);
            return Err(failure.with_hint("Save the data in a file first: it is read twice, to hash it and to send it."));
        }
        let name = name.map_or_else(|| name_of_file(&path), objects::parse_name)?;
        if !names.insert(name.clone()) {
            let failure = Failure::usage(format!("Several files have the name {name}."), Next::Help);
            return Err(failure.with_hint("Upload them one by one, with --name."));
        }
        Ok((path, name))
    };
    files.into_iter().map(upload).collect()
}

fn name_of_file(path: &Path) -> Result<ObjectName, Failure> {
    ObjectName::parse(&path.file_name().unwrap_or_default().to_string_lossy()).map_err(|refusal| {
        let hint = format!("{} Choose another name with --name.", sentence(refusal.code.remedy()));
        refused(&format!("upload {}", path.display()), &refusal, Next::Help).with_hint(hint)
    })
}

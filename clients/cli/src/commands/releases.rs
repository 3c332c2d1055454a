//! `bursar release`

mod add;
mod create;
mod download;
mod files;
mod local_files;
mod lookup;
mod manifests;
mod overview;
mod partial_file;
mod programs;
mod show;
mod sign;
mod stamp;
mod transfer;
mod upload;
mod verify;
mod withdraw;

use bursar_wire::{
    page::Page,
    releases::{Release, StoredFile},
};
use clap::Subcommand;

use super::stamped;
use crate::{
    failure::Failure,
    fields::{Fields, list_help},
    object::ApiObject,
    options::Format,
    options::ListOptions,
    output::or_dash,
    session::Session,
};
use add::Add;
use download::Download;
pub(super) use files::{public_key, write as write_file};
use local_files::listed;
pub(super) use lookup::{find as find_release, without_v};
use manifests::ManifestCommand;
use show::Show;
use withdraw::Withdraw;

/// Commands for releases.
#[derive(Subcommand, Clone, Debug)]
pub enum ReleaseCommand {
    /// List the releases of the cluster
    #[command(after_help = format!(
        "UPGRADE FROM is the lowest version that can be upgraded to the release.\n\n{}",
        list_help(Release::FIELDS)
    ))]
    List(ListOptions),
    /// Show the compatible versions, the files and the notes of a release
    Show(Show),
    /// Add a release to the cluster and upload its files; run it again to continue after an interruption
    Add(Add),
    /// Withdraw a release, so that it is no longer installed
    Withdraw(Withdraw),
    /// Download the installer of a release, by default for a new storage server on this machine
    Download(Download),
    /// Commands for files on this machine
    #[command(flatten)]
    Manifest(ManifestCommand),
}

impl ReleaseCommand {
    pub(crate) async fn run(self, session: &mut Session<'_>) -> Result<(), Failure> {
        match self {
            Self::List(options) => list(session, &options).await,
            Self::Show(show) => show.show_release(session).await,
            Self::Add(add) => add.run(session).await,
            Self::Withdraw(withdraw) => withdraw.run(session).await,
            Self::Download(download) => download.run(session).await,
            Self::Manifest(command) => command.run(session.format, session.console),
        }
    }
}

/// The ledger lists the files of a release, but they are stored apart from it: a restore loses them.
async fn list(session: &mut Session<'_>, options: &ListOptions) -> Result<(), Failure> {
    let (releases, has_more) = session.list::<Release>(options).await?;
    let (mut rows, mut incomplete) = (Vec::new(), Vec::new());
    for release in &releases {
        let mut row = release.row();
        if session.format == Format::Table && release.withdrawn.is_none() {
            let stored = session.read::<Page<StoredFile>>(&format!("{}/{}/files", Release::PATH, release.id)).await;
            let complete = stored.map(|stored| stored.items.iter().filter(|file| file.stored_bytes == file.bytes).count());
            if let Some(complete) = complete.ok().filter(|complete| *complete < release.files.len()) {
                row[FILES_COLUMN] = format!("{complete} of {}", release.files.len());
                incomplete.push(release.version.as_str());
            }
        }
        rows.push(row);
    }
    session.show_table(&releases, Release::HEADING, rows, Release::OPTIONAL_COLUMNS)?;
    if !incomplete.is_empty() {
        let versions = incomplete.join(", ");
        session
            .console
            .eprintln(&format!("this node lacks files of {versions}; upload them with: bursar release add MANIFEST"))?;
    }
    session.show_list_end(releases.len(), has_more, options)
}

const FILES_COLUMN: usize = 5;

impl ApiObject for Release {
    const NOUN: &'static str = "release";
    const PATH: &'static str = "releases";
    const LIST: &'static str = "bursar release list";
    const SHOW: Option<&'static str> = Some("bursar release show");
    const HEADING: &'static [&'static str] = &["id", "version", "level", "upgrade from", "expires", "files", "withdrawn"];
    const NAME_FIELD: Option<&'static str> = Some("version");
    const FIELDS: &'static [Fields] = &[Fields::ID, Fields::plain(&["version"]), Fields::switch(&["withdrawn"])];
    const OPTIONAL_COLUMNS: &'static [&'static str] = &["files", "level", "expires", "upgrade from"];

    fn id(&self) -> u64 {
        self.id
    }

    fn name(&self) -> &str {
        &self.version
    }

    fn etag(&self) -> Option<&str> {
        Some(&self.etag)
    }

    fn described(&self) -> String {
        format!("release {}", self.version)
    }

    fn row(&self) -> Vec<String> {
        vec![
            self.id.to_string(),
            self.version.clone(),
            self.level.to_string(),
            self.minimum_version.clone(),
            or_dash(self.expires_at.as_ref()),
            self.files.len().to_string(),
            or_dash(self.withdrawn.as_ref()),
        ]
    }

    fn details(&self) -> Vec<(&'static str, String)> {
        let files: Vec<_> = self.files.iter().map(|file| file.name.clone()).collect();
        vec![
            ("id", self.id.to_string()),
            ("version", self.version.clone()),
            ("upgrade from", format!("{} or higher", self.minimum_version)),
            ("feature level", self.level.to_string()),
            ("wait after upgrade", format!("{} h", self.waiting_hours)),
            ("migrations", listed(&self.migrations)),
            ("expires", or_dash(self.expires_at.as_ref())),
            ("files", listed(&files)),
            ("withdrawn", or_dash(self.withdrawn.as_ref())),
            ("signed with", self.key.clone()),
            ("added", stamped(&self.created)),
            ("changed", stamped(&self.changed)),
            ("etag", self.etag.clone()),
        ]
    }
}

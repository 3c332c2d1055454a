//! `bursar archive`

mod connection;
mod copies;
mod export;
pub(super) mod failback;
mod get;
mod import;
pub(super) mod lookup;
mod loss;
mod objects;
pub(super) mod promotion;
mod put;
mod refusals;
pub(super) mod repositories;
mod restore_points;
mod rollback;
mod tickets;
pub(crate) mod views;

use bursar_wire::{
    Client,
    archives::{Archive, ArchiveIntegrity, ArchiveState, PlaceArchive},
    destinations::Destination,
    device_protection::DeviceDetails,
    moves::{CreateMove, Move},
    sizes,
    store_points::StorePoint,
    wording::counted,
};
use clap::Subcommand;
use serde::Serialize;

use super::moves;
use crate::{
    CommandEnvironment,
    failure::Failure,
    fields::list_help,
    object::ApiObject,
    options::{ChangeOptions, ConfirmedOptions, ListOptions, Options, VersionOptions},
    output,
    session::{Confirmation, NeededNodes, Session},
};
use connection::ArchiveAccess;
use copies::{Adopt, Copies};
use export::Export;
use failback::FailBackArchive;
use get::Get;
use import::Import;
use lookup::{ArchiveReference, mirror_filter};
use loss::AcceptLoss;
use objects::Delete;
use promotion::PromoteArchive;
use put::Put;
use repositories::RepositoryCommand;
use tickets::SaveTicket;

/// Commands for archives.
#[derive(Subcommand, Clone, Debug)]
pub enum ArchiveCommand {
    /// List all archives
    #[command(after_help = format!(
        "{}\n\nExample: bursar archive list --filter damaged=on",
        list_help(Archive::FIELDS)
    ))]
    List {
        /// List the mirrors instead of the archives that devices back up to
        #[arg(long)]
        mirrors: bool,
        #[command(flatten)]
        options: ListOptions,
    },
    /// Show an archive
    Show {
        #[command(flatten)]
        archive: ArchiveReference,
        #[command(flatten)]
        version: VersionOptions,
    },
    /// Create the archive of a device in a destination, unless it has one
    Place {
        /// ID or name of the device
        device: String,
        /// ID or name of the destination
        #[arg(long)]
        destination: String,
        #[command(flatten)]
        options: ChangeOptions,
    },
    #[command(flatten)]
    Object(ObjectCommand),
    #[command(flatten)]
    Repository(RepositoryCommand),
    /// Give up the damaged objects of a restic repository, so that restic can repair it
    AcceptLoss(AcceptLoss),
    /// Turn the directory of an archive on a disk into a local restic repository
    Export(Export),
    /// Copy an existing restic repository into the archive of a device, without its password
    Import(Import),
    /// Save a ticket, which gives access to an archive for 15 minutes, also without an authority node
    Ticket(SaveTicket),
    /// Move an archive to another store point of its destination
    Move {
        #[command(flatten)]
        archive: ArchiveReference,
        /// ID or name of the store point
        #[arg(long = "to", value_name = "STORE_POINT")]
        target_store_point: String,
        /// Wait until the archive has moved
        #[arg(long)]
        wait: bool,
        #[command(flatten)]
        options: ChangeOptions,
    },
    /// List the copies of an archive, or all copies that the ledger does not know
    Copies(Copies),
    /// Make an unknown copy, or one that a move has left behind, the home of its archive
    Adopt(Adopt),
    /// Replace the lost home of an archive with its mirror
    Promote(PromoteArchive),
    /// Return an archive to its former home after a promotion in place, with all backups
    Failback(FailBackArchive),
    /// Permanently delete an archive that is cold, expired, missing, lost, or replaced by its mirror
    Purge {
        #[command(flatten)]
        archive: ArchiveReference,
        /// Delete a restic repository although the delay of the trash protects it; this is recorded
        #[arg(long)]
        without_delay: bool,
        #[command(flatten)]
        options: ConfirmedOptions,
    },
}

/// Commands that use an archive on its storage server. With a ticket file or the directory of a device, they use no context.
#[derive(Subcommand, Clone, Debug)]
pub enum ObjectCommand {
    /// Upload files as objects of an archive
    Put(Put),
    /// Download an object
    Get(Get),
    /// List the objects of an archive
    Objects(ArchiveAccess),
    /// Permanently delete an object
    Delete(Delete),
    /// Check the hashes of all objects on the storage server: exit code 1 if any object is damaged
    Verify(ArchiveAccess),
}

/// What a command needs to open a session, if it uses one.
struct CommandContext<'c> {
    options: &'c Options,
    needed: NeededNodes,
    environment: &'c mut CommandEnvironment,
}

impl ArchiveCommand {
    pub(crate) async fn run(self, session: &mut Session<'_>) -> Result<(), Failure> {
        match self {
            Self::List { mirrors, options } => {
                let filter = if mirrors { Some(mirror_filter(options.filter.as_deref())) } else { options.filter.clone() };
                session.show_list::<Archive>(&ListOptions { filter, ..options }).await.map(drop)
            }
            Self::Show { archive, version } => show(session, &archive, &version).await,
            Self::Place { device, destination, options } => {
                let device = session.find::<DeviceDetails>(&device).await?.id;
                let request = PlaceArchive { device, destination: session.find::<Destination>(&destination).await?.id };
                let answer = session.client.post(Archive::PATH, &request, options.change()).await?;
                let effect = if answer.status == 201 { "created" } else { "unchanged: found" };
                session.show_changed::<Archive>(&answer, options.dry_run, effect)
            }
            Self::Object(_) | Self::Export(_) | Self::Import(_) => unreachable!("it opens its own session, if it needs one"),
            Self::Repository(command) => command.run(session).await,
            Self::AcceptLoss(accept) => accept.run(session).await,
            Self::Copies(copies) => copies.run(session).await,
            Self::Promote(promote) => promote.run(session).await,
            Self::Failback(failback) => failback.run(session).await,
            Self::Adopt(adopt) => adopt.run(session).await,
            Self::Ticket(save) => save.run(session).await,
            Self::Move { archive, target_store_point, wait, options } => {
                let archive = archive.find(session, &VersionOptions::default()).await?.id;
                let request = CreateMove { archive, to: session.find::<StorePoint>(&target_store_point).await?.id };
                let answer = session.client.post(Move::PATH, &request, options.change()).await?;
                if wait && !options.dry_run {
                    return moves::watch(session, answer.json()?).await;
                }
                session.show_changed::<Move>(&answer, options.dry_run, "started")
            }
            Self::Purge { archive, without_delay, options } => {
                let archive = archive.find(session, &VersionOptions::default()).await?;
                purge(session, &archive, without_delay && archive.repository.is_some(), &options).await
            }
        }
    }
}

impl ObjectCommand {
    pub(crate) async fn run(
        self,
        options: &Options,
        needed: NeededNodes,
        environment: &mut CommandEnvironment,
    ) -> Result<(), Failure> {
        let context = CommandContext { options, needed, environment };
        match self {
            Self::Put(put) => put.run(context).await,
            Self::Get(get) => get.run(context).await,
            Self::Objects(access) => objects::list(access, context).await,
            Self::Delete(delete) => delete.run(context).await,
            Self::Verify(access) => objects::verify(access, context).await,
        }
    }
}

#[derive(Serialize)]
struct ArchiveWithIntegrity {
    #[serde(flatten)]
    archive: Archive,
    #[serde(flatten)]
    integrity: ArchiveIntegrity,
}

async fn show(session: &mut Session<'_>, archive: &ArchiveReference, version: &VersionOptions) -> Result<(), Failure> {
    let archive = archive.find(session, version).await?;
    let integrity: ArchiveIntegrity = session.read_if_supported(&format!("{}/integrity", archive.api_path()), version).await?;
    let mut details = archive.details();
    let damage = details.iter().position(|(name, _)| *name == "damage").unwrap_or(details.len());
    details.insert(damage, ("verified", output::or_dash(integrity.verified_at.as_ref())));
    if let Some(row) = details.iter().position(|(name, _)| *name == "earliest rollback") {
        let points = session.read_if_supported(&restore_points::path(&archive), version).await?;
        details.insert(row + 1, ("restore points", restore_points::summary(&points)));
    }
    if let Some(state) = failback::describe(session, &archive, version).await? {
        let row = details.iter().position(|(name, _)| *name == "state").map_or(details.len(), |row| row + 1);
        details.insert(row, ("failback", state));
    }
    session.show(&ArchiveWithIntegrity { archive, integrity }, || output::details(details))?;
    session.show_version(version)
}

async fn purge(
    session: &mut Session<'_>,
    archive: &Archive,
    without_delay: bool,
    options: &ConfirmedOptions,
) -> Result<(), Failure> {
    let contents = format!("{} ({})", counted(archive.objects, "object"), sizes::display(archive.bytes));
    let loss = match archive.state {
        ArchiveState::Lost => format!("The record of its {contents} is removed, and any copy that a move has left is deleted."),
        _ => format!("Its {contents} on {} cannot be restored afterwards.", views::location(&archive.home)),
    };
    // Unlike the ID, the GUID never names another archive.
    let command = format!("bursar archive purge {}{}", archive.guid, if without_delay { " --without-delay" } else { "" });
    let question = Confirmation::permanent(format!("Permanently delete {}", archive.described()), command);
    let path = format!("{}/purge{}", archive.api_path(), if without_delay { "-without-delay" } else { "" });
    let purge = async |client: &Client, change| Ok(client.act(&path, change).await?);
    let answer = session.confirmed(question.with_warning(Some(loss.clone())), options, purge).await?;
    if options.dry_run() {
        session.console.eprintln(&format!("warning: {loss}"))?;
    }
    if answer.status == 204 {
        return session.show_removed(archive, &answer, "removed");
    }
    session.show_changed::<Archive>(&answer, options.dry_run(), "deleting")
}

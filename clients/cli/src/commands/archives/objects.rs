//! `bursar archive objects`, `delete` and `verify`

use bursar_archives::{ArchiveClient, ClientError, DamagedFile};
use bursar_protocol::{ArchiveRefusal, ArchiveRefusalCode, Listing, ObjectInfo, ObjectKind, ObjectName};
use bursar_wire::{archives::TicketAccess, sizes, wording::counted};
use clap::Args;
use serde::Serialize;

use super::{
    CommandContext,
    connection::{ArchiveAccess, Connection, refused},
    loss,
};
use crate::{
    Console,
    failure::{Exit, Failure, Next, TokenFault},
    output::{self, UNKNOWN},
    session::Confirmation,
};

pub(super) fn parse_name(text: &str) -> Result<ObjectName, Failure> {
    ObjectName::parse(text).map_err(|refusal| refused("use the name", &refusal, Next::Help))
}

pub(super) fn single_name(operands: Vec<String>) -> Result<ObjectName, Failure> {
    match operands.as_slice() {
        [name] => parse_name(name),
        [] => Err(Failure::usage("The name of the object is missing.", Next::Help)),
        _ => Err(Failure::usage("Omit ARCHIVE: --ticket-file or --device-dir names the archive.", Next::Help)),
    }
}

pub(super) fn table(objects: &[ObjectInfo], unreadable: &[ObjectName]) -> String {
    let rows = objects.iter().map(|object| vec![object.name.to_string(), sizes::display(object.size), object.hash.to_string()]);
    let unreadable = unreadable.iter().map(|name| vec![name.to_string(), UNKNOWN.into(), UNKNOWN.into()]);
    output::table(&["name", "size", "blake3 hash"], rows.chain(unreadable))
}

async fn listing(connection: &mut Connection<'_>) -> Result<Listing, Failure> {
    connection.request("list the objects", async |client: &mut ArchiveClient, _: &mut Console| client.list().await).await
}

/// Uses tickets with `other` access from now on if the caller may not have those of the connection.
async fn listing_or_with(other: TicketAccess, connection: &mut Connection<'_>) -> Result<Listing, Failure> {
    match listing(connection).await {
        Err(failure) if failure.token_fault == Some(TokenFault::Insufficient) => {
            connection.access = other;
            listing(connection).await
        }
        listed => listed,
    }
}

pub(super) async fn list(access: ArchiveAccess, context: CommandContext<'_>) -> Result<(), Failure> {
    // All kinds of tickets can list, but a cold archive has no backup tickets.
    let mut connection = access.open(TicketAccess::Restore, context).await?;
    let listing = listing_or_with(TicketAccess::Backup, &mut connection).await?;
    connection.show(&listing, || table(&listing.objects, &listing.unreadable))?;
    if listing.unreadable.is_empty() {
        return Ok(());
    }
    connection.console.eprintln(&format!("{UNKNOWN}: the object is damaged; see `bursar archive verify`"))
}

/// `bursar archive delete`
#[derive(Args, Clone, Debug)]
pub struct Delete {
    #[command(flatten)]
    access: ArchiveAccess,
    /// Name of the object
    object: Option<String>,
    /// Skip the confirmation prompt
    #[arg(short, long)]
    yes: bool,
    /// Dry run: check that the object exists, delete nothing
    #[arg(long)]
    dry_run: bool,
}

impl Delete {
    pub(super) async fn run(mut self, context: CommandContext<'_>) -> Result<(), Failure> {
        let name = single_name(self.access.operands(self.object))?;
        let (arguments, action) = (self.access.arguments(), format!("delete {name}"));
        let mut connection = self.access.open(TicketAccess::Backup, context).await?;
        if self.dry_run || !self.yes {
            let Listing { objects, unreadable } = listing(&mut connection).await?;
            let size = match objects.iter().find(|object| object.name == name) {
                Some(object) => sizes::display(object.size),
                None if unreadable.contains(&name) => "damaged".to_owned(),
                None => {
                    let refusal = ArchiveRefusalCode::ObjectNotFound.because("the archive has no such object");
                    return Err(refused(&action, &refusal, format!("bursar archive objects{arguments}")));
                }
            };
            if self.dry_run {
                return connection.console.eprintln(&format!("dry run, nothing was changed; would delete {name} ({size})"));
            }
            let command = format!("bursar archive delete{arguments} {name}");
            Confirmation::new(format!("Permanently delete object {name} ({size})"), command).ask(connection.console, &[])?;
        }
        connection.request(&action, async |client: &mut ArchiveClient, _: &mut Console| client.delete(&name).await).await?;
        connection.console.eprintln(&format!("deleted {name}"))
    }
}

/// The result of `bursar archive verify`.
#[derive(Default, Serialize)]
struct Verification {
    intact_objects: u64,
    intact_bytes: u64,
    damaged: Vec<DamagedObject>,
}

#[derive(Serialize)]
struct DamagedObject {
    name: ObjectName,
    detail: String,
}

pub(super) async fn verify(access: ArchiveAccess, context: CommandContext<'_>) -> Result<(), Failure> {
    let arguments = access.of_operator().unwrap_or_else(|| " ARCHIVE".to_owned());
    let mut connection = access.open_to_restore(context).await?;
    let Listing { objects, unreadable } = listing_or_with(TicketAccess::Verify, &mut connection).await?;
    let names: Vec<_> = objects.into_iter().map(|object| object.name).chain(unreadable).collect();
    let mut result = Verification::default();
    for name in &names {
        let verify = async |client: &mut ArchiveClient, _: &mut Console| {
            match client.verify(name).await {
                Ok(object) => {
                    result.intact_objects += 1;
                    result.intact_bytes = result.intact_bytes.saturating_add(object.size);
                }
                Err(ClientError::Refused(ArchiveRefusal { code: ArchiveRefusalCode::ObjectDamaged, detail })) => {
                    result.damaged.push(DamagedObject { name: name.clone(), detail });
                }
                // It was deleted after the listing.
                Err(error) if error.code() == Some(ArchiveRefusalCode::ObjectNotFound) => {}
                Err(error) => return Err(error),
            }
            Ok(())
        };
        connection.request(&format!("verify {name}"), verify).await?;
    }
    connection.show(&result, || {
        let intact = format!("{} intact ({})", counted(result.intact_objects, "object"), sizes::display(result.intact_bytes));
        let rows = result.damaged.iter().map(|object| vec![object.name.to_string(), object.detail.clone()]);
        if result.damaged.is_empty() { intact } else { format!("{}\n\n{intact}", output::table(&["damaged", "reason"], rows)) }
    })?;
    if result.damaged.is_empty() {
        if let Some(step) = connection.archive().await.as_ref().and_then(loss::next_step) {
            connection.console.eprintln("warning: the repository has not healed since its loss was accepted")?;
            connection.console.eprintln(step)?;
        }
        return Ok(());
    }
    let message = format!("The archive has {}.", counted(result.damaged.len() as u64, "damaged object"));
    let keys: Vec<_> = names.iter().filter_map(DamagedFile::key_of_visible).filter(|key| key.kind == ObjectKind::Keys).collect();
    if !keys.is_empty() {
        let damaged: Vec<_> = result.damaged.iter().filter_map(|object| DamagedFile::of(&object.name, &object.detail)).collect();
        let damaged_keys = damaged.iter().filter(|file| file.key.kind == ObjectKind::Keys && !file.is_in_trash).count();
        let is_mirrored = connection.archive().await.is_some_and(|archive| archive.mirror.is_some());
        let findings = loss::Findings { damaged, has_intact_key: keys.len() > damaged_keys, is_mirrored };
        return Err(loss::advice(message, &findings, &arguments));
    }
    Err(Failure::new(Exit::Failed, message, "bursar archive put --help")
        .with_hint("Upload each damaged object again, or delete it."))
}

//! The credentials of a repository, and the dialogs that issue them.

use bursar_domain::Permission;
use bursar_wire::{
    archives::Archive,
    destinations::Destination,
    devices::Device,
    repositories::{Credential, CredentialList},
};
use hyper::Method;
use serde_json::{Value, json};

use super::device_files;
use crate::{
    context::Context,
    dialog::{Choice, Dialog, Field},
    error::{Error, Result},
    pages::{
        archives::{LIST, read},
        device_groups,
    },
    routes::Action,
    view::{Cell, Section, Table, Tone, capitalized},
};

pub(in crate::pages) const ADD_DEVICE: Action = Action::new("add-device", "Add device", |context| Box::pin(add_device(context)))
    .needs(Permission::CredentialBackup)
    .covers(&[("add_device", "device add")]);
/// Its parameter `id` is the device.
pub(in crate::pages) const ISSUE: Action = Action::new("issue-credential", "Add credential", |context| Box::pin(issue(context)))
    .needs(Permission::CredentialBackup)
    .covers(&[("issue_credential", "credential add")]);
/// Its parameter `id` is the device.
pub(in crate::pages) const RESTORE: Action = Action::new("restore-device", "Restore", |context| Box::pin(restore(context)))
    .needs(Permission::CredentialRestore)
    .covers(&[("issue_credential", "credential add")]);
pub(super) const REVOKE: Action = Action::new("revoke-credential", "Revoke credential", |context| Box::pin(revoke(context)))
    .needs(Permission::CredentialRestore)
    .covers(&[("revoke_credential", "credential revoke")]);
pub(super) const RESUME: Action = Action::new("resume-credentials", "Resume", |context| Box::pin(resume(context)))
    .needs(Permission::DeviceEdit)
    .covers(&[("resume_credentials", "credential resume")]);

pub(in crate::pages) async fn section(context: &Context, archive: &Archive) -> Result<Option<Section>> {
    if archive.repository.is_none() {
        return Ok(None);
    }
    let credentials: CredentialList = context.read(format!("archives/{}/credentials", archive.id)).await?;
    let table = Table::of(&credentials.items, |status| u64::from(status.credential.id))
        .column("ID", |status| status.credential.id.to_string())
        .column("Access", |status| capitalized(status.credential.access.as_str()))
        .column("As of", |status| status.credential.at.as_deref().map(Cell::time))
        .column("Issued", |status| Cell::time(&status.credential.issued_at))
        .column("Address", |status| status.address.clone())
        .column("Last used", |status| status.last_used_at.as_deref().map(Cell::time))
        .column("Problem", |status| {
            status.detail.as_ref().map(|detail| Cell::status(Tone::Bad, "Locked out").line(detail.clone()))
        })
        .when_empty(if archive.mirror_of.is_some() { "No credentials." } else { "No credentials. The device cannot back up." });
    let section = Section::new("credentials", "Credentials")
        .notice(
            Tone::Bad,
            credentials.needs_credential.then_some("The device is locked out until it backs up with a new credential."),
        )
        .notice(Tone::Bad, credentials.is_lost.then_some("The device is locked out, because the repository is lost."))
        .button(RESTORE.on(archive.device))
        .button(ISSUE.on(archive.device))
        .button_if(credentials.has_suspended(), RESUME.on(archive.id))
        .button_if(!credentials.items.is_empty(), REVOKE.on(archive.id));
    Ok(Some(section.table(table)))
}

async fn resume(context: &Context) -> Result<Dialog> {
    let archive = read(context).await?;
    let id = archive.id;
    let title = format!("Resume the credentials of {}", crate::pages::archives::described(&archive));
    Ok(Dialog::new(title, Method::POST, format!("archives/{id}/resume-credentials"), format!("{LIST}/{id}"))
        .description(
            "No backup that began before the promotion must be running on the device. After a restore of the authority, first \
             repeat the revocations that were lost.",
        )
        .argument(id))
}

async fn add_device(context: &Context) -> Result<Dialog> {
    let can_read_devices = context.can(Permission::DeviceRead);
    let groups = if can_read_devices { device_groups::choices(context).await? } else { Vec::new() };
    let page = if can_read_devices { "/devices" } else { LIST };
    Ok(Dialog::new("Add a device that backs up with restic", Method::POST, "devices", page)
        .description("Creates the device, its archive and a credential. The device needs only restic.")
        .field(Field::text("/name", "Name").required().positional())
        .field(destination_field(context).await?)
        .field(Field::choice("/group", "Group", groups).placeholder("Default").option("--group").advanced())
        .field(access_field().advanced())
        .fields(device_files::fields())
        .options(&["--out", "DIRECTORY"])
        .adjust(device_files::keep_choices)
        .then_show(device_files::show))
}

/// The device of a dialog, as far as the user may know it.
struct Holder {
    id: u64,
    name: String,
    /// Those that the user may see.
    archives: Vec<Archive>,
    /// The page behind the dialog.
    page: String,
}

impl Holder {
    async fn read(context: &Context) -> Result<Self> {
        let id = context.id()?;
        let archives: Vec<Archive> = context.first(Permission::StorePointRead, "archives", &format!("device={id}")).await?;
        if let Some(archive) = archives.first().filter(|_| !context.can(Permission::DeviceRead)) {
            let name = archive.device_name.clone().unwrap_or_default();
            return Ok(Self { id, name, page: format!("{LIST}/{}", archive.id), archives });
        }
        let Device { name, .. } = context.read(format!("devices/{id}")).await?;
        Ok(Self { id, name, archives, page: format!("/devices/{id}") })
    }

    fn dialog(&self, verb: &str) -> Dialog {
        let Self { id, name, page, .. } = self;
        Dialog::new(format!("{verb} device “{name}”"), Method::POST, format!("devices/{id}/credentials"), page.clone())
            .argument(id)
            .options(&["--out", "DIRECTORY"])
            .adjust(device_files::keep_choices)
            .then_show(device_files::show)
    }
}

async fn issue(context: &Context) -> Result<Dialog> {
    let mirror = Field::switch("/mirror", "For the mirror of the archive").help("It needs the access Restore.");
    let at = Field::time("/at", "As of").help("Shows the repository as it was at this time. It needs the access Restore.");
    Ok(Holder::read(context)
        .await?
        .dialog("Add a credential for")
        .description("Its other credentials stay valid. The first one in a destination creates its restic repository there.")
        .field(destination_field(context).await?)
        .field(access_field())
        .field(mirror.fixed_arguments(&["--mirror"]).advanced())
        .field(at.refused_as(&["outside_trash"]).option("--at"))
        .fields(device_files::fields()))
}

async fn restore(context: &Context) -> Result<Dialog> {
    let holder = Holder::read(context).await?;
    let repositories: Vec<_> = holder.archives.iter().filter(|archive| archive.repository.is_some()).collect();
    let first = repositories.first().ok_or_else(|| Error::not_possible("This device has no restic repository."))?;
    let choice = |archive: &&Archive| Choice::new(archive.destination, archive.destination_name.clone().unwrap_or_default());
    let destination = Field::choice("/destination", "Destination", repositories.iter().map(choice).collect());
    let mirror = Field::switch("/mirror", "From the mirror").help("Use it while the archive itself is unreachable.");
    let at = Field::time("/at", "As of").help("Also shows the backups that were deleted after this time.");
    Ok(holder
        .dialog("Restore")
        .submit("Get files for restic")
        .description(
            "Issues a credential that only reads. With it and the password of the repository, restic restores on any machine. \
             Revoke the credential afterwards.",
        )
        .body(json!({ "access": "restore" }))
        .options(&["--access", "restore"])
        .field(destination.initial(first.destination).required().option("--destination"))
        .field(mirror.initial(first.home_unreadable && first.mirror.is_some()).fixed_arguments(&["--mirror"]))
        .field(at.refused_as(&["outside_trash"]).option("--at").advanced()))
}

async fn revoke(context: &Context) -> Result<Dialog> {
    let archive = read(context).await?;
    let (id, title) = (archive.id, format!("Revoke a credential of {}", crate::pages::archives::described(&archive)));
    let credentials =
        archive.repository.ok_or_else(|| Error::not_possible("This archive is not a restic repository."))?.credentials;
    let choice =
        |Credential { id, access, issued_at, .. }| Choice::new(id, format!("{id}: {}, issued {issued_at}", access.as_str()));
    Ok(Dialog::new(title, Method::DELETE, "", format!("{LIST}/{id}"))
        .description("A backup that runs with it fails.")
        .argument(id)
        .field(Field::choice("/credential", "Credential", credentials.into_iter().map(choice).collect()).required().positional())
        .adjust(move |change| {
            change.path = format!("archives/{id}/credentials/{}", change.take("/credential").unwrap_or_default());
            change.body = Value::Null;
            Ok(())
        }))
}

async fn destination_field(context: &Context) -> Result<Field> {
    let destinations: Vec<Destination> = context.all("destinations", "").await?;
    let choices = destinations.into_iter().map(|row| Choice::new(row.id, row.name)).collect();
    Ok(Field::choice("/destination", "Destination", choices).required().option("--destination"))
}

fn access_field() -> Field {
    let choices = [("backup", "Backup: also prunes"), ("append", "Append: deletes nothing"), ("restore", "Restore: only reads")];
    Field::choice("/access", "Access", choices.map(|(value, label)| Choice::new(value, label)).into())
        .initial("backup")
        .option("--access")
}

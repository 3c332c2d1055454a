//! `bursar credential`, and `bursar device add`.

mod files;

use std::{collections::BTreeSet, path::PathBuf};

use bursar_wire::{
    Client,
    archives::Archive,
    destinations::Destination,
    device_groups::DeviceGroup,
    device_protection::DeviceDetails,
    repositories::{
        AddDevice, Credential, CredentialAccess, CredentialList, CredentialStatus, IssuedCredential, RequestCredential,
        ResticSettings,
    },
    wording::counted,
};
use clap::{
    Args, Subcommand,
    builder::{PossibleValuesParser, TypedValueParser},
};
use serde::Serialize;
use serde_json::json;

use super::archives::{
    lookup::{ArchiveReference, condition_for_device, may_be_at_own_site, mirrors_of, with_mirrors},
    repositories::{parse_time, repository_of, warn_if_pending},
};
use crate::{
    failure::{Exit, Failure},
    object::ApiObject,
    options::{ChangeOptions, ConfirmedOptions, VersionOptions},
    output::{self, or_dash},
    session::{Confirmation, Session},
};
use files::{Files, KitOptions};

/// Commands for the credentials of restic repositories.
#[derive(Subcommand, Clone, Debug)]
pub enum CredentialCommand {
    /// List the credentials of a repository and of its mirror
    List {
        #[command(flatten)]
        archive: ArchiveReference,
        /// Only the credentials of the mirror
        #[arg(long)]
        mirror: bool,
        #[command(flatten)]
        version: VersionOptions,
    },
    /// Issue a credential to a device; the first one in a destination creates its archive
    Add {
        /// ID or name of the device
        device: String,
        /// ID or name of the destination [default: that of the device's only archive]
        #[arg(long)]
        destination: Option<String>,
        /// Credential for the mirror of the archive, which can only restore
        #[arg(long)]
        mirror: bool,
        /// Read-only view of the repository at an earlier time: RFC 3339, or an age such as 2h
        #[arg(long, value_name = "TIME", value_parser = parse_time)]
        at: Option<String>,
        #[command(flatten)]
        options: CredentialOptions,
    },
    /// Revoke a credential
    Revoke {
        #[command(flatten)]
        archive: ArchiveReference,
        /// ID of the credential, as `bursar credential list` shows it
        #[arg(value_name = "CREDENTIAL")]
        id: u32,
        /// Revoke a credential of the mirror of the archive
        #[arg(long)]
        mirror: bool,
        #[command(flatten)]
        options: ConfirmedOptions,
    },
    /// Resume the credentials that a promotion or a restore of the authority has suspended; the files on the device stay valid
    #[command(
        after_help = "No backup that began before the promotion must be running on the device. After a restore of the authority, \
                            first repeat the revocations that were lost."
    )]
    Resume {
        /// GUID or ID of the archive, or its device: a name, or device:ID
        #[arg(required_unless_present = "all", conflicts_with = "all")]
        archive: Option<String>,
        /// ID or name of the destination, if the device has archives in several
        #[arg(long, conflicts_with = "all")]
        destination: Option<String>,
        /// Resume the credentials of all devices, except those whose backup was running
        #[arg(long, conflicts_with = "idempotency_key")]
        all: bool,
        #[command(flatten)]
        options: ChangeOptions,
    },
}

/// `bursar device add`
#[derive(Args, Clone, Debug)]
#[command(after_help = "Example: bursar device add laptop --destination Main --out laptop --schedule daily --path /home")]
pub struct Add {
    /// Name of the device; must be unique
    name: String,
    /// ID or name of the destination for its archive
    #[arg(long)]
    destination: String,
    /// ID or name of the device group [default: the group Default, which is created if necessary]
    #[arg(long)]
    group: Option<String>,
    #[command(flatten)]
    options: CredentialOptions,
}

#[derive(Args, Clone, Debug)]
pub struct CredentialOptions {
    /// What the credential allows: backup also prunes, append deletes nothing, restore only reads [default: backup]
    #[arg(long, value_parser = access_parser(), ignore_case = true)]
    access: Option<CredentialAccess>,
    /// Directory for the files of the device; it is created if necessary
    #[arg(long, value_name = "DIRECTORY", required_unless_present = "dry_run", value_parser = crate::out_file::parse_directory)]
    out: Option<PathBuf>,
    #[command(flatten)]
    kit: KitOptions,
    #[command(flatten)]
    change: ChangeOptions,
}

fn access_parser() -> impl TypedValueParser<Value = CredentialAccess> {
    PossibleValuesParser::new(CredentialAccess::NAMES).map(|name| match name.to_ascii_lowercase().as_str() {
        "backup" => CredentialAccess::Backup,
        "append" => CredentialAccess::Append,
        _ => CredentialAccess::Restore,
    })
}

impl Add {
    pub(super) async fn run(self, session: &mut Session<'_>) -> Result<(), Failure> {
        let destination = session.find::<Destination>(&self.destination).await?.id;
        let group = session.find_optional::<DeviceGroup>(self.group.as_deref()).await?;
        let request = AddDevice { name: self.name, destination, group, access: self.options.access };
        self.options.issue(session, DeviceDetails::PATH, &request, request.access.unwrap_or_default()).await?;
        advise_address(session, destination).await
    }
}

/// The credential is issued, so a caller who may not read the settings gets no error.
async fn advise_address(session: &mut Session<'_>, destination: u64) -> Result<(), Failure> {
    match session.read(&format!("{}/{destination}/restic", Destination::PATH)).await {
        Ok(ResticSettings { address: None, .. }) => session.console.eprintln(&format!(
            "note: the URL names one server. Before you add more devices, give the destination a name for all its servers: bursar \
             destination restic id:{destination} --address HOST:PORT"
        )),
        _ => Ok(()),
    }
}

async fn resume(session: &mut Session<'_>, archives: Vec<Archive>, all: bool, options: &ChangeOptions) -> Result<(), Failure> {
    let mut resumed = Vec::new();
    for archive in archives {
        let credentials: CredentialList = session.read(&format!("{}/credentials", archive.api_path())).await?;
        if !credentials.has_suspended() {
            continue;
        }
        if all && credentials.backup_was_running {
            session.console.eprintln(&format!(
                "skipped {}: a backup was running before the promotion. When it has ended, run: bursar credential resume {}",
                archive.described(),
                archive.guid
            ))?;
            continue;
        }
        let answer = session.client.act(&format!("{}/resume-credentials", archive.api_path()), options.change()).await?;
        if options.dry_run && !all {
            return session.show_dry_run(&answer);
        }
        let verb = if options.dry_run { "would resume" } else { "resumed" };
        session.console.eprintln(&format!("{verb} the credentials of {}", archive.described()))?;
        let archive = if options.dry_run { archive } else { answer.json()? };
        warn_if_pending(session, &archive)?;
        resumed.push(archive);
    }
    let count = counted(resumed.len() as u64, "archive");
    session.show(&json!({ "items": resumed }), || format!("{count} {}", if options.dry_run { "to resume" } else { "resumed" }))
}

/// The archives and mirrors whose devices are locked out.
async fn locked_out(session: &Session<'_>) -> Result<Vec<Archive>, Failure> {
    with_mirrors(session, "locked_out=true").await
}

impl CredentialCommand {
    pub(crate) async fn run(self, session: &mut Session<'_>) -> Result<(), Failure> {
        match self {
            Self::List { archive, mirror, version } => {
                let archive = find(session, &archive, mirror, &version).await?;
                let mirrors = mirrors_of(session, &version, &archive).await?;
                show_credentials(session, &version, &archive, &mirrors).await?;
                session.show_version(&version)
            }
            Self::Add { device, destination, mirror, at, options } => {
                let device = find_device(session, &device).await?;
                let destination = match destination {
                    Some(destination) => Some(session.find::<Destination>(&destination).await?.id),
                    None if mirror => None,
                    None => {
                        let only = ArchiveReference { archive: format!("device:id:{device}"), destination: None };
                        let name_it = |failure: Failure| failure.with_hint("Name the destination with --destination.");
                        Some(only.find(session, &VersionOptions::default()).await.map_err(name_it)?.destination)
                    }
                };
                let default = if at.is_some() || mirror { CredentialAccess::Restore } else { CredentialAccess::Backup };
                let request = RequestCredential { destination, access: options.access, at, mirror };
                let access = request.access.unwrap_or(default);
                options.issue(session, &format!("{}/{device}/credentials", DeviceDetails::PATH), &request, access).await
            }
            Self::Revoke { archive: reference, id, mirror, options } => {
                let archive = find(session, &reference, mirror, &VersionOptions::default()).await?;
                if archive.mirror_of.is_none() && !reference.archive.eq_ignore_ascii_case(&archive.guid) {
                    refuse_id_of_mirror(session, &archive, id).await?;
                }
                let what = format!("credential {id} of {}", archive.described());
                let was_valid = repository_of(&archive)?.credentials.iter().any(|credential| credential.id == id);
                let question =
                    Confirmation::new(format!("Revoke {what}"), format!("bursar credential revoke {} {id}", archive.guid));
                let path = format!("{}/credentials/{id}", archive.api_path());
                let revoke = async |client: &Client, change| Ok(client.delete(&path, change).await?);
                let answer = session.confirmed(question, &options, revoke).await?;
                if options.dry_run() {
                    return session.show_dry_run(&answer);
                }
                session.console.eprintln(&if was_valid {
                    format!("revoked {what}")
                } else {
                    format!("{what} was already revoked")
                })?;
                show_credentials(session, &VersionOptions::default(), &answer.json()?, &[]).await
            }
            Self::Resume { archive, destination, all, options } => {
                let archives = match archive {
                    Some(archive) => {
                        vec![ArchiveReference { archive, destination }.find(session, &VersionOptions::default()).await?]
                    }
                    None => locked_out(session).await?,
                };
                resume(session, archives, all, &options).await
            }
        }
    }
}

async fn find_device(session: &Session<'_>, reference: &str) -> Result<u64, Failure> {
    let failure = match session.find::<DeviceDetails>(reference).await {
        Err(failure) if may_be_at_own_site(&failure) => failure,
        found => return Ok(found?.id),
    };
    let copies = match with_mirrors(session, &condition_for_device(reference)).await {
        // The caller may not read archives either, or the node is of an older release and refuses the filter.
        Err(refusal) if matches!(refusal.exit, Exit::Authentication | Exit::NotFound | Exit::Usage) => return Err(failure),
        listed => listed?,
    };
    let devices: BTreeSet<_> = copies.iter().map(|archive| archive.device).collect();
    match Vec::from_iter(devices)[..] {
        [only] => Ok(only),
        [] => Err(failure),
        _ => Err(Failure::new(Exit::Usage, format!("Several devices are named “{reference}”. Use its ID."), Archive::LIST)),
    }
}

async fn find(
    session: &Session<'_>,
    reference: &ArchiveReference,
    wants_mirror: bool,
    version: &VersionOptions,
) -> Result<Archive, Failure> {
    if wants_mirror { reference.find_mirror(session, version).await } else { reference.find(session, version).await }
}

/// The operator may mean the credential of the mirror. Revoking the other one would stop the backups, and leave this one valid.
async fn refuse_id_of_mirror(session: &Session<'_>, archive: &Archive, id: u32) -> Result<(), Failure> {
    let mirrors = mirrors_of(session, &VersionOptions::default(), archive).await?;
    if !mirrors.iter().flat_map(|mirror| &mirror.repository).flat_map(|it| &it.credentials).any(|it| it.id == id) {
        return Ok(());
    }
    let message =
        format!("The ID {id} is ambiguous: the mirror of {} has such a credential. Nothing was revoked.", archive.described());
    let failure = Failure::new(Exit::Usage, message, format!("bursar credential list {}", archive.guid));
    Err(failure
        .with_hint(format!("Add --mirror to revoke that one. For that of the archive, name it by its GUID {}.", archive.guid)))
}

/// An archive and its mirror number their credentials separately.
#[derive(Serialize)]
struct Listed<'a> {
    #[serde(flatten)]
    credential: &'a Credential,
    /// The ID of the mirror that it opens.
    #[serde(skip_serializing_if = "Option::is_none")]
    mirror: Option<u64>,
    /// `None` if the node is of an earlier release.
    #[serde(skip_serializing_if = "Option::is_none")]
    files: Option<CredentialStatus>,
}

async fn statuses(
    session: &mut Session<'_>,
    version: &VersionOptions,
    archive: &Archive,
) -> Result<Vec<CredentialStatus>, Failure> {
    let answer = session.client.get(&format!("{}/credentials", archive.api_path()), &version.query()).await;
    let list: CredentialList = match answer.map_err(Failure::from) {
        Err(failure) if failure.exit == Exit::NotFound => return Ok(Vec::new()),
        answer => answer?.json()?,
    };
    if list.is_lost {
        session
            .console
            .eprintln("warning: the repository is lost. Promote its mirror, attach its disk, or issue a new credential")?;
    } else if list.needs_credential {
        session
            .console
            .eprintln("warning: the device is locked out until it backs up with a new credential from `bursar credential add`")?;
    }
    Ok(list.items)
}

async fn show_credentials(
    session: &mut Session<'_>,
    version: &VersionOptions,
    archive: &Archive,
    mirrors: &[Archive],
) -> Result<(), Failure> {
    let mut listed = Vec::new();
    for row in [archive].into_iter().chain(mirrors) {
        let mirror = row.mirror_of.as_ref().map(|_| row.id);
        let credentials = &repository_of(row)?.credentials;
        let is_shown = row.id == archive.id || !credentials.is_empty();
        let statuses = if is_shown { statuses(session, version, row).await? } else { Vec::new() };
        for credential in credentials {
            let files = statuses.iter().find(|status| status.credential.id == credential.id).cloned();
            listed.push(Listed { credential, mirror, files });
        }
        if is_shown {
            warn_if_pending(session, row)?;
        }
    }
    for Listed { credential, mirror, files } in &listed {
        if let Some(detail) = files.as_ref().and_then(|files| files.detail.as_ref()) {
            let of_mirror = if mirror.is_some() { " of the mirror" } else { "" };
            session.console.eprintln(&format!("warning: credential {}{of_mirror} does not work: {detail}", credential.id))?;
        }
    }
    let heading = ["id", "access", "as of", "issued", "address", "last used", "opens"];
    let columns = heading.len() - usize::from(listed.iter().all(|it| it.mirror.is_none()));
    let row = |listed: &Listed<'_>| {
        let Credential { id, access, at, issued_at } = listed.credential;
        let address = or_dash(listed.files.as_ref().and_then(|files| files.address.as_ref()));
        let last_used = or_dash(listed.files.as_ref().and_then(|files| files.last_used_at.as_ref()));
        let opens = listed.mirror.map_or_else(|| "archive".to_owned(), |mirror| format!("mirror {mirror}"));
        [id.to_string(), access.as_str().to_owned(), or_dash(at.as_ref()), issued_at.clone(), address, last_used, opens]
            [..columns]
            .to_vec()
    };
    session.show(&listed, || output::table(&heading[..columns], listed.iter().map(row)))
}

impl CredentialOptions {
    /// `access` is what the new credential will allow.
    async fn issue(
        self,
        session: &mut Session<'_>,
        path: &str,
        request: &impl Serialize,
        access: CredentialAccess,
    ) -> Result<(), Failure> {
        let kit = self.kit.kit(access)?;
        // The files are opened first, so that a failure to create them loses no secret.
        let files = self.out.as_deref().filter(|_| !self.change.dry_run).map(|out| Files::create(out, kit)).transpose()?;
        let answer = session.client.post(path, request, self.change.change()).await?;
        let Some(files) = files else { return session.show_dry_run(&answer) };
        let issued: IssuedCredential = answer.json()?;
        let (archive, credential) = (&issued.archive, &issued.credential);
        let next_steps = files.next_steps(&issued);
        let environment = files.write(&issued).map_err(|failure| {
            failure.with_hint(format!("Revoke credential {} of archive {}, and issue another one.", credential.id, archive.id))
        })?;
        let saved = format!("credential {} of {} saved in {}", credential.id, archive.described(), environment.display());
        session.console.eprintln(&saved)?;
        warn_if_pending(session, archive)?;
        let shown = json!({ "credential": credential, "archive": archive, "environment_file": environment });
        session.show(&shown, || next_steps)
    }
}

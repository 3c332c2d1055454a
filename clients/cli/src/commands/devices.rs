//! `bursar device`

mod client;
mod simulate;

use bursar_domain::device_protection::Grade;
use bursar_wire::{
    Client,
    archives::Archive,
    device_groups::DeviceGroup,
    device_protection::DeviceDetails,
    devices::{Device, DeviceStep, DeviceUpgrade, EditDevice},
    wording::counted,
};
use clap::Subcommand;
use serde::Serialize;

use super::{
    archives::{
        lookup::{of_device, with_mirrors},
        repositories::warn_if_pending,
        views,
    },
    credentials::Add,
    stamped, yes_or_no,
};
use crate::{
    Console,
    failure::{Exit, Failure, TokenFault},
    fields::{Fields, list_help},
    object::{ApiObject, Referenced},
    options::{ConfirmedOptions, EditOptions, Format, ListOptions, VersionOptions},
    output::{self, or_dash},
    session::{Confirmation, Session, effect_of_edit},
};
pub(super) use client::explain as explain_device_error;
use client::{Enroll, Run};
use simulate::Simulate;

/// Commands for devices.
#[derive(Subcommand, Clone, Debug)]
pub enum DeviceCommand {
    /// List the devices with their protection, the worst first
    #[command(after_help = list_help(DeviceDetails::FIELDS))]
    List(ListOptions),
    /// Show whether a device is protected, with the cause and the remedy, and its archives
    Show {
        /// ID or name of the device
        device: String,
        #[command(flatten)]
        version: VersionOptions,
    },
    /// Add a device that backs up with restic: create its archive, and write the files that restic needs
    Add(Add),
    /// Change a device
    Edit {
        /// ID or name of the device
        device: String,
        /// New name
        #[arg(long)]
        name: Option<String>,
        /// ID or name of the new device group
        #[arg(long)]
        group: Option<String>,
        #[command(flatten)]
        options: EditOptions,
    },
    /// Deactivate a device: its archives accept no backups, and are deleted after cold storage; --dry-run shows when
    Deactivate {
        /// ID or name of the device
        device: String,
        #[command(flatten)]
        options: ConfirmedOptions,
    },
    /// Reactivate a device: its cold and expired archives become active again
    Reactivate {
        /// ID or name of the device
        device: String,
        #[command(flatten)]
        options: EditOptions,
    },
    /// Revoke the secret and all credentials of a device, for instance a stolen one; its archives stay as they are
    RevokeSecret {
        /// ID or name of the device
        device: String,
        #[command(flatten)]
        options: EditOptions,
    },
    /// Revoke the secret of a device, and let it get a new one with `bursar device enroll`
    ReplaceSecret {
        /// ID or name of the device
        device: String,
        #[command(flatten)]
        options: EditOptions,
    },
    /// Remove a device without archives; it must be enrolled again to check in
    Remove {
        /// ID or name of the device
        device: String,
        #[command(flatten)]
        options: ConfirmedOptions,
    },
    #[command(flatten)]
    Local(LocalCommand),
}

/// Commands that run on a device, or simulate some. They use no context.
#[derive(Subcommand, Clone, Debug)]
pub enum LocalCommand {
    /// Enroll this machine as a device
    Enroll(Enroll),
    /// Check in regularly, and install the releases that the authority offers
    Run(Run),
    /// Simulate the upgrade of many devices on this machine, to see how long it takes with different rules
    Simulate(Simulate),
}

impl LocalCommand {
    pub(crate) async fn run(self, format: Format, console: &mut Console) -> Result<(), Failure> {
        match self {
            Self::Enroll(enroll) => enroll.run(format, console).await,
            Self::Run(run) => run.run(console).await,
            Self::Simulate(simulate) => simulate.run(format, console),
        }
    }
}

impl DeviceCommand {
    pub(crate) async fn run(self, session: &mut Session<'_>) -> Result<(), Failure> {
        match self {
            Self::List(options) => list(session, options).await.map_err(with_hint_for_sites),
            Self::Show { device, version } => show(session, &version, &device).await.map_err(with_hint_for_sites),
            Self::Add(add) => add.run(session).await,
            Self::Edit { device, name, group, options } => {
                let group = session.find_optional::<DeviceGroup>(group.as_deref()).await?;
                session.edit::<DeviceDetails>(&device, &EditDevice { name, group }, &options).await
            }
            Self::Deactivate { device, options } => deactivate(session, &device, &options).await,
            Self::Reactivate { device, options } => session.run_action::<DeviceDetails>(&device, "reactivate", &options).await,
            Self::RevokeSecret { device, options } => revoke_secret(session, &device, &options).await,
            Self::ReplaceSecret { device, options } => {
                session.run_action::<DeviceDetails>(&device, "replace-secret", &options).await
            }
            Self::Remove { device, options } => {
                session.remove::<DeviceDetails>(&device, "Remove", "bursar device remove", &options).await
            }
            Self::Local(command) => command.run(session.format, session.console).await,
        }
    }
}

fn with_hint_for_sites(failure: Failure) -> Failure {
    if failure.token_fault != Some(TokenFault::Insufficient) {
        return failure;
    }
    failure.with_detail("`bursar report` shows the devices of your sites with their states and remedies.")
}

/// Programs keep getting the devices by ID.
async fn list(session: &mut Session<'_>, options: ListOptions) -> Result<(), Failure> {
    if session.format == Format::Table && options.sort.is_none() {
        let worst_first = ListOptions { sort: Some("state".to_owned()), ..options.clone() };
        match session.show_list::<DeviceDetails>(&worst_first).await {
            // Nodes of older releases refuse this order.
            Err(failure) if failure.exit == Exit::Usage => {}
            listed => return listed.map(drop),
        }
    }
    session.show_list::<DeviceDetails>(&options).await.map(drop)
}

async fn revoke_secret(session: &mut Session<'_>, device: &str, options: &EditOptions) -> Result<(), Failure> {
    let before: DeviceDetails = session.find(device).await?;
    let credentials = credentials_in(&copies_of(session, before.id).await);
    let answer = session.client.act(&format!("{}/revoke-secret", before.api_path()), options.change()).await?;
    // The entity tag of a device does not cover its credentials.
    let effect = match (credentials, before.revocation.is_none()) {
        (0, _) => effect_of_edit(&before, &answer, "revoked the secret of").to_owned(),
        (_, true) => format!("revoked the secret and {} of", counted(credentials, "credential")),
        (_, false) => format!("revoked {} of", counted(credentials, "credential")),
    };
    session.show_changed::<DeviceDetails>(&answer, options.change.dry_run, &effect)?;
    if !options.change.dry_run {
        for copy in copies_of(session, before.id).await {
            warn_if_pending(session, &copy)?;
        }
    }
    Ok(())
}

/// The archives and mirrors of a device, as far as they can be read. A revocation must not depend on that.
async fn copies_of(session: &Session<'_>, device: u64) -> Vec<Archive> {
    with_mirrors(session, &format!("device={device}")).await.unwrap_or_default()
}

fn credentials_in(copies: &[Archive]) -> u64 {
    copies.iter().flat_map(|copy| &copy.repository).map(|repository| repository.credentials.len() as u64).sum()
}

#[derive(Serialize)]
struct DeviceWithArchives {
    #[serde(flatten)]
    device: DeviceDetails,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    archives: Vec<Archive>,
}

async fn show(session: &mut Session<'_>, version: &VersionOptions, device: &str) -> Result<(), Failure> {
    let device: DeviceDetails = session.find_in(version, device).await?;
    let archives = match of_device(session, version, device.id).await {
        // Reading archives needs another permission, and nodes of older releases have no archives.
        Err(failure) if matches!(failure.exit, Exit::Authentication | Exit::NotFound) => Vec::new(),
        archives => archives?,
    };
    let mut details = device.details();
    details.extend(archives.iter().map(|archive| ("archive", views::summary(archive))));
    session.show(&DeviceWithArchives { device, archives }, || output::details(details))?;
    session.show_version(version)
}

async fn deactivate(session: &mut Session<'_>, device: &str, options: &ConfirmedOptions) -> Result<(), Failure> {
    let before: DeviceDetails = session.find(device).await?;
    // The warnings of the dry run say when each archive is deleted.
    let question =
        Confirmation::new(format!("Deactivate {}", before.described()), format!("bursar device deactivate {}", before.id));
    let path = format!("{}/deactivate", before.api_path());
    let answer =
        session.confirmed(question, options, async |client: &Client, change| Ok(client.act(&path, change).await?)).await?;
    session.show_changed::<DeviceDetails>(&answer, options.dry_run(), effect_of_edit(&before, &answer, "deactivated"))
}

fn upgrade(upgrade: &DeviceUpgrade) -> String {
    let step = match upgrade.step {
        DeviceStep::Offered => "is upgrading to",
        DeviceStep::Upgraded => "was upgraded to",
        DeviceStep::Failed => "could not install",
    };
    format!("{step} {}", upgrade.version)
}

impl ApiObject for DeviceDetails {
    const NOUN: &'static str = "device";
    const PATH: &'static str = "devices";
    const LIST: &'static str = "bursar device list";
    const SHOW: Option<&'static str> = Some("bursar device show");
    const HEADING: &'static [&'static str] =
        &["id", "name", "state", "last backup", "received", "group", "platform", "apps", "upgrade", "last seen"];
    const REFERENCE_COLUMN: Option<(usize, Referenced)> = Some((5, Referenced::DeviceGroup));
    const NAME_FIELD: Option<&'static str> = Some("name");
    const FIELDS: &'static [Fields] = &[
        Fields::ID,
        Fields::NAME,
        Fields::plain(&["guid"]),
        Fields::plain(&["platform"]),
        Fields::reference(&["device_group"]),
        Fields::one_of(&["upgrade"], &["none", "offered", "upgraded", "failed"]),
        Fields::switch(&["deactivated"]),
        Fields::one_of(&["state"], &Grade::CODES).sorts(),
    ];
    const ARGUMENTS: &'static [&'static str] = &["device", "test_device"];
    const OPTIONAL_COLUMNS: &'static [&'static str] = &["platform", "apps", "last seen", "received", "upgrade"];

    fn id(&self) -> u64 {
        self.id
    }

    fn name(&self) -> &str {
        &self.name
    }

    fn etag(&self) -> Option<&str> {
        Some(&self.etag)
    }

    fn row(&self) -> Vec<String> {
        let [last_backup, received] = views::backup_cells(self.last_backup_at.as_deref(), self.received_bytes);
        vec![
            self.id.to_string(),
            self.name.clone(),
            state(self),
            last_backup,
            received,
            self.group.to_string(),
            self.platform.clone(),
            apps(self),
            or_dash(self.upgrade.as_ref().map(upgrade)),
            or_dash((!self.is_restic_only()).then_some(&self.last_seen)),
        ]
    }

    fn details(&self) -> Vec<(&'static str, String)> {
        let protection = self.protection.as_ref();
        let mut details = vec![("name", self.name.clone()), ("state", state(self))];
        details.extend(protection.and_then(|it| it.cause.as_ref()).map(|cause| ("cause", cause.detail.clone())));
        details.extend(protection.and_then(|it| it.remedy.clone()).map(|remedy| ("remedy", remedy)));
        details.extend(self.last_backup_at.clone().map(|time| ("last backup", time)));
        details.extend([
            ("group", format!("{} {}", self.group, self.group_name)),
            ("deactivated", yes_or_no(self.deactivated).into()),
        ]);
        if !self.is_restic_only() {
            details.extend([
                ("secret", self.revocation.as_ref().map_or("valid", |why| &why.detail).into()),
                ("platform", self.platform.clone()),
                ("apps", apps(self)),
                ("upgrade", or_dash(self.upgrade.as_ref().map(|last| format!("{} at {}", upgrade(last), last.since)))),
                ("failure", or_dash(self.upgrade.as_ref().and_then(|upgrade| upgrade.failure.as_ref()))),
                ("last seen", self.last_seen.clone()),
            ]);
        }
        details.extend([
            ("id", self.id.to_string()),
            ("guid", self.guid.clone()),
            ("enrolled", stamped(&self.created)),
            ("changed", stamped(&self.changed)),
            ("etag", self.etag.clone()),
        ]);
        details
    }
}

fn state(device: &DeviceDetails) -> String {
    device.protection.as_ref().map_or_else(|| output::UNKNOWN.to_owned(), |protection| protection.state.to_string())
}

fn apps(device: &Device) -> String {
    let apps = device.apps.iter().map(|app| format!("{} {}", app.component, app.version));
    or_dash(Some(apps.collect::<Vec<_>>().join(", ")).filter(|apps| !apps.is_empty()))
}

//! `bursar device`

mod client;
mod simulate;

use bursar_wire::{
    Client,
    archives::Archive,
    device_groups::DeviceGroup,
    devices::{Device, DeviceStep, DeviceUpgrade, EditDevice},
};
use clap::Subcommand;
use serde::Serialize;

use super::{
    archives::{lookup::of_device, views},
    credentials::Add,
    stamped, yes_or_no,
};
use crate::{
    Console,
    failure::{Exit, Failure},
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
    /// List all devices
    #[command(after_help = list_help(Device::FIELDS))]
    List(ListOptions),
    /// Show a device and its archives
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
            Self::List(options) => session.show_list::<Device>(&options).await.map(drop),
            Self::Show { device, version } => show(session, &version, &device).await,
            Self::Add(add) => add.run(session).await,
            Self::Edit { device, name, group, options } => {
                let group = session.find_optional::<DeviceGroup>(group.as_deref()).await?;
                session.edit::<Device>(&device, &EditDevice { name, group }, &options).await
            }
            Self::Deactivate { device, options } => deactivate(session, &device, &options).await,
            Self::Reactivate { device, options } => session.run_action::<Device>(&device, "reactivate", &options).await,
            Self::RevokeSecret { device, options } => session.run_action::<Device>(&device, "revoke-secret", &options).await,
            Self::ReplaceSecret { device, options } => session.run_action::<Device>(&device, "replace-secret", &options).await,
            Self::Remove { device, options } => {
                session.remove::<Device>(&device, "Remove", "bursar device remove", &options).await
            }
            Self::Local(command) => command.run(session.format, session.console).await,
        }
    }
}

#[derive(Serialize)]
struct DeviceWithArchives {
    #[serde(flatten)]
    device: Device,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    archives: Vec<Archive>,
}

async fn show(session: &mut Session<'_>, version: &VersionOptions, device: &str) -> Result<(), Failure> {
    let device: Device = session.find_in(version, device).await?;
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
    let before: Device = session.find(device).await?;
    // The warnings of the dry run say when each archive is deleted.
    let question =
        Confirmation::new(format!("Deactivate {}", before.described()), format!("bursar device deactivate {}", before.id));
    let path = format!("{}/deactivate", before.api_path());
    let answer =
        session.confirmed(question, options, async |client: &Client, change| Ok(client.act(&path, change).await?)).await?;
    session.show_changed::<Device>(&answer, options.dry_run(), effect_of_edit(&before, &answer, "deactivated"))
}

fn upgrade(upgrade: &DeviceUpgrade) -> String {
    let step = match upgrade.step {
        DeviceStep::Offered => "is upgrading to",
        DeviceStep::Upgraded => "was upgraded to",
        DeviceStep::Failed => "could not install",
    };
    format!("{step} {}", upgrade.version)
}

impl ApiObject for Device {
    const NOUN: &'static str = "device";
    const PATH: &'static str = "devices";
    const LIST: &'static str = "bursar device list";
    const SHOW: Option<&'static str> = Some("bursar device show");
    const HEADING: &'static [&'static str] =
        &["id", "name", "group", "platform", "apps", "upgrade", "last seen", "deactivated", "last backup", "received"];
    const REFERENCE_COLUMN: Option<(usize, Referenced)> = Some((2, Referenced::DeviceGroup));
    const NAME_FIELD: Option<&'static str> = Some("name");
    const FIELDS: &'static [Fields] = &[
        Fields::ID,
        Fields::NAME,
        Fields::plain(&["guid"]),
        Fields::plain(&["platform"]),
        Fields::reference(&["device_group"]),
        Fields::one_of(&["upgrade"], &["none", "offered", "upgraded", "failed"]),
        Fields::switch(&["deactivated"]),
    ];
    const ARGUMENTS: &'static [&'static str] = &["device", "test_device"];
    const OPTIONAL_COLUMNS: &'static [&'static str] = &["platform", "apps", "last seen", "received"];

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
            self.group.to_string(),
            self.platform.clone(),
            apps(self),
            or_dash(self.upgrade.as_ref().map(upgrade)),
            self.last_seen.clone(),
            yes_or_no(self.deactivated).into(),
            last_backup,
            received,
        ]
    }

    fn details(&self) -> Vec<(&'static str, String)> {
        let failure = self.upgrade.as_ref().and_then(|upgrade| upgrade.failure.clone());
        vec![
            ("id", self.id.to_string()),
            ("name", self.name.clone()),
            ("guid", self.guid.clone()),
            ("group", self.group.to_string()),
            ("deactivated", yes_or_no(self.deactivated).into()),
            ("secret", self.revocation.as_ref().map_or("valid", |why| &why.detail).into()),
            ("platform", self.platform.clone()),
            ("apps", apps(self)),
            ("upgrade", or_dash(self.upgrade.as_ref().map(|last| format!("{} at {}", upgrade(last), last.since)))),
            ("failure", or_dash(failure)),
            ("last seen", self.last_seen.clone()),
            ("enrolled", stamped(&self.created)),
            ("changed", stamped(&self.changed)),
            ("etag", self.etag.clone()),
        ]
    }
}

fn apps(device: &Device) -> String {
    let apps = device.apps.iter().map(|app| format!("{} {}", app.component, app.version));
    or_dash(Some(apps.collect::<Vec<_>>().join(", ")).filter(|apps| !apps.is_empty()))
}

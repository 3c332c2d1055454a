//! `bursar device`

mod client;
mod simulate;

use bursar_wire::{
    device_groups::DeviceGroup,
    devices::{Device, DeviceStep, DeviceUpgrade, EditDevice},
};
use clap::Subcommand;

use super::stamped;
use crate::{
    Console,
    failure::Failure,
    object::ApiObject,
    options::{ConfirmedOptions, EditOptions, Format, ListOptions, VersionOptions},
    output::or_dash,
    session::Session,
};
use client::{Enroll, Run};
use simulate::Simulate;

/// Commands for devices.
#[derive(Subcommand, Clone, Debug)]
pub enum DeviceCommand {
    /// List all devices
    #[command(
        after_help = "Filter fields: id, name, guid, platform, device_group (ID or name), upgrade (none, offered, upgraded or \
                      failed)\n\nSort fields: id, name"
    )]
    List(ListOptions),
    /// Show a device
    Show {
        /// ID or name of the device
        device: String,
        #[command(flatten)]
        version: VersionOptions,
    },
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
    /// Remove a device; it must be enrolled again to check in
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
            Self::Show { device, version } => session.show_found::<Device>(&version, &device).await,
            Self::Edit { device, name, group, options } => {
                let group = session.find_optional::<DeviceGroup>(group.as_deref()).await?;
                session.edit::<Device>(&device, &EditDevice { name, group }, &options).await
            }
            Self::Remove { device, options } => {
                session.remove::<Device>(&device, "Remove", "bursar device remove", &options).await
            }
            Self::Local(command) => command.run(session.format, session.console).await,
        }
    }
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
    const HEADING: &'static [&'static str] = &["id", "name", "group", "platform", "apps", "upgrade", "last seen"];
    const NAME_FIELD: Option<&'static str> = Some("name");
    const ARGUMENTS: &'static [&'static str] = &["device", "test_device"];
    const REFERENCE_FIELDS: &'static [&'static str] = &["device_group"];
    const OPTIONAL_COLUMNS: &'static [&'static str] = &["platform", "apps", "last seen"];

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
        vec![
            self.id.to_string(),
            self.name.clone(),
            self.group.to_string(),
            self.platform.clone(),
            apps(self),
            or_dash(self.upgrade.as_ref().map(upgrade)),
            self.last_seen.clone(),
        ]
    }

    fn details(&self) -> Vec<(&'static str, String)> {
        let failure = self.upgrade.as_ref().and_then(|upgrade| upgrade.failure.clone());
        vec![
            ("id", self.id.to_string()),
            ("name", self.name.clone()),
            ("guid", self.guid.clone()),
            ("group", self.group.to_string()),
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

//! `bursar device-group`

mod backup_policy;

use std::fs;

use bursar_device::Enrollment;
use bursar_domain::hash::hex;
use bursar_net::{Entropy, SystemEntropy};
use bursar_wire::{
    Secret,
    client::NodeUrl,
    device_groups::{
        CreateDeviceGroup, DeviceGroup, EditDeviceGroup, EditUpgradeRules, GroupUpgrade, SetEnrollmentKey, UpgradeDevices,
    },
    device_protection::DeviceDetails,
    durations,
    query::ListQuery,
    release_keys::ReleaseKey,
};
use clap::{Args, Subcommand};

use super::{on_or_off, parse_in_range, releases::find_release, stamped, switch_parser, yes_or_no};
use crate::{
    failure::Failure,
    fields::{Fields, list_help},
    object::ApiObject,
    options::{ChangeOptions, ConfirmedOptions, EditOptions, ListOptions, SecretOptions, VersionOptions},
    output::or_dash,
    secret_output::SecretOutput,
    session::Session,
    window::TypedWindow,
};
use backup_policy::BackupPolicyCommand;

/// Commands for device groups.
#[derive(Subcommand, Clone, Debug)]
pub enum DeviceGroupCommand {
    /// List all device groups
    #[command(after_help = list_help(DeviceGroup::FIELDS))]
    List(ListOptions),
    /// Show a device group and the upgrade of its devices
    Show {
        /// ID or name of the group
        device_group: String,
        #[command(flatten)]
        version: VersionOptions,
    },
    /// Create a device group
    Add {
        /// Name of the group; must be unique
        name: String,
        #[command(flatten)]
        rules: UpgradeRuleOptions,
        #[command(flatten)]
        options: ChangeOptions,
    },
    /// Change a device group; rules that are not given keep their values
    Edit {
        /// ID or name of the group
        device_group: String,
        /// New name
        #[arg(long)]
        name: Option<String>,
        #[command(flatten)]
        rules: UpgradeRuleOptions,
        #[command(flatten)]
        options: EditOptions,
    },
    /// Show or change the quota of the devices, and after how long their backups are overdue
    BackupPolicy(BackupPolicyCommand),
    /// Remove a device group without devices
    Remove {
        /// ID or name of the group
        device_group: String,
        #[command(flatten)]
        options: ConfirmedOptions,
    },
    /// Create a new enrollment file, with which devices enroll in the group; earlier files become invalid
    Enrollment {
        /// ID or name of the group
        device_group: String,
        /// URL at which devices reach an authority node; repeatable [default: the API URLs]
        #[arg(long = "device-url", value_name = "URL")]
        device_urls: Vec<NodeUrl>,
        #[command(flatten)]
        secret: SecretOptions,
        #[command(flatten)]
        options: ChangeOptions,
    },
    /// Upgrade the devices to a release: first a test device, then in waves
    Upgrade {
        /// ID or name of the group
        device_group: String,
        /// Version or ID of the release
        release: String,
        /// ID or name of the device to upgrade first [default: the first one that checks in]
        #[arg(long, value_name = "DEVICE")]
        test_device: Option<String>,
        #[command(flatten)]
        options: EditOptions,
    },
    /// Pause the upgrade; devices that are upgrading complete it
    Pause {
        /// ID or name of the group
        device_group: String,
        #[command(flatten)]
        options: EditOptions,
    },
    /// Resume the upgrade, reset its failure rate, and retry failed devices
    Resume {
        /// ID or name of the group
        device_group: String,
        #[command(flatten)]
        options: EditOptions,
    },
}

/// How the devices of a group are upgraded.
#[derive(Args, Clone, Debug, Default, PartialEq, Eq)]
pub struct UpgradeRuleOptions {
    /// Whether devices are upgraded automatically after the authority [default: off]
    #[arg(long, value_name = "on|off", value_parser = switch_parser())]
    automatic: Option<bool>,
    /// Cumulative percentage of the devices in each wave; the last one must be 100 [default: 10,50,100]
    #[arg(long, value_name = "PERCENTAGES", value_delimiter = ',')]
    waves: Option<Vec<u8>>,
    /// Minimum duration of a wave, for instance 12h [default: 1d]
    #[arg(long, value_name = "DURATION", value_parser = durations::parse)]
    wave_duration: Option<u64>,
    /// Maximum number of devices that upgrade at the same time [default: 100]
    #[arg(long, value_name = "COUNT", value_parser = parse_parallel, allow_negative_numbers = true)]
    parallel: Option<u32>,
    /// Pause the upgrade if it fails on the test device, or on more than this percentage of the devices (at least 3); 100
    /// never pauses [default: 5]
    #[arg(long, value_name = "PERCENT", value_parser = parse_percentage, allow_negative_numbers = true)]
    failure_limit: Option<u8>,
    /// Daily time window in which devices begin to upgrade, as in 22:00-06:00 (UTC) or "9-17 Europe/Berlin", or always [default: always]
    #[arg(long, value_name = "SPAN", value_parser = TypedWindow::parse)]
    window: Option<TypedWindow>,
}

fn parse_parallel(text: &str) -> Result<u32, String> {
    parse_in_range(1, 1_000, text)
}

fn parse_percentage(text: &str) -> Result<u8, String> {
    parse_in_range(0, 100, text)
}

impl UpgradeRuleOptions {
    pub(super) fn request(self) -> EditUpgradeRules {
        EditUpgradeRules {
            automatic: self.automatic,
            waves: self.waves,
            wave_seconds: self.wave_duration,
            parallel: self.parallel,
            failure_percent: self.failure_limit,
            window: self.window.map(|typed| typed.in_utc),
        }
    }
}

impl DeviceGroupCommand {
    pub(crate) async fn run(self, session: &mut Session<'_>) -> Result<(), Failure> {
        match self {
            Self::List(options) => session.show_list::<DeviceGroup>(&options).await.map(drop),
            Self::Show { device_group, version } => session.show_found::<DeviceGroup>(&version, &device_group).await,
            Self::Add { name, rules, options } => {
                let request = CreateDeviceGroup { name, upgrade_rules: rules.request() };
                session.create::<DeviceGroup>(DeviceGroup::PATH, &request, &options).await
            }
            Self::Edit { device_group, name, rules, options } => {
                let request = EditDeviceGroup { name, upgrade_rules: rules.request() };
                session.edit::<DeviceGroup>(&device_group, &request, &options).await
            }
            Self::BackupPolicy(policy) => policy.run(session).await,
            Self::Remove { device_group, options } => {
                session.remove::<DeviceGroup>(&device_group, "Remove", "bursar device-group remove", &options).await
            }
            Self::Enrollment { device_group, device_urls, secret, options } => {
                create_enrollment(session, &device_group, device_urls, secret, &options).await
            }
            Self::Upgrade { device_group, release, test_device, options } => {
                let before: DeviceGroup = session.find(&device_group).await?;
                let release = find_release(session, &VersionOptions::default(), &release).await?.id.to_string();
                let test_device = session.find_optional::<DeviceDetails>(test_device.as_deref()).await?;
                let path = format!("{}/upgrade", before.api_path());
                let answer = session.client.post(&path, &UpgradeDevices { release, test_device }, options.change()).await?;
                session.show_edited(&before, &answer, options.change.dry_run)
            }
            Self::Pause { device_group, options } => session.run_action::<DeviceGroup>(&device_group, "pause", &options).await,
            Self::Resume { device_group, options } => session.run_action::<DeviceGroup>(&device_group, "resume", &options).await,
        }
    }
}

/// Replaces the enrollment key, and writes the file with it.
async fn create_enrollment(
    session: &mut Session<'_>,
    group: &str,
    urls: Vec<NodeUrl>,
    secret: SecretOptions,
    options: &ChangeOptions,
) -> Result<(), Failure> {
    let group: DeviceGroup = session.find(group).await?;
    let keys = session.client.page::<ReleaseKey>(ReleaseKey::PATH, &ListQuery::default()).await?.items;
    if keys.is_empty() {
        session.console.eprintln(
            "warning: the cluster has no release key. Devices with this file can back up, but their upgrades fail until they \
             enroll again with a file that has a key. Add one with `bursar release-key add`.",
        )?;
    }
    let urls: Vec<_> = if urls.is_empty() { session.client.nodes() } else { &urls }.iter().map(ToString::to_string).collect();
    let ca_certificate = match session.ca_file.as_ref().filter(|_| urls.iter().any(|url: &String| url.starts_with("https://"))) {
        Some(path) => Some(fs::read_to_string(path).map_err(|error| Failure::file("read", path, &error))?),
        None => None,
    };
    let output = SecretOutput::open(secret)?;
    let entropy: &dyn Entropy = &SystemEntropy::new();
    let key = Secret::new(hex::encode(&entropy.array::<32>()));
    let request = SetEnrollmentKey { key: Some(key.clone()) };
    let answer = session.client.put(&format!("{}/enrollment-key", group.api_path()), &request, options.change()).await?;
    if options.dry_run {
        return session.show_dry_run(&answer);
    }
    if group.enrollable {
        session.console.eprintln("Earlier enrollment files of this group are now invalid.")?;
    }
    let release_keys = keys.into_iter().map(|key| key.public_key).collect();
    let enrollment = Enrollment { urls, key, release_keys, ca_certificate };
    let file = Secret::new(enrollment.to_toml().trim_end());
    let details = vec![("device group", group.described()), ("urls", enrollment.urls.join(", "))];
    output.write(session, &enrollment, "key", &file, details)
}

/// The progress of an upgrade in a few words.
fn progress(upgrade: &GroupUpgrade) -> String {
    let failed = if upgrade.failed == 0 { String::new() } else { format!(", {} failed", upgrade.failed) };
    let paused = match upgrade.paused.as_deref() {
        None if upgrade.completed_at.is_some() => "; complete",
        None => "",
        Some("failures") => "; paused after failures",
        Some(_) => "; paused",
    };
    format!("{}: {} upgraded, {} upgrading{failed}{paused}", upgrade.version, upgrade.upgraded, upgrade.upgrading)
}

fn wave(upgrade: &GroupUpgrade) -> String {
    let devices = match (upgrade.wave_percent, upgrade.test_device) {
        (Some(percent), _) => format!("{percent} % of the devices"),
        (None, Some(device)) => format!("only device {device}"),
        (None, None) => "only the first device that checks in".to_owned(),
    };
    format!("{}, {devices}, since {}", upgrade.wave, upgrade.wave_since)
}

impl ApiObject for DeviceGroup {
    const NOUN: &'static str = "device group";
    const KIND: &'static str = "device_group";
    const PATH: &'static str = "device-groups";
    const LIST: &'static str = "bursar device-group list";
    const SHOW: Option<&'static str> = Some("bursar device-group show");
    const HEADING: &'static [&'static str] = &["id", "name", "devices", "automatic", "upgrade"];
    const NAME_FIELD: Option<&'static str> = Some("name");
    const FIELDS: &'static [Fields] = &[Fields::ID, Fields::NAME, Fields::switch(&["automatic"])];
    const ARGUMENTS: &'static [&'static str] = &["device_group", "group"];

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
        let upgrade = or_dash(self.upgrade.as_ref().map(progress));
        vec![
            self.id.to_string(),
            self.name.clone(),
            self.devices.to_string(),
            on_or_off(self.upgrade_rules.automatic).to_owned(),
            upgrade,
        ]
    }

    fn details(&self) -> Vec<(&'static str, String)> {
        let rules = &self.upgrade_rules;
        let wait = self.upgrade.as_ref().and_then(|upgrade| upgrade.waiting_on.as_ref());
        let waves = rules.waves.iter().map(|percent| format!("{percent} %")).collect::<Vec<_>>().join(", ");
        vec![
            ("id", self.id.to_string()),
            ("name", self.name.clone()),
            ("devices", self.devices.to_string()),
            ("can enroll devices", yes_or_no(self.enrollable).to_owned()),
            ("upgrade", or_dash(self.upgrade.as_ref().map(progress))),
            ("wave", or_dash(self.upgrade.as_ref().map(wave))),
            ("waiting on", or_dash(wait.map(|wait| format!("{} ({})", wait.reason, wait.code)))),
            ("remedy", or_dash(wait.map(|wait| &wait.remedy))),
            ("earliest end", or_dash(self.upgrade.as_ref().and_then(|upgrade| upgrade.earliest_end.as_ref()))),
            ("rules", String::new()),
            ("  automatic", on_or_off(rules.automatic).to_owned()),
            ("  waves", format!("a test device, {waves}")),
            ("  wave duration", format!("at least {}", durations::display(rules.wave_seconds))),
            ("  parallel", rules.parallel.to_string()),
            ("  failure limit", format!("{} %", rules.failure_percent)),
            ("  window", format!("{}-{} UTC", rules.window.from, rules.window.to)),
            ("created", stamped(&self.created)),
            ("changed", stamped(&self.changed)),
            ("etag", self.etag.clone()),
        ]
    }
}

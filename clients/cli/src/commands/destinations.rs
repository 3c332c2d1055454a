//! `bursar destination`

mod archive_policy;
mod balance;
mod mirror;
mod restic;

use bursar_wire::{
    destinations::{CreateDestination, Destination, EditBalancing, EditDestination, EditFreeSpace, Window},
    sites::Site,
    sizes::{self, SizeError, SizeLimit},
};
use clap::{Args, Subcommand};

use super::{
    archives::{failback::FailBackAll, promotion::PromoteAll, views::totals},
    on_or_off, parse_in_range, stamped, switch_parser,
};
use crate::{
    failure::Failure,
    fields::{Fields, list_help},
    object::{ApiObject, Referenced},
    options::{ChangeOptions, ConfirmedOptions, EditOptions, ListOptions, VersionOptions},
    session::Session,
    window::TypedWindow,
};
use archive_policy::ArchivePolicyCommand;
use balance::Balance;
use mirror::MirrorOptions;
use restic::ResticCommand;

/// Commands for destinations.
#[derive(Subcommand, Clone, Debug)]
pub enum DestinationCommand {
    /// List all destinations
    #[command(after_help = list_help(Destination::FIELDS))]
    List(ListOptions),
    /// Show a destination
    Show {
        /// ID or name of the destination
        destination: String,
        #[command(flatten)]
        version: VersionOptions,
    },
    /// Create a destination
    Add {
        /// Name of the destination; must be unique
        name: String,
        /// ID or name of the site of all its servers [default: the only site; if there is none, a new site “Default”]
        #[arg(long)]
        site: Option<String>,
        #[command(flatten)]
        settings: DestinationSettings,
        #[command(flatten)]
        options: ChangeOptions,
    },
    /// Change a destination
    Edit {
        /// ID or name of the destination
        destination: String,
        /// New name
        #[arg(long)]
        name: Option<String>,
        /// ID or name of the new site
        #[arg(long)]
        site: Option<String>,
        #[command(flatten)]
        settings: DestinationSettings,
        #[command(flatten)]
        options: EditOptions,
        #[command(flatten)]
        mirror: Box<MirrorOptions>,
    },
    /// Replace the lost homes of the archives of a destination with their mirrors
    Promote {
        /// ID or name of the destination
        destination: String,
        #[command(flatten)]
        options: PromoteAll,
    },
    /// Return the archives of a destination to it after a promotion in place, with all backups
    Failback(FailBackAll),
    /// Balance the archives of a destination across its store points, and show the progress until nothing more can move
    Balance(Balance),
    /// Show or change how long a destination keeps the archives of deactivated devices and the copies of moves
    ArchivePolicy(ArchivePolicyCommand),
    /// Show or change the address of a destination for restic, its trash, its restore points and their lock
    Restic(ResticCommand),
    /// Remove an unused destination
    Remove {
        /// ID or name of the destination
        destination: String,
        #[command(flatten)]
        options: ConfirmedOptions,
    },
}

/// Settings for both adding and editing a destination.
#[derive(Args, Clone, Debug, Default, PartialEq, Eq)]
pub struct DestinationSettings {
    /// Description
    #[arg(long)]
    description: Option<String>,
    /// Whether users can choose the destination for their backups
    #[arg(long, value_name = "on|off", value_parser = switch_parser())]
    offered: Option<bool>,
    /// Whether archives are balanced across its store points
    #[arg(long, value_name = "on|off", value_parser = switch_parser())]
    balancing: Option<bool>,
    /// Allowed difference in usage between store points before archives move, in percent of their size
    #[arg(long, value_name = "PERCENT", value_parser = parse_percentage, allow_negative_numbers = true)]
    allowed_variance: Option<u8>,
    /// Daily time window for moving archives, as in 22:00-06:00 (UTC) or "9-17 Europe/Berlin", or always
    #[arg(long, value_name = "SPAN", value_parser = TypedWindow::parse)]
    window: Option<TypedWindow>,
    /// Rate limit for all archive moves together per second, for instance 50MB, or unlimited; a number without a unit means bytes
    #[arg(long, value_name = "SIZE", value_parser = parse_rate)]
    rate: Option<SizeLimit>,
    /// Maximum number of archives to move at once
    #[arg(long, value_name = "COUNT", value_parser = parse_concurrency, allow_negative_numbers = true)]
    concurrency: Option<u16>,
    /// Free space of a store point's file system, in percent, below which a warning alert fires
    #[arg(long, value_name = "PERCENT", value_parser = parse_warning, allow_negative_numbers = true)]
    free_space_warning: Option<u8>,
    /// Free space of a store point's file system, in percent, below which a critical alert fires
    #[arg(long, value_name = "PERCENT", value_parser = parse_critical, allow_negative_numbers = true)]
    free_space_critical: Option<u8>,
}

fn parse_percentage(text: &str) -> Result<u8, String> {
    parse_in_range(1, 100, text)
}

fn parse_warning(text: &str) -> Result<u8, String> {
    parse_in_range(1, 99, text)
}

fn parse_critical(text: &str) -> Result<u8, String> {
    parse_in_range(0, 98, text)
}

fn parse_concurrency(text: &str) -> Result<u16, String> {
    parse_in_range(1, 64, text)
}

/// Parses a size per second. The suffix `/s` is optional.
fn parse_rate(text: &str) -> Result<SizeLimit, SizeError> {
    text.strip_suffix("/s").unwrap_or(text).parse()
}

fn window_text(window: Option<&Window>) -> String {
    window.map_or("always".to_owned(), |window| format!("{}-{} UTC", window.from, window.to))
}

fn rate_text(bytes_per_second: Option<u64>) -> String {
    bytes_per_second.map_or("unlimited".to_owned(), |rate| format!("{}/s", sizes::display(rate)))
}

impl DestinationSettings {
    fn into_creation(self, name: String, site: Option<u64>) -> CreateDestination {
        CreateDestination {
            name,
            site,
            offered: self.offered,
            balancing: self.balancing(),
            free_space: self.free_space(),
            description: self.description.unwrap_or_default(),
        }
    }

    fn into_edit(self, name: Option<String>, site: Option<u64>) -> EditDestination {
        EditDestination {
            name,
            site,
            offered: self.offered,
            balancing: self.balancing(),
            free_space: self.free_space(),
            description: self.description,
        }
    }

    fn balancing(&self) -> EditBalancing {
        EditBalancing {
            enabled: self.balancing,
            allowed_variance_percent: self.allowed_variance,
            window: self.window.as_ref().map(TypedWindow::restriction),
            rate_bytes_per_second: self.rate.map(|SizeLimit(rate)| rate),
            concurrency: self.concurrency,
        }
    }

    fn free_space(&self) -> EditFreeSpace {
        EditFreeSpace { warning_percent: self.free_space_warning, critical_percent: self.free_space_critical }
    }
}

impl DestinationCommand {
    pub(crate) async fn run(self, session: &mut Session<'_>) -> Result<(), Failure> {
        match self {
            Self::List(options) => session.show_list::<Destination>(&options).await.map(drop),
            Self::Show { destination, version } => session.show_found::<Destination>(&version, &destination).await,
            Self::Add { name, site, settings, options } => {
                let site = session.find_optional::<Site>(site.as_deref()).await?;
                session.create::<Destination>(Destination::PATH, &settings.into_creation(name, site), &options).await
            }
            Self::Edit { destination, name, site, settings, options, mirror } => {
                let site = session.find_optional::<Site>(site.as_deref()).await?;
                mirror.edit(session, &destination, &settings.into_edit(name, site), options).await
            }
            Self::Promote { destination, options } => {
                let destination: Destination = session.find(&destination).await?;
                options.run(session, &destination).await
            }
            Self::Failback(failback) => failback.run(session).await,
            Self::Balance(balance) => balance.run(session).await,
            Self::ArchivePolicy(policy) => policy.run(session).await,
            Self::Restic(settings) => settings.run(session).await,
            Self::Remove { destination, options } => {
                session.remove::<Destination>(&destination, "Remove", "bursar destination remove", &options).await
            }
        }
    }
}

impl ApiObject for Destination {
    const NOUN: &'static str = "destination";
    const PATH: &'static str = "destinations";
    const LIST: &'static str = "bursar destination list";
    const SHOW: Option<&'static str> = Some("bursar destination show");
    const HEADING: &'static [&'static str] =
        &["id", "name", "site", "offered", "servers", "offline", "store points", "accepting", "balancing", "mirror", "changed"];
    const NAME_FIELD: Option<&'static str> = Some("name");
    const FIELDS: &'static [Fields] = &[Fields::ID, Fields::NAME, Fields::reference(&["site"]), Fields::switch(&["offered"])];
    const OPTIONAL_COLUMNS: &'static [&'static str] = &["changed", "balancing", "mirror", "store points", "offered", "accepting"];
    const REFERENCE_COLUMN: Option<(usize, Referenced)> = Some((2, Referenced::Site));
    const ARGUMENTS: &'static [&'static str] = &["destination", "mirror_to"];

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
            self.site.to_string(),
            on_or_off(self.offered).into(),
            self.roll_up.servers.to_string(),
            self.roll_up.offline_servers.to_string(),
            self.roll_up.store_points.to_string(),
            self.roll_up.accepting.as_str().into(),
            on_or_off(self.balancing.enabled).into(),
            self.mirror.as_ref().map_or_else(|| "none".to_owned(), mirror::target),
            self.changed.at.clone(),
        ]
    }

    fn details(&self) -> Vec<(&'static str, String)> {
        let balancing = &self.balancing;
        let mut details = vec![
            ("id", self.id.to_string()),
            ("name", self.name.clone()),
            ("description", self.description.clone()),
            ("site", self.site.to_string()),
            ("offered", on_or_off(self.offered).into()),
            ("servers", format!("{}, {} offline", self.roll_up.servers, self.roll_up.offline_servers)),
            ("store points", format!("{}, accepting {}", self.roll_up.store_points, self.roll_up.accepting.as_str())),
            ("archives", totals(self.archives)),
            ("balancing", on_or_off(balancing.enabled).into()),
            ("  allowed variance", format!("{} %", balancing.allowed_variance_percent)),
            ("  window", window_text(balancing.window.as_ref())),
            ("  rate", rate_text(balancing.rate_bytes_per_second)),
            ("  concurrency", balancing.concurrency.to_string()),
        ];
        details.extend(mirror::details(self.mirror.as_ref()));
        details.extend([
            ("free space, warning", format!("below {} %", self.free_space.warning_percent)),
            ("free space, critical", format!("below {} %", self.free_space.critical_percent)),
            ("created", stamped(&self.created)),
            ("changed", stamped(&self.changed)),
            ("etag", self.etag.clone()),
        ]);
        details
    }
}

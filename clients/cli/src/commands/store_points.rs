//! `bursar store-point`

mod capacity;

use bursar_wire::{
    Client,
    capacity::StorePointCapacity,
    drains::StartDrain,
    servers::{Server, StorePointObserved},
    sizes::{self, SizeLimit},
    store_points::{
        AttachStorePoint, CreateStorePoint, CreatedStorePoint, EditStorePoint, StorePoint, StorePointCondition,
        StorePointDetails, StorePointIntent,
    },
};
use clap::{Args, Subcommand};

use super::{
    archives::{promotion::PromoteAll, views::totals},
    drains::{self, RetireOptions},
    on_or_off, stamped, switch_parser,
};
use crate::{
    failure::Failure,
    fields::{Fields, list_help},
    object::{ApiObject, ObservedObject},
    options::{ChangeOptions, ConfirmedOptions, EditOptions, ListOptions, VersionOptions},
    output::{self, or_dash},
    session::{Confirmation, Session},
};

/// Commands for store points.
#[derive(Subcommand, Clone, Debug)]
pub enum StorePointCommand {
    /// List all store points
    #[command(after_help = format!(
        "USED is the size of its archives, FREE the free space of its disk. Values in parentheses are outdated: the server is \
         offline, or cannot write to the store point. The reason for a ? is printed below the list.\n\n{}\n\nExample: bursar \
         store-point list --filter server=store-1",
        list_help(StorePoint::FIELDS)
    ))]
    List(ListOptions),
    /// Show a store point and its disk usage
    Show {
        /// ID or name of the store point
        store_point: String,
        #[command(flatten)]
        version: VersionOptions,
    },
    /// Show what a store point holds, its usage history, and the estimated time when it is full
    Capacity {
        /// ID or name of the store point
        store_point: String,
    },
    /// Create a store point
    Add {
        /// Name of the store point; must be unique on the server
        name: String,
        /// ID or name of the server
        #[arg(long)]
        server: String,
        /// Absolute path of an existing directory that the server can write to
        #[arg(long)]
        path: String,
        /// Notes for administrators, for instance a contact for the hardware
        #[arg(long, default_value = "")]
        notes: String,
        /// Maximum size of its archives, for instance 500GB or 2TiB, or unlimited; a number without a unit means bytes
        #[arg(long, value_name = "SIZE", default_value = "unlimited")]
        quota: SizeLimit,
        #[command(flatten)]
        options: ChangeOptions,
    },
    /// Create a store point from the directory of a former one, with all its archives
    #[command(
        after_help = "The directory can be that of an abandoned store point, of one that a restore of the authority has lost, \
                            or of another cluster. Its former owner can no longer use it."
    )]
    Attach {
        /// Name of the store point; must be unique on the server
        name: String,
        /// ID or name of the server
        #[arg(long)]
        server: String,
        /// Absolute path of the directory on the server; its name begins with CrashPlanArchive_
        #[arg(long)]
        directory: String,
        #[command(flatten)]
        options: ChangeOptions,
    },
    /// Change a store point
    Edit {
        /// ID or name of the store point
        store_point: String,
        #[command(flatten)]
        settings: StorePointSettings,
        #[command(flatten)]
        options: EditOptions,
    },
    /// Drain a store point: move its archives to other store points
    Drain {
        /// ID or name of the store point
        store_point: String,
        #[command(flatten)]
        options: EditOptions,
    },
    /// Activate a store point that is draining, so that its archives are no longer moved away
    Activate {
        /// ID or name of the store point
        store_point: String,
        #[command(flatten)]
        options: EditOptions,
    },
    /// Retire a store point: move its archives to other store points, then permanently remove it
    Retire {
        /// ID or name of the store point
        store_point: String,
        #[command(flatten)]
        options: RetireOptions,
    },
    /// Replace a store point: move all its archives to another one, then permanently remove it
    Replace {
        /// ID or name of the store point
        store_point: String,
        /// ID or name of the store point that receives the archives
        #[arg(long = "with", value_name = "STORE_POINT")]
        target_store_point: String,
        #[command(flatten)]
        options: RetireOptions,
    },
    /// Replace the lost homes of the archives on a store point with their mirrors
    Promote {
        /// ID or name of the store point, which may have been abandoned
        store_point: String,
        #[command(flatten)]
        options: PromoteAll,
    },
    /// Permanently remove a store point that cannot be read; its archives are lost unless they have a mirror
    Abandon {
        /// ID or name of the store point
        store_point: String,
        #[command(flatten)]
        options: ConfirmedOptions,
    },
    /// Permanently remove an empty store point; its directory stays on the disk
    Remove {
        /// ID or name of the store point
        store_point: String,
        #[command(flatten)]
        options: ConfirmedOptions,
    },
}

/// Settings of a store point that can be changed.
#[derive(Args, Clone, Debug, Default, PartialEq, Eq)]
pub struct StorePointSettings {
    /// New name
    #[arg(long)]
    name: Option<String>,
    /// New notes
    #[arg(long)]
    notes: Option<String>,
    /// Whether the store point accepts backups
    #[arg(long, value_name = "on|off", value_parser = switch_parser())]
    accepting_data: Option<bool>,
    /// Whether new archives can be created in the store point
    #[arg(long, value_name = "on|off", value_parser = switch_parser())]
    accepting_new_archives: Option<bool>,
    /// Whether the store point takes part in balancing
    #[arg(long, value_name = "on|off", value_parser = switch_parser())]
    balancing: Option<bool>,
    /// Maximum size of its archives, for instance 500GB or 2TiB, or unlimited; a number without a unit means bytes
    #[arg(long, value_name = "SIZE")]
    quota: Option<SizeLimit>,
}

impl StorePointCommand {
    pub(crate) async fn run(self, session: &mut Session<'_>) -> Result<(), Failure> {
        match self {
            Self::List(options) => session.show_list::<StorePointDetails>(&options).await.map(drop),
            Self::Show { store_point, version } => session.show_observed::<StorePointDetails>(&version, &store_point).await,
            Self::Capacity { store_point } => {
                let (_, capacity): (StorePoint, StorePointCapacity) = session.read_part(&store_point, "capacity").await?;
                session.show(&capacity, || capacity::text(&capacity))
            }
            Self::Add { name, server, path, notes, quota, options } => {
                add(session, &server, &CreateStorePoint { name, path, notes, quota_bytes: quota.0 }, &options).await
            }
            Self::Attach { name, server, directory, options } => {
                let path = format!("{}/store-points/attach", session.find::<Server>(&server).await?.api_path());
                let answer = session.client.post(&path, &AttachStorePoint { name, directory }, options.change()).await?;
                session.show_changed::<StorePoint>(&answer, options.dry_run, "attached")
            }
            Self::Edit { store_point, settings, options } => {
                let StorePointSettings { name, notes, accepting_data, accepting_new_archives, balancing, quota } = settings;
                let quota_bytes = quota.map(|quota| quota.0);
                let request = EditStorePoint { name, notes, accepting_data, accepting_new_archives, balancing, quota_bytes };
                session.edit::<StorePoint>(&store_point, &request, &options).await
            }
            Self::Drain { store_point, options } => {
                drains::drain::<StorePoint>(session, &store_point, |row| row.archives, &options).await
            }
            Self::Activate { store_point, options } => session.run_action::<StorePoint>(&store_point, "activate", &options).await,
            Self::Retire { store_point, options } => {
                let source: StorePoint = session.find(&store_point).await?;
                let request = StartDrain { store_point: Some(source.id), ..StartDrain::default() };
                options.retire(session, (&source, None), request, format!("bursar store-point retire {}", source.id)).await
            }
            Self::Replace { store_point, target_store_point, options } => {
                let source: StorePoint = session.find(&store_point).await?;
                let target: StorePoint = session.find(&target_store_point).await?;
                let request =
                    StartDrain { store_point: Some(source.id), successor_store_point: Some(target.id), ..StartDrain::default() };
                let command = format!("bursar store-point replace {} --with {}", source.id, target.id);
                options.retire(session, (&source, Some(&target)), request, command).await
            }
            Self::Promote { store_point, options } => {
                let store_point: StorePoint = session.find_even_removed(&store_point).await?;
                options.run(session, &store_point).await
            }
            Self::Abandon { store_point, options } => abandon(session, &store_point, &options).await,
            Self::Remove { store_point, options } => {
                let found: StorePoint = session.find(&store_point).await?;
                let what = format!("Permanently remove {}", found.described());
                let question = Confirmation::permanent(what, format!("bursar store-point remove {}", found.id()));
                session.remove_found(&found, question, &options).await
            }
        }
    }
}

async fn add(
    session: &mut Session<'_>,
    server: &str,
    request: &CreateStorePoint,
    options: &ChangeOptions,
) -> Result<(), Failure> {
    let server: Server = session.find(server).await?;
    let answer = session.client.post(&format!("{}/store-points", server.api_path()), request, options.change()).await?;
    if !options.dry_run {
        let CreatedStorePoint { warnings, .. } = answer.json()?;
        session.show_warnings(&warnings)?;
    }
    session.show_changed::<StorePoint>(&answer, options.dry_run, "created")
}

async fn abandon(session: &mut Session<'_>, store_point: &str, options: &ConfirmedOptions) -> Result<(), Failure> {
    let found: StorePoint = session.find(store_point).await?;
    // A warning of the dry run says which archives are lost.
    let what = format!("Permanently abandon {} with all its archives", found.described());
    let question = Confirmation::permanent(what, format!("bursar store-point abandon {}", found.id));
    let path = format!("{}/abandon", found.api_path());
    let answer =
        session.confirmed(question, options, async |client: &Client, change| Ok(client.act(&path, change).await?)).await?;
    if options.dry_run() { session.show_dry_run(&answer) } else { session.show_removed(&found, &answer, "abandoned") }
}

/// The condition, with the reason if something is wrong.
pub(super) fn condition(condition: &StorePointCondition) -> String {
    match condition {
        StorePointCondition::Failed { detail, .. }
        | StorePointCondition::Offline { detail, .. }
        | StorePointCondition::Unknown { detail, .. } => format!("{}: {detail}", condition.as_str()),
        StorePointCondition::Creating | StorePointCondition::Online => condition.as_str().into(),
    }
}

impl ApiObject for StorePoint {
    const NOUN: &'static str = "store point";
    const KIND: &'static str = "store_point";
    const PATH: &'static str = "store-points";
    const LIST: &'static str = "bursar store-point list";
    const SHOW: Option<&'static str> = Some("bursar store-point show");
    const HEADING: &'static [&'static str] =
        &["id", "name", "server", "online", "archives", "accepting data", "new archives", "balancing", "quota", "intent", "path"];
    const NAME_FIELD: Option<&'static str> = Some("name");
    const FIELDS: &'static [Fields] = &[
        Fields::ID,
        Fields::NAME,
        Fields::reference(&["server"]),
        Fields::plain(&["path"]),
        Fields::one_of(&["condition"], StorePointCondition::NAMES),
        Fields::one_of(&["intent"], StorePointIntent::NAMES),
        Fields::switch(&["accepting_data"]).hint(""),
        Fields::switch(&["present"]).hint("on or off; retired store points are listed only with present=off"),
    ];
    const ARGUMENTS: &'static [&'static str] = &["store_point", "target_store_point"];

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
            self.server_name.clone().unwrap_or_else(|| self.server.to_string()),
            match &self.condition {
                StorePointCondition::Online if self.cannot_write.is_some() => "yes, cannot write".into(),
                StorePointCondition::Online if self.awaits_survey => "yes, not surveyed".into(),
                StorePointCondition::Online => "yes".into(),
                other => condition(other),
            },
            totals(self.archives),
            on_or_off(self.accepting_data).into(),
            on_or_off(self.accepting_new_archives).into(),
            on_or_off(self.balancing).into(),
            sizes::display_limit(self.quota_bytes),
            self.intent.as_str().into(),
            self.path.clone(),
        ]
    }

    fn details(&self) -> Vec<(&'static str, String)> {
        let server = self.server_name.as_ref().map_or_else(String::new, |name| format!(" “{name}”"));
        let cannot_write = self.cannot_write.as_ref().map_or_else(String::new, |why| format!(", cannot write: {}", why.detail));
        let survey = if self.awaits_survey { ", not surveyed" } else { "" };
        let state = if self.server_online { "online" } else { "not online" };
        vec![
            ("id", self.id.to_string()),
            ("name", self.name.clone()),
            ("server", format!("{}{server}, {state}", self.server)),
            ("condition", condition(&self.condition) + &cannot_write + survey),
            ("intent", self.intent.as_str().into()),
            ("path", self.path.clone()),
            ("directory", self.directory.clone()),
            ("notes", self.notes.clone()),
            ("archives", totals(self.archives)),
            ("accepting data", on_or_off(self.accepting_data).into()),
            ("new archives", on_or_off(self.accepting_new_archives).into()),
            ("balancing", on_or_off(self.balancing).into()),
            ("quota", sizes::display_limit(self.quota_bytes)),
            ("created", stamped(&self.created)),
            ("changed", stamped(&self.changed)),
            ("etag", self.etag.clone()),
        ]
    }

    fn location(&self) -> Option<String> {
        let server = self.server_name.as_ref().map_or_else(|| self.server.to_string(), |name| format!("“{name}”"));
        Some(format!("on server {server}, at {}", self.path))
    }
}

impl ObservedObject for StorePointDetails {
    type Object = StorePoint;
    const COLUMNS: &'static [&'static str] = &[
        "id",
        "name",
        "server",
        "online",
        "used",
        "free",
        "archives",
        "accepting data",
        "new archives",
        "balancing",
        "quota",
        "intent",
        "path",
    ];
    const OPTIONAL_COLUMNS: &'static [&'static str] =
        &["balancing", "new archives", "quota", "archives", "accepting data", "path", "intent", "free", "used"];
    const USED_COLUMN: usize = 4;

    fn object(&self) -> &StorePoint {
        &self.store_point
    }

    fn usage_cells(&self) -> [String; 2] {
        let Some(StorePointObserved { free_bytes, total_bytes, used_bytes, .. }) = self.observed else {
            return [output::UNKNOWN; 2].map(str::to_owned);
        };
        let free = format!("{} of {}", sizes::display(free_bytes), sizes::display(total_bytes));
        // Parentheses mark outdated values, as in the reachability matrix.
        let is_online = self.store_point.condition == StorePointCondition::Online;
        [sizes::display(used_bytes), free].map(|display| if is_online { display } else { format!("({display})") })
    }

    fn observed_details(&self) -> Vec<(&'static str, String)> {
        match (&self.observed, &self.observed_absent) {
            (Some(StorePointObserved { free_bytes, total_bytes, used_bytes, .. }), _) => vec![
                ("used", sizes::display(*used_bytes)),
                ("free", format!("{} of {}", sizes::display(*free_bytes), sizes::display(*total_bytes))),
                ("as of", or_dash(self.observed_ms_ago.map(output::ago))),
            ],
            (None, why) => vec![("free", format!("unknown: {}", why.as_deref().unwrap_or_default()))],
        }
    }

    fn unobserved_reason(&self) -> Option<String> {
        self.observed_absent.clone()
    }
}

//! `bursar site`

use bursar_domain::site::EXPECTED_LATENCY_MS_MAX;
use bursar_wire::sites::{CreateSite, EditSite, Site};
use clap::Subcommand;

use super::{parse_in_range, stamped};
use crate::{
    failure::Failure,
    fields::{Fields, list_help},
    object::ApiObject,
    options::{ChangeOptions, ConfirmedOptions, EditOptions, ListOptions, VersionOptions},
    session::Session,
};

/// Commands for sites.
#[derive(Subcommand, Clone, Debug)]
pub enum SiteCommand {
    /// List all sites
    #[command(after_help = list_help(Site::FIELDS))]
    List(ListOptions),
    /// Show a site
    Show {
        /// ID or name of the site
        site: String,
        #[command(flatten)]
        version: VersionOptions,
    },
    /// Create a site
    Add {
        /// Name of the site; must be unique
        name: String,
        /// Expected one-way latency between its machines and the authority nodes, in milliseconds
        #[arg(long, value_name = "MILLISECONDS", default_value_t = 0, value_parser = parse_latency, allow_negative_numbers = true)]
        expected_latency_ms: u32,
        #[command(flatten)]
        options: ChangeOptions,
    },
    /// Change a site
    Edit {
        /// ID or name of the site
        site: String,
        /// New name
        #[arg(long)]
        name: Option<String>,
        /// New expected one-way latency, in milliseconds
        #[arg(long, value_name = "MILLISECONDS", value_parser = parse_latency, allow_negative_numbers = true)]
        expected_latency_ms: Option<u32>,
        #[command(flatten)]
        options: EditOptions,
    },
    /// Remove an unused site
    Remove {
        /// ID or name of the site
        site: String,
        #[command(flatten)]
        options: ConfirmedOptions,
    },
}

fn parse_latency(text: &str) -> Result<u32, String> {
    parse_in_range(0, EXPECTED_LATENCY_MS_MAX, text)
}

impl SiteCommand {
    pub(crate) async fn run(self, session: &mut Session<'_>) -> Result<(), Failure> {
        match self {
            Self::List(options) => session.show_list::<Site>(&options).await.map(drop),
            Self::Show { site, version } => session.show_found::<Site>(&version, &site).await,
            Self::Add { name, expected_latency_ms, options } => {
                let request = CreateSite { name, expected_latency_ms };
                session.create::<Site>(Site::PATH, &request, &options).await
            }
            Self::Edit { site, name, expected_latency_ms, options } => {
                let request = EditSite { name, expected_latency_ms };
                session.edit::<Site>(&site, &request, &options).await
            }
            Self::Remove { site, options } => session.remove::<Site>(&site, "Remove", "bursar site remove", &options).await,
        }
    }
}

impl ApiObject for Site {
    const NOUN: &'static str = "site";
    const PATH: &'static str = "sites";
    const LIST: &'static str = "bursar site list";
    const SHOW: Option<&'static str> = Some("bursar site show");
    const HEADING: &'static [&'static str] = &["id", "name", "latency", "changed"];
    const NAME_FIELD: Option<&'static str> = Some("name");
    const FIELDS: &'static [Fields] = &[Fields::ID, Fields::NAME];
    const OPTIONAL_COLUMNS: &'static [&'static str] = &["changed", "latency"];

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
        vec![self.id.to_string(), self.name.clone(), format!("{} ms", self.expected_latency_ms), self.changed.at.clone()]
    }

    fn details(&self) -> Vec<(&'static str, String)> {
        vec![
            ("id", self.id.to_string()),
            ("name", self.name.clone()),
            ("expected latency", format!("{} ms, one way", self.expected_latency_ms)),
            ("created", stamped(&self.created)),
            ("changed", stamped(&self.changed)),
            ("etag", self.etag.clone()),
        ]
    }
}

//! `bursar fleet`: the configuration of a fleet as one file.
//!
//! [`schema`] says where the API has each key. [`file`] reads what is wanted, and [`current`] what exists. [`plan`] compares them,
//! and [`steps`] sends the requests that the other commands would send.

mod current;
mod export;
mod file;
mod forms;
mod plan;
mod ranges;
mod schema;
mod steps;

use std::path::PathBuf;

use bursar_net::shell::quoted_path;
use bursar_wire::wording::counted;
use clap::{Args, Subcommand};

use crate::{
    failure::{Exit, Failure},
    new_file::NewFile,
    options::parse_as_of,
    out_file::OutFile,
    session::{Confirmation, Session},
};
use current::Fleet;
use file::FleetFile;
use plan::{Listing, Plan};

/// Commands for the fleet file.
#[derive(Subcommand, Clone, Debug)]
pub enum FleetCommand {
    /// Write sites, destinations, store points, device groups, roles, users, channels and alert settings to a file
    Export {
        /// File for the export; - for standard output
        #[arg(long, value_name = "FILE", default_value = "-")]
        out: PathBuf,
        /// Replace an existing file
        #[arg(long)]
        force: bool,
        /// Historical version to export: a revision (number or cursor), a time (RFC 3339), or an age such as 7d
        #[arg(long, value_name = "REVISION|TIME", value_parser = parse_as_of)]
        as_of: Option<String>,
    },
    /// Compare a fleet file with the cluster: exit code 11 if they differ
    Diff(Comparison),
    /// Create and change objects as a fleet file says; nothing is removed
    #[command(after_help = "It stops at the first refusal, and lists what remains. It can be repeated.")]
    Apply {
        #[command(flatten)]
        comparison: Comparison,
        /// Skip the confirmation prompt
        #[arg(short, long)]
        yes: bool,
        /// Dry run: show and check the changes, change nothing
        #[arg(long)]
        dry_run: bool,
    },
}

#[derive(Args, Clone, Debug)]
pub struct Comparison {
    /// Fleet file, as `bursar fleet export` writes it
    file: PathBuf,
    /// Also send the secrets of existing channels, which cannot be compared
    #[arg(long)]
    update_secrets: bool,
    /// Skip the store points of servers that have not joined yet
    #[arg(long)]
    skip_missing_servers: bool,
}

impl FleetCommand {
    pub(crate) async fn run(self, session: &mut Session<'_>) -> Result<(), Failure> {
        match self {
            Self::Export { out, force, as_of } => {
                let mut output = OutFile::open(&out, session.console, |path| NewFile::create(path, force))?;
                let fleet = Fleet::read(&session.client, as_of, None).await?;
                let export = export::write(&fleet);
                output.write(export.text.as_bytes())?;
                output.finish()?;
                export.warnings.iter().try_for_each(|warning| session.console.eprintln(warning))?;
                session.console.eprintln(&format!(
                    "exported {} at revision {}",
                    counted(export.objects, "object"),
                    fleet.revision
                ))
            }
            Self::Diff(comparison) => comparison.diff(session).await,
            Self::Apply { comparison, yes, dry_run } => comparison.apply(session, yes, dry_run).await,
        }
    }
}

impl Comparison {
    async fn diff(&self, session: &mut Session<'_>) -> Result<(), Failure> {
        let file = FleetFile::read(&self.file)?;
        let fleet = Fleet::read(&session.client, None, Some(&file)).await?;
        let mut plan = Plan::new(&file, &fleet, self)?;
        plan.find_empty_destinations(&session.client).await;
        plan.show(session, Listing::WithUnmanaged)?;
        if plan.steps.is_empty() {
            return Ok(());
        }
        let message = format!("The cluster differs from {} by {}.", self.file.display(), plan.size());
        Err(Failure::new(Exit::Differs, message, self.command("apply")))
    }

    async fn apply(&self, session: &mut Session<'_>, is_confirmed: bool, is_dry_run: bool) -> Result<(), Failure> {
        let file = FleetFile::read(&self.file)?;
        let fleet = Fleet::read(&session.client, None, Some(&file)).await?;
        let mut plan = Plan::new(&file, &fleet, self)?;
        plan.find_empty_destinations(&session.client).await;
        plan.require_allowed()?;
        let warnings = steps::check(&session.client, &mut plan).await?;
        plan.show(session, Listing::Changes)?;
        if plan.steps.is_empty() {
            return Ok(());
        }
        if is_confirmed || is_dry_run {
            session.show_warnings(&warnings)?;
        } else {
            let question = format!("Apply {} to the {}", plan.size(), session.described_cluster());
            session.confirm(Confirmation::new(question, self.command("apply")), &warnings)?;
        }
        if is_dry_run {
            return session.console.eprintln("dry run, nothing was changed");
        }
        steps::apply(&session.client, &plan, self.command("diff")).await?;
        session.console.eprintln(&format!("applied {}", plan.size()))
    }

    /// A command with the same file and options.
    fn command(&self, verb: &str) -> String {
        let secrets = if self.update_secrets { " --update-secrets" } else { "" };
        let servers = if self.skip_missing_servers { " --skip-missing-servers" } else { "" };
        format!("bursar fleet {verb} {}{secrets}{servers}", quoted_path(&self.file))
    }
}

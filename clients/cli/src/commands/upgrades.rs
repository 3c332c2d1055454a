//! `bursar upgrade`

mod lookup;
mod plan;
mod reasons;
mod report;
mod show;
mod start;
mod views;
mod watch;

use bursar_wire::{
    Client,
    client::Answer,
    cluster::AgreedLevel,
    durations,
    releases::Release,
    servers::Server,
    upgrades::{AcceptCheck, ExcludeServer, Upgrade, UpgradePhase, UpgradeSummary},
};
use clap::Subcommand;

use super::{parse_reason, stamped, yes_or_no};
use crate::{
    failure::Failure,
    fields::{Fields, list_help},
    object::ApiObject,
    options::{ConfirmedOptions, EditOptions, ListOptions},
    output::or_dash,
    session::{Confirmation, Session, effect_of_edit},
};
use lookup::find_current;
pub(crate) use lookup::unfinished;
use plan::PlanCommand;
use report::Report;
use show::Show;
use start::Start;

/// Commands for upgrades.
#[derive(Subcommand, Clone, Debug)]
pub enum UpgradeCommand {
    /// Show what an upgrade would do, and what prevents it; changes nothing: exit code 5 if it cannot start now
    Plan(PlanCommand),
    /// Start an upgrade after showing its plan
    Start(Start),
    /// Show the progress of an upgrade, what it waits for, and the next commands
    Show(Show),
    /// List all upgrades
    #[command(after_help = list_help(UpgradeSummary::FIELDS))]
    List(ListOptions),
    /// Pause an upgrade: no more machines switch to the other version
    Pause {
        /// ID or version of the upgrade [default: the current one]
        upgrade: Option<String>,
        #[command(flatten)]
        options: EditOptions,
    },
    /// Resume a paused upgrade; machines that have failed try again
    Resume {
        /// ID or version of the upgrade [default: the current one]
        upgrade: Option<String>,
        #[command(flatten)]
        options: EditOptions,
    },
    /// Abort an upgrade: all machines return to the former version
    Abort {
        /// ID or version of the upgrade [default: the current one]
        upgrade: Option<String>,
        #[command(flatten)]
        options: ConfirmedOptions,
    },
    /// Finalize an installed upgrade: the point of no return, after which the former version cannot be restored
    Finalize {
        /// ID or version of the upgrade [default: the current one]
        upgrade: Option<String>,
        #[command(flatten)]
        options: ConfirmedOptions,
    },
    /// Exclude a storage server from an upgrade: it keeps its version
    Exclude {
        /// ID or name of the server
        server: String,
        /// Reason, which is recorded
        #[arg(long, value_name = "TEXT", value_parser = parse_reason)]
        reason: String,
        /// ID or version of the upgrade [default: the current one]
        #[arg(long)]
        upgrade: Option<String>,
        #[command(flatten)]
        options: EditOptions,
    },
    /// Accept a failed check: the upgrade continues although the check fails
    Accept {
        /// Code of the check, for instance server_online
        check: String,
        /// Reason, which is recorded
        #[arg(long, value_name = "TEXT", value_parser = parse_reason)]
        reason: String,
        /// ID or version of the upgrade [default: the current one]
        #[arg(long)]
        upgrade: Option<String>,
        #[command(flatten)]
        options: EditOptions,
    },
    /// Write a report about an upgrade for support: one JSON document without secrets
    Report(Report),
}

impl UpgradeCommand {
    pub(crate) async fn run(self, session: &mut Session<'_>) -> Result<(), Failure> {
        match self {
            Self::Plan(plan) => plan.run(session).await,
            Self::Start(start) => start.run(session).await,
            Self::Show(show) => show.run(session).await,
            Self::List(options) => session.show_list::<UpgradeSummary>(&options).await.map(drop),
            Self::Pause { upgrade, options } => {
                let before = find_current(session, upgrade.as_deref()).await?;
                let answer = session.client.act(&format!("{}/pause", before.api_path()), options.change()).await?;
                show_changed(session, &before, &answer, options.change.dry_run, "paused")
            }
            Self::Resume { upgrade, options } => {
                let before = find_current(session, upgrade.as_deref()).await?;
                let answer = session.client.act(&format!("{}/resume", before.api_path()), options.change()).await?;
                show_changed(session, &before, &answer, options.change.dry_run, "resumed")
            }
            Self::Abort { upgrade, options } => abort(session, upgrade.as_deref(), &options).await,
            Self::Finalize { upgrade, options } => finalize(session, upgrade.as_deref(), &options).await,
            Self::Exclude { server, reason, upgrade, options } => {
                let server: Server = session.find(&server).await?;
                let before = find_current(session, upgrade.as_deref()).await?;
                let (path, request) = (format!("{}/exclude", before.api_path()), ExcludeServer { server: server.id, reason });
                let answer = session.client.post(&path, &request, options.change()).await?;
                show_changed(session, &before, &answer, options.change.dry_run, "changed")
            }
            Self::Accept { check, reason, upgrade, options } => {
                let before = find_current(session, upgrade.as_deref()).await?;
                let (path, request) = (format!("{}/accept", before.api_path()), AcceptCheck { check, reason });
                let answer = session.client.post(&path, &request, options.change()).await?;
                show_changed(session, &before, &answer, options.change.dry_run, "changed")
            }
            Self::Report(report) => report.run(session).await,
        }
    }
}

async fn abort(session: &mut Session<'_>, upgrade: Option<&str>, options: &ConfirmedOptions) -> Result<(), Failure> {
    let before = find_current(session, upgrade).await?;
    let what = format!("Abort {} and return all machines to version {}", before.described(), before.former_version);
    let question = Confirmation::new(what, format!("bursar upgrade abort {}", before.id));
    let path = format!("{}/abort", before.api_path());
    let abort_upgrade = async |client: &Client, change| Ok(client.act(&path, change).await?);
    let answer = session.confirmed(question, options, abort_upgrade).await?;
    show_changed(session, &before, &answer, options.dry_run(), "aborted")
}

async fn finalize(session: &mut Session<'_>, upgrade: Option<&str>, options: &ConfirmedOptions) -> Result<(), Failure> {
    let before = find_current(session, upgrade).await?;
    let what = format!("Permanently finalize {}", before.described());
    let mut question = Confirmation::permanent(what, format!("bursar upgrade finalize {}", before.id));
    if !options.yes && !options.dry_run() {
        question = question.with_warning(Some(point_of_no_return(session, &before).await?));
    }
    let path = format!("{}/finalize", before.api_path());
    let finalize_upgrade = async |client: &Client, change| Ok(client.act(&path, change).await?);
    let answer = session.confirmed(question, options, finalize_upgrade).await?;
    if !options.dry_run() {
        let upgrade: Upgrade = answer.json()?;
        if upgrade.summary.phase != UpgradePhase::Finalized {
            // The leader takes a backup first.
            return watch::watch_finalization(session, upgrade).await;
        }
    }
    show_changed(session, &before, &answer, options.dry_run(), "finalized")
}

/// What cannot be undone after an upgrade is finalized.
async fn point_of_no_return(session: &Session<'_>, upgrade: &UpgradeSummary) -> Result<String, Failure> {
    let current = session.read::<AgreedLevel>("cluster/level").await?.level;
    let release: Release = session.read(&format!("{}/{}", Release::PATH, upgrade.release)).await?;
    let level = if release.level > current {
        format!("The feature level rises from {current} to {}", release.level)
    } else {
        format!("The feature level stays {current}")
    };
    let migrations = match release.migrations.as_slice() {
        [] => String::new(),
        migrations => format!(", and the migrations {} run", migrations.join(", ")),
    };
    Ok(format!("This is the point of no return. {level}{migrations}. Version {} cannot be restored.", upgrade.former_version))
}

/// Shows an upgrade after a change. `effect` says what the change does.
fn show_changed(
    session: &mut Session<'_>,
    before: &UpgradeSummary,
    answer: &Answer,
    dry_run: bool,
    effect: &str,
) -> Result<(), Failure> {
    if dry_run {
        return session.show_dry_run(answer);
    }
    let upgrade: Upgrade = answer.json()?;
    let effect = effect_of_edit(before, answer, effect);
    session.console.eprintln(&format!("{effect} {}", upgrade.summary.described()))?;
    show_upgrade(session, &upgrade)
}

fn show_upgrade(session: &mut Session<'_>, upgrade: &Upgrade) -> Result<(), Failure> {
    let (width, connection) = (session.width, session.connection.clone());
    session.show(upgrade, || views::upgrade(upgrade, width, &connection))
}

impl ApiObject for UpgradeSummary {
    const NOUN: &'static str = "upgrade";
    const PATH: &'static str = "upgrades";
    const LIST: &'static str = "bursar upgrade list";
    const SHOW: Option<&'static str> = Some("bursar upgrade show");
    const HEADING: &'static [&'static str] =
        &["id", "version", "former version", "phase", "paused", "authority nodes", "storage servers", "started"];
    const NAME_FIELD: Option<&'static str> = Some("version");
    const FIELDS: &'static [Fields] = &[
        Fields::ID,
        Fields::reference(&["release"]).hint("ID or version"),
        Fields::plain(&["version"]),
        Fields::one_of(&["phase"], UpgradePhase::NAMES),
        Fields::switch(&["paused"]),
    ];
    const OPTIONAL_COLUMNS: &'static [&'static str] = &["former version", "started", "paused", "authority nodes"];

    fn id(&self) -> u64 {
        self.id
    }

    fn name(&self) -> &str {
        &self.version
    }

    fn etag(&self) -> Option<&str> {
        Some(&self.etag)
    }

    // After an upgrade was aborted, there can be another one to the same version.
    fn is_removed(&self) -> bool {
        self.phase == UpgradePhase::Reverted
    }

    fn row(&self) -> Vec<String> {
        vec![
            self.id.to_string(),
            self.version.clone(),
            self.former_version.clone(),
            self.phase.as_str().into(),
            yes_or_no(self.paused.is_some()).into(),
            views::progress(&self.progress.authority_nodes),
            views::progress(&self.progress.servers),
            self.created.at.clone(),
        ]
    }

    fn details(&self) -> Vec<(&'static str, String)> {
        let options = &self.options;
        let pause = match options.pause_seconds {
            0 => String::new(),
            seconds => format!(", with a pause of {}", durations::display(seconds)),
        };
        let finalization = match options.finalize_after_seconds {
            None => "by an administrator".to_owned(),
            Some(seconds) => format!("automatic, {} after the installation", durations::display(seconds)),
        };
        let mut details = views::status(self);
        details.push(("at the same time", format!("{} of each destination{pause}", options.parallel)));
        details.push(("finalization", finalization));
        let accepted = self.accepted.iter().map(|accepted| format!("{}: {}", accepted.check, accepted.reason));
        details.extend(accepted.map(|accepted| ("accepted", accepted)));
        details.extend([
            ("installed", or_dash(self.installed_at.as_ref())),
            ("started", stamped(&self.created)),
            ("changed", stamped(&self.changed)),
            ("etag", self.etag.clone()),
        ]);
        details
    }

    fn location(&self) -> Option<String> {
        Some(format!("{}, started {}", self.phase.as_str(), self.created.at))
    }
}

//! `bursar drain`, and the commands of store points and servers that start a drain.

use bursar_wire::{
    Client,
    archives::{ArchiveAmount, ArchiveTotals},
    drains::{Drain, DrainState, StartDrain},
    durations,
    query::ReadQuery,
};
use clap::{Args, Subcommand};

use super::{
    archives::views::amount,
    moves::{wait_codes, wait_details, wait_lines},
    stamped, yes_or_no,
};
use crate::{
    failure::{Exit, Failure},
    fields::{Fields, list_help},
    object::ApiObject,
    options::{ChangeOptions, ConfirmedOptions, EditOptions, ListOptions, VersionOptions},
    output::or_dash,
    session::{Confirmation, Progress, Session},
};

/// Commands for drains.
#[derive(Subcommand, Clone, Debug)]
pub enum DrainCommand {
    /// List all drains
    #[command(after_help = list_help(Drain::FIELDS))]
    List(ListOptions),
    /// Show a drain and what it is waiting for
    Show {
        /// ID of the drain
        id: String,
        /// Show the progress until the drain ends; exit code 1 if it is cancelled
        #[arg(long, conflicts_with_all = ["stale", "as_of"])]
        watch: bool,
        #[command(flatten)]
        version: VersionOptions,
    },
    /// Cancel a drain: its source becomes active again, and archives that have moved stay where they are
    Cancel {
        /// ID of the drain
        id: String,
        #[command(flatten)]
        options: EditOptions,
    },
}

impl DrainCommand {
    pub(crate) async fn run(self, session: &mut Session<'_>) -> Result<(), Failure> {
        match self {
            Self::List(options) => session.show_list::<Drain>(&options).await.map(drop),
            Self::Show { id, watch: false, version } => session.show_found::<Drain>(&version, &id).await,
            Self::Show { id, watch: true, .. } => {
                let found = session.find(&id).await?;
                watch(session, found).await
            }
            Self::Cancel { id, options } => session.cancel::<Drain>(&id, &options).await,
        }
    }
}

/// Options of the commands that retire a store point or a server.
#[derive(Args, Clone, Debug)]
pub struct RetireOptions {
    /// Return when the drain has started, instead of showing its progress
    #[arg(long)]
    no_wait: bool,
    /// Skip the confirmation prompt
    #[arg(short, long)]
    yes: bool,
    #[command(flatten)]
    change: ChangeOptions,
}

impl RetireOptions {
    /// Starts a drain that removes `source` in the end, and follows it. `command` is the command to repeat with `--yes`.
    pub(super) async fn retire<N: ApiObject>(
        &self,
        session: &mut Session<'_>,
        (source, successor): (&N, Option<&N>),
        request: StartDrain,
        command: String,
    ) -> Result<(), Failure> {
        let target = successor.map_or_else(|| "other store points".to_owned(), N::described);
        let what = format!("Move the archives of {} to {target}, then permanently remove it", source.described());
        let question = Confirmation::permanent(what, command).with_run_options(if self.no_wait { " --no-wait" } else { "" });
        let request = StartDrain { retire: true, ..request };
        let start = async |client: &Client, change| Ok(client.post(Drain::PATH, &request, change).await?);
        let options = ConfirmedOptions { yes: self.yes, edit: EditOptions { if_match: None, change: self.change.clone() } };
        let answer = session.confirmed(question, &options, start).await?;
        if options.dry_run() {
            return session.show_dry_run(&answer);
        }
        let drain: Drain = answer.json()?;
        session.console.eprintln(&format!("retiring {} (drain {})", source.described(), drain.id))?;
        if self.no_wait { session.show_one(&drain) } else { watch(session, drain).await }
    }
}

/// Sets the intent of a store point or server to draining, and names the drain that this starts if it has archives.
pub(super) async fn drain<N: ApiObject>(
    session: &mut Session<'_>,
    reference: &str,
    archives: fn(&N) -> ArchiveTotals,
    options: &EditOptions,
) -> Result<(), Failure> {
    let source: N = session.find(reference).await?;
    let answer = session.client.act(&format!("{}/drain", source.api_path()), options.change()).await?;
    session.show_edited(&source, &answer, options.change.dry_run)?;
    if options.change.dry_run || archives(&answer.json()?).count == 0 {
        return Ok(());
    }
    let filter = format!("{}={}", N::KIND, source.id());
    let newest = ListOptions { filter: Some(filter.clone()), sort: Some("-id".into()), limit: Some(1), ..ListOptions::default() };
    // The command itself has succeeded, even if the drain cannot be read.
    let command = match session.list::<Drain>(&newest).await.ok().and_then(|(mut drains, _)| drains.pop()) {
        Some(drain) => format!("bursar drain show {} --watch", drain.id),
        None => format!("{} --filter {filter}", Drain::LIST),
    };
    session.console.eprintln(&format!("follow the drain with: {command}{}", session.connection))
}

async fn watch(session: &mut Session<'_>, first: Drain) -> Result<(), Failure> {
    let (id, path) = (first.id, first.api_path());
    let next = format!("bursar drain show {id} --watch");
    let on_interrupt = Failure::new(Exit::Interrupted, format!("Drain {id} continues."), next);
    let read = async |client: &Client| client.get(&path, &ReadQuery::default()).await?.json();
    let last: Drain = session.follow(first, read, on_interrupt).await?;
    session.show_one(&last)?;
    match last.state {
        DrainState::Cancelled => Err(Failure::new(
            Exit::Failed,
            format!("Drain {id} was cancelled."),
            format!("bursar event list --subject drain:{id}"),
        )),
        _ if last.retire => session.console.eprintln(&format!("removed {}", last.source)),
        _ => Ok(()),
    }
}

fn archives(ArchiveAmount { archives, bytes }: ArchiveAmount) -> String {
    amount(archives, bytes)
}

impl Progress for Drain {
    fn progress(&self) -> String {
        let mut text = format!("drain {} {}: {} moved", self.id, self.state.as_str(), archives(self.moved));
        if !self.has_ended() {
            text.push_str(&format!(", {} left", archives(self.remaining)));
            text.extend(self.remaining_seconds.map(|seconds| format!(", about {}", durations::estimate(seconds))));
            text.push_str(&wait_lines(&self.waiting_on));
        }
        text
    }

    fn has_ended(&self) -> bool {
        self.state != DrainState::Running
    }
}

impl ApiObject for Drain {
    const NOUN: &'static str = "drain";
    const PATH: &'static str = "drains";
    const LIST: &'static str = "bursar drain list";
    const SHOW: Option<&'static str> = Some("bursar drain show");
    const HEADING: &'static [&'static str] =
        &["id", "source", "successor", "retire", "state", "moved", "remaining", "estimate", "waits on"];
    const NAME_FIELD: Option<&'static str> = None;
    const FIELDS: &'static [Fields] = &[
        Fields::ID,
        Fields::reference(&["destination", "store_point", "server"]),
        Fields::one_of(&["state"], DrainState::NAMES),
    ];
    const OPTIONAL_COLUMNS: &'static [&'static str] = &["successor", "retire", "moved", "waits on", "estimate"];

    fn id(&self) -> u64 {
        self.id
    }

    fn name(&self) -> &str {
        ""
    }

    fn etag(&self) -> Option<&str> {
        Some(&self.etag)
    }

    fn row(&self) -> Vec<String> {
        vec![
            self.id.to_string(),
            self.source.to_string(),
            or_dash(self.successor.as_ref()),
            yes_or_no(self.retire).into(),
            self.state.as_str().into(),
            archives(self.moved),
            archives(self.remaining),
            or_dash(self.remaining_seconds.map(durations::estimate)),
            wait_codes(&self.waiting_on),
        ]
    }

    fn details(&self) -> Vec<(&'static str, String)> {
        let mut details = vec![
            ("id", self.id.to_string()),
            ("source", self.source.to_string()),
            ("successor", or_dash(self.successor.as_ref())),
            ("retire", yes_or_no(self.retire).into()),
            ("state", self.state.as_str().into()),
            ("moved", archives(self.moved)),
            ("remaining", archives(self.remaining)),
            ("  moving", archives(self.moving)),
            ("leftover copies", archives(self.leftovers)),
            ("estimate", or_dash(self.remaining_seconds.map(durations::estimate))),
        ];
        details.extend(wait_details(&self.waiting_on));
        details.extend([("started", stamped(&self.created)), ("changed", stamped(&self.changed)), ("etag", self.etag.clone())]);
        details
    }
}

//! `bursar move`

use bursar_wire::{
    Client,
    moves::{ArchiveWait, Move, MoveReason, MoveStage},
    query::ReadQuery,
    sizes,
};
use clap::Subcommand;

use super::{
    archives::views::{location, short_location},
    stamped,
};
use crate::{
    failure::{Exit, Failure},
    fields::{Fields, list_help},
    object::ApiObject,
    options::{EditOptions, ListOptions, VersionOptions},
    output::or_dash,
    session::{Progress, Session},
};

/// Commands for moves.
#[derive(Subcommand, Clone, Debug)]
pub enum MoveCommand {
    /// List active and recent moves
    #[command(after_help = list_help(Move::FIELDS))]
    List(ListOptions),
    /// Show a move and what it is waiting for
    Show {
        /// ID of the move
        id: String,
        /// Show the progress until the move ends; exit code 1 if the archive stays where it is
        #[arg(long, conflicts_with_all = ["stale", "as_of"])]
        watch: bool,
        #[command(flatten)]
        version: VersionOptions,
    },
    /// Cancel a move; the archive stays where it is
    Cancel {
        /// ID of the move
        id: String,
        #[command(flatten)]
        options: EditOptions,
    },
}

impl MoveCommand {
    pub(crate) async fn run(self, session: &mut Session<'_>) -> Result<(), Failure> {
        match self {
            Self::List(options) => session.show_list::<Move>(&options).await.map(drop),
            Self::Show { id, watch: false, version } => session.show_found::<Move>(&version, &id).await,
            Self::Show { id, watch: true, .. } => {
                let found = session.find(&id).await?;
                watch(session, found).await
            }
            Self::Cancel { id, options } => session.cancel::<Move>(&id, &options).await,
        }
    }
}

/// Follows a move until it has switched the home of its archive, or has ended without.
pub(super) async fn watch(session: &mut Session<'_>, first: Move) -> Result<(), Failure> {
    let (id, path) = (first.id, first.api_path());
    let on_interrupt = Failure::new(Exit::Interrupted, format!("Move {id} continues."), format!("bursar move show {id} --watch"));
    let read = async |client: &Client| client.get(&path, &ReadQuery::default()).await?.json();
    let last: Move = session.follow(first, read, on_interrupt).await?;
    session.show_one(&last)?;
    let Some(end) = last.end else { return Ok(()) };
    let message = format!("Move {id} has not moved archive {}: {} ({}).", last.archive, end.detail, end.code);
    Err(Failure::new(Exit::Failed, message, format!("bursar archive show {}", last.archive)))
}

/// The conditions that a move or a drain waits for, as lines below its progress.
pub(super) fn wait_lines(waiting_on: &[ArchiveWait]) -> String {
    waiting_on.iter().map(|wait| format!("\n  waiting for {}. {}", condition(wait), wait.remedy)).collect()
}

pub(super) fn wait_details(waiting_on: &[ArchiveWait]) -> impl Iterator<Item = (&'static str, String)> {
    waiting_on.iter().flat_map(|wait| [("waits", format!("{} ({})", condition(wait), wait.code)), ("", wait.remedy.clone())])
}

fn condition(wait: &ArchiveWait) -> String {
    let until = wait.until.as_ref().map_or_else(String::new, |until| format!(" (ends at {until})"));
    format!("{}{until}", wait.reason)
}

pub(super) fn wait_codes(waiting_on: &[ArchiveWait]) -> String {
    let mut codes: Vec<_> = waiting_on.iter().map(|wait| wait.code.as_str()).collect();
    codes.sort_unstable();
    codes.dedup();
    or_dash((!codes.is_empty()).then(|| codes.join(", ")))
}

fn copied(row: &Move) -> String {
    format!("{} of {}", sizes::display(row.copied_bytes), sizes::display(row.bytes))
}

impl Progress for Move {
    fn progress(&self) -> String {
        let copied = if self.stage == MoveStage::Copying { format!(", {}", copied(self)) } else { String::new() };
        let waits = if self.has_ended() { String::new() } else { wait_lines(&self.waiting_on) };
        format!("move {} {}{copied}{waits}", self.id, self.stage.as_str())
    }

    fn has_ended(&self) -> bool {
        !self.stage.is_active()
    }
}

impl ApiObject for Move {
    const NOUN: &'static str = "move";
    const PATH: &'static str = "moves";
    const LIST: &'static str = "bursar move list";
    const SHOW: Option<&'static str> = Some("bursar move show");
    const HEADING: &'static [&'static str] = &["id", "archive", "device", "from", "to", "reason", "stage", "copied", "waits on"];
    const NAME_FIELD: Option<&'static str> = None;
    const FIELDS: &'static [Fields] = &[
        Fields::ID,
        Fields::reference(&["archive"]).hint("ID or GUID"),
        Fields::reference(&["destination"]),
        Fields::plain(&["from", "to"]).hint("ID of a store point"),
        Fields::reference(&["store_point"]).hint("ID or name; that of the new or leftover copy"),
        Fields::one_of(&["stage"], MoveStage::NAMES),
        Fields::one_of(&["reason"], MoveReason::NAMES),
        Fields::switch(&["active"]),
    ];
    const OPTIONAL_COLUMNS: &'static [&'static str] = &["device", "reason", "waits on", "copied"];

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
            self.archive.to_string(),
            or_dash(self.device_name.as_ref()),
            short_location(&self.from),
            short_location(&self.to),
            self.reason.as_str().into(),
            match &self.end {
                Some(end) if self.stage == MoveStage::Failed => format!("failed: {}", end.code.replace('_', " ")),
                _ => self.stage.as_str().into(),
            },
            copied(self),
            wait_codes(&self.waiting_on),
        ]
    }

    fn details(&self) -> Vec<(&'static str, String)> {
        let rate = self.rate_bytes_per_second.map_or("unlimited".to_owned(), |rate| format!("{}/s", sizes::display(rate)));
        let mut details = vec![
            ("id", self.id.to_string()),
            ("archive", format!("{} ({})", self.archive, self.archive_guid)),
            ("device", or_dash(self.device_name.as_ref())),
            ("from", location(&self.from)),
            ("to", location(&self.to)),
            ("reason", self.reason.as_str().into()),
            ("stage", self.stage.as_str().into()),
        ];
        details.extend(self.end.as_ref().map(|end| ("ended", format!("{} ({})", end.detail, end.code))));
        details.extend([("copied", copied(self)), ("rate", rate)]);
        if self.cleanup_pending {
            let when =
                self.cleanup_at.as_ref().map_or("deleted once the home is verified".to_owned(), |at| format!("kept until {at}"));
            details.push(("leftover copy", when));
        }
        details.extend(wait_details(&self.waiting_on));
        details.extend([("planned", stamped(&self.created)), ("changed", stamped(&self.changed)), ("etag", self.etag.clone())]);
        details
    }
}

//! `bursar event`

mod export;
mod moment;
mod verify;

use bursar_domain::{Cursor, Revision};
use bursar_wire::{
    client::NodeUrl,
    events::{EventLine, StreamItem},
    query::{EventsQuery, ReadQuery},
    status::Status,
};
use clap::{Args, Subcommand};

use crate::{
    failure::{Exit, Failure},
    options::{Format, VersionOptions, parse_limit},
    output,
    session::Session,
};
use export::Export;
use moment::{Moment, parse_moment};
use verify::Verify;

/// The default number of latest events in a list.
const RECENT: usize = 50;
/// The number of revisions to search first for the latest events.
const FIRST_RANGE: u64 = 64;

/// Commands for events.
#[derive(Subcommand, Clone, Debug)]
pub enum EventCommand {
    /// List the latest events, or those after a cursor
    List {
        /// Start after this event: a cursor, a time (RFC 3339) or an age such as 2h [default: list the latest events]
        #[arg(long, value_name = "CURSOR|TIME|AGE", value_parser = parse_moment)]
        since: Option<Moment>,
        /// Maximum number of events: the first ones with --since, else the latest [default: all with --since, else 50]
        #[arg(long, value_name = "COUNT", value_parser = parse_limit)]
        limit: Option<usize>,
        #[command(flatten)]
        filter: EventFilter,
    },
    /// Watch new events
    Watch {
        /// Start after this event: a cursor, a time (RFC 3339) or an age such as 2h [default: now]
        #[arg(long, value_name = "CURSOR|TIME|AGE", value_parser = parse_moment)]
        since: Option<Moment>,
        #[command(flatten)]
        filter: EventFilter,
    },
    /// Show an event with all its fields
    Show {
        /// Revision number or cursor of the event
        revision: String,
    },
    /// Export events with their hash chain to a file
    Export(Export),
    /// Verify the hash chain of an export, without a connection: exit code 1 if it was altered, 2 if it is not an export
    Verify(Verify),
}

/// Filters for events.
#[derive(Args, Clone, Debug, Default)]
pub struct EventFilter {
    /// Event kind or object kind, for instance destination.edited or destination
    #[arg(long)]
    kind: Option<String>,
    /// Object, for instance destination:3 or server:store-1; it may be removed
    #[arg(long, value_name = "KIND:NAME")]
    subject: Option<String>,
    /// Actor that caused the events, for instance user:ben or token:3; it may be removed
    #[arg(long, value_name = "KIND:NAME")]
    actor: Option<String>,
}

impl EventCommand {
    pub(crate) async fn run(self, session: &mut Session<'_>) -> Result<(), Failure> {
        match self {
            Self::List { since, limit, filter } => {
                // Events after a cursor need no quorum, so neither does the lookup of names.
                let version = VersionOptions { stale: since.is_some(), ..VersionOptions::default() };
                let filter = filter.resolved(session, &version).await?;
                let (events, has_more, earlier) = match since {
                    Some(since) => {
                        let since = since.current_cursor(session).await?.to_string();
                        let (events, has_more) = events_after(session, filter, since, limit.unwrap_or(usize::MAX)).await?;
                        (events, has_more, Earlier::None)
                    }
                    None => {
                        let (events, earlier) = latest_events(session, &filter, limit.unwrap_or(RECENT)).await?;
                        (events, false, earlier)
                    }
                };
                session.show_table(&events, HEADING, events.iter().map(row), &["cursor"])?;
                if let Some(notice) = earlier.notice() {
                    session.console.eprintln(&notice)?;
                }
                match events.last() {
                    Some(last) if has_more => {
                        session.console.eprintln(&format!("there are more events, continue with --since {}", last.cursor))
                    }
                    _ => Ok(()),
                }
            }
            Self::Watch { since, filter } => {
                // Watching works without a quorum, so finding the subject must, too.
                let filter = filter.resolved(session, &VersionOptions { stale: true, ..VersionOptions::default() }).await?;
                let since = match since {
                    Some(since) => Some(since.current_cursor(session).await?.to_string()),
                    None => None,
                };
                watch(session, filter.query(since, None)).await
            }
            Self::Show { revision } => {
                let event: EventLine = session.read(&format!("events/{revision}")).await?;
                session.show(&event, || output::details(details(&event)))
            }
            Self::Export(export) => export.run(session).await,
            Self::Verify(verify) => verify.run(session.format, session.console),
        }
    }
}

impl EventFilter {
    /// Replaces the names of the subject and the actor by their IDs.
    async fn resolved(mut self, session: &Session<'_>, version: &VersionOptions) -> Result<Self, Failure> {
        for reference in [&mut self.subject, &mut self.actor].into_iter().flatten() {
            *reference = session.past_object(version, reference).await?;
        }
        Ok(self)
    }

    fn admits_all(&self) -> bool {
        self.kind.is_none() && self.subject.is_none() && self.actor.is_none()
    }

    fn query(self, since: Option<String>, follow: Option<bool>) -> EventsQuery {
        EventsQuery { since, kind: self.kind, subject: self.subject, actor: self.actor, follow, records: None }
    }
}

/// The events before the latest ones, which are not shown.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Earlier {
    None,
    Count(u64),
    /// The search ended before the start of the history.
    Unknown,
}

impl Earlier {
    fn notice(self) -> Option<String> {
        let what = match self {
            Self::None | Self::Count(0) => return None,
            Self::Count(1) => "1 earlier event".to_owned(),
            Self::Count(count) => format!("{count} earlier events"),
            Self::Unknown => "earlier events, if any,".to_owned(),
        };
        Some(format!("{what} not shown; use --limit or --since"))
    }
}

/// The first events after a cursor, and whether there are more.
async fn events_after(
    session: &mut Session<'_>,
    filter: EventFilter,
    since: String,
    limit: usize,
) -> Result<(Vec<EventLine>, bool), Failure> {
    let mut events = read_to_head(session, filter.query(Some(since), Some(false)), limit.saturating_add(1)).await?;
    let has_more = events.len() > limit;
    events.truncate(limit);
    Ok((events, has_more))
}

/// The latest events. With a filter, it is unknown how far back they are, so increasingly longer parts of the stored history are
/// read.
async fn latest_events(
    session: &mut Session<'_>,
    filter: &EventFilter,
    limit: usize,
) -> Result<(Vec<EventLine>, Earlier), Failure> {
    let (Revision(floor), Cursor { epoch, revision: Revision(head) }) = retained(session).await?;
    let mut range = u64::try_from(limit).unwrap_or(u64::MAX).max(FIRST_RANGE);
    let mut found: Option<Vec<EventLine>> = None;
    loop {
        let start = head.saturating_sub(range).max(floor);
        let since = Cursor { epoch, revision: Revision(start) };
        let query = filter.clone().query(Some(since.to_string()), Some(false));
        let events = match (read_to_head(session, query, usize::MAX).await, found.take()) {
            (Ok(events), _) => events,
            (Err(failure), Some(found)) if failure.exit == Exit::NotFound => return Ok((found, Earlier::None)),
            (Err(failure), _) => return Err(failure),
        };
        if events.len() >= limit || start == floor {
            let surplus = events.len().saturating_sub(limit);
            // Without a filter and hidden events, every earlier revision is an event that would be shown.
            let is_gapless = filter.admits_all() && events.len() as u64 >= head.saturating_sub(start);
            let earlier =
                if start == floor || is_gapless { Earlier::Count(start - floor + surplus as u64) } else { Earlier::Unknown };
            return Ok((events.into_iter().skip(surplus).collect(), earlier));
        }
        found = Some(events);
        range = range.saturating_mul(4);
    }
}

/// The floor, and the cursor of the latest revision.
pub(super) async fn retained(session: &Session<'_>) -> Result<(Revision, Cursor), Failure> {
    let status: Status = session.client.get("status", &ReadQuery::default()).await?.json()?;
    let invalid = |_| Failure::new(Exit::Failed, format!("Invalid cluster revision “{}”.", status.revision), "bursar status");
    Ok((floor_of(&status), status.revision.parse::<Cursor>().map_err(invalid)?))
}

/// The revision after which the retained history begins.
fn floor_of(status: &Status) -> Revision {
    status.floor.as_deref().and_then(|floor| floor.parse::<Cursor>().ok()).map_or(Revision::ZERO, |floor| floor.revision)
}

/// Reads events up to the latest one, at most `limit`.
pub(super) async fn read_to_head(session: &mut Session<'_>, query: EventsQuery, limit: usize) -> Result<Vec<EventLine>, Failure> {
    let mut stream = session.client.events(query).failing_fast();
    let mut events = Vec::new();
    while events.len() < limit {
        match stream.next().await? {
            Some(StreamItem::Event(event)) => events.push(event),
            Some(StreamItem::Gone(gone)) => return Err(history_deleted(&gone.floor, gone.hint)),
            Some(StreamItem::Bookmark(_) | StreamItem::Problem(_)) => {}
            None => break,
        }
    }
    Ok(events)
}

async fn watch(session: &mut Session<'_>, query: EventsQuery) -> Result<(), Failure> {
    let mut stream = session.client.events(query).failing_fast();
    let mut reported_connection = None;
    let mut is_lost = false;
    loop {
        let console = &mut *session.console;
        let report_loss = |node: &NodeUrl| {
            if !std::mem::replace(&mut is_lost, true) {
                // If standard error is closed, the events are still shown.
                let _ = console.eprintln(&format!("connection to {node} lost, retrying"));
            }
        };
        let Some(item) = stream.next_reporting(report_loss).await? else { return Ok(()) };
        // The first item arrives right after connecting: a bookmark if there is no event.
        if let Some((connection, node)) = stream.connection().filter(|_| item.cursor().is_some())
            && reported_connection != Some(connection)
        {
            session.console.eprintln(&format!("connected to {node}"))?;
            reported_connection = Some(connection);
            is_lost = false;
        }
        match item {
            StreamItem::Event(event) => match session.format {
                Format::Json => session.console.line(&output::json_line(&event))?,
                Format::Table => session.console.text(&row(&event).join("  "))?,
            },
            StreamItem::Gone(gone) => return Err(history_deleted(&gone.floor, gone.hint)),
            StreamItem::Bookmark(_) | StreamItem::Problem(_) => {}
        }
    }
}

fn history_deleted(floor: &str, hint: String) -> Failure {
    let message = format!("Events before {floor} are no longer stored.");
    Failure::new(Exit::NotFound, message, format!("bursar event list --since {floor}")).with_hint(hint)
}

const HEADING: &[&str] = &["cursor", "time", "actor", "event"];

fn row(event: &EventLine) -> Vec<String> {
    vec![event.cursor.clone(), event.time.clone(), event.actor.to_string(), event.summary.clone()]
}

fn details(event: &EventLine) -> Vec<(&'static str, String)> {
    let decision = event.decision;
    let last = decision.first_revision + u64::from(decision.count) - 1;
    vec![
        ("cursor", event.cursor.clone()),
        ("time", event.time.clone()),
        ("actor", event.actor.to_string()),
        ("request", event.request.clone()),
        ("kind", event.kind.clone()),
        ("subject", event.subject.to_string()),
        ("decision", format!("revisions {} to {last}", decision.first_revision)),
        ("event", event.summary.clone()),
        ("data", output::json(&event.data)),
    ]
}

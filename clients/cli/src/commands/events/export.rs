//! `bursar event export`

use std::path::PathBuf;

use bursar_domain::{Cursor, Hash, Revision};
use bursar_releases::ProgramMark;
use bursar_wire::{
    events::StreamItem,
    export::{Footer, Header, event_line, line, stored_record},
    query::EventsQuery,
    status::Status,
    wording::counted,
};
use clap::Args;

use super::{
    floor_of, history_deleted,
    moment::{Moment, parse_moment},
};
use crate::{
    failure::{Exit, Failure},
    new_file::NewFile,
    out_file::OutFile,
    session::Session,
};

/// `bursar event export`
#[derive(Args, Clone, Debug)]
pub struct Export {
    /// Start after this event: a cursor, a time (RFC 3339) or an age such as 2h [default: start with the first retained event]
    #[arg(long, value_name = "CURSOR|TIME|AGE", value_parser = parse_moment)]
    since: Option<Moment>,
    /// Last event: a cursor, a time (RFC 3339) or an age such as 2h [default: the latest event]
    #[arg(long, value_name = "CURSOR|TIME|AGE", value_parser = parse_moment)]
    until: Option<Moment>,
    /// File for the export, readable only by its owner; - for standard output
    #[arg(long, value_name = "FILE")]
    out: PathBuf,
    /// Replace an existing file
    #[arg(long)]
    force: bool,
}

impl Export {
    pub(super) async fn run(self, session: &mut Session<'_>) -> Result<(), Failure> {
        let status: Status = session.read("status").await?;
        let latest: Cursor = status.revision.parse().map_err(|_| invalid(format!("revision “{}”", status.revision)))?;
        let from = match &self.since {
            Some(since) => since.cursor(session, latest.epoch).await?,
            None => Cursor { revision: floor_of(&status), ..latest },
        };
        let to = match &self.until {
            Some(until) => until.cursor(session, latest.epoch).await?,
            None => latest,
        };
        if to.epoch != latest.epoch || to > latest {
            return Err(Failure::usage(
                format!("--until {to} is not in the history, which ends at {latest}."),
                "bursar event list",
            ));
        }
        if from >= to {
            return Err(Failure::new(
                Exit::NotFound,
                format!("There are no events after {from} up to {to}."),
                "bursar event list",
            ));
        }
        let mut output = OutFile::open(&self.out, session.console, |path| NewFile::create(path, self.force))?;
        let footer = write_events(session, status.cluster, (from, to), &mut output).await?;
        output.finish()?;
        let Footer { events, head } = footer;
        session.console.eprintln(&format!("exported {} up to {to}, last hash {head}", counted(events, "event")))
    }
}

/// Writes the events after `from` up to `to`, and checks that they form a chain.
async fn write_events(
    session: &mut Session<'_>,
    cluster: String,
    (from, to): (Cursor, Cursor),
    output: &mut OutFile,
) -> Result<Footer, Failure> {
    // The stream follows new events, because the node may lag behind the one that reported the latest revision.
    let query = EventsQuery { since: Some(from.to_string()), records: Some(true), ..EventsQuery::default() };
    let mut stream = session.client.events(query).failing_fast();
    let mut last: Option<(Revision, Hash)> = None;
    let mut events = 0;
    loop {
        let event = match stream.next().await? {
            Some(StreamItem::Event(event)) => event,
            Some(StreamItem::Gone(gone)) => return Err(history_deleted(&gone.floor, gone.hint)),
            Some(StreamItem::Bookmark(_) | StreamItem::Problem(_)) => continue,
            None => return Err(invalid(format!("end of the events before {to}"))),
        };
        let sealed = stored_record(&event).map_err(|reason| invalid(format!("event {}: {reason}", event.cursor)))?;
        let (revision, previous) = (sealed.record.revision, sealed.record.previous);
        let (before, head) = last.unwrap_or((from.revision, previous));
        if revision != before.next() || previous != head {
            return Err(invalid(format!("event {}: it does not continue the hash chain", event.cursor)));
        }
        if last.is_none() {
            let release = ProgramMark::of_this_program().version;
            write_line(output, &line(&Header::new(release, cluster.clone(), from, to, previous)))?;
        }
        write_line(output, &event_line(from.epoch, &sealed))?;
        events += 1;
        last = Some((revision, sealed.hash));
        if revision >= to.revision {
            let footer = Footer { events, head: sealed.hash };
            write_line(output, &line(&footer))?;
            return Ok(footer);
        }
    }
}

pub(super) fn invalid(what: String) -> Failure {
    Failure::new(Exit::Failed, format!("The node sent an invalid {what}."), "bursar status")
}

fn write_line(output: &mut OutFile, line: &str) -> Result<(), Failure> {
    output.write(format!("{line}\n").as_bytes())
}

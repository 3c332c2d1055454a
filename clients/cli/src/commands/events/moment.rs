//! Points in the history on the command line: a revision, a cursor, a time or an age.

use bursar_domain::{Cursor, Epoch, Revision};
use bursar_wire::{
    query::{ListQuery, ReadQuery},
    status::Status,
    times::timestamp,
};

use super::export::invalid;
use crate::{failure::Failure, session::Session};

/// A point in the history.
#[derive(Clone, Debug)]
pub enum Moment {
    /// A revision of the current epoch.
    Revision(Revision),
    /// A revision with its epoch.
    Cursor(Cursor),
    /// The last event at a time, RFC 3339.
    Time(String),
}

pub(super) fn parse_moment(text: &str) -> Result<Moment, String> {
    if let Ok(revision) = text.parse() {
        return Ok(Moment::Revision(Revision(revision)));
    }
    if let Ok(cursor) = text.parse() {
        return Ok(Moment::Cursor(cursor));
    }
    let time = crate::options::parse_as_of(text)?;
    match timestamp("", &time) {
        Ok(_) => Ok(Moment::Time(time)),
        Err(_) => Err("must be a cursor such as 1-42, an RFC 3339 time, or an age such as 2h".to_owned()),
    }
}

impl Moment {
    pub(super) async fn cursor(&self, session: &Session<'_>, epoch: Epoch) -> Result<Cursor, Failure> {
        let time = match self {
            Self::Revision(revision) => return Ok(Cursor { epoch, revision: *revision }),
            Self::Cursor(cursor) => return Ok(*cursor),
            Self::Time(time) => time,
        };
        // Every answer about a past state names its revision. A list with a single item is small.
        let query = ListQuery { limit: Some(1), as_of: Some(time.clone()), ..ListQuery::default() };
        let answer = session.client.get("sites", &query).await?;
        let revision = answer.revision.as_deref().and_then(|revision| revision.parse().ok());
        revision.ok_or_else(|| invalid(format!("revision at {time}")))
    }

    /// The cursor in the current epoch. Any node knows the epoch, even without a quorum.
    pub(super) async fn current_cursor(&self, session: &Session<'_>) -> Result<Cursor, Failure> {
        if let Self::Cursor(cursor) = self {
            return Ok(*cursor);
        }
        let status: Status = session.client.get("status", &ReadQuery::stale()).await?.json()?;
        self.cursor(session, Epoch(status.epoch)).await
    }
}

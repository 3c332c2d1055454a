//! The event API: single events, the history and the event stream.

mod filter;
mod format;
mod history;
mod lines;
mod recent;
mod records;
mod stream;

use async_trait::async_trait;
use axum::{
    extract::{Path, State},
    http::HeaderMap,
    response::Response,
};
use bursar_domain::{Cursor, Record, Revision, encoding::decode};
use bursar_raft::RecordSource;
use bursar_storage::StorageError;
use bursar_wire::{
    FieldError,
    events::{EventLine, ServerSentEvent, StreamItem},
    query::{CurrentQuery, EventsQuery},
};
use bytes::Bytes;
use utoipa_axum::{router::OpenApiRouter, routes};

use crate::{
    api::Service,
    auth::authentication::Caller,
    backends::authority::{JournalError, JournalIndex},
    http::{
        failure::Failure,
        parameters::{self, Parameters},
        response,
    },
};
use filter::EventFilter;
use format::Format;
pub(crate) use recent::RecentEvents;

/// How to resynchronize after the client's cursor is no longer retained.
pub(crate) const GONE_HINT: &str =
    "The retention policy has deleted these events. Read all objects again, then follow the events from that revision.";

pub(crate) fn routes() -> OpenApiRouter<Service> {
    OpenApiRouter::new().routes(routes!(follow)).routes(routes!(read)).merge(history::routes())
}

/// Follow the event stream.
///
/// With `Accept: text/event-stream` (the default), items are server-sent events: `event` is the item's name, `id` its cursor and
/// `data` its JSON. With `Accept: application/x-ndjson`, each line is an item.
///
/// The events of one decision are sent together and in order. Bookmarks report the position of the stream while there are no
/// matching events. The stream ends after a `gone` or `problem` item. A node sends the problem `behind` if no quorum has
/// confirmed for longer than the bookmark interval that it is up to date.
///
/// After a disconnection or a `problem` item, resume at any node with the last cursor that you received, in `since` or
/// `Last-Event-ID`.
#[utoipa::path(get, path = "/api/v1/events", tag = "events", operation_id = "follow_events",
    params(EventsQuery, ("Last-Event-ID" = Option<String>, Header,
        description = "The cursor after which to resume. Takes precedence over `since`.")),
    security(("token" = ["event.read"])),
    responses(
        (status = 200, description = "The event stream.",
            content((ServerSentEvent = "text/event-stream"), (StreamItem = "application/x-ndjson"))),
        (status = 406, description = "`Accept` names neither of the two formats."),
        (status = 410, description = "The history after the cursor is no longer retained. Only with NDJSON: server-sent events \
            start with a `gone` item instead.")))]
async fn follow(
    State(service): State<Service>,
    caller: Caller,
    Parameters(query): Parameters<EventsQuery>,
    headers: HeaderMap,
) -> Result<Response, Failure> {
    let format = Format::accepted(&headers)?;
    let filter = EventFilter::of(&query)?;
    let since = match (headers.get("last-event-id"), query.since.as_deref()) {
        (Some(id), _) => Some(("Last-Event-ID", id.to_str().unwrap_or_default())),
        (None, Some(since)) => Some(("?since", since)),
        (None, None) => None,
    };
    let start = service.stream_start(caller, since).await?;
    let ends_at_head = query.follow == Some(false);
    let with_records = service.includes_records(&query, format, caller)?;
    stream::open(&service, caller, format, filter, start, ends_at_head, with_records)
}

/// Get an event.
#[utoipa::path(get, path = "/api/v1/events/{revision}", tag = "events", operation_id = "read_event",
    params(("revision" = String, Path, description = "The revision or cursor of the event.")),
    security(("token" = ["event.read"])),
    responses(
        (status = 200, description = "The event.", body = EventLine),
        (status = 410, description = "The event is no longer retained.")))]
async fn read(State(service): State<Service>, caller: Caller, Path(name): Path<String>) -> Result<Response, Failure> {
    let state = service.read_current(caller, &CurrentQuery::default()).await?;
    let cursor = parameters::revision("/revision", &name, &state)?;
    if cursor.revision > state.revision() {
        return Err(Failure::cursor_beyond_end(cursor, &state));
    }
    let Some(before) = cursor.revision.0.checked_sub(1).map(Revision) else {
        let fault = FieldError::new("/revision", "must be at least 1");
        return Err(Failure::malformed_part(fault));
    };
    let records = service.records(before, cursor.revision, 1).await?;
    // Read after the records, because the floor may be raised at any time.
    let floor = service.authority.floor();
    if records.is_empty() && before < floor {
        return Err(Failure::gone(cursor, Cursor { revision: floor, ..cursor }));
    }
    let record = records.first().ok_or_else(|| JournalError(format!("revision {} is missing", cursor.revision)))?;
    if !caller.is_allowed_at(&state, record.place) {
        return Err(Failure::no_such_path(&format!("/api/v1/events/{}", cursor.revision)));
    }
    Ok(response::json(&state, &service.lines(caller, &state).of(record)))
}

impl Service {
    /// The start of a stream: the client's cursor, or the head.
    async fn stream_start(&self, caller: Caller, since: Option<(&str, &str)>) -> Result<Cursor, Failure> {
        let latest = self.authority.latest();
        let Some((pointer, text)) = since else { return Ok(latest.cursor()) };
        let cursor = parameters::cursor(pointer, text, &latest)?;
        if cursor.revision > latest.revision() {
            // This node may lag behind the leader.
            self.read_latest(Some(cursor), caller.deadline).await?;
        }
        Ok(cursor)
    }

    /// Reads the index of the journal outside the async threads. `None` if the authority has no index.
    pub(crate) async fn read_index<T: Send + 'static>(
        &self,
        read: impl FnOnce(JournalIndex) -> Result<T, StorageError> + Send + 'static,
    ) -> Result<Option<T>, JournalError> {
        let Some(index) = self.authority.journal_index() else { return Ok(None) };
        let read = self.blocking.run(move || read(index)).await.map_err(|lost| JournalError(lost.to_string()))?;
        read.map(Some).map_err(|error| JournalError(error.to_string()))
    }

    /// The records after `after` up to `upto`, decoded. See [`Authority::records`](crate::Authority::records).
    pub(crate) async fn records(&self, after: Revision, upto: Revision, bytes_max: usize) -> Result<Vec<Record>, JournalError> {
        let encoded = self.authority.records(after, upto, bytes_max).await?;
        encoded.iter().map(|bytes| decode(bytes).map_err(|error| JournalError(error.to_string()))).collect()
    }
}

#[async_trait]
impl RecordSource for Service {
    async fn encoded_records(&self, after: Revision, upto: Revision, bytes_max: usize) -> Result<Vec<Bytes>, String> {
        self.authority.records(after, upto, bytes_max).await.map_err(|JournalError(detail)| detail)
    }
}

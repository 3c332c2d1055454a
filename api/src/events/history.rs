//! Pages of the history, newest events first.
//!
//! The index of the journal finds the events of an object, and those that are not routine. For other filters, a request reads
//! the journal backwards. Its work is limited: the client continues with `next_until`.

mod search;

use std::sync::Arc;

use axum::{extract::State, response::Response};
use bursar_domain::{self as domain, Cursor, Record};
use bursar_wire::{
    history::{HistoryPage, HistoryQuery},
    query::{CurrentQuery, EventsQuery, ListQuery},
    timeline::{TimelinePage, TimelineQuery},
};
use utoipa_axum::{router::OpenApiRouter, routes};

use super::EventFilter;
use crate::{
    api::Service,
    auth::authentication::Caller,
    http::{
        failure::Failure,
        parameters::{self, Moment, Parameters},
        response,
    },
};
use search::Search;

const UNTIL: &str = "?until";

pub(super) fn routes() -> OpenApiRouter<Service> {
    OpenApiRouter::new().routes(routes!(list)).routes(routes!(timeline))
}

/// List events, newest first.
///
/// The events of an object come from an index. A request searches at most 50,000 events, so a page can be short or empty although older events match. Continue with
/// `next_until` until it is null. A page can end within a decision.
#[utoipa::path(get, path = "/api/v1/history", tag = "events", operation_id = "list_history", params(HistoryQuery),
    security(("token" = ["event.read"])),
    responses(
        (status = 200, description = "A page of events.", body = HistoryPage),
        (status = 410, description = "The revision in `until` is no longer retained.")))]
async fn list(
    State(service): State<Service>,
    caller: Caller,
    Parameters(query): Parameters<HistoryQuery>,
) -> Result<Response, Failure> {
    let Found { state, records, next_until } = find(&service, caller, query, Audience::Programs).await?;
    let lines = service.lines(caller, &state);
    Ok(response::json(&state, &HistoryPage { events: records.iter().map(|record| lines.of(record)).collect(), next_until }))
}

/// List events for people, newest first.
///
/// Unlike `history`, this omits routine events by default, and has the values before and after each edit. The events of a device
/// include those of its archives and credentials. It has the same limits.
#[utoipa::path(get, path = "/api/v1/timeline", tag = "events", operation_id = "list_timeline", params(TimelineQuery),
    security(("token" = ["event.read"])),
    responses(
        (status = 200, description = "A page of events.", body = TimelinePage),
        (status = 410, description = "The revision in `until` is no longer retained.")))]
async fn timeline(
    State(service): State<Service>,
    caller: Caller,
    Parameters(query): Parameters<TimelineQuery>,
) -> Result<Response, Failure> {
    let TimelineQuery { until, kind, subject, actor, routine, limit, consistency } = query;
    let query = HistoryQuery { until, kind, subject, actor, limit, consistency };
    let Found { state, records, next_until } =
        find(&service, caller, query, Audience::People { with_routine: routine == Some(true) }).await?;
    let revisions: Vec<_> = records.iter().map(|record| record.revision).collect();
    let formers = service.read_index(move |index| index.former_values(&revisions)).await?.unwrap_or_default();
    let lines = service.lines(caller, &state);
    let entry = |record: &Record| lines.entry(record, formers.get(&record.revision));
    Ok(response::json(&state, &TimelinePage { entries: records.iter().map(entry).collect(), next_until }))
}

/// The records of a page, newest first.
struct Found {
    state: Arc<domain::State>,
    records: Vec<Record>,
    next_until: Option<String>,
}

#[derive(Clone, Copy)]
enum Audience {
    Programs,
    People { with_routine: bool },
}

async fn find(service: &Service, caller: Caller, query: HistoryQuery, audience: Audience) -> Result<Found, Failure> {
    let HistoryQuery { until, kind, subject, actor, limit, consistency } = query;
    let filter = EventFilter::of(&EventsQuery { kind, subject, actor, ..EventsQuery::default() })?;
    let limit = ListQuery { limit, ..ListQuery::default() }.limit().map_err(Failure::malformed_part)?;
    let mut state = service.read_current(caller, &CurrentQuery { consistency, min_revision: None }).await?;
    let until = newest_event(service, until.as_deref(), &state).await?;
    if until.revision > state.revision() {
        // This node may lag behind the leader.
        state = service.read_latest(Some(until), caller.deadline).await?;
        caller.check(&state, service.now())?;
    }
    let filter = match audience {
        Audience::Programs => filter,
        Audience::People { with_routine } => filter.with_routine(with_routine).with_parts(&state),
    };
    let (records, next) = Search::new(service, caller, &state, &filter, until.revision, limit).run().await?;
    Ok(Found { records, next_until: next.map(|revision| Cursor { revision, ..state.cursor() }.to_string()), state })
}

/// The position that `until` names.
async fn newest_event(service: &Service, until: Option<&str>, state: &domain::State) -> Result<Cursor, Failure> {
    let Some(until) = until else { return Ok(state.cursor()) };
    match parameters::moment(UNTIL, until, state)? {
        Moment::Revision(cursor) => {
            let floor = Cursor { revision: service.floor(state), ..cursor };
            if cursor.revision < floor.revision { Err(Failure::gone(cursor, floor)) } else { Ok(cursor) }
        }
        Moment::Time(time) => {
            service.check_not_future(UNTIL, time, state)?;
            service.revision_in(state, time).await
        }
    }
}

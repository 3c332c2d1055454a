//! Pages of the history, newest events first.
//!
//! The journal has no index, so a request reads it backwards and filters the records. Its work is limited: the client continues
//! with `next_until`.

mod search;
mod subject;

use axum::{extract::State, response::Response};
use bursar_domain::{self as domain, Cursor};
use bursar_wire::{
    history::{HistoryPage, HistoryQuery},
    query::{CurrentQuery, EventsQuery, ListQuery},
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
    OpenApiRouter::new().routes(routes!(list))
}

/// List events, newest first.
///
/// A request searches at most 50,000 events, so a page can be short or empty although older events match. Continue with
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
    let HistoryQuery { until, kind, subject, actor, limit, consistency } = query;
    let filter = EventFilter::of(&EventsQuery { kind, subject, actor, ..EventsQuery::default() })?;
    let limit = ListQuery { limit, ..ListQuery::default() }.limit().map_err(Failure::malformed_part)?;
    let mut state = service.read_current(caller, &CurrentQuery { consistency, min_revision: None }).await?;
    let until = newest_event(&service, until.as_deref(), &state).await?;
    if until.revision > state.revision() {
        // This node may lag behind the leader.
        state = service.read_latest(Some(until), caller.deadline).await?;
        caller.check(&state, service.now())?;
    }
    let page = Search::new(&service, caller, &state, &filter, until.revision, limit).run().await?;
    Ok(response::json(&state, &page))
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

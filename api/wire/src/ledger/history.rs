//! Pages of the history, newest events first.

use bursar_wire_macros::omit_none;
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};

use crate::{events::EventLine, query::Consistency};

/// Parameters of a page of the history.
#[omit_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub struct HistoryQuery {
    /// Newest event to include: a revision (number or cursor), or an RFC 3339 time. The default is the last event.
    pub until: Option<String>,
    /// Only events of this kind, for example `destination.edited`, or of this object kind, for example `destination`.
    pub kind: Option<String>,
    /// Only events of this object, `<kind>:<id>`, for example `destination:3`.
    pub subject: Option<String>,
    /// Only events caused by this actor, `<kind>:<id>`, for example `user:3`.
    pub actor: Option<String>,
    /// Maximum number of events on the page.
    #[param(minimum = 1, maximum = 1000, default = 100)]
    pub limit: Option<u32>,
    /// Consistency of the read.
    #[serde(default)]
    #[param(inline)]
    pub consistency: Consistency,
}

/// A page of the history.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct HistoryPage {
    /// Events, newest first. Each request searches a limited part of the history, so a page can be short or empty although older
    /// events match.
    pub events: Vec<EventLine>,
    /// Value of `until` for the next page; null if no older retained event can match.
    pub next_until: Option<String>,
}

//! The history for people: without routine events, and with the values that edits have replaced.

mod changes;

use bursar_domain::{Event, Record, State, Wording};
use bursar_wire_macros::omit_none;
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};

use crate::{events::EventLine, query::Consistency};

/// Parameters of a page of the timeline.
#[omit_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub struct TimelineQuery {
    /// Newest event to include: a revision (number or cursor), or an RFC 3339 time. The default is the last event.
    pub until: Option<String>,
    /// Only events of this kind, for example `destination.edited`, or of this object kind, for example `destination`.
    pub kind: Option<String>,
    /// Only events of this object, `<kind>:<id>`, for example `destination:3`.
    pub subject: Option<String>,
    /// Only events caused by this actor, `<kind>:<id>`, for example `user:3`.
    pub actor: Option<String>,
    /// Whether to include routine events: measurements, and steps of machines that have succeeded.
    #[param(default = false)]
    pub routine: Option<bool>,
    /// Maximum number of events on the page.
    #[param(minimum = 1, maximum = 1000, default = 100)]
    pub limit: Option<u32>,
    /// Consistency of the read.
    #[serde(default)]
    #[param(inline)]
    pub consistency: Consistency,
}

/// A page of the timeline.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct TimelinePage {
    /// Entries, newest first. The page can be short or empty although older events match.
    pub entries: Vec<TimelineEntry>,
    /// Value of `until` for the next page; null if no older retained event can match.
    pub next_until: Option<String>,
}

/// An event, with what it has changed.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct TimelineEntry {
    /// The event. The summary of an edit does not repeat its `changes`.
    pub event: EventLine,
    /// The name that its subject had then; null if it has none.
    pub subject_name: Option<String>,
    /// Whether its subject still exists.
    pub subject_exists: bool,
    /// Whether it is a routine event.
    pub routine: bool,
    /// The fields that an edit has changed, except secrets. Empty for other events, and while the node builds its index.
    pub changes: Vec<FieldChange>,
}

impl TimelineEntry {
    /// `former` is the event of an edit with the values that it has replaced. `state` is the latest version.
    pub fn of(state: &State, record: &Record, former: Option<&Event>, wording: &Wording<'_>) -> Self {
        let (subject, mut event) = (record.event.subject(), EventLine::for_people(state, record, wording));
        let changes = former.map(|former| FieldChange::between(former, &record.event, wording)).unwrap_or_default();
        if !changes.is_empty() && event.kind.ends_with(".edited") {
            event.summary = wording.describe(format_args!("{subject:#} edited"));
        }
        let subject_exists = state.exists(subject);
        Self { event, subject_name: wording.name(subject), subject_exists, routine: record.event.is_routine(), changes }
    }
}

/// A changed field, in words for people.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct FieldChange {
    /// Name of the field, for example `free space warning`.
    pub field: String,
    /// Value before the edit, for example `500 GiB`. A long text is shortened.
    pub before: String,
    /// Value after the edit.
    pub after: String,
}

//! The export of alerts as CSV (RFC 4180).

use serde::Deserialize;
use utoipa::IntoParams;

use super::{Alert, AlertCondition};
use crate::{
    csv::cell,
    query::{Consistency, ReadQuery},
};

/// The maximum number of alerts in an export by the API, which is one response.
pub const EXPORTED_MAX: usize = 10_000;

/// Parameters of the export of alerts.
#[derive(Clone, Debug, Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub struct AlertExportQuery {
    /// A single condition, as in the list of alerts and with the same default.
    pub filter: Option<String>,
    /// Consistency of the read. The default is `linearizable`.
    #[param(inline)]
    pub consistency: Option<Consistency>,
    /// Cursor that the response must include, for example the `X-Bursar-Revision` of a previous response.
    pub min_revision: Option<String>,
    /// Read a past state, as in the list of alerts.
    pub as_of: Option<String>,
}

impl AlertExportQuery {
    /// The parameters shared with other reads.
    pub fn read(&self) -> ReadQuery {
        ReadQuery { consistency: self.consistency, min_revision: self.min_revision.clone(), as_of: self.as_of.clone() }
    }
}

/// A heading, and the value of an alert.
type Column = (&'static str, fn(&Alert) -> Option<String>);

const COLUMNS: &[Column] = &[
    ("id", |alert| Some(alert.id.to_string())),
    ("severity", |alert| Some(alert.severity.as_str().to_owned())),
    ("kind", |alert| Some(alert.kind.clone())),
    ("text", |alert| Some(alert.text.clone())),
    ("subject", |alert| Some(format!("{}:{}", alert.subject.kind, alert.subject.id))),
    ("server", |alert| alert.server.as_ref().and_then(|server| server.name.clone())),
    ("path", |alert| alert.path.clone()),
    ("reason", |alert| Some(alert.reason.clone())),
    ("detail", |alert| Some(alert.detail.clone())),
    ("condition", |alert| Some(alert.condition.as_str().to_owned())),
    ("since", |alert| match &alert.condition {
        AlertCondition::Firing { since } | AlertCondition::Resolved { since, .. } => Some(since.clone()),
    }),
    ("until", |alert| match &alert.condition {
        AlertCondition::Firing { .. } => None,
        AlertCondition::Resolved { at, .. } => Some(at.clone()),
    }),
    ("occurrences", |alert| Some(alert.occurrences.to_string())),
    ("covered_by", |alert| alert.inhibited_by.as_ref().map(|by| format!("{}:{}", by.kind, by.id))),
    ("reported_by", |alert| Some(alert.created.by.to_string())),
    ("acknowledged_at", |alert| alert.acknowledgement.as_ref().map(|acknowledgement| acknowledgement.at.clone())),
    ("acknowledged_by", |alert| alert.acknowledgement.as_ref().map(|acknowledgement| acknowledgement.by.to_string())),
    ("note", |alert| alert.acknowledgement.as_ref().map(|acknowledgement| acknowledgement.note.clone())),
];

/// A line of headings, and a record for each alert.
pub fn csv(alerts: &mut dyn Iterator<Item = Alert>) -> String {
    let headings: Vec<&str> = COLUMNS.iter().map(|(heading, _)| *heading).collect();
    let mut text = headings.join(",");
    text.push_str("\r\n");
    for alert in alerts {
        let cells: Vec<String> = COLUMNS.iter().map(|(_, value)| cell(&value(&alert).unwrap_or_default())).collect();
        text.push_str(&cells.join(","));
        text.push_str("\r\n");
    }
    text
}

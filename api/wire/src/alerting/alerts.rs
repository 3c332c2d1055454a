//! Alerts: problems that need the attention of an operator.

mod export;
mod kinds;
mod remedy;

use bursar_domain::{
    AlertId, Command, ObjectRef, ServerId, State,
    alert::{self, Extent},
    store_point::LowSpace,
};
use bursar_wire_macros::{AsStr, omit_none};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::{
    FieldError,
    objects::{Actor, NamedObject, Stamp, etag},
    times::rfc3339,
};

pub use export::{AlertExportQuery, EXPORTED_MAX, csv};
pub use kinds::{AlertKind, AlertKinds, RemedyStep};
pub use remedy::{AlertRemedy, CheckedStep, CheckedStepStatus};

/// A problem that needs the attention of an operator. An alert is open until it is both resolved and acknowledged.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Alert {
    /// ID of the alert.
    pub id: u64,
    /// Kind of problem, for example `store_point_offline`. `GET /api/v1/alert-kinds` lists all kinds.
    pub kind: String,
    /// Severity of the alert.
    pub severity: AlertSeverity,
    /// Object that has the problem.
    pub subject: NamedObject,
    /// Description of the problem in one line, with the name that the object had when the alert fired.
    pub text: String,
    /// Stable code of the current or last cause, for example `missing`. The description of the list of alerts names all codes.
    pub reason: String,
    /// Description of the cause.
    pub detail: String,
    /// Storage server of the subject; null for a destination or an upgrade.
    pub server: Option<NamedObject>,
    /// Directory of the store point on its server; null for other subjects.
    pub path: Option<String>,
    /// Free bytes on the file system when the shortage was recorded. Present only while a `free_space_low` alert is firing. See
    /// the list of store points for the current value.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub free_bytes: Option<u64>,
    /// Size of the file system in bytes. Present together with `free_bytes`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub total_bytes: Option<u64>,
    /// How to fix the problem, one step per line. Present only while the alert is firing. The remedy of the alert has the same
    /// steps with the results of their checks.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub remedy: Option<String>,
    /// How much of the subject is affected: the maximum since the alert last fired.
    pub extent: AlertExtent,
    /// Whether the alert is firing.
    pub condition: AlertCondition,
    /// How many times the alert has fired since it was opened.
    pub occurrences: u32,
    /// What suppresses the alert: another alert that is its cause, a server in maintenance, or an upgrade. Null if it is not
    /// suppressed.
    pub inhibited_by: Option<NamedObject>,
    /// Acknowledgement since the alert last fired or got worse; null if there is none.
    pub acknowledgement: Option<Acknowledgement>,
    /// End of the mute, RFC 3339 in UTC. It can be in the past. Absent if the alert is not muted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub muted_until: Option<String>,
    /// Whether the alert is open: firing or not acknowledged.
    pub open: bool,
    /// When the alert first fired, and the actor whose change or report caused it.
    pub created: Stamp,
    /// When and by whom the alert was last changed.
    pub changed: Stamp,
    /// Entity tag. Send it as `If-Match: "<etag>"` to change the alert only if it has not changed since.
    pub etag: String,
}

/// Severity of an alert.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema, AsStr)]
#[serde(rename_all = "snake_case")]
pub enum AlertSeverity {
    /// Needs attention.
    Warning,
    /// Backups or restores do not work, or data is at risk.
    Critical,
}

/// How much of the subject of an alert is affected.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema, AsStr)]
#[serde(rename_all = "snake_case")]
pub enum AlertExtent {
    /// Part of the subject still works, for example a store point that is read-only.
    Partial,
    /// Nothing of the subject works.
    Whole,
}

/// Whether an alert is firing.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema, AsStr)]
#[serde(tag = "state", rename_all = "snake_case")]
#[as_str(by_ref)]
pub enum AlertCondition {
    /// The problem exists.
    Firing {
        /// Start of the problem, RFC 3339 in UTC.
        since: String,
    },
    /// The problem no longer exists.
    Resolved {
        /// Start of the last occurrence, RFC 3339 in UTC.
        since: String,
        /// End of the last occurrence, RFC 3339 in UTC.
        at: String,
    },
}

/// The acknowledgement of an alert.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Acknowledgement {
    /// Actor that acknowledged the alert.
    pub by: Actor,
    /// Time of the acknowledgement, RFC 3339 in UTC.
    pub at: String,
    /// Note on the alert; may be empty.
    pub note: String,
}

impl Alert {
    pub fn of(state: &State, alert: &alert::Alert) -> Self {
        let acknowledgement = |acknowledgement: &alert::Acknowledgement| Acknowledgement {
            by: Actor::of(state, acknowledgement.by),
            at: rfc3339(acknowledgement.at),
            note: acknowledgement.note.to_string(),
        };
        let (server, path) = location_of(state, alert.subject);
        let space = low_space(state, alert);
        Self {
            id: alert.id.0,
            kind: alert.kind.code().into(),
            severity: alert.severity.into(),
            subject: NamedObject::of(state, alert.subject),
            text: alert.text.clone(),
            reason: alert.reason.code().into(),
            detail: alert.reason.to_string(),
            server: server.map(|server| NamedObject::of(state, server.into())),
            path,
            free_bytes: space.map(|space| space.free_bytes),
            total_bytes: space.map(|space| space.total_bytes),
            remedy: alert.is_firing().then(|| remedy_text(state, alert)),
            extent: match alert.extent {
                Extent::Partial => AlertExtent::Partial,
                Extent::Whole => AlertExtent::Whole,
            },
            condition: alert.condition.into(),
            occurrences: alert.occurrences,
            inhibited_by: alert.inhibited_by.map(|by| NamedObject::of(state, by)),
            acknowledgement: alert.acknowledgement.as_ref().map(acknowledgement),
            muted_until: alert.mute.filter(|_| alert.is_muted(state.time())).map(|mute| rfc3339(mute.until)),
            open: alert.is_open(),
            created: Stamp::of(state, alert.created),
            changed: Stamp::of(state, alert.changed),
            etag: etag(state, alert.changed),
        }
    }
}

/// The recorded shortage of a free-space alert, or `None` if it is resolved.
fn low_space(state: &State, alert: &alert::Alert) -> Option<LowSpace> {
    match (alert.kind, alert.subject) {
        (alert::Kind::FreeSpaceLow, ObjectRef::StorePoint(id)) if alert.is_firing() => state.store_points().get(id)?.low_space,
        _ => None,
    }
}

fn remedy_text(state: &State, alert: &alert::Alert) -> String {
    let line = |step: &alert::Step| match step.command_for(state, alert.subject) {
        Some(command) => format!("{} `{command}`", step.text),
        None => step.text.to_owned(),
    };
    alert.kind.steps_for(state, alert.subject).map(line).collect::<Vec<_>>().join("\n")
}

/// The server of the subject, and its directory there.
fn location_of(state: &State, subject: ObjectRef) -> (Option<ServerId>, Option<String>) {
    match subject {
        ObjectRef::Server(server) => (Some(server), None),
        ObjectRef::StorePoint(id) => state
            .store_points()
            .get(id)
            .map_or((None, None), |row| (Some(row.server), Some(row.path.child(&row.directory).to_string()))),
        _ => (None, None),
    }
}

impl From<alert::Severity> for AlertSeverity {
    fn from(severity: alert::Severity) -> Self {
        match severity {
            alert::Severity::Warning => Self::Warning,
            alert::Severity::Critical => Self::Critical,
        }
    }
}

impl From<alert::Condition> for AlertCondition {
    fn from(condition: alert::Condition) -> Self {
        match condition {
            alert::Condition::Firing { since } => Self::Firing { since: rfc3339(since) },
            alert::Condition::Resolved { since, at } => Self::Resolved { since: rfc3339(since), at: rfc3339(at) },
        }
    }
}

/// Selects the alerts to acknowledge: either by ID, or all open, unacknowledged alerts that match a filter.
#[omit_none(refuse_null)]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct AcknowledgeAlerts {
    /// IDs of 1 to 1,000 alerts.
    pub ids: Option<Vec<u64>>,
    /// A single filter condition, as in the list of alerts: `field=value` for equality or `field~value` for a substring, for
    /// example `subject=server:3` or `kind=store_point_offline`. An empty string matches all alerts.
    pub filter: Option<String>,
    /// Note on the alerts: at most 4,096 characters, by default empty. An existing note cannot be replaced: the request fails if
    /// an alert selected by ID has a different one. If an alert was acknowledged without a note, the note is added, with its
    /// author and time. Alerts selected by a filter are skipped if they have been acknowledged in the meantime.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub note: String,
}

/// The alerts selected by a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AlertSelection {
    Ids(Vec<AlertId>),
    /// All open, unacknowledged alerts that match a filter.
    Filter(String),
}

impl AcknowledgeAlerts {
    pub fn selection(&self) -> Result<AlertSelection, FieldError> {
        match (&self.ids, &self.filter) {
            (Some(ids), None) => Ok(AlertSelection::Ids(ids.iter().copied().map(AlertId).collect())),
            (None, Some(filter)) => Ok(AlertSelection::Filter(filter.clone())),
            (None, None) => Err(FieldError::new("/ids", "is required unless filter is given")),
            (Some(_), Some(_)) => Err(FieldError::new("/filter", "cannot be combined with ids")),
        }
    }

    /// `alerts` are the alerts that were selected by ID or matched the filter.
    pub fn command(self, alerts: Vec<AlertId>) -> Command {
        let unnoted_only = self.filter.is_some();
        Command::Alert(alert::Command::Acknowledge { alerts, note: self.note, unnoted_only })
    }
}

/// Result of acknowledging alerts.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Acknowledged {
    /// The updated alerts; empty if no alert matched the filter.
    pub alerts: Vec<Alert>,
    /// IDs of the alerts that had already been acknowledged and were not changed.
    pub acknowledged_before: Vec<u64>,
}

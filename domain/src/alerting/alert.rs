//! An alert: a problem that an operator should know about.
//!
//! Whether an alert fires depends on the state alone ([`alert_status`]). The decision that causes or ends the problem also raises
//! or resolves the alert. Acknowledgement by an operator is independent of that. An alert stays open until it is both resolved
//! and acknowledged. If the same problem comes back later, it is a new alert.

mod alert_status;
mod catalogue;
mod display;
mod flapping;
mod mute;
mod noun;
mod reason;
pub mod remedy;
mod update;

use serde::{Deserialize, Serialize};

use crate::{
    actor::Actor,
    alert_settings,
    decision::{Outcome, Reply},
    draft::Draft,
    encoding::{Encoded, Kind as EncodingKind},
    level::Level,
    notification,
    nouns::{AlertId, ObjectRef},
    rejection::{FieldFault, Rejection},
    state::{Stamp, State, advance_past},
    table::Row,
    text::Text,
    time::Timestamp,
};

pub use alert_status::{AlertStatus, alert_status};
pub(crate) use catalogue::parents;
pub use catalogue::{Check, Entry, Kind, Situation, Step};
pub use flapping::{CALM_MS, FLAPPING_FIRINGS, Series};
pub use mute::{MUTE_SECONDS_MAX, Mute};
pub use reason::Reason;
pub(crate) use update::{
    ARCHIVE_KINDS, add_to_incident, archive_changed, archives_changed, authority_changed, backups_changed, certificates_changed,
    channel_changed, device_group_changed, growth_changed, identity_provider_changed, is_firing, lockouts_changed,
    mirrors_changed, nodes_changed, object_limit_changed, raise_incident, repository_changed, server_changed, server_changed_in,
    space_changed, store_point_changed, trash_lock_changed, unknown_copies_changed, upgrade_changed,
};

/// The maximum number of alerts in one command.
pub const ACKNOWLEDGED_MAX: u32 = 1_000;

/// A problem that an operator should know about.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Alert {
    pub id: AlertId,
    pub kind: Kind,
    pub severity: Severity,
    /// The affected object.
    pub subject: ObjectRef,
    /// The problem in one line, with the name that the subject had when the alert fired.
    pub text: String,
    /// The current reason, or the last one if the alert is resolved.
    pub reason: Reason,
    /// How much of the subject is affected: the worst extent since the alert last fired.
    pub extent: Extent,
    pub condition: Condition,
    /// How often it has fired.
    pub occurrences: u32,
    /// The object that inhibits the alert: another alert with the cause, or a server in maintenance.
    pub inhibited_by: Option<ObjectRef>,
    /// Cleared when the alert fires again or gets worse.
    pub acknowledgement: Option<Acknowledgement>,
    /// Cleared when the alert gets worse, but not when the time has passed. From feature level 5 on, like the two fields below.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub mute: Option<Mute>,
    /// The firings that led up to the last one at short intervals.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub series: Option<Series>,
    /// When it ceased to be covered since it last fired. The delay before a notification starts again then.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub uncovered_at: Option<Timestamp>,
    /// The time at which it first fired, and the actor that caused it.
    pub created: Stamp,
    /// The time and actor of the last change.
    pub changed: Stamp,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Severity {
    /// Needs attention.
    Warning,
    /// Backups or restores fail, or data is at risk.
    Critical,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Extent {
    /// Part of it still works, for instance a store point that can be read.
    Partial,
    /// All of it is affected.
    Whole,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Condition {
    Firing {
        since: Timestamp,
    },
    Resolved {
        /// When it last fired.
        since: Timestamp,
        at: Timestamp,
    },
}

impl Condition {
    /// When the alert last fired.
    pub const fn since(self) -> Timestamp {
        match self {
            Self::Firing { since } | Self::Resolved { since, .. } => since,
        }
    }
}

/// How bad an alert is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Impact {
    pub severity: Severity,
    pub extent: Extent,
}

impl Impact {
    /// Whether it is worse in any respect.
    pub fn exceeds(self, other: Self) -> bool {
        self.severity > other.severity || self.extent > other.extent
    }

    #[must_use]
    pub fn worst(self, other: Self) -> Self {
        Self { severity: self.severity.max(other.severity), extent: self.extent.max(other.extent) }
    }
}

/// An acknowledgement by an operator.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Acknowledgement {
    pub by: Actor,
    pub at: Timestamp,
    pub note: Text,
}

impl Encoded for Alert {
    const KIND: EncodingKind = EncodingKind::Alert;
}

impl Row for Alert {
    type Id = AlertId;
    type Key = (Kind, ObjectRef);
    fn id(&self) -> AlertId {
        self.id
    }
    fn key(&self) -> Option<(Kind, ObjectRef)> {
        self.is_open().then_some((self.kind, self.subject))
    }
}

impl Alert {
    pub const fn is_firing(&self) -> bool {
        matches!(self.condition, Condition::Firing { .. })
    }

    pub const fn impact(&self) -> Impact {
        Impact { severity: self.severity, extent: self.extent }
    }

    /// Whether it is unresolved or unacknowledged. At most one alert of each kind and subject is open.
    pub const fn is_open(&self) -> bool {
        self.is_firing() || self.acknowledgement.is_none()
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Command {
    Acknowledge {
        /// At most [`ACKNOWLEDGED_MAX`].
        alerts: Vec<AlertId>,
        /// Not validated yet.
        note: String,
        /// Skips alerts that are acknowledged already, whatever their note says. For requests that select alerts by a filter
        /// instead of by id.
        unnoted_only: bool,
    },
    /// Stop the notifications of open alerts for a time. From feature level 5 on, like the command below.
    Mute {
        /// At most [`ACKNOWLEDGED_MAX`].
        alerts: Vec<AlertId>,
        duration_seconds: u64,
    },
    Unmute {
        /// At most [`ACKNOWLEDGED_MAX`].
        alerts: Vec<AlertId>,
    },
}

/// Each event lists at least one alert. All consequences of one cause are in one event.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Event {
    /// They started to fire, or fire again.
    Raised {
        alerts: Vec<Raised>,
    },
    Resolved {
        alerts: Vec<AlertId>,
    },
    /// They are inhibited by another object than before.
    #[serde(rename = "covered")]
    Covered {
        alerts: Vec<Covered>,
    },
    /// They now affect the whole subject. Acknowledgements are cleared.
    Worsened {
        alerts: Vec<AlertId>,
    },
    /// They have another reason. If it is a worse one, acknowledgements are cleared.
    #[serde(rename = "explained")]
    Explained {
        alerts: Vec<Explained>,
    },
    /// They were acknowledged, or a note was added to an acknowledgement without one.
    Acknowledged {
        alerts: Vec<AlertId>,
        note: Text,
    },
    /// From feature level 5 on, like the event below.
    Muted {
        alerts: Vec<AlertId>,
        until: Timestamp,
    },
    Unmuted {
        alerts: Vec<AlertId>,
    },
    /// The text lists other objects than before. From feature level 7 on.
    Reworded {
        alert: AlertId,
        text: String,
    },
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Raised {
    pub alert: AlertId,
    /// See [`Alert::kind`].
    pub kind: Kind,
    /// See [`Alert::severity`].
    pub severity: Severity,
    /// See [`Alert::subject`].
    pub subject: ObjectRef,
    /// See [`Alert::text`].
    pub text: String,
    /// See [`Alert::reason`].
    pub reason: Reason,
    /// See [`Alert::extent`].
    pub extent: Extent,
    /// See [`Alert::inhibited_by`].
    pub inhibited_by: Option<ObjectRef>,
}

/// An alert whose inhibiting object changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Covered {
    pub alert: AlertId,
    /// `None` if the alert is no longer inhibited. Its acknowledgement is cleared then.
    pub by: Option<ObjectRef>,
}

/// An alert whose reason changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Explained {
    pub alert: AlertId,
    /// See [`Alert::reason`].
    pub reason: Reason,
}

pub(crate) fn decide(draft: &mut Draft<'_>, command: &Command) -> Outcome {
    match command {
        Command::Acknowledge { alerts, note, unnoted_only } => acknowledge(draft, alerts, note, *unnoted_only),
        Command::Mute { alerts, duration_seconds } => mute::mute(draft, alerts, *duration_seconds),
        Command::Unmute { alerts } => mute::unmute(draft, alerts),
    }
}

/// A note is never overwritten: another actor that acknowledges the same alert with another note gets an error. An
/// acknowledgement without a note can be replaced, also by another actor. With `unnoted_only`, alerts that were acknowledged
/// meanwhile are skipped and the others are acknowledged.
fn acknowledge(draft: &mut Draft<'_>, alerts: &[AlertId], note: &str, unnoted_only: bool) -> Outcome {
    let invalid = |fault| Rejection::InvalidField { field: "alerts".into(), fault };
    let note = Text::parse_at(draft.state().level(), "note", note, None)?;
    let first = *alerts.first().ok_or_else(|| invalid(FieldFault::Empty))?;
    if alerts.len() > ACKNOWLEDGED_MAX as usize {
        return Err(invalid(FieldFault::TooMany { entries_max: ACKNOWLEDGED_MAX }));
    }
    let mut newly_acknowledged = Vec::new();
    for id in alerts {
        let alert = draft.state().alerts().get(*id).ok_or(Rejection::NotFound { object: (*id).into() })?;
        match &alert.acknowledgement {
            Some(current) if unnoted_only || note.as_str().is_empty() || note == current.note => {}
            Some(current) if !current.note.as_str().is_empty() => {
                return Err(Rejection::AlreadyAcknowledged { alert: *id, by: current.by, at: current.at });
            }
            _ if newly_acknowledged.contains(id) => {}
            _ => newly_acknowledged.push(*id),
        }
    }
    let Some(noted) = newly_acknowledged.first().copied() else { return Ok(Reply::unchanged(first)) };
    // Only an operator can end the alert of an incident.
    let table = draft.state().alerts();
    let is_incident = |id: &AlertId| table.get(*id).is_some_and(|alert| alert.kind.is_incident() && alert.is_firing());
    let incidents: Vec<_> = newly_acknowledged.iter().copied().filter(is_incident).collect();
    if !incidents.is_empty() {
        draft.emit(Event::Resolved { alerts: incidents }.into());
    }
    draft.emit(Event::Acknowledged { alerts: newly_acknowledged, note }.into());
    Ok(Reply::changed(noted))
}

pub(crate) fn evolve(state: &mut State, event: &Event, stamp: Stamp) {
    match event {
        Event::Raised { alerts } => alerts.iter().for_each(|raised| raise(state, raised, stamp)),
        Event::Resolved { alerts } => change(state, alerts, stamp, |alert| {
            alert.condition = Condition::Resolved { since: alert.condition.since(), at: stamp.at };
        }),
        Event::Covered { alerts } => {
            let is_recorded = state.level() >= Level::FIFTH;
            for Covered { alert, by } in alerts {
                change(state, &[*alert], stamp, |alert| {
                    alert.inhibited_by = *by;
                    alert.uncovered_at = (is_recorded && by.is_none()).then_some(stamp.at);
                    // Low space was known before its server went offline, so the acknowledgement is kept.
                    let is_kept = by.is_some() || alert.kind == Kind::FreeSpaceLow;
                    alert.acknowledgement = alert.acknowledgement.take().filter(|_| is_kept);
                });
            }
        }
        Event::Worsened { alerts } => change(state, alerts, stamp, |alert| {
            alert.extent = Extent::Whole;
            (alert.acknowledgement, alert.mute) = (None, None);
        }),
        Event::Explained { alerts } => {
            for Explained { alert, reason } in alerts {
                let graded = state.alerts().get(*alert).filter(|_| reason.severity().is_some());
                let severity = graded.map(|alert| alert_settings::severity(state, alert.kind, *reason));
                let silenced = graded.filter(|alert| alert.acknowledgement.is_some() || alert.is_muted(stamp.at));
                if let Some(before) = silenced.map(|alert| alert.severity).filter(|before| severity > Some(*before)) {
                    notification::repeat_above(state, *alert, before);
                }
                change(state, &[*alert], stamp, |alert| {
                    alert.reason = *reason;
                    let severity = severity.unwrap_or(alert.severity);
                    if severity > alert.severity {
                        (alert.acknowledgement, alert.mute) = (None, None);
                    }
                    alert.severity = severity;
                });
            }
        }
        Event::Acknowledged { alerts, note } => change(state, alerts, stamp, |alert| {
            alert.acknowledgement = Some(Acknowledgement { by: stamp.by, at: stamp.at, note: note.clone() });
        }),
        Event::Muted { alerts, until } => {
            change(state, alerts, stamp, |alert| alert.mute = Some(Mute { by: stamp.by, until: *until }));
        }
        Event::Unmuted { alerts } => change(state, alerts, stamp, |alert| alert.mute = None),
        Event::Reworded { alert, text } => change(state, &[*alert], stamp, |alert| alert.text.clone_from(text)),
    }
}

fn raise(state: &mut State, raised: &Raised, stamp: Stamp) {
    advance_past(&mut state.header.next.alert, raised.alert.0);
    let before = state.tables.alerts.get(raised.alert);
    let (occurrences, created) = before.map_or((0, stamp), |alert| (alert.occurrences, alert.created));
    let Raised { alert, kind, severity, subject, text, reason, extent, inhibited_by } = raised.clone();
    // The extent of a covered alert says nothing about its subject.
    let is_worse = |before: &Alert| inhibited_by.is_none() && Impact { severity, extent }.exceeds(before.impact());
    let mute = before.filter(|before| !is_worse(before)).and_then(|before| before.mute);
    let is_counted = state.level() >= Level::FIFTH && inhibited_by.is_none();
    let series = before.filter(|_| is_counted).and_then(|before| before.continued_series(stamp.at));
    state.tables.alerts.put(Alert {
        id: alert,
        kind,
        severity,
        subject,
        text,
        reason,
        extent,
        condition: Condition::Firing { since: stamp.at },
        occurrences: occurrences.saturating_add(1),
        inhibited_by,
        acknowledgement: None,
        mute,
        series,
        uncovered_at: None,
        created,
        changed: stamp,
    });
}

fn change(state: &mut State, alerts: &[AlertId], stamp: Stamp, change: impl Fn(&mut Alert)) {
    for alert in alerts {
        state.tables.alerts.change(*alert, |alert| {
            change(alert);
            alert.changed = stamp;
        });
    }
}

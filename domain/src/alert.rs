//! An alert: a problem that an operator should know about.
//!
//! Whether an alert fires depends on the state alone ([`alert_status`]). The decision that causes or ends the problem also raises
//! or resolves the alert. Acknowledgement by an operator is independent of that. An alert stays open until it is both resolved
//! and acknowledged. If the same problem comes back later, it is a new alert.

mod alert_status;
mod display;
mod noun;
mod update;

use serde::{Deserialize, Serialize};

use crate::{
    actor::Actor,
    decision::{Outcome, Reply},
    draft::Draft,
    encoding::{Encoded, Kind as EncodingKind},
    nouns::{AlertId, ObjectRef},
    rejection::{FieldFault, Rejection},
    state::{Stamp, State, advance_past},
    store_point::OfflineReason,
    table::Row,
    text::Text,
    time::Timestamp,
};

pub use alert_status::{AlertStatus, alert_status};
pub(crate) use update::{
    authority_changed, backups_changed, certificates_changed, device_group_changed, raise_incident, server_changed,
    server_changed_in, space_changed, store_point_changed, upgrade_changed,
};

/// The maximum number of alerts in one acknowledgement.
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
    /// The time at which it first fired, and the actor that caused it.
    pub created: Stamp,
    /// The time and actor of the last change.
    pub changed: Stamp,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Kind {
    StorePointOffline,
    ServerOffline,
    /// All servers of a destination are offline.
    DestinationOffline,
    /// A server runs another version than the authority nodes.
    VersionConflict,
    /// The projection that a server stores does not match the authority's.
    ProjectionMismatch,
    /// The free space of a store point's file system is below a threshold of the destination.
    FreeSpaceLow,
    /// An upgrade has stopped because a machine could not switch. From feature level 3 on, like the kind below.
    UpgradeFailed,
    /// All machines run a release, and the upgrade waits to be finalized.
    UpgradeInstalled,
    /// The upgrade of a device group has failed on too many devices.
    DeviceUpgradePaused,
    /// No backup was stored in time. From feature level 5 on, like the kinds below.
    BackupOverdue,
    /// No backup was verified in time.
    BackupUnverified,
    /// The nodes were started from older copies of their data. It fires until it is acknowledged.
    HistoryLost,
    /// The certificate of at least one machine expires soon.
    CertificateExpiring,
    /// The certificate authority expires soon.
    CaExpiring,
    /// A second process with a copy of a machine's data directory was refused. It fires until it is acknowledged.
    ClonedDirectory,
}

impl Kind {
    /// Whether its alerts record something that happened, instead of following from the state.
    pub const fn is_incident(self) -> bool {
        matches!(self, Self::HistoryLost | Self::ClonedDirectory)
    }

    /// The severity of alerts whose reason does not determine it.
    pub const fn severity(self) -> Severity {
        match self {
            Self::StorePointOffline
            | Self::ServerOffline
            | Self::DestinationOffline
            | Self::ProjectionMismatch
            | Self::UpgradeFailed
            | Self::BackupOverdue
            | Self::ClonedDirectory
            | Self::HistoryLost => Severity::Critical,
            Self::BackupUnverified
            | Self::CertificateExpiring
            | Self::CaExpiring
            | Self::VersionConflict
            | Self::FreeSpaceLow
            | Self::UpgradeInstalled
            | Self::DeviceUpgradePaused => Severity::Warning,
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Severity {
    /// Needs attention.
    Warning,
    /// Backups or restores fail, or data is at risk.
    Critical,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Reason {
    /// A store point cannot be used, for the reason that its server reported.
    Unusable(OfflineReason),
    /// The server of a store point does not answer.
    ServerSilent,
    /// A server does not answer.
    Silent,
    /// No server of a destination answers.
    AllServersSilent,
    /// The authority nodes run another version than a server.
    VersionDiffers,
    /// The server computed another digest of its projection than the authority.
    DigestDiffers,
    /// Free space is below the destination's warning threshold.
    SpaceLow,
    /// Free space is below the destination's critical threshold.
    SpaceCritical,
    /// A machine could not switch to another version.
    MachineFailed,
    /// The upgrade can be finalized.
    NotFinalized,
    /// Too many devices could not install a release.
    DevicesFailed,
    /// The last backup or verification is too old, or there is none.
    Overdue,
    /// A storage server has read records that the ledger lacks.
    OlderCopy,
    /// A certificate expires within 30 days.
    ExpiresSoon,
    /// A certificate expires within 7 days, or has expired.
    ExpiryImminent,
    /// Two processes of a machine ran at the same time.
    SecondProcess,
}

impl Reason {
    /// The severity, or `None` if it depends on the kind of the alert only.
    pub const fn severity(self) -> Option<Severity> {
        match self {
            Self::SpaceLow | Self::ExpiresSoon => Some(Severity::Warning),
            Self::SpaceCritical | Self::ExpiryImminent => Some(Severity::Critical),
            Self::Unusable(_)
            | Self::ServerSilent
            | Self::Silent
            | Self::AllServersSilent
            | Self::VersionDiffers
            | Self::DigestDiffers
            | Self::MachineFailed
            | Self::NotFinalized
            | Self::DevicesFailed
            | Self::Overdue
            | Self::SecondProcess
            | Self::OlderCopy => None,
        }
    }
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

/// A note is never overwritten: another actor that acknowledges the same alert with another note gets an error. An
/// acknowledgement without a note can be replaced, also by another actor. With `unnoted_only`, alerts that were acknowledged
/// meanwhile are skipped and the others are acknowledged.
pub(crate) fn decide(draft: &mut Draft<'_>, command: &Command) -> Outcome {
    let Command::Acknowledge { alerts, note, unnoted_only } = command;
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
            Some(current) if *unnoted_only || note.as_str().is_empty() || note == current.note => {}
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
            for Covered { alert, by } in alerts {
                change(state, &[*alert], stamp, |alert| {
                    alert.inhibited_by = *by;
                    // Low space was known before its server went offline, so the acknowledgement is kept.
                    let is_kept = by.is_some() || alert.kind == Kind::FreeSpaceLow;
                    alert.acknowledgement = alert.acknowledgement.take().filter(|_| is_kept);
                });
            }
        }
        Event::Worsened { alerts } => change(state, alerts, stamp, |alert| {
            alert.extent = Extent::Whole;
            alert.acknowledgement = None;
        }),
        Event::Explained { alerts } => {
            for Explained { alert, reason } in alerts {
                change(state, &[*alert], stamp, |alert| {
                    alert.reason = *reason;
                    let severity = reason.severity().unwrap_or(alert.severity);
                    if severity > alert.severity {
                        alert.acknowledgement = None;
                    }
                    alert.severity = severity;
                });
            }
        }
        Event::Acknowledged { alerts, note } => change(state, alerts, stamp, |alert| {
            alert.acknowledgement = Some(Acknowledgement { by: stamp.by, at: stamp.at, note: note.clone() });
        }),
    }
}

fn raise(state: &mut State, raised: &Raised, stamp: Stamp) {
    advance_past(&mut state.header.next.alert, raised.alert.0);
    let before = state.tables.alerts.get(raised.alert);
    let (occurrences, created) = before.map_or((0, stamp), |alert| (alert.occurrences, alert.created));
    let Raised { alert, kind, severity, subject, text, reason, extent, inhibited_by } = raised.clone();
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

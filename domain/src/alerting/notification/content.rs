//! What a message says. It is copied from the alerts, so that every attempt sends the same.

use std::{fmt, iter};

use serde::{Deserialize, Serialize};

use crate::{
    alert::{self, Alert, Condition, Kind, Reason, Severity, Situation, Step},
    device_protection::DeviceNames,
    excerpt::Excerpt,
    level::Level,
    nouns::{AlertId, ObjectRef},
    state::State,
    wording,
};

/// Longer texts of alerts are cut, so that every message fits into a decision.
const TEXT_CHARACTERS_MAX: usize = 300;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Content {
    pub topic: Topic,
    /// The alert that the message is about. In a summary, the first of the most severe ones.
    pub cause: AlertSnapshot,
    /// The server and the destination of the cause's subject, for the commands of the remedy.
    pub parents: Vec<ObjectRef>,
    /// The firing alerts that the cause covers, directly or through another alert.
    pub covered: Excerpt<AlertSnapshot>,
    /// In a summary: the further alerts with this topic. Empty unless too many were due for a message each.
    pub others: Excerpt<AlertSnapshot>,
    /// The start of links, without a trailing slash.
    pub base_url: Option<String>,
    /// The conditions of the remedy's steps that could not work. From feature level 7 on.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unmet_conditions: Vec<Vec<Situation>>,
    /// The devices with backups on the storage that the cause is about. From feature level 7 on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub affected_devices: Option<DeviceNames>,
}

impl Content {
    /// The remedy as it was when the message was enqueued.
    #[doc(hidden)]
    pub fn steps(&self) -> impl Iterator<Item = &'static Step> {
        let can_work = |step: &&Step| self.unmet_conditions.iter().all(|unmet| unmet != step.situations);
        self.cause.kind.entry().remedy.iter().filter(can_work)
    }
}

/// Why a message is sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Topic {
    Firing,
    /// The alert fires again and again. It can be resolved at the moment.
    Flapping,
    Worsened,
    Reminder,
    Resolved,
}

/// An alert at the time of a message. [`Alert`] describes the fields.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct AlertSnapshot {
    pub id: AlertId,
    pub kind: Kind,
    pub severity: Severity,
    pub subject: ObjectRef,
    pub subject_name: Option<String>,
    pub text: String,
    pub reason: Reason,
    pub condition: Condition,
    pub occurrences: u32,
    /// From feature level 6 on.
    #[serde(default, skip_serializing_if = "Location::is_empty")]
    pub location: Location,
}

/// The names that tell a reader where the subject of an alert is.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Location {
    pub server: Option<String>,
    /// The directory of a store point.
    pub path: Option<String>,
    pub destination: Option<String>,
    pub site: Option<String>,
}

impl Location {
    fn of(state: &State, subject: ObjectRef) -> Self {
        let objects: Vec<_> = iter::once(subject).chain(alert::parents(state, subject)).collect();
        let path = objects.iter().find_map(|object| match object {
            ObjectRef::StorePoint(id) => state.store_points().get(*id).map(|store_point| cut(&store_point.path.to_string())),
            _ => None,
        });
        let server = objects.into_iter().find(|object| matches!(object, ObjectRef::Server(_)));
        let place = state.place_of(subject);
        Self {
            server: server.and_then(|server| state.name_of(server)),
            path,
            destination: place.destination.and_then(|destination| state.name_of(destination.into())),
            site: place.site.and_then(|site| state.name_of(site.into())),
        }
    }

    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// The known parts, each with the name of its field.
    pub fn parts(&self) -> impl Iterator<Item = (&'static str, &str)> {
        let parts = [("server", &self.server), ("path", &self.path), ("destination", &self.destination), ("site", &self.site)];
        parts.into_iter().filter_map(|(name, value)| Some((name, value.as_deref()?)))
    }
}

fn cut(text: &str) -> String {
    text.chars().take(TEXT_CHARACTERS_MAX).collect()
}

impl AlertSnapshot {
    pub fn of(state: &State, alert: &Alert) -> Self {
        Self {
            id: alert.id,
            kind: alert.kind,
            severity: alert.severity,
            subject: alert.subject,
            subject_name: state.name_of(alert.subject).as_deref().map(cut),
            text: cut(&alert.text),
            reason: alert.reason,
            condition: alert.condition,
            occurrences: alert.occurrences,
            location: if state.level() >= Level::SIXTH { Location::of(state, alert.subject) } else { Location::default() },
        }
    }

    /// The snapshot for a list. Only its server is named, so that the largest message fits into a decision.
    pub(crate) fn listed(state: &State, alert: &Alert) -> Self {
        let snapshot = Self::of(state, alert);
        Self { location: Location { server: snapshot.location.server, ..Location::default() }, ..snapshot }
    }
}

impl Topic {
    pub const fn code(self) -> &'static str {
        match self {
            Self::Firing => "firing",
            Self::Flapping => "flapping",
            Self::Worsened => "worsened",
            Self::Reminder => "reminder",
            Self::Resolved => "resolved",
        }
    }
}

impl fmt::Display for Content {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}, {}", self.topic.code(), wording::named(self.cause.id, &self.cause.text))?;
        if !self.covered.is_empty() {
            write!(f, ", covers {}", self.covered.total())?;
        }
        if !self.others.is_empty() {
            write!(f, ", and {} more", self.others.total())?;
        }
        Ok(())
    }
}

//! What a message says. It is copied from the alerts, so that every attempt sends the same.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::{
    alert::{Alert, Condition, Kind, Reason, Severity},
    excerpt::Excerpt,
    nouns::{AlertId, ObjectRef},
    state::State,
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
}

impl AlertSnapshot {
    pub fn of(state: &State, alert: &Alert) -> Self {
        let cut = |text: &str| text.chars().take(TEXT_CHARACTERS_MAX).collect::<String>();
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
        }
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
        write!(f, "{}, {} “{}”", self.topic.code(), self.cause.id, self.cause.text)?;
        if !self.covered.is_empty() {
            write!(f, ", covers {}", self.covered.total())?;
        }
        if !self.others.is_empty() {
            write!(f, ", and {} more", self.others.total())?;
        }
        Ok(())
    }
}

//! The catalogue of the kinds of alerts.

use bursar_domain::alert::{Kind, Step};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::AlertSeverity;

/// All kinds of alerts.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct AlertKinds {
    /// The kinds. New ones are added at the end.
    pub items: Vec<AlertKind>,
}

/// A kind of alert.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct AlertKind {
    /// Stable code, as in the `kind` of an alert.
    pub kind: String,
    /// Name in the settings.
    pub name: String,
    /// Text of its alerts, with placeholders in capitals.
    pub text: String,
    /// Default severity. The reason of an alert can make it critical.
    pub severity: AlertSeverity,
    /// Whether its alerts record something that happened. They fire until they are acknowledged.
    pub incident: bool,
    /// Default threshold in milliseconds; null if the settings of the kind have none.
    pub threshold_ms: Option<u64>,
    /// When its alerts fire.
    pub cause: String,
    /// What does not work, or is at risk.
    pub effects: String,
    /// Steps of the remedy, in order.
    pub remedy: Vec<RemedyStep>,
}

/// A step of the remedy of a kind of alert.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct RemedyStep {
    /// What to check or do.
    pub text: String,
    /// Command that fixes the problem or shows its details, with placeholders in capitals; null if there is none.
    pub command: Option<String>,
    /// Whether the authority checks the step in the remedy of an alert.
    pub checked: bool,
}

impl AlertKinds {
    /// The catalogue of this program.
    pub fn all() -> Self {
        Self { items: Kind::ALL.iter().copied().map(AlertKind::from).collect() }
    }
}

impl AlertKind {
    /// When an alert of this kind ends, as a clause.
    pub const fn ending(&self) -> &'static str {
        if self.incident { "when it is acknowledged" } else { "when its cause is gone" }
    }
}

impl From<Kind> for AlertKind {
    fn from(kind: Kind) -> Self {
        let entry = kind.entry();
        let step = |step: &Step| RemedyStep {
            text: step.text.into(),
            command: step.command.map(str::to_owned),
            checked: step.check.is_some(),
        };
        Self {
            kind: kind.code().into(),
            name: entry.name.into(),
            text: entry.text.into(),
            severity: entry.severity.into(),
            incident: entry.is_incident,
            threshold_ms: entry.threshold_ms,
            cause: entry.cause.into(),
            effects: entry.effects.into(),
            remedy: entry.remedy.iter().map(step).collect(),
        }
    }
}

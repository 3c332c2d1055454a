//! The settings of the kinds of alerts, and mutes.

use bursar_domain::{
    AlertId, Command, State,
    alert::{self, Kind, Severity},
    alert_settings::{self, Change, Settings},
};
use bursar_wire_macros::omit_none;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::alerts::{Alert, AlertSeverity};

/// The effective settings of a kind of alert.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct AlertSettings {
    /// Kind of the alerts, for instance `store_point_offline`.
    pub kind: String,
    /// Name of the kind for people.
    pub name: String,
    /// Whether the list of alerts shows the kind when it has no filter.
    pub overview: bool,
    /// Whether mail channels get the alerts.
    pub email: bool,
    /// Whether webhooks get the alerts.
    pub webhook: bool,
    /// Severity of new alerts. A critical reason, such as a full disk, makes an alert critical in any case.
    pub severity: AlertSeverity,
    /// How long an alert fires before it is notified, in milliseconds.
    pub delay_ms: u64,
    /// Time between reminders of an unacknowledged critical alert, in milliseconds; 0 means never.
    pub reminder_ms: u64,
    /// Threshold above which the alert fires, in milliseconds; null if the kind has none.
    pub threshold_ms: Option<u64>,
}

/// The settings of all kinds of alerts.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct AlertSettingsList {
    /// One item for each kind.
    pub items: Vec<AlertSettings>,
}

impl AlertSettings {
    pub fn of(state: &State, kind: Kind) -> Self {
        let Settings { overview, email, webhook, severity, delay_ms, reminder_ms, threshold_ms } =
            alert_settings::of(state, kind);
        Self {
            kind: kind.code().into(),
            name: kind.entry().name.into(),
            overview,
            email,
            webhook,
            severity: severity.unwrap_or(kind.severity()).into(),
            delay_ms,
            reminder_ms,
            threshold_ms,
        }
    }
}

/// Changes to the settings of a kind of alert. Fields that are absent or null keep their values.
#[omit_none]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ConfigureAlerts {
    /// Whether fields that are absent or null return to their defaults instead.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub reset: bool,
    /// Whether the list of alerts shows the kind when it has no filter.
    pub overview: Option<bool>,
    /// Whether mail channels get the alerts.
    pub email: Option<bool>,
    /// Whether webhooks get the alerts.
    pub webhook: Option<bool>,
    /// Severity of new alerts.
    pub severity: Option<AlertSeverity>,
    /// How long an alert fires before it is notified, in milliseconds: at most 30 days.
    pub delay_ms: Option<u64>,
    /// Time between reminders, in milliseconds: 1 minute to 30 days, or 0 for never.
    pub reminder_ms: Option<u64>,
    /// Threshold above which the alert fires, in milliseconds: 1 second to 30 days. Only for kinds that have one.
    pub threshold_ms: Option<u64>,
}

impl ConfigureAlerts {
    pub fn command(self, kind: Kind) -> Command {
        let Self { reset, overview, email, webhook, severity, delay_ms, reminder_ms, threshold_ms } = self;
        let severity = severity.map(|severity| match severity {
            AlertSeverity::Warning => Severity::Warning,
            AlertSeverity::Critical => Severity::Critical,
        });
        let change = Change { reset, overview, email, webhook, severity, delay_ms, reminder_ms, threshold_ms };
        alert_settings::Command::Configure { kind, change }.into()
    }
}

/// Alerts that send no notifications for a time.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct MuteAlerts {
    /// IDs of 1 to 1,000 alerts. Closed ones are skipped.
    pub ids: Vec<u64>,
    /// Duration of the mute, in seconds: 1 second to 30 days.
    pub for_seconds: u64,
}

impl MuteAlerts {
    pub fn command(&self) -> Command {
        alert::Command::Mute { alerts: self.ids.iter().copied().map(AlertId).collect(), duration_seconds: self.for_seconds }
            .into()
    }
}

/// Alerts whose mute ends.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct UnmuteAlerts {
    /// IDs of 1 to 1,000 alerts.
    pub ids: Vec<u64>,
}

impl UnmuteAlerts {
    pub fn command(&self) -> Command {
        alert::Command::Unmute { alerts: self.ids.iter().copied().map(AlertId).collect() }.into()
    }
}

/// Result of muting or unmuting alerts.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct MutedAlerts {
    /// The alerts of the request.
    pub alerts: Vec<Alert>,
}

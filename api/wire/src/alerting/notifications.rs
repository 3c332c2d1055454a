//! The general settings of notifications, and the messages in the outbox.

use bursar_domain::{
    Command, State, Timestamp,
    alert_settings::{self, General},
    channel::Channel,
    notification::{self, AlertSnapshot, Status},
    text::{Email, Text},
};
use bursar_wire_macros::{AsStr, omit_none};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::{
    alerts::AlertSeverity,
    objects::{NamedObject, Stamp},
    times::rfc3339,
};

/// The settings of all notifications.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct NotificationSettings {
    /// Whether messages are sent. Alerts are recorded in any case.
    pub enabled: bool,
    /// Start of the links in messages; null if it is not set.
    pub base_url: Option<String>,
}

impl NotificationSettings {
    pub fn of(state: &State) -> Self {
        let General { enabled, base_url } = alert_settings::general(state);
        Self { enabled, base_url }
    }
}

/// Changes to the settings of all notifications. Fields that are absent or null keep their values.
#[omit_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ConfigureNotifications {
    /// Whether messages are sent.
    pub enabled: Option<bool>,
    /// URL at which recipients reach the console, without `/console`, for instance `https://bursar.example:4285`. An empty string removes it.
    pub base_url: Option<String>,
}

impl ConfigureNotifications {
    pub fn command(self) -> Command {
        alert_settings::Command::ConfigureGeneral { enabled: self.enabled, base_url: self.base_url }.into()
    }
}

/// A message in the outbox.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Notification {
    /// ID of the message.
    pub id: u64,
    /// Channel that sends the message.
    pub channel: NamedObject,
    /// Idempotency key: the same in every attempt.
    pub key: String,
    /// Addresses of the recipients; empty for a webhook.
    pub recipients: Vec<String>,
    /// Why the message is sent: `firing`, `flapping`, `worsened`, `reminder` or `resolved`.
    pub topic: String,
    /// Alert that the message is about.
    pub alert: NotifiedAlert,
    /// The first 100 alerts that it covers.
    pub covered: Vec<NotifiedAlert>,
    /// Number of alerts that it covers.
    pub covered_total: u64,
    /// In a summary, the first 100 further alerts.
    pub others: Vec<NotifiedAlert>,
    /// Number of further alerts.
    pub others_total: u64,
    /// Status of the delivery.
    pub status: NotificationStatus,
    /// Status for each recipient, once the mail server has decided about one. From feature level 6 on.
    #[serde(default)]
    pub deliveries: Vec<RecipientDelivery>,
    /// Number of recorded attempts.
    pub attempts: u32,
    /// Response of the server to the last attempt, or the error; null before the first attempt.
    pub answer: Option<String>,
    /// Earliest time of the channel's next attempt, RFC 3339 in UTC; null unless the message waits for a retry.
    pub retry_at: Option<String>,
    /// When the message was enqueued.
    pub created: Stamp,
    /// When the message was enqueued or last attempted.
    pub changed: Stamp,
}

/// The status of a mail for one recipient.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct RecipientDelivery {
    /// Address of the recipient.
    pub address: String,
    /// Status of the delivery.
    pub status: NotificationStatus,
    /// Why the server has deferred or refused the recipient; null if it has not.
    pub answer: Option<String>,
}

/// An alert at the time of a message.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct NotifiedAlert {
    /// ID of the alert.
    pub id: u64,
    /// Kind of the alert.
    pub kind: String,
    /// Severity of the alert.
    pub severity: AlertSeverity,
    /// Description of the problem in one line.
    pub text: String,
}

/// Status of the delivery of a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema, AsStr)]
#[serde(rename_all = "snake_case")]
pub enum NotificationStatus {
    /// The message waits to be sent, or to be sent again.
    Pending,
    /// The server has accepted the message.
    Delivered,
    /// The server has refused the message permanently.
    Refused,
}

impl From<Status> for NotificationStatus {
    fn from(status: Status) -> Self {
        match status {
            Status::Pending => Self::Pending,
            Status::Delivered => Self::Delivered,
            Status::Refused => Self::Refused,
        }
    }
}

impl Notification {
    pub fn of(state: &State, row: &notification::Notification) -> Self {
        let content = &row.content;
        let waited_for = state.channels().get(row.channel).filter(|_| row.status == Status::Pending);
        Self {
            id: row.id.0,
            channel: NamedObject::of(state, row.channel.into()),
            key: row.key.clone(),
            recipients: row.recipients.iter().map(|address| address.as_str().into()).collect(),
            topic: content.topic.code().into(),
            alert: notified(&content.cause),
            covered: content.covered.listed().iter().map(notified).collect(),
            covered_total: content.covered.total(),
            others: content.others.listed().iter().map(notified).collect(),
            others_total: content.others.total(),
            status: row.status.into(),
            deliveries: deliveries(waited_for.map(|channel| &**channel), row),
            attempts: row.attempts,
            answer: row.answer.as_ref().map(ToString::to_string),
            retry_at: waited_for.and_then(|channel| retry_at(channel, row)).map(rfc3339),
            created: Stamp::of(state, row.created),
            changed: Stamp::of(state, row.changed),
        }
    }
}

fn retry_at(channel: &Channel, row: &notification::Notification) -> Option<Timestamp> {
    let of_recipients = row.open_recipients().map(|address| channel.deferred.get(address).map(|deferral| deferral.retry_at));
    channel.failure.as_ref().map(|failure| failure.retry_at).max(of_recipients.min().flatten())
}

/// `waited_for` is the channel of a pending message.
fn deliveries(waited_for: Option<&Channel>, row: &notification::Notification) -> Vec<RecipientDelivery> {
    let deferral = |address| waited_for.and_then(|channel| channel.deferred.get(address));
    if row.settled.is_empty() && row.recipients.iter().all(|address| deferral(address).is_none()) {
        return Vec::new();
    }
    let settled = row.settled.iter().map(|settled| match settled.is_delivered() {
        true => (&settled.address, NotificationStatus::Delivered, None),
        false => (&settled.address, NotificationStatus::Refused, Some(&settled.answer)),
    });
    let open = row.open_recipients().map(|address| match waited_for {
        Some(_) => (address, NotificationStatus::Pending, deferral(address).map(|deferral| &deferral.answer)),
        None => (address, NotificationStatus::Refused, row.answer.as_ref()),
    });
    let delivery = |(address, status, answer): (&Email, _, Option<&Text>)| RecipientDelivery {
        address: address.as_str().into(),
        status,
        answer: answer.map(ToString::to_string),
    };
    settled.chain(open).map(delivery).collect()
}

fn notified(alert: &AlertSnapshot) -> NotifiedAlert {
    NotifiedAlert { id: alert.id.0, kind: alert.kind.code().into(), severity: alert.severity.into(), text: alert.text.clone() }
}

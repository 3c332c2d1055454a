//! A channel: a mail server or a webhook that receives notifications.

mod endpoint;
mod integration;
mod recipients;
mod removal;
mod weekly_report;

use std::{collections::BTreeMap, fmt};

use serde::{Deserialize, Serialize};

use crate::{
    access::{Place, Required},
    actor::{Actor, Duty},
    alert::{self, AlertStatus, Extent, Impact, Reason},
    decision::{Outcome, Reply},
    draft::Draft,
    encoding::{Encoded, Kind},
    level::Level,
    notification,
    noun::{Noun, NounCommand, NounEvent, event_kinds},
    nouns::{AlertId, ChannelId, ObjectRef, RoleId},
    permission::Permission,
    rejection::{FieldFault, Rejection},
    state::{Stamp, State, advance_past},
    table::Row,
    text::{Email, Name, Text},
    time::Timestamp,
    wording,
};

pub use endpoint::{Endpoint, Medium, SealedSecret, SealedUrl, Security, Url};
pub(crate) use endpoint::{ca_certificate, limited};
pub use integration::{DEFAULT_OAUTH_SCOPE, Format, Integration, IntegrationChange, OAuthClient};
pub use recipients::{RECIPIENTS_MAX, Recipients};
#[doc(hidden)]
pub use removal::existing;
pub(crate) use removal::finish_removal;
#[doc(hidden)]
pub use weekly_report::WeeklyReport;

/// The maximum number of channels.
pub const CHANNELS_MAX: u32 = 20;
/// The number of consecutive failed attempts that raises an alert.
pub const FAILURES_ALERTED: u32 = 3;
/// The number of consecutive deferrals of one recipient that raises an alert. They take 15 minutes, which outlasts greylisting.
pub const DEFERRALS_ALERTED: u32 = 20;
/// The wait that raises an alert if a receiver asks for it, in milliseconds.
pub const WAIT_ALERTED_MS: u64 = 15 * 60_000;
/// The longest interval of a heartbeat channel.
pub const HEARTBEAT_SECONDS_MAX: u32 = 86_400;
/// The purpose for which the passwords, secrets and URLs of channels are sealed.
pub const SEALED_SECRET: &str = "channel secret";

/// A mail server or a webhook that receives notifications.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Channel {
    pub id: ChannelId,
    pub name: Name,
    pub endpoint: Endpoint,
    /// Empty for a webhook.
    pub recipients: Recipients,
    /// A disabled channel gets no new messages, and keeps its pending ones.
    pub enabled: bool,
    /// If set, the leader calls the webhook at this interval, and sends it no alerts. From feature level 6 on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub heartbeat_seconds: Option<u32>,
    #[serde(default, skip_serializing_if = "Integration::is_default")]
    pub integration: Integration,
    /// When it was last enabled or got other recipients. Alerts that were resolved before are not notified.
    pub active_since: Timestamp,
    /// `None` if the last attempt succeeded.
    pub failure: Option<Failure>,
    /// The recipients for which the mail server does not accept mail at present. From feature level 6 on.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub deferred: BTreeMap<Email, Failure>,
    /// The last message about each alert that can still need another one.
    pub notified: BTreeMap<AlertId, Notified>,
    /// Set if the channel mails a report each week. From feature level 7 on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub weekly_report: Option<WeeklyReport>,
    /// Set while a removed channel waits to resolve its incidents. From feature level 7 on.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub removed: bool,
    /// The time and actor of the creation.
    pub created: Stamp,
    /// The time and actor of the last edit. Messages and attempts do not count.
    pub changed: Stamp,
}

/// Consecutive failed attempts.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Failure {
    pub attempts: u32,
    /// The time of the first one.
    pub since: Timestamp,
    /// The answer to the last one.
    pub answer: Text,
    /// The earliest time for the next attempt.
    pub retry_at: Timestamp,
    /// Whether the receiver has asked to wait for [`WAIT_ALERTED_MS`] or longer. From feature level 6 on.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_long: bool,
}

/// The last message about an alert.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Notified {
    pub at: Timestamp,
    /// The count of the alert at that time. 0 if the message did not arrive and must be repeated.
    pub occurrences: u32,
    /// The impact above which the alert counts as worsened. `None` if the alert was reported as resolved.
    pub impact: Option<Impact>,
}

impl Notified {
    /// Whether the receiver still waits for the resolution.
    pub(crate) const fn is_unresolved(&self) -> bool {
        self.impact.is_some()
    }
}

impl Channel {
    pub fn is_failing(&self) -> bool {
        self.failure.as_ref().is_some_and(|failure| failure.attempts >= FAILURES_ALERTED || failure.is_long)
            || self.deferred.values().any(|deferral| deferral.attempts >= DEFERRALS_ALERTED)
            || self.weekly_report.as_ref().is_some_and(WeeklyReport::is_failing)
    }
}

impl Encoded for Channel {
    const KIND: Kind = Kind::Channel;
}

impl Row for Channel {
    type Id = ChannelId;
    type Key = String;
    fn id(&self) -> ChannelId {
        self.id
    }
    fn key(&self) -> Option<String> {
        (!self.removed).then(|| self.name.comparison_key())
    }
    fn name_key(&self) -> Option<String> {
        self.key()
    }
    fn is_gone(&self) -> bool {
        self.removed
    }
}

impl Noun for Channel {
    fn display_name(&self) -> Option<String> {
        Some(self.name.to_string())
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Command {
    Create {
        medium: Medium,
        values: Box<Change>,
    },
    Edit {
        channel: ChannelId,
        change: Box<Change>,
    },
    /// Remove a channel with its messages. From feature level 7 on, it still resolves its incidents.
    Remove {
        channel: ChannelId,
    },
    /// The first report is due at once. From feature level 7 on, like the command below.
    SetWeeklyReport {
        channel: ChannelId,
        enabled: bool,
    },
    /// The leader records an attempt to send the report.
    RecordReport {
        channel: ChannelId,
        /// The recipients that need no further attempt.
        reached: Vec<Email>,
        /// Why the others do. It must contain no secret.
        error: Option<String>,
    },
}

/// New values, not validated yet. `None` keeps the current value, or selects the default.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Change {
    pub name: Option<String>,
    pub enabled: Option<bool>,
    pub host: Option<String>,
    pub port: Option<u16>,
    pub security: Option<Security>,
    /// An empty text removes the user and the password.
    pub user: Option<String>,
    pub sealed_password: Option<SealedSecret>,
    pub from: Option<String>,
    pub roles: Option<Vec<RoleId>>,
    pub addresses: Option<Vec<String>>,
    pub url: Option<SealedUrl>,
    pub sealed_secret: Option<SealedSecret>,
    /// An empty text removes it.
    pub ca_certificate: Option<String>,
    /// Only for a new webhook, or one that has it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub heartbeat_seconds: Option<u32>,
    #[serde(default, skip_serializing_if = "IntegrationChange::is_empty")]
    pub integration: IntegrationChange,
}

/// What operators configure.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Configuration {
    pub name: Name,
    pub endpoint: Endpoint,
    pub recipients: Recipients,
    pub enabled: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub heartbeat_seconds: Option<u32>,
    #[serde(default, skip_serializing_if = "Integration::is_default")]
    pub integration: Integration,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Event {
    Created { channel: ChannelId, configuration: Box<Configuration> },
    Edited { channel: ChannelId, configuration: Box<Configuration> },
    Removed { channel: ChannelId },
    WeeklyReportSet { channel: ChannelId, enabled: bool },
    ReportSent { channel: ChannelId },
    ReportFailed { channel: ChannelId, reached: Vec<Email>, error: Text },
}

impl Event {
    /// The event without its sealed values.
    #[must_use]
    pub fn redacted(&self) -> Self {
        let mut event = self.clone();
        if let Self::Created { configuration, .. } | Self::Edited { configuration, .. } = &mut event {
            configuration.endpoint.redact();
            configuration.integration.redact();
        }
        event
    }
}

pub(crate) fn decide(draft: &mut Draft<'_>, command: &Command) -> Outcome {
    let state = draft.state();
    match command {
        Command::Create { medium, values } => {
            if state.channels().iter().filter(|channel| !channel.removed).count() >= CHANNELS_MAX as usize {
                return Err(invalid("channels", FieldFault::TooMany { entries_max: CHANNELS_MAX }));
            }
            let configuration = configured(state, *medium, None, values)?;
            let channel = ChannelId(state.next().channel);
            draft.emit(Event::Created { channel, configuration }.into());
            Ok(Reply::created(channel))
        }
        Command::Edit { channel, change } => {
            let current = existing(state, *channel)?;
            let configuration = configured(state, current.endpoint.medium(), Some(current), change)?;
            let Configuration { name, endpoint, recipients, enabled, heartbeat_seconds, integration } = &*configuration;
            if (name, endpoint, recipients, enabled) == (&current.name, &current.endpoint, &current.recipients, &current.enabled)
                && (heartbeat_seconds, integration) == (&current.heartbeat_seconds, &current.integration)
            {
                return Ok(Reply::unchanged(*channel));
            }
            draft.emit(Event::Edited { channel: *channel, configuration }.into());
            alert::channel_changed(draft, *channel);
            Ok(Reply::changed(*channel))
        }
        Command::Remove { channel } => {
            existing(state, *channel)?;
            draft.emit(Event::Removed { channel: *channel }.into());
            alert::channel_changed(draft, *channel);
            Ok(Reply::removed(*channel))
        }
        Command::SetWeeklyReport { channel, enabled } => weekly_report::set(draft, *channel, *enabled),
        Command::RecordReport { channel, reached, error } => weekly_report::record(draft, *channel, reached, error.as_deref()),
    }
}

fn invalid(field: &str, fault: FieldFault) -> Rejection {
    Rejection::InvalidField { field: field.into(), fault }
}

fn configured(
    state: &State,
    medium: Medium,
    current: Option<&Channel>,
    change: &Change,
) -> Result<Box<Configuration>, Rejection> {
    let current_name = current.map(|channel| &channel.name);
    let name = change.name.as_deref().or(current_name.map(Name::as_str)).unwrap_or_default();
    let name = Name::parse_at(state.level(), "name", name, current_name)?;
    if let Some(holder) = state.channels().holder(state.level(), &name, current.map(|channel| channel.id), |key| key) {
        return Err(Rejection::NameTaken { name: name.to_string(), holder: holder.id.into() });
    }
    let (endpoint, integration) = Endpoint::changed(medium, current, change)?;
    let recipients = match medium {
        Medium::Mail => current.map(|channel| channel.recipients.clone()).unwrap_or_default().changed(state, change)?,
        Medium::Webhook => Recipients::default(),
    };
    let enabled = change.enabled.unwrap_or(current.is_none_or(|channel| channel.enabled));
    let heartbeat_seconds = match change.heartbeat_seconds {
        None => current.and_then(|channel| channel.heartbeat_seconds),
        Some(_) if medium == Medium::Mail || current.is_some_and(|channel| channel.heartbeat_seconds.is_none()) => {
            return Err(invalid("heartbeat_seconds", FieldFault::NotApplicable));
        }
        Some(seconds @ 1..=HEARTBEAT_SECONDS_MAX) => Some(seconds),
        Some(_) => {
            return Err(invalid("heartbeat_seconds", FieldFault::OutOfRange { min: 1, max: HEARTBEAT_SECONDS_MAX.into() }));
        }
    };
    if heartbeat_seconds.is_some() && integration.format != Format::Standard {
        return Err(invalid("format", FieldFault::NotApplicable));
    }
    Ok(Box::new(Configuration { name, endpoint, recipients, enabled, heartbeat_seconds, integration }))
}

/// Whether the alert about a failing channel should fire.
pub(crate) fn alert_status(state: &State, channel: ChannelId) -> AlertStatus {
    if existing(state, channel).is_ok_and(Channel::is_failing) {
        AlertStatus::Fires { reason: Reason::DeliveryFailed, extent: Extent::Whole, inhibited_by: None }
    } else {
        AlertStatus::Inactive
    }
}

pub(crate) fn evolve(state: &mut State, event: &Event, stamp: Stamp) {
    match event {
        Event::Created { channel, configuration } => {
            advance_past(&mut state.header.next.channel, channel.0);
            let Configuration { name, endpoint, recipients, enabled, heartbeat_seconds, integration } =
                Configuration::clone(configuration);
            state.tables.channels.put(Channel {
                id: *channel,
                name,
                endpoint,
                recipients,
                enabled,
                heartbeat_seconds,
                integration,
                active_since: stamp.at,
                failure: None,
                deferred: BTreeMap::new(),
                notified: BTreeMap::new(),
                weekly_report: None,
                removed: false,
                created: stamp,
                changed: stamp,
            });
        }
        Event::Edited { channel, configuration } => edit(state, *channel, configuration, stamp),
        Event::Removed { channel } => removal::remove(state, *channel, stamp.at),
        Event::WeeklyReportSet { channel, enabled } => state.tables.channels.change(*channel, |row| {
            row.weekly_report = enabled.then(WeeklyReport::default);
            row.changed = stamp;
        }),
        Event::ReportSent { channel } => weekly_report::change(state, *channel, |report| report.sent(stamp.at)),
        Event::ReportFailed { channel, reached, error } => {
            weekly_report::change(state, *channel, |report| report.failed(reached, error, stamp.at));
        }
    }
}

fn edit(state: &mut State, id: ChannelId, configuration: &Configuration, stamp: Stamp) {
    removal::keep_former_receiver(state, id, configuration, stamp.at);
    let Some(before) = state.channels().get(id) else { return };
    let (has_failed, has_other_recipients) = (before.failure.is_some(), before.recipients != configuration.recipients);
    state.tables.channels.change(id, |channel| {
        let Configuration { name, endpoint, recipients, enabled, heartbeat_seconds, integration } = configuration.clone();
        if !channel.enabled || has_other_recipients {
            channel.active_since = stamp.at;
        }
        // The edit may have repaired the channel, so the backoff ends.
        channel.failure = channel.failure.take().filter(|_| enabled).map(|failure| Failure { retry_at: stamp.at, ..failure });
        (channel.name, channel.endpoint, channel.recipients, channel.enabled) = (name, endpoint, recipients, enabled);
        (channel.heartbeat_seconds, channel.integration, channel.changed) = (heartbeat_seconds, integration, stamp);
        channel.deferred.clear();
        if let Some(report) = &mut channel.weekly_report {
            report.failure = None;
        }
    });
    if has_failed {
        notification::repeat_refused(state, id);
    }
    if has_other_recipients {
        notification::readdress_pending(state, id, &configuration.recipients);
    }
}

impl NounCommand for Command {
    fn subject(&self) -> Option<ObjectRef> {
        match self {
            Self::Create { .. } | Self::RecordReport { .. } => None,
            Self::Edit { channel, .. } | Self::Remove { channel } | Self::SetWeeklyReport { channel, .. } => {
                Some((*channel).into())
            }
        }
    }

    fn required(&self, _: &State, actor: Actor) -> Required {
        match self {
            Self::RecordReport { .. } => Required::Actor(actor == Actor::Duty(Duty::Notification)),
            _ => Required::permission(Permission::ClusterNotificationEdit, Place::FLEET),
        }
    }

    fn level(&self) -> Level {
        match self {
            Self::Create { values: change, .. } | Self::Edit { change, .. }
                if change.heartbeat_seconds.is_some() || !change.integration.is_empty() =>
            {
                Level::SIXTH
            }
            Self::Create { .. } | Self::Edit { .. } | Self::Remove { .. } => Level::FIFTH,
            Self::SetWeeklyReport { .. } | Self::RecordReport { .. } => Level::SEVENTH,
        }
    }
}

impl NounEvent for Event {
    event_kinds! {
        Created => "channel.created",
        Edited => "channel.edited",
        Removed => "channel.removed",
        WeeklyReportSet => "channel.weekly_report_set",
        ReportSent => "channel.report_sent",
        ReportFailed => "channel.report_failed",
    }

    fn subject(&self) -> ObjectRef {
        match self {
            Self::Created { channel, .. }
            | Self::Edited { channel, .. }
            | Self::Removed { channel }
            | Self::WeeklyReportSet { channel, .. }
            | Self::ReportSent { channel }
            | Self::ReportFailed { channel, .. } => (*channel).into(),
        }
    }
}

impl fmt::Display for Command {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Create { values, .. } => write!(f, "create channel “{}”", values.name.as_deref().unwrap_or_default()),
            Self::Edit { channel, .. } => write!(f, "edit {channel}"),
            Self::Remove { channel } => write!(f, "remove {channel}"),
            Self::SetWeeklyReport { channel, enabled } => {
                write!(f, "turn the weekly report of {channel} {}", if *enabled { "on" } else { "off" })
            }
            Self::RecordReport { channel, .. } => write!(f, "record an attempt to send the weekly report of {channel}"),
        }
    }
}

impl fmt::Display for Event {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (channel, verb, configuration) = match self {
            Self::Created { channel, configuration } => (channel, "created", configuration),
            Self::Edited { channel, configuration } => (channel, "edited", configuration),
            Self::Removed { channel } => return write!(f, "{channel} removed"),
            Self::WeeklyReportSet { channel, enabled } => {
                return write!(f, "weekly report of {channel} turned {}", if *enabled { "on" } else { "off" });
            }
            Self::ReportSent { channel } => return write!(f, "weekly report of {channel} sent"),
            Self::ReportFailed { channel, error, .. } => return write!(f, "weekly report of {channel} failed: {error}"),
        };
        let disabled = if configuration.enabled { "" } else { ", disabled" };
        write!(f, "{} {verb}, {}{disabled}", wording::named(*channel, &configuration.name), configuration.endpoint)
    }
}

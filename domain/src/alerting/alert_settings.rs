//! The settings of each kind of alert, and the general settings of notifications. A row exists only once they were changed.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::{
    access::{Place, Required},
    actor::Actor,
    alert::{Kind, Reason, Severity},
    channel::{Medium, Url},
    decision::{Outcome, Reply},
    draft::Draft,
    encoding::{Encoded, Kind as EncodingKind},
    level::Level,
    noun::{Noun, NounCommand, NounEvent, event_kinds},
    nouns::{AlertSettingsId, ObjectRef},
    permission::Permission,
    rejection::{FieldFault, Rejection},
    state::{Stamp, State, advance_past},
    table::Row,
    wording,
};

/// The longest delay, reminder interval and threshold, in milliseconds: 30 days.
pub const DURATION_MS_MAX: u64 = 30 * 24 * 3_600_000;
/// The shortest reminder interval, in milliseconds.
pub const REMINDER_MS_MIN: u64 = 60_000;
/// The lowest threshold, in milliseconds.
pub const THRESHOLD_MS_MIN: u64 = 1_000;

/// Settings that were changed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct AlertSettings {
    pub id: AlertSettingsId,
    pub section: Section,
    /// The time and actor of the last change.
    pub changed: Stamp,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Section {
    General(General),
    Kind { kind: Kind, settings: Settings },
}

/// The settings of all notifications.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct General {
    /// If not, no message is enqueued or sent.
    pub enabled: bool,
    /// The start of the links in messages, without a trailing slash.
    pub base_url: Option<String>,
}

/// The settings of a kind of alert.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Settings {
    /// Whether the default list of alerts shows the kind.
    pub overview: bool,
    pub email: bool,
    pub webhook: bool,
    /// The severity of new alerts. `None` selects that of the catalogue.
    pub severity: Option<Severity>,
    /// How long an alert fires before it is notified.
    pub delay_ms: u64,
    /// The time between reminders of an unacknowledged critical alert. 0 means never.
    pub reminder_ms: u64,
    /// `None` if the kind has no threshold, and in a stored row if it has that of the catalogue.
    pub threshold_ms: Option<u64>,
}

impl Default for Settings {
    fn default() -> Self {
        Self {
            overview: true,
            email: true,
            webhook: true,
            severity: None,
            delay_ms: 60_000,
            reminder_ms: 4 * 3_600_000,
            threshold_ms: None,
        }
    }
}

impl Settings {
    pub const fn notifies(&self, medium: Medium) -> bool {
        match medium {
            Medium::Mail => self.email,
            Medium::Webhook => self.webhook,
        }
    }
}

impl Encoded for AlertSettings {
    const KIND: EncodingKind = EncodingKind::AlertSettings;
}

impl Row for AlertSettings {
    type Id = AlertSettingsId;
    /// `None` for the general settings.
    type Key = Option<Kind>;
    fn id(&self) -> AlertSettingsId {
        self.id
    }
    fn key(&self) -> Option<Option<Kind>> {
        Some(self.section.kind())
    }
}

impl Noun for AlertSettings {
    fn display_name(&self) -> Option<String> {
        Some(self.section.kind().map_or("notifications", Kind::code).to_owned())
    }
}

impl Section {
    const fn kind(&self) -> Option<Kind> {
        match self {
            Self::General(_) => None,
            Self::Kind { kind, .. } => Some(*kind),
        }
    }
}

/// The effective settings of a kind.
pub fn of(state: &State, kind: Kind) -> Settings {
    let settings = stored(state, kind);
    Settings { threshold_ms: settings.threshold_ms.or(kind.entry().threshold_ms), ..settings }
}

fn stored(state: &State, kind: Kind) -> Settings {
    match state.alert_settings().find(&Some(kind)).map(|row| &row.section) {
        Some(Section::Kind { settings, .. }) => *settings,
        _ => Settings::default(),
    }
}

/// The effective general settings.
pub fn general(state: &State) -> General {
    match state.alert_settings().find(&None).map(|row| &row.section) {
        Some(Section::General(general)) => general.clone(),
        _ => General { enabled: true, base_url: None },
    }
}

/// The severity of an alert that starts to fire. No setting lowers that of a critical reason, such as a full disk.
pub fn severity(state: &State, kind: Kind, reason: Reason) -> Severity {
    match reason.severity() {
        Some(Severity::Critical) => Severity::Critical,
        of_reason => stored(state, kind).severity.or(of_reason).unwrap_or(kind.severity()),
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Command {
    Configure {
        kind: Kind,
        change: Change,
    },
    /// Change the general settings. `None` keeps the current value.
    ConfigureGeneral {
        enabled: Option<bool>,
        /// Not validated yet. An empty text removes it.
        base_url: Option<String>,
    },
}

/// New values, not validated yet. `None` keeps the current value.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Change {
    /// Applies the other values to the defaults instead of the current settings.
    pub reset: bool,
    pub overview: Option<bool>,
    pub email: Option<bool>,
    pub webhook: Option<bool>,
    pub severity: Option<Severity>,
    pub delay_ms: Option<u64>,
    pub reminder_ms: Option<u64>,
    pub threshold_ms: Option<u64>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Event {
    Configured { id: AlertSettingsId, section: Section },
}

pub(crate) fn decide(draft: &mut Draft<'_>, command: &Command) -> Outcome {
    let state = draft.state();
    let (section, is_same) = match command {
        Command::Configure { kind, change } => {
            let current = stored(state, *kind);
            let settings = changed(*kind, if change.reset { Settings::default() } else { current }, change)?;
            (Section::Kind { kind: *kind, settings }, settings == current)
        }
        Command::ConfigureGeneral { enabled, base_url } => {
            let current = general(state);
            let base_url = match base_url.as_deref() {
                None => current.base_url.clone(),
                Some("") => None,
                Some(text) => Some(Url::parse("base_url", text)?.as_str().trim_end_matches('/').to_owned()),
            };
            let new = General { enabled: enabled.unwrap_or(current.enabled), base_url };
            let is_same = new == current;
            (Section::General(new), is_same)
        }
    };
    let existing = state.alert_settings().find(&section.kind()).map(|row| row.id);
    if is_same {
        return Ok(Reply::unchanged(existing.map_or(ObjectRef::Cluster, ObjectRef::from)));
    }
    let id = existing.unwrap_or(AlertSettingsId(state.next().alert_settings));
    draft.emit(Event::Configured { id, section }.into());
    Ok(Reply::changed(id))
}

fn changed(kind: Kind, current: Settings, change: &Change) -> Result<Settings, Rejection> {
    let invalid = |field: &str, fault| Rejection::InvalidField { field: field.into(), fault };
    let durations = [
        ("delay_ms", change.delay_ms, 0),
        ("reminder_ms", change.reminder_ms.filter(|interval| *interval != 0), REMINDER_MS_MIN),
        ("threshold_ms", change.threshold_ms, THRESHOLD_MS_MIN),
    ];
    for (field, given, min) in durations {
        if given.is_some_and(|value| !(min..=DURATION_MS_MAX).contains(&value)) {
            return Err(invalid(field, FieldFault::OutOfRange { min, max: DURATION_MS_MAX }));
        }
    }
    if change.threshold_ms.is_some() && kind.entry().threshold_ms.is_none() {
        return Err(invalid("threshold_ms", FieldFault::NotApplicable));
    }
    Ok(Settings {
        overview: change.overview.unwrap_or(current.overview),
        email: change.email.unwrap_or(current.email),
        webhook: change.webhook.unwrap_or(current.webhook),
        severity: change.severity.or(current.severity),
        delay_ms: change.delay_ms.unwrap_or(current.delay_ms),
        reminder_ms: change.reminder_ms.unwrap_or(current.reminder_ms),
        threshold_ms: change.threshold_ms.or(current.threshold_ms),
    })
}

pub(crate) fn evolve(state: &mut State, event: &Event, stamp: Stamp) {
    let Event::Configured { id, section } = event;
    advance_past(&mut state.header.next.alert_settings, id.0);
    state.tables.alert_settings.put(AlertSettings { id: *id, section: section.clone(), changed: stamp });
}

impl NounCommand for Command {
    fn subject(&self) -> Option<ObjectRef> {
        None
    }

    fn required(&self, _: &State, _: Actor) -> Required {
        Required::permission(Permission::ClusterNotificationEdit, Place::FLEET)
    }

    fn level(&self) -> Level {
        match self {
            Self::Configure { kind, .. } => kind.level().max(Level::FIFTH),
            Self::ConfigureGeneral { .. } => Level::FIFTH,
        }
    }
}

impl NounEvent for Event {
    event_kinds! {
        Configured => "alert_settings.configured",
    }

    fn subject(&self) -> ObjectRef {
        let Self::Configured { id, .. } = self;
        (*id).into()
    }
}

impl fmt::Display for Command {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Configure { kind, .. } => write!(f, "configure alerts of kind {}", kind.code()),
            Self::ConfigureGeneral { .. } => f.write_str("configure notifications"),
        }
    }
}

impl fmt::Display for Event {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let switch = |is_on: bool| if is_on { "on" } else { "off" };
        let Self::Configured { section, .. } = self;
        match section {
            Section::General(General { enabled, base_url }) => {
                write!(f, "notifications configured: sending {}", switch(*enabled))?;
                base_url.iter().try_for_each(|url| write!(f, ", base URL {url}"))
            }
            Section::Kind { kind, settings } => {
                let Settings { overview, email, webhook, severity, delay_ms, reminder_ms, threshold_ms } = *settings;
                write!(f, "alerts of kind {} configured: overview {}", kind.code(), switch(overview))?;
                write!(f, ", e-mail {}, webhook {}", switch(email), switch(webhook))?;
                write!(f, ", delay {}, reminder {}", wording::milliseconds(delay_ms), wording::milliseconds(reminder_ms))?;
                severity.iter().try_for_each(|severity| write!(f, ", severity {severity}"))?;
                threshold_ms.iter().try_for_each(|threshold| write!(f, ", threshold {}", wording::milliseconds(*threshold)))
            }
        }
    }
}

//! The texts about an alert that all formats for people share.

use bursar_domain::{
    alert::{Condition, Severity},
    channel::Channel,
    excerpt::Excerpt,
    notification::{AlertSnapshot, Content, Topic},
    text::one_line,
    wording::without_names,
};

use super::link;

pub(super) const TEST_TITLE: &str = "[Bursar] Test message";

/// The alerts of a list that a chat message names.
const BRIEF_LISTED_MAX: usize = 10;
const BRIEF_LINE_CHARS_MAX: usize = 250;

/// A message that is short enough for a chat. Its texts have no line breaks.
pub(super) struct Brief {
    pub(super) title: String,
    pub(super) lines: Vec<String>,
    pub(super) link: Option<String>,
    /// `None` if no action is needed.
    pub(super) severity: Option<Severity>,
}

impl Brief {
    pub(super) fn of(content: &Content) -> Self {
        let mut lines = facts(content);
        for (heading, alerts) in lists(content) {
            lines.push(format!("{heading}:"));
            lines.extend(list(alerts, BRIEF_LISTED_MAX).iter().map(|item| format!("• {item}")));
        }
        let link = link(content, content.cause.id);
        if link.is_none() && content.topic != Topic::Resolved {
            lines.push(format!("What to do: bursar alert show {}", content.cause.id.0));
        }
        Self {
            title: one_line(&title(content), BRIEF_LINE_CHARS_MAX),
            lines: lines.iter().map(|line| one_line(line, BRIEF_LINE_CHARS_MAX)).collect(),
            link,
            severity: (content.topic != Topic::Resolved).then_some(content.cause.severity),
        }
    }

    pub(super) fn test(channel: &Channel) -> Self {
        Self { title: TEST_TITLE.into(), lines: vec![test_text(channel)], link: None, severity: None }
    }
}

pub(super) fn test_text(channel: &Channel) -> String {
    format!("This is a test message. The channel “{}” can deliver notifications to you; no action is needed.", channel.name)
}

pub(super) fn title(content: &Content) -> String {
    let label = match (content.topic, content.cause.severity) {
        (Topic::Firing, Severity::Critical) => "Critical",
        (Topic::Firing, Severity::Warning) => "Warning",
        (Topic::Flapping, _) => "Flapping",
        (Topic::Worsened, _) => "Worsened",
        (Topic::Reminder, _) => "Reminder",
        (Topic::Resolved, _) => "Resolved",
    };
    let text = summary(&content.cause);
    match content.others.total() {
        0 => format!("[Bursar] {label}: {text}"),
        others => format!("[Bursar] {label}: {text} (and {others} more)"),
    }
}

/// The text of an alert with its server, because the store points of different servers often have the same name.
pub(super) fn summary(alert: &AlertSnapshot) -> String {
    match alert.location.server.as_ref().filter(|_| alert.subject.kind() != "server") {
        Some(server) => format!("{} on {server}", alert.text),
        None => alert.text.clone(),
    }
}

pub(super) fn facts(content: &Content) -> Vec<String> {
    let alert = &content.cause;
    let mut facts = vec![
        format!("Alert: {} ({})", alert.id.0, alert.kind.entry().name),
        format!("Severity: {}", alert.severity),
        format!("Reason: {}", alert.reason),
    ];
    facts.extend(alert.location.parts().map(|(name, value)| format!("{}{}: {value}", name[..1].to_uppercase(), &name[1..])));
    facts.extend(content.affected_devices.iter().map(|devices| format!("Devices with backups there: {devices}")));
    facts.push(without_names(format_args!("Since: {}", alert.condition.since())));
    if let Condition::Resolved { at, .. } = alert.condition {
        facts.push(without_names(format_args!("Resolved: {at}")));
    }
    if alert.occurrences > 1 {
        facts.push(format!("Occurrences: {}", alert.occurrences));
    }
    facts
}

/// The lists of other alerts that a message has, with their headings.
pub(super) fn lists(content: &Content) -> impl Iterator<Item = (&'static str, &Excerpt<AlertSnapshot>)> {
    [("Also affected", &content.covered), ("Further alerts", &content.others)].into_iter().filter(|(_, list)| !list.is_empty())
}

pub(super) fn list(alerts: &Excerpt<AlertSnapshot>, listed_max: usize) -> Vec<String> {
    let listed = alerts.listed().iter().take(listed_max);
    let mut items: Vec<_> = listed.map(|alert| format!("{} ({} {})", summary(alert), alert.severity, alert.id)).collect();
    let unlisted = alerts.total().saturating_sub(items.len() as u64);
    items.extend((unlisted > 0).then(|| format!("and {unlisted} more: bursar alert list")));
    items
}

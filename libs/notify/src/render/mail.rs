//! The content of mails.

use bursar_domain::{
    State,
    alert::{Condition, Severity},
    channel::Channel,
    excerpt::Excerpt,
    notification::{AlertSnapshot, Content, Topic},
};

use super::{
    cluster_id,
    document::{Block, Document},
    link,
};

pub(super) fn notification(state: &State, content: &Content) -> Document {
    let (alert, entry) = (&content.cause, content.cause.kind.entry());
    let mut blocks = vec![Block::Paragraph(alert.text.clone()), Block::List(facts(alert))];
    blocks.extend(link(content, alert.id).map(Block::Link));
    for (heading, alerts) in [("Also affected", &content.covered), ("Further alerts", &content.others)] {
        if !alerts.is_empty() {
            blocks.extend([Block::Heading(heading), Block::List(list(alerts))]);
        }
    }
    if content.topic != Topic::Resolved {
        let steps = entry.remedy.iter().map(|step| (step.text, step.command_with(alert.subject, &content.parents))).collect();
        blocks.extend([
            Block::Heading("Cause"),
            Block::Paragraph(entry.cause.into()),
            Block::Heading("Effects"),
            Block::Paragraph(entry.effects.into()),
            Block::Heading("Remedy"),
            Block::Steps(steps),
        ]);
    }
    let id = alert.id.0;
    blocks.extend([
        Block::Heading("Commands"),
        Block::List(vec![
            format!("Show the current status: bursar alert show {id}"),
            format!("Acknowledge the alert, unless that is done: bursar alert acknowledge {id}"),
        ]),
        footer(state),
    ]);
    Document { subject: subject(content), blocks }
}

pub(super) fn test(state: &State, channel: &Channel) -> Document {
    let text =
        format!("This is a test message. The channel “{}” can deliver notifications to you; no action is needed.", channel.name);
    Document { subject: "[Bursar] Test message".into(), blocks: vec![Block::Paragraph(text), footer(state)] }
}

fn subject(content: &Content) -> String {
    let label = match (content.topic, content.cause.severity) {
        (Topic::Firing, Severity::Critical) => "Critical",
        (Topic::Firing, Severity::Warning) => "Warning",
        (Topic::Flapping, _) => "Flapping",
        (Topic::Worsened, _) => "Worsened",
        (Topic::Reminder, _) => "Reminder",
        (Topic::Resolved, _) => "Resolved",
    };
    let text = &content.cause.text;
    match content.others.total() {
        0 => format!("[Bursar] {label}: {text}"),
        others => format!("[Bursar] {label}: {text} (and {others} more)"),
    }
}

fn facts(alert: &AlertSnapshot) -> Vec<String> {
    let mut facts = vec![
        format!("Alert: {} ({})", alert.id.0, alert.kind.entry().name),
        format!("Severity: {}", alert.severity),
        format!("Reason: {}", alert.reason),
        format!("Since: {}", alert.condition.since()),
    ];
    if let Condition::Resolved { at, .. } = alert.condition {
        facts.push(format!("Resolved: {at}"));
    }
    if alert.occurrences > 1 {
        facts.push(format!("Occurrences: {}", alert.occurrences));
    }
    facts
}

fn list(alerts: &Excerpt<AlertSnapshot>) -> Vec<String> {
    let listed = alerts.listed().iter().map(|alert| format!("{} ({} {})", alert.text, alert.severity, alert.id));
    let unlisted = (alerts.unlisted() > 0).then(|| format!("and {} more: bursar alert list", alerts.unlisted()));
    listed.chain(unlisted).collect()
}

fn footer(state: &State) -> Block {
    Block::Paragraph(format!("Sent by Bursar cluster {}.", cluster_id(state)))
}

//! The content of mails.

use bursar_domain::{
    State,
    channel::Channel,
    notification::{Content, Topic},
};

use super::{
    cluster_id,
    document::{Block, Document},
    link,
    text::{TEST_TITLE, facts, list, lists, test_text, title},
};

pub(super) fn notification(state: &State, content: &Content) -> Document {
    let (alert, entry) = (&content.cause, content.cause.kind.entry());
    let mut blocks = vec![Block::Paragraph(alert.text.clone()), Block::List(facts(content))];
    blocks.extend(link(content, alert.id).map(Block::Link));
    for (heading, alerts) in lists(content) {
        blocks.extend([Block::Heading(heading), Block::List(list(alerts, usize::MAX))]);
    }
    if content.topic != Topic::Resolved {
        let steps = content.steps().map(|step| (step.text, step.command_with(alert.subject, &content.parents))).collect();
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
    Document { subject: title(content), blocks }
}

pub(super) fn test(state: &State, channel: &Channel) -> Document {
    Document { subject: TEST_TITLE.into(), blocks: vec![Block::Paragraph(test_text(channel)), footer(state)] }
}

pub(super) fn footer(state: &State) -> Block {
    Block::Paragraph(format!("Sent by Bursar cluster {}.", cluster_id(state)))
}

//! The outbox: pending and recent messages.

use bursar_wire::notifications::{Notification, NotificationStatus, NotifiedAlert};

use crate::{
    context::Context,
    error::Result,
    list::{Controls, List},
    view::{Cell, Facts, Page, Section, Table, Tone, capitalized},
};

pub(super) const LIST: &str = "/settings/notifications/messages";
const COLLECTION: &str = "notifications/messages";

const VIEWS: &[(&str, &str)] =
    &[("All", ""), ("Pending", "status=pending"), ("Delivered", "status=delivered"), ("Refused", "status=refused")];

pub(super) async fn list(context: &Context) -> Result<Page> {
    let (messages, controls) = context.list(List::of(COLLECTION).views(VIEWS).sorted_by("-id")).await?;
    Ok(Page::new("Outbox").section(Section::untitled("messages").table(table(&messages, controls))))
}

pub(super) async fn show(context: &Context) -> Result<Page> {
    let message: Notification = context.read(format!("{COLLECTION}/{}", context.id()?)).await?;
    let facts = Facts::new()
        .fact("Topic", capitalized(&message.topic))
        .fact("Alert", alert(&message.alert))
        .fact("Suppressed alerts", alerts(&message.covered, message.covered_total))
        .fact("Further alerts", alerts(&message.others, message.others_total))
        .fact("Channel", &message.channel)
        .fact("Recipients", recipients(&message))
        .fact("Enqueued", Cell::time(&message.created.at))
        .fact("Attempts", Cell::number(message.attempts.into()))
        .fact("Last attempt", (message.attempts > 0).then(|| Cell::time(&message.changed.at)))
        .fact("Response", message.answer.as_ref())
        .fact("Next attempt", message.retry_at.as_deref().map(Cell::time))
        .fact("Idempotency key", Cell::code(&message.key));
    Ok(Page::new(name(&message)).state(status(&message)).section(Section::untitled("message").facts(facts)))
}

/// The latest messages that meet a condition, if there are any.
pub(crate) async fn section(context: &Context, filter: &str) -> Result<Option<Section>> {
    let (messages, controls) = context.excerpt(List::of(COLLECTION).sorted_by("-id"), filter, LIST).await?;
    Ok((!messages.is_empty()).then(|| Section::new("messages", "Messages").table(table(&messages, controls))))
}

fn table(messages: &[Notification], controls: Controls) -> Table {
    Table::of(messages, |message| message.id)
        .column("Message", |message| Cell::object("notification", message.id, name(message)))
        .sorts("id")
        .column("Status", status)
        .column("Alert", |message| alert(&message.alert).and(more(message.others_total)))
        .wraps()
        .column("Topic", |message| capitalized(&message.topic))
        .minor()
        .column("Channel", |message| &message.channel)
        .column("Enqueued", |message| Cell::time(&message.created.at))
        .minor()
        .controls(controls)
        .when_empty("No messages yet. Each channel keeps its pending messages and the last 100 finished ones.")
        .into()
}

fn name(message: &Notification) -> String {
    format!("Message {}", message.id)
}

fn status(message: &Notification) -> Cell {
    match message.status {
        NotificationStatus::Pending if message.attempts > 0 => Cell::status(Tone::Warning, "Retrying"),
        NotificationStatus::Pending => Cell::status(Tone::Busy, "Pending"),
        NotificationStatus::Delivered => Cell::status(Tone::Good, "Delivered"),
        NotificationStatus::Refused => Cell::status(Tone::Bad, "Refused"),
    }
}

fn recipients(message: &Notification) -> Cell {
    if message.deliveries.is_empty() {
        return Cell::text(message.recipients.join(", "));
    }
    Cell::lines(message.deliveries.iter().map(|delivery| {
        let status = Cell::muted(delivery.status.as_str()).and(delivery.answer.as_ref().map(Cell::muted));
        Cell::text(&delivery.address).and(status)
    }))
}

fn alert(alert: &NotifiedAlert) -> Cell {
    Cell::object("alert", alert.id, &alert.text)
}

fn alerts(listed: &[NotifiedAlert], total: u64) -> Cell {
    Cell::lines(listed.iter().map(alert)).line(more(total.saturating_sub(listed.len() as u64)))
}

fn more(number: u64) -> Option<Cell> {
    (number > 0).then(|| Cell::muted(format!("and {number} more")))
}

//! Tables of events.

use bursar_domain::text::escape_control;
use bursar_wire::{
    events::EventLine,
    timeline::{FieldChange, TimelineEntry},
};
use maud::html;
use serde_json::Value;

use super::LIST;
use crate::{
    list::Controls,
    url::Url,
    view::{Cell, Table, TableBuilder, display_time, with_capital},
};

/// The changes that a row lists. The page of the event has all.
const CHANGES_MAX: usize = 4;

/// The events of one object.
pub(super) fn of(entries: &[TimelineEntry], controls: Controls, when_empty: &'static str) -> Table {
    columns(entries).controls(controls).when_empty(when_empty).into()
}

/// Events of several objects, with a link to each object.
pub(super) fn with_objects(entries: &[TimelineEntry], controls: Controls, when_empty: &'static str) -> Table {
    columns(entries).column("Object", subject).minor().controls(controls).when_empty(when_empty).into()
}

fn columns(entries: &[TimelineEntry]) -> TableBuilder<'_, TimelineEntry> {
    Table::of(entries, |entry| entry.event.revision)
        .column("Revision", |entry| Cell::muted(entry.event.revision.to_string()))
        .minor()
        .column("Time", |entry| link(&entry.event))
        .column("Event", described)
        .wraps()
        .column("By", |entry| &entry.event.actor)
        .minor()
}

fn described(TimelineEntry { event, changes, routine, .. }: &TimelineEntry) -> Cell {
    let summary = with_capital(&event.summary);
    let change = |FieldChange { field, before, after }: &FieldChange| {
        Cell::muted(format!("{}:", with_capital(field))).and(Cell::muted(before)).and(Cell::muted("→")).and(after)
    };
    let more = changes.len().checked_sub(CHANGES_MAX).filter(|more| *more > 0);
    if *routine { Cell::muted(summary) } else { Cell::text(summary) }
        .line(Cell::lines(changes.iter().take(CHANGES_MAX).map(change)))
        .line(more.map(|more| Cell::muted(format!("and {more} more"))))
        .line(reason(event).map(Cell::muted))
}

/// The object of an event by the name that it had then, with a link to its page. A removed one has only its history.
pub(super) fn subject(
    TimelineEntry { event: EventLine { subject, .. }, subject_name, subject_exists, .. }: &TimelineEntry,
) -> Cell {
    // The name of an alert is a sentence, which the event has already.
    let name = subject_name.clone().filter(|_| subject.kind != "alert").unwrap_or_else(|| subject.to_string());
    let history = Url::new(LIST).with("subject", format!("{}:{}", subject.kind, subject.id));
    if *subject_exists { Cell::object(&subject.kind, subject.id, name) } else { Cell::link(history, name) }
}

/// The time of an event, as a link to its page.
fn link(EventLine { revision, time, .. }: &EventLine) -> Cell {
    let page = Url::new(format!("{LIST}/{revision}"));
    Cell::markup(html! { a href=(page.href()) { time { (display_time(time)) } } }, time)
}

/// The reason or note that a person gave, unless the sentence has it. The reasons of machines are codes.
fn reason(event: &EventLine) -> Option<&str> {
    let is_in_sentence = |text: &str| {
        [escape_control(text).to_string(), text.escape_debug().to_string()].iter().any(|text| event.summary.contains(text))
    };
    find_reason(&event.data).filter(|text| matches!(event.actor.kind.as_str(), "user" | "token") && !is_in_sentence(text))
}

fn find_reason(data: &Value) -> Option<&str> {
    let own = ["reason", "note"].into_iter().find_map(|name| data.get(name)?.as_str());
    own.or_else(|| data.as_object()?.values().find_map(find_reason))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn reason_is_found_in_nested_objects_but_not_in_lists() {
        assert_eq!(find_reason(&json!({ "intent": { "maintenance": { "reason": "new disk" } } })), Some("new disk"));
        assert_eq!(find_reason(&json!({ "alerts": [{ "reason": "read_only" }] })), None);
    }
}

//! Tables of events.

use std::collections::BTreeMap;

use bursar_domain::text::escape_control;
use bursar_wire::events::EventLine;
use serde_json::Value;

use super::LIST;
use crate::{
    context::{Context, Names},
    list::Controls,
    pages::search::NAMED_KINDS,
    view::{Cell, Table, TableBuilder, with_capital},
};

/// The events of one object.
pub(super) fn of(events: &[EventLine], controls: Controls, when_empty: &'static str) -> Table {
    columns(events).controls(controls).when_empty(when_empty).into()
}

/// Events of several objects, with a link to each object.
pub(super) async fn with_objects(context: &Context, events: &[EventLine], controls: Controls, when_empty: &'static str) -> Table {
    // An export has too many objects to look up their names.
    let subjects = Subjects::of(context, if context.exported_section().is_some() { &[] } else { events }).await;
    columns(events).column("Object", |event| subjects.link(event)).minor().controls(controls).when_empty(when_empty).into()
}

fn columns(events: &[EventLine]) -> TableBuilder<'_, EventLine> {
    Table::of(events, |event| event.revision)
        .column("Revision", |event| link(event.revision))
        .column("Time", |event| Cell::time(&event.time))
        .column("Event", |event| Cell::text(with_capital(&event.summary)).line(reason(event).map(Cell::muted)))
        .wraps()
        .column("By", |event| &event.actor)
}

/// A link to the page of an event.
pub(super) fn link(revision: u64) -> Cell {
    Cell::link(format!("{LIST}/{revision}"), revision.to_string())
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

/// The names of the objects that events are about, by kind.
pub(super) struct Subjects(BTreeMap<&'static str, Names>);

impl Subjects {
    pub(super) async fn of(context: &Context, events: &[EventLine]) -> Self {
        let mut names = BTreeMap::new();
        for named in NAMED_KINDS {
            let ids = events.iter().filter(|event| event.subject.kind == named.kind).map(|event| event.subject.id);
            names.insert(named.kind, context.names(named.kind, named.collection, ids.collect()).await);
        }
        Self(names)
    }

    pub(super) fn link(&self, EventLine { subject, .. }: &EventLine) -> Cell {
        match self.0.get(subject.kind.as_str()) {
            Some(names) => names.link(subject.id),
            None => Cell::object(&subject.kind, subject.id, subject.to_string()),
        }
    }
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

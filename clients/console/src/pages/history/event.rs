//! The page of an event.

use bursar_domain::Timestamp;
use bursar_wire::{
    events::{DecisionSpan, EventLine},
    timeline::{FieldChange, TimelineEntry, TimelinePage},
    times::rfc3339,
};
use serde_json::Value;

use super::{LIST, table::subject};
use crate::{
    context::Context,
    error::{Error, Result},
    routes::{Route, object_url},
    url::Url,
    view::{Cell, Facts, Page, Section, Table, capitalized, count, with_capital},
};

pub(super) async fn show(context: &Context) -> Result<Page> {
    let entry = read(context).await?;
    let event = &entry.event;
    let facts = Facts::new()
        .fact("Time", Cell::time(&event.time))
        .fact("By", &event.actor)
        .fact("Object", subject(&entry).line(states(context, event)))
        .fact("Kind", Cell::link(Url::new(LIST).with("kind", &event.kind), &event.kind))
        .fact("Decision", decision(event.decision))
        .fact("Request", Cell::code(&event.request));
    Ok(Page::new(format!("Event {}", event.revision))
        .section(Section::untitled("event").text(with_capital(&event.summary)).facts(facts))
        .optional_section(changes(&entry.changes).or_else(|| fields(&event.data))))
}

async fn read(context: &Context) -> Result<TimelineEntry> {
    let revision = context.id()?;
    if context.has_quorum {
        // It says why an event is missing.
        context.get::<EventLine>(format!("events/{revision}")).await?;
    }
    let url = Url::new("timeline").with("until", revision).with("limit", 1).with("routine", true);
    let page: TimelinePage = context.read_current(url).await?;
    page.entries.into_iter().find(|entry| entry.event.revision == revision).ok_or_else(Error::not_found)
}

fn changes(changes: &[FieldChange]) -> Option<Section> {
    let table = Table::of(changes, |change| change.field.clone())
        .column("Field", |change| with_capital(&change.field))
        .column("Before", |change| &change.before)
        .wraps()
        .column("After", |change| &change.after)
        .wraps();
    (!changes.is_empty()).then(|| Section::new("changes", "Changes").table(table))
}

/// Links to the object in the past. The events of a decision take effect together, so there is no state between them.
fn states(context: &Context, event: &EventLine) -> Option<Cell> {
    Route::of_kind(&event.subject.kind).filter(|route| route.has_past && context.require(route.permission).is_ok())?;
    let object = object_url(&event.subject.kind, event.subject.id)?;
    let link = |revision: u64, label| Cell::link(object.clone().with("as_of", revision), label);
    let is_removal = [".removed", ".revoked", ".forgotten"].iter().any(|verb| event.kind.ends_with(verb));
    let before = (is_removal || event.kind.ends_with(".edited")).then(|| link(event.decision.first_revision - 1, "State before"));
    Some(Cell::from(before).line((!is_removal).then(|| link(last_revision(event.decision), "State at this revision"))))
}

/// A link to the other events that took effect together with this one.
fn decision(span: DecisionSpan) -> Option<Cell> {
    let (first, last) = (span.first_revision, last_revision(span));
    let text = format!("{}, {first} to {last}", count(span.count.into(), "event"));
    (span.count > 1).then(|| Cell::link(Url::new(LIST).with("until", last).with("routine", true), text))
}

fn last_revision(span: DecisionSpan) -> u64 {
    span.first_revision + u64::from(span.count) - 1
}

fn fields(data: &Value) -> Option<Section> {
    let fields = data.as_object().filter(|fields| !fields.is_empty())?;
    let facts = fields.iter().fold(Facts::new(), |facts, (name, field)| facts.fact(&capitalized(name), value(name, field)));
    Some(Section::new("fields", "Fields").facts(facts))
}

/// The value of a field. Null stands for a field that the event does not set.
fn value(name: &str, field: &Value) -> Cell {
    match field {
        Value::Null => Cell::default(),
        Value::Bool(flag) => Cell::yes_or_no(*flag),
        Value::String(text) if text.is_empty() => Cell::muted("Empty"),
        Value::String(text) => Cell::text(text),
        Value::Number(number) => match number.as_u64() {
            Some(bytes) if name.ends_with("bytes") => Cell::size(bytes),
            Some(time) if matches!(name, "at" | "until") || name.ends_with("_at") => Cell::time(&rfc3339(Timestamp(time))),
            _ => Cell::text(number.to_string()),
        },
        Value::Array(items) if items.is_empty() => Cell::muted("None"),
        Value::Array(items) => Cell::lines(items.iter().map(|item| value(name, item))),
        Value::Object(fields) => {
            let set = fields.iter().filter(|(_, field)| !field.is_null());
            set.fold(Cell::default(), |cell, (name, field)| cell.and(Cell::muted(name.replace('_', " "))).and(value(name, field)))
        }
    }
}

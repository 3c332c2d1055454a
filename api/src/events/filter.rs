//! The filter of an event stream, or of a page of the history.

use std::collections::BTreeSet;

use bursar_domain::{Actor, Event, ObjectRef, Place, Record, State, archive, device_protection::archives_of};
use bursar_storage::ledger::Selection;
use bursar_wire::{FieldError, objects, query::EventsQuery};

use crate::{auth::authentication::Caller, http::failure::Failure};

pub(super) struct EventFilter {
    /// `noun` or `noun.event`.
    kind: Option<String>,
    subject: Option<(String, u64)>,
    /// Objects whose events also count as those of the subject.
    parts: Vec<ObjectRef>,
    actor: Option<(String, u64)>,
    with_routine: bool,
}

/// The kinds of actors that have a number.
const ACTORS: [&str; 4] = ["authority_node", "server", "token", "user"];

impl EventFilter {
    pub(super) fn of(query: &EventsQuery) -> Result<Self, Failure> {
        Ok(Self {
            kind: query.kind.as_deref().map(kind).transpose()?,
            subject: query.subject.as_deref().map(subject).transpose()?,
            parts: Vec::new(),
            actor: query.actor.as_deref().map(actor).transpose()?,
            with_routine: true,
        })
    }

    pub(super) fn with_routine(self, with_routine: bool) -> Self {
        Self { with_routine, ..self }
    }

    /// If the subject is a device, adds the events of its archives and mirrors, which include those of its credentials.
    pub(super) fn with_parts(mut self, state: &State) -> Self {
        if let Some(ObjectRef::Device(device)) = self.subject_object() {
            self.parts =
                archives_of(state, device).chain(archive::mirrors_of_device(state, device)).map(|row| row.id.into()).collect();
        }
        self
    }

    fn subject_object(&self) -> Option<ObjectRef> {
        self.subject.as_ref().and_then(|(kind, number)| ObjectRef::of_kind(kind, *number))
    }

    /// The parts of the index that have all matching events, if there are such.
    pub(super) fn selections(&self) -> Option<Vec<Selection>> {
        if self.subject.is_none() {
            return (!self.with_routine).then(|| vec![Selection::Notable]);
        }
        let objects = self.parts.iter().copied().chain([self.subject_object()?]);
        Some(objects.map(|object| Selection::Of { object, with_routine: self.with_routine }).collect())
    }

    /// Selects the records that a caller gets. Only a caller without the permission for the whole fleet needs a check for each.
    pub(super) fn for_caller<'s>(&'s self, caller: Caller, latest: &'s State) -> impl Fn(&Record) -> bool + 's {
        let rights = caller.rights(latest);
        let limited = caller.permission.filter(|permission| !rights.allows(*permission, Place::FLEET));
        move |record: &Record| self.matches(record) && limited.is_none_or(|permission| rights.allows(permission, record.place))
    }

    fn matches(&self, record: &Record) -> bool {
        (self.with_routine || !record.event.is_routine())
            && self.kind.as_deref().is_none_or(|wanted| is_of_kind(record.event.kind(), wanted))
            && self.subject.as_ref().is_none_or(|wanted| is_about(&record.event, wanted) || self.is_about_part(&record.event))
            && self.actor.as_ref().is_none_or(|wanted| is_by(record.actor, wanted))
    }

    fn is_about_part(&self, event: &Event) -> bool {
        !self.parts.is_empty() && event.objects().iter().any(|object| self.parts.contains(object))
    }
}

fn is_of_kind(kind: &str, wanted: &str) -> bool {
    kind == wanted || kind.split_once('.').is_some_and(|(noun, _)| noun == wanted)
}

fn is_about(event: &Event, (kind, number): &(String, u64)) -> bool {
    event.objects().iter().any(|object| object.kind() == kind && object.number() == *number)
}

fn is_by(actor: Actor, (kind, number): &(String, u64)) -> bool {
    let actor = objects::Actor::from(actor);
    (actor.kind == *kind && actor.id == Some(*number)) || (kind == "token" && actor.token == Some(*number))
}

fn kind(text: &str) -> Result<String, Failure> {
    if Event::kinds().any(|kind| is_of_kind(kind, text)) {
        return Ok(text.to_owned());
    }
    let noun = text.split_once('.').map_or(text, |(noun, _)| noun);
    let of_noun: Vec<_> = Event::kinds().filter(|kind| is_of_kind(kind, noun)).collect();
    let reason = match of_noun.as_slice() {
        [] => format!("must be one of {}, or an event kind such as destination.edited", listed(nouns())),
        events => format!("must be {noun} or one of its event kinds: {}", events.join(", ")),
    };
    Err(Failure::malformed_part(FieldError::new("?kind", reason)))
}

fn subject(text: &str) -> Result<(String, u64), Failure> {
    reference(text, nouns()).ok_or_else(|| {
        let reason = format!("must be <kind>:<id>, for example destination:3, with one of {}", listed(nouns()));
        Failure::malformed_part(FieldError::new("?subject", reason))
    })
}

fn actor(text: &str) -> Result<(String, u64), Failure> {
    reference(text, ACTORS.into_iter()).ok_or_else(|| {
        let reason = format!("must be <kind>:<id>, for example user:3, with one of {}", listed(ACTORS.into_iter()));
        Failure::malformed_part(FieldError::new("?actor", reason))
    })
}

/// Parses `<kind>:<id>` with one of these kinds.
fn reference(text: &str, mut kinds: impl Iterator<Item = &'static str>) -> Option<(String, u64)> {
    let (kind, number) = text.split_once(':')?;
    let number = number.parse().ok()?;
    kinds.any(|known| known == kind).then(|| (kind.to_owned(), number))
}

/// The kinds of objects that have events.
fn nouns() -> impl Iterator<Item = &'static str> {
    let nouns = Event::kinds().filter_map(|kind| kind.split_once('.')).map(|(noun, _)| noun);
    nouns.collect::<BTreeSet<_>>().into_iter()
}

fn listed(names: impl Iterator<Item = &'static str>) -> String {
    names.collect::<Vec<_>>().join(", ")
}

//! Events as a caller reads them: with the names that their objects had then, as far as the caller may see these objects.

use bursar_domain::{Event, ObjectRef, Permission, Place, Record, Rights, State, Wording, label::FormerLabels};
use bursar_wire::{events::EventLine, timeline::TimelineEntry};

use crate::{
    api::Service,
    auth::{authentication::Caller, other_end},
};

pub(super) struct Lines<'s> {
    latest: &'s State,
    former: FormerLabels,
    /// `None` for a caller that may read all events.
    limits: Option<Rights<'s>>,
}

impl Service {
    /// For callers that may read all events.
    pub(super) fn unlimited_lines<'s>(&self, latest: &'s State) -> Lines<'s> {
        let former = self.authority.journal_index().map(|index| index.former_labels(latest.revision())).unwrap_or_default();
        Lines { latest, former, limits: None }
    }

    pub(super) fn lines<'s>(&self, caller: Caller, latest: &'s State) -> Lines<'s> {
        let limits = Some(caller.rights(latest)).filter(|rights| !rights.allows(Permission::EventRead, Place::FLEET));
        Lines { limits, ..self.unlimited_lines(latest) }
    }
}

impl Lines<'_> {
    pub(super) const fn is_limited(&self) -> bool {
        self.limits.is_some()
    }

    pub(super) fn of(&self, record: &Record) -> EventLine {
        let mut line = self.with_wording(record, |wording| EventLine::for_people(self.latest, record, wording));
        other_end::hide_in_event(&mut line, record, self.latest, |object| self.may_read(object));
        line
    }

    /// `former` is the event of an edit with the values that it has replaced.
    pub(super) fn entry(&self, record: &Record, former: Option<&Event>) -> TimelineEntry {
        let mut entry = self.with_wording(record, |wording| TimelineEntry::of(self.latest, record, former, wording));
        other_end::hide_in_event(&mut entry.event, record, self.latest, |object| self.may_read(object));
        entry
    }

    fn with_wording<T>(&self, record: &Record, write: impl FnOnce(&Wording<'_>) -> T) -> T {
        let is_visible = |object: ObjectRef| object == record.event.subject() || self.may_read(object);
        write(&Wording::of(self.latest).at(&self.former, record.revision).limited_to(&is_visible))
    }

    fn may_read(&self, object: ObjectRef) -> bool {
        self.limits.as_ref().is_none_or(|rights| rights.allows(Permission::EventRead, self.latest.place_of(object)))
    }
}

//! What the index of the journal keeps about each event. It follows from the journal, and is not part of the state.

use crate::{
    archive::{self, DAY_MS},
    archive_move,
    cursor::Revision,
    label::{FormerLabels, Label},
    nouns::{DeviceId, Event, ObjectRef},
    record::{self, Record, Sealed},
    repository,
    state::{Stamp, State},
};

/// The facts about one event.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry {
    pub revision: Revision,
    /// See [`Event::objects`].
    pub objects: Vec<ObjectRef>,
    /// See [`Event::is_routine`].
    pub is_routine: bool,
    /// The label that the event has replaced, if it renames or removes its object.
    pub former_label: Option<(ObjectRef, Option<Label>)>,
    /// For an edit: the same event with the values that it has replaced.
    pub former_values: Option<Event>,
    /// A device and a day since 1970 in UTC, if the event reports the first backup of an archive on that day.
    pub backup_day: Option<(DeviceId, u64)>,
}

/// Like [`crate::evolve`], and returns the entry of the record.
pub fn evolve(state: &mut State, sealed: &Sealed) -> Entry {
    Entry::of(state, &sealed.record, |state| record::evolve(state, sealed))
}

/// The state after the records of a dry run, and the labels that they would replace.
pub fn preview(state: &State, records: &[Record]) -> (State, FormerLabels) {
    let (mut after, mut labels) = (state.clone(), FormerLabels::default());
    for record in records {
        let stamp = Stamp { at: record.time, by: record.actor, revision: record.revision };
        let entry = Entry::of(&mut after, record, |state| state.apply_event(&record.event, stamp));
        if let Some((object, label)) = entry.former_label {
            labels.insert(object, record.revision, label);
        }
    }
    (after, labels)
}

impl Entry {
    fn of(state: &mut State, record: &Record, apply: impl FnOnce(&mut State)) -> Self {
        let Record { revision, event, .. } = record;
        let (subject, is_routine) = (event.subject(), event.is_routine());
        let label = (!is_routine && state.changed_at(subject).is_some()).then(|| Label::of(state, subject));
        let (former_values, last_day) = (event.with_former_values(state), backup_day(state, event));
        apply(state);
        Self {
            revision: *revision,
            objects: event.objects(),
            is_routine,
            former_label: label.filter(|before| *before != Label::of(state, subject)).map(|before| (subject, before)),
            former_values,
            backup_day: backup_day(state, event).filter(|day| Some(*day) != last_day),
        }
    }
}

/// The day of the last backup in the repository whose usage the event reports.
fn backup_day(state: &State, event: &Event) -> Option<(DeviceId, u64)> {
    let Event::Archive(archive::Event::Repository { archive, event: repository::Event::Measured { .. } }) = event else {
        return None;
    };
    let counts = |row: &archive::Archive| state.level() < crate::Level::SEVENTH || !row.is_unsound();
    let row = state.archives().get(*archive).filter(|row| !row.is_mirror() && counts(row))?;
    Some((row.device, row.repository.as_ref()?.last_backup_at?.0 / DAY_MS))
}

impl Event {
    /// The objects in whose history the event appears. An event about several objects has only the first one as its subject.
    pub fn objects(&self) -> Vec<ObjectRef> {
        match self {
            Self::Alert(event) => event.alerts().map(ObjectRef::from).collect(),
            Self::Archive(archive::Event::Measured { sizes }) => sizes.iter().map(|(archive, _)| (*archive).into()).collect(),
            Self::Move(archive_move::Event::Forgotten { moves }) => moves.iter().map(|id| (*id).into()).collect(),
            _ => vec![self.subject()],
        }
    }
}

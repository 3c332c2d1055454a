//! Mirrors on the pages of archives and destinations, and their dialogs.

mod dialogs;

use bursar_wire::{
    archives::Archive,
    destinations::Destination,
    durations,
    mirrors::{ArchiveMirror, MirrorState},
    sizes,
};

use dialogs::{EDIT, STOP};
pub(super) use dialogs::{FAIL_BACK, PROMOTE};

use super::{archives, storage::with_reason};
use crate::{
    routes::Area,
    view::{Cell, Facts, Section, Tone, with_capital},
};

pub(super) const AREA: Area = Area { routes: &[], actions: &[&EDIT, &STOP, &PROMOTE, &FAIL_BACK] };

/// The state of the mirror of an archive, or the source of a mirror.
pub(super) fn state(archive: &Archive) -> Cell {
    match (&archive.mirror, &archive.mirror_of) {
        (Some(mirror), _) => status(mirror),
        (None, Some(source)) => Cell::muted("Mirror of").and(match source.archive {
            Some(id) => Cell::object("archive", id, archives::title(id)),
            None => Cell::muted("a removed archive"),
        }),
        (None, None) => Cell::muted("None"),
    }
}

fn status(mirror: &ArchiveMirror) -> Cell {
    let tone = match mirror.state {
        MirrorState::Copying => Tone::Busy,
        MirrorState::InSync => Tone::Good,
        MirrorState::Behind => Tone::Warning,
        MirrorState::Damaged => Tone::Bad,
    };
    Cell::status(tone, with_capital(&mirror.to_string()))
}

pub(super) fn of_archive(archive: &Archive) -> Option<Section> {
    let mirror = archive.mirror.as_ref()?;
    let copy = mirror.archive.filter(|_| mirror.home.is_some()).map(|id| Cell::object("archive", id, archives::title(id)));
    let facts = Facts::new()
        .fact("State", status(mirror))
        .fact("Behind since", mirror.behind_since.as_deref().map(Cell::time))
        .fact("Destination", destination(mirror.destination, mirror.destination_name.as_ref()))
        .fact("Stored as", copy)
        .fact("Home", mirror.home.as_ref().map(archives::location));
    let failure = mirror.error.as_ref().filter(|_| !mirror.is_unreachable());
    let section = Section::new("mirror", "Mirror")
        .notice(Tone::Bad, mirror.damage.as_ref().map(|damage| with_reason("The mirror is damaged", &damage.detail)))
        .notice(Tone::Warning, failure.map(|error| with_reason("The copying keeps failing", error)));
    Some(section.facts(facts))
}

pub(super) fn of_destination(Destination { id, mirror, .. }: &Destination) -> Section {
    let section = Section::new("mirror", "Mirror").button(EDIT.on(*id));
    let Some(settings) = mirror else { return section.text(Cell::muted("The archives of this destination have only one copy.")) };
    let window = settings.window.as_ref().map(|window| format!("From {} to {} UTC", window.from, window.to));
    let facts = Facts::new()
        .fact("Mirrored to", destination(settings.target, settings.target_name.as_ref()))
        .fact("Copies", window.unwrap_or_else(|| "At any time".to_owned()))
        .fact("Rate", settings.rate_bytes_per_second.map_or("Unlimited".to_owned(), |rate| format!("{}/s", sizes::display(rate))))
        .fact("Lag limit", durations::display(settings.lag_limit_seconds.into()));
    section.button(STOP.on(*id)).facts(facts)
}

/// The name is absent if the user may not see the destination.
fn destination(id: u64, name: Option<&String>) -> Cell {
    name.map_or_else(|| Cell::text(format!("destination {id}")), |name| Cell::object("destination", id, name))
}

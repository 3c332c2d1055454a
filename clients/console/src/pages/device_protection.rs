//! The states of devices. Each has one word and one colour on all pages.

use bursar_wire::device_protection::{GradedDevice, ProtectionState, ProtectionSummary, StateCount};

use crate::{
    url::Url,
    view::{Bar, Cell, Section, Table, Tone, capitalized, count, display_number, with_capital},
};

pub(super) const fn tone(state: ProtectionState) -> Tone {
    match state {
        ProtectionState::Damaged | ProtectionState::Unreachable | ProtectionState::LockedOut => Tone::Bad,
        ProtectionState::NeverBackedUp | ProtectionState::Overdue | ProtectionState::SingleCopy => Tone::Warning,
        ProtectionState::Protected => Tone::Good,
        ProtectionState::Deactivated => Tone::Neutral,
    }
}

pub(super) fn status(state: ProtectionState) -> Cell {
    Cell::status(tone(state), capitalized(state.as_str()))
}

pub(super) fn bar(states: &[StateCount]) -> Cell {
    let total = states.iter().map(|count| count.devices).sum();
    Cell::bar(states.iter().fold(Bar::of_total(total), |bar, count| bar.part(tone(count.state), count.devices)))
}

pub(super) fn legend(states: &[StateCount]) -> Cell {
    let entry =
        |count: &StateCount| Cell::status(tone(count.state), format!("{} {}", display_number(count.devices), count.state));
    states.iter().map(entry).fold(Cell::default(), Cell::and)
}

/// `can_read_devices` is false for the users of a site, who get a link to the archive.
pub(super) fn link(device: &GradedDevice, can_read_devices: bool) -> Cell {
    match device.protection.archive.filter(|_| !can_read_devices) {
        Some(archive) => Cell::object("archive", archive, &device.name),
        None => Cell::object("device", device.id, &device.name),
    }
}

/// Adds the numbers of a summary, and a table of some of its devices. `unlisted` is the number of further such devices.
pub(super) fn with_devices(
    section: Section,
    summary: &ProtectionSummary,
    listed: &[GradedDevice],
    unlisted: u64,
    can_read_devices: bool,
) -> Section {
    let section = section.text(legend(&summary.states));
    if listed.is_empty() {
        return section;
    }
    let table = Table::of(listed, |device| device.id)
        .column("Device", |device| link(device, can_read_devices))
        .column("State", |device| status(device.protection.state))
        .column("Last backup", |device| device.last_backup_at.as_deref().map(Cell::relative_time))
        .minor()
        .column("Cause", |device| with_capital(device.protection.cause_text()))
        .wraps();
    section.table(table).text((unlisted > 0).then(|| Cell::link(Url::new("/devices"), count(unlisted, "more device"))))
}

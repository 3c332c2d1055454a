//! The warnings of a dry run about devices whose files would no longer work.

use std::collections::{BTreeMap, BTreeSet};

use bursar_domain::{
    Actor, AlertId, DeviceId, Event, ObjectRef, Record, State,
    alert::Kind,
    repository::lockout::{self, Remedy},
};
use bursar_wire::{page::Warning, repositories::DEVICES_LOCKED_OUT, wording::counted};

use crate::auth::visibility::can_name;

/// Whether a record changes the alert that lists the locked-out devices.
pub(super) fn is_about_lockouts(record: &Record, after: &State) -> bool {
    let lists_devices = |id: AlertId| after.alerts().get(id).is_some_and(|alert| alert.kind == Kind::DevicesLockedOut);
    matches!(&record.event, Event::Alert(event) if event.alerts().any(lists_devices))
}

/// One warning for each cause that is new for a device, even if the alert lists it already. While that fires, it visits all
/// repositories.
pub(super) fn caused(actor: Actor, before: &State, after: &State) -> Vec<Warning> {
    if lockout::firing_alert(after).is_none() {
        return Vec::new();
    }
    let known: BTreeSet<_> = lockout::all(before).map(|it| (it.archive.device, it.cause.remedy())).collect();
    let mut by_cause: BTreeMap<(Remedy, String), BTreeSet<DeviceId>> = BTreeMap::new();
    for lockout in lockout::all(after).filter(|it| !known.contains(&(it.archive.device, it.cause.remedy()))) {
        by_cause.entry((lockout.cause.remedy(), lockout.cause.to_string())).or_default().insert(lockout.archive.device);
    }
    by_cause.into_iter().filter_map(|((remedy, cause), devices)| warning(actor, after, devices, &cause, remedy)).collect()
}

/// `None` without devices.
pub(crate) fn warning(
    actor: Actor,
    state: &State,
    devices: impl IntoIterator<Item = DeviceId>,
    cause: &str,
    remedy: impl std::fmt::Display,
) -> Option<Warning> {
    let devices: BTreeSet<_> = devices.into_iter().collect();
    if devices.is_empty() {
        return None;
    }
    let count = counted(devices.len() as u64, "device");
    let names = names_in_parentheses(actor, state, devices);
    Some(Warning { code: DEVICES_LOCKED_OUT.to_owned(), detail: format!("This locks out {count}{names}: {cause}. {remedy}") })
}

/// It begins with a space. Empty without devices, or if the caller may not see them.
pub(crate) fn names_in_parentheses(actor: Actor, state: &State, devices: impl IntoIterator<Item = DeviceId>) -> String {
    let mut devices = devices.into_iter().peekable();
    // Devices belong to no site, so a caller sees all or none.
    if devices.peek().is_some_and(|device| can_name(actor, ObjectRef::from(*device), state)) {
        format!(" ({})", lockout::device_names(state, devices).in_full())
    } else {
        String::new()
    }
}

//! Metrics of the devices and their storage. There are series for each state and each destination, but none for a device.

use std::collections::BTreeMap;

use bursar_domain::{
    DestinationId,
    device_protection::{Grade, SpaceUse, Tally},
};
use bursar_wire::protection::MirrorCounts;

use super::Page;
use crate::read::resource::View;

/// Visits all devices and archives.
pub(crate) fn write_protection(page: &mut Page, view: &View) {
    let grader = view.grader();
    let mut tally = Tally::default();
    let mut backup_ages: BTreeMap<DestinationId, u64> = BTreeMap::new();
    for protection in grader.all() {
        tally.add(protection.grade());
        if let (Some(archive), Some(at)) = (protection.archive, protection.last_backup_at)
            && !protection.device.deactivated
        {
            let greatest = backup_ages.entry(archive.destination).or_default();
            *greatest = (grader.now.since_ms(at) / 1_000).max(*greatest);
        }
    }
    page.family("bursar_devices", "gauge", "Devices, by their protection.");
    for grade in Grade::ALL {
        page.sample("bursar_devices", &[("state", grade.code())], tally.of(grade));
    }

    let mut gauge = |name: &str, help: &str, value: &dyn Fn(DestinationId) -> Option<u64>| {
        page.family(name, "gauge", help);
        for destination in view.destinations().iter() {
            if let Some(value) = value(destination.id) {
                let id = destination.id.0.to_string();
                page.sample(name, &[("destination", destination.name.as_str()), ("id", &id)], value);
            }
        }
    };
    let space = SpaceUse::by_destination(view, grader.now);
    let mirror_lag = |id| {
        view.destinations().get(id)?.mirroring.settings?;
        Some(MirrorCounts::of_destination(view, id, view.ledger_time()).greatest_lag_seconds)
    };
    gauge("bursar_backup_age_seconds", "Greatest age of the last backup of an active device.", &|id| {
        backup_ages.get(&id).copied()
    });
    gauge("bursar_mirror_lag_seconds", "Greatest lag of a mirror of the destination's archives.", &mirror_lag);
    gauge("bursar_stored_bytes", "Size of the archives and mirrors.", &|id| Some(space.get(&id)?.stored_bytes));
    gauge("bursar_free_bytes", "Free space of the file systems that are online.", &|id| Some(space.get(&id)?.free_bytes));
    gauge("bursar_capacity_bytes", "Size of the file systems that are online.", &|id| Some(space.get(&id)?.total_bytes));
}

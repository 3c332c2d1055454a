//! The last week of the fleet: its devices, its space and its incidents.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
};

use crate::{
    alert::{Alert, Condition},
    archive::{self, DAY_MS},
    excerpt::{Excerpt, LISTED_MAX},
    nouns::{DestinationId, DeviceId, ObjectRef, SiteId},
    state::State,
    store_point::{self, StorePoint},
    time::Timestamp,
};

use super::{Grader, Summary, Tally};

pub const REPORTED_DAYS: u64 = 7;

#[derive(Debug)]
pub struct Report<'s> {
    pub since: Timestamp,
    pub until: Timestamp,
    pub devices: Summary<'s>,
    /// The sites that have storage.
    pub sites: BTreeMap<SiteId, SiteReport>,
    /// The alerts that have fired in the period, except those that another one covers. The critical ones are first, then the latest.
    pub incidents: Excerpt<&'s Alert>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SiteReport {
    /// A device counts at the site of its [archive](super::Protection::archive).
    pub devices: Tally,
    pub space: SpaceUse,
}

/// The space of some store points, by the last reports of their servers.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SpaceUse {
    /// Of archives and mirrors.
    pub stored_bytes: u64,
    /// The same at the start of the period, to within a day.
    pub stored_bytes_before: u64,
    /// Of the file systems that are online.
    pub free_bytes: u64,
    pub total_bytes: u64,
}

impl<'s> Report<'s> {
    /// Visits all devices and alerts. `includes` selects the devices, the archives, the destinations and the alerts.
    pub fn of(grader: Grader<'s>, includes: impl Fn(ObjectRef) -> bool) -> Self {
        let state = grader.state;
        let since = Timestamp(grader.now.0.saturating_sub(REPORTED_DAYS * DAY_MS));
        let site_of = |id: DestinationId| state.destinations().get(id).filter(|_| includes(id.into())).map(|row| row.site);
        let mut sites: BTreeMap<SiteId, SiteReport> = BTreeMap::new();
        for (destination, space) in SpaceUse::by_destination(state, since) {
            if let Some(site) = site_of(destination) {
                sites.entry(site).or_default().space.add(space);
            }
        }
        let is_included = |device: DeviceId| includes(device.into());
        let devices = grader.all().filter(|it| is_included(it.device.id));
        let devices = devices.map(|it| it.limited_to(state, |archive| includes(archive.id.into()))).inspect(|protection| {
            if let Some(site) = protection.archive.and_then(|archive| site_of(archive.destination)) {
                sites.entry(site).or_default().devices.add(protection.grade());
            }
        });
        let devices = Summary::of(devices, LISTED_MAX);
        let mut incidents: Vec<&Alert> = state.alerts().iter().map(|alert| &**alert).collect();
        incidents.retain(|alert| is_incident(alert, since) && includes(alert.id.into()));
        incidents.sort_by_key(|alert| Reverse((alert.severity, alert.condition.since(), alert.id)));
        Self { since, until: grader.now, devices, sites, incidents: incidents.into_iter().collect() }
    }
}

fn is_incident(alert: &Alert, since: Timestamp) -> bool {
    alert.inhibited_by.is_none() && !matches!(alert.condition, Condition::Resolved { at, .. } if at < since)
}

impl SpaceUse {
    /// The destinations that have a store point. `since` is the start of the period.
    pub fn by_destination(state: &State, since: Timestamp) -> BTreeMap<DestinationId, Self> {
        let mut sums: BTreeMap<DestinationId, Self> = BTreeMap::new();
        let mut file_systems = BTreeSet::new();
        // What a retired store point has given to others is no growth.
        for row in state.store_points().iter().filter(|row| row.is_present() || row.changed.at >= since) {
            let Some(server) = state.servers().get(row.server) else { continue };
            let mut own = Self::of_archives(state, row, since);
            if let Some(space) = row.inventory.space
                && store_point::is_online(state, row.id)
                && file_systems.insert((row.server, space.file_system))
            {
                own.free_bytes = space.free_bytes;
                own.total_bytes = space.total_bytes;
            }
            sums.entry(server.destination).or_default().add(own);
        }
        sums
    }

    fn of_archives(state: &State, row: &StorePoint, since: Timestamp) -> Self {
        let before = row.inventory.samples.iter().rfind(|sample| sample.at <= since);
        Self {
            stored_bytes: archive::holdings(state, row.id).stored.bytes,
            stored_bytes_before: before.map_or(0, |sample| sample.archive_bytes),
            ..Self::default()
        }
    }

    const fn add(&mut self, other: Self) {
        self.stored_bytes = self.stored_bytes.saturating_add(other.stored_bytes);
        self.stored_bytes_before = self.stored_bytes_before.saturating_add(other.stored_bytes_before);
        self.free_bytes = self.free_bytes.saturating_add(other.free_bytes);
        self.total_bytes = self.total_bytes.saturating_add(other.total_bytes);
    }
}

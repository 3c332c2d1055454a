//! How much a store point can hold, how much of that archives use, and when it will be full.

use crate::{
    archive::{self, DAY_MS},
    destination,
    nouns::DestinationId,
    state::State,
    store_point::{self, Quota, Room, StorePoint},
    time::Timestamp,
};

/// One percent in parts per million, the unit of usage.
pub const PERCENT_PPM: u64 = 10_000;
/// The longest period over which growth is measured.
pub const GROWTH_MS_MAX: u64 = 30 * DAY_MS;
/// The shortest such period. Backups follow a daily cycle, so a few hours would mislead.
pub const GROWTH_MS_MIN: u64 = DAY_MS;

/// The archives of a store point as they will be after the active moves, and its capacity.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Usage {
    pub archives: u64,
    pub bytes: u64,
    /// Its quota or its equal share of the file system, whichever is less. `None` if neither is known. It does not depend on free
    /// space, so moves do not change it: otherwise balancing could oscillate.
    pub capacity: Option<u64>,
}

impl Usage {
    /// The used share of the capacity in parts per million. It can exceed 100 %.
    pub fn ppm(self) -> Option<u64> {
        self.capacity.map(|capacity| ppm(self.bytes, capacity))
    }

    /// Like [`Self::ppm`], rounded down to percent.
    pub fn percent(self) -> Option<u64> {
        self.ppm().map(|ppm| ppm / PERCENT_PPM)
    }
}

pub fn of(state: &State, store_point: &StorePoint) -> Usage {
    let quota = match store_point.quota {
        Quota::Unlimited => None,
        Quota::Bytes(quota) => Some(quota),
    };
    let share = store_point.inventory.space.and_then(|space| {
        let sharing = store_point::on_file_system(state, store_point).count() as u64;
        space.total_bytes.checked_div(sharing).filter(|share| *share > 0)
    });
    let archive::Holdings { stored, outgoing, incoming, .. } = archive::holdings(state, store_point.id);
    Usage {
        archives: stored.archives.saturating_sub(outgoing.archives).saturating_add(incoming.archives),
        bytes: stored.bytes.saturating_sub(outgoing.bytes).saturating_add(incoming.bytes),
        capacity: quota.into_iter().chain(share).min(),
    }
}

/// When a store point reaches its quota or the critical free-space threshold, if it keeps growing as it has. `None` without
/// growth, with less history than [`GROWTH_MS_MIN`], or if that is later than [`Timestamp::LAST_WRITABLE`].
pub fn full_at(state: &State, store_point: &StorePoint, now: Timestamp) -> Option<Timestamp> {
    let samples = &store_point.inventory.samples;
    let (first, last) = (samples.iter().find(|sample| now.since_ms(sample.at) <= GROWTH_MS_MAX)?, samples.last()?);
    let period_ms = Some(last.at.since_ms(first.at)).filter(|period_ms| *period_ms >= GROWTH_MS_MIN)?;
    let destination = state.destinations().get(state.servers().get(store_point.server)?.destination)?;
    let room = Room::of(state, store_point, destination.free_space.critical_percent);
    // Other store points and other programs fill the file system, too. Used bytes are compared, because it can be resized.
    let used = |sample: &store_point::Sample| sample.total_bytes.saturating_sub(sample.free_bytes);
    let limits = [
        (room.quota, last.archive_bytes.saturating_sub(first.archive_bytes)),
        (room.disk, used(last).saturating_sub(used(first))),
    ];
    let left_ms = limits.into_iter().filter_map(|(room, growth)| scale(room?, period_ms, growth)).min()?;
    Some(now.plus_ms(left_ms)).filter(|at| *at <= Timestamp::LAST_WRITABLE)
}

/// `value * numerator / denominator`, saturating. `None` if the denominator is 0.
pub(super) fn scale(value: u64, numerator: u64, denominator: u64) -> Option<u64> {
    let scaled = (u128::from(value) * u128::from(numerator)).checked_div(denominator.into())?;
    Some(u64::try_from(scaled).unwrap_or(u64::MAX))
}

pub(super) fn ppm(bytes: u64, capacity: u64) -> u64 {
    scale(bytes, 100 * PERCENT_PPM, capacity).unwrap_or(u64::MAX)
}

/// The store points of a destination that are not retired.
pub(crate) fn store_points(state: &State, destination: DestinationId) -> impl Iterator<Item = &StorePoint> {
    destination::servers(state, destination).flat_map(|server| store_point::of_server(state, server.id))
}

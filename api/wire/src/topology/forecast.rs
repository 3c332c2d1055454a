//! When destinations run out of space, if they keep growing as they have.
//!
//! A destination is the sum of its file systems. What moves between them is no growth, except that it seems so after its source
//! was removed: the estimate is too early then.

use std::collections::BTreeMap;

use bursar_domain::{
    LedgerTime, State, Timestamp,
    archive::DAY_MS,
    destination::{self, Destination},
    excerpt::LISTED_MAX,
    plan::capacity::{self, GROWTH_MS_MAX, GROWTH_MS_MIN},
    store_point::{self, Quota, Room, Sample, StorePoint},
};
use bursar_wire_macros::omit_none;
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};

use crate::{
    objects::NamedObject,
    query::{Consistency, ReadQuery},
    times::rfc3339,
};

/// A purge weeks ago must not hide that a destination has grown in this many days.
const RECENT_DAYS: usize = 7;

/// Parameters of the forecast.
#[omit_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub struct ForecastQuery {
    /// ID of the only destination to list.
    pub destination: Option<u64>,
    /// Consistency of the read. The default is `linearizable`.
    #[param(inline)]
    pub consistency: Option<Consistency>,
    /// Cursor that the response must include, for example the `X-Bursar-Revision` of a previous response.
    pub min_revision: Option<String>,
    /// Read a past state within the retained history: a revision, or an RFC 3339 time.
    pub as_of: Option<String>,
}

impl ForecastQuery {
    pub fn read(&self) -> ReadQuery {
        ReadQuery { consistency: self.consistency, min_revision: self.min_revision.clone(), as_of: self.as_of.clone() }
    }
}

/// The forecasts for the destinations that the caller may see. The ledger has no sizes until the cluster has an archive.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Forecast {
    /// The 100 destinations that fill first.
    pub destinations: Vec<DestinationForecast>,
    /// Number of destinations that are not listed.
    pub unlisted_destinations: u64,
}

/// How a destination has filled in the last 30 days, and when it will be full.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct DestinationForecast {
    /// The destination.
    pub destination: NamedObject,
    /// Bytes that it can still take before it reaches its quotas or the critical free-space threshold. Only store points that
    /// accept backups now, and are not being drained, have room.
    pub room_bytes: u64,
    /// One value for each day, oldest first.
    pub history: Vec<UsedSpace>,
    /// Average growth of the last 30 or 7 days, whichever is greater; null with less than a day of history, and 0 if it shrinks.
    pub growth_bytes_per_day: Option<u64>,
    /// Estimated time at which it has no room, RFC 3339 in UTC; null if it does not grow, or if its growth is unknown.
    pub full_at: Option<String>,
    /// The store point that fills first, unless archives are moved; null if none grows.
    pub first_full: Option<StorePointForecast>,
}

/// The used space of a destination at one time.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct UsedSpace {
    /// The time, RFC 3339 in UTC.
    pub at: String,
    /// Used bytes of the file systems, or those of the archives where quotas are the limit.
    pub used_bytes: u64,
}

/// When a store point will be full.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct StorePointForecast {
    /// The store point.
    pub store_point: NamedObject,
    /// Estimated time at which it has no room, RFC 3339 in UTC.
    pub full_at: String,
}

impl Forecast {
    /// Visits all samples of the selected destinations.
    pub fn of(state: &State, now: LedgerTime, is_selected: impl Fn(&Destination) -> bool) -> Self {
        let selected = state.destinations().iter().filter(|row| is_selected(row));
        let mut destinations: Vec<_> = selected.filter_map(|row| DestinationForecast::of(state, row, now)).collect();
        // Times of the API sort as text.
        destinations.sort_by_cached_key(|row| (row.room_bytes > 0, row.full_at.is_none(), row.full_at.clone(), row.room_bytes));
        let unlisted_destinations = destinations.len().saturating_sub(LISTED_MAX) as u64;
        destinations.truncate(LISTED_MAX);
        Self { destinations, unlisted_destinations }
    }
}

impl DestinationForecast {
    /// `None` if the size of none of its store points is known.
    fn of(state: &State, destination: &Destination, now: LedgerTime) -> Option<Self> {
        let file_systems = Some(FileSystem::all(state, destination)).filter(|all| !all.is_empty())?;
        let room_bytes = file_systems.iter().map(|it| it.room_bytes).fold(0, u64::saturating_add);
        let used_at = |time| file_systems.iter().map(|it| it.used_at(time)).fold(0, u64::saturating_add);
        let history: Vec<_> = days(&file_systems, now.ledger).into_iter().map(|time| (time, used_at(time))).collect();
        let growth = |since: usize| {
            let ((began, before), (ended, after)) = history.get(since).zip(history.last())?;
            let period_ms = Some(ended.since_ms(*began)).filter(|period_ms| *period_ms >= GROWTH_MS_MIN)?;
            scale(after.saturating_sub(*before), DAY_MS, period_ms)
        };
        let growth = growth(0).max(growth(history.len().saturating_sub(RECENT_DAYS + 1)));
        let full_at = growth.and_then(|per_day| scale(room_bytes, DAY_MS, per_day)).map(|left_ms| now.ledger.plus_ms(left_ms));
        let growing = file_systems.iter().flat_map(|it| &it.measured);
        let first_full = growing.filter_map(|row| Some((capacity::full_at(state, row, now.ledger)?, row.id))).min();
        let shown = |time| rfc3339(now.to_clock_time(time));
        Some(Self {
            destination: NamedObject::of(state, destination.id.into()),
            room_bytes,
            history: history.into_iter().map(|(time, used_bytes)| UsedSpace { at: shown(time), used_bytes }).collect(),
            growth_bytes_per_day: growth,
            full_at: full_at.filter(|time| *time <= Timestamp::LAST_WRITABLE).map(shown),
            first_full: first_full
                .map(|(time, id)| StorePointForecast { store_point: NamedObject::of(state, id.into()), full_at: shown(time) }),
        })
    }
}

/// The store points of a server that share their space.
struct FileSystem<'s> {
    room_bytes: u64,
    /// Whether each store point has a quota, and these are reached before the disk is full.
    is_limited_by_quotas: bool,
    /// The store points whose samples count: all of them for quotas, and otherwise the one with the longest history.
    measured: Vec<&'s StorePoint>,
}

impl<'s> FileSystem<'s> {
    fn all(state: &'s State, destination: &Destination) -> Vec<Self> {
        let mut sharing: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for row in destination::servers(state, destination.id).flat_map(|server| store_point::of_server(state, server.id)) {
            if let Some(space) = row.inventory.space {
                sharing.entry((row.server, space.file_system)).or_default().push(row);
            }
        }
        sharing.into_values().map(|rows| Self::of(state, rows, destination.free_space.critical_percent)).collect()
    }

    fn of(state: &State, mut rows: Vec<&'s StorePoint>, reserve_percent: u8) -> Self {
        let is_usable = |row: &&&StorePoint| row.is_accepting() && row.is_writable() && !store_point::is_draining(state, row);
        let usable: Vec<_> = rows.iter().filter(is_usable).collect();
        let room = |row: &StorePoint| Room::of(state, row, reserve_percent);
        let disk = usable.first().and_then(|row| room(row).disk).unwrap_or(0);
        let has_quotas = usable.iter().all(|row| row.quota != Quota::Unlimited);
        let quotas = has_quotas.then(|| usable.iter().filter_map(|row| room(row).quota).fold(0, u64::saturating_add));
        let quotas = quotas.filter(|quotas| *quotas < disk);
        if quotas.is_none() {
            rows.sort_by_key(|row| row.inventory.samples.first().map_or(Timestamp(u64::MAX), |sample| sample.at));
            rows.truncate(1);
        }
        Self { room_bytes: quotas.unwrap_or(disk), is_limited_by_quotas: quotas.is_some(), measured: rows }
    }

    /// A store point counts with its first sample before that, so that a new disk is no growth.
    fn used_at(&self, time: Timestamp) -> u64 {
        let sample = |row: &&'s StorePoint| {
            let samples = &row.inventory.samples;
            samples.get(samples.partition_point(|sample| sample.at <= time).saturating_sub(1))
        };
        let used = |sample: &Sample| match self.is_limited_by_quotas {
            true => sample.archive_bytes,
            false => sample.total_bytes.saturating_sub(sample.free_bytes),
        };
        self.measured.iter().filter_map(sample).map(used).fold(0, u64::saturating_add)
    }
}

/// The times of the first and the last sample in the period of growth, and one for each day between them. A day just
/// before the last sample would be a step in the chart.
fn days(file_systems: &[FileSystem<'_>], now: Timestamp) -> Vec<Timestamp> {
    let samples = || file_systems.iter().flat_map(|it| &it.measured).map(|row| &row.inventory.samples);
    let first =
        samples().filter_map(|all| all.iter().find(|sample| now.since_ms(sample.at) <= GROWTH_MS_MAX)).map(|it| it.at).min();
    let last = samples().filter_map(|all| all.last()).map(|sample| sample.at).max();
    let Some((first, last)) = first.zip(last) else { return Vec::new() };
    (first.0..last.0.saturating_sub(DAY_MS / 2)).step_by(DAY_MS as usize).map(Timestamp).chain([last]).collect()
}

/// `None` if the denominator is 0, or if the result is too large.
fn scale(value: u64, numerator: u64, denominator: u64) -> Option<u64> {
    (u128::from(value) * u128::from(numerator)).checked_div(denominator.into())?.try_into().ok()
}

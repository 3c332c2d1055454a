//! When do we run out of space?

use bursar_domain::{Permission, Timestamp, excerpt::LISTED_MAX};
use bursar_wire::{
    capacity::{Capacity, DestinationCapacity},
    forecast::{DestinationForecast, Forecast},
    sizes,
};

use crate::{
    context::Context,
    error::Result,
    pages::{
        forecast::{estimate, trend, urgency, when_full},
        storage::Space,
    },
    view::{Cell, Section, Tone, count},
};

/// Beside a chart, and without one.
const DESTINATIONS_MAX: [usize; 2] = [2, 4];

pub(super) async fn card(context: &Context) -> Result<Option<Section>> {
    if !context.can(Permission::StorePointRead) {
        return Ok(None);
    }
    let Capacity { mut destinations, .. } = context.read_current("capacity").await?;
    let Forecast { destinations: forecasts, .. } = context.read("capacity/forecast").await?;
    let rank = |row: &DestinationCapacity| forecasts.iter().position(|forecast| forecast.destination.id == row.id);
    destinations.sort_by_cached_key(|row| (rank(row).unwrap_or(usize::MAX), row.space.free_bytes));
    let chart = forecasts.iter().find(|it| it.room_bytes > 0).filter(|first| first.full_at.is_some()).and_then(trend);
    let shown = DESTINATIONS_MAX[usize::from(chart.is_none())];
    let rows = destinations.iter().take(shown).map(|row| {
        let free = |space: Space| {
            let (all, omitted) = (row.space.store_points, space.omitted);
            let counted = if omitted > 0 { format!(" on {} of {all} disks", all - omitted) } else { String::new() };
            Cell::muted(format!("{} free{counted}", sizes::display(space.free_bytes))).and((omitted == 0).then(|| space.usage()))
        };
        let known = rank(row).map(|rank| &forecasts[rank]).filter(|it| it.growth_bytes_per_day.is_some() || it.room_bytes == 0);
        (
            Cell::object("destination", row.id, &row.name).and(known.map(|known| estimate(known, context.now))),
            Space::of_sum(row.space).map_or_else(|| Cell::muted("Free space unknown"), free),
        )
    });
    let omitted = destinations.len().saturating_sub(shown) as u64;
    let more = (omitted > 0).then(|| (Cell::link("/storage/destinations", count(omitted, "more destination")), Cell::default()));
    let verdict = if destinations.is_empty() {
        (Tone::Neutral, "No store points yet".into())
    } else {
        verdict(&forecasts, destinations.len(), context.now)
    };
    Ok(Some(Section::card("capacity", "Space", verdict).trend(chart).rows(rows.chain(more))))
}

/// The forecasts begin with the destination that fills first. A single store point matters only if it is more urgent. The verdict
/// is good only if the growth of all destinations is known.
fn verdict(forecasts: &[DestinationForecast], destinations: usize, now: Timestamp) -> (Tone, Cell) {
    let first = forecasts.first();
    if let Some(first) = first.filter(|first| first.room_bytes == 0) {
        return (Tone::Bad, Cell::from(&first.destination).and("cannot take backups"));
    }
    let fills = |name: Cell, time: &str| (urgency(time, now), name.and(when_full(time, now, "will be full", "is full")));
    let destination = first.and_then(|first| Some(fills((&first.destination).into(), first.full_at.as_ref()?)));
    let store_points = forecasts.iter().filter_map(|it| Some((it.first_full.as_ref()?, &it.destination)));
    let store_point = store_points.min_by_key(|(first, _)| &first.full_at);
    let store_point =
        store_point.map(|(first, within)| fills(Cell::from(&first.store_point).and("in").and(within), &first.full_at));
    let urgent =
        [Tone::Bad, Tone::Warning].into_iter().find_map(|tone| destination.iter().chain(&store_point).find(|it| it.0 == tone));
    let is_known =
        forecasts.len() >= destinations.min(LISTED_MAX) && forecasts.iter().all(|it| it.growth_bytes_per_day.is_some());
    match urgent.cloned() {
        Some(urgent) => urgent,
        None if is_known => destination.unwrap_or_else(|| (Tone::Good, "No destination is growing".into())),
        None => (Tone::Neutral, "A forecast needs a day of history".into()),
    }
}

#[cfg(test)]
mod tests {
    use bursar_domain::archive::DAY_MS;
    use bursar_wire::{forecast::StorePointForecast, objects::NamedObject, times::rfc3339};

    use super::*;

    /// With the days until the destination and its first store point are full.
    fn growing(days: u64, first_days: u64) -> DestinationForecast {
        let (object, after) =
            (NamedObject { kind: "destination".into(), id: 1, name: None }, |days| rfc3339(Timestamp(days * DAY_MS)));
        DestinationForecast {
            first_full: Some(StorePointForecast { store_point: object.clone(), full_at: after(first_days) }),
            destination: object,
            room_bytes: days,
            history: Vec::new(),
            growth_bytes_per_day: Some(1),
            full_at: Some(after(days)),
        }
    }

    #[test]
    fn verdict_follows_what_fills_first_and_is_not_good_if_unknown() {
        let tone = |forecast, destinations| verdict(&[forecast], destinations, Timestamp(0)).0;
        let known =
            [(100, 30), (100, 29), (29, 6), (6, 100), (0, 100)].map(|(days, first_days)| tone(growing(days, first_days), 1));
        assert_eq!(known, [Tone::Good, Tone::Warning, Tone::Bad, Tone::Bad, Tone::Bad]);
        assert_eq!([tone(growing(100, 100), 2), tone(growing(10, 10), 2)], [Tone::Neutral, Tone::Warning]);
    }
}

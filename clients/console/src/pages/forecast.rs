//! When a destination runs out of space, for the overview and for its own page.

use bursar_domain::{Permission, Timestamp, archive::DAY_MS};
use bursar_wire::{
    forecast::{DestinationForecast, Forecast},
    sizes,
};

use crate::{
    context::Context,
    error::Result,
    url::Url,
    view::{Cell, Facts, Section, Table, Tone, Trend, parse_time},
};

/// How far ahead a chart reaches, unless the destination is full before.
const CHART_DAYS: u64 = 92;
/// With less time left, it is too late to order disks.
const CRITICAL_DAYS: u64 = 7;
const WARNING_DAYS: u64 = 30;

/// `None` until the cluster has an archive.
pub(super) async fn of_destination(context: &Context, id: u64) -> Result<Option<Section>> {
    if !context.can(Permission::StorePointRead) {
        return Ok(None);
    }
    let Forecast { destinations, .. } = context.read(Url::new("capacity/forecast").with("destination", id)).await?;
    let Some(forecast) = destinations.first() else { return Ok(None) };
    let first_full = forecast.first_full.as_ref();
    let facts = Facts::new()
        .fact("Room for backups", Cell::size(forecast.room_bytes))
        .fact("Growth", forecast.growth_bytes_per_day.map(|bytes| format!("{} per day", sizes::display(bytes))))
        .fact("Estimate", estimate(forecast, context.now))
        .fact(
            "First store point",
            first_full.map(|it| Cell::from(&it.store_point).and(when_full(&it.full_at, context.now, "will be full", "is full"))),
        );
    let table = Table::of(&forecast.history, |day| day.at.clone())
        .column("Time", |day| Cell::time(&day.at))
        .column("Used", |day| Cell::size(day.used_bytes))
        .numeric()
        .when_empty("No samples yet. One is taken every hour.");
    Ok(Some(Section::new("forecast", "Forecast").facts(facts).trend(trend(forecast)).table_view(table)))
}

pub(super) fn estimate(forecast: &DestinationForecast, now: Timestamp) -> Cell {
    match (&forecast.full_at, forecast.growth_bytes_per_day) {
        _ if forecast.room_bytes == 0 => Cell::status(Tone::Bad, "No usable space"),
        (Some(time), _) => when_full(time, now, "Full", "Full"),
        (None, Some(_)) => Cell::muted("Not growing"),
        (None, None) => Cell::muted("No estimate yet"),
    }
}

/// `later` precedes a time in the future, and `already` stands alone.
pub(super) fn when_full(full_at: &str, now: Timestamp, later: &str, already: &str) -> Cell {
    let is_later = parse_time(full_at).is_some_and(|time| time.since_ms(now) >= 60_000);
    if is_later { Cell::text(later).and(Cell::relative_time(full_at)) } else { Cell::text(already) }
}

pub(super) fn urgency(full_at: &str, now: Timestamp) -> Tone {
    match parse_time(full_at).map(|time| time.since_ms(now) / DAY_MS) {
        Some(..CRITICAL_DAYS) => Tone::Bad,
        Some(..WARNING_DAYS) => Tone::Warning,
        _ => Tone::Good,
    }
}

/// `None` while the growth is unknown, and without room.
pub(super) fn trend(forecast: &DestinationForecast) -> Option<Trend> {
    let per_day = forecast.growth_bytes_per_day.filter(|_| forecast.room_bytes > 0)?;
    let history: Vec<_> = forecast.history.iter().filter_map(|day| Some((parse_time(&day.at)?, day.used_bytes))).collect();
    let &(last, used) = history.last()?;
    let (limit, horizon) = (used.saturating_add(forecast.room_bytes), last.plus_ms(CHART_DAYS * DAY_MS));
    let end = match forecast.full_at.as_deref().and_then(parse_time).filter(|time| *time < horizon) {
        Some(full_at) => (full_at, limit),
        None => (horizon, used.saturating_add(per_day.saturating_mul(CHART_DAYS))),
    };
    Some(Trend { subject: forecast.destination.name.clone().unwrap_or_default(), history, forecast: end, limit })
}

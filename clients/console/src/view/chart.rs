//! Bars, trends, columns, strips and tiles. They are SVG, because the Content-Security-Policy forbids the `style` attribute.

use std::{collections::BTreeMap, fmt::Write};

use bursar_domain::Timestamp;
use bursar_wire::{sizes, times::rfc3339};
use maud::{Markup, html};

use super::{Cell, Tone};
use crate::context::Context;

/// A horizontal bar with one or more parts of a total. Text beside it must give the same information.
#[derive(Clone)]
pub(crate) struct Bar {
    total: u64,
    parts: Vec<(Tone, u64)>,
}

impl Bar {
    pub(crate) const fn of_total(total: u64) -> Self {
        Self { total, parts: Vec::new() }
    }

    pub(crate) fn part(mut self, tone: Tone, amount: u64) -> Self {
        self.parts.push((tone, amount));
        self
    }

    /// The start and the width of each part, in percent.
    fn spans(&self) -> impl Iterator<Item = (Tone, f64, f64)> {
        self.parts.iter().filter(|(_, amount)| *amount > 0).scan(0.0, |end: &mut f64, &(tone, amount)| {
            let (start, width) = (*end, (amount as f64 * 100.0 / self.total.max(1) as f64).min(100.0 - *end));
            *end += width;
            Some((tone, start, width))
        })
    }
}

pub(super) fn bar(bar: &Bar) -> Markup {
    html! {
        svg.bar aria-hidden="true" {
            @for (tone, start, width) in bar.spans() {
                rect.(tone.class()) x=(format!("{start:.1}%")) width=(format!("{width:.1}%")) height="100%" {}
            }
        }
    }
}

/// Rows of a label, a bar and its value in words.
pub(super) fn bars(context: &Context, rows: &[(Cell, Bar, Cell)]) -> Markup {
    html! {
        figure.bars {
            @for (label, parts, value) in rows {
                div { span { (label.render(context)) } (bar(parts)) span { (value.render(context)) } }
            }
        }
    }
}

/// A size that grows towards a limit. Text beside it must say when it gets there.
pub(crate) struct Trend {
    pub(crate) subject: String,
    /// Oldest first, with at least two times.
    pub(crate) history: Vec<(Timestamp, u64)>,
    /// Where a dashed line from the last value ends.
    pub(crate) forecast: (Timestamp, u64),
    pub(crate) limit: u64,
}

impl Trend {
    /// The coordinates of a value in percent, from the top left.
    fn point(&self, (time, value): (Timestamp, u64)) -> String {
        let began = self.history.first().map_or(time, |(first, _)| *first);
        let percent = |part: u64, whole: u64| (part as f64 * 100.0 / whole.max(1) as f64).min(100.0);
        format!("{:.1} {:.1}", percent(time.since_ms(began), self.forecast.0.since_ms(began)), 100.0 - percent(value, self.limit))
    }

    pub(super) fn render(&self, context: &Context) -> Markup {
        let (Some(&first), Some(&last)) = (self.history.first(), self.history.last()) else { return html! {} };
        let line = self.history.iter().map(|value| self.point(*value)).collect::<Vec<_>>().join(" ");
        let label = |time| Cell::relative_time(&rfc3339(time)).render(context);
        html! {
            figure.trend {
                span { (Cell::text(&self.subject).render(context)) " is full at " (sizes::display(self.limit)) }
                svg viewBox="0 0 100 100" preserveAspectRatio="none" aria-hidden="true" {
                    path.area d={ "M0 100 " (line) " " (self.point((last.0, 0))) } {}
                    path d={ "M" (line) } {}
                    path.forecast d={ "M" (self.point(last)) " " (self.point(self.forecast)) } {}
                }
                figcaption { (label(first.0)) (label(self.forecast.0)) }
            }
        }
    }
}

/// A value for each of equal periods, up to the present. Text beside it must give the values.
pub(crate) struct Columns {
    pub(crate) title: &'static str,
    /// The value of the highest column, in words.
    pub(crate) peak: String,
    pub(crate) tone: Tone,
    /// Oldest first.
    pub(crate) values: Vec<Option<u64>>,
}

impl Columns {
    /// The chart has room for this many periods, and ends with the last value.
    pub(crate) fn render(&self, periods: usize, began: &str) -> Markup {
        let (highest, mut path) = (self.values.iter().flatten().copied().max().unwrap_or_default(), String::new());
        for (place, value) in (0..periods).rev().zip(self.values.iter().rev()) {
            if let Some(value) = value.filter(|value| *value > 0) {
                let _infallible = write!(path, "M{place}.5 100v-{}", (value * 100 / highest).max(2));
            }
        }
        html! {
            figure.trend.columns.(self.tone.class()) {
                p { span { (self.title) } span.number { (self.peak) } }
                svg viewBox={ "0 0 " (periods) " 100" } preserveAspectRatio="none" aria-hidden="true" { path d=(path) {} }
                figcaption { span { (began) } span { "now" } }
            }
        }
    }
}

/// A mark for each day, oldest first. A day without a tone is left blank. Days in a row with the same tone are one dashed line.
pub(crate) fn strip(days: &[Option<Tone>], text: &str) -> Cell {
    let (mut paths, mut start) = (BTreeMap::<_, String>::new(), 0);
    for run in days.chunk_by(PartialEq::eq) {
        if let Some(tone) = run[0] {
            let _infallible = write!(paths.entry(tone.class()).or_default(), "M{start} 0h{}", run.len());
        }
        start += run.len();
    }
    let svg = html! {
        svg.strip viewBox={ "0 -1 " (days.len()) " 2" } preserveAspectRatio="none" role="img" {
            title { (text) }
            @for (class, path) in paths { path class=(class) d=(path) {} }
        }
    };
    Cell::markup(svg, text)
}

/// One of many things, filled from the bottom to this percentage.
pub(crate) type Tile = (Tone, u64);

const TILES_PER_ROW: usize = 50;
const TILE_WIDTH: usize = 12;
const TILE_HEIGHT: usize = 20;
const TILE_GAP: usize = 3;

/// Each tile is a thick line in the path of its tone, so that a thousand take 20 kB. Text must name those with a fault.
pub(super) fn tiles(tiles: &[Tile]) -> Markup {
    let (across, down) = (TILE_WIDTH + TILE_GAP, TILE_HEIGHT + TILE_GAP);
    let mut paths = BTreeMap::<_, String>::new();
    for (index, &(tone, percent)) in tiles.iter().enumerate() {
        let (x, y) = (index % TILES_PER_ROW * across + TILE_WIDTH / 2, index / TILES_PER_ROW * down + TILE_HEIGHT);
        // The background has no class, so it comes first.
        for (class, height) in [("", TILE_HEIGHT), (tone.class(), TILE_HEIGHT * percent.min(100) as usize / 100)] {
            let _infallible = write!(paths.entry(class).or_default(), "M{x} {y}v-{height}");
        }
    }
    let (width, height) = (tiles.len().min(TILES_PER_ROW) * across, tiles.len().div_ceil(TILES_PER_ROW) * down);
    html! {
        svg.tiles width=(width) viewBox={ "0 0 " (width) " " (height) } stroke-width=(TILE_WIDTH) aria-hidden="true" {
            @for (class, path) in paths { path class=(class) d=(path) {} }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parts_follow_each_other_within_the_total() {
        let bar = Bar::of_total(200).part(Tone::Good, 50).part(Tone::Busy, 0).part(Tone::Bad, 500);
        assert_eq!(bar.spans().collect::<Vec<_>>(), [(Tone::Good, 0.0, 25.0), (Tone::Bad, 25.0, 75.0)]);
    }

    #[test]
    fn trend_spans_its_history_and_its_forecast() {
        let trend = Trend {
            subject: String::new(),
            history: vec![(Timestamp(10), 50), (Timestamp(20), 100)],
            forecast: (Timestamp(50), 250),
            limit: 200,
        };
        let points = [trend.history[0], trend.history[1], trend.forecast].map(|value| trend.point(value));
        assert_eq!(points, ["0.0 75.0", "25.0 50.0", "100.0 0.0"]);
    }
}

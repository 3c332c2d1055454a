//! The map of the fleet: a row for each site and each destination, and arrows between rows.
//!
//! The heights of the rows depend on the browser. So each row draws its own piece of the arrows that pass it, as in the graph of
//! a version history.

use std::{cmp::Ordering, ops::RangeInclusive};

use maud::{Markup, html};

pub(crate) use super::chart::Tile;
use super::{Bar, Cell, Tone, chart};
use crate::context::Context;

/// The arrows that can pass a row side by side. Text must say the same as an arrow, because further ones are not drawn.
const LANES: usize = 4;

#[derive(Default)]
pub(crate) struct Map {
    pub(crate) rows: Vec<Row>,
    pub(crate) arrows: Vec<Arrow>,
}

pub(crate) enum Row {
    Site { name: Cell, summary: Cell, nodes: Vec<Cell> },
    Destination(Place),
}

/// Between two rows, by their indexes.
pub(crate) struct Arrow {
    pub(crate) from: usize,
    pub(crate) to: usize,
    pub(crate) tone: Tone,
}

/// A destination, a server or a store point.
#[derive(Default)]
pub(crate) struct Place {
    pub(crate) title: Cell,
    /// The tone of its fault.
    pub(crate) fault: Option<Tone>,
    pub(crate) fill: Option<Bar>,
    pub(crate) summary: Cell,
    pub(crate) parts: Vec<Self>,
    /// In the place of many parts.
    pub(crate) tiles: Vec<Tile>,
    pub(crate) notes: Vec<Cell>,
}

impl Arrow {
    fn span(&self) -> RangeInclusive<usize> {
        self.from.min(self.to)..=self.from.max(self.to)
    }

    /// The class of its piece in a row.
    fn piece(&self, row: usize) -> Option<&'static str> {
        let span = Some(self.span()).filter(|span| span.contains(&row))?;
        Some(match (row.cmp(span.start()), row.cmp(span.end())) {
            (Ordering::Equal, _) => "top",
            (_, Ordering::Equal) => "bottom",
            _ => "through",
        })
    }
}

impl Map {
    /// Short arrows get the inner lanes, so that few cross.
    fn lanes(&self) -> Vec<(usize, &Arrow)> {
        let mut arrows: Vec<_> = self.arrows.iter().collect();
        arrows.sort_by_key(|arrow| arrow.from.abs_diff(arrow.to));
        let mut placed: Vec<(usize, &Arrow)> = Vec::new();
        for arrow in arrows {
            let overlaps = |other: &Arrow| arrow.span().any(|row| other.span().contains(&row));
            let is_free = |lane: &usize| !placed.iter().any(|(taken, other)| taken == lane && overlaps(other));
            placed.extend((0..LANES).find(is_free).map(|lane| (lane, arrow)));
        }
        placed
    }

    pub(crate) fn render(&self, context: &Context) -> Markup {
        let lanes = self.lanes();
        let width = lanes.iter().map(|(lane, _)| lane + 1).max().unwrap_or(0);
        html! {
            div.map.{ "lanes-" (width) } {
                @for (index, row) in self.rows.iter().enumerate() {
                    div {
                        @for (lane, arrow) in &lanes {
                            @if let Some(piece) = arrow.piece(index) {
                                span.arrow.(piece).{ "lane-" (lane) }.(arrow.tone.class()).head[arrow.to == index] {}
                            }
                        }
                        (row.render(context))
                    }
                }
            }
        }
    }
}

impl Row {
    fn render(&self, context: &Context) -> Markup {
        match self {
            Self::Site { name, summary, nodes } => html! {
                div.site {
                    h2 { (name.render(context)) }
                    @for node in nodes { span.node { (node.render(context)) } }
                    @if !summary.is_empty() { span { (summary.render(context)) } }
                }
            },
            Self::Destination(place) => place.render(context),
        }
    }
}

impl Place {
    fn render(&self, context: &Context) -> Markup {
        html! {
            div class=(self.fault.map_or("place".to_owned(), |tone| format!("place fault {}", tone.class()))) {
                p {
                    span { (self.title.render(context)) }
                    @if let Some(fill) = &self.fill { (chart::bar(fill)) }
                    @if !self.summary.is_empty() { span { (self.summary.render(context)) } }
                }
                @if !self.parts.is_empty() { div.parts { @for part in &self.parts { (part.render(context)) } } }
                @if !self.tiles.is_empty() { (chart::tiles(&self.tiles)) }
                @for note in &self.notes { div.note { (note.render(context)) } }
            }
        }
    }
}

/// An arrow within a line, which is filled as far as a transfer has come.
pub(crate) fn transfer(done: u64, total: u64) -> Cell {
    let bar = chart::bar(&Bar::of_total(total).part(Tone::Busy, done));
    Cell::markup(html! { span.transfer { (bar) span.unseen { "to" } } }, "to")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn lanes(arrows: &[(usize, usize)]) -> Vec<(usize, usize, usize)> {
        let map =
            Map { rows: Vec::new(), arrows: arrows.iter().map(|&(from, to)| Arrow { from, to, tone: Tone::Good }).collect() };
        map.lanes().into_iter().map(|(lane, arrow)| (arrow.from, arrow.to, lane)).collect()
    }

    #[test]
    fn arrows_share_a_lane_only_if_they_do_not_meet() {
        assert_eq!(lanes(&[(1, 6), (2, 3), (3, 2), (5, 4)]), [(2, 3, 0), (3, 2, 1), (5, 4, 0), (1, 6, 2)]);
        assert_eq!(lanes(&[(1, 2); LANES + 1]).len(), LANES);
    }
}

//! Bar charts. They are SVG, because the Content-Security-Policy forbids the `style` attribute.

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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parts_follow_each_other_within_the_total() {
        let bar = Bar::of_total(200).part(Tone::Good, 50).part(Tone::Busy, 0).part(Tone::Bad, 500);
        assert_eq!(bar.spans().collect::<Vec<_>>(), [(Tone::Good, 0.0, 25.0), (Tone::Bad, 25.0, 75.0)]);
    }
}

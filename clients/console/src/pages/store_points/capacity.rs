//! What a store point holds, and how it has filled.

use bursar_wire::{
    archives::{ArchiveAmount, Holdings},
    capacity::{CapacitySample, StorePointCapacity},
};

use crate::{
    context::Context,
    pages::{archives::amount, storage::Space},
    view::{Cell, Facts, Section, Table},
};

/// The rows of the chart.
const SAMPLES_MAX: usize = 12;

/// Whether it holds no archive and no copy of a move, so that it can be removed.
pub(super) const fn is_empty(holdings: &Holdings) -> bool {
    holdings.stored.archives == 0 && holdings.incoming.archives == 0 && holdings.leftovers.archives == 0
}

/// `None` until the cluster has an archive.
pub(super) fn section(context: &Context, capacity: &StorePointCapacity) -> Option<Section> {
    let StorePointCapacity { holdings, samples, .. } = capacity;
    if is_empty(holdings) && samples.is_empty() {
        return None;
    }
    let unless_zero = |held: ArchiveAmount| (held.archives > 0).then(|| amount(held));
    let no_estimate = || Cell::muted("No estimate: it does not grow, or has too few samples");
    let facts = Facts::new()
        .fact("Usable for archives", capacity.capacity_bytes.map_or_else(|| Cell::muted("Unknown"), Cell::size))
        .fact("Estimated to be full", capacity.full_at.as_deref().map_or_else(no_estimate, Cell::time))
        .fact("Cold", unless_zero(holdings.cold))
        .fact("Moving in", unless_zero(holdings.incoming))
        .fact("Moving out", unless_zero(holdings.outgoing))
        .fact("Left over from moves", unless_zero(holdings.leftovers));
    let rows = spread(samples, if context.exported_section().is_some() { usize::MAX } else { SAMPLES_MAX });
    let bars = rows.iter().map(|sample| (Cell::time(&sample.at), space(sample).bar(), space(sample).summary())).collect();
    let table = Table::of(&rows, |sample| sample.at.clone())
        .column("Time", |sample| Cell::time(&sample.at))
        .column("Archives", |sample| Cell::number(sample.archives))
        .numeric()
        .column("Stored", |sample| space(sample).stored())
        .numeric()
        .column("Free", |sample| space(sample).free())
        .numeric()
        .column("Size", |sample| space(sample).total())
        .numeric()
        .when_empty("No samples yet. One is taken every hour.");
    Some(Section::new("capacity", "Capacity").facts(facts).chart(bars, table))
}

/// At most `max` of the samples from the whole history, starting with the newest.
fn spread<T>(samples: &[T], max: usize) -> Vec<&T> {
    samples.iter().rev().step_by(samples.len().div_ceil(max).max(1)).collect()
}

const fn space(sample: &CapacitySample) -> Space {
    let CapacitySample { free_bytes, total_bytes, archive_bytes: used_bytes, .. } = *sample;
    Space { free_bytes, total_bytes, used_bytes, omitted: 0, is_outdated: false }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn chart_spans_the_history_from_the_newest_sample() {
        let samples = [1, 2, 3, 4, 5, 6, 7];
        assert_eq!(spread(&samples, 3), [&7, &4, &1]);
        assert_eq!(spread(&samples, usize::MAX).len(), samples.len());
        assert!(spread(&samples[..0], 3).is_empty());
    }
}

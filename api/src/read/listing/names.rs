//! The names of one version of a table, packed for searching and sorting.

use std::{ops::Range, sync::OnceLock};

use bursar_domain::text::Name;
use bursar_wire::query::Filter;

use super::{Sort, grams::Grams};

/// Up to this number of matches, sorting them is faster than finding them in the order of all names.
const SORTED_MATCHES_MAX: usize = 256;

/// A borrowed [`SortKey`](super::SortKey): the folded name, which is empty if the list is sorted by id, and the id.
pub(super) type SortKeyRef<'n> = (&'n str, u64);

/// A row has the same position in `ids`, in both lists of keys, and in `grams`.
pub(super) struct Names {
    ids: Vec<u64>,
    comparison_keys: PackedStrings,
    folded: PackedStrings,
    grams: Grams,
    /// The positions by folded name and id, once a list needed them.
    order: OnceLock<Vec<usize>>,
}

impl Names {
    /// `rows` must be ordered by id.
    pub(super) fn of<'r>(rows: impl Iterator<Item = (u64, &'r Name)>) -> Self {
        let (mut ids, mut comparison_keys, mut folded) = (Vec::new(), PackedStrings::default(), PackedStrings::default());
        for (id, name) in rows {
            ids.push(id);
            comparison_keys.push(&name.comparison_key());
            folded.push(&name.folded());
        }
        let grams = Grams::of((0..ids.len()).map(|position| comparison_keys.get(position)));
        Self { ids, comparison_keys, folded, grams, order: OnceLock::new() }
    }

    /// The rows that match and follow `after`, in the order of the list.
    pub(super) fn search<'n>(
        &'n self,
        filter: Option<&'n Filter>,
        sort: Sort,
        after: Option<SortKeyRef<'n>>,
    ) -> Box<dyn Iterator<Item = SortKeyRef<'n>> + 'n> {
        let candidates = self.grams.candidates(filter);
        let matches = move |position: &usize| filter.is_none_or(|filter| filter.matches_key(self.comparison_keys.get(*position)));
        if !sort.by_name {
            let positions = candidates.within(remaining(&self.ids, |id| ("", id), sort, after));
            return directed(positions.filter(matches).map(move |position| ("", self.ids[position])), sort);
        }
        let sort_key = move |position: usize| (self.folded.get(position), self.ids[position]);
        let all = candidates.clone().within(0..self.ids.len()).filter(matches);
        let first: Vec<_> = all.take(SORTED_MATCHES_MAX + 1).map(sort_key).collect();
        if first.len() <= SORTED_MATCHES_MAX {
            return sorted(first, sort, after);
        }
        let order = self.order.get_or_init(|| {
            let mut order: Vec<_> = (0..self.ids.len()).collect();
            order.sort_unstable_by_key(|position| sort_key(*position));
            order
        });
        let positions = order[remaining(order, sort_key, sort, after)].iter().copied();
        directed(positions.filter(move |position| candidates.includes(*position)).filter(matches).map(sort_key), sort)
    }
}

/// The keys that follow `after`, in the order of the list.
pub(super) fn sorted<'n>(
    mut keys: Vec<SortKeyRef<'n>>,
    sort: Sort,
    after: Option<SortKeyRef<'n>>,
) -> Box<dyn Iterator<Item = SortKeyRef<'n>> + 'n> {
    keys.retain(|key| after.is_none_or(|after| if sort.descending { *key < after } else { *key > after }));
    keys.sort_unstable();
    directed(keys.into_iter(), sort)
}

/// The part of `ascending` that follows `after` in the order of the list.
fn remaining<'n, T: Copy>(
    ascending: &[T],
    sort_key: impl Fn(T) -> SortKeyRef<'n>,
    sort: Sort,
    after: Option<SortKeyRef<'n>>,
) -> Range<usize> {
    match after {
        None => 0..ascending.len(),
        Some(after) if sort.descending => 0..ascending.partition_point(|item| sort_key(*item) < after),
        Some(after) => ascending.partition_point(|item| sort_key(*item) <= after)..ascending.len(),
    }
}

fn directed<'n>(
    ascending: impl DoubleEndedIterator<Item = SortKeyRef<'n>> + 'n,
    sort: Sort,
) -> Box<dyn Iterator<Item = SortKeyRef<'n>> + 'n> {
    if sort.descending { Box::new(ascending.rev()) } else { Box::new(ascending) }
}

/// Strings in one allocation.
#[derive(Default)]
struct PackedStrings {
    text: String,
    ends: Vec<usize>,
}

impl PackedStrings {
    fn push(&mut self, string: &str) {
        self.text.push_str(string);
        self.ends.push(self.text.len());
    }

    fn get(&self, position: usize) -> &str {
        let start = position.checked_sub(1).map_or(0, |previous| self.ends[previous]);
        &self.text[start..self.ends[position]]
    }
}

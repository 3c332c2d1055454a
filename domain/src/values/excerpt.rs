//! Truncated lists with a total count.

use std::fmt;

use serde::{Deserialize, Serialize};

/// The maximum number of items in an excerpt.
pub const LISTED_MAX: usize = 100;
/// The maximum number of items that `Display` writes.
const NAMED_MAX: usize = 10;

/// The first items of a list and the total count. Limits the size of journal records, messages and responses.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Excerpt<T> {
    listed: Vec<T>,
    total: u64,
}

impl<T> Excerpt<T> {
    /// The first items, at most [`LISTED_MAX`].
    pub fn listed(&self) -> &[T] {
        &self.listed
    }

    /// The length of the whole list.
    pub const fn total(&self) -> u64 {
        self.total
    }

    /// The number of items that are not in [`listed`](Self::listed).
    pub const fn unlisted(&self) -> u64 {
        self.total.saturating_sub(self.listed.len() as u64)
    }

    pub const fn is_empty(&self) -> bool {
        self.total == 0
    }

    /// Converts the listed items.
    pub(crate) fn map<U>(self, convert: impl FnMut(T) -> U) -> Excerpt<U> {
        Excerpt { listed: self.listed.into_iter().map(convert).collect(), total: self.total }
    }
}

impl<T: fmt::Display> Excerpt<T> {
    /// Like its `Display`, but with all listed items.
    pub fn in_full(&self) -> String {
        let listed = self.listed.iter().map(T::to_string).collect::<Vec<_>>().join(", ");
        if self.unlisted() == 0 { listed } else { format!("{listed} and {} more", self.unlisted()) }
    }
}

impl<T> FromIterator<T> for Excerpt<T> {
    fn from_iter<I: IntoIterator<Item = T>>(items: I) -> Self {
        let mut items = items.into_iter();
        let listed: Vec<_> = items.by_ref().take(LISTED_MAX).collect();
        let total = (listed.len() + items.count()) as u64;
        Self { listed, total }
    }
}

impl<T: fmt::Display> fmt::Display for Excerpt<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let named = &self.listed[..self.listed.len().min(NAMED_MAX)];
        for (index, item) in named.iter().enumerate() {
            let separator = if index == 0 { "" } else { ", " };
            write!(f, "{separator}{item}")?;
        }
        match self.total.saturating_sub(named.len() as u64) {
            0 => Ok(()),
            more => write!(f, " and {more} more"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn excerpt_lists_the_first_items_and_counts_all() {
        for (items, unlisted) in [(0, 0), (1, 0), (100, 0), (101, 1), (100_000, 99_900)] {
            let excerpt: Excerpt<u64> = (0..items).collect();
            assert_eq!(excerpt.listed(), (0..items.min(100)).collect::<Vec<_>>());
            assert_eq!((excerpt.total(), excerpt.unlisted(), excerpt.is_empty()), (items, unlisted, items == 0));
        }
    }

    #[test]
    fn display_is_truncated_with_a_count() {
        let displayed = |items: u64| (1..=items).collect::<Excerpt<_>>().to_string();
        assert_eq!(displayed(1), "1");
        assert_eq!(displayed(3), "1, 2, 3");
        assert_eq!(displayed(10), "1, 2, 3, 4, 5, 6, 7, 8, 9, 10");
        assert_eq!(displayed(11), "1, 2, 3, 4, 5, 6, 7, 8, 9, 10 and 1 more");
        assert_eq!(displayed(100_000), "1, 2, 3, 4, 5, 6, 7, 8, 9, 10 and 99990 more");
    }
}

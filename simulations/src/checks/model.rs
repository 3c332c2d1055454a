//! The reference model of a repository: a list of visible sets.
//!
//! The model test of the data path acts in steps, so one list is exact. The clients of a simulated fleet act concurrently and lose
//! responses, so they keep two: what a repository must show, and what it may show.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::{RangeBounds, RangeInclusive};

/// A set of objects. The default is the empty one.
pub trait Set: Clone + Default {
    fn or(&self, other: &Self) -> Self;
    fn and(&self, other: &Self) -> Self;
    fn without(&self, other: &Self) -> Self;
}

impl<T: Clone + Ord> Set for BTreeSet<T> {
    fn or(&self, other: &Self) -> Self {
        self | other
    }

    fn and(&self, other: &Self) -> Self {
        self & other
    }

    fn without(&self, other: &Self) -> Self {
        self - other
    }
}

/// Each set is visible from its moment until the next one. Nothing is visible before the first.
#[derive(Clone, Debug)]
pub struct Past<M, S>(BTreeMap<M, S>);

impl<M, S> Default for Past<M, S> {
    fn default() -> Self {
        Self(BTreeMap::new())
    }
}

impl<M: Copy + Ord, S: Set> Past<M, S> {
    pub fn show(&mut self, moment: M, visible: S) {
        self.0.insert(moment, visible);
    }

    pub fn at(&self, moment: M) -> S {
        self.0.range(..=moment).next_back().map(|(_, visible)| visible.clone()).unwrap_or_default()
    }

    pub fn latest(&self) -> S {
        self.0.values().next_back().cloned().unwrap_or_default()
    }

    /// The moments of the changes within a period.
    pub fn moments(&self, period: impl RangeBounds<M>) -> impl DoubleEndedIterator<Item = M> {
        self.0.range(period).map(|(moment, _)| *moment)
    }

    pub fn always_visible(&self, period: RangeInclusive<M>) -> S {
        self.fold(period, S::and)
    }

    pub fn ever_visible(&self, period: RangeInclusive<M>) -> S {
        self.fold(period, S::or)
    }

    fn fold(&self, period: RangeInclusive<M>, combine: fn(&S, &S) -> S) -> S {
        let first = self.at(*period.start());
        self.0.range(period).fold(first, |combined, (_, visible)| combine(&combined, visible))
    }

    /// The objects are gone, also from the past.
    pub fn lose(&mut self, lost: &S) {
        for visible in self.0.values_mut() {
            *visible = visible.without(lost);
        }
    }

    /// Undoes all changes from `at` on, and then shows the set of `to`.
    pub fn roll_back(&mut self, at: M, to: M) {
        let visible = self.at(to);
        self.0.split_off(&at);
        self.show(at, visible);
    }

    /// From `start` on, it shows what `combine` makes of its own set and that of the other list.
    pub fn combine(&mut self, other: &Self, start: M, combine: fn(&S, &S) -> S) {
        let moments = self.moments(start..).chain(other.moments(start..));
        let combined = Vec::from_iter(moments.map(|moment| (moment, combine(&self.at(moment), &other.at(moment)))));
        self.0.extend(combined);
    }
}

//! The periods in which a repository has shown an object.
//!
//! ```text
//! 100-                 visible since 100
//! 100-200              in the trash since 200
//! 100-200,300-         a rollback has brought it back at 300
//! 100-200,250-250      in the trash, where it stays as long as an object that was deleted at 250
//! 250-250              a spare file, which no client has seen
//! ```
//!
//! An empty period only delays the expiry. Each copy has its own.

use std::{fmt, slice};

use bursar_domain::{Timestamp, repository::RestorePoint};

use super::{Rollback, Stored};

/// The end of a period that has not ended.
const OPEN: Timestamp = Timestamp(u64::MAX);

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Period {
    from: Timestamp,
    until: Timestamp,
}

/// They are sorted and disjoint. There is at least one, and only the last can be empty.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Periods(List);

/// Nearly all objects have one period, which then needs no allocation.
#[derive(Clone, Debug, PartialEq, Eq)]
enum List {
    One(Period),
    Many(Box<[Period]>),
}

impl Period {
    const fn instant(time: Timestamp) -> Self {
        Self { from: time, until: time }
    }

    fn is_empty(self) -> bool {
        self.from >= self.until
    }

    /// An object can be added and deleted within one millisecond, and must still have been visible.
    fn ending(self, time: Timestamp) -> Self {
        Self { until: time.max(self.from.plus_ms(1)), ..self }
    }
}

impl Periods {
    /// What the name of a file says.
    pub(crate) fn of_name(file: Stored) -> Self {
        Self(List::One(Period { from: file.arrived, until: OPEN }.ending(file.deleted.unwrap_or(OPEN))))
    }

    pub(crate) const fn of_spare(kept_from: Timestamp) -> Self {
        Self(List::One(Period::instant(kept_from)))
    }

    fn of(periods: impl Iterator<Item = Period>) -> Self {
        let mut sorted = Vec::from_iter(periods);
        sorted.sort_unstable();
        let end = sorted.iter().map(|period| period.until).max().unwrap_or_default();
        let mut merged: Vec<Period> = Vec::new();
        for period in sorted.into_iter().filter(|period| !period.is_empty()) {
            match merged.last_mut() {
                Some(last) if period.from <= last.until => last.until = last.until.max(period.until),
                _ => merged.push(period),
            }
        }
        if merged.last().is_none_or(|last| last.until < end) {
            merged.push(Period::instant(end));
        }
        Self(if let [only] = merged[..] { List::One(only) } else { List::Many(merged.into()) })
    }

    pub(crate) fn parse(text: &str) -> Option<Self> {
        let mut periods = Vec::new();
        for period in text.split(',') {
            let (from, until) = period.split_once('-')?;
            let until = if until.is_empty() { OPEN } else { Timestamp(until.parse().ok()?) };
            periods.push(Period { from: Timestamp(from.parse().ok()?), until });
        }
        Some(Self::of(periods.into_iter()))
    }

    fn as_slice(&self) -> &[Period] {
        match &self.0 {
            List::One(period) => slice::from_ref(period),
            List::Many(periods) => periods,
        }
    }

    fn all(&self) -> impl DoubleEndedIterator<Item = Period> {
        self.as_slice().iter().copied()
    }

    fn shown(&self) -> impl DoubleEndedIterator<Item = Period> {
        self.all().filter(|period| !period.is_empty())
    }

    pub(crate) fn is_spare(&self) -> bool {
        self.shown().next().is_none()
    }

    /// Whether the repository has the object at a time in the past, or else now.
    pub(crate) fn is_visible(&self, at: Option<Timestamp>) -> bool {
        match at {
            None => self.deleted().is_none(),
            Some(at) => self.all().any(|period| period.from <= at && at < period.until),
        }
    }

    pub(crate) fn is_in_any(&self, points: &[RestorePoint]) -> bool {
        points.iter().any(|point| self.is_visible(Some(point.at)))
    }

    pub(crate) fn arrived(&self) -> Timestamp {
        self.as_slice()[0].from
    }

    /// The time that counts for its expiry. `None` while it is visible.
    pub(crate) fn deleted(&self) -> Option<Timestamp> {
        self.all().next_back().map(|last| last.until).filter(|until| *until != OPEN)
    }

    /// When it last appeared or disappeared.
    pub(crate) fn last_change(&self) -> Timestamp {
        self.shown().next_back().map_or(Timestamp(0), |last| if last.until == OPEN { last.from } else { last.until })
    }

    pub(crate) fn times(&self) -> impl Iterator<Item = Timestamp> {
        self.all().flat_map(|period| [period.from, period.until]).filter(|time| *time != OPEN)
    }

    /// Whether clients see the same at all times.
    pub(crate) fn looks_like(&self, other: &Self) -> bool {
        self.shown().eq(other.shown())
    }

    /// Without the empty period.
    pub(crate) fn as_shown(&self) -> Self {
        Self::of(self.shown())
    }

    pub(crate) fn hidden(&self, time: Timestamp) -> Self {
        Self::of(self.all().map(|period| if period.until == OPEN { period.ending(time) } else { period }))
    }

    pub(crate) fn shown_again(&self, time: Timestamp) -> Self {
        Self::of(self.all().chain([Period { from: time, until: OPEN }]))
    }

    pub(crate) fn union(&self, other: &Self) -> Self {
        Self::of(self.all().chain(other.all()))
    }

    /// The ledger lets all deletions up to `last_deletion` expire together. A new one must stay longer, whatever its time is.
    pub(crate) fn kept_after(&self, last_deletion: Timestamp) -> Self {
        Self::of(self.all().chain([Period::instant(last_deletion.plus_ms(1))]))
    }

    /// Applies the rollback of another copy. Changes after the time of that rollback are dropped.
    pub(crate) fn rolled_back(&self, Rollback { at, to }: Rollback) -> Self {
        let earlier = self.shown().filter(|period| period.from < at).map(|period| period.ending(period.until.min(at)));
        let restored = self.is_visible(Some(to)).then_some(Period { from: at, until: OPEN });
        Self::of(earlier.chain(restored))
    }

    /// `correct` must keep the order of the times.
    pub(crate) fn corrected(&self, correct: impl Fn(Timestamp) -> Timestamp) -> Self {
        let correct = |time| if time == OPEN { OPEN } else { correct(time) };
        Self::of(self.all().map(|period| Period { from: correct(period.from), until: correct(period.until) }))
    }
}

impl fmt::Display for Periods {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (index, Period { from, until }) in self.all().enumerate() {
            write!(formatter, "{}{}-", if index == 0 { "" } else { "," }, from.0)?;
            if until != OPEN {
                write!(formatter, "{}", until.0)?;
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn periods(text: &str) -> Periods {
        Periods::parse(text).expect("valid periods")
    }

    #[test]
    fn rollback_keeps_the_time_in_the_trash() {
        let restored = periods("100-").hidden(Timestamp(200)).shown_again(Timestamp(300));
        assert_eq!(restored.to_string(), "100-200,300-");
        assert_eq!([99, 100, 199, 200, 300].map(|at| restored.is_visible(Some(Timestamp(at)))), [false, true, true, false, true]);
    }

    #[test]
    fn empty_period_only_delays_the_expiry() {
        let kept = periods("100-200").kept_after(Timestamp(249));
        assert_eq!(kept.deleted(), Some(Timestamp(250)));
        assert!(kept.looks_like(&periods("100-200")));
        assert_eq!(periods("100-200").kept_after(Timestamp(199)), periods("100-200"));
        assert_eq!(periods("100-").kept_after(Timestamp(249)), periods("100-"));
    }

    #[test]
    fn deletion_within_a_millisecond_leaves_no_spare() {
        assert_eq!(periods("100-").hidden(Timestamp(100)), periods("100-101"));
    }

    #[test]
    fn rollback_of_another_copy_can_be_applied() {
        let rollback = Rollback { at: Timestamp(300), to: Timestamp(150) };
        assert_eq!(periods("200-").rolled_back(rollback), periods("200-300"));
        assert_eq!(periods("100-200").rolled_back(rollback), periods("100-200,300-"));
        assert_eq!(periods("100-400").rolled_back(rollback), periods("100-"));
    }
}

//! Detects alerts that fire again and again.

use serde::{Deserialize, Serialize};

use super::{Alert, Condition};
use crate::time::Timestamp;

/// The number of firings in a series from which on an alert is flapping.
pub const FLAPPING_FIRINGS: u32 = 3;
/// A series ends when the alert stays resolved for this time, in milliseconds.
pub const CALM_MS: u64 = 10 * 60_000;

/// Two or more uncovered firings, each within [`CALM_MS`] after the end of the one before.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Series {
    /// The start of the first firing.
    pub since: Timestamp,
    pub firings: u32,
}

impl Alert {
    pub fn is_flapping(&self, now: Timestamp) -> bool {
        self.series.is_some_and(|series| series.firings >= FLAPPING_FIRINGS) && !self.is_calm(now)
    }

    /// Whether it has kept its condition for [`CALM_MS`].
    fn is_calm(&self, now: Timestamp) -> bool {
        let (Condition::Firing { since: at } | Condition::Resolved { at, .. }) = self.condition;
        now.since_ms(at) >= CALM_MS
    }

    /// The series after another uncovered firing.
    pub(super) fn continued_series(&self, now: Timestamp) -> Option<Series> {
        let Series { since, firings } = self.series.unwrap_or(Series { since: self.condition.since(), firings: 1 });
        (self.inhibited_by.is_none() && !self.is_calm(now)).then_some(Series { since, firings: firings.saturating_add(1) })
    }
}

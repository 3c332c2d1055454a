//! The periods of a destination for its archives and moves.

use serde::{Deserialize, Serialize};

use crate::{
    nouns::DestinationId,
    rejection::{Rejection, check_range},
    state::State,
};

pub const DAY_MS: u64 = 24 * 60 * 60 * 1_000;

const DAYS_MAX: u64 = 36_500;
/// 30 days.
const SECONDS_MAX: u64 = 30 * DAY_MS / 1_000;

/// A change applies to periods that start afterwards. Only a shorter cleanup delay also applies to earlier moves.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Policy {
    /// How long the archive of a deactivated device is cold.
    pub cold_days: u32,
    /// How long it is expired after that, before it is deleted.
    pub expired_days: u32,
    /// How long the leftover copy is kept after a move has switched the home.
    pub cleanup_delay_seconds: u32,
    /// How long a move waits for a server or store point that is offline. Also the pause before the planner tries an archive or a
    /// target again after a failure.
    pub move_timeout_seconds: u32,
}

impl Default for Policy {
    fn default() -> Self {
        Self { cold_days: 365, expired_days: 20, cleanup_delay_seconds: 60 * 60, move_timeout_seconds: 15 * 60 }
    }
}

impl Policy {
    /// The default if the destination does not exist.
    pub fn of(state: &State, destination: DestinationId) -> Self {
        state.destinations().get(destination).map(|row| row.archive_policy).unwrap_or_default()
    }

    pub const fn cold_ms(self) -> u64 {
        self.cold_days as u64 * DAY_MS
    }

    pub const fn expired_ms(self) -> u64 {
        self.expired_days as u64 * DAY_MS
    }

    pub const fn cleanup_delay_ms(self) -> u64 {
        self.cleanup_delay_seconds as u64 * 1_000
    }

    pub const fn move_timeout_ms(self) -> u64 {
        self.move_timeout_seconds as u64 * 1_000
    }

    pub(crate) fn is_default(&self) -> bool {
        *self == Self::default()
    }

    #[doc(hidden)]
    pub fn check(self) -> Result<(), Rejection> {
        check_range("cold_days", self.cold_days.into(), 0, DAYS_MAX)?;
        check_range("expired_days", self.expired_days.into(), 0, DAYS_MAX)?;
        check_range("cleanup_delay_seconds", self.cleanup_delay_seconds.into(), 0, SECONDS_MAX)?;
        check_range("move_timeout_seconds", self.move_timeout_seconds.into(), 1, SECONDS_MAX)
    }
}

//! Restore points, and the lock of the trash.

use std::{fmt, str::FromStr};

use bursar_domain::{
    Command, DestinationId, State,
    archive::Archive,
    destination::{self, Destination},
    repository,
};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::{durations, objects::etag, page::Warning, times::rfc3339};

/// The code of the warnings in a dry run that say which backups can no longer be restored.
pub const DATA_LOST: &str = "data_lost";

/// The restore points of one copy of a repository, as its server has last reported them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct RestorePointList {
    /// The oldest first.
    pub items: Vec<RestorePoint>,
    /// Bytes that only restore points keep. They count neither for the quota nor for the trash.
    pub bytes: u64,
}

/// The state of a repository after the first snapshot of a week or a month.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct RestorePoint {
    /// Its time, RFC 3339 in UTC. A rollback or a credential needs exactly this value.
    pub at: String,
    /// Number of snapshots.
    pub snapshots: u64,
    /// Whether it is the first of its week.
    pub weekly: bool,
    /// Whether it is the first of its month.
    pub monthly: bool,
    /// When it ends at the earliest, RFC 3339 in UTC.
    pub ends_at: String,
}

impl RestorePointList {
    pub fn of(state: &State, archive: &Archive) -> Self {
        let policy = repository::RestorePolicy::of(state, archive.destination);
        let mut items = Vec::new();
        for kept in repository::restorable_points(state, archive) {
            let repository::KeptPoint { point, snapshots, .. } = kept;
            let ends_at = rfc3339(kept.end(policy).unwrap_or(point.at));
            items.push(RestorePoint {
                at: rfc3339(point.at),
                snapshots,
                weekly: point.is_weekly,
                monthly: point.is_monthly,
                ends_at,
            });
        }
        Self { items, bytes: archive.repository.as_ref().map_or(0, |repository| repository.restore_points.kept.bytes) }
    }
}

impl RestorePoint {
    /// For people.
    pub const fn kind(&self) -> &'static str {
        match (self.weekly, self.monthly) {
            (true, true) => "week, month",
            (true, false) => "week",
            (false, _) => "month",
        }
    }
}

/// How long a destination keeps restore points.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct RestorePolicy {
    /// Weeks for which the first point of a week is kept; 0 if it is not.
    pub weeks: u16,
    /// Months of 31 days for which the first point of a month is kept; 0 if it is not.
    pub months: u16,
    /// Entity tag. Send it as `If-Match: "<etag>"` to change the policy only if the destination has not changed since.
    pub etag: String,
}

impl RestorePolicy {
    pub fn of(state: &State, destination: &Destination) -> Self {
        let repository::RestorePolicy { weeks, months } = destination.safeguards.restore_policy;
        Self { weeks, months, etag: etag(state, destination.changed) }
    }

    pub const fn keeps_none(&self) -> bool {
        self.weeks == 0 && self.months == 0
    }
}

/// For instance `8w,6m`.
impl fmt::Display for RestorePolicy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        repository::RestorePolicy { weeks: self.weeks, months: self.months }.fmt(f)
    }
}

/// New periods for the restore points of a destination. They also apply to the points that exist.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct SetRestorePolicy {
    /// Weeks for which the first point of a week is kept: 0 to 104, in a new destination 8.
    pub weeks: u16,
    /// Months for which the first point of a month is kept: 0 to 120, in a new destination 6.
    pub months: u16,
}

impl SetRestorePolicy {
    pub fn command(self, destination: DestinationId) -> Command {
        let policy = repository::RestorePolicy { weeks: self.weeks, months: self.months };
        destination::Command::SetRestorePolicy { destination, policy }.into()
    }
}

/// Reads `8w,6m`, `12m` or `none`.
impl FromStr for SetRestorePolicy {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        const EXPECTED: &str = "must be weeks, months or both, such as 8w,6m, or `none`";
        let text = text.trim().to_ascii_lowercase();
        let mut weeks = None;
        let mut months = None;
        for part in text.split(',').map(str::trim).filter(|_| text != "none") {
            let period = if part.ends_with('w') { &mut weeks } else { &mut months };
            let count = part.strip_suffix(['w', 'm']).and_then(|digits| digits.trim_end().parse().ok()).ok_or(EXPECTED)?;
            if period.replace(count).is_some() {
                return Err(EXPECTED);
            }
        }
        Ok(Self { weeks: weeks.unwrap_or(0), months: months.unwrap_or(0) })
    }
}

/// The lock of the trash and the restore points of a destination.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct TrashLock {
    /// Whether the lock holds.
    pub locked: bool,
    /// When it ends, RFC 3339 in UTC; null unless it was turned off, and still holds.
    pub ends_at: Option<String>,
    /// Entity tag. Send it as `If-Match: "<etag>"` to change the lock only if the destination has not changed since.
    pub etag: String,
}

impl TrashLock {
    pub fn of(state: &State, destination: &Destination) -> Self {
        let lock = destination.safeguards.lock;
        // The time must have passed by the clocks, too, so it is not converted from ledger time.
        let ends_at = if let repository::TrashLock::Ending { at } = lock { Some(rfc3339(at)) } else { None };
        Self { locked: lock.holds(), ends_at, etag: etag(state, destination.changed) }
    }

    /// For the dry run of a change after which the lock holds with this delay of the trash.
    #[doc(hidden)]
    pub fn warning(trash_seconds: u32) -> Warning {
        let delay = durations::display(trash_seconds.into());
        let detail = format!(
            "Turning the lock off takes {delay}, the delay of the trash, which cannot be shortened before. Until then, only moves or \
             more disks relieve a full disk. The destination of the mirrors has its own lock."
        );
        Warning { code: "trash_locked".to_owned(), detail }
    }
}

/// The request to turn the lock of a destination on or off.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct SetTrashLock {
    /// `false` takes effect after the delay of the trash. `true` takes effect at once, and cancels that.
    pub locked: bool,
}

impl SetTrashLock {
    pub fn command(self, destination: DestinationId) -> Command {
        destination::Command::SetTrashLock { destination, is_on: self.locked }.into()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn policy_is_read_as_people_type_it() {
        let read = |text: &str| text.parse().map(|SetRestorePolicy { weeks, months }| (weeks, months)).ok();
        assert_eq!(["8w,6m", " 6M, 8 W\r\n", "12m", "None"].map(read), [Some((8, 6)), Some((8, 6)), Some((0, 12)), Some((0, 0))]);
        assert_eq!(["", "8", "8d", "8w,4w", "8w,", "8w 6m", "-1w"].map(read), [None; 7]);
    }
}

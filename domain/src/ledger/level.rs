//! Feature levels.

use std::fmt;

use serde::{Deserialize, Serialize};

/// The set of behaviours that all members of the cluster support. At a given level, all program versions must produce the same
/// bytes. New behaviour starts with `LevelRaised`, which requires that every member supports the level.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Level(pub u16);

impl Level {
    /// The level of the first released program.
    pub const FIRST: Self = Self(1);
    /// The second level. Every rule, event and field that was added with it is conditional on
    /// [`State::level`](crate::State::level).
    pub const SECOND: Self = Self(2);
    /// The third level, with users, roles, releases and upgrades.
    pub const THIRD: Self = Self(3);
    /// The fourth level, with devices.
    pub const FOURTH: Self = Self(4);
    /// The fifth level, with backups, epochs, notifications and archives.
    pub const FIFTH: Self = Self(5);
    /// The sixth level, with unknown copies, adoption and records of access.
    pub const SIXTH: Self = Self(6);
    /// The seventh level, at which the ledger knows the files on devices.
    pub const SEVENTH: Self = Self(7);
    /// The newest level that this program supports. New clusters start at it.
    pub const SUPPORTED: Self = Self::SEVENTH;

    #[must_use]
    pub const fn next(self) -> Self {
        Self(self.0 + 1)
    }
}

impl fmt::Display for Level {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "level {}", self.0)
    }
}

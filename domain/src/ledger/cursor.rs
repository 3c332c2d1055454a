//! Positions in the journal.

use std::{fmt, str::FromStr};

use serde::{Deserialize, Serialize};

use crate::time::Timestamp;

/// Distinguishes revisions from before and after a restore or a recovery. A later epoch has a higher number.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Epoch(pub u64);

impl Epoch {
    /// The epoch of a cluster that was never restored.
    pub const FIRST: Self = Self(1);

    /// The epoch that starts at a clock time. With a counter, two restores of the same backup would get the same epoch.
    pub const fn starting_at(time: Timestamp) -> Self {
        Self(time.0)
    }
}

impl fmt::Display for Epoch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// The number of a journal record: 1, 2, 3, and so on without gaps. 0 means before the first record.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Revision(pub u64);

impl Revision {
    /// Before the first record.
    pub const ZERO: Self = Self(0);

    #[must_use]
    pub const fn next(self) -> Self {
        Self(self.0 + 1)
    }

    /// Returns the revision plus `count`.
    #[must_use]
    pub const fn plus(self, count: u64) -> Self {
        Self(self.0 + count)
    }
}

impl fmt::Display for Revision {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// A revision within an epoch, written as `<epoch>-<revision>`. Event cursors, ETags, page tokens and `Last-Event-ID` have this
/// format.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Cursor {
    pub epoch: Epoch,
    pub revision: Revision,
}

impl fmt::Display for Cursor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}", self.epoch, self.revision)
    }
}

/// The error for a string that is not a valid cursor.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("not a cursor of the form <epoch>-<revision>, for instance 1-42")]
pub struct CursorError;

impl FromStr for Cursor {
    type Err = CursorError;

    fn from_str(text: &str) -> Result<Self, CursorError> {
        let (epoch, revision) = text.split_once('-').ok_or(CursorError)?;
        Ok(Self { epoch: Epoch(canonical_number(epoch)?), revision: Revision(canonical_number(revision)?) })
    }
}

/// Parses a number exactly as `Display` writes it, without sign, leading zeros or spaces, so that each cursor has one spelling.
fn canonical_number(text: &str) -> Result<u64, CursorError> {
    let number: u64 = text.parse().map_err(|_| CursorError)?;
    if number.to_string() == text { Ok(number) } else { Err(CursorError) }
}

//! Mirrors: the second copies of archives, in another destination.

mod failback;
mod promotion;
mod settings;

use std::fmt;

use bursar_domain::{
    LedgerTime, State,
    archive::{self, Archive},
    mirror::{self, Phase, Settings},
};
use bursar_wire_macros::AsStr;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::{
    archives::{ArchiveDamage, ArchiveLocation},
    durations,
    times::rfc3339,
};

pub use failback::{ArchiveFailback, fail_back};
pub use promotion::{Promote, PromotionPlan, promote};
pub use settings::{MirrorSettings, SetMirror, set_mirror};

/// How well its mirror protects an archive.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ArchiveMirror {
    /// Current state of the mirror.
    pub state: MirrorState,
    /// Seconds since `behind_since`, or 0.
    pub lag_seconds: u64,
    /// Time of the earliest change that the mirror may lack, RFC 3339 in UTC; null if it lacks none.
    pub behind_since: Option<String>,
    /// ID of the mirror, which is an archive of its own; null until it is placed.
    pub archive: Option<u64>,
    /// ID of the destination that holds the mirror.
    pub destination: u64,
    /// Name of that destination; null if the caller may not see it.
    pub destination_name: Option<String>,
    /// Where the mirror is stored; null until it is placed, or if the caller may not see it.
    pub home: Option<ArchiveLocation>,
    /// Damage of the mirror; null if there is none.
    pub damage: Option<ArchiveDamage>,
    /// Why the copying keeps failing; null if it does not.
    pub error: Option<String>,
}

/// Current state of a mirror.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema, AsStr)]
#[serde(rename_all = "snake_case")]
pub enum MirrorState {
    /// The first copy has not finished.
    Copying,
    /// The mirror has all objects.
    InSync,
    /// The mirror lacks recent changes, or its store point cannot be read.
    Behind,
    /// The mirror has damaged objects, or its directory is missing.
    Damaged,
}

/// The archive that a mirror is a copy of.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct MirrorSource {
    /// GUID of the archive.
    pub guid: String,
    /// ID of the archive; null if its record is gone.
    pub archive: Option<u64>,
}

impl From<Phase> for MirrorState {
    fn from(phase: Phase) -> Self {
        match phase {
            Phase::Copying => Self::Copying,
            Phase::InSync => Self::InSync,
            Phase::Behind => Self::Behind,
            Phase::Damaged => Self::Damaged,
        }
    }
}

const UNREACHABLE: &str = "the store point of the mirror is unreachable";

impl ArchiveMirror {
    /// `None` if the archive is not mirrored.
    pub fn of(state: &State, source: &Archive, now: LedgerTime) -> Option<Self> {
        let health = mirror::health(state, source)?;
        let row = health.mirror;
        let destination = row.map(|row| row.destination).or_else(|| Some(Settings::of(state, source.destination)?.target))?;
        let is_unreachable = row.is_some_and(|row| !bursar_domain::store_point::is_readable(state, row.home.store_point));
        let error = match row.and_then(copy_error) {
            Some(error) if is_unreachable => Some(format!("{UNREACHABLE}; before: {error}")),
            None if is_unreachable => Some(UNREACHABLE.to_owned()),
            error => error.map(str::to_owned),
        };
        Some(Self {
            state: health.phase.into(),
            lag_seconds: health.lag_ms(now.ledger) / 1_000,
            behind_since: health.behind_since.map(|since| rfc3339(now.to_clock_time(since))),
            archive: row.map(|row| row.id.0),
            destination: destination.0,
            destination_name: state.name_of(destination.into()),
            home: row.map(|row| ArchiveLocation::of(state, row.home)),
            damage: row.and_then(|row| row.damage.as_ref()).map(ArchiveDamage::from),
            error,
        })
    }

    /// Whether the store point of the mirror cannot be read.
    #[doc(hidden)]
    pub fn is_unreachable(&self) -> bool {
        self.error.as_deref().is_some_and(|error| error.starts_with(UNREACHABLE))
    }
}

/// Why the server of a mirror cannot create or fill it.
pub(crate) fn copy_error(row: &Archive) -> Option<&str> {
    Some(row.as_mirror.as_ref()?.error.as_ref().or(row.job_error.as_ref())?.as_str())
}

/// For instance `in sync` or `behind by 5 min`.
impl fmt::Display for ArchiveMirror {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.state {
            MirrorState::InSync => f.write_str("in sync"),
            MirrorState::Behind if self.is_unreachable() || self.behind_since.is_none() => f.write_str("unreachable"),
            MirrorState::Behind => write!(f, "behind by {}", durations::estimate(self.lag_seconds)),
            MirrorState::Copying | MirrorState::Damaged => f.write_str(self.state.as_str()),
        }
    }
}

impl MirrorSource {
    /// `None` if the archive is no mirror.
    pub fn of(state: &State, row: &Archive) -> Option<Self> {
        let guid = row.as_mirror.as_ref()?.source;
        Some(Self { guid: guid.to_string(), archive: archive::with_guid(state, guid).map(|source| source.id.0) })
    }
}

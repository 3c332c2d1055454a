//! When an archive was last checked.

use bursar_domain::{LedgerTime, archive::Archive};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::times::rfc3339;

/// What the scrub has done for an archive.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct ArchiveIntegrity {
    /// When the scrub last finished reading all its objects, to within an hour, RFC 3339 in UTC; null if it has not yet, and below
    /// feature level 7. The `damage` of the archive has the findings.
    pub verified_at: Option<String>,
}

impl ArchiveIntegrity {
    pub fn of(archive: &Archive, now: LedgerTime) -> Self {
        Self { verified_at: archive.verified_at.map(|time| rfc3339(now.to_clock_time(time))) }
    }
}

//! The failback, which undoes a promotion in place.

use bursar_domain::{
    ArchiveId, Command, State,
    archive::{self, Archive},
    mirror::{self, failback},
};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// Whether an archive lacks the backups of a mirror that has taken over from it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct ArchiveFailback {
    /// ID of the archive that has taken over in place; null if there is none, and after the failback.
    pub successor: Option<u64>,
    /// Whether the successor is a mirror again, and the home is taking its backups.
    pub running: bool,
}

impl ArchiveFailback {
    pub fn of(state: &State, archive: &Archive) -> Self {
        let running_from = failback::running_from(state, archive);
        let successor = running_from.or_else(|| failback::successor(state, archive));
        Self { successor: successor.map(|row| row.id.0), running: running_from.is_some() }
    }
}

pub fn fail_back(archive: ArchiveId) -> Command {
    archive::Command::Mirror(mirror::Command::FailBack { archive }).into()
}

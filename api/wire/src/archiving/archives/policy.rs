//! The periods of a destination for its archives and moves.

use bursar_domain::{
    Command, DestinationId, State,
    archive::Policy,
    destination::{self, Destination},
};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::objects::etag;

/// The periods of a destination for its archives and moves.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ArchivePolicy {
    /// Days for which the archive of a deactivated device is cold.
    pub cold_days: u32,
    /// Days for which it is expired after that, before it is deleted.
    pub expired_days: u32,
    /// Seconds for which the leftover copy is kept after a move.
    pub cleanup_delay_seconds: u32,
    /// Seconds for which a move waits for a server or store point that is offline. Also the pause after a failed move.
    pub move_timeout_seconds: u32,
    /// Entity tag. Send it as `If-Match: "<etag>"` to change the policy only if the destination has not changed since.
    pub etag: String,
}

impl ArchivePolicy {
    pub fn of(state: &State, destination: &Destination) -> Self {
        let Policy { cold_days, expired_days, cleanup_delay_seconds, move_timeout_seconds } = destination.archive_policy;
        Self { cold_days, expired_days, cleanup_delay_seconds, move_timeout_seconds, etag: etag(state, destination.changed) }
    }
}

/// A new archive policy. All fields are required, so that an omission cannot shorten a period.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct SetArchivePolicy {
    /// Days for which the archive of a deactivated device is cold: 0 to 36,500, initially 365.
    pub cold_days: u32,
    /// Days for which it is expired after that, before it is deleted: 0 to 36,500, initially 20.
    pub expired_days: u32,
    /// Seconds for which the leftover copy is kept after a move: 0 to 30 days, initially 3,600.
    pub cleanup_delay_seconds: u32,
    /// Seconds for which a move waits for a server or store point that is offline: 1 second to 30 days, initially 900.
    pub move_timeout_seconds: u32,
}

impl SetArchivePolicy {
    pub fn command(self, destination: DestinationId) -> Command {
        let Self { cold_days, expired_days, cleanup_delay_seconds, move_timeout_seconds } = self;
        let policy = Policy { cold_days, expired_days, cleanup_delay_seconds, move_timeout_seconds };
        destination::Command::SetArchivePolicy { destination, policy }.into()
    }
}

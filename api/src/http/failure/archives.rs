//! Error responses for archives.

use axum::http::StatusCode;
use bursar_domain::{ArchiveGuid, DestinationId, State, Wording, archive::Archive};
use bursar_wire::{Fate, problem::code, wording::sentence};

use super::{DEFAULT_RETRY_AFTER_MS, Failure};

impl Failure {
    pub(crate) fn no_such_archive(guid: ArchiveGuid, state: &State) -> Self {
        Self::new(StatusCode::NOT_FOUND, code::NOT_FOUND, "Not found", format!("Archive {guid} does not exist."))
            .hint("Check the GUID with `bursar archive list`.")
            .at_revision(state.cursor())
    }

    pub(crate) fn not_mirrored(destination: DestinationId, state: &State) -> Self {
        let detail = Wording::of(state).describe(format_args!("{destination} is not mirrored"));
        Self::new(StatusCode::NOT_FOUND, code::NOT_FOUND, "Not found", sentence(&detail))
            .about(destination.into())
            .hint("Set a target with `bursar destination edit DESTINATION --mirror-to OTHER`.")
            .at_revision(state.cursor())
    }

    /// The server of a new archive has not reported its directory in time.
    pub(crate) fn archive_not_created(archive: &Archive) -> Self {
        let detail = format!("Cannot issue a ticket: {} has not created {} yet.", archive.home.server, archive.id);
        Self::new(StatusCode::SERVICE_UNAVAILABLE, code::SERVER_UNREACHABLE, "Storage server unreachable", detail)
            .about(archive.id.into())
            .hint("Retry the request. If the server goes offline, the archive is placed on another one.")
            .fate(Fate::NotDone)
            .retry_after_ms(DEFAULT_RETRY_AFTER_MS)
    }
}

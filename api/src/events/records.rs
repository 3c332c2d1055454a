//! The stored records of events, for exports that can be verified.

use base64::{Engine, engine::general_purpose::STANDARD};
use bursar_domain::{Permission, Place, Rejection, State};
use bursar_raft::DecodedRecord;
use bursar_wire::{FieldError, events::EventLine, query::EventsQuery};

use super::Format;
use crate::{api::Service, auth::authentication::Caller, http::failure::Failure};

/// An event with its stored record.
pub(super) fn line(state: &State, read: &DecodedRecord) -> EventLine {
    EventLine { record: Some(STANDARD.encode(&read.bytes)), ..EventLine::of(state, &read.record) }
}

impl Service {
    /// Whether a stream includes the stored records. Fails if the request does not allow it.
    pub(super) fn includes_records(&self, query: &EventsQuery, format: Format, caller: Caller) -> Result<bool, Failure> {
        let wrong = |reason: &str| Err(Failure::malformed_part(FieldError::new("?records", reason)));
        if query.records != Some(true) {
            return Ok(false);
        }
        if format != Format::Ndjson {
            return wrong("needs the header Accept: application/x-ndjson");
        }
        if query.kind.is_some() || query.subject.is_some() || query.actor.is_some() {
            return wrong("cannot be combined with kind, subject or actor");
        }
        check_rights(caller, &self.authority.latest()).map(|()| true)
    }
}

/// Records contain hashes of secrets, and the hash chain has no gaps. So they are sent only to callers that can read all events.
pub(super) fn check_rights(caller: Caller, state: &State) -> Result<(), Failure> {
    let (permission, place) = (Permission::EventRead, Place::FLEET);
    if caller.rights(state).allows(permission, place) {
        return Ok(());
    }
    Err(Failure::refused_for(caller.actor(), &Rejection::PermissionMissing { actor: caller.actor(), permission, place }, state))
}

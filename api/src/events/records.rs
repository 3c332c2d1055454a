//! The stored records of events, for exports that can be verified.

use base64::{Engine, engine::general_purpose::STANDARD};
use bursar_domain::{Permission, Place, Rejection, Revision, State};
use bursar_wire::{FieldError, events::EventLine, query::EventsQuery};
use bytes::Bytes;

use super::Format;
use crate::{api::Service, auth::authentication::Caller, backends::authority::JournalError, http::failure::Failure};

/// The stored records of a page, if the client requested them.
#[derive(Default)]
pub(super) struct StoredRecords {
    after: Revision,
    records: Vec<Bytes>,
}

impl StoredRecords {
    /// Adds the stored record to its event.
    pub(super) fn add_to(&self, line: EventLine) -> EventLine {
        let index = line.revision.checked_sub(self.after.0 + 1).and_then(|index| usize::try_from(index).ok());
        let record = index.and_then(|index| self.records.get(index)).map(|record| STANDARD.encode(record));
        EventLine { record, ..line }
    }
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

    /// The stored records after `after` up to `upto`, or none if they are not `wanted`. The rights are checked again, because they
    /// may have changed since the stream was opened.
    pub(super) async fn stored_records(
        &self,
        wanted: bool,
        caller: Caller,
        after: Revision,
        upto: Revision,
    ) -> Result<StoredRecords, Failure> {
        if !wanted {
            return Ok(StoredRecords::default());
        }
        check_rights(caller, &self.authority.latest())?;
        let records = self.authority.records(after, upto, usize::MAX).await?;
        if records.len() as u64 != upto.0 - after.0 {
            return Err(JournalError(format!("records after revision {after} are missing")).into());
        }
        Ok(StoredRecords { after, records })
    }
}

/// Records contain hashes of secrets, and the hash chain has no gaps. So they are sent only to callers that can read all events.
fn check_rights(caller: Caller, state: &State) -> Result<(), Failure> {
    let (permission, place) = (Permission::EventRead, Place::FLEET);
    if caller.rights(state).allows(permission, place) {
        return Ok(());
    }
    Err(Failure::refused(&Rejection::PermissionMissing { actor: caller.actor(), permission, place }, state))
}

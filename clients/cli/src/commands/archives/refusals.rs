//! Collects the refusals of a command that changes many archives.

use bursar_wire::{archives::Archive, wording::counted};
use serde::Serialize;

use crate::{
    failure::{Exit, Failure},
    object::ApiObject,
};

/// An archive that was not changed.
#[derive(Serialize)]
pub(super) struct Refusal {
    archive: u64,
    pub(super) detail: String,
}

impl Refusal {
    /// Fails unless the failure concerns only this archive.
    pub(super) fn of(archive: &Archive, failure: Failure) -> Result<Self, Failure> {
        match failure.exit {
            Exit::Conflict | Exit::Usage | Exit::NotFound | Exit::Failed | Exit::Authentication => {
                Ok(Self { archive: archive.id, detail: format!("{}: {failure}", archive.described()) })
            }
            _ => Err(failure),
        }
    }
}

pub(super) fn outcome(refusals: Vec<Refusal>, what: &str, next: String) -> Result<(), Failure> {
    if refusals.is_empty() {
        return Ok(());
    }
    let message = format!("{} {what}.", counted(refusals.len() as u64, "archive"));
    let details = refusals.into_iter().map(|refusal| refusal.detail).collect();
    Err(Failure { details, ..Failure::new(Exit::Failed, message, next) })
}

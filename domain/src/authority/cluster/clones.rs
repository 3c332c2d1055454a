//! Data directories that run twice. The ledger only records the alert: the refused process has stopped by then.

use std::fmt;

use crate::{
    alert::{self, Kind, Reason},
    decision::{Outcome, Reply},
    draft::Draft,
    nouns::ObjectRef,
    rejection::Rejection,
    text::Text,
    upgrade::Machine,
};

/// The refused process describes its own address.
const ADDRESS_CHARACTERS_MAX: usize = 400;

/// While the alert of a machine fires, further reports change nothing.
pub(super) fn report(draft: &mut Draft<'_>, machine: Machine, address: &str, refused_address: &str) -> Outcome {
    let (state, subject) = (draft.state(), ObjectRef::from(machine));
    if state.changed_at(subject).is_none() {
        return Err(Rejection::NotFound { object: subject });
    }
    if alert::is_firing(state, Kind::ClonedDirectory, subject) {
        return Ok(Reply::unchanged(ObjectRef::Cluster));
    }
    let [kept, refused] = [address, refused_address].map(|address| Text::of_output(address, ADDRESS_CHARACTERS_MAX));
    let detail = format!("the process at {} continues, the one at {} was refused", kept.as_str(), refused.as_str());
    alert::raise_incident(draft, Kind::ClonedDirectory, subject, Reason::SecondProcess, &detail);
    Ok(Reply::changed(ObjectRef::Cluster))
}

pub(super) fn describe_report(machine: Machine, f: &mut fmt::Formatter<'_>) -> fmt::Result {
    write!(f, "report a clone of {machine}")
}

//! The rules for directories of store points that the ledger does not have: lost in a restore, abandoned, or of another cluster.

use crate::{
    alert::{self, Kind, Reason},
    decision::{Outcome, Reply},
    draft::Draft,
    excerpt::Excerpt,
    nouns::{ServerId, StorePointId},
    path::AbsolutePath,
    rejection::{FieldFault, Rejection},
    server,
    state::State,
    text::Text,
};

use super::{
    DIRECTORY_PREFIX, Event, Findings, Flags, Quota, is_retired, of_server,
    rules::{invalid_field, location_fault, unused_name},
};

const PATH_CHARACTERS_MAX: usize = 300;

pub(super) fn attach(draft: &mut Draft<'_>, server: ServerId, name: &str, directory: &str, findings: &Findings) -> Outcome {
    let state = draft.state();
    server::online(state, server)?;
    let name = unused_name(state, server, name, None)?;
    let (path, directory) = checked_directory(state, server, &AbsolutePath::parse("directory", directory)?, findings)?;
    let (store_point, flags, quota) = (StorePointId(state.next().store_point), Flags::default(), Quota::Unlimited);
    draft.emit(Event::Attached { store_point, server, name, path, directory, flags, quota }.into());
    Ok(Reply::created(store_point))
}

/// Splits the path of a directory that has the identity of a store point, but not of one that is in use.
fn checked_directory(
    state: &State,
    server: ServerId,
    whole: &AbsolutePath,
    findings: &Findings,
) -> Result<(AbsolutePath, String), Rejection> {
    let (parent, name) = whole.as_str().rsplit_once('/').unwrap_or_default();
    let overlapping = of_server(state, server).find(|other| other.path.child(&other.directory).contains(whole));
    let owner = findings.within.filter(|owner| !is_retired(state, *owner)).or(overlapping.map(|other| other.id));
    let has_identity = name.starts_with(DIRECTORY_PREFIX) && (findings.within.is_some() || findings.foreign_identity);
    let fault = location_fault(whole, findings)?
        .or(owner.map(|store_point| FieldFault::WithinStorePoint { store_point }))
        .or((!has_identity).then_some(FieldFault::NotAStorePoint));
    match fault {
        Some(fault) => Err(invalid_field("directory", fault)),
        None => Ok((AbsolutePath::parse("directory", if parent.is_empty() { "/" } else { parent })?, name.to_owned())),
    }
}

/// Raises an alert for those of a server's former store points that were created in a lost part of the history.
pub(crate) fn record_dropped(draft: &mut Draft<'_>, server: ServerId, dropped: &[(StorePointId, String)]) {
    let state = draft.state();
    let unknown = dropped.iter().filter(|(id, _)| state.store_points().get(*id).is_none());
    let paths: Excerpt<_> = unknown.map(|(_, path)| Text::of_output(path, PATH_CHARACTERS_MAX).as_str().to_owned()).collect();
    if !paths.is_empty() {
        alert::raise_incident(draft, Kind::UnknownStorePoints, server.into(), Reason::NotInLedger, &paths.to_string());
    }
}

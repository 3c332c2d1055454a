//! Programs that are installed on a machine, but do not run: the ledger decides which version runs. From feature level 6 on.

use crate::{
    decision::{Outcome, Reply},
    draft::Draft,
    nouns::ObjectRef,
    rejection::Rejection,
    state::State,
    upgrade::{Machine, version_of},
    version::Version,
};

use super::Event;

/// The version of the installed program of a machine, if it is newer than the one that runs.
pub fn candidate(state: &State, machine: Machine) -> Option<&Version> {
    recorded(state, machine)?.as_ref().filter(|installed| is_newer(state, machine, installed))
}

fn recorded(state: &State, machine: Machine) -> Option<&Option<Version>> {
    match machine {
        Machine::AuthorityNode(id) => {
            state.authority_nodes().get(id).filter(|row| row.intent.is_present()).map(|row| &row.installed)
        }
        Machine::Server(id) => state.servers().get(id).filter(|row| row.is_present()).map(|row| &row.installed),
    }
}

fn is_newer(state: &State, machine: Machine, installed: &Version) -> bool {
    version_of(state, machine).is_some_and(|running| *installed > running)
}

/// Only candidates are recorded, so that most machines write nothing.
pub(super) fn report(draft: &mut Draft<'_>, machine: Machine, installed: &Version) -> Outcome {
    let state = draft.state();
    let recorded = recorded(state, machine).ok_or(Rejection::NotFound { object: machine.into() })?;
    let version = is_newer(state, machine, installed).then(|| installed.clone());
    if version == *recorded {
        return Ok(Reply::unchanged(ObjectRef::Cluster));
    }
    draft.emit(Event::CandidateReported { machine, version }.into());
    Ok(Reply::changed(ObjectRef::Cluster))
}

/// That is no change of the machine's settings, so it does not affect `If-Match`.
pub(super) fn reported(state: &mut State, machine: Machine, version: Option<&Version>) {
    match machine {
        Machine::AuthorityNode(id) => state.tables.authority_nodes.change(id, |node| node.installed = version.cloned()),
        Machine::Server(id) => state.tables.change_server(id, |server| server.installed = version.cloned()),
    }
}

//! Adds names to rejections by the ledger, which contain only object numbers.

use bursar_domain::{FieldFault, ObjectRef, Rejection, ServerId, State, StorePointId};
use bursar_wire::Problem;

use super::Failure;

/// The problem document of a rejection, with the name of the server or store point that caused it.
pub(super) fn problem(rejection: &Rejection, state: &State) -> Problem {
    let mut problem = Problem::of(rejection, state.cursor());
    if let Some((number, name)) = conflicting_object(rejection, state) {
        let texts = problem.errors.iter_mut().map(|error| &mut error.detail);
        for text in texts.chain([&mut problem.detail]) {
            *text = text.replacen(&number, &name, 1);
        }
    }
    problem
}

impl Failure {
    /// The object whose name [`Self::refused`] adds.
    pub(crate) fn named_by(rejection: &Rejection) -> Option<ObjectRef> {
        match rejection {
            Rejection::InvalidField { fault: FieldFault::WithinStorePoint { store_point }, .. } => Some((*store_point).into()),
            Rejection::ConnectionStringUsed { server } => Some((*server).into()),
            _ => None,
        }
    }

    /// For a client that may not see that object.
    pub(crate) fn refused_without_names(rejection: &Rejection, state: &State) -> Self {
        Problem::of(rejection, state.cursor()).into()
    }
}

/// The conflicting object as it appears in the rejection, and its description with the name. `None` if the ledger has no name.
fn conflicting_object(rejection: &Rejection, state: &State) -> Option<(String, String)> {
    match rejection {
        Rejection::InvalidField { fault: FieldFault::WithinStorePoint { store_point }, .. } => {
            Some((store_point.to_string(), store_point_named(state, *store_point)?))
        }
        Rejection::ConnectionStringUsed { server } => Some((server.to_string(), server_named(state, *server)?)),
        _ => None,
    }
}

fn store_point_named(state: &State, id: StorePointId) -> Option<String> {
    let store_point = state.store_points().get(id)?;
    Some(format!("{id} “{}” of {}", store_point.name, server_named(state, store_point.server)?))
}

fn server_named(state: &State, id: ServerId) -> Option<String> {
    Some(format!("{id} “{}”", state.servers().get(id)?.name))
}

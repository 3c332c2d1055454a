//! Adds names to rejections by the ledger, which contain only IDs.

use bursar_domain::{Actor, Rejection, State, Wording};
use bursar_wire::wording::sentence;

use super::Failure;
use crate::auth::visibility::can_name;

impl Failure {
    /// Like [`refused`](Self::refused), with the names of the objects that `actor` may see.
    pub(crate) fn refused_for(actor: Actor, rejection: &Rejection, state: &State) -> Self {
        let is_visible = |object| can_name(actor, object, state);
        let (mut failure, wording) = (Self::refused(rejection, state), Wording::of(state).limited_to(&is_visible));
        failure.problem.detail = sentence(&wording.describe(rejection));
        if let (Rejection::InvalidField { fault, .. }, [error]) = (rejection, failure.problem.errors.as_mut_slice()) {
            error.detail = wording.describe(fault);
        }
        failure
    }
}

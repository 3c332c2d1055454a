//! Adds names to rejections by the ledger, which contain only IDs.

use bursar_domain::{Actor, Rejection, State};
use bursar_wire::wording::sentence;

use super::Failure;
use crate::auth::visibility::with_wording;

impl Failure {
    /// Like [`refused`](Self::refused), with the names of the objects that `actor` may see.
    pub(crate) fn refused_for(actor: Actor, rejection: &Rejection, state: &State) -> Self {
        let mut failure = Self::refused(rejection, state);
        with_wording(actor, state, |wording| {
            failure.problem.detail = sentence(&wording.describe(rejection));
            if let (Rejection::InvalidField { fault, .. }, [error]) = (rejection, failure.problem.errors.as_mut_slice()) {
                error.detail = wording.describe(fault);
            }
        });
        failure
    }
}

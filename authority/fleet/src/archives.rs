//! Archives on the authority's side: the requests of storage servers, and the leader's task.

mod leader;
mod leftovers;
mod requests;
mod surveys;

pub(crate) use leader::run;

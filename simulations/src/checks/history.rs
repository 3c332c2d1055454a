//! Checks the responses that clients have received.
//!
//! Clients record each request with the times of the request and its response, and with the content of the response, in a
//! [`History`]. Two independent checks examine it:
//!
//! 1. **Journal check** ([`History::violations`]). The journal defines the only possible order of all changes. Each acknowledged
//!    write must be in it, each returned object must match the state at its revision, and the order of revisions must not
//!    contradict real time. The journal also shows the outcome of requests without a response.
//! 2. **Linearizability check** ([`History::search`]). For the name of each object, searches for any order, consistent with real
//!    time, in which every linearizable read returns the last name written. It ignores revisions, and uses the journal only for
//!    changes by others. A search that reaches its limits is undecided, which must not be taken for a success.
//!
//! All times are virtual times since the simulation began. A request sent at the same time as a response counts as concurrent
//! with it.

mod journal;
mod journal_check;
mod operation;
mod registers;
mod search;
mod violation;

#[cfg(test)]
mod tests;

use bursar_domain::{Revision, Sealed};

pub use operation::{
    Change, Client, Moment, NOT_FOUND, Operation, Read, ReadConsistency, ReturnedObject, Write, WriteEnd, WriteResponse,
};
pub use registers::{SearchResults, Undecided};
pub use search::Limits;
pub use violation::Violation;

/// All requests of the clients. The order within the lists does not matter.
#[derive(Clone, Debug, Default)]
pub struct History {
    /// All writes, including those without a response.
    pub writes: Vec<Write>,
    /// The reads that got a response.
    pub reads: Vec<Read>,
}

impl History {
    /// Returns what contradicts the journal, which must begin with the first record. Returns only the first violations if there
    /// are many. Takes time linear in the length of the journal, and O(n log n) in the number of operations.
    pub fn violations(&self, journal: &[Sealed]) -> Vec<Violation> {
        journal_check::violations(self, journal)
    }

    /// Drops the responses that may show records after `kept`, for requests that were sent before these records were lost.
    pub fn forget_after(&mut self, kept: Revision, lost_at: Moment) {
        let is_kept = |called: Moment, shown: Option<Revision>| called > lost_at || shown.is_some_and(|shown| shown <= kept);
        self.reads.retain(|read| is_kept(read.called, Some(read.shown)));
        self.writes.retain(|write| match &write.end {
            WriteEnd::Done(response) => is_kept(write.called, Some(response.shown)),
            WriteEnd::Refused { shown, .. } => is_kept(write.called, *shown),
            WriteEnd::Unknown => true,
        });
    }

    /// Checks for each object whether the reads and writes of its name are linearizable.
    pub fn search(&self, journal: &[Sealed], limits: Limits) -> SearchResults {
        registers::search(self, journal, limits)
    }
}

//! The violations that the checks of the history report.

use std::fmt;

use bursar_domain::{Actor, ObjectRef, RequestId, Revision};

use super::operation::{Operation, Read, ReturnedObject, Write};

/// A contradiction, with the operations involved.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Violation {
    /// A record does not continue the one before, or does not fit into its decision.
    #[error("the journal is broken at entry {entry}, which has revision {found}")]
    JournalBroken {
        /// The number of the entry, from 1.
        entry: u64,
        found: Revision,
    },
    /// A request was applied twice within the time in which repetitions must be recognised.
    #[error("request {request} of {actor} was applied at revision {first}, and again at revision {again}")]
    AppliedTwice {
        actor: Actor,
        request: RequestId,
        /// The revision of the first time.
        first: Revision,
        /// The revision of the second time.
        again: Revision,
    },
    /// An acknowledged write is not in the journal.
    #[error("lost write: {write}")]
    Lost { write: Box<Write> },
    /// The response to a write differs from the journal.
    #[error("wrong response: {write}; revision {revision} records: {recorded}")]
    WrongResponse {
        write: Box<Write>,
        /// The revision of the write.
        revision: Revision,
        /// The outcome according to the journal.
        recorded: String,
    },
    /// A refused write was applied.
    #[error("refused, but applied at revision {revision}: {write}")]
    RefusedButApplied {
        write: Box<Write>,
        /// The revision of the write.
        revision: Revision,
    },
    /// The response to a write shows a state from before the write.
    #[error("applied at revision {revision}, which the response does not include: {write}")]
    ResponseWithoutWrite {
        write: Box<Write>,
        /// The revision of the write.
        revision: Revision,
    },
    /// A write had another effect than requested.
    #[error("wrong effect: {write}; after revision {revision} the object is {}", Shown(found.as_ref()))]
    WrongEffect {
        write: Box<Write>,
        /// The revision of the write.
        revision: Revision,
        /// The object after the write.
        found: Option<ReturnedObject>,
    },
    /// A write is ordered before a state that was returned before the write was sent.
    #[error("out of order: {write}; it was applied at revision {revision}, but sent after {before}")]
    OutOfOrder {
        write: Box<Write>,
        /// The revision of the write.
        revision: Revision,
        /// The earlier operation that returned the state.
        before: Operation,
    },
    /// A linearizable read returned an older state than an earlier operation.
    #[error("stale read: {read}; sent after {before}")]
    Stale {
        read: Box<Read>,
        /// The earlier operation.
        before: Operation,
    },
    /// A stale read returned an older state than requested.
    #[error("older than requested: {read}")]
    OlderThanRequested { read: Box<Read> },
    /// A response has a revision that the journal does not contain.
    #[error("unknown revision: {operation}; the journal ends at revision {head}")]
    UnknownRevision {
        operation: Operation,
        /// The last revision of the journal.
        head: Revision,
    },
    /// A response shows an object that differs from the state at its revision.
    #[error("wrong object: {operation}; at that revision it was {}", Shown(expected.as_ref()))]
    WrongObject {
        operation: Operation,
        /// The object in the state.
        expected: Option<ReturnedObject>,
    },
    /// No order explains the names that clients have read.
    #[error("the names of {object} are not linearizable:{}", Listed(operations))]
    NotLinearizable {
        object: ObjectRef,
        /// A minimal set of operations without an order, by the time of the request.
        operations: Vec<Operation>,
    },
}

struct Shown<'s>(Option<&'s ReturnedObject>);

impl fmt::Display for Shown<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0 {
            Some(returned) => returned.fmt(f),
            None => f.write_str("absent"),
        }
    }
}

struct Listed<'o>(&'o [Operation]);

impl fmt::Display for Listed<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.iter().try_for_each(|operation| write!(f, "\n  {operation}"))
    }
}

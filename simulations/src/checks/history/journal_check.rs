//! Checks the history of the clients against the journal.

use bursar_domain::{Effect, ObjectRef, Outcome, Revision, Sealed, State, evolve, operation::Task};

use super::{
    History,
    journal::{Decided, Decisions, leaves_a_tombstone, object_at},
    operation::{Change, Moment, Operation, Read, ReadConsistency, ReturnedObject, Write, WriteEnd, WriteResponse},
    violation::Violation,
};

/// The maximum number of violations to report. Most of them have the same cause.
const VIOLATIONS_MAX: usize = 100;

/// Returns everything that contradicts the journal or the order of time.
pub(super) fn violations(history: &History, journal: &[Sealed]) -> Vec<Violation> {
    let decisions = match Decisions::read(journal) {
        Ok(decisions) => decisions,
        Err(broken) => return vec![broken],
    };
    let head = journal.last().map_or(Revision::ZERO, |last| last.record.revision);
    let decision_on = |write: &Write| decisions.on(write.actor, &write.request);
    let journaled: Vec<_> = history.writes.iter().map(|write| JournaledWrite { write, decided: decision_on(write) }).collect();
    let mut found: Vec<Violation> = decisions.applied_twice().collect();
    found.extend(journaled.iter().filter_map(JournaledWrite::contradiction));
    found.extend(out_of_time(&journaled, &history.reads));
    found.extend(wrong_states(&journaled, &history.reads, journal, head));
    found.truncate(VIOLATIONS_MAX);
    found
}

/// A write with its decision in the journal, if there is one.
struct JournaledWrite<'h, 'j> {
    write: &'h Write,
    decided: Option<&'j Decided<'j>>,
}

impl JournaledWrite<'_, '_> {
    /// Compares the response with the journal.
    fn contradiction(&self) -> Option<Violation> {
        let Self { write, decided } = self;
        let boxed = || Box::new((*write).clone());
        match (&write.end, decided) {
            (WriteEnd::Done(response), None) => {
                (!may_change_nothing(write, response)).then(|| Violation::Lost { write: boxed() })
            }
            (WriteEnd::Done(response), Some(decided)) => {
                let revision = decided.last;
                if !matches_journal(decided.outcome, response) {
                    Some(Violation::WrongResponse { write: boxed(), revision, recorded: describe(decided.outcome) })
                } else if response.shown < revision {
                    Some(Violation::ResponseWithoutWrite { write: boxed(), revision })
                } else {
                    None
                }
            }
            (WriteEnd::Refused { .. }, Some(Decided { outcome: Ok(_), last, .. })) => {
                Some(Violation::RefusedButApplied { write: boxed(), revision: *last })
            }
            (WriteEnd::Refused { code, .. }, Some(Decided { outcome: Err(rejection), last, .. })) => (rejection.code() != code)
                .then(|| Violation::WrongResponse { write: boxed(), revision: *last, recorded: rejection.to_string() }),
            (WriteEnd::Refused { .. } | WriteEnd::Unknown, None) | (WriteEnd::Unknown, Some(_)) => None,
        }
    }

    /// The decision of a write that was carried out, or may have been.
    fn done(&self) -> Option<&Decided<'_>> {
        self.decided.filter(|decided| decided.outcome.is_ok() && !matches!(self.write.end, WriteEnd::Refused { .. }))
    }
}

/// Reports whether a write may have had no effect, and so no record in the journal. A rename always has an effect, because each
/// name is new.
fn may_change_nothing(write: &Write, response: &WriteResponse) -> bool {
    matches!(write.change, Change::Other(_)) && matches!(response.effect, Effect::Changed | Effect::Unchanged)
}

fn matches_journal(outcome: &Outcome, response: &WriteResponse) -> bool {
    let normalized = |effect| if effect == Effect::Unchanged { Effect::Changed } else { effect };
    outcome.as_ref().is_ok_and(|reply| normalized(reply.effect) == normalized(response.effect) && reply.object == response.object)
}

fn describe(outcome: &Outcome) -> String {
    match outcome {
        Ok(reply) => reply.to_string(),
        Err(rejection) => rejection.to_string(),
    }
}

/// The newest revision in any response, at each time.
struct Horizon<'h> {
    /// In order of the responses: the time, the newest revision up to then, and the operation that returned it.
    shown: Vec<(Moment, Revision, OperationRef<'h>)>,
}

#[derive(Clone, Copy)]
enum OperationRef<'h> {
    Write(&'h Write),
    Read(&'h Read),
}

impl<'h> Horizon<'h> {
    fn of(journaled: &[JournaledWrite<'h, '_>], reads: &'h [Read]) -> Self {
        let writes = journaled.iter().filter_map(|journaled| {
            let last = journaled.done().map_or(Revision::ZERO, |decided| decided.last);
            match &journaled.write.end {
                WriteEnd::Done(response) => Some((response.at, response.shown.max(last), OperationRef::Write(journaled.write))),
                WriteEnd::Refused { at, shown, .. } => shown.map(|shown| (*at, shown, OperationRef::Write(journaled.write))),
                WriteEnd::Unknown => None,
            }
        });
        let mut shown: Vec<_> = writes.collect();
        shown.extend(reads.iter().map(|read| (read.at, read.shown, OperationRef::Read(read))));
        shown.sort_by_key(|(at, ..)| *at);
        for index in 1..shown.len() {
            if shown[index - 1].1 > shown[index].1 {
                (_, shown[index].1, shown[index].2) = shown[index - 1];
            }
        }
        Self { shown }
    }

    /// Returns the newest revision that was returned before a request was sent.
    fn before(&self, called: Moment) -> Option<(Revision, Operation)> {
        let newest = self.newest_before(called)?;
        Some((newest.1, newest.2.into()))
    }

    fn revision_before(&self, called: Moment) -> Revision {
        self.newest_before(called).map_or(Revision::ZERO, |newest| newest.1)
    }

    fn newest_before(&self, called: Moment) -> Option<&(Moment, Revision, OperationRef<'h>)> {
        let earlier = self.shown.partition_point(|(at, ..)| *at < called);
        self.shown[..earlier].last()
    }
}

impl From<OperationRef<'_>> for Operation {
    fn from(operation: OperationRef<'_>) -> Self {
        match operation {
            OperationRef::Write(write) => write.into(),
            OperationRef::Read(read) => read.into(),
        }
    }
}

/// Checks that requests come after everything that was returned before they were sent. This includes writes without a response.
fn out_of_time<'h>(journaled: &'h [JournaledWrite<'h, '_>], reads: &'h [Read]) -> Vec<Violation> {
    let horizon = Horizon::of(journaled, reads);
    let disordered = journaled.iter().filter_map(|journaled| {
        let (write, decided) = (journaled.write, journaled.done()?);
        let (_, before) = horizon.before(write.called).filter(|(shown, _)| decided.first <= *shown)?;
        Some(Violation::OutOfOrder { write: Box::new(write.clone()), revision: decided.last, before })
    });
    let stale = reads.iter().filter_map(|read| {
        let boxed = || Box::new(read.clone());
        match read.consistency {
            ReadConsistency::Linearizable if read.shown < horizon.revision_before(read.called) => {
                let (_, before) = horizon.before(read.called)?;
                Some(Violation::Stale { read: boxed(), before })
            }
            ReadConsistency::Stale { min_revision: Some(least) } if read.shown < least => {
                Some(Violation::OlderThanRequested { read: boxed() })
            }
            ReadConsistency::Linearizable | ReadConsistency::Stale { .. } => None,
        }
    });
    disordered.chain(stale).take(VIOLATIONS_MAX).collect()
}

/// An assertion about the state at a revision.
enum Assertion<'h> {
    /// The object of a read is as the response shows it.
    Read(&'h Read),
    /// The object of a write is as the response shows it.
    Response(&'h Write, &'h WriteResponse, &'h ReturnedObject),
    /// The write had the requested effect.
    Changed(&'h Write, ObjectRef),
}

/// Checks all returned objects. Replays the journal once, and checks each assertion at its revision.
fn wrong_states(journaled: &[JournaledWrite<'_, '_>], reads: &[Read], journal: &[Sealed], head: Revision) -> Vec<Violation> {
    let mut found = Vec::new();
    let mut assertions: Vec<(Revision, Assertion<'_>)> = Vec::with_capacity(reads.len() + journaled.len());
    for read in reads {
        if read.shown <= head {
            assertions.push((read.shown, Assertion::Read(read)));
        } else {
            found.push(Violation::UnknownRevision { operation: read.into(), head });
        }
    }
    for journaled in journaled {
        let write = journaled.write;
        let shown = match &write.end {
            WriteEnd::Done(response) => Some(response.shown),
            WriteEnd::Refused { shown, .. } => *shown,
            WriteEnd::Unknown => None,
        };
        if shown.is_some_and(|shown| shown > head) {
            found.push(Violation::UnknownRevision { operation: write.into(), head });
        } else if let WriteEnd::Done(response) = &write.end
            && let Some(returned) = &response.returned
        {
            assertions.push((response.shown, Assertion::Response(write, response, returned)));
        }
        if let Some(Decided { last, outcome: Ok(reply), .. }) = journaled.done() {
            assertions.push((*last, Assertion::Changed(write, reply.object)));
        }
    }
    assertions.sort_by_key(|(revision, _)| *revision);
    let mut state = State::default();
    let mut records = journal.iter();
    for (revision, assertion) in assertions {
        while state.revision() < revision {
            evolve(&mut state, records.next().expect("the journal reaches up to its head"));
        }
        found.extend(assertion.contradiction(&state));
        if found.len() >= VIOLATIONS_MAX {
            break;
        }
    }
    found
}

impl Assertion<'_> {
    fn contradiction(&self, state: &State) -> Option<Violation> {
        match self {
            Self::Read(read) => {
                let expected = object_at(state, read.object);
                (expected != read.returned).then(|| Violation::WrongObject { operation: (*read).into(), expected })
            }
            Self::Response(write, response, returned) => {
                let expected = object_at(state, response.object);
                (expected.as_ref() != Some(returned)).then(|| Violation::WrongObject { operation: (*write).into(), expected })
            }
            Self::Changed(write, object) => {
                let (object, name) = match &write.change {
                    Change::Make { name } => (made(state, *object), Some(name)),
                    Change::Rename { object, name } => (*object, Some(name)),
                    Change::Remove { object } if !leaves_a_tombstone(*object) => (*object, None),
                    Change::Remove { .. } | Change::Other(_) => return None,
                };
                let found = object_at(state, object);
                let as_requested = found.as_ref().and_then(|found| found.name.as_ref()) == name;
                let revision = state.revision();
                (!as_requested).then(|| Violation::WrongEffect { write: Box::new((*write).clone()), revision, found })
            }
        }
    }
}

/// Returns the created object. If an operation was started to create it, returns the target of the operation.
fn made(state: &State, object: ObjectRef) -> ObjectRef {
    let ObjectRef::Operation(id) = object else { return object };
    match state.operations().get(id).map(|operation| operation.task) {
        Some(Task::JoinServer { server }) => server.into(),
        _ => object,
    }
}

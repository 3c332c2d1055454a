//! Treats the name of each object as a register, and checks whether its reads and writes are linearizable.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use bursar_domain::{ObjectRef, Sealed};

use super::{
    History,
    journal::{leaves_a_tombstone, name_change},
    operation::{Change, NOT_FOUND, Operation, Read, ReadConsistency, Write, WriteEnd},
    search::{self, Access, Action, Limits, Linearizability, Value},
    violation::Violation,
};
use crate::tool::shrink;

/// The value of a register whose object does not exist.
const ABSENT: Value = 0;
/// The maximum number of searches for shrinking a violation.
const REDUCTIONS_MAX: usize = 2_000;

/// The results of the linearizability check.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SearchResults {
    /// The number of objects whose operations are linearizable.
    pub linearizable: usize,
    /// The objects without a result. They must be reported, and not taken for correct.
    pub undecided: Vec<Undecided>,
    pub violations: Vec<Violation>,
}

/// An object whose search reached its limits.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("UNKNOWN: undecided after {steps} steps whether the {operations} operations on {object} are linearizable")]
pub struct Undecided {
    pub object: ObjectRef,
    /// The number of operations on the object.
    pub operations: usize,
    /// The number of steps of the search.
    pub steps: u64,
}

/// Checks the name of each object.
pub(super) fn search(history: &History, journal: &[Sealed], limits: Limits) -> SearchResults {
    let mut searched = SearchResults::default();
    for (object, register) in Registers::of(history, journal).registers {
        let found = search::search(&register.accesses(), ABSENT, limits);
        match found.result {
            Linearizability::Linearizable => searched.linearizable += 1,
            Linearizability::Contradiction => {
                let operations = register.minimal_contradiction(limits);
                searched.violations.push(Violation::NotLinearizable { object, operations });
            }
            Linearizability::Unknown => {
                let operations = register.accesses.len();
                searched.undecided.push(Undecided { object, operations, steps: found.steps });
            }
        }
    }
    searched
}

/// The reads and writes of one object's name.
#[derive(Default)]
struct Register<'h> {
    accesses: Vec<(Access, Source<'h>)>,
}

#[derive(Clone, Copy)]
enum Source<'h> {
    Write(&'h Write),
    Read(&'h Read),
    /// A change by an actor outside of the history.
    OtherActor,
}

#[derive(Default)]
struct Registers<'h> {
    registers: BTreeMap<ObjectRef, Register<'h>>,
    numbers: HashMap<&'h str, Value>,
}

impl<'h> Registers<'h> {
    fn of(history: &'h History, journal: &'h [Sealed]) -> Self {
        let mut registers = Self::default();
        for read in history.reads.iter().filter(|read| read.consistency == ReadConsistency::Linearizable) {
            let name = match &read.returned {
                None => None,
                Some(returned) if returned.name.is_some() => returned.name.as_deref(),
                // This kind of object has no name.
                Some(_) => continue,
            };
            let value = registers.value(name);
            let access = Access { called: read.called.0, answered: Some(read.at.0), action: Action::Read(value) };
            registers.add(read.object, access, Source::Read(read));
        }
        // A client that created an object without getting a response does not know its id. Find it by a later read of the name.
        let objects_by_name: HashMap<&str, ObjectRef> =
            history.reads.iter().filter_map(|read| Some((read.returned.as_ref()?.name.as_deref()?, read.object))).collect();
        for write in &history.writes {
            let answered = match &write.end {
                WriteEnd::Done(answer) => Some(answer.at.0),
                WriteEnd::Refused { at, code, .. } => {
                    // The refusal shows that the object did not exist.
                    if let (NOT_FOUND, Change::Rename { object, .. } | Change::Remove { object }) = (code.as_str(), &write.change)
                        && !leaves_a_tombstone(*object)
                    {
                        let access = Access { called: write.called.0, answered: Some(at.0), action: Action::Read(ABSENT) };
                        registers.add(*object, access, Source::Write(write));
                    }
                    continue;
                }
                WriteEnd::Unknown => None,
            };
            let (object, name) = match &write.change {
                Change::Make { name } => {
                    (made(write).or_else(|| objects_by_name.get(name.as_str()).copied()), Some(name.as_str()))
                }
                Change::Rename { object, name } => (Some(*object), Some(name.as_str())),
                Change::Remove { object } if !leaves_a_tombstone(*object) => (Some(*object), None),
                Change::Remove { .. } | Change::Other(_) => continue,
            };
            let Some(object) = object else { continue };
            let action = Action::Write(registers.value(name));
            registers.add(object, Access { called: write.called.0, answered, action }, Source::Write(write));
        }
        registers.add_other_changes(history, journal);
        registers
    }

    /// Adds the changes by actors outside of the history. Their times are unknown.
    fn add_other_changes(&mut self, history: &History, journal: &'h [Sealed]) {
        let ours: BTreeSet<_> = history.writes.iter().map(|write| (write.actor, &write.request)).collect();
        for record in journal.iter().map(|sealed| &sealed.record) {
            let Some((object, name)) = name_change(&record.event) else { continue };
            if self.registers.contains_key(&object) && !ours.contains(&(record.actor, &record.request)) {
                let action = Action::Write(self.value(name.map(|name| name.as_str())));
                self.add(object, Access { called: 0, answered: None, action }, Source::OtherActor);
            }
        }
    }

    fn add(&mut self, object: ObjectRef, access: Access, source: Source<'h>) {
        self.registers.entry(object).or_default().accesses.push((access, source));
    }

    /// The number that stands for a name.
    fn value(&mut self, name: Option<&'h str>) -> Value {
        let Some(name) = name else { return ABSENT };
        let fresh = Value::try_from(self.numbers.len() + 1).expect("fewer than four billion names");
        *self.numbers.entry(name).or_insert(fresh)
    }
}

/// The object that a write created, if the response contains it. For long-running operations it contains only the operation.
fn made(write: &Write) -> Option<ObjectRef> {
    match &write.end {
        WriteEnd::Done(answer) => Some(answer.object).filter(|object| !matches!(object, ObjectRef::Operation(_))),
        WriteEnd::Refused { .. } | WriteEnd::Unknown => None,
    }
}

impl Register<'_> {
    fn accesses(&self) -> Vec<Access> {
        self.accesses.iter().map(|(access, _)| *access).collect()
    }

    /// The fewest operations that are not linearizable. A write can only be removed together with all reads of its value. The
    /// others then remain linearizable if they were before.
    fn minimal_contradiction(&self, limits: Limits) -> Vec<Operation> {
        let all: Vec<usize> = (0..self.accesses.len()).collect();
        let writes_of = |value, chosen: &[usize]| {
            chosen.iter().filter(|index| self.accesses[**index].0.action == Action::Write(value)).count()
        };
        let oracle = |chosen: &[usize]| {
            let accesses: Vec<_> = chosen.iter().map(|index| self.accesses[*index].0).collect();
            let explained = accesses.iter().all(|access| match access.action {
                Action::Read(value) => writes_of(value, chosen) == writes_of(value, &all),
                Action::Write(_) => true,
            });
            match search::search(&accesses, ABSENT, limits).result {
                _ if !explained => shrink::TrialResult::Unresolved,
                Linearizability::Contradiction => shrink::TrialResult::Fails,
                Linearizability::Linearizable => shrink::TrialResult::Passes,
                Linearizability::Unknown => shrink::TrialResult::Unresolved,
            }
        };
        let mut core = shrink::fewest(&all, REDUCTIONS_MAX, oracle).map_or(all, |shrunk| shrunk.smallest);
        core.sort_by_key(|index| self.accesses[*index].0.called);
        let operations = core.into_iter().filter_map(|index| match self.accesses[index].1 {
            Source::Write(write) => Some(write.into()),
            Source::Read(read) => Some(read.into()),
            Source::OtherActor => None,
        });
        operations.collect()
    }
}

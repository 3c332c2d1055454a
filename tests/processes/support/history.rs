//! Checks what clients observed against the journal, and lists every violation.
//!
//! Every acknowledgement contains the revision of its write, and every response the revision of the state that it shows. The
//! journal is therefore the only order that can explain the history. Checking it takes one pass over the history.

use std::{
    collections::{BTreeMap, HashMap},
    fmt,
};

use bursar_wire::events::{EventLine, StreamItem};

/// Nanoseconds since the history began, on the clock of the test.
pub type Moment = u64;

/// The number of violations printed. Further ones usually have the same cause.
const VIOLATIONS_PRINTED: usize = 20;

/// Everything that clients observed.
#[derive(Clone, Debug, Default)]
pub struct History {
    pub writes: Vec<Write>,
    pub reads: Vec<Read>,
    pub streams: Vec<Received>,
    /// The journal of each node at the end of the test.
    pub journals: BTreeMap<u64, Vec<EventLine>>,
}

/// A write request as its client observed it.
#[derive(Clone, Debug)]
pub struct Write {
    /// The request id.
    pub request: String,
    /// A unique text that the request writes.
    pub marker: String,
    /// When the client first sent it.
    pub invoked: Moment,
    pub acknowledgement: Option<Acknowledgement>,
}

/// The response to a write.
#[derive(Clone, Copy, Debug)]
pub struct Acknowledgement {
    pub at: Moment,
    /// The revision of the write.
    pub revision: u64,
    /// The revision of the state that the response shows.
    pub shown: u64,
}

/// A linearizable read.
#[derive(Clone, Copy, Debug)]
pub struct Read {
    pub invoked: Moment,
    pub answered: Moment,
    /// The revision of the state that the response shows.
    pub shown: u64,
}

/// The items that a follower of the events received over all its connections.
#[derive(Clone, Debug)]
pub struct Received {
    pub reader: String,
    /// The revision after which it began.
    pub since: u64,
    pub items: Vec<StreamItem>,
}

/// A broken guarantee.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Violation {
    /// The revisions of a journal are not consecutive.
    JournalGap { node: u64, expected: u64, found: u64 },
    /// The journals of two nodes differ.
    JournalsDiffer { nodes: [u64; 2], revision: u64 },
    /// The records of a decision are not contiguous.
    DecisionSplit { node: u64, revision: u64 },
    /// A request was executed more than once.
    Duplicated { request: String, revisions: Vec<u64> },
    /// An acknowledged write is not in the journal.
    Lost { request: String, reported: u64 },
    /// A write has another revision in the journal than in its acknowledgement.
    WrongRevision { request: String, reported: u64, found: u64 },
    /// The record of a write does not contain what the client sent.
    Altered { request: String, revision: u64 },
    /// A write has a lower revision than a state that was shown before the write began.
    OutOfOrder { request: String, revision: u64, shown_before: u64 },
    /// A read shows an older state than one that was shown before the read began.
    Stale { invoked: Moment, shown: u64, shown_before: u64 },
    /// An acknowledgement shows a state without the acknowledged write.
    ResponseWithoutWrite { request: String, revision: u64, shown: u64 },
    /// A follower missed events.
    Gap { reader: String, expected: u64, found: u64 },
    /// A follower received an event twice.
    Repeated { reader: String, expected: u64, found: u64 },
    /// A follower received an event that differs from the journal.
    StreamDiffers { reader: String, revision: u64 },
    /// A bookmark names another revision than that of the last event.
    WrongBookmark { reader: String, at: u64, named: u64 },
    /// A bookmark arrived between the events of a decision.
    BookmarkInDecision { reader: String, at: u64 },
    /// The server ended a stream.
    StreamEnded { reader: String, at: u64 },
    /// A follower did not receive the last events of the journal.
    EndMissing { reader: String, at: u64, head: u64 },
}

impl History {
    /// All violations of the authority's guarantees.
    pub fn violations(&self) -> Vec<Violation> {
        let mut violations = Vec::new();
        for (node, journal) in &self.journals {
            check_journal(*node, journal, &mut violations);
        }
        self.compare_journals(&mut violations);
        // If the journals differ, that has been reported already.
        let journal = self.journals.values().next().map_or(&[][..], Vec::as_slice);
        check_requests(journal, &mut violations);
        self.check_writes(journal, &mut violations);
        self.check_order(&mut violations);
        for stream in &self.streams {
            check_stream(stream, journal, &mut violations);
        }
        violations
    }

    /// Panics if there are violations, and prints the first of them.
    pub fn assert_valid(&self) {
        let violations = self.violations();
        let reported: Vec<_> = violations.iter().take(VIOLATIONS_PRINTED).map(Violation::to_string).collect();
        assert!(violations.is_empty(), "{} violations:\n{}", violations.len(), reported.join("\n"));
    }

    /// Compares the journals in full: at the end of a test all nodes have caught up, so a shorter journal is a violation, too.
    fn compare_journals(&self, violations: &mut Vec<Violation>) {
        let Some((first, reference)) = self.journals.first_key_value() else { return };
        for (node, journal) in self.journals.iter().skip(1) {
            let length = reference.len().max(journal.len());
            let differs = |at: &usize| reference.get(*at) != journal.get(*at);
            if let Some(at) = (0..length).find(differs) {
                violations.push(Violation::JournalsDiffer { nodes: [*first, *node], revision: at as u64 + 1 });
            }
        }
    }

    /// Each acknowledged write is in the journal at its revision and as it was sent. A write without an outcome may be missing.
    fn check_writes(&self, journal: &[EventLine], violations: &mut Vec<Violation>) {
        let mut records: HashMap<&str, &EventLine> = HashMap::new();
        for line in journal.iter().rev() {
            records.insert(&line.request, line);
        }
        for write in &self.writes {
            let request = || write.request.clone();
            let found = records.get(write.request.as_str());
            if let Some(line) = found
                && !line.data.to_string().contains(&write.marker)
            {
                violations.push(Violation::Altered { request: request(), revision: line.revision });
            }
            let Some(Acknowledgement { revision: reported, shown, .. }) = write.acknowledgement else { continue };
            match found {
                None => violations.push(Violation::Lost { request: request(), reported }),
                Some(line) if line.revision != reported => {
                    violations.push(Violation::WrongRevision { request: request(), reported, found: line.revision });
                }
                Some(_) => {}
            }
            if shown < reported {
                violations.push(Violation::ResponseWithoutWrite { request: request(), revision: reported, shown });
            }
        }
    }

    /// Real-time order: a request that begins after a state was shown sees that state or a newer one.
    fn check_order(&self, violations: &mut Vec<Violation>) {
        let reported = self.writes.iter().filter_map(|write| Some((write, write.acknowledgement?)));
        let mut shown: Vec<(Moment, u64)> =
            reported.clone().map(|(_, reported)| (reported.at, reported.shown.max(reported.revision))).collect();
        shown.extend(self.reads.iter().map(|read| (read.answered, read.shown)));
        shown.sort_unstable();
        // For each moment, the newest state shown so far.
        for at in 1..shown.len() {
            shown[at].1 = shown[at].1.max(shown[at - 1].1);
        }
        let shown_before = |moment: Moment| {
            let earlier = shown.partition_point(|(at, _)| *at < moment);
            earlier.checked_sub(1).map_or(0, |last| shown[last].1)
        };
        for (write, reported) in reported {
            let before = shown_before(write.invoked);
            if reported.revision <= before {
                let request = write.request.clone();
                violations.push(Violation::OutOfOrder { request, revision: reported.revision, shown_before: before });
            }
        }
        for read in &self.reads {
            let before = shown_before(read.invoked);
            if read.shown < before {
                violations.push(Violation::Stale { invoked: read.invoked, shown: read.shown, shown_before: before });
            }
        }
    }
}

fn check_journal(node: u64, journal: &[EventLine], violations: &mut Vec<Violation>) {
    let mut open = None;
    for (expected, line) in (1..).zip(journal) {
        if line.revision != expected {
            violations.push(Violation::JournalGap { node, expected, found: line.revision });
            return;
        }
        let continues = open == Some(line.decision);
        let begins = open.is_none() && line.decision.first_revision == line.revision;
        if !(continues || begins) {
            violations.push(Violation::DecisionSplit { node, revision: line.revision });
            return;
        }
        open = (!line.decision.ends_at(line.revision)).then_some(line.decision);
    }
    if let Some(decision) = open {
        violations.push(Violation::DecisionSplit { node, revision: decision.first_revision });
    }
}

/// Each request leads to one decision: its events share the request id, and no other decision has it.
fn check_requests(journal: &[EventLine], violations: &mut Vec<Violation>) {
    let mut decisions: BTreeMap<(String, &str), Vec<u64>> = BTreeMap::new();
    for line in journal.iter().filter(|line| line.revision == line.decision.first_revision) {
        decisions.entry((line.actor.to_string(), &line.request)).or_default().push(line.revision);
    }
    for ((_, request), revisions) in decisions {
        if revisions.len() > 1 {
            violations.push(Violation::Duplicated { request: request.to_owned(), revisions });
        }
    }
}

/// The stored part of an event. Its names for people differ between nodes while one of them builds its index.
pub fn without_wording(mut line: EventLine) -> EventLine {
    (line.summary, line.actor.name) = (String::new(), line.actor.name.filter(|_| line.actor.id.is_none()));
    line
}

/// A stream must equal the journal after the revision where the stream began.
fn check_stream(stream: &Received, journal: &[EventLine], violations: &mut Vec<Violation>) {
    let reader = || stream.reader.clone();
    let mut at = stream.since;
    let mut in_decision = false;
    for item in &stream.items {
        match item {
            StreamItem::Event(line) => {
                let (expected, found) = (at + 1, line.revision);
                if found > expected {
                    violations.push(Violation::Gap { reader: reader(), expected, found });
                } else if found < expected {
                    violations.push(Violation::Repeated { reader: reader(), expected, found });
                } else if journal.get(found as usize - 1).cloned().map(without_wording) != Some(without_wording(line.clone())) {
                    violations.push(Violation::StreamDiffers { reader: reader(), revision: found });
                }
                at = found;
                in_decision = !line.decision.ends_at(found);
            }
            StreamItem::Bookmark(bookmark) => {
                let named = revision_of(&bookmark.cursor);
                if named != at {
                    violations.push(Violation::WrongBookmark { reader: reader(), at, named });
                }
                if in_decision {
                    violations.push(Violation::BookmarkInDecision { reader: reader(), at });
                }
            }
            _ => violations.push(Violation::StreamEnded { reader: reader(), at }),
        }
    }
    let head = journal.len() as u64;
    if at < head {
        violations.push(Violation::EndMissing { reader: reader(), at, head });
    }
}

/// The revision in a cursor, `<epoch>-<revision>`.
pub fn revision_of(cursor: &str) -> u64 {
    let number = cursor.split_once('-').and_then(|(_, number)| number.parse().ok());
    number.unwrap_or_else(|| panic!("“{cursor}” is not a cursor"))
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::JournalGap { node, expected, found } => {
                write!(f, "the journal of node {node} has revision {found} instead of {expected}")
            }
            Self::JournalsDiffer { nodes: [one, other], revision } => {
                write!(f, "nodes {one} and {other} differ at revision {revision}")
            }
            Self::DecisionSplit { node, revision } => write!(f, "node {node} splits the decision at revision {revision}"),
            Self::Duplicated { request, revisions } => {
                write!(f, "{request} was executed {} times: {revisions:?}", revisions.len())
            }
            Self::Lost { request, reported } => write!(f, "{request}, acknowledged at revision {reported}, is lost"),
            Self::WrongRevision { request, reported, found } => {
                write!(f, "{request}, acknowledged at revision {reported}, is at revision {found}")
            }
            Self::Altered { request, revision } => write!(f, "{request} at revision {revision} does not contain what was sent"),
            Self::OutOfOrder { request, revision, shown_before } => {
                write!(f, "{request} got revision {revision}, although {shown_before} had been shown before it began")
            }
            Self::Stale { invoked, shown, shown_before } => {
                write!(f, "a read at {invoked} ns showed revision {shown}, although {shown_before} had been shown before")
            }
            Self::ResponseWithoutWrite { request, revision, shown } => {
                write!(f, "the response to {request} at revision {revision} shows the older revision {shown}")
            }
            Self::Gap { reader, expected, found } => write!(f, "{reader} received {found} instead of {expected}"),
            Self::Repeated { reader, expected, found } => {
                write!(f, "{reader} received {found} again instead of {expected}")
            }
            Self::StreamDiffers { reader, revision } => {
                write!(f, "{reader} received another event at revision {revision} than the journal has")
            }
            Self::WrongBookmark { reader, at, named } => write!(f, "{reader} is at {at}, but received a bookmark for {named}"),
            Self::BookmarkInDecision { reader, at } => write!(f, "{reader} received a bookmark within a decision, at {at}"),
            Self::StreamEnded { reader, at } => write!(f, "the stream of {reader} ended at {at}"),
            Self::EndMissing { reader, at, head } => write!(f, "{reader} received events up to {at}, the journal goes to {head}"),
        }
    }
}

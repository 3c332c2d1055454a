//! Journal records: creating them from a decision, and applying them to the state.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::{
    access::Place,
    actor::Actor,
    audience::Audience,
    cursor::Revision,
    decision::{Decision, Outcome},
    encoding::{DecodeError, Encoded, Kind, decode, encode},
    hash::Hash,
    level::Level,
    nouns::Event,
    proposal::Proposal,
    request_id::RequestId,
    state::{Stamp, State},
    time::Timestamp,
};

/// A journal record: an event with its revision, time, actor, request and position in the hash chain.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Record {
    /// The position in the journal.
    pub revision: Revision,
    /// The decision that the record belongs to. All its records take effect atomically.
    pub decision: DecisionSpan,
    /// The time of the decision.
    pub time: Timestamp,
    pub actor: Actor,
    pub request: RequestId,
    /// The readers of the record.
    pub audience: Audience,
    /// The site and destination that the event concerns. It limits which people and services can read it. From feature level 3
    /// on.
    #[serde(default, skip_serializing_if = "Place::is_fleet")]
    pub place: Place,
    /// The hash of the previous record, or [`Hash::ZERO`] for the first.
    pub previous: Hash,
    pub event: Event,
    /// On the last record of a decision: its outcome, from which the stored requests are rebuilt.
    pub closing: Option<Closing>,
}

impl Encoded for Record {
    const KIND: Kind = Kind::Record;
}

/// The range of records of one decision.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct DecisionSpan {
    pub first: Revision,
    pub count: u32,
}

impl DecisionSpan {
    pub fn last(self) -> Revision {
        Revision(self.first.0 + u64::from(self.count) - 1)
    }
}

/// The outcome of a decision.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Closing {
    /// The hash of the original request.
    pub fingerprint: Hash,
    /// The response to the caller.
    pub outcome: Outcome,
}

/// A record with its encoding and hash, which are computed once and shared.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Sealed {
    pub record: Record,
    pub bytes: Vec<u8>,
    /// The hash of the encoding, which is `previous` in the next record.
    pub hash: Hash,
}

impl Sealed {
    fn new(record: Record) -> Self {
        let bytes = encode(&record);
        let hash = Hash::of(&bytes);
        Self { record, bytes, hash }
    }

    /// Decodes a record.
    pub fn open(bytes: Vec<u8>) -> Result<Self, DecodeError> {
        Ok(Self { record: decode(&bytes)?, hash: Hash::of(&bytes), bytes })
    }
}

/// Creates the records of a decision, which continue the hash chain of `state`.
pub fn seal(state: &State, proposal: &Proposal, decision: &Decision) -> Vec<Sealed> {
    let submission = &proposal.submission;
    let count = u32::try_from(decision.events.len()).expect("a decision has at most 1,000 events");
    let span = DecisionSpan { first: state.revision().next(), count };
    let mut previous = state.head();
    let mut sealed = Vec::with_capacity(decision.events.len());
    let mut places = places(state, &decision.events).into_iter();
    for (revision, event) in (span.first.0..).map(Revision).zip(&decision.events) {
        let closing =
            (revision == span.last()).then(|| Closing { fingerprint: submission.fingerprint, outcome: decision.outcome.clone() });
        let record = Sealed::new(Record {
            revision,
            decision: span,
            time: decision.time,
            actor: submission.actor,
            request: submission.request.clone(),
            audience: event.audience(),
            place: places.next().unwrap_or_default(),
            previous,
            event: event.clone(),
            closing,
        });
        previous = record.hash;
        sealed.push(record);
    }
    sealed
}

/// The places of a decision's events: those of their objects before the decision, or after it if the decision creates them.
fn places(state: &State, events: &[Event]) -> Vec<Place> {
    if state.level() < Level::THIRD {
        return Vec::new();
    }
    // These belong to no site.
    let is_placeless = |event: &Event| matches!(event, Event::Token(_) | Event::JoinToken(_) | Event::User(_) | Event::Role(_));
    let is_new = |event: &Event| !is_placeless(event) && state.changed_at(event.subject()).is_none();
    let after = events.iter().any(is_new).then(|| {
        let mut after = state.clone();
        let stamp = Stamp { at: state.time(), by: Actor::Founder, revision: state.revision() };
        events.iter().for_each(|event| after.apply_event(event, stamp));
        after
    });
    events.iter().map(|event| event.place(after.as_ref().filter(|_| is_new(event)).unwrap_or(state))).collect()
}

/// Applies a record to the state. It cannot fail for a valid record. A record that does not follow the last one is a broken
/// invariant, and the node must stop.
///
/// # Panics
/// If the record's revision or previous hash does not follow the last record.
pub fn evolve(state: &mut State, sealed: &Sealed) {
    let Sealed { record, hash, .. } = sealed;
    assert_eq!(record.revision, state.revision().next(), "the journal must have no gaps");
    assert_eq!(record.previous, state.head(), "the hash chain of the journal must be intact");
    state.apply_record(record, *hash);
}

impl fmt::Display for Record {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {} {}: {}", self.revision, self.time, self.actor, self.event)
    }
}

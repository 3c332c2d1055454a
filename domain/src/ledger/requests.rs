//! The history of requests, which makes retries idempotent.
//!
//! Every decision with events is stored under its actor and request id, with its fingerprint, outcome and revision, but without
//! the request body. The history is derived from the journal, so all replicas keep and expire the same entries, independent of
//! their clocks.
//!
//! Requests with a key from the caller can be retried after a long outage. A minted id is known only to the authority nodes
//! that forward the request. The two kinds are therefore stored separately, so that requests without a key never evict requests
//! with one.

use std::sync::Arc;

use imbl::{OrdMap, OrdSet};
use serde::{Deserialize, Serialize};

use crate::{
    actor::Actor,
    cursor::Revision,
    decision::Outcome,
    digest::Digest,
    encoding::{Encoded, Kind, hash_of},
    hash::Hash,
    proposal::Submission,
    record::Record,
    request_id::RequestId,
    state::State,
    table::{Row, Table},
    time::Timestamp,
};

/// The limits on stored requests.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RequestLimits {
    /// How long a request is stored, in milliseconds.
    pub span_ms: u64,
    /// The number of requests that are stored for each actor. The oldest are evicted first.
    pub per_actor: usize,
}

/// The limits for requests with a key from the caller.
pub const GIVEN: RequestLimits = RequestLimits { span_ms: 3_600_000, per_actor: 10_000 };
/// The limits for requests with a minted id. The span is much longer than a node retries, so that a retry is recognised even if
/// the next leader's clock is minutes ahead.
pub const MINTED: RequestLimits = RequestLimits { span_ms: 600_000, per_actor: 10_000 };

/// A stored request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct StoredRequest {
    pub revision: Revision,
    pub actor: Actor,
    pub request: RequestId,
    /// The hash of the original request.
    pub fingerprint: Hash,
    pub outcome: Outcome,
    pub at: Timestamp,
}

impl Encoded for StoredRequest {
    const KIND: Kind = Kind::StoredRequest;
}

impl Row for StoredRequest {
    type Id = Revision;
    type Key = Hash;
    fn id(&self) -> Revision {
        self.revision
    }
    fn key(&self) -> Option<Hash> {
        Some(key(self.actor, &self.request))
    }
}

/// The number of characters at the end of a request id that decide the order in the index.
const COUNTER_CHARACTERS: usize = 8;

/// The key of the index: a hash, which is much faster to search and copy than a string, followed by the end of the id.
///
/// Ids that differ only in a counter at their end are therefore neighbours. A batch of them changes one path of the index, which
/// must be copied, instead of one path each.
fn key(actor: Actor, request: &RequestId) -> Hash {
    // A user may repeat a request with another session.
    let actor = actor.user().map_or(actor, Actor::SignIn);
    let id = request.as_str();
    let (series, counter) = id.split_at(id.len().saturating_sub(COUNTER_CHARACTERS));
    let Hash(mut key) = hash_of(&(actor, matches!(request, RequestId::Given(_)), id.len(), series));
    key[size_of::<Hash>() - counter.len()..].copy_from_slice(counter.as_bytes());
    Hash(key)
}

/// The stored requests of both kinds.
#[derive(Clone)]
pub struct RequestHistory {
    given: RequestTable,
    minted: RequestTable,
}

/// The result of looking up a submission.
pub(crate) enum RequestLookup {
    New,
    Repeated { outcome: Outcome, revision: Revision },
    Reused { revision: Revision },
}

/// Looks up a submission. Its age is based on the time of the proposal, which is the same on every replica.
pub(crate) fn look_up(state: &State, submission: &Submission, now: Timestamp) -> RequestLookup {
    match state.requests().history(&submission.request).find(submission.actor, &submission.request, now) {
        None => RequestLookup::New,
        Some(known) if known.fingerprint == submission.fingerprint => {
            RequestLookup::Repeated { outcome: known.outcome.clone(), revision: known.revision }
        }
        Some(known) => RequestLookup::Reused { revision: known.revision },
    }
}

impl Default for RequestHistory {
    fn default() -> Self {
        Self { given: RequestTable::new(GIVEN), minted: RequestTable::new(MINTED) }
    }
}

impl RequestHistory {
    /// The requests with a key from the caller, oldest first.
    pub const fn given(&self) -> &Table<StoredRequest> {
        &self.given.table
    }

    /// The requests with a minted id, oldest first.
    pub const fn minted(&self) -> &Table<StoredRequest> {
        &self.minted.table
    }

    /// Whether the same request is stored and had not expired at `now`.
    pub fn was_executed(&self, actor: Actor, request: &RequestId, fingerprint: Hash, now: Timestamp) -> bool {
        let known = self.history(request).find(actor, request, now);
        known.is_some_and(|known| known.fingerprint == fingerprint && known.outcome.is_ok())
    }

    /// The combined digest of both tables.
    pub fn digest(&self) -> Digest {
        self.given().digest().plus(self.minted().digest())
    }

    /// Whether the indexes by actor match the tables.
    pub(crate) fn indexes_match(&self) -> bool {
        self.given.index_matches() && self.minted.index_matches()
    }

    /// Stores the request that a decision's last record closes, and evicts entries beyond the limits.
    pub(crate) fn store(&mut self, record: &Record) {
        self.given.evict_expired(record.time);
        self.minted.evict_expired(record.time);
        let Some(closing) = &record.closing else { return };
        self.history_mut(&record.request).insert(StoredRequest {
            revision: record.revision,
            actor: record.actor,
            request: record.request.clone(),
            fingerprint: closing.fingerprint,
            outcome: closing.outcome.clone(),
            at: record.time,
        });
    }

    /// Restores an entry from a checkpoint.
    pub(crate) fn restore(&mut self, stored: StoredRequest) {
        self.history_mut(&stored.request).put(stored);
    }

    const fn history(&self, request: &RequestId) -> &RequestTable {
        match request {
            RequestId::Given(_) => &self.given,
            RequestId::Minted(_) => &self.minted,
        }
    }

    const fn history_mut(&mut self, request: &RequestId) -> &mut RequestTable {
        match request {
            RequestId::Given(_) => &mut self.given,
            RequestId::Minted(_) => &mut self.minted,
        }
    }
}

/// The stored requests of one kind, oldest first, with an index by actor.
#[derive(Clone)]
struct RequestTable {
    limits: RequestLimits,
    table: Table<StoredRequest>,
    by_actor: OrdMap<Actor, OrdSet<Revision>>,
}

impl RequestTable {
    fn new(limits: RequestLimits) -> Self {
        Self { limits, table: Table::default(), by_actor: OrdMap::new() }
    }

    fn find(&self, actor: Actor, request: &RequestId, now: Timestamp) -> Option<&Arc<StoredRequest>> {
        self.table.find(&key(actor, request)).filter(|known| !self.has_expired(known, now))
    }

    fn has_expired(&self, known: &StoredRequest, now: Timestamp) -> bool {
        now.since_ms(known.at) >= self.limits.span_ms
    }

    fn index_matches(&self) -> bool {
        let mut by_actor: OrdMap<Actor, OrdSet<Revision>> = OrdMap::new();
        for stored in self.table.iter() {
            by_actor.entry(stored.actor).or_default().insert(stored.revision);
        }
        self.by_actor == by_actor
    }

    fn insert(&mut self, stored: StoredRequest) {
        let actor = stored.actor;
        self.put(stored);
        while let Some(oldest) = self.oldest_beyond_limit(actor) {
            self.evict(oldest);
        }
    }

    fn put(&mut self, stored: StoredRequest) {
        let key = key(stored.actor, &stored.request);
        // A new request replaces an expired one with the same id.
        if let Some(former) = self.table.find(&key) {
            self.evict(former.revision);
        }
        self.by_actor.entry(stored.actor).or_default().insert(stored.revision);
        self.table.put_with_key(stored, key);
    }

    fn evict_expired(&mut self, now: Timestamp) {
        while let Some(revision) = self.oldest_expired(now) {
            self.evict(revision);
        }
    }

    fn oldest_expired(&self, now: Timestamp) -> Option<Revision> {
        self.table.first().filter(|oldest| self.has_expired(oldest, now)).map(|oldest| oldest.revision)
    }

    fn oldest_beyond_limit(&self, actor: Actor) -> Option<Revision> {
        let of_actor = self.by_actor.get(&actor).filter(|of_actor| of_actor.len() > self.limits.per_actor)?;
        of_actor.get_min().copied()
    }

    fn evict(&mut self, revision: Revision) {
        let actor = self.table.get(revision).expect("the revision comes from the table").actor;
        self.table.remove(revision);
        let of_actor = self.by_actor.get_mut(&actor).expect("every stored request is indexed by its actor");
        of_actor.remove(&revision);
        if of_actor.is_empty() {
            self.by_actor.remove(&actor);
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::{
        AuthorityNodeId, Reply,
        cluster::Event,
        record::{Closing, DecisionSpan},
    };

    const SPAN_MS: u64 = 1_000;
    const PER_ACTOR: usize = 5;

    fn small() -> RequestHistory {
        RequestHistory {
            given: RequestTable::new(RequestLimits { span_ms: SPAN_MS, per_actor: PER_ACTOR }),
            minted: RequestTable::new(RequestLimits { span_ms: 150, per_actor: 3 }),
        }
    }

    fn closed(revision: u64, at: Timestamp, actor: Actor, request: RequestId) -> Record {
        let revision = Revision(revision);
        Record {
            revision,
            decision: DecisionSpan { first: revision, count: 1 },
            time: at,
            actor,
            request,
            audience: crate::Audience::Administrators,
            place: crate::Place::FLEET,
            previous: Hash::ZERO,
            event: Event::SetupClaimed.into(),
            closing: Some(Closing { fingerprint: Hash::ZERO, outcome: Ok(Reply::changed(crate::ObjectRef::Cluster)) }),
        }
    }

    /// Requests as (time, actor, whether it has a key).
    fn requests() -> impl Strategy<Value = Vec<(u64, u64, bool)>> {
        prop::collection::vec((prop_oneof![4 => 0..20_u64, 1 => 0..400_u64], 1..3_u64, prop::bool::weighted(0.3)), 1..200)
    }

    proptest! {
        #![proptest_config(ProptestConfig { failure_persistence: None, ..ProptestConfig::default() })]

        /// Requests without a key never affect those with a key, which are found until they expire or exceed the limit of their
        /// actor.
        #[test]
        fn minted_requests_never_evict_given_ones(requests in requests()) {
            let mut history = small();
            let mut now = Timestamp::default();
            let mut keyed = Vec::new();
            for (number, (gap_ms, actor, has_key)) in (1..).zip(requests) {
                now = now.plus_ms(gap_ms);
                let actor = Actor::AuthorityNode(AuthorityNodeId(actor));
                // The ids are equal on purpose: a minted id must not match a key.
                let new_id = if has_key { RequestId::parse } else { RequestId::minted };
                let request = new_id(&number.to_string()).expect("visible ASCII");
                if has_key {
                    keyed.push((now, actor, request.clone()));
                }
                history.store(&closed(number, now, actor, request));
                for (position, (at, actor, request)) in keyed.iter().enumerate() {
                    let later = keyed[position + 1..].iter().filter(|(_, other, _)| other == actor).count();
                    let expected = now.since_ms(*at) < SPAN_MS && later < PER_ACTOR;
                    let found = history.history(request).find(*actor, request, now).is_some();
                    prop_assert_eq!(found, expected, "{} of {} at {}", request, actor, now);
                }
                prop_assert!(history.indexes_match());
            }
        }
    }

    #[test]
    fn keys_of_a_series_are_neighbours_and_all_keys_differ() {
        let key_of = |id| key(Actor::Founder, &RequestId::minted(id).expect("visible ASCII"));
        let series = ["a-00000009", "a-0000000a", "a-00000010"].map(key_of);
        assert!(series.is_sorted());
        let others = ["b-0000000a", "aa-0000000a", "0000000a", "000000a", "a"].map(key_of);
        assert!(others.iter().all(|other| !(series[0]..=series[2]).contains(other)));
        assert_eq!(others.iter().collect::<std::collections::BTreeSet<_>>().len(), others.len());
    }

    #[test]
    fn minted_requests_have_their_own_limits() {
        let mut history = small();
        let actor = Actor::Founder;
        let minted = |number: u64| RequestId::minted(&number.to_string()).expect("visible ASCII");
        let is_stored =
            |history: &RequestHistory, number, now| history.minted.find(actor, &minted(number), Timestamp(now)).is_some();
        for number in 1..=4 {
            history.store(&closed(number, Timestamp(0), actor, minted(number)));
        }
        assert_eq!([1, 2, 3, 4].map(|number| is_stored(&history, number, 149)), [false, true, true, true]);
        assert!(!is_stored(&history, 4, 150));
        history.store(&closed(5, Timestamp(150), actor, minted(5)));
        assert_eq!(history.minted().len(), 1, "expired requests are evicted");
    }
}

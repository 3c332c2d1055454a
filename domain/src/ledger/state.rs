//! The current state, which results from applying all journal records.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::{
    actor::Actor,
    cluster::Cluster,
    cursor::{Cursor, Epoch, Revision},
    digest::Digest,
    encoding::{Encoded, Kind, encode},
    hash::Hash,
    level::Level,
    nouns::{Counters, Tables},
    record::Record,
    requests::RequestHistory,
    time::Timestamp,
};

/// The time, actor and revision of a change.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Stamp {
    pub at: Timestamp,
    pub by: Actor,
    pub revision: Revision,
}

/// The scalar fields of the state.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Header {
    pub epoch: Epoch,
    /// The cluster's feature level.
    pub level: Level,
    pub revision: Revision,
    pub head: Hash,
    pub time: Timestamp,
    /// The journal may be truncated up to and including this revision.
    pub floor: Revision,
    pub next: Counters,
}

impl Encoded for Header {
    const KIND: Kind = Kind::Header;
}

impl Default for Header {
    fn default() -> Self {
        Self {
            epoch: Epoch::FIRST,
            level: Level::FIRST,
            revision: Revision::ZERO,
            head: Hash::ZERO,
            time: Timestamp::default(),
            floor: Revision::ZERO,
            next: Counters::default(),
        }
    }
}

/// The state of the ledger. Based on persistent data structures: cloning is cheap, so readers, planners, dry runs and snapshots
/// each use their own version while new records are applied.
#[derive(Clone, Default)]
pub struct State {
    pub(crate) header: Header,
    pub(crate) cluster: Option<Arc<Cluster>>,
    pub(crate) tables: Tables,
    pub(crate) requests: RequestHistory,
}

impl State {
    pub const fn epoch(&self) -> Epoch {
        self.header.epoch
    }
    /// The cluster's feature level.
    pub const fn level(&self) -> Level {
        self.header.level
    }
    /// The level that a program must support to read the journal. A restore or a recovery writes events of the fifth level,
    /// whatever the level of the cluster is.
    pub fn level_of_journal(&self) -> Level {
        if self.epoch() == Epoch::FIRST { self.level() } else { self.level().max(Level::FIFTH) }
    }
    pub const fn revision(&self) -> Revision {
        self.header.revision
    }
    /// The position of the last record.
    pub const fn cursor(&self) -> Cursor {
        Cursor { epoch: self.header.epoch, revision: self.header.revision }
    }
    pub const fn head(&self) -> Hash {
        self.header.head
    }
    pub const fn time(&self) -> Timestamp {
        self.header.time
    }
    /// The journal may be truncated up to and including this revision.
    pub const fn floor(&self) -> Revision {
        self.header.floor
    }
    /// The ids for new objects.
    pub const fn next(&self) -> &Counters {
        &self.header.next
    }
    /// `None` until the cluster is created.
    pub const fn cluster(&self) -> Option<&Arc<Cluster>> {
        self.cluster.as_ref()
    }
    /// The stored requests, for retries.
    pub const fn requests(&self) -> &RequestHistory {
        &self.requests
    }

    /// A past version under the current epoch, in which all cursors of the history are written.
    #[must_use]
    pub fn in_epoch(mut self, epoch: Epoch) -> Self {
        self.header.epoch = epoch;
        self
    }

    /// The digest of the whole state, which is equal on all replicas at the same revision.
    pub fn digest(&self) -> Digest {
        self.digest_of_scalars().plus(self.tables.digest()).plus(self.requests.digest())
    }

    pub(crate) fn digest_of_scalars(&self) -> Digest {
        let mut digest = Digest::EMPTY;
        digest.add(Hash::of(&encode(&self.header)));
        if let Some(cluster) = &self.cluster {
            digest.add(Hash::of(&encode(&**cluster)));
        }
        digest
    }

    /// Applies a record: its event, the outcome of its decision, and its position in the hash chain.
    pub(crate) fn apply_record(&mut self, record: &Record, hash: Hash) {
        self.apply_event(&record.event, Stamp { at: record.time, by: record.actor, revision: record.revision });
        self.requests.store(record);
        self.header.revision = record.revision;
        self.header.head = hash;
        self.header.time = record.time;
    }
}

impl std::fmt::Debug for State {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("State").field("header", &self.header).field("digest", &self.digest()).finish_non_exhaustive()
    }
}

/// Advances a counter past an id that was assigned.
pub(crate) fn advance_past(counter: &mut u64, id: u64) {
    *counter = (*counter).max(id + 1);
}

//! A drain: tracks how a store point or a server is emptied by moves.
//!
//! The planner moves archives away from whatever has the intent to drain. The drain adds progress, and what should happen besides:
//! a successor that receives the archives replaces the source, and a source that retires is removed when it holds nothing.

mod noun;
mod rules;

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::{
    archive::{self, Holdings},
    archive_move::Route,
    encoding::{Encoded, Kind},
    nouns::{DestinationId, DrainId, ObjectRef, ServerId, StorePointId},
    state::{Stamp, State, advance_past},
    store_point::{self, StorePoint},
    table::Row,
};

pub(crate) use rules::{decide, intent_changed};

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Drain {
    pub id: DrainId,
    pub source: Storage,
    pub destination: DestinationId,
    pub options: Options,
    pub status: Status,
    /// The archives that have left the source since the start. Counting them is not a change of the drain.
    pub moved_archives: u64,
    pub moved_bytes: u64,
    /// The time and actor of the start.
    pub created: Stamp,
    /// The time and actor of the last change.
    pub changed: Stamp,
}

/// A store point, or all store points of a server.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Storage {
    StorePoint(StorePointId),
    Server(ServerId),
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Options {
    /// The only target for the archives. Without one, they are spread over the destination.
    pub successor: Option<Storage>,
    /// Whether the source is removed when it holds nothing.
    pub retire: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Status {
    Running,
    /// The source holds nothing.
    Finished,
    /// The source is active again, or was abandoned.
    Cancelled,
}

impl Encoded for Drain {
    const KIND: Kind = Kind::Drain;
}

impl Row for Drain {
    type Id = DrainId;
    type Key = Storage;
    fn id(&self) -> DrainId {
        self.id
    }
    fn key(&self) -> Option<Storage> {
        (self.status == Status::Running).then_some(self.source)
    }
}

impl Storage {
    /// Its store points that are not retired.
    pub fn store_points(self, state: &State) -> Vec<&StorePoint> {
        match self {
            Self::StorePoint(id) => {
                state.store_points().get(id).filter(|row| row.is_present()).map(|row| &**row).into_iter().collect()
            }
            Self::Server(id) => store_point::of_server(state, id).collect(),
        }
    }

    pub fn contains(self, store_point: &StorePoint) -> bool {
        self == Self::StorePoint(store_point.id) || self == Self::Server(store_point.server)
    }

    /// Whether it holds nothing, by the ledger and by its disks.
    pub fn is_empty(self, state: &State) -> bool {
        self.holdings(state).is_empty() && self.store_points(state).iter().all(|row| store_point::is_surveyed(state, row.id))
    }

    pub fn holdings(self, state: &State) -> Holdings {
        self.store_points(state).iter().map(|row| archive::holdings(state, row.id)).fold(Holdings::default(), Holdings::plus)
    }
}

impl From<Storage> for ObjectRef {
    fn from(storage: Storage) -> Self {
        match storage {
            Storage::StorePoint(id) => id.into(),
            Storage::Server(id) => id.into(),
        }
    }
}

/// The running drains: those of store points first.
pub fn running(state: &State) -> impl Iterator<Item = &Drain> {
    state.drains().range(..).map(|drain| &**drain)
}

/// The running drain of a store point, or else that of its server.
pub fn of_store_point<'s>(state: &'s State, store_point: &StorePoint) -> Option<&'s Drain> {
    let find = |source| state.drains().find(&source).map(|drain| &**drain);
    find(Storage::StorePoint(store_point.id)).or_else(|| find(Storage::Server(store_point.server)))
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Command {
    /// Drains the source, or changes the options of its running drain.
    Start { source: Storage, options: Options },
    /// Makes the source active again. Archives that have moved stay where they are.
    Cancel { drain: DrainId },
    /// The leader ends a drain whose source holds nothing.
    Finish { drain: DrainId },
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Event {
    Started { drain: DrainId, source: Storage, destination: DestinationId, options: Options },
    Edited { drain: DrainId, options: Options },
    Finished { drain: DrainId },
    Cancelled { drain: DrainId },
}

pub(crate) fn evolve(state: &mut State, event: &Event, stamp: Stamp) {
    match *event {
        Event::Started { drain, source, destination, options } => {
            advance_past(&mut state.header.next.drain, drain.0);
            state.tables.drains.put(Drain {
                id: drain,
                source,
                destination,
                options,
                status: Status::Running,
                moved_archives: 0,
                moved_bytes: 0,
                created: stamp,
                changed: stamp,
            });
        }
        Event::Edited { drain, options } => {
            state.tables.drains.change(drain, |row| (row.options, row.changed) = (options, stamp))
        }
        Event::Finished { drain } => {
            state.tables.drains.change(drain, |row| (row.status, row.changed) = (Status::Finished, stamp))
        }
        Event::Cancelled { drain } => {
            state.tables.drains.change(drain, |row| (row.status, row.changed) = (Status::Cancelled, stamp));
        }
    }
}

/// Counts a switched move for the drains that it has advanced.
pub(crate) fn count_move(state: &mut State, route: &Route) {
    let server = (route.from.server != route.to.server).then_some(Storage::Server(route.from.server));
    for source in [Storage::StorePoint(route.from.store_point)].into_iter().chain(server) {
        if let Some(drain) = state.drains().find(&source).map(|drain| drain.id) {
            state.tables.drains.change(drain, |row| {
                row.moved_archives = row.moved_archives.saturating_add(1);
                row.moved_bytes = row.moved_bytes.saturating_add(route.bytes);
            });
        }
    }
}

impl Status {
    pub const fn code(self) -> &'static str {
        match self {
            Self::Running => "running",
            Self::Finished => "finished",
            Self::Cancelled => "cancelled",
        }
    }
}

impl fmt::Display for Storage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        ObjectRef::from(*self).fmt(f)
    }
}

impl fmt::Display for Options {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.successor {
            Some(successor) => write!(f, "to {successor}")?,
            None => f.write_str("to the other store points")?,
        }
        if self.retire { f.write_str(", then remove it") } else { Ok(()) }
    }
}

impl fmt::Display for Command {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Start { source, options } => write!(f, "drain {source} {options}"),
            Self::Cancel { drain } => write!(f, "cancel {drain}"),
            Self::Finish { drain } => write!(f, "finish {drain}"),
        }
    }
}

impl fmt::Display for Event {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Started { drain, source, options, .. } => write!(f, "{drain} started: empty {source} {options}"),
            Self::Edited { drain, options } => write!(f, "{drain} edited: {options}"),
            Self::Finished { drain } => write!(f, "{drain} finished"),
            Self::Cancelled { drain } => write!(f, "{drain} cancelled"),
        }
    }
}

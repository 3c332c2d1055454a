//! A store point: a directory on a server's disks that stores archives.
//!
//! Its directory is created once, together with the store point. If the directory is missing later, or has another identity,
//! the disk was unmounted or swapped, and the store point is offline. A removed store point keeps its row as a tombstone, so
//! that neither its id nor its directory is ever reused.

mod attachment;
mod display;
mod inventory;
mod noun;
mod rules;
mod space;
mod suitability;

use serde::{Deserialize, Serialize};

use crate::{
    encoding::{Encoded, Kind},
    nouns::{ServerId, StorePointId},
    path::AbsolutePath,
    state::{Stamp, State, advance_past},
    table::{Row, Table},
    text::{Name, Text},
};

pub(crate) use attachment::record_dropped;
pub use inventory::{Inventory, SAMPLE_INTERVAL_MS, SAMPLED_MAX, Sample, Space, WriteObstacle, is_surveyed};
pub(crate) use inventory::{history_lost, record_locks_known, record_scrub_overdue, record_space, record_write_obstacle};
pub(crate) use rules::{decide, existing_owner};
pub use space::{LowSpace, Shortage};
pub(crate) use space::{first_on_file_system, space_change};
pub(crate) use suitability::existing_target;
pub use suitability::{
    Room, Unsuitable, can_be_source, check_target, is_draining, is_online, is_readable, is_retired, on_file_system,
};

/// A store point, or the tombstone of a removed one.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct StorePoint {
    pub id: StorePointId,
    pub server: ServerId,
    /// Unique among the store points of its server that are not retired.
    pub name: Name,
    /// The path that an administrator chose.
    pub path: AbsolutePath,
    /// The name of its directory, directly below the path.
    pub directory: String,
    /// For administrators only: notes are not sent to servers.
    pub notes: Text,
    pub flags: Flags,
    pub quota: Quota,
    pub intent: Intent,
    pub condition: Condition,
    /// Set while the free space of its file system is below a threshold of the destination. From
    /// [`Level::SECOND`](crate::Level::SECOND) on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub low_space: Option<LowSpace>,
    /// From feature level 5 on.
    #[serde(default, skip_serializing_if = "Inventory::is_default")]
    pub inventory: Inventory,
    /// Whether its directory belonged to another store point before. From feature level 6 on.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_attached: bool,
    /// The time and actor of the creation.
    pub created: Stamp,
    /// The time and actor of the last change.
    pub changed: Stamp,
}

/// What administrators allow on a store point. The flags are independent.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Flags {
    /// Accepts backups.
    pub accepting_data: bool,
    /// Accepts new archives.
    pub accepting_new_archives: bool,
    /// Takes part in balancing: archives may move to and from it.
    pub balancing: bool,
}

impl Default for Flags {
    fn default() -> Self {
        Self { accepting_data: true, accepting_new_archives: true, balancing: true }
    }
}

/// The maximum size of the archives on a store point.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Quota {
    #[default]
    Unlimited,
    Bytes(u64),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Intent {
    /// Keeps archives.
    Active,
    /// Moves its archives to other store points.
    Draining,
    /// Removed permanently.
    Retired,
}

/// The observed status of a store point.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Condition {
    /// The server has not created its directory yet.
    Creating,
    /// The server could not create its directory.
    Failed(CreationFailure),
    Online,
    Offline(OfflineReason),
    /// Its server is offline, or has come back and not reported on it yet.
    Unknown,
}

/// Why the directory of a store point could not be created.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum CreationFailure {
    PathMissing,
    /// A file or directory with that name exists.
    DirectoryExists,
    NotWritable,
    IoFailing,
}

/// Why a server cannot use a store point. A full disk is not a reason, because restores still work.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum OfflineReason {
    ReadOnly,
    /// Its directory does not exist: the disk is not mounted, or the directory was moved or deleted.
    Missing,
    /// Its path is a symbolic link, so the disk was moved. From [`Level::SECOND`](crate::Level::SECOND) on.
    SymbolicLink,
    /// Its path is a file. From [`Level::SECOND`](crate::Level::SECOND) on.
    NotADirectory,
    /// The directory belongs to another store point.
    ForeignIdentity,
    IoFailing,
}

impl Encoded for StorePoint {
    const KIND: Kind = Kind::StorePoint;
}

impl Row for StorePoint {
    type Id = StorePointId;
    type Key = (ServerId, String);
    fn id(&self) -> StorePointId {
        self.id
    }
    fn key(&self) -> Option<(ServerId, String)> {
        self.is_present().then(|| (self.server, self.name.folded()))
    }
    fn name_key(&self) -> Option<(ServerId, String)> {
        self.is_present().then(|| (self.server, self.name.comparison_key()))
    }
}

impl StorePoint {
    pub fn is_present(&self) -> bool {
        self.intent != Intent::Retired
    }

    /// Whether it accepts backups: administrators allow it, and it is online. The store points of an offline server do not.
    pub fn is_accepting(&self) -> bool {
        self.intent == Intent::Active && self.flags.accepting_data && self.condition == Condition::Online
    }

    /// Whether its file system takes new files, as far as is known.
    pub fn is_writable(&self) -> bool {
        self.inventory.write_obstacle.is_none_or(|obstacle| obstacle == WriteObstacle::Quota)
    }

    /// Whether its file system is too full for backups.
    pub fn is_full(&self) -> bool {
        !self.is_writable() || self.low_space.is_some_and(|space| space.shortage == Shortage::Critical)
    }
}

/// The beginning of the names of all store point directories.
pub const DIRECTORY_PREFIX: &str = "CrashPlanArchive_";

/// The name of a store point's directory.
pub fn directory_name(server: ServerId, store_point: StorePointId) -> String {
    format!("{DIRECTORY_PREFIX}m{}x{}", server.0, store_point.0)
}

/// The store points of a server that are not retired, ordered by folded name.
pub fn of_server(state: &State, server: ServerId) -> impl Iterator<Item = &StorePoint> {
    of_server_in(state.store_points(), server)
}

pub(crate) fn of_server_in(table: &Table<StorePoint>, server: ServerId) -> impl Iterator<Item = &StorePoint> {
    let key = |server| (server, String::new());
    table.range(key(server)..key(ServerId(server.0.saturating_add(1)))).map(|row| &**row)
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Command {
    Create {
        server: ServerId,
        /// Not validated yet.
        name: String,
        /// Not validated yet.
        path: String,
        /// Not validated yet.
        notes: String,
        /// See [`StorePoint::quota`].
        quota: Quota,
        /// What the server found at the path.
        findings: Findings,
    },
    /// Change its settings.
    Edit { store_point: StorePointId, change: Change },
    /// Move its archives to other store points.
    Drain { store_point: StorePointId },
    /// Accept archives again.
    Activate { store_point: StorePointId },
    /// Retire it. Fails while it holds archives. Its directory stays on the disk.
    Remove { store_point: StorePointId },
    /// Retire it although it holds archives, which become lost. Fails while it can be read. From feature level 5 on.
    Abandon { store_point: StorePointId },
    /// The leader adds a sample to the history of these store points, at most [`SAMPLED_MAX`]. From feature level 5 on.
    Sample { store_points: Vec<StorePointId> },
    /// Its server reports its condition.
    Report { store_point: StorePointId, report: Report },
    /// The leader reports the free space of a file system. From [`Level::SECOND`](crate::Level::SECOND) on.
    ReportSpace {
        /// The store point with the lowest id on the file system.
        store_point: StorePointId,
        /// The other store points on the file system.
        others: Vec<StorePointId>,
        free_bytes: u64,
        total_bytes: u64,
    },
    /// Create a store point from the directory of a former one, with all its archives. From feature level 6 on.
    Attach {
        server: ServerId,
        /// Not validated yet.
        name: String,
        /// The path of the directory. Not validated yet.
        directory: String,
        /// What the server found at that path.
        findings: Findings,
    },
}

/// What a server found at a path before a store point is created there.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Findings {
    pub found: Found,
    /// The path with all symbolic links resolved.
    pub canonical_path: String,
    pub writable: bool,
    /// The store point of this cluster whose directory contains the path, or lies directly in it.
    pub within: Option<StorePointId>,
    /// Whether the path holds data of another cluster, or data that cannot be identified.
    pub foreign_identity: bool,
    pub free_bytes: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Found {
    Nothing,
    Directory,
    /// For instance a file.
    SomethingElse,
}

/// The condition of a store point, as reported by its server.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Report {
    Online,
    Offline(OfflineReason),
    Failed(CreationFailure),
}

/// New values, not validated yet. `None` keeps the current value.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Change {
    /// See [`StorePoint::name`].
    pub name: Option<String>,
    /// See [`StorePoint::notes`].
    pub notes: Option<String>,
    /// See [`Flags::accepting_data`].
    pub accepting_data: Option<bool>,
    /// See [`Flags::accepting_new_archives`].
    pub accepting_new_archives: Option<bool>,
    /// See [`Flags::balancing`].
    pub balancing: Option<bool>,
    /// See [`StorePoint::quota`].
    pub quota: Option<Quota>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Event {
    /// It was added. Its server has yet to create the directory.
    Created {
        store_point: StorePointId,
        server: ServerId,
        name: Name,
        path: AbsolutePath,
        /// The name of its directory, directly below the path.
        directory: String,
        flags: Flags,
        quota: Quota,
    },
    /// Its notes were changed. For administrators only.
    Annotated { store_point: StorePointId, notes: Text },
    /// Its settings were changed.
    Edited { store_point: StorePointId, server: ServerId, name: Option<Name>, flags: Option<Flags>, quota: Option<Quota> },
    /// The intent changed.
    Intended { store_point: StorePointId, server: ServerId, intent: Intent },
    /// Its server reported its condition.
    Reported { store_point: StorePointId, server: ServerId, report: Report },
    /// The free space of a file system crossed a threshold of the destination. From [`Level::SECOND`](crate::Level::SECOND) on.
    SpaceChanged {
        /// The store point with the lowest id on the file system.
        store_point: StorePointId,
        /// The other store points on the file system.
        others: Vec<StorePointId>,
        /// `None` once there is enough free space again.
        space: Option<LowSpace>,
    },
    /// Its server reported the space of its file system. From feature level 5 on, like the event below.
    SpaceMeasured { store_point: StorePointId, space: Space },
    /// Never empty.
    Sampled { samples: Vec<(StorePointId, Sample)> },
    /// Like `Created`, but its server takes over an existing directory. From feature level 6 on, like the events below.
    Attached {
        store_point: StorePointId,
        server: ServerId,
        name: Name,
        path: AbsolutePath,
        directory: String,
        flags: Flags,
        quota: Quota,
    },
    /// Its server has reported all copies that the ledger did not know.
    Surveyed { store_point: StorePointId },
    /// It has stopped taking writes, or takes them again.
    WriteObstacleChanged { store_point: StorePointId, obstacle: Option<WriteObstacle> },
    /// See [`Inventory::has_unknown_locks`]. From feature level 7 on, like the event below.
    LocksKnown { store_point: StorePointId, are_known: bool },
    /// See [`Report::ScrubOverdue`](crate::archive::Report::ScrubOverdue).
    ScrubOverdueChanged { store_point: StorePointId, is_overdue: bool },
}

pub(crate) fn evolve(state: &mut State, event: &Event, stamp: Stamp) {
    let store_point = event.store_point();
    match event {
        Event::Created { server, name, path, directory, flags, quota, .. }
        | Event::Attached { server, name, path, directory, flags, quota, .. } => {
            let is_attached = matches!(event, Event::Attached { .. });
            advance_past(&mut state.header.next.store_point, store_point.0);
            state.tables.put_store_point(StorePoint {
                id: store_point,
                server: *server,
                name: name.clone(),
                path: path.clone(),
                directory: directory.clone(),
                notes: Text::default(),
                flags: *flags,
                quota: *quota,
                intent: Intent::Active,
                condition: Condition::Creating,
                low_space: None,
                inventory: Inventory { awaits_survey: is_attached, ..Inventory::default() },
                is_attached,
                created: stamp,
                changed: stamp,
            });
        }
        Event::Annotated { notes, .. } => change(state, store_point, stamp, |row| row.notes = notes.clone()),
        Event::Edited { name, flags, quota, .. } => change(state, store_point, stamp, |row| {
            if let Some(name) = name {
                row.name = name.clone();
            }
            row.flags = flags.unwrap_or(row.flags);
            row.quota = quota.unwrap_or(row.quota);
        }),
        Event::Intended { intent, .. } => {
            change(state, store_point, stamp, |row| row.intent = *intent);
            if *intent == Intent::Retired {
                crate::unknown_copy::store_point_retired(state, store_point);
            }
        }
        Event::Surveyed { .. } => change(state, store_point, stamp, |row| row.inventory.awaits_survey = false),
        Event::WriteObstacleChanged { obstacle, .. } => {
            change(state, store_point, stamp, |row| row.inventory.write_obstacle = *obstacle);
        }
        Event::LocksKnown { are_known, .. } => {
            state.tables.change_store_point(store_point, |row| row.inventory.has_unknown_locks = !are_known);
        }
        Event::ScrubOverdueChanged { is_overdue, .. } => {
            state.tables.change_store_point(store_point, |row| row.inventory.is_scrub_overdue = *is_overdue);
        }
        Event::Reported { report, .. } => change(state, store_point, stamp, |row| row.condition = (*report).into()),
        Event::SpaceChanged { others, space, .. } => {
            for id in [store_point].iter().chain(others) {
                change(state, *id, stamp, |row| row.low_space = *space);
            }
        }
        Event::SpaceMeasured { space, .. } => {
            state.tables.change_store_point(store_point, |row| row.inventory.space = Some(*space))
        }
        Event::Sampled { samples } => {
            for (id, sample) in samples {
                state.tables.change_store_point(*id, |row| row.inventory.add(*sample));
            }
        }
    }
}

/// Marks the store points of an offline server as unknown, except those that were never created.
pub(crate) fn mark_unknown(state: &mut State, server: ServerId, stamp: Stamp) {
    let is_known = |row: &StorePoint| matches!(row.condition, Condition::Online | Condition::Offline(_));
    let affected: Vec<_> = of_server(state, server).filter(|row| is_known(row)).map(|row| row.id).collect();
    for store_point in affected {
        change(state, store_point, stamp, |row| row.condition = Condition::Unknown);
    }
}

fn change(state: &mut State, store_point: StorePointId, stamp: Stamp, change: impl FnOnce(&mut StorePoint)) {
    state.tables.change_store_point(store_point, |row| {
        change(row);
        row.changed = stamp;
    });
}

impl From<Report> for Condition {
    fn from(report: Report) -> Self {
        match report {
            Report::Online => Self::Online,
            Report::Offline(reason) => Self::Offline(reason),
            Report::Failed(failure) => Self::Failed(failure),
        }
    }
}

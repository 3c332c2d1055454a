//! Whether a store point can take an archive.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::{
    archive::{self, TASKS_MAX},
    level::Level,
    nouns::{DestinationId, StorePointId},
    rejection::Rejection,
    server,
    state::State,
    upgrade,
};

use super::{Condition, Intent, OfflineReason, Quota, Shortage, StorePoint, of_server, rules::existing};

/// Why a store point cannot take an archive.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Unsuitable {
    SameStorePoint,
    OtherDestination,
    /// It or its server. Also a server that gets no tasks, because it has missed an upgrade.
    Offline,
    Maintenance,
    /// It or its server.
    Draining,
    InboundBackupOff,
    NewArchivesOff,
    QuotaReached,
    /// Its free space would be below the critical threshold of the destination.
    FreeSpaceLimit,
    ServerBusy,
    /// From feature level 6 on.
    Unwritable,
}

/// How many more bytes a store point can take, after the active moves. `None` if there is no limit, or none is known.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Room {
    pub quota: Option<u64>,
    pub disk: Option<u64>,
}

impl Room {
    /// `reserve_percent` of the file system must stay free.
    pub fn of(state: &State, store_point: &StorePoint, reserve_percent: u8) -> Self {
        let quota = match store_point.quota {
            Quota::Unlimited => None,
            Quota::Bytes(quota) => Some(quota.saturating_sub(archive::holdings(state, store_point.id).reserved_bytes())),
        };
        let disk = store_point.inventory.space.map(|space| {
            let incoming = on_file_system(state, store_point).map(|row| archive::holdings(state, row.id).incoming.bytes);
            let reserve = (space.total_bytes / 100).saturating_mul(reserve_percent.into());
            incoming.fold(space.free_bytes.saturating_sub(reserve), u64::saturating_sub)
        });
        Self { quota, disk }
    }

    /// An empty archive needs room, too.
    pub fn check(self, bytes: u64) -> Result<(), Unsuitable> {
        let is_exceeded = |room: Option<u64>| room.is_some_and(|room| room < bytes.max(1));
        if is_exceeded(self.quota) {
            return Err(Unsuitable::QuotaReached);
        }
        if is_exceeded(self.disk) { Err(Unsuitable::FreeSpaceLimit) } else { Ok(()) }
    }
}

/// The store points that are known to share a file system with this one, including itself.
pub fn on_file_system<'s>(state: &'s State, store_point: &StorePoint) -> impl Iterator<Item = &'s StorePoint> + use<'s> {
    let file_system = |row: &StorePoint| row.inventory.space.map(|space| space.file_system);
    let (id, own) = (store_point.id, file_system(store_point));
    of_server(state, store_point.server).filter(move |row| row.id == id || (own.is_some() && file_system(row) == own))
}

/// Checks that a store point can take an archive of a destination with this size.
pub fn check_target(state: &State, target: &StorePoint, destination: DestinationId, bytes: u64) -> Result<(), Unsuitable> {
    let server = state.servers().get(target.server).filter(|server| server.destination == destination);
    let (server, destination) = server.zip(state.destinations().get(destination)).ok_or(Unsuitable::OtherDestination)?;
    let is_critical = target.low_space.is_some_and(|space| space.shortage == Shortage::Critical);
    let obstacles = [
        (is_draining(state, target), Unsuitable::Draining),
        (!is_online(state, target.id) || upgrade::missed_upgrade(state, server.id).is_some(), Unsuitable::Offline),
        (matches!(server.intent, server::Intent::Maintenance { .. }), Unsuitable::Maintenance),
        (!target.flags.accepting_data, Unsuitable::InboundBackupOff),
        (!target.flags.accepting_new_archives, Unsuitable::NewArchivesOff),
        (!target.is_writable(), Unsuitable::Unwritable),
        (is_critical, Unsuitable::FreeSpaceLimit),
        // Deletions stop at `TASKS_MAX`, so they do not keep new archives out.
        (archive::pending_tasks(state, server.id) >= 2 * TASKS_MAX, Unsuitable::ServerBusy),
    ];
    match obstacles.into_iter().find(|(applies, _)| *applies) {
        Some((_, obstacle)) => Err(obstacle),
        None => Room::of(state, target, destination.free_space.critical_percent).check(bytes),
    }
}

/// Like [`check_target`], for a command.
pub(crate) fn existing_target(
    state: &State,
    store_point: StorePointId,
    destination: DestinationId,
    bytes: u64,
) -> Result<&StorePoint, Rejection> {
    let target = existing(state, store_point)?;
    check_target(state, target, destination, bytes).map_err(|reason| Rejection::StorePointUnsuitable { store_point, reason })?;
    Ok(target)
}

/// Whether it or its server has the intent to drain.
pub fn is_draining(state: &State, store_point: &StorePoint) -> bool {
    let server = state.servers().get(store_point.server);
    store_point.intent == Intent::Draining || server.is_some_and(|server| server.intent == server::Intent::Draining)
}

pub fn is_retired(state: &State, store_point: StorePointId) -> bool {
    state.store_points().get(store_point).is_none_or(|row| !row.is_present())
}

pub fn is_online(state: &State, store_point: StorePointId) -> bool {
    state.store_points().get(store_point).is_some_and(|row| row.is_present() && row.condition == Condition::Online)
}

/// Whether it is online or read-only. Archives can be restored then.
pub fn is_readable(state: &State, store_point: StorePointId) -> bool {
    let row = state.store_points().get(store_point).filter(|row| row.is_present());
    row.is_some_and(|row| matches!(row.condition, Condition::Online | Condition::Offline(OfflineReason::ReadOnly)))
}

/// Whether its archives can move. From feature level 6 on, servers record the seal of a read-only source on their own disk.
pub fn can_be_source(state: &State, store_point: StorePointId) -> bool {
    if state.level() >= Level::SIXTH { is_readable(state, store_point) } else { is_online(state, store_point) }
}

impl Unsuitable {
    pub const fn code(self) -> &'static str {
        match self {
            Self::SameStorePoint => "same_store_point",
            Self::OtherDestination => "other_destination",
            Self::Offline => "offline",
            Self::Maintenance => "maintenance",
            Self::Draining => "draining",
            Self::InboundBackupOff => "inbound_backup_off",
            Self::NewArchivesOff => "new_archives_off",
            Self::QuotaReached => "quota_reached",
            Self::FreeSpaceLimit => "free_space_limit",
            Self::ServerBusy => "server_busy",
            Self::Unwritable => "unwritable",
        }
    }
}

impl fmt::Display for Unsuitable {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::SameStorePoint => "the archive is there already",
            Self::OtherDestination => "it belongs to another destination",
            Self::Offline => "it is not online",
            Self::Maintenance => "its server is in maintenance",
            Self::Draining => "it or its server is draining",
            Self::InboundBackupOff => "it accepts no data",
            Self::NewArchivesOff => "it accepts no new archives",
            Self::QuotaReached => "its quota would be exceeded",
            Self::FreeSpaceLimit => "its free space would be below the limit",
            Self::ServerBusy => "its server has too many archives to create or delete",
            Self::Unwritable => "its file system takes no new files",
        })
    }
}

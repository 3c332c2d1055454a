//! Why the balancer rejects a candidate, and why it starts no move.

use std::fmt;

use crate::store_point::Unsuitable;

/// Why a store point or an archive is not part of a move.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Obstacle {
    Unsuitable(Unsuitable),
    BalancingOff,
    CapacityUnknown,
    Successor,
    SourceOffline,
    NoTarget,
    NoMovableArchive,
    ArchivesTooLarge,
    /// Of an archive, or of a target.
    RecentFailure,
    Moving,
    NotStored,
    Damaged,
    NoRoom,
}

impl Obstacle {
    /// All that a plan can have.
    pub const ALL: &[Self] = &[
        Self::Unsuitable(Unsuitable::Offline),
        Self::Unsuitable(Unsuitable::Maintenance),
        Self::Unsuitable(Unsuitable::Draining),
        Self::Unsuitable(Unsuitable::InboundBackupOff),
        Self::Unsuitable(Unsuitable::NewArchivesOff),
        Self::Unsuitable(Unsuitable::QuotaReached),
        Self::Unsuitable(Unsuitable::FreeSpaceLimit),
        Self::Unsuitable(Unsuitable::ServerBusy),
        Self::Unsuitable(Unsuitable::Unwritable),
        Self::BalancingOff,
        Self::CapacityUnknown,
        Self::Successor,
        Self::SourceOffline,
        Self::NoTarget,
        Self::NoMovableArchive,
        Self::ArchivesTooLarge,
        Self::RecentFailure,
        Self::Moving,
        Self::NotStored,
        Self::Damaged,
        Self::NoRoom,
    ];

    pub const fn code(self) -> &'static str {
        match self {
            Self::Unsuitable(reason) => reason.code(),
            Self::BalancingOff => "balancing_off",
            Self::CapacityUnknown => "capacity_unknown",
            Self::Successor => "successor",
            Self::SourceOffline => "source_offline",
            Self::NoTarget => "no_target",
            Self::NoMovableArchive => "no_movable_archive",
            Self::ArchivesTooLarge => "archives_too_large",
            Self::RecentFailure => "recent_failure",
            Self::Moving => "archive_moving",
            Self::NotStored => "archive_not_stored",
            Self::Damaged => "archive_damaged",
            Self::NoRoom => "no_room",
        }
    }
}

impl fmt::Display for Obstacle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Unsuitable(reason) => return reason.fmt(f),
            Self::BalancingOff => "its balancing flag is off",
            Self::CapacityUnknown => "it has no quota, and its server has not reported its size",
            Self::Successor => "it is reserved as the successor of a drain",
            Self::SourceOffline => "its archives cannot move, because it is offline",
            Self::NoTarget => "no suitable store point has room for its archives",
            Self::NoMovableArchive => "none of its archives can move",
            Self::ArchivesTooLarge => "its archives are too large to make the usage more even",
            Self::RecentFailure => "its last move failed or was cancelled recently",
            Self::Moving => "it is moving already",
            Self::NotStored => "it is being created, adopted or deleted",
            Self::Damaged => "it is damaged",
            Self::NoRoom => "no suitable store point has room for it",
        })
    }
}

/// Why no move starts now.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Idle {
    Balanced,
    NoPossibleMove,
    BalancingOff,
    OutsideWindow,
    ConcurrencyLimit,
    /// A disk refuses backups. It waits for cleanups, or balancing cannot free it.
    LowSpace,
}

impl Idle {
    pub const ALL: &[Self] =
        &[Self::Balanced, Self::NoPossibleMove, Self::BalancingOff, Self::OutsideWindow, Self::ConcurrencyLimit, Self::LowSpace];

    pub const fn code(self) -> &'static str {
        match self {
            Self::Balanced => "balanced",
            Self::NoPossibleMove => "no_possible_move",
            Self::BalancingOff => "balancing_off",
            Self::OutsideWindow => "outside_window",
            Self::ConcurrencyLimit => "concurrency_limit",
            Self::LowSpace => "low_space",
        }
    }
}

impl fmt::Display for Idle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Balanced => "usage is within the allowed variance once the active moves have finished",
            Self::NoPossibleMove => "all candidates were rejected",
            Self::BalancingOff => "balancing is off for the destination",
            Self::OutsideWindow => "the time window for moves is closed",
            Self::ConcurrencyLimit => "the maximum number of moves is running",
            Self::LowSpace => "a disk is too full for backups: wait for the cleanup delay of its moves, free space on it, or drain its store point",
        })
    }
}

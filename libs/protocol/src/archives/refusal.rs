//! Why a storage server refuses a request for an archive.

use serde::{Deserialize, Serialize};

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[serde(deny_unknown_fields)]
#[error("{detail} ({}): {}", code.name(), code.remedy())]
pub struct ArchiveRefusal {
    pub code: ArchiveRefusalCode,
    pub detail: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ArchiveRefusalCode {
    InboundBackupOff,
    StorePointOffline,
    QuotaReached,
    FreeSpaceLimit,
    ArchiveMoving,
    ArchiveNotHere,
    TicketExpired,
    TicketInvalid,
    AccessDenied,
    ObjectExists,
    ObjectNotFound,
    ObjectDamaged,
    HashMismatch,
    InvalidName,
    InvalidRange,
    InvalidRequest,
    ObjectTooLarge,
    TooManyObjects,
    ServerBusy,
    DiskError,
}

impl ArchiveRefusalCode {
    pub fn because(self, detail: impl Into<String>) -> ArchiveRefusal {
        ArchiveRefusal { code: self, detail: detail.into() }
    }

    /// The stable name of the code.
    pub const fn name(self) -> &'static str {
        match self {
            Self::InboundBackupOff => "inbound_backup_off",
            Self::StorePointOffline => "store_point_offline",
            Self::QuotaReached => "quota_reached",
            Self::FreeSpaceLimit => "free_space_limit",
            Self::ArchiveMoving => "archive_moving",
            Self::ArchiveNotHere => "archive_not_here",
            Self::TicketExpired => "ticket_expired",
            Self::TicketInvalid => "ticket_invalid",
            Self::AccessDenied => "access_denied",
            Self::ObjectExists => "object_exists",
            Self::ObjectNotFound => "object_not_found",
            Self::ObjectDamaged => "object_damaged",
            Self::HashMismatch => "hash_mismatch",
            Self::InvalidName => "invalid_name",
            Self::InvalidRange => "invalid_range",
            Self::InvalidRequest => "invalid_request",
            Self::ObjectTooLarge => "object_too_large",
            Self::TooManyObjects => "too_many_objects",
            Self::ServerBusy => "server_busy",
            Self::DiskError => "disk_error",
        }
    }

    pub const fn remedy(self) -> &'static str {
        match self {
            Self::InboundBackupOff => "turn on inbound backup for the store point, or move the archive",
            Self::StorePointOffline => "check the store point, then retry",
            Self::QuotaReached => "delete objects, raise the quota, or move the archive",
            Self::FreeSpaceLimit => "free space on the disk, or move the archive",
            Self::ArchiveMoving => "retry with a new ticket when the move has ended",
            Self::ArchiveNotHere => "request a new ticket, which names the current home",
            Self::TicketExpired => "request a new ticket. If that fails too, check the clock of the server",
            Self::TicketInvalid => "request a new ticket",
            Self::AccessDenied => "request a backup ticket to put or delete, a restore ticket to get or verify",
            Self::ObjectExists => "choose another name, or delete the object first",
            Self::ObjectNotFound => "list the objects of the archive",
            Self::ObjectDamaged => "verify the archive with `bursar archive verify`, and follow its advice",
            Self::HashMismatch => "check that the file does not change during the upload, then retry",
            Self::InvalidName => "use a-z, 0-9, '.', '_' and '-', begin with a letter or digit, and do not end with a dot",
            Self::InvalidRange => "choose an offset within the object",
            Self::InvalidRequest => "check that the client and the server have compatible versions",
            Self::ObjectTooLarge => "split the object",
            Self::TooManyObjects => "delete objects, or combine small ones",
            Self::ServerBusy => "retry later",
            Self::DiskError => "check the disk of the store point, then retry",
        }
    }
}

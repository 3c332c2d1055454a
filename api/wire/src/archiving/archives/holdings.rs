//! Numbers and sizes of the archives on store points.

use bursar_domain::archive;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// Number and size of the archives that are stored on one or more store points.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ArchiveTotals {
    /// Number of archives.
    pub count: u64,
    /// Size of the archives in bytes, including cold ones.
    pub stored_bytes: u64,
    /// Size of the cold and expired archives in bytes.
    pub cold_bytes: u64,
    /// Number of damaged archives.
    pub damaged: u64,
}

/// A number of archives or copies, and their size.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ArchiveAmount {
    /// Number of archives or copies.
    pub archives: u64,
    /// Their size in bytes.
    pub bytes: u64,
}

/// What a store point holds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Holdings {
    /// Archives whose home is the store point. Includes `cold`, `damaged` and `outgoing`.
    pub stored: ArchiveAmount,
    /// Cold and expired archives.
    pub cold: ArchiveAmount,
    /// Damaged archives.
    pub damaged: ArchiveAmount,
    /// Archives that are being copied to another store point.
    pub outgoing: ArchiveAmount,
    /// Archives that are being copied to this store point.
    pub incoming: ArchiveAmount,
    /// Copies that moves have left behind and that are not deleted yet.
    pub leftovers: ArchiveAmount,
}

impl From<archive::Holdings> for ArchiveTotals {
    fn from(holdings: archive::Holdings) -> Self {
        let archive::Holdings { stored, cold, damaged, .. } = holdings;
        Self { count: stored.archives, stored_bytes: stored.bytes, cold_bytes: cold.bytes, damaged: damaged.archives }
    }
}

impl From<archive::Amount> for ArchiveAmount {
    fn from(amount: archive::Amount) -> Self {
        Self { archives: amount.archives, bytes: amount.bytes }
    }
}

impl From<archive::Holdings> for Holdings {
    fn from(holdings: archive::Holdings) -> Self {
        Self {
            stored: holdings.stored.into(),
            cold: holdings.cold.into(),
            damaged: holdings.damaged.into(),
            outgoing: holdings.outgoing.into(),
            incoming: holdings.incoming.into(),
            leftovers: holdings.leftovers.into(),
        }
    }
}

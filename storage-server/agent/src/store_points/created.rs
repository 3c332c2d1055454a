//! The record of created store point directories: `made.toml` in the server's data directory.
//!
//! A directory is recorded when it is complete and before it gets its final name. So every directory that ever had its final name
//! is recorded, even if the authority has not been notified, and is not created again if it disappears.

use std::{
    collections::BTreeSet,
    path::{Path, PathBuf},
    sync::{Arc, Mutex, PoisonError},
};

use bursar_domain::{StoreId, StorePointId};
use bursar_net::{FileError, Files, FormatError, read_versioned_toml, to_versioned_toml};
use serde::{Deserialize, Serialize};
use tokio::sync::watch;

use crate::member::FleetProjection;

/// Remedy for an unusable file.
const REMOVE: &str = "make sure that the disks of all store points are mounted, then remove the file";

/// The record of created directories. Its calls block.
pub(crate) struct CreatedStorePoints {
    files: Arc<dyn Files>,
    path: PathBuf,
    store: StoreId,
    fleet_projection: watch::Receiver<FleetProjection>,
    /// Serialises updates.
    update_lock: Mutex<()>,
}

/// The contents of `made.toml`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct CreatedStorePointsFile {
    /// The store id of the data directory.
    pub store: StoreId,
    pub store_points: BTreeSet<StorePointId>,
}

/// Why the record of created directories cannot be read or written.
#[derive(Debug, thiserror::Error)]
pub enum CreatedStorePointsError {
    #[error(transparent)]
    File(#[from] FileError),
    /// The file is damaged or has a newer version.
    #[error(transparent)]
    Format(#[from] FormatError),
    /// The file belongs to another data directory.
    #[error("{} belongs to another data directory (store id {found}, expected {expected}); {REMOVE}", path.display())]
    Foreign { path: PathBuf, found: StoreId, expected: StoreId },
}

impl CreatedStorePoints {
    /// The record at `path`, in the data directory with store id `store`. `fleet_projection` is used to remove entries of former
    /// store points.
    pub(crate) fn new(
        files: Arc<dyn Files>,
        path: PathBuf,
        store: StoreId,
        fleet_projection: watch::Receiver<FleetProjection>,
    ) -> Self {
        Self { files, path, store, fleet_projection, update_lock: Mutex::default() }
    }

    /// Whether the directory of a store point was created.
    pub(super) fn was_created(&self, store_point: StorePointId) -> Result<bool, CreatedStorePointsError> {
        Ok(self.load()?.contains(&store_point))
    }

    /// Records a created directory durably. Entries of store points that no longer exist are removed.
    pub(super) fn record(&self, store_point: StorePointId) -> Result<(), CreatedStorePointsError> {
        let _lock = self.update_lock.lock().unwrap_or_else(PoisonError::into_inner);
        let mut store_points = self.load()?;
        if let Some(fleet) = self.fleet_projection.borrow().fleet() {
            store_points.retain(|store_point| fleet.store_points.contains_key(store_point));
        }
        store_points.insert(store_point);
        let file = CreatedStorePointsFile { store: self.store, store_points };
        Ok(self.files.write_atomic(&self.path, to_versioned_toml(&file).as_bytes())?)
    }

    fn load(&self) -> Result<BTreeSet<StorePointId>, CreatedStorePointsError> {
        read_created(&*self.files, &self.path, self.store)
    }
}

/// Reads the record at `path` in the data directory with store id `expected`.
pub(crate) fn read_created(
    files: &dyn Files,
    path: &Path,
    expected: StoreId,
) -> Result<BTreeSet<StorePointId>, CreatedStorePointsError> {
    if !files.exists(path)? {
        return Ok(BTreeSet::new());
    }
    let CreatedStorePointsFile { store: found, store_points } =
        read_versioned_toml::<_, CreatedStorePointsError>(files, path, REMOVE)?;
    if found != expected {
        return Err(CreatedStorePointsError::Foreign { path: path.to_owned(), found, expected });
    }
    Ok(store_points)
}

//! How far each store point is scrubbed: `scrub.toml` in the data directory. Without it, the rounds start again.

use std::{
    collections::BTreeMap,
    error::Error,
    path::PathBuf,
    sync::{Arc, Mutex, PoisonError},
};

use bursar_domain::StorePointId;
use bursar_net::{Blocking, Files, from_versioned_toml, to_versioned_toml};
use serde::{Deserialize, Serialize};
use tokio::sync::watch;
use tracing::warn;

use super::{FleetProjection, Machine};
use crate::ScrubPosition;

const FILE_BYTES_MAX: usize = 1 << 20;

#[derive(Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct PositionsFile {
    /// By id. The keys of TOML are strings.
    store_points: BTreeMap<String, ScrubPosition>,
}

pub(super) struct ScrubPositions {
    files: Arc<dyn Files>,
    path: PathBuf,
    blocking: Arc<dyn Blocking>,
    fleet_projection: watch::Receiver<FleetProjection>,
    /// Serialises updates.
    update_lock: Mutex<()>,
}

impl ScrubPositions {
    pub(super) fn new(machine: &Machine) -> Self {
        Self {
            files: Arc::clone(&machine.own_disk.files),
            path: machine.own_disk.scrub_positions.clone(),
            blocking: Arc::clone(&machine.own_disk.blocking),
            fleet_projection: machine.fleet_projection.clone(),
            update_lock: Mutex::default(),
        }
    }

    pub(super) async fn load(self: &Arc<Self>, id: StorePointId) -> Option<ScrubPosition> {
        let positions = Arc::clone(self);
        self.blocking.run(move || positions.read().store_points.remove(&id.0.to_string())).await.ok()?
    }

    /// Also removes the entries of former store points.
    pub(super) async fn save(self: &Arc<Self>, id: StorePointId, position: ScrubPosition) {
        let Some(fleet) = self.fleet_projection.borrow().fleet().cloned() else { return };
        let positions = Arc::clone(self);
        let saving = self.blocking.run(move || {
            let _lock = positions.update_lock.lock().unwrap_or_else(PoisonError::into_inner);
            let mut file = positions.read();
            file.store_points.retain(|id, _| id.parse().is_ok_and(|id| fleet.store_points.contains_key(&StorePointId(id))));
            file.store_points.insert(id.0.to_string(), position);
            positions.files.write_atomic(&positions.path, to_versioned_toml(&file).as_bytes())
        });
        if let Ok(Err(error)) = saving.await {
            warn!(%error, "cannot save the scrub position");
        }
    }

    fn read(&self) -> PositionsFile {
        let read = || -> Result<_, Box<dyn Error>> {
            match self.files.exists(&self.path)? {
                true => Ok(from_versioned_toml(&self.path, &self.files.read(&self.path, FILE_BYTES_MAX)?, "it is replaced")?),
                false => Ok(PositionsFile::default()),
            }
        };
        read().inspect_err(|error| warn!(%error, "cannot read the scrub positions, starting new rounds")).unwrap_or_default()
    }
}

//! How far each store point is scrubbed: `scrub.toml` in the data directory. Without it, the rounds start again.

use std::{
    collections::BTreeMap,
    error::Error,
    path::PathBuf,
    sync::{Arc, Mutex, PoisonError},
};

use bursar_domain::{StorePointId, Timestamp, archive::CopyId};
use bursar_net::{Blocking, Files, from_versioned_toml, to_versioned_toml};
use bursar_protocol::ObjectName;
use serde::{Deserialize, Serialize};
use tokio::sync::watch;
use tracing::warn;

use crate::member::FleetProjection;

const FILE_BYTES_MAX: usize = 1 << 20;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Position {
    /// The start of the last round.
    pub started_at: Timestamp,
    pub is_finished: bool,
    /// The last scrubbed copy of an unfinished round.
    pub last: Option<CopyId>,
    /// How far the round has come in the copy after `last`.
    #[serde(default)]
    pub current: Option<Progress>,
    /// Whether the round has left out objects that it could not check.
    #[serde(default)]
    pub has_gaps: bool,
    /// The end of the last round without gaps. If there is none, the start of the first round.
    #[serde(default)]
    pub completed_at: Option<Timestamp>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Progress {
    pub copy: CopyId,
    pub last_object: ObjectName,
    pub has_gaps: bool,
}

#[derive(Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct PositionsFile {
    /// By id. The keys of TOML are strings.
    store_points: BTreeMap<String, Position>,
}

pub(crate) struct ScrubPositions {
    pub files: Arc<dyn Files>,
    pub path: PathBuf,
    pub blocking: Arc<dyn Blocking>,
    pub fleet_projection: watch::Receiver<FleetProjection>,
    /// Serialises updates.
    pub update_lock: Mutex<()>,
}

impl ScrubPositions {
    pub(super) async fn load(self: &Arc<Self>, id: StorePointId) -> Option<Position> {
        let positions = Arc::clone(self);
        self.blocking.run(move || positions.read().store_points.remove(&id.0.to_string())).await.ok()?
    }

    /// Also removes the entries of former store points.
    pub(super) async fn save(self: &Arc<Self>, id: StorePointId, position: Position) {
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

//! Saves the projection on the server's disk, and loads it at the start.

use std::sync::Arc;

use bursar_archives::scheduler::FleetProjection;
use bursar_domain::{
    Projection, ServerId,
    encoding::{decode, encode},
    projection::SCHEMA,
};
use bursar_net::Blocking;
use tracing::{info, warn};

use super::{FirstPositionFile, MemberError};
use crate::{
    own_disk::log_if_slow,
    projection_file::{ProjectionFile, ProjectionFileError, Saved},
};

/// Loads the saved state. If it has another schema version, it is ignored and fetched again from the authority.
pub(super) async fn load(
    blocking: &Arc<dyn Blocking>,
    file: &Arc<ProjectionFile>,
    first_position_file: &FirstPositionFile,
    me: ServerId,
) -> Result<FleetProjection, MemberError> {
    let reading = Arc::clone(file);
    let loaded = log_if_slow("read the projection", blocking.run(move || reading.load())).await;
    let Some(Saved { position, schema, projection }) = loaded.expect("reading a file does not panic")? else {
        return Ok(FleetProjection::default());
    };
    if schema != u32::from(SCHEMA) {
        info!(schema, "saved projection has another schema version, fetching a full copy");
        return Ok(FleetProjection::default());
    }
    let projection: Projection = decode(&projection)
        .map_err(|error| ProjectionFileError::Damaged { path: file.path().to_owned(), detail: error.to_string() })?;
    if projection.server != me {
        warn!(was = %projection.server, "saved projection belongs to another server id, fetching a full copy");
        return Ok(FleetProjection::default());
    }
    let first_position = first_position_file.load(position).await;
    Ok(FleetProjection { projection: Some((Arc::new(projection), position)), is_confirmed: false, first_position })
}

/// Saves the state durably.
pub(super) async fn save(
    current: &FleetProjection,
    blocking: &Arc<dyn Blocking>,
    file: &Arc<ProjectionFile>,
) -> Result<(), ProjectionFileError> {
    let Some((projection, position)) = current.projection.clone() else { return Ok(()) };
    let file = Arc::clone(file);
    let saving = move || {
        let projection = encode(&*projection);
        file.save(Saved { position, schema: u32::from(SCHEMA), projection })
    };
    log_if_slow("save the projection", blocking.run(saving)).await.expect("writing a file does not panic")
}

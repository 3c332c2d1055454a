//! The server's state from the event feed, as saved on its disk.

use std::{collections::BTreeMap, sync::Arc};

use bursar_domain::{
    AuthorityNodeId, Cursor, Projection, ServerId,
    encoding::{decode, encode},
    projection::SCHEMA,
};
use bursar_net::{Address, Blocking};
use tracing::{info, warn};

use super::{FirstPositionFile, MemberError};
use crate::{
    own_disk::log_if_slow,
    projection_file::{ProjectionFile, ProjectionFileError, Saved},
};

/// The projection of the fleet with its journal position, or nothing before the first copy.
#[derive(Clone, Debug, Default)]
pub(crate) struct FleetProjection {
    pub projection: Option<(Arc<Projection>, Cursor)>,
    /// Whether this process has received a full copy or a matching digest, and no mismatch since. Archives are deleted only
    /// then: the saved projection may have been distrusted before a restart, or be from before a restore of the authority.
    pub is_confirmed: bool,
    /// The position of the first projection in this data directory, if it is known.
    pub first_position: Option<Cursor>,
}

impl FleetProjection {
    /// Loads the saved state. If it has another schema version, it is ignored and fetched again from the authority.
    pub(super) async fn load(
        blocking: &Arc<dyn Blocking>,
        file: &Arc<ProjectionFile>,
        first_position_file: &FirstPositionFile,
        me: ServerId,
    ) -> Result<Self, MemberError> {
        let reading = Arc::clone(file);
        let loaded = log_if_slow("read the projection", blocking.run(move || reading.load())).await;
        let Some(Saved { position, schema, projection }) = loaded.expect("reading a file does not panic")? else {
            return Ok(Self::default());
        };
        if schema != u32::from(SCHEMA) {
            info!(schema, "saved projection has another schema version, fetching a full copy");
            return Ok(Self::default());
        }
        let projection: Projection = decode(&projection)
            .map_err(|error| ProjectionFileError::Damaged { path: file.path().to_owned(), detail: error.to_string() })?;
        if projection.server != me {
            warn!(was = %projection.server, "saved projection belongs to another server id, fetching a full copy");
            return Ok(Self::default());
        }
        let first_position = first_position_file.load(position).await;
        Ok(Self { projection: Some((Arc::new(projection), position)), is_confirmed: false, first_position })
    }

    /// Saves the state durably.
    pub(super) async fn save(&self, blocking: &Arc<dyn Blocking>, file: &Arc<ProjectionFile>) -> Result<(), ProjectionFileError> {
        let Some((projection, position)) = self.projection.clone() else { return Ok(()) };
        let file = Arc::clone(file);
        let saving = move || {
            let projection = encode(&*projection);
            file.save(Saved { position, schema: u32::from(SCHEMA), projection })
        };
        log_if_slow("save the projection", blocking.run(saving)).await.expect("writing a file does not panic")
    }

    /// The journal position.
    pub(crate) fn position(&self) -> Option<Cursor> {
        self.projection.as_ref().map(|(_, position)| *position)
    }

    pub(crate) fn fleet(&self) -> Option<&Arc<Projection>> {
        self.projection.as_ref().map(|(projection, _)| projection)
    }

    /// Addresses of the authority nodes for storage servers.
    pub(super) fn authority(&self) -> BTreeMap<AuthorityNodeId, Address> {
        let nodes = self.fleet().into_iter().flat_map(|projection| &projection.authority);
        nodes.filter_map(|(node, listens)| Some((*node, dial_address(&listens.control)?))).collect()
    }
}

/// Converts an address from the ledger. Some that are valid there cannot be dialled, such as those with zones.
pub(super) fn dial_address(address: &bursar_domain::text::Address) -> Option<Address> {
    address.as_str().parse().ok()
}

//! What the server knows of the fleet, from the events of the ledger.

use std::{collections::BTreeMap, sync::Arc};

use bursar_domain::{AuthorityNodeId, Cursor, Projection};
use bursar_net::Address;

/// The projection of the fleet with its journal position, or nothing before the first copy.
#[derive(Clone, Debug, Default)]
pub struct FleetProjection {
    pub projection: Option<(Arc<Projection>, Cursor)>,
    /// Whether this process has received a full copy or a matching digest, and no mismatch since. Archives are deleted only
    /// then: the saved projection may have been distrusted before a restart, or be from before a restore of the authority.
    pub is_confirmed: bool,
    /// The position of the first projection in this data directory, if it is known.
    pub first_position: Option<Cursor>,
}

impl FleetProjection {
    /// The journal position.
    pub fn position(&self) -> Option<Cursor> {
        self.projection.as_ref().map(|(_, position)| *position)
    }

    pub fn fleet(&self) -> Option<&Arc<Projection>> {
        self.projection.as_ref().map(|(projection, _)| projection)
    }

    /// Addresses of the authority nodes for storage servers.
    pub fn authority(&self) -> BTreeMap<AuthorityNodeId, Address> {
        let nodes = self.fleet().into_iter().flat_map(|projection| &projection.authority);
        nodes.filter_map(|(node, listens)| Some((*node, dial_address(&listens.control)?))).collect()
    }
}

/// Converts an address from the ledger. Some that are valid there cannot be dialled, such as those with zones.
pub fn dial_address(address: &bursar_domain::text::Address) -> Option<Address> {
    address.as_str().parse().ok()
}

//! `convergence` of storage servers: without faults, each server is online, has the correct projection, and its store points
//! work. Servers with persistent faults are offline.

use std::collections::BTreeSet;

use bursar_domain::{Projection, ServerId, encoding::decode, server, store_point, upgrade::missed_upgrade};

use super::{InvariantViolation, Journals, broken};
use crate::system::fleet::Fleet;

const NAME: &str = "convergence";

/// Has no state, because it is only checked at the end.
#[derive(Debug, Default)]
pub struct Projections;

impl Projections {
    pub(super) fn check_final(
        &self,
        journals: &Journals,
        fleet: &Fleet,
        core: &BTreeSet<&str>,
    ) -> Result<(), InvariantViolation> {
        let state = journals.state();
        let is_core = |id: ServerId| core.contains(fleet.process_of(id));
        for row in state.servers().iter().filter(|row| row.is_present()) {
            let name = fleet.process_of(row.id);
            let (condition, expected) =
                (row.condition, if is_core(row.id) { server::Condition::Online } else { server::Condition::Offline });
            if condition != expected {
                return Err(broken(NAME, format!("{name} is {condition:?}, expected {expected:?}")));
            }
            // A server that has missed an upgrade gets no events until it has the version of the others.
            if !is_core(row.id) || missed_upgrade(state, row.id).is_some() {
                continue;
            }
            let unreadable = |error: String| broken(NAME, format!("cannot read the projection of {name}: {error}"));
            let saved = fleet.stored_projection(row.id).map_err(unreadable)?.ok_or_else(|| unreadable("not found".to_owned()))?;
            let known: Projection = decode(&saved.projection).map_err(|error| unreadable(error.to_string()))?;
            let expected = Projection::of(state, row.id).expect("it is part of the fleet");
            // A server that has not connected yet can be online in a restored state, and have the same projection.
            if known != expected || saved.position.epoch != state.epoch() {
                return Err(broken(
                    NAME,
                    format!("{name} has projection {known:?} at {}, expected {expected:?}", saved.position),
                ));
            }
        }
        let is_broken = |row: &store_point::StorePoint| row.is_present() && row.condition != store_point::Condition::Online;
        match state.store_points().iter().find(|row| is_core(row.server) && is_broken(row)) {
            Some(row) => {
                let name = fleet.process_of(row.server);
                Err(broken(NAME, format!("the store point of {name} on {} is {:?}", row.path, row.condition)))
            }
            None => Ok(()),
        }
    }
}

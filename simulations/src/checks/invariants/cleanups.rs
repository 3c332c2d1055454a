//! `cleanup-confirmed`: the leftover of a move is deleted only if its home was there to confirm that it has all objects.
//!
//! A home that is only offline still has them on its disk, so `archives-intact` would not notice.

use std::collections::BTreeMap;
use std::path::Path;

use bursar_domain::archive::Location;
use bursar_domain::archive_move::{Cleanup, Stage};
use bursar_domain::{MoveId, State};

use super::{InvariantViolation, broken};
use crate::checks::copies::{has_objects, store_point_of};
use crate::system::fleet::Fleet;

#[derive(Debug, Default)]
pub(super) struct Cleanups {
    /// Whether the home was there at any check since the last one before the request of the cleanup.
    could_confirm: BTreeMap<MoveId, bool>,
}

impl Cleanups {
    pub(super) fn check_new(&mut self, state: &State, fleet: &Fleet) -> Result<(), InvariantViolation> {
        for row in state.moves().iter().filter(|row| matches!(row.stage, Stage::Switched | Stage::Cleaned)) {
            let Some(archive) = state.archives().get(row.archive).filter(|archive| archive.status.is_stored()) else { continue };
            // Without a leader, the request may be in a journal that no running node shows.
            if matches!(row.cleanup, Some(Cleanup::Scheduled { .. })) && fleet.leader().is_some() {
                // Without objects, there is nothing to confirm.
                self.could_confirm.insert(row.id, !has_objects(state, fleet, row.route.from));
            }
            let Some(could_confirm) = self.could_confirm.get_mut(&row.id) else { continue };
            *could_confirm = *could_confirm || is_there(state, fleet, archive.home);
            if row.stage == Stage::Cleaned && !*could_confirm {
                let home = fleet.process_of(archive.home.server);
                return Err(broken("cleanup-confirmed", format!("the leftover of {} was deleted while {home} was down", row.id)));
            }
        }
        Ok(())
    }
}

fn is_there(state: &State, fleet: &Fleet, home: Location) -> bool {
    let server = fleet.location_of(home.server);
    server.host.is_running(&server.process)
        && server.host.disks().is_mounted(Path::new(store_point_of(state, home).path.as_str()))
}

//! Tells the servers of a leftover copy and of its home about each other.
//!
//! A cleanup needs the current state, because a leftover can be adopted, or come to need a merge.

use std::collections::BTreeSet;

use bursar_domain::{
    ServerId, State, Timestamp,
    archive::{CopyId, Status},
    archive_move::{self, Move},
};
use bursar_protocol::{ARCHIVES_PER_PAGE, ArchiveFate, Leftover, LeftoverQuery, MergeTerms, ServerResponse};

use crate::fleet::Shared;

impl Shared {
    pub(crate) async fn find_leftovers(&self, server: ServerId, query: LeftoverQuery) -> ServerResponse {
        let found = match query {
            LeftoverQuery::OfMove(id) => {
                let state = match self.linearizable_state().await {
                    Ok(state) => state,
                    Err(response) => return response,
                };
                Ok(state.moves().get(id).and_then(|row| leftover(&state, row, server)).into_iter().collect())
            }
            LeftoverQuery::OfHomes(homes) => {
                let state = self.node.latest();
                self.blocking.run(move || of_homes(&state, homes, server)).await
            }
        };
        found.map_or_else(|lost| ServerResponse::Unavailable { detail: lost.to_string() }, ServerResponse::Leftovers)
    }
}

/// Visits all leftovers. Only servers with damaged archives ask for it.
fn of_homes(state: &State, homes: Vec<CopyId>, server: ServerId) -> Vec<Leftover> {
    let homes = BTreeSet::from_iter(homes);
    let all = archive_move::with_due_leftover(state, Timestamp(u64::MAX)).filter_map(|row| leftover(state, row, server));
    let is_wanted = |found: &Leftover| found.archive.home().is_some_and(|home| homes.contains(&home.copy));
    all.filter(is_wanted).take(ARCHIVES_PER_PAGE).collect()
}

/// `None` if the move has no leftover, or if `server` has neither that nor the home.
fn leftover(state: &State, row: &Move, server: ServerId) -> Option<Leftover> {
    let location = row.cleanup.map(|_| row.leftover())?;
    let archive = state.archives().get(row.archive).map_or(ArchiveFate::Deleted, |archive| match archive.status {
        Status::Deleting => ArchiveFate::Deleted,
        Status::Lost { .. } => ArchiveFate::Lost,
        _ if row.awaits_merge => {
            let reserve_percent = row.route.reserve_percent;
            ArchiveFate::Unmerged { home: archive.home, terms: MergeTerms { fence: archive.fence(state), reserve_percent } }
        }
        Status::Creating | Status::Active | Status::Cold { .. } | Status::Expired { .. } => {
            ArchiveFate::Stored { home: archive.home }
        }
    });
    let has_home = archive.home().is_some_and(|home| home.server == server);
    (has_home || location.server == server).then_some(Leftover { id: row.id, location, archive })
}

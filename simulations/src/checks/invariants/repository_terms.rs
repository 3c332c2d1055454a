//! `terms-durable`: when the home of a repository confirms its terms, such as a revocation, they are durable on its disk. It checks
//! credentials without the authority, also after a power loss. `seals-end`: after a move has ended without a switch, the last
//! terms of the source outrank the seal on its disk, so that it serves again.

use std::collections::BTreeMap;

use bursar_domain::repository::{self, Terms};
use bursar_domain::{ArchiveId, Cursor, Event, State, archive, archive_move, cluster};

use super::{InvariantViolation, Journals, broken};
use crate::checks::copies::directory_of_copy;
use crate::system::fleet::Fleet;

/// The directory with a file for each repository, in the data directory of a server.
const DIRECTORY: &str = "repositories";
/// A file has a line with its format and a hash before the terms.
const HEADER_BYTES: usize = "bursar terms 1\n".len() + 32;

#[derive(Debug, Default)]
pub(super) struct RepositoryTerms {
    checked: usize,
    /// The last terms of each repository.
    issued: BTreeMap<ArchiveId, Terms>,
}

impl RepositoryTerms {
    pub(super) fn check_new(&mut self, journals: &Journals, fleet: &Fleet) -> Result<(), InvariantViolation> {
        let new = || journals.records()[self.checked..].iter().map(|sealed| &sealed.record);
        // After a restore or a recovery, the first check sees confirmations of long ago.
        let starts_epoch = new().any(|record| matches!(record.event, Event::Cluster(cluster::Event::EpochStarted { .. })));
        let is_recent = self.checked > 0 && !starts_epoch;
        let has_ended_move = new().any(|record| matches!(record.event, Event::Move(archive_move::Event::Ended { .. })));
        for record in new() {
            let Event::Archive(archive::Event::Repository { archive, event, .. }) = &record.event else { continue };
            match event {
                repository::Event::TermsIssued { terms } => _ = self.issued.insert(*archive, Terms::clone(terms)),
                repository::Event::TermsStored { .. } if is_recent => {
                    let is_home = |terms: &&Terms| {
                        journals
                            .state()
                            .archives()
                            .get(*archive)
                            .is_some_and(|row| row.home == terms.home && row.status.is_stored())
                    };
                    self.issued.get(archive).filter(is_home).map_or(Ok(()), |terms| check_durable(terms, fleet))?;
                }
                _ => {}
            }
        }
        self.checked = journals.records().len();
        if is_recent && has_ended_move {
            self.issued.iter().try_for_each(|(archive, terms)| check_seals(journals.state(), *archive, terms, fleet))?;
        }
        Ok(())
    }
}

fn check_durable(terms: &Terms, fleet: &Fleet) -> Result<(), InvariantViolation> {
    let server = fleet.location_of(terms.home.server);
    // The machine may have been lost since.
    if !server.host.disks().durable_entries(&server.root()).is_some_and(|files| files.contains_key("projection")) {
        return Ok(());
    }
    let mut files = server.host.disks().durable_entries(&server.root().join(DIRECTORY)).unwrap_or_default();
    let file = files.remove(&terms.repository.to_string()).flatten().unwrap_or_default();
    let stored = file.get(HEADER_BYTES..).and_then(|encoded| bursar_net::frame::decode::<Terms>(encoded).ok());
    match stored.map(|stored| stored.issued) {
        Some(issued) if issued >= terms.issued => Ok(()),
        stored => {
            let detail = format!("{} has confirmed the terms of {}, but its disk has {stored:?}", server.process, terms.issued);
            Err(broken("terms-durable", detail))
        }
    }
}

fn check_seals(state: &State, archive: ArchiveId, terms: &Terms, fleet: &Fleet) -> Result<(), InvariantViolation> {
    let files = fleet.disks_of(terms.home.server).durable_entries(&directory_of_copy(state, terms.home)).unwrap_or_default();
    // The file of a seal is named after the generation of its move.
    let seals = files.keys().filter_map(|name| name.strip_prefix("seal.")?.parse::<Cursor>().ok());
    let is_of_ended_move = |seal: &Cursor| {
        let mut ended = state.moves().iter().filter(|row| matches!(row.stage, archive_move::Stage::Ended(_)));
        ended.any(|row| row.archive == archive && row.route.from == terms.home && row.route.to.copy.generation == *seal)
    };
    match seals.filter(is_of_ended_move).find(|seal| *seal >= terms.fence) {
        Some(seal) => {
            Err(broken("seals-end", format!("{archive} has the seal {seal} of an ended move, and the fence {}", terms.fence)))
        }
        None => Ok(()),
    }
}

//! `excluded-servers-wait`: a storage server gets no events after a finalized upgrade until it runs that version.
//!
//! All simulated versions can decode all events, so a server would not notice. The check compares the position on its disk with
//! the programs that its machine has started.

use bursar_domain::upgrade::{self, Phase};
use bursar_domain::{Event, Revision, Version};

use super::{InvariantViolation, Journals, broken};
use crate::system::fleet::Fleet;

#[derive(Debug, Default)]
pub(super) struct ExcludedServers {
    checked: usize,
    /// Each finalized version, with the last revision of that decision.
    finalized: Vec<(Version, Revision)>,
}

impl ExcludedServers {
    pub(super) fn check_new(&mut self, journals: &Journals, fleet: &Fleet) -> Result<(), InvariantViolation> {
        let state = journals.state();
        for record in journals.records()[self.checked..].iter().map(|sealed| &sealed.record) {
            if let Event::Upgrade(upgrade::Event::Reached { upgrade, phase: Phase::Finalized }) = &record.event {
                self.finalized.extend(state.upgrades().get(*upgrade).map(|row| (row.to.clone(), record.decision.last())));
            }
        }
        self.checked = journals.records().len();
        for (version, last) in &self.finalized {
            for server in
                fleet.planned_servers(state).filter(|row| row.is_present() && fleet.newest_version_of(row.id) < *version)
            {
                let position = fleet.stored_projection(server.id).ok().flatten().map(|saved| saved.position);
                if let Some(position) = position.filter(|position| position.revision > *last) {
                    let detail =
                        format!("{} has read up to {position} without version {version}, which is final since {last}", server.id);
                    return Err(broken("excluded-servers-wait", detail));
                }
            }
        }
        Ok(())
    }
}

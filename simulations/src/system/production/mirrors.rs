//! Damage to one of the two copies of a mirrored archive, and the operator who lets the mirrors catch up.

use bursar_domain::archive::Archive;
use bursar_domain::{State, mirror};

use super::Production;
use crate::checks::copies::{Key, lasting_files, objects_at};
use crate::checks::invariants::sources;
use crate::plan::clients::ARCHIVE_OPERATOR;
use crate::plan::{Accident, Side};
use crate::simulation::Simulation;
use crate::system::fleet::Fleet;

impl Production {
    pub(super) async fn unblock_mirrors(&self, simulation: &Simulation) {
        if simulation.plan.has_mirrors() {
            let (operator, state) =
                (self.special_worker(simulation, ARCHIVE_OPERATOR), self.invariants().journals.state().clone());
            let _repeated_until_they_catch_up = operator.lock().await.unblock_mirrors(&state).await;
            let held = sources(&state).find(|source| holds_unrepairable_trash(&state, self.fleet(), source));
            if let Some(source) = held {
                let _repeated_while_it_is_held = operator.lock().await.accept_deletions(source.id).await;
            }
        }
    }

    /// Damages an object that both copies have.
    pub(super) fn damage_mirrored_object(&self, side: Side, accident: Accident, choice: u64) -> Option<()> {
        let state = self.invariants().journals.state().clone();
        let mut candidates = Vec::new();
        for (source, mirror) in sources(&state).filter_map(|source| Some((source, mirror::partner(&state, source)?))) {
            let mirrored = lasting_files(&state, self.fleet(), mirror);
            for (file, contents) in lasting_files(&state, self.fleet(), source) {
                if mirrored.get(&file) == Some(&contents) {
                    candidates.push((if side == Side::Source { source } else { mirror }, file));
                }
            }
        }
        self.damage_one_file(&state, candidates, accident, choice)
    }
}

/// Whether a mass deletion holds a damaged object in the trash of one copy, and the disk of the other copy lacks that object.
/// Such damage ends only when the trash expires.
fn holds_unrepairable_trash(state: &State, fleet: &Fleet, source: &Archive) -> bool {
    let is_unrepairable = |damaged: &Archive, other: &Archive| {
        let Some(key) = damaged.damage.as_ref().and_then(Key::of_damage) else { return false };
        let is_in_trash = objects_at(state, fleet, damaged.home).iter().any(|object| object.key == key && !object.is_visible);
        is_in_trash && !objects_at(state, fleet, other.home).iter().any(|object| object.key == key && object.file.is_some())
    };
    source.repository.as_ref().is_some_and(|repository| repository.trash.is_held)
        && mirror::partner(state, source).is_some_and(|mirror| is_unrepairable(mirror, source) || is_unrepairable(source, mirror))
}

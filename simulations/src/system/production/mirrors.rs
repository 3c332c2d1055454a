//! Damage to one of the two copies of a mirrored archive, and the operator who lets the mirrors catch up.

use bursar_domain::mirror;

use super::Production;
use super::archives::damage_file;
use crate::checks::invariants::{StoredFile, holds_unrepairable_trash, lasting_files, object_of_file, sources};
use crate::plan::clients::ARCHIVE_OPERATOR;
use crate::plan::{Accident, Side};
use crate::simulation::Simulation;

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

    /// Damages an object that both copies have, and that no fault has damaged before.
    pub(super) fn damage_mirrored_object(&self, side: Side, accident: Accident, choice: u64) -> Option<()> {
        let (fleet, state) = (self.fleet(), self.invariants().journals.state().clone());
        let mut backups = self.workload.get()?.backups();
        let mut candidates = Vec::new();
        for (source, mirror) in sources(&state).filter_map(|source| Some((source, mirror::partner(&state, source)?))) {
            let repository = backups.repositories.iter().position(|repository| repository.archive == source.id);
            let mirrored = lasting_files(&state, fleet, mirror);
            for (file, contents) in lasting_files(&state, fleet, source) {
                let key = (source.id, object_of_file(&file)?);
                let in_repository = repository.zip(StoredFile::parse(&file).map(|stored| stored.key));
                let was_damaged = backups.damaged.contains(&key)
                    || backups.mirrors.damaged.contains(&key.1)
                    || in_repository.is_some_and(|(index, key)| backups.repositories[index].damaged.contains(&key));
                if mirrored.get(&file) == Some(&contents) && !was_damaged {
                    candidates.push((if side == Side::Source { source.home } else { mirror.home }, file, key, in_repository));
                }
            }
        }
        let index = usize::try_from(choice.checked_rem(candidates.len() as u64)?).expect("few");
        let (home, file, key, in_repository) = candidates.swap_remove(index);
        damage_file(&state, fleet, home, &file, accident, choice).ok()?;
        match (in_repository, side) {
            (Some((index, key)), _) => backups.repositories[index].damaged.insert(key),
            (None, Side::Source) => backups.damaged.insert(key),
            (None, Side::Mirror) => backups.mirrors.damaged.insert(key.1),
        };
        Some(())
    }
}

//! Compares the mirrors with what the devices may [expect](Expected).
//!
//! - `mirrors-keep`: an object or a snapshot that has reached a mirror stays there, until a client deletes it or a rollback returns
//!   to a time before it.
//! - `mirrors-valid`: a mirror is a valid repository at any time.
//! - `mirrors-catch-up`: without faults, each archive gets a mirror with the same objects, and the ledger calls it in sync.

use std::collections::BTreeSet;

use bursar_domain::archive::Archive;
use bursar_domain::mirror::{self, Phase};
use bursar_domain::{DestinationId, State};

use super::{InvariantViolation, broken};
use crate::checks::copies::{Key, lasting_files, objects_at, objects_on};
use crate::checks::expected::Expected;
use crate::plan::Side;
use crate::system::fleet::Fleet;
use crate::workload::{Backups, DESTINATION, OFFSITE};

const CATCH_UP: &str = "mirrors-catch-up";

#[derive(Debug, Default)]
pub(super) struct MirroredObjects {
    /// The objects and snapshots that a mirror has had.
    reached: BTreeSet<Key>,
}

impl MirroredObjects {
    /// The ledger can lag behind a move of a mirror, or have lost it. So any copy in the destination counts.
    pub(super) fn check_new(&mut self, state: &State, fleet: &Fleet, backups: &Backups) -> Result<(), InvariantViolation> {
        let is_offsite = |server| state.servers().get(server).is_some_and(|row| row.destination == DestinationId(OFFSITE));
        let copies = objects_on(fleet, state.store_points().iter().map(|row| &**row).filter(|row| is_offsite(row.server)));
        for expected in backups.expected() {
            let visible = copies.iter().flat_map(|objects| objects.iter()).filter(|object| object.is_visible);
            let present = expected.intact(visible.filter(|object| expected.never_deleted.contains(&object.key)));
            for key in expected.never_deleted.difference(&present) {
                if self.reached.remove(key)
                    && !backups.exemptions.excuse_damage_in(Side::Mirror, expected.device, key)
                    && !backups.exemptions.excuse_lost_mirror(expected.device)
                {
                    return Err(broken("mirrors-keep", format!("{key} has left its mirror, although no client has deleted it")));
                }
            }
            self.reached.extend(present);
        }
        Ok(())
    }
}

/// The mirror of a home that lacks objects is not valid either.
pub(super) fn check_validity(state: &State, fleet: &Fleet, backups: &Backups) -> Result<(), InvariantViolation> {
    for repository in &backups.repositories {
        let Some(source) = state.archives().get(repository.archive) else { continue };
        let expected = Expected::contents_of(repository);
        for row in mirror::all_of(state, source) {
            let objects = objects_at(state, fleet, row.home);
            let present = expected.intact(objects.iter().filter(|object| object.is_visible));
            // That is damage, which the copy reports and has repaired.
            let is_recorded_as_lost = |key: &Key| {
                let mut with_key = objects.iter().filter(|object| object.key == *key);
                with_key.clone().any(|object| object.is_visible) && with_key.all(|object| object.file.is_none())
            };
            // An upload that was not acknowledged can have arrived after a prune had deleted its packs.
            let users = present.iter().filter(|key| matches!(key, Key::Restic(key) if repository.acknowledged.contains(key)));
            let is_excused = |key: &Key| is_recorded_as_lost(key) || backups.exemptions.excuse_damage(repository.device, key);
            if let Err(detail) = expected.check_packs(users, &present, is_excused)
                && !backups.exemptions.excuse_any_copy(repository.device)
            {
                return Err(broken("mirrors-valid", format!("in {}, the mirror of {}, {detail}", row.id, source.id)));
            }
        }
    }
    Ok(())
}

pub(super) fn check_final(state: &State, fleet: &Fleet) -> Result<(), InvariantViolation> {
    for source in sources(state) {
        let health = mirror::health(state, source);
        let Some((row, phase)) = health.and_then(|health| Some((health.mirror?, health.phase))) else {
            return Err(broken(CATCH_UP, format!("{} has no mirror", source.id)));
        };
        let [own, mirrored] = [source, row].map(|archive| lasting_files(state, fleet, archive));
        if let Some(name) = own.keys().chain(mirrored.keys()).find(|name| own.get(*name) != mirrored.get(*name)) {
            let place = match (own.contains_key(name), mirrored.contains_key(name)) {
                (true, true) => "differs",
                (true, false) => "is only in the source",
                (false, _) => "is only in the mirror",
            };
            return Err(broken(CATCH_UP, format!("{}, the mirror of {}, is {phase:?}, and {name} {place}", row.id, source.id)));
        }
        if phase != Phase::InSync || source.damage.is_some() {
            let detail =
                format!("{} equals {}, but is {phase:?}; the source has the damage {:?}", row.id, source.id, source.damage);
            return Err(broken(CATCH_UP, detail));
        }
    }
    Ok(())
}

/// The archives that must have a mirror.
pub(crate) fn sources(state: &State) -> impl Iterator<Item = &Archive> {
    let stored = state.archives().iter().filter(|row| row.destination == DestinationId(DESTINATION) && row.status.is_stored());
    stored.map(|row| &**row)
}

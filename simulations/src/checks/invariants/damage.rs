//! `no-false-damage`: an archive is reported as damaged only if a fault explains it.

use std::collections::BTreeMap;

use bursar_domain::archive::Damage;
use bursar_domain::{ArchiveId, State};

use super::{InvariantViolation, broken};
use crate::checks::copies::Key;
use crate::checks::expected::Expected;
use crate::workload::Backups;

#[derive(Debug, Default)]
pub(super) struct DamageReports {
    judged: BTreeMap<ArchiveId, Damage>,
}

impl DamageReports {
    pub(super) fn check_new(&mut self, state: &State, backups: &Backups) -> Result<(), InvariantViolation> {
        for archive in backups.archives(state) {
            let Some(damage) = &archive.damage else {
                self.judged.remove(&archive.id);
                continue;
            };
            if self.judged.insert(archive.id, damage.clone()).as_ref() == Some(damage) {
                continue;
            }
            let key = Key::of_damage(damage);
            let required = Expected::of(backups, archive.device).required;
            let may_be_deleted = key.as_ref().is_some_and(|key| !required.contains(key));
            let exemptions = &backups.exemptions;
            let is_explained = key.is_some_and(|key| exemptions.excuse_damage(archive.device, &key))
                || exemptions.excuse_any_copy(archive.device)
                || exemptions.excuse_failed_disk(archive.device)
                || (may_be_deleted && exemptions.excuse_full_disks(archive.device));
            if !is_explained {
                return Err(broken("no-false-damage", format!("no fault explains the damage {damage:?} of {}", archive.id)));
            }
        }
        Ok(())
    }
}

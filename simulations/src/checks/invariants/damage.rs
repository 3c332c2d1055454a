//! `no-false-damage`: an archive is reported as damaged only if a fault explains it.

use std::collections::{BTreeMap, BTreeSet};

use bursar_domain::archive::Damage;
use bursar_domain::{ArchiveId, DeviceId, State};

use super::{FaultContext, InvariantViolation, broken};
use crate::checks::copies::{Key, store_point_of};
use crate::checks::exemptions::Cause;
use crate::checks::expected::Expected;
use crate::system::fleet::Fleet;
use crate::workload::Backups;

#[derive(Debug, Default)]
pub(super) struct DamageReports {
    judged: BTreeMap<ArchiveId, Damage>,
    /// Where each device has had a home or a mirror. Damage is passed on to the next copy.
    disks: BTreeMap<DeviceId, BTreeSet<Disk>>,
}

#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Disk {
    process: String,
    path: String,
}

impl DamageReports {
    pub(super) fn check_new(
        &mut self,
        state: &State,
        fleet: &Fleet,
        backups: &Backups,
        faults: &dyn FaultContext,
    ) -> Result<(), InvariantViolation> {
        for archive in backups.archives(state) {
            let process = fleet.process_of(archive.home.server).to_owned();
            let disks = self.disks.entry(archive.device).or_default();
            disks.insert(Disk { process, path: store_point_of(state, archive.home).path.to_string() });
            let Some(damage) = &archive.damage else {
                self.judged.remove(&archive.id);
                continue;
            };
            if self.judged.insert(archive.id, damage.clone()).as_ref() == Some(damage) {
                continue;
            }
            let has_failed = self.has_failed_disk(archive.device, faults);
            let were_full = self.had_full_disks(archive.device, faults);
            let key = Key::of_damage(damage);
            let required = Expected::of(backups, archive.device).required;
            let may_be_deleted = key.as_ref().is_some_and(|key| !required.contains(key));
            let exemptions = &backups.exemptions;
            let is_explained = key.is_some_and(|key| exemptions.excuse_damage(archive.device, &key))
                || exemptions.excuse_any_copy(archive.device)
                || exemptions.excuse_if(has_failed, archive.device, Cause::FailedDisk)
                || exemptions.excuse_if(were_full && may_be_deleted, archive.device, Cause::FullDisks);
            if !is_explained {
                return Err(broken("no-false-damage", format!("no fault explains the damage {damage:?} of {}", archive.id)));
            }
        }
        Ok(())
    }

    pub(super) fn has_failed_disk(&self, device: DeviceId, faults: &dyn FaultContext) -> bool {
        self.disks.get(&device).into_iter().flatten().any(|disk| faults.archive_disk_ever_failed(&disk.process, &disk.path))
    }

    pub(super) fn had_full_disks(&self, device: DeviceId, faults: &dyn FaultContext) -> bool {
        self.disks.get(&device).into_iter().flatten().any(|disk| faults.both_inventories_ever_failed(&disk.process, &disk.path))
    }
}

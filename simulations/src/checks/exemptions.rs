//! What the invariants of archives excuse. Each exemption names the device whose archive it covers, and the fault that explains it.
//!
//! An invariant asks for an exemption only after it has found a violation. So the trace, and with it the coverage, counts real uses.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, MutexGuard, PoisonError};

use bursar_domain::DeviceId;
use serde::Deserialize;

use super::copies::Key;
use super::invariants::FaultContext;
use crate::plan::Side;

/// The fault that explains an exemption.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Cause {
    /// The authority has lost its history while the archive was placed, moved or mirrored, or had a leftover.
    LostHistory,
    /// The authority has lost its history, so it refuses deletions until it knows all copies, and may not know a credential.
    NewEpoch,
    /// The disk of the home has returned in an older state.
    OlderHome,
    /// The disk of the home was abandoned, and is attached again.
    AbandonedHome,
    /// The home has vanished with its disk, and its mirror replaces it.
    LostHome,
    /// The home had vanished with its site, and now takes what its successor has.
    Failback,
    /// The disk of the mirror has vanished, or has returned in an older state.
    LostMirror,
    /// Since a promotion, the credential gets a first lock only after a look at the locks. A home that restarts or moves between the
    /// two forgets that look.
    FencedCredential,
    /// A bit of one object has flipped, or its file has vanished.
    DamagedFile,
    /// A disk with a copy of the archive has failed, so objects were unreadable.
    FailedDisk,
    /// Neither disk had room for the record of a deletion, so the object counts as missing.
    FullDisks,
}

impl Cause {
    /// Whether the home can lack objects that another copy has.
    const fn affects_home(self) -> bool {
        matches!(self, Self::LostHistory | Self::OlderHome | Self::AbandonedHome | Self::LostHome | Self::Failback)
    }

    /// Whether a copy that has missed deletions can become the home, or be merged into it.
    pub const fn brings_objects_back(self) -> bool {
        matches!(self, Self::LostHistory | Self::LostHome | Self::Failback)
    }

    /// Whether credentials are kept although a run of restic may have begun at another home.
    pub const fn fences_credentials(self) -> bool {
        self.brings_objects_back() || matches!(self, Self::AbandonedHome)
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Exemption {
    pub device: DeviceId,
    pub cause: Cause,
}

/// The file of an object, which a fault has damaged in one copy.
#[derive(Debug)]
pub(crate) struct DamagedFile {
    pub side: Side,
    pub bytes: u64,
}

/// A disk on which a device has had a home or a mirror. Damage is passed on to the next copy.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct UsedDisk {
    pub device: DeviceId,
    pub process: String,
    pub path: String,
}

#[derive(Debug, Default)]
pub(crate) struct Exemptions {
    granted: BTreeSet<Exemption>,
    disks: BTreeSet<UsedDisk>,
    /// They end when the fleet has recovered from their faults.
    of_disks: BTreeSet<Exemption>,
    damaged: BTreeMap<(DeviceId, Key), DamagedFile>,
    /// Those that were used, each with whether the trace has it.
    used: Mutex<BTreeMap<Exemption, bool>>,
}

impl Exemptions {
    pub fn grant(&mut self, device: DeviceId, cause: Cause) {
        self.granted.insert(Exemption { device, cause });
    }

    /// Grants and ends the exemptions for failed and full disks. `disks` are those that are in use now.
    pub fn follow_disks(&mut self, disks: Vec<UsedDisk>, faults: &dyn FaultContext) {
        self.disks.extend(disks);
        self.of_disks.clear();
        for UsedDisk { device, process, path } in &self.disks {
            if faults.archive_disk_ever_failed(process, path) {
                self.of_disks.insert(Exemption { device: *device, cause: Cause::FailedDisk });
            }
            if faults.both_inventories_ever_failed(process, path) {
                self.of_disks.insert(Exemption { device: *device, cause: Cause::FullDisks });
            }
        }
    }

    pub fn covers_an_archive(&self) -> bool {
        !self.granted.is_empty()
    }

    pub fn grant_damage(&mut self, device: DeviceId, key: Key, file: DamagedFile) {
        self.damaged.insert((device, key), file);
    }

    pub fn end_damage_except(&mut self, kept: &BTreeSet<Key>) {
        self.damaged.retain(|(_, key), _| kept.contains(key));
    }

    pub fn is_damaged(&self, device: DeviceId, key: &Key) -> bool {
        self.damaged.contains_key(&(device, key.clone()))
    }

    pub fn has_damage(&self, device: DeviceId) -> bool {
        self.damaged.keys().any(|(owner, _)| *owner == device)
    }

    pub fn damaged_bytes(&self) -> u64 {
        self.damaged.values().map(|file| file.bytes).sum()
    }

    pub fn excuse_damage_in(&self, side: Side, device: DeviceId, key: &Key) -> bool {
        let is_damaged = self.damaged.get(&(device, key.clone())).is_some_and(|file| file.side == side);
        self.excuse_if(is_damaged, device, Cause::DamagedFile)
    }

    /// For what damage in either copy explains.
    pub fn excuse_damage(&self, device: DeviceId, key: &Key) -> bool {
        self.excuse_if(self.is_damaged(device, key), device, Cause::DamagedFile)
    }

    /// Ends those that were [granted](Self::grant) for a whole archive, and returns them.
    pub fn end(&mut self) -> BTreeSet<Exemption> {
        std::mem::take(&mut self.granted)
    }

    pub fn excuse_home(&self, device: DeviceId) -> bool {
        self.excuse(device, Cause::affects_home)
    }

    pub fn excuse_lost_mirror(&self, device: DeviceId) -> bool {
        self.excuse(device, |cause| cause == Cause::LostMirror)
    }

    pub fn excuse_any_copy(&self, device: DeviceId) -> bool {
        self.excuse(device, |cause| cause.affects_home() || cause == Cause::LostMirror)
    }

    pub fn excuse_refusal(&self, device: DeviceId) -> bool {
        self.excuse(device, |cause| cause.affects_home() || cause == Cause::NewEpoch)
    }

    pub fn excuse_failed_disk(&self, device: DeviceId) -> bool {
        self.excuse(device, |cause| cause == Cause::FailedDisk)
    }

    pub fn excuse_full_disks(&self, device: DeviceId) -> bool {
        self.excuse(device, |cause| cause == Cause::FullDisks)
    }

    fn excuse(&self, device: DeviceId, explains: impl Fn(Cause) -> bool) -> bool {
        let found =
            self.granted.iter().chain(&self.of_disks).find(|exemption| exemption.device == device && explains(exemption.cause));
        found.is_some_and(|exemption| self.excuse_if(true, device, exemption.cause))
    }

    /// For a fault that the caller has looked up itself. Returns `applies`.
    pub fn excuse_if(&self, applies: bool, device: DeviceId, cause: Cause) -> bool {
        if applies {
            self.used().entry(Exemption { device, cause }).or_default();
        }
        applies
    }

    /// Those that were used for the first time since the last call.
    pub fn take_first_uses(&self) -> Vec<Exemption> {
        let mut first_uses = Vec::new();
        for (exemption, is_traced) in self.used().iter_mut() {
            if !std::mem::replace(is_traced, true) {
                first_uses.push(*exemption);
            }
        }
        first_uses
    }

    fn used(&self) -> MutexGuard<'_, BTreeMap<Exemption, bool>> {
        self.used.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const DEVICE: DeviceId = DeviceId(1);

    #[test]
    fn exemption_covers_one_copy_of_one_device_until_it_ends() {
        let mut exemptions = Exemptions::default();
        exemptions.grant(DEVICE, Cause::OlderHome);

        assert!(!exemptions.excuse_home(DeviceId(2)));
        assert!(!exemptions.excuse_lost_mirror(DEVICE));
        assert_eq!(exemptions.take_first_uses(), []);
        assert!(exemptions.excuse_home(DEVICE));
        assert_eq!(exemptions.take_first_uses(), [Exemption { device: DEVICE, cause: Cause::OlderHome }]);

        exemptions.end();
        assert!(!exemptions.excuse_home(DEVICE));
    }

    #[test]
    fn damage_excuses_one_object_in_one_copy_until_it_ends() {
        let [damaged, other] = ["damaged", "other"].map(|name| Key::parse(name).unwrap());
        let mut exemptions = Exemptions::default();
        exemptions.grant_damage(DEVICE, damaged.clone(), DamagedFile { side: Side::Mirror, bytes: 100 });

        assert!(!exemptions.excuse_damage(DEVICE, &other) && !exemptions.excuse_home(DEVICE));
        assert!(!exemptions.excuse_damage_in(Side::Source, DEVICE, &damaged));
        exemptions.end_damage_except(&BTreeSet::from([damaged.clone()]));
        assert!(exemptions.excuse_damage_in(Side::Mirror, DEVICE, &damaged));

        exemptions.end_damage_except(&BTreeSet::from([other]));
        assert!(!exemptions.excuse_damage(DEVICE, &damaged));
    }
}

//! `quotas-hold`: the objects on a store point do not grow beyond its quota. The clients of restic check the quotas of repositories.
//!
//! The disks are read without the production code.

use std::collections::BTreeMap;

use bursar_domain::store_point::Quota;
use bursar_domain::{State, StorePointId};
use bursar_protocol::ObjectKind;

use super::{InvariantViolation, broken};
use crate::checks::copies::{HEADER_BYTES, Key, directory_of};
use crate::system::fleet::Fleet;
use crate::workload::Backups;

#[derive(Debug, Default)]
pub(super) struct Quotas {
    /// The bytes at the last check. An excess remains after its exemption has ended.
    used: BTreeMap<StorePointId, u64>,
}

impl Quotas {
    pub(super) fn check_new(&mut self, state: &State, fleet: &Fleet, backups: &Backups) -> Result<(), InvariantViolation> {
        // A repair may exceed the quota by its object.
        let repaired = backups.exemptions.damaged_bytes();
        let guids = Vec::from_iter(backups.archives(state).map(|archive| archive.guid.to_string()));
        for row in state.store_points().iter().filter(|row| row.is_present()) {
            let Quota::Bytes(quota) = row.quota else { continue };
            let (disks, directory) = (fleet.disks_of(row.server), directory_of(row));
            let copies = disks.durable_entries(&directory).unwrap_or_default().into_keys().filter(|name| is_copy(name, &guids));
            let files = copies.filter_map(|copy| disks.durable_entries(&directory.join(copy))).flatten();
            let objects = files.filter(|(name, _)| Key::of_file(name).is_some_and(|key| !key.is_kind(ObjectKind::Locks)));
            let used: u64 = objects.filter_map(|(_, file)| (file?.len() as u64).checked_sub(HEADER_BYTES)).sum();
            let has_grown = used > self.used.insert(row.id, used).unwrap_or(0);
            // A merge or a rebuild ignores the quota.
            let mut homes = backups.archives(state).filter(|archive| archive.home.store_point == row.id);
            if has_grown && used > quota + repaired && !homes.any(|archive| backups.exemptions.excuse_any_copy(archive.device)) {
                return Err(broken("quotas-hold", format!("{} has {used} bytes of objects, and a quota of {quota}", row.id)));
            }
        }
        Ok(())
    }
}

/// The directory of a copy is `GUID.GENERATION`. A further suffix marks one that is incomplete, or being deleted.
fn is_copy(name: &str, guids: &[String]) -> bool {
    name.split_once('.').is_some_and(|(guid, rest)| guids.iter().any(|known| known == guid) && !rest.contains('.'))
}

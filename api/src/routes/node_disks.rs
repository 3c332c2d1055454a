//! Status checks for the disks with the data directories of authority nodes.

use std::collections::BTreeMap;
use std::fmt::Display;

use bursar_domain::{AuthorityNodeId, State, Wording, authority_node::disk_shortage, store_point::Shortage};
use bursar_wire::sizes;
use bursar_wire::{
    servers::NodeDisk,
    status::{Check, Grade},
};

const DISK_SPACE_LOW: &str = "disk_space_low";

/// A check for each node whose disk is full or nearly full.
pub(super) fn checks(disks: &BTreeMap<AuthorityNodeId, NodeDisk>, state: &State) -> Vec<Check> {
    let is_present = |node: AuthorityNodeId| state.authority_nodes().get(node).is_some_and(|row| row.intent.is_present());
    disks
        .iter()
        .filter(|(node, _)| is_present(**node))
        .filter_map(|(node, disk)| check(Wording::of(state).describe(node), *disk))
        .collect()
}

fn check(node: impl Display, disk: NodeDisk) -> Option<Check> {
    let NodeDisk { free_bytes, total_bytes } = disk;
    let (severity, how) = match disk_shortage(free_bytes, total_bytes)? {
        Shortage::Warning => (Grade::Warn, "nearly full"),
        Shortage::Critical => (Grade::Err, "full"),
    };
    let [free, total] = [free_bytes, total_bytes].map(sizes::display);
    Some(Check {
        code: DISK_SPACE_LOW.into(),
        severity,
        summary: format!("The disk with the data directory of {node} is {how}: {free} of {total} free."),
        remedy: "Free space on the disk, or enlarge it. A node that cannot write stops; start it again once there is space."
            .into(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn disk_is_nearly_full_by_percentage_and_by_free_bytes() {
        let severity =
            |free_bytes, total_bytes| check(AuthorityNodeId(2), NodeDisk { free_bytes, total_bytes }).map(|check| check.severity);
        const GB: u64 = 1_000_000_000;
        assert_eq!([severity(10 * GB, 100 * GB), severity(9 * GB, 100 * GB)], [None, Some(Grade::Warn)]);
        assert_eq!(severity(20 * GB, 4_000 * GB), None, "20 GB is enough on a disk of any size");
        assert_eq!([severity(0, 100 * GB), severity(0, 0)], [Some(Grade::Err), None]);
    }
}

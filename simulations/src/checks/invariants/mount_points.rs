//! `no-write-to-unmounted-disk`: while a disk is missing, no store point directory is created in its bare mount point.

use std::path::{Path, PathBuf};

use super::{InvariantViolation, broken};
use crate::simulation::Simulation;

const NAME: &str = "no-write-to-unmounted-disk";
/// A part of the names of all store point directories, including temporary ones.
const STORE_POINT: &str = "CrashPlanArchive_";

/// Checks the files that mounted disks cover on all machines.
pub(super) fn check_final(simulation: &Simulation) -> Result<(), InvariantViolation> {
    simulation.hosts.values().try_for_each(|host| check(host.name(), &host.disks().files_under_mount_points()))
}

fn check(host: &str, covered: &[PathBuf]) -> Result<(), InvariantViolation> {
    let is_of_store_point = |path: &&PathBuf| has_name_with(path, STORE_POINT);
    match covered.iter().find(is_of_store_point) {
        Some(path) => {
            let detail = format!("{} on {host} was written to a mount point while its disk was missing", path.display());
            Err(broken(NAME, detail))
        }
        None => Ok(()),
    }
}

fn has_name_with(path: &Path, part: &str) -> bool {
    path.iter().any(|name| name.to_string_lossy().contains(part))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn store_point_in_a_bare_mount_point_is_reported() {
        assert_eq!(check("s1", &[]), Ok(()));
        assert_eq!(check("s1", &["/srv/storage-1/disk-1/notes".into()]), Ok(()));
        for name in ["CrashPlanArchive_m1x1", ".CrashPlanArchive_m1x1.making"] {
            let path = format!("/srv/storage-1/disk-1/{name}/bursar-store-point.toml");
            let broken = check("s1", &[path.clone().into()]).unwrap_err();
            assert!(broken.detail.starts_with(&format!("{path} on s1 was written to a mount point ")), "{broken}");
        }
    }
}
